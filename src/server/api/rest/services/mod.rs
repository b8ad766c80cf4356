//! Services: `/v1/services`. They are a view of the keys below `services/`, with the rights of those keys.

pub(in crate::api) mod catalog;
mod instance;
pub(in crate::api) mod registration;
