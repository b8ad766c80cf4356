//! The arguments of the commands in this crate. Doc comments on clap items are the help texts.

mod delivery;
mod services;
mod watch;

pub use delivery::*;
pub use services::*;
pub(crate) use tenure_shell::args::RawBytes;
pub use watch::*;

/// Parses the arguments that follow a command's name.
#[cfg(test)]
pub(crate) fn parse_for_test<'a, T: clap::Args>(arguments: impl IntoIterator<Item = &'a str>) -> T {
    let definition = T::augment_args(clap::Command::new("tenure").no_binary_name(true));
    T::from_arg_matches(&definition.try_get_matches_from(arguments).unwrap()).unwrap()
}
