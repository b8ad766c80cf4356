//! Applies changes to users, roles and tokens. The auth tables implement the changes; this module decides when they are
//! allowed.

use crate::error::MachineError;
use crate::levels;
use crate::state::leases::owner_hash;
use crate::writer::Machine;
use std::collections::BTreeMap;
use std::sync::Arc;
use tenure_model::auth::qualified_names::format_deleted_owner;
use tenure_model::log::{AuthCommand, Reply};
use tenure_model::{AuthRefusal, Rejection};

fn required_level(command: &AuthCommand) -> u32 {
    match command {
        AuthCommand::All { changes } => changes.iter().map(required_level).fold(levels::NAMED_TOKENS, u32::max),
        AuthCommand::RecordLogin { .. } | AuthCommand::RequireRevision { .. } => levels::LOGIN_RECORDS,
        AuthCommand::KeyCreate { .. } | AuthCommand::KeyDelete { .. } | AuthCommand::TokenEnd { .. } => {
            levels::NAMED_TOKENS
        }
        _ => levels::USERS,
    }
}

impl Machine {
    pub(super) fn apply_auth_command(&mut self, command: &AuthCommand) -> Result<Reply, MachineError> {
        let numbers = self.root.numbers;
        let level = required_level(command);
        if numbers.feature_level < level {
            let problem = format!("users and roles need level {level}, all members of a newer release");
            return Err(Rejection::invalid("feature_level", problem).into());
        }
        let root = &mut self.root;
        let is_login = matches!(command, AuthCommand::TokenIssue { .. } | AuthCommand::RecordLogin { .. });
        if is_login && !root.auth.is_enabled() && !self.is_cluster_auth_enabled {
            return Err(Rejection::from(AuthRefusal::NotEnabled).into());
        }
        let (before, sum_before) = (root.auth.clone(), root.sum);
        let now = root.time();
        root.auth.apply_command(command, numbers, now, &mut root.sum).map_err(Rejection::from)?;
        if numbers.feature_level >= levels::BYTE_ALLOWANCES
            && let Err(refusal) = root.auth.require_within_allowance(&before, numbers.quota_bytes)
        {
            (root.auth, root.sum) = (before, sum_before);
            return Err(Rejection::from(refusal).into());
        }
        for change in command.list_changes() {
            // A user gets a first password by being deleted and added in one command, and stays a guest.
            if let AuthCommand::UserDelete { name } = change
                && root.auth.user(name).is_none()
            {
                root.auth.remove_guests_if(|guest| guest.user == *name, &mut root.sum);
            }
        }
        if !root.namespaces.groups().groups.is_empty() && root.auth.has_changed_namespace_access(&before, command) {
            root.namespaces.mark_all_groups_changed(true, &mut root.sum);
        }
        for change in command.list_changes() {
            // Adding a user counts too: a user of the same name may have been deleted before this feature level.
            if let AuthCommand::UserAdd { name, .. } | AuthCommand::UserDelete { name } = change
                && numbers.feature_level >= levels::ORPHANED_LEASES
                && before.user(name).is_some() != self.root.auth.user(name).is_some()
            {
                self.orphan_leases(|owner| owner == name);
            }
        }
        Ok(Reply::Auth { auth_revision: self.root.auth.revision(), revision: numbers.revision })
    }

    /// Keeps later users of the same name from owning the leases of deleted users.
    pub(super) fn orphan_leases(&mut self, is_deleted: impl Fn(&str) -> bool) {
        let root = &mut self.root;
        let mut former_names: BTreeMap<Arc<str>, Arc<str>> = BTreeMap::new();
        for (id, user) in root.leases.clone().owners().filter(|(_, owner)| is_deleted(owner)) {
            let former = former_names.entry(Arc::clone(user)).or_insert_with(|| format_deleted_owner(user).into());
            root.sum.remove(owner_hash(id, user));
            root.sum.add(owner_hash(id, former));
            root.leases.set_owner(id, Arc::clone(former));
        }
    }
}
