//! Copies the source's users and roles.
//!
//! etcd never reveals passwords or their hashes, so a copied user gets a random password that root must replace. Only
//! the password of the user that the import logs in as is known. Invariants: users and roles that already existed in
//! the target are not changed. Those that the import created match the source at the cut-over, so a permission revoked
//! there in the meantime is revoked in the target too.

use super::clusters::Clusters;
use crate::client::etcd::pb::authpb::Permission;
use crate::client::etcd::{Etcd, EtcdError, Login};
use crate::commands::map_diff::{ChangeKind, Difference, diff_maps};
use bytes::Bytes;
use serde::Serialize;
use std::collections::{BTreeMap, BTreeSet};
use tenure_env::Entropy as _;
use tenure_env::SystemEntropy;
use tenure_shell::exit::CliError;
use tenure_shell::listing::format_count;
use tenure_shell::output::Printer;
use tenure_shell::session::print_note;

const ROOT: &str = "root";

#[derive(Debug, Default)]
pub(super) struct AccountCopier {
    /// The users that this import created in the target. `created_roles` is the same for roles.
    created_users: BTreeSet<String>,
    created_roles: BTreeSet<String>,
    /// Whether users and roles are skipped (`--without-users`).
    is_skipped: bool,
    /// The import's login on the source.
    login: Login,
    pub(super) report: Told,
}

/// The outcome for each user and role.
#[derive(Debug, Default, Serialize)]
pub(super) struct Told {
    pub(super) users: Vec<UserTold>,
    pub(super) roles: Vec<RoleTold>,
}

#[derive(Debug, Serialize)]
pub(super) struct UserTold {
    pub(super) name: String,
    pub(super) roles: Vec<String>,
    pub(super) outcome: Outcome,
}

#[derive(Debug, Serialize)]
pub(super) struct RoleTold {
    pub(super) name: String,
    pub(super) permissions: usize,
    pub(super) outcome: Outcome,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Outcome {
    Copied,
    /// Copied without its password.
    NeedsPassword,
    /// Already existed in the target, with the same rights as in the source.
    Kept,
    /// Already existed in the target, with different rights.
    Differs,
}

impl Outcome {
    fn describe(self, name: &str, is_terminal: bool) -> String {
        match self {
            Self::Kept if is_terminal => "already exists with the same permissions".to_owned(),
            Self::Differs if is_terminal => "already exists with different permissions; not changed".to_owned(),
            Self::Copied => "copied".to_owned(),
            Self::NeedsPassword => format!("needs a password: etcdctl user passwd {name}"),
            Self::Kept => "was here already, the same".to_owned(),
            Self::Differs => "was here already, with other rights: left as it was".to_owned(),
        }
    }
}

impl AccountCopier {
    /// The login's password counts as known only if the source accepted it.
    pub(super) fn new(without: bool, login: Login, logged_in: bool) -> Self {
        let login = if logged_in { login } else { Login::Nobody };
        Self { is_skipped: without, login, ..Self::default() }
    }

    fn known_password(&self, user: &str) -> Option<String> {
        match &self.login {
            Login::Password { name, password } if name == user => Some(password.clone()),
            _ => None,
        }
    }

    /// Prints a table of all users and roles, and how many users need a password.
    pub(super) fn print_report(self, out: &mut Printer) -> Result<(), CliError> {
        let unset = self.report.count_needing_password();
        let rows = self.report.into_table_rows(out.is_terminal());
        if rows.is_empty() {
            return Ok(());
        }
        let header =
            if out.is_terminal() { ["KIND", "NAME", "ACCESS", "RESULT"] } else { ["WHAT", "NAME", "HAS", "OUTCOME"] };
        out.print_table(&header, rows)?;
        out.flush()?;
        if unset > 0 {
            print_note(&format!(
                "{} a new password, because etcd does not reveal passwords. Make sure that root has one before you \
                 enable authentication.",
                format_count(unset as u64, "user needs", "users need")
            ));
        }
        Ok(())
    }
}

impl Told {
    fn count_needing_password(&self) -> usize {
        self.users.iter().filter(|user| user.outcome == Outcome::NeedsPassword).count()
    }

