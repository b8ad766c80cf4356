//! Options that commands of several topics share.

use clap::Args;

#[derive(Debug, Args)]
pub(crate) struct Exclusions {
    /// Leave these keys out: a key, a folder, or a pattern with * and ?. You can omit the prefix, and repeat the option
    #[arg(long, value_name = "PATTERN")]
    pub(crate) exclude: Vec<String>,
}

#[derive(Debug, Args)]
pub(crate) struct Trial {
    /// Change nothing; show whether the command would succeed, which keys it affects, and who watches them
    #[arg(long)]
    pub(crate) dry_run: bool,
}

#[derive(Debug, Clone, Copy, Args)]
pub(crate) struct Reveal {
    /// Show the values of secret keys
    #[arg(long)]
    pub(crate) reveal: bool,
}

#[derive(Debug, Clone, Copy, Args)]
pub(crate) struct IncludeSecrets {
    /// Treat secret keys like any other. Without this, they are skipped unless you name them
    #[arg(long)]
    pub(crate) include_secrets: bool,
}

/// What a return to the past does about a secret that differs.
#[derive(Debug, Clone, Copy, Args)]
pub(crate) struct SecretsChoice {
    /// Give secret keys their former values too, although those may have leaked. `undo` does this by default
    #[arg(long)]
    include_secrets: bool,
    /// Leave secret keys as they are now, although they may not fit the former values of the other keys
    #[arg(long, conflicts_with = "include_secrets")]
    skip_secrets: bool,
}

impl SecretsChoice {
    /// Returns `None` if the user has not chosen.
    pub(crate) fn includes_secrets(self) -> Option<bool> {
        (self.include_secrets || self.skip_secrets).then_some(self.include_secrets)
    }
}
