//! The library of the package `tenure`: the command line, and the clients that it uses. The code is in the package
//! `tenure-commands`. This crate must not have any of its own, because all of it would be fully optimised.

#[doc(inline)]
pub use tenure_commands::{cli, client};
