//! The arguments of the commands for users, roles, tokens and logins.

use super::shared::Secret;
use crate::node::config::parse;
use clap::{Args, Subcommand, ValueEnum};
use std::path::PathBuf;
use std::time::Duration;

#[derive(Debug, Subcommand)]
pub(in crate::cli) enum AuthCommand {
    /// Show whether authentication is on
    Status,
    /// Set user root's password, turn authentication on, and log in as root
    Enable,
    /// Turn authentication off: every request may do everything
    Disable,
    /// Tell whether somebody may do something, as `tenure can` does
    CanI(Can),
    /// Give user root another password, from the host of a running member
    ResetRoot(ResetRoot),
}

#[derive(Debug, Args)]
pub(in crate::cli) struct ResetRoot {
    /// Where the member has its data
    #[arg(long, value_name = "DIR", default_value = "./tenure-data", env = "TENURE_DATA_DIR", hide_env_values = true)]
    pub(in crate::cli) data_dir: PathBuf,
}

#[derive(Debug, Args)]
pub(in crate::cli) struct Login {
    /// Who logs in; the password may also come from --password-file, or is asked for
    #[arg(value_name = "NAME[:PASSWORD]")]
    pub(in crate::cli) login: Option<Secret>,
    /// By the cluster's identity provider: it shows a code to be confirmed in a browser, here or elsewhere
    #[arg(long, conflicts_with_all = ["login", "lasts"])]
    pub(in crate::cli) oidc: bool,
    /// How long the token counts, and longer while it is used
    #[arg(long, value_name = "DURATION", default_value = "12h", value_parser = parse::duration)]
    pub(in crate::cli) lasts: Duration,
}

