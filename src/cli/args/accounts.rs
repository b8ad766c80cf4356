//! The arguments of the commands for users, roles, tokens and logins.

use super::Secret;
use clap::{Args, Subcommand, ValueEnum};
use std::path::PathBuf;
use std::time::Duration;
use tenure_env::{parse_duration, parse_lifetime};

#[derive(Debug, Subcommand)]
pub(crate) enum AuthCommand {
    /// Show whether authentication is on
    Status,
    /// Set the root user's password, turn authentication on, and log in as root
    Enable,
    /// Turn authentication off, which gives every client full access
    Disable,
    /// Check whether a user may perform an operation; same as `tenure can`
    CanI(Can),
    /// Reset the root user's password; run this on the host of a running member
    ResetRoot(ResetRoot),
}

#[derive(Debug, Args)]
pub(crate) struct ResetRoot {
    /// Data directory of the running member
    #[arg(long, value_name = "DIR", default_value = "./tenure-data", env = "TENURE_DATA_DIR", hide_env_values = true)]
    pub(crate) data_dir: PathBuf,
}

#[derive(Debug, Args)]
pub(crate) struct Login {
    /// User to log in as. If you leave out PASSWORD, it is read from --password-file or a prompt
    #[arg(value_name = "NAME[:PASSWORD]")]
    pub(crate) login: Option<Secret>,
    /// Log in through the cluster's identity provider, by confirming a code in a browser on any device
    #[arg(long, conflicts_with_all = ["login", "lasts"])]
    pub(crate) oidc: bool,
    /// How long the login token stays valid after its last use
    #[arg(long, value_name = "DURATION", default_value = "12h", value_parser = parse_lifetime)]
    pub(crate) lasts: Duration,
    /// Like --lasts, and a number without a unit means seconds
    #[arg(long, value_name = "DURATION", value_parser = parse_duration, conflicts_with_all = ["lasts", "oidc"])]
    pub(crate) ttl: Option<Duration>,
}

