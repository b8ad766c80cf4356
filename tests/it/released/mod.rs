//! What released versions wrote or accepted must keep working.

mod api;
mod data;
pub(crate) mod flags;
mod record;
