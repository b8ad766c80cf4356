//! The protocol between members: our openraft types, the encoding of log entries, the messages, and the transport that
//! carries them.

pub(super) mod entry;
pub(super) mod incarnation;
pub(super) mod message;
mod runtime;
#[cfg(test)]
mod tests;
pub(super) mod transport;
pub(super) mod types;
pub(super) mod wire;
