//! What released versions wrote or accepted must keep working.

mod api;
mod data;
mod flags;
mod record;