#[derive(Debug, Args)]
pub(crate) struct Can {
    /// Operation to check, such as `read` or `write`; leave it out to list all permissions
    pub(crate) action: Option<Action>,
    /// What to check: a key, `PREFIX/` or `PREFIX*`; for the operations `take` and `lock`, a lock name or `PREFIX*`
    #[arg(value_name = "WHAT")]
    pub(crate) what: Option<String>,
    /// Check this user's permissions instead of your own
    #[arg(long, visible_alias = "as", value_name = "NAME")]
    pub(crate) of: Option<String>,
    /// List the roles and users that may access WHAT (a key, prefix or lock name) with the operation ACTION, which is
    /// `read` unless you give one
    #[arg(long, value_name = "WHAT", conflicts_with = "of")]
    pub(crate) who: Option<Option<String>>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum Action {
    Read,
    ReadMasked,
    Write,
    Lock,
    Admin,
    Operate,
    Backup,
    Take,
    OnCall,
}

#[derive(Debug, Subcommand)]
pub(crate) enum UserCommand {
    /// List users with their roles and last login
    #[command(name = "ls")]
    List,
    /// Show a user's roles, permissions, tokens, leases and locks
    Show(Named),
    /// Create a user
    Add(UserAdd),
    /// Change or remove a user's password
    Passwd(UserPasswd),
    /// Replace a user's roles
    Roles(UserRoles),
    /// Remove a user, revoke the user's tokens, and list the leases and locks that remain
    Remove(UserRemove),
}

#[derive(Debug, Args)]
pub(crate) struct UserRemove {
    /// Name of the user to remove
    pub(crate) name: String,
    /// Also revoke the user's leases, which deletes their keys and releases their locks
    #[arg(long)]
    pub(crate) all: bool,
}

#[derive(Debug, Args)]
pub(crate) struct Passwd {
    /// Read the new password from this file instead of prompting for it
    #[arg(long, value_name = "FILE")]
    pub(crate) new_password_file: Option<PathBuf>,
}

#[derive(Debug, Args)]
pub(crate) struct UserAdd {
    /// Name of the new user. If you leave out PASSWORD, it is read from --new-password-file or a prompt
    #[arg(value_name = "NAME[:PASSWORD]")]
    pub(crate) login: Secret,
    /// Give the user this role; may be repeated
    #[arg(long = "role", value_name = "NAME")]
    pub(crate) roles: Vec<String>,
    /// Read the new user's password from this file instead of prompting for it
    #[arg(long, value_name = "FILE")]
    pub(crate) new_password_file: Option<PathBuf>,
    /// Create the user without a password, to authenticate only with a certificate or a named token
    #[arg(long, conflicts_with = "new_password_file")]
    pub(crate) no_password: bool,
}

#[derive(Debug, Args)]
pub(crate) struct UserPasswd {
    /// The user and the new password. If you leave out PASSWORD, it is read from --new-password-file or a prompt
    #[arg(value_name = "NAME[:PASSWORD]")]
    pub(crate) login: Secret,
    /// Read the new password from this file instead of prompting for it
    #[arg(long, value_name = "FILE")]
    pub(crate) new_password_file: Option<PathBuf>,
    /// Remove the password and revoke the user's tokens. The user then needs a certificate or a new named token
    #[arg(long, conflicts_with = "new_password_file")]
    pub(crate) no_password: bool,
}

#[derive(Debug, Args)]
pub(crate) struct UserRoles {
    /// Name of the user
    pub(crate) name: String,
    /// All roles that the user should have
    pub(crate) roles: Vec<String>,
    /// Remove all of the user's roles
    #[arg(long, conflicts_with = "roles")]
    pub(crate) none: bool,
}

#[derive(Debug, Args)]
pub(crate) struct Named {
    /// Name of the user or role
    pub(crate) name: String,
}

#[derive(Debug, Subcommand)]
pub(crate) enum GuestCommand {
    /// List the namespace's guests and their roles
    #[command(name = "ls")]
    List,
    /// Show a guest's roles and permissions
    Show(GuestName),
    /// Make a user of the cluster a guest of the namespace, with these roles
    Add(GuestSet),
    /// Replace the roles that a user of the cluster has in the namespace
    Set(GuestSet),
    /// Remove all of a guest's roles in the namespace; the account is kept
    Remove(UserRemove),
}

#[derive(Debug, Args)]
pub(crate) struct GuestName {
    /// Name of the cluster's user
    pub(crate) name: String,
}

#[derive(Debug, Args)]
pub(crate) struct GuestSet {
    /// Name of the cluster's user
    pub(crate) name: String,
    /// All roles of the namespace that the user should have
    #[arg(required = true)]
    pub(crate) roles: Vec<String>,
}

#[derive(Debug, Subcommand)]
pub(crate) enum RoleCommand {
    /// List roles and their permissions
    #[command(name = "ls")]
    List,
    /// Show a role's permissions and users
    Show(Named),
    /// Create a role
    Add(RoleSet),
    /// Create a role or replace all its permissions
    Set(RoleReplace),
    /// Add permissions to a role
    Grant(RoleSet),
    /// Remove permissions from a role; specify them exactly as they were granted
    Revoke(RoleSet),
    /// Rename a role. Its users keep it, but rules in the oidc-roles setting are not updated
    Rename {
        /// Current name of the role
        name: String,
        /// New name of the role
        new_name: String,
    },
    /// Delete a role and remove it from all users
    Remove(Named),
}

#[derive(Debug, Args)]
pub(crate) struct RoleReplace {
    #[command(flatten)]
    pub(crate) role: RoleSet,
    /// Remove all of the role's permissions
    #[arg(long)]
    pub(crate) none: bool,
}

#[derive(Debug, Args)]
pub(crate) struct RoleSet {
    /// Name of the role
    pub(crate) name: String,
    /// Permission to read a key, or all keys under `PREFIX/` or `PREFIX*`; may be repeated
    #[arg(long, value_name = "KEYS")]
    pub(crate) read: Vec<String>,
    /// Like --read, but without the values of secrets. Use it for plans and reviews. May be repeated
    #[arg(long, value_name = "KEYS")]
    pub(crate) read_masked: Vec<String>,
    /// Permission to write a key, or all keys under `PREFIX/` or `PREFIX*`; may be repeated
    #[arg(long, value_name = "KEYS")]
    pub(crate) write: Vec<String>,
    /// Permission to view, acquire and release this lock, but not to release it for others. `PREFIX*` means all
    /// locks whose names start with PREFIX. May be repeated
    #[arg(long, value_name = "NAME")]
    pub(crate) take_lock: Vec<String>,
    /// Permission to view, acquire and release permits of this semaphore, but not to release those of others.
    /// `PREFIX*` means all semaphores whose names start with PREFIX. May be repeated
    #[arg(long, value_name = "NAME")]
    pub(crate) take_semaphore: Vec<String>,
    /// Permission to view, join and leave this election, but not to remove other candidates. `PREFIX*` means all
    /// elections whose names start with PREFIX. May be repeated
    #[arg(long, value_name = "NAME")]
    pub(crate) take_election: Vec<String>,
    /// Permission to view, acquire, release and break this lock, even if another user holds it, as a watchdog needs.
    /// `PREFIX*` means all locks whose names start with PREFIX. May be repeated
    #[arg(long, value_name = "NAME")]
    pub(crate) lock: Vec<String>,
    /// Permission to view, acquire and release permits of this semaphore, including those of other users. `PREFIX*`
    /// means all semaphores whose names start with PREFIX. May be repeated
    #[arg(long, value_name = "NAME")]
    pub(crate) semaphore: Vec<String>,
    /// Permission to view, join and leave this election, and to remove its leader or other candidates. `PREFIX*` means
    /// all elections whose names start with PREFIX. May be repeated
    #[arg(long, value_name = "NAME")]
    pub(crate) election: Vec<String>,
    /// Permission to compact the history of all keys, as a Kubernetes API server needs
    #[arg(long)]
    pub(crate) compact: bool,
    /// Permission to use and reset a rate limit, or all under `PREFIX/` or `PREFIX*`; may be repeated
    #[arg(long, value_name = "KEYS")]
    pub(crate) ratelimit: Vec<String>,
    /// A permission that no other option covers, as a rule in the JSON format of the REST API; may be repeated
    #[arg(long, value_name = "JSON", value_parser = |text: &str| serde_json::from_str::<serde_json::Value>(text))]
    pub(crate) rule: Vec<serde_json::Value>,
}

#[derive(Debug, Subcommand)]
pub(crate) enum TokenCommand {
    /// List named tokens and when they were last used
    #[command(name = "ls")]
    List,
    /// Create a token for a program and print it; it cannot be shown again
    Add(TokenAdd),
    /// Revoke a token immediately, by its id or by its text
    Revoke(TokenRevoke),
}

#[derive(Debug, Args)]
pub(crate) struct TokenAdd {
    /// Name of the token, such as the program that will use it
    pub(crate) name: String,
    /// Make the token act as this user
    #[arg(long = "as", value_name = "USER", conflicts_with = "roles")]
    pub(crate) holder: Option<String>,
    /// Create a user for the token and give it this role; may be repeated. Either --role or --as is required
    #[arg(long = "role", value_name = "NAME")]
    pub(crate) roles: Vec<String>,
    /// How long until the token expires [default: never]
    #[arg(long, value_name = "DURATION", value_parser = parse_lifetime)]
    pub(crate) lasts: Option<Duration>,
    /// Like --lasts, and a number without a unit means seconds
    #[arg(long, value_name = "DURATION", value_parser = parse_duration, conflicts_with = "lasts")]
    pub(crate) ttl: Option<Duration>,
}

#[derive(Debug, Args)]
pub(crate) struct TokenRevoke {
    /// Id of the token, as shown by `tenure token ls` and the audit log, or the token's text. `-` reads that from
    /// standard input. The token's text is never sent to the cluster
    pub(crate) id: Secret,
}