    fn into_table_rows(self, is_terminal: bool) -> Vec<Vec<String>> {
        let users = self.users.into_iter().map(|user| {
            let outcome = user.outcome.describe(&user.name, is_terminal);
            vec!["user".to_owned(), user.name, user.roles.join(","), outcome]
        });
        let roles = self.roles.into_iter().map(|role| {
            let outcome = role.outcome.describe(&role.name, is_terminal);
            let noun = if is_terminal && role.permissions == 1 { "permission" } else { "permissions" };
            vec!["role".to_owned(), role.name, format!("{} {noun}", role.permissions), outcome]
        });
        users.chain(roles).collect()
    }
}

/// Permissions by the start and end of their range.
type Permissions = BTreeMap<(Bytes, Bytes), Permission>;

fn index_by_range(permissions: Vec<Permission>) -> Permissions {
    permissions.into_iter().map(|one| ((one.key.clone(), one.range_end.clone()), one)).collect()
}

/// Returns a random 256-bit password that is never shown.
fn random_password() -> String {
    (0..4).map(|_| format!("{:016x}", SystemEntropy.next_u64())).collect()
}

impl AccountCopier {
    /// Copies users and roles to the target. A later call applies what has changed in the source since.
    pub(super) async fn copy_users_and_roles(&mut self, clusters: &mut Clusters) -> Result<(), CliError> {
        if self.is_skipped {
            return Ok(());
        }
        let (users, roles) = match (
            clusters.source.call_with_retry(Etcd::users).await?,
            clusters.source.call_with_retry(Etcd::roles).await?,
        ) {
            (Ok(users), Ok(roles)) => (users, roles),
            (Err(EtcdError::Denied { .. }), _) | (_, Err(EtcdError::Denied { .. })) => {
                print_note("users and roles were not copied: reading them from etcd requires the role root");
                self.report = Told::default();
                return Ok(());
            }
            (Err(error), _) | (_, Err(error)) => return Err(clusters.source.convert_error(error)),
        };
        let mut told = Told::default();
        for name in &roles {
            if let Some(role) = self.copy_role(clusters, name).await? {
                told.roles.push(role);
            }
        }
        for name in &users {
            if let Some(user) = self.copy_user(clusters, name).await? {
                told.users.push(user);
            }
        }
        for gone in self.created_users.clone().iter().filter(|name| !users.contains(name)) {
            clusters.target.call_or_fail(async |etcd| etcd.delete_user(gone).await).await?;
            self.created_users.remove(gone);
        }
        for gone in self.created_roles.clone().iter().filter(|name| !roles.contains(name)) {
            clusters.target.call_or_fail(async |etcd| etcd.delete_role(gone).await).await?;
            self.created_roles.remove(gone);
        }
        self.report = told;
        Ok(())
    }

    async fn copy_role(&mut self, clusters: &mut Clusters, name: &str) -> Result<Option<RoleTold>, CliError> {
        let Some(wanted) = clusters.source.call_or_fail(async |etcd| etcd.role_permissions(name).await).await? else {
            return Ok(None);
        };
        if clusters.target.call_or_fail(async |etcd| etcd.add_role(name).await).await? {
            self.created_roles.insert(name.to_owned());
        }
        // `root` may do everything, whatever is granted to it.
        let wanted = if name == ROOT { Permissions::new() } else { index_by_range(wanted) };
        let had = if name == ROOT {
            Vec::new()
        } else {
            clusters.target.call_or_fail(async |etcd| etcd.role_permissions(name).await).await?.unwrap_or_default()
        };
        let had = index_by_range(had);
        let told = |outcome| Ok(Some(RoleTold { name: name.to_owned(), permissions: wanted.len(), outcome }));
        if !self.created_roles.contains(name) {
            return told(if had == wanted { Outcome::Kept } else { Outcome::Differs });
        }
        for Difference { kind, value } in diff_maps(&had, &wanted) {
            if kind == ChangeKind::Removed {
                clusters.target.call_or_fail(async |etcd| etcd.revoke_permission(name, value.clone()).await).await?;
            } else {
                clusters.target.call_or_fail(async |etcd| etcd.grant_permission(name, value.clone()).await).await?;
            }
        }
        told(Outcome::Copied)
    }

    async fn copy_user(&mut self, clusters: &mut Clusters, name: &str) -> Result<Option<UserTold>, CliError> {
        let Some(wanted) = clusters.source.call_or_fail(async |etcd| etcd.user_roles(name).await).await? else {
            return Ok(None);
        };
        let password = self.known_password(name);
        let outcome = if password.is_some() { Outcome::Copied } else { Outcome::NeedsPassword };
        let password = password.unwrap_or_else(random_password);
        if clusters.target.call_or_fail(async |etcd| etcd.add_user(name, password.clone()).await).await? {
            self.created_users.insert(name.to_owned());
        }
        let had = clusters.target.call_or_fail(async |etcd| etcd.user_roles(name).await).await?.unwrap_or_default();
        let told = |outcome, roles| Ok(Some(UserTold { name: name.to_owned(), roles, outcome }));
        if !self.created_users.contains(name) {
            let same = had.iter().collect::<BTreeSet<_>>() == wanted.iter().collect::<BTreeSet<_>>();
            return told(if same { Outcome::Kept } else { Outcome::Differs }, had);
        }
        for gone in had.iter().filter(|role| !wanted.contains(role)) {
            clusters.target.call_or_fail(async |etcd| etcd.revoke_role(name, gone).await).await?;
        }
        for given in wanted.iter().filter(|role| !had.contains(role)) {
            clusters.target.call_or_fail(async |etcd| etcd.grant_role(name, given).await).await?;
        }
        told(outcome, wanted)
    }
}