#[derive(Debug, Args)]
pub(in crate::cli) struct Can {
    /// Without an action, list all rights
    pub(in crate::cli) action: Option<Action>,
    /// A key, `PREFIX/` or `PREFIX*`; with `take` or `lock` a lock's name or `PREFIX*`
    #[arg(value_name = "WHAT")]
    pub(in crate::cli) what: Option<String>,
    /// Another user than who asks
    #[arg(long, value_name = "NAME")]
    pub(in crate::cli) of: Option<String>,
    /// List the roles and users that may do the action to WHAT; the default action is `read`
    #[arg(long, value_name = "WHAT", conflicts_with = "of")]
    pub(in crate::cli) who: Option<Option<String>>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(in crate::cli) enum Action {
    Read,
    Write,
    Lock,
    Admin,
    Operate,
    Backup,
    Take,
    OnCall,
}

#[derive(Debug, Subcommand)]
pub(in crate::cli) enum UserCommand {
    /// List users, their roles and their last log-in
    #[command(visible_alias = "list", name = "ls")]
    List,
    /// Show a user's roles, rights, tokens, leases and locks
    Show(Named),
    /// Make a user
    Add(UserAdd),
    /// Give a user another password
    Passwd(UserPasswd),
    /// Replace a user's roles. Without any, this removes them all
    Roles(UserRoles),
    /// Remove a user, end the user's tokens, and list the leases and locks that remain
    #[command(visible_alias = "rm")]
    Remove(UserRemove),
}

#[derive(Debug, Args)]
pub(in crate::cli) struct UserRemove {
    pub(in crate::cli) name: String,
    /// Also end the user's leases, which deletes their keys and releases their locks
    #[arg(long)]
    pub(in crate::cli) all: bool,
}

#[derive(Debug, Args)]
pub(in crate::cli) struct Passwd {
    /// A file with nothing but the new password; without one, you are asked for it
    #[arg(long, value_name = "FILE")]
    pub(in crate::cli) new_password_file: Option<PathBuf>,
}

#[derive(Debug, Args)]
pub(in crate::cli) struct UserAdd {
    /// A name; its password may also come from a file, or is asked for
    #[arg(value_name = "NAME[:PASSWORD]")]
    pub(in crate::cli) login: Secret,
    /// What the user may do; may be repeated
    #[arg(long = "role", value_name = "NAME")]
    pub(in crate::cli) roles: Vec<String>,
    /// A file with nothing but the new user's password
    #[arg(long, value_name = "FILE")]
    pub(in crate::cli) new_password_file: Option<PathBuf>,
    /// It comes in by a certificate or a named token only
    #[arg(long, conflicts_with = "new_password_file")]
    pub(in crate::cli) no_password: bool,
}

#[derive(Debug, Args)]
pub(in crate::cli) struct UserPasswd {
    #[arg(value_name = "NAME[:PASSWORD]")]
    pub(in crate::cli) login: Secret,
    /// A file with nothing but the new password
    #[arg(long, value_name = "FILE")]
    pub(in crate::cli) new_password_file: Option<PathBuf>,
}

#[derive(Debug, Args)]
pub(in crate::cli) struct UserRoles {
    pub(in crate::cli) name: String,
    pub(in crate::cli) roles: Vec<String>,
}

#[derive(Debug, Args)]
pub(in crate::cli) struct Named {
    pub(in crate::cli) name: String,
}

#[derive(Debug, Subcommand)]
pub(in crate::cli) enum RoleCommand {
    /// List roles and what they allow
    #[command(visible_alias = "list", name = "ls")]
    List,
    /// Show what a role allows, and who has it
    Show(Named),
    /// Make a role, or replace all its rights. Without any, this empties the role
    Set(RoleSet),
    /// Add rights to a role
    Grant(RoleSet),
    /// Take rights from a role, named as they were granted
    Revoke(RoleSet),
    /// Rename a role, also for its users. Rules in oidc-roles are not changed
    Rename { name: String, new_name: String },
    /// Remove a role, also from its users
    #[command(visible_alias = "rm")]
    Remove(Named),
}

#[derive(Debug, Args)]
pub(in crate::cli) struct RoleSet {
    pub(in crate::cli) name: String,
    /// Read a key, or all below `PREFIX/` or `PREFIX*`; may be repeated
    #[arg(long, value_name = "KEYS")]
    pub(in crate::cli) read: Vec<String>,
    /// Write a key, or all below `PREFIX/` or `PREFIX*`; may be repeated
    #[arg(long, value_name = "KEYS")]
    pub(in crate::cli) write: Vec<String>,
    /// Take and see a lock, or all of `PREFIX*`, and release only your own claims; may be repeated
    #[arg(long, value_name = "NAME")]
    pub(in crate::cli) take_lock: Vec<String>,
    /// The same for semaphores
    #[arg(long, value_name = "NAME")]
    pub(in crate::cli) take_semaphore: Vec<String>,
    /// The same for elections
    #[arg(long, value_name = "NAME")]
    pub(in crate::cli) take_election: Vec<String>,
    /// Break other users' claims on a lock too, as a watchdog does; otherwise like --take-lock
    #[arg(long, value_name = "NAME")]
    pub(in crate::cli) lock: Vec<String>,
    /// The same for semaphores
    #[arg(long, value_name = "NAME")]
    pub(in crate::cli) semaphore: Vec<String>,
    /// The same for elections
    #[arg(long, value_name = "NAME")]
    pub(in crate::cli) election: Vec<String>,
    /// Compact the history of all keys, as a Kubernetes API server does
    #[arg(long)]
    pub(in crate::cli) compact: bool,
    /// Use and reset a rate limit, or all below `PREFIX/` or `PREFIX*`; may be repeated
    #[arg(long, value_name = "KEYS")]
    pub(in crate::cli) ratelimit: Vec<String>,
    /// Any other rule, as the REST API writes it; may be repeated
    #[arg(long, value_name = "JSON", value_parser = |text: &str| serde_json::from_str::<serde_json::Value>(text))]
    pub(in crate::cli) rule: Vec<serde_json::Value>,
}

#[derive(Debug, Subcommand)]
pub(in crate::cli) enum TokenCommand {
    /// List named tokens and when they were last used
    #[command(visible_alias = "list", name = "ls")]
    List,
    /// Make a token for a program, and print it this once
    Add(TokenAdd),
    /// End a token at once
    Revoke(TokenRevoke),
}

#[derive(Debug, Args)]
pub(in crate::cli) struct TokenAdd {
    /// What it is for
    pub(in crate::cli) name: String,
    /// The user it stands for
    #[arg(long = "as", value_name = "USER", conflicts_with = "roles")]
    pub(in crate::cli) holder: Option<String>,
    /// Or a role of a user of the token's own; may be repeated. Without either, it may do everything in the --ns
    #[arg(long = "role", value_name = "NAME")]
    pub(in crate::cli) roles: Vec<String>,
    /// When it ends by itself [default: never]
    #[arg(long, value_name = "DURATION", value_parser = parse::duration)]
    pub(in crate::cli) lasts: Option<Duration>,
}

#[derive(Debug, Args)]
pub(in crate::cli) struct TokenRevoke {
    /// As `tenure token ls` shows it
    pub(in crate::cli) id: String,
}
