//! The part of the cluster's auth tables that other Raft groups keep a copy of: who is root.
//!
//! Invariant: the copy has no password hashes and no tokens. It must not know how the copy reaches a group.

use super::{AuthState, User, hashes};
use crate::machine::state::hash::HashSum;
use crate::model::group::RootRights;
use crate::model::log::AuthCommand;
use crate::model::{NamedTokenId, ROOT};
use std::collections::BTreeSet;

impl AuthState {
    pub(crate) fn to_root_rights(&self) -> RootRights {
        let roots = self.users.iter().filter(|(_, user)| user.is_root());
        RootRights {
            is_auth_enabled: self.enabled,
            auth_revision: self.revision,
            roots: roots.map(|(name, user)| (name.to_string(), user.since)).collect(),
        }
    }

    /// Replaces the users of these tables, which must be a group's copy.
    pub(crate) fn copy_root_rights(&mut self, rights: &RootRights, sum: &mut HashSum) {
        std::mem::take(&mut self.users).iter().for_each(|(name, user)| sum.remove(hashes::hash_user(name, user)));
        self.set_enabled_and_revision(rights.is_auth_enabled, rights.auth_revision, sum);
        for (name, since) in &rights.roots {
            self.put_user(name.as_str().into(), User { password: None, roles: vec![ROOT.into()], since: *since }, sum);
        }
    }

    /// Whether `command`, which turned `before` into these tables, changed who is root or revoked a root's token.
    pub(crate) fn has_changed_root_access(&self, before: &Self, command: &AuthCommand) -> bool {
        match command {
            AuthCommand::TokenIssue { .. }
            | AuthCommand::RecordLogin { .. }
            | AuthCommand::TokensRenew { .. }
            | AuthCommand::TokensExpire => false,
            AuthCommand::TokenEnd { hash } => before.tokens.get(hash).is_some_and(|token| before.is_root(&token.user)),
            _ => {
                self.enabled != before.enabled
                    || self.to_root_rights().roots != before.to_root_rights().roots
                    || !before.list_named_root_tokens().is_subset(&self.list_named_root_tokens())
            }
        }
    }

    fn is_root(&self, user: &str) -> bool {
        self.user(user).is_some_and(User::is_root)
    }

    fn list_named_root_tokens(&self) -> BTreeSet<NamedTokenId> {
        self.named_tokens().filter(|(_, token)| self.is_root(&token.user)).map(|(id, _)| id).collect()
    }
}
