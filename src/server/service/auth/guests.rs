//! Gives the cluster's users roles in a namespace.
//!
//! The namespace decides who may ask, and group 0 stores the answer with the account. Invariants: a change is answered
//! once the namespace's group has applied it; a new role has no guests, whatever an earlier one of its name had.

use super::reject_auth;
use crate::{Accounts, Answer, Context, ReadOptions};
use std::collections::BTreeMap;
use tenure_machine::{AccountChange, UserResources, View};
use tenure_model::auth::guest::Guest;
use tenure_model::auth::qualified_names::{SEPARATOR, qualify_name};
use tenure_model::log::{AuthCommand, Command, NamespaceCommand};
use tenure_model::namespace::DEFAULT_NAME;
use tenure_model::{AuthRefusal, Caller, Failure, Need, ROOT, Rejection};

/// The changes to guests that go with a change of a namespace's roles.
#[derive(Debug, Default)]
pub(super) struct GuestChanges {
    pub(super) before: Vec<NamespaceCommand>,
    pub(super) after: Vec<NamespaceCommand>,
    /// What that means for each guest, for the audit log.
    pub(super) effects: Vec<AccountChange>,
}

impl Accounts<'_> {
    pub async fn list_guests(self, context: &Context) -> Result<Answer<Vec<Guest>>, Failure> {
        let list = |view: &View| self.require_host(view, context).map(|()| view.list_guests().cloned().collect());
        self.core.read(context, ReadOptions::default(), list).await
    }

    pub async fn describe_guest(self, context: &Context, user: &str) -> Result<Answer<Guest>, Failure> {
        let Answer { header, body, .. } = self.list_guests(context).await?;
        let guest = body.into_iter().find(|guest| guest.user == user);
        Ok(Answer::new(header, guest.ok_or_else(|| AuthRefusal::UserNotFound(user.to_owned()))?))
    }

    /// Replaces the roles that a user of the cluster has in this namespace. Without roles, it removes the guest.
    pub async fn set_guest(self, context: &Context, user: &str, roles: Vec<String>) -> Result<Answer<Guest>, Failure> {
        context.audit_target_user(user);
        self.require_host(&self.core.view(), context)?;
        self.core.read_barrier(context).await?;
        let (view, roles) = (self.core.view(), sort_and_dedup(roles));
        view.require_access(&context.caller, &Need::Administer)?;
        if let Some(unknown) = roles.iter().find(|role| view.find_role_rules(role).is_none()) {
            return reject_auth(AuthRefusal::RoleNotFound(unknown.clone()));
        }
        let before =
            view.list_guests().find(|guest| guest.user == user).map(|guest| guest.roles.clone()).unwrap_or_default();
        drop(view);
        let (id, user) = (self.core.namespace.id, user.to_owned());
        self.change_guests(context, NamespaceCommand::SetGuest { id, user: user.clone(), roles: roles.clone() })
            .await?;
        let guest = Guest { user, namespace: self.core.namespace.name.to_string(), roles };
        if let Some(trail) = &context.trail {
            if before == guest.roles {
                trail.record_no_change();
            } else {
                trail.record_account_changes(vec![AccountChange::Guest { before, after: guest.clone() }], true);
            }
        }
        Ok(Answer::new(self.core.header(), guest))
    }

    /// Removes a guest, and returns what the guest held here. `ends_leases` revokes the guest's leases, even if the guest
    /// was removed earlier.
    pub async fn remove_guest(
        self,
        context: &Context,
        user: &str,
        ends_leases: bool,
    ) -> Result<Answer<UserResources>, Failure> {
        context.audit_target_user(user);
        self.require_host(&self.core.view(), context)?;
        let owner = qualify_name(user, DEFAULT_NAME);
        let held = self.list_user_holdings(context, &owner).await?;
        match self.set_guest(context, user, Vec::new()).await {
            Err(Failure::Rejected(Rejection::Auth(AuthRefusal::UserNotFound(_))))
                if ends_leases && !held.leases.is_empty() => {}
            Ok(answer) if !ends_leases => return Ok(Answer::new(answer.header, held)),
            removed => drop(removed?),
        }
        let revoked = self.revoke_leases_of(context, &owner).await?;
        Ok(Answer::new(self.core.header(), revoked))
    }

    /// Returns the roles that a user of the cluster or of the identity provider has in each namespace, as far as this
    /// member knows.
    pub fn list_namespace_roles(self, caller: &Caller) -> BTreeMap<String, Vec<String>> {
        let mut found: BTreeMap<String, Vec<String>> = BTreeMap::new();
        match caller {
            Caller::User { name, .. } => {
                let entries = self.core.table_view().list_guest_entries(name);
                found.extend(entries.into_iter().map(|guest| (guest.namespace, guest.roles)));
            }
            Caller::External { roles, .. } => {
                for (role, namespace) in roles.iter().filter_map(|role| role.split_once(SEPARATOR)) {
                    found.entry(namespace.to_owned()).or_default().push(role.to_owned());
                }
            }
            _ => {}
        }
        found
    }

    /// Whether the caller belongs to the cluster, and has only the roles that it was given in this namespace.
    pub fn is_guest(self, caller: &Caller) -> bool {
        !self.core.is_default()
            && matches!(caller, Caller::User { .. } | Caller::External { .. })
            && self.core.cluster_view().require_access(caller, &Need::Administer).is_err()
    }

    fn require_host(self, view: &View, context: &Context) -> Result<(), Rejection> {
        view.require_access(&context.caller, &Need::Administer)?;
        if !self.core.is_default() {
            return Ok(());
        }
        let problem =
            "the default namespace has no guests: select another with `ns` (--ns on the command line)".to_owned();
        Err(Rejection::invalid("ns", problem))
    }

    /// Plans how the guests follow when `change` adds, deletes or renames a role. They keep their rights at every step.
    pub(super) fn plan_guest_changes(self, view: &View, change: &AuthCommand) -> GuestChanges {
        let is_about_roles = |change| matches!(change, &AuthCommand::RoleAdd { .. } | &AuthCommand::RoleDelete { .. });
        if !change.list_changes().iter().any(is_about_roles) || view.list_guests().next().is_none() {
            return GuestChanges::default();
        }
        let (mut added, mut deleted) = (Vec::new(), Vec::new());
        for effect in view.preview_auth_change(change).into_iter().flat_map(|(effects, _)| effects) {
            match effect {
                // Guests can have `root` whether or not it has a record.
                AccountChange::Role { name, .. } if name == ROOT => {}
                AccountChange::Role { name, before: None, .. } => added.push(name),
                AccountChange::Role { name, after: None, .. } => deleted.push(name),
                _ => {}
            }
        }
        let is_held = |role: &String| view.list_guests().any(|guest| guest.roles.contains(role));
        deleted.retain(is_held);
        // Only renaming adds and deletes a role in one change.
        let (id, like) = (self.core.namespace.id, deleted.first().cloned());
        added.retain(|role| like.is_some() || is_held(role));
        let follow = |guest: &Guest| {
            let kept = guest.roles.iter().filter(|role| !deleted.contains(role));
            let gained = added.iter().filter(|_| like.as_ref().is_some_and(|like| guest.roles.contains(like)));
            let after = Guest { roles: sort_and_dedup(kept.chain(gained).cloned().collect()), ..guest.clone() };
            (after != *guest).then(|| AccountChange::Guest { before: guest.roles.clone(), after })
        };
        let effects = view.list_guests().filter_map(follow).collect();
        let reassign = |role, like| NamespaceCommand::ReassignGuestRole { id, role, like };
        GuestChanges {
            before: added.into_iter().map(|role| reassign(role, like.clone())).collect(),
            after: deleted.into_iter().map(|role| reassign(role, None)).collect(),
            effects,
        }
    }

    /// Proposes a change in group 0. The caller's right must have been checked.
    pub(super) async fn change_guests(self, context: &Context, command: NamespaceCommand) -> Result<(), Failure> {
        let cluster = self.service.default_namespace_handle();
        let context = Context { caller: Caller::System, ..context.clone() };
        let outcome = cluster.core.propose(&context, Command::Namespace(command), None).await;
        // A refused removal waits too, because it may repeat one whose outcome was unknown.
        if matches!(outcome, Ok(_) | Err(Failure::Rejected(Rejection::Auth(AuthRefusal::UserNotFound(_))))) {
            cluster.groups().wait_until_namespace_applied(&context, self.core.namespace.id).await?;
        }
        outcome.map(drop)
    }
}

/// Sorts and deduplicates roles, as the tables store them.
pub(super) fn sort_and_dedup(mut roles: Vec<String>) -> Vec<String> {
    roles.sort();
    roles.dedup();
    roles
}
