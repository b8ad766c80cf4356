//! Applies changes to the table of namespaces, and to their guests. `Machines` creates, changes and deletes the stores.
//!
//! Invariant: a namespace begins without guests, whatever an earlier one of its name had.

use crate::error::MachineError;
use crate::levels;
use crate::state::root::Root;
use crate::writer::Machine;
use std::sync::Arc;
use tenure_model::auth::guest::Guest;
use tenure_model::log::{NamespaceCommand, Reply};
use tenure_model::{NamespaceId, Rejection};

impl Root {
    pub(super) fn create_namespace(&mut self, name: &str, hosts: &[String]) -> Result<NamespaceId, Rejection> {
        let id = self.namespaces.create(name, hosts, &mut self.sum)?;
        self.auth.remove_guests_if(|guest| guest.namespace == name, &mut self.sum);
        Ok(id)
    }

    fn require_namespace_name(&self, id: NamespaceId) -> Result<Arc<str>, Rejection> {
        self.namespaces.find_name(id).cloned().ok_or_else(|| Rejection::NamespaceNotFound(id.to_string()))
    }
}

impl Machine {
    pub(super) fn apply_namespace_command(&mut self, command: &NamespaceCommand) -> Result<Reply, MachineError> {
        let root = &mut self.root;
        if root.numbers.feature_level < levels::NAMESPACES {
            let problem = "there are no namespaces until all members are of a release that knows them".to_owned();
            return Err(Rejection::invalid("feature_level", problem).into());
        }
        let id = match command {
            NamespaceCommand::Create { name, hosts, .. } => root.create_namespace(name, hosts)?,
            NamespaceCommand::Set { id, limits, hosts } => {
                root.require_namespace_name(*id)?;
                root.namespaces.set_hosts(*id, hosts, &mut root.sum)?;
                root.namespaces.set_placed_limits(*id, *limits, &mut root.sum);
                *id
            }
            NamespaceCommand::Delete { id } => {
                let name = root.require_namespace_name(*id)?;
                root.namespaces.delete(*id, &mut root.sum)?;
                root.auth.remove_guests_if(|guest| guest.namespace == *name, &mut root.sum);
                *id
            }
            _ if root.numbers.feature_level < levels::COLORS_AND_GUESTS => {
                return Err(Rejection::upgrade_needed().into());
            }
            NamespaceCommand::SetColor { id, color } => {
                root.require_namespace_name(*id)?;
                root.namespaces.set_color(*id, *color, &mut root.sum);
                *id
            }
            NamespaceCommand::SetGuest { id, user, roles } => {
                let namespace = root.require_namespace_name(*id)?.to_string();
                let guest = Guest { user: user.clone(), namespace, roles: roles.clone() };
                root.auth.set_guest(guest, &mut root.sum).map_err(Rejection::from)?;
                root.namespaces.mark_group_changed(*id, &mut root.sum);
                *id
            }
            NamespaceCommand::ReassignGuestRole { id, role, like } => {
                let name = root.require_namespace_name(*id)?;
                root.auth.reassign_guest_role(&name, role, like.as_deref(), &mut root.sum).map_err(Rejection::from)?;
                root.namespaces.mark_group_changed(*id, &mut root.sum);
                *id
            }
        };
        Ok(Reply::TableChanged { id })
    }
}
