//! Manages the users and roles of an etcd server or a Tenure member.

use super::pb::authpb::{Permission, UserAddOptions};
use super::pb::etcdserverpb as etcd;
use super::{Etcd, EtcdError};

/// Returns true if the object was created, and false if it already existed.
fn to_was_created<T>(answer: Result<T, EtcdError>) -> Result<bool, EtcdError> {
    match answer {
        Err(EtcdError::Refused { message, .. }) if message.contains("already exists") => Ok(false),
        answer => answer.map(|_| true),
    }
}

/// Treats an error that contains `nothing` as success, because there was nothing to do.
fn ignore_error_containing<T>(answer: Result<T, EtcdError>, nothing: &str) -> Result<(), EtcdError> {
    match answer {
        Err(EtcdError::Refused { message, .. }) if message.contains(nothing) => Ok(()),
        answer => answer.map(drop),
    }
}

macro_rules! ask {
    ($self:ident . $method:ident($request:expr)) => {
        $self.call_with_timeout(client!($self, auth_client::AuthClient).$method($request)).await
    };
}

impl Etcd {
    pub async fn users(&self) -> Result<Vec<String>, EtcdError> {
        Ok(ask!(self.user_list(etcd::AuthUserListRequest {}))?.users)
    }

    pub async fn roles(&self) -> Result<Vec<String>, EtcdError> {
        Ok(ask!(self.role_list(etcd::AuthRoleListRequest {}))?.roles)
    }

    /// Returns a user's roles, or `None` if the user does not exist.
    pub async fn user_roles(&self, user: &str) -> Result<Option<Vec<String>>, EtcdError> {
        match ask!(self.user_get(etcd::AuthUserGetRequest { name: user.to_owned() })) {
            Err(EtcdError::Refused { message, .. }) if message.contains("user name not found") => Ok(None),
            answer => answer.map(|user| Some(user.roles)),
        }
    }

    /// Returns a role's permissions, or `None` if the role does not exist.
    pub async fn role_permissions(&self, role: &str) -> Result<Option<Vec<Permission>>, EtcdError> {
        match ask!(self.role_get(etcd::AuthRoleGetRequest { role: role.to_owned() })) {
            Err(EtcdError::Refused { message, .. }) if message.contains("role name not found") => Ok(None),
            answer => answer.map(|role| Some(role.perm)),
        }
    }

    /// Adds a user. Returns false if it already exists.
    pub async fn add_user(&self, name: &str, password: String) -> Result<bool, EtcdError> {
        crate::client::check_credentials_allowed(&self.endpoints, "--ca")
            .map_err(|error| EtcdError::Usage(error.to_string()))?;
        let options = Some(UserAddOptions { no_password: false });
        let request = etcd::AuthUserAddRequest { name: name.to_owned(), password, options, ..Default::default() };
        to_was_created(ask!(self.user_add(request)))
    }

    pub async fn delete_user(&self, name: &str) -> Result<(), EtcdError> {
        let request = etcd::AuthUserDeleteRequest { name: name.to_owned() };
        ignore_error_containing(ask!(self.user_delete(request)), "user name not found")
    }

    pub async fn grant_role(&self, user: &str, role: &str) -> Result<(), EtcdError> {
        let request = etcd::AuthUserGrantRoleRequest { user: user.to_owned(), role: role.to_owned() };
        ask!(self.user_grant_role(request)).map(drop)
    }

    pub async fn revoke_role(&self, user: &str, role: &str) -> Result<(), EtcdError> {
        let request = etcd::AuthUserRevokeRoleRequest { name: user.to_owned(), role: role.to_owned() };
        ignore_error_containing(ask!(self.user_revoke_role(request)), "role is not granted")
    }

    /// Adds a role. Returns false if it already exists.
    pub async fn add_role(&self, name: &str) -> Result<bool, EtcdError> {
        to_was_created(ask!(self.role_add(etcd::AuthRoleAddRequest { name: name.to_owned() })))
    }

    pub(crate) async fn delete_role(&self, name: &str) -> Result<(), EtcdError> {
        let request = etcd::AuthRoleDeleteRequest { role: name.to_owned() };
        ignore_error_containing(ask!(self.role_delete(request)), "role name not found")
    }

    pub async fn grant_permission(&self, role: &str, permission: Permission) -> Result<(), EtcdError> {
        let request = etcd::AuthRoleGrantPermissionRequest { name: role.to_owned(), perm: Some(permission) };
        ask!(self.role_grant_permission(request)).map(drop)
    }

    pub async fn revoke_permission(&self, role: &str, permission: Permission) -> Result<(), EtcdError> {
        let Permission { key, range_end, .. } = permission;
        let request = etcd::AuthRoleRevokePermissionRequest { role: role.to_owned(), key, range_end };
        ignore_error_containing(ask!(self.role_revoke_permission(request)), "permission is not granted")
    }
}
