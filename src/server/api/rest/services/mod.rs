//! Services: `/v1/services`. They are a view of the keys below `services/`, with the rights of those keys.

pub(crate) mod catalog;
mod instance;
pub(crate) mod registration;
