//! The roles that the cluster's users have in namespaces. They are stored with the accounts, in `default`.
//!
//! Invariants: every guest is a user, and has at least one role. A role is only a name here, which the namespace's own
//! tables give a meaning. This module must not know which namespaces exist.

use super::{AuthState, hashes, too_many_error};
use crate::state::hash::HashSum;
use imbl::OrdMap;
use std::sync::Arc;
use tenure_model::auth::guest::Guest;
use tenure_model::{AuthRefusal, limits};

/// The guests by user, and then by namespace.
pub(super) type Guests = OrdMap<Arc<str>, OrdMap<Arc<str>, Guest>>;

impl AuthState {
    pub(crate) fn find_guest(&self, user: &str, namespace: &str) -> Option<&Guest> {
        self.guests.get(user)?.get(namespace)
    }

    /// Returns a user's roles in all namespaces.
    pub(crate) fn list_guest_entries(&self, user: &str) -> impl Iterator<Item = &Guest> {
        self.guests.get(user).into_iter().flat_map(OrdMap::values)
    }

    /// Returns the guests of a namespace, ordered by name.
    pub(crate) fn list_guests_of<'a>(&'a self, namespace: &'a str) -> impl Iterator<Item = &'a Guest> {
        self.guests.values().filter_map(move |namespaces| namespaces.get(namespace))
    }

    pub(super) fn list_all_guests(&self) -> impl Iterator<Item = &Guest> {
        self.guests.values().flat_map(OrdMap::values)
    }

    /// Replaces a user's roles in a namespace. Without roles, it removes the guest, which must exist.
    pub(crate) fn set_guest(&mut self, guest: Guest, sum: &mut HashSum) -> Result<(), AuthRefusal> {
        let had = self.find_guest(&guest.user, &guest.namespace).map_or(0, |old| old.roles.len());
        if self.user(&guest.user).is_none() || (had == 0 && guest.roles.is_empty()) {
            return Err(AuthRefusal::UserNotFound(guest.user));
        }
        if guest.roles.len() > had {
            self.require_room_for_guests(&guest.namespace, guest.roles.len() - had, limits::AUTH_GUEST_ROLES_MAX)?;
        }
        self.bump_revision(sum);
        self.put_guest(guest, sum);
        Ok(())
    }

    /// Gives `role` to exactly the guests of the namespace who have the role `like`.
    pub(crate) fn reassign_guest_role(
        &mut self,
        namespace: &str,
        role: &str,
        like: Option<&str>,
        sum: &mut HashSum,
    ) -> Result<(), AuthRefusal> {
        let has_like = |guest: &Guest| guest.roles.iter().any(|had| Some(&**had) == like);
        let guests: Vec<Guest> = self.list_guests_of(namespace).cloned().collect();
        if like.is_some() {
            // While a role is being renamed, its guests have both names.
            let added = guests.iter().filter(|guest| has_like(guest)).count();
            self.require_room_for_guests(namespace, added, 2 * limits::AUTH_GUEST_ROLES_MAX)?;
        }
        self.bump_revision(sum);
        for mut guest in guests {
            match (has_like(&guest), guest.roles.binary_search_by(|had| (**had).cmp(role))) {
                (true, Err(at)) => guest.roles.insert(at, role.to_owned()),
                (false, Ok(at)) => drop(guest.roles.remove(at)),
                _ => continue,
            }
            self.put_guest(guest, sum);
        }
        Ok(())
    }

    fn require_room_for_guests(&self, namespace: &str, added: usize, limit: usize) -> Result<(), AuthRefusal> {
        let held: usize = self.list_guests_of(namespace).map(|guest| guest.roles.len()).sum();
        if held + added > limit { Err(too_many_error("the namespace", "roles of guests", limit)) } else { Ok(()) }
    }

    pub(crate) fn remove_guests_if(&mut self, which: impl Fn(&Guest) -> bool, sum: &mut HashSum) {
        let gone: Vec<Guest> = self.list_all_guests().filter(|guest| which(guest)).cloned().collect();
        gone.into_iter().for_each(|guest| self.put_guest(Guest { roles: Vec::new(), ..guest }, sum));
    }

    pub(super) fn put_guest(&mut self, guest: Guest, sum: &mut HashSum) {
        let user: Arc<str> = guest.user.as_str().into();
        let mut namespaces = self.guests.remove(&user).unwrap_or_default();
        if let Some(old) = namespaces.remove(guest.namespace.as_str()) {
            sum.remove(hashes::hash_guest(&old));
        }
        if !guest.roles.is_empty() {
            sum.add(hashes::hash_guest(&guest));
            namespaces.insert(guest.namespace.as_str().into(), guest);
        }
        if !namespaces.is_empty() {
            self.guests.insert(user, namespaces);
        }
    }
}
