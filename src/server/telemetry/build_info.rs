//! What a member reports about how it was compiled. It must not know who shows that.

use prometheus_client::metrics::info::Info;

/// The code cannot see its optimisation level, but `dev` is the only one of our profiles with debug assertions.
pub const IS_OPTIMISED: bool = !cfg!(debug_assertions);
/// The command that installs an optimised program from a checkout.
pub const INSTALL_COMMAND: &str = "cargo install --locked --path .";
/// The label of `tenure_build_info` in an unoptimised build, as it appears in `/metrics`.
pub const UNOPTIMISED_LABEL: &str = r#"optimised="false""#;

pub(super) fn new_info_metric() -> Info<Vec<(&'static str, &'static str)>> {
    let mut labels = vec![("version", env!("CARGO_PKG_VERSION"))];
    labels.extend((!IS_OPTIMISED).then_some(("optimised", "false")));
    Info::new(labels)
}
