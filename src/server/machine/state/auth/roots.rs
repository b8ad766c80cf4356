//! The part of the cluster's auth tables that other Raft groups keep a copy of: who is root, and who is a guest there.
//!
//! Invariant: the copy has no password hashes and no tokens. It must not know how the copy reaches a group.

use super::{AuthState, User};
use crate::state::hash::HashSum;
use std::collections::BTreeSet;
use std::sync::Arc;
use tenure_model::group::{AccountRevisions, RootRights};
use tenure_model::log::AuthCommand;
use tenure_model::{NamedTokenId, ROOT};

impl User {
    fn to_revisions(&self) -> AccountRevisions {
        AccountRevisions { created: self.created, since: self.since }
    }
}

impl AuthState {
    /// `is_needed` says whether the group needs the guests of a namespace.
    pub(crate) fn to_root_rights(&self, is_needed: impl Fn(&str) -> bool) -> RootRights {
        let roots = || self.users.iter().filter(|(_, user)| user.is_root()).map(|(name, user)| (&**name, &**user));
        let guests: Vec<_> = self.list_all_guests().filter(|guest| is_needed(&guest.namespace)).cloned().collect();
        let accounts = guests.iter().filter_map(|guest| Some((&*guest.user, self.user(&guest.user)?)));
        let accounts = accounts.chain(roots().filter(|(_, user)| user.created != 0));
        RootRights {
            is_auth_enabled: self.enabled,
            auth_revision: self.revision,
            roots: roots().map(|(name, user)| (name.to_owned(), user.since)).collect(),
            accounts: accounts.map(|(name, user)| (name.to_owned(), user.to_revisions())).collect(),
            guests,
        }
    }

    /// Replaces the users and guests of these tables, which must be a group's copy.
    pub(crate) fn copy_root_rights(&mut self, rights: &RootRights, sum: &mut HashSum) {
        self.remove_guests_if(|_| true, sum);
        self.users.clone().keys().for_each(|name| self.remove_user(name, sum));
        self.set_enabled_and_revision(rights.is_auth_enabled, rights.auth_revision, sum);
        let roots = rights.roots.iter().map(|(name, &since)| (name, AccountRevisions { created: 0, since }));
        for (name, AccountRevisions { created, since }) in
            roots.chain(rights.accounts.iter().map(|(name, of)| (name, *of)))
        {
            let roles = rights.roots.contains_key(name).then(|| ROOT.into()).into_iter().collect();
            self.put_user(name.as_str().into(), User { password: None, roles, since, created }, sum);
        }
        rights.guests.iter().for_each(|guest| self.put_guest(guest.clone(), sum));
    }

    /// Whether `command`, which turned `before` into these tables, changed who is root, or changed the account or revoked
    /// a token of a root or a guest.
    pub(crate) fn has_changed_namespace_access(&self, before: &Self, command: &AuthCommand) -> bool {
        match command {
            AuthCommand::TokenIssue { .. }
            | AuthCommand::RecordLogin { .. }
            | AuthCommand::TokensRenew { .. }
            | AuthCommand::TokensExpire => false,
            AuthCommand::TokenEnd { hash } => {
                before.tokens.get(hash).is_some_and(|token| before.can_enter_namespaces(&token.user))
            }
            _ => {
                self.enabled != before.enabled
                    || !self.list_copied_accounts().eq(before.list_copied_accounts())
                    || !before.list_copied_accounts_tokens().is_subset(&self.list_copied_accounts_tokens())
            }
        }
    }

    fn can_enter_namespaces(&self, user: &str) -> bool {
        self.guests.contains_key(user) || self.user(user).is_some_and(User::is_root)
    }

    /// Returns the name of each root and guest, whether it is a root, and its revisions.
    fn list_copied_accounts(&self) -> impl Iterator<Item = (&Arc<str>, bool, AccountRevisions)> {
        let copied = self.users.iter().filter(|(name, user)| user.is_root() || self.guests.contains_key(*name));
        copied.map(|(name, user)| (name, user.is_root(), user.to_revisions()))
    }

    fn list_copied_accounts_tokens(&self) -> BTreeSet<NamedTokenId> {
        self.named_tokens().filter(|(_, token)| self.can_enter_namespaces(&token.user)).map(|(id, _)| id).collect()
    }
}
