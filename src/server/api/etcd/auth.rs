//! etcd's `Auth` service: users, roles, their permissions, and tokens.
//!
//! Invariant: this module checks only that a request is well formed. `service` decides who may do what. A password goes
//! from the request to `service` and nowhere else.

use super::GrpcHandler;
use super::convert::{header_to_proto, to_key_range};
use super::errors::{INVALID_AUTH_MGMT, PERMISSION_NOT_GIVEN, etcd_error_to_status};
use super::pb::authpb;
use super::pb::etcdserverpb as pb;
use crate::access::credentials::client_ip;
use authpb::permission::Type;
use bytes::Bytes;
use tenure_model::{Access, KeyRange, Permission};
use tenure_service::{Password, ReadOptions};
use tonic::{Request, Status};

impl GrpcHandler {
    pub(super) async fn auth_status(
        &self,
        request: Request<pb::AuthStatusRequest>,
    ) -> Result<pb::AuthStatusResponse, Status> {
        let context = self.unary_context(&request)?;
        let answer = self
            .service()
            .auth()
            .read_status(&context)
            .await
            .map_err(|failure| self.audit_failure_to_status(&failure))?;
        Ok(pb::AuthStatusResponse {
            header: Some(header_to_proto(&answer.header)),
            enabled: answer.body.enabled,
            auth_revision: answer.body.auth_revision.unsigned_abs(),
        })
    }

    pub(super) async fn authenticate(
        &self,
        request: Request<pb::AuthenticateRequest>,
    ) -> Result<pb::AuthenticateResponse, Status> {
        let context = self.unary_context(&request)?;
        let from = client_ip(request.extensions());
        let pb::AuthenticateRequest { name, password } = request.into_inner();
        let answer = self.service().login().authenticate(&context, from, name, Password::new(password), None).await;
        let answer = answer.map_err(|failure| self.audit_failure_to_status(&failure))?;
        let header = Some(header_to_proto(&answer.header));
        Ok(pb::AuthenticateResponse { header, token: answer.body.into_text() })
    }

    pub(super) async fn user_get(
        &self,
        request: Request<pb::AuthUserGetRequest>,
    ) -> Result<pb::AuthUserGetResponse, Status> {
        let context = self.unary_context(&request)?;
        let name = request.into_inner().name;
        let answer = self
            .service()
            .accounts()
            .list_user_roles(&context, ReadOptions::default(), &name)
            .await
            .map_err(|failure| self.audit_failure_to_status(&failure))?;
        Ok(pb::AuthUserGetResponse { header: Some(header_to_proto(&answer.header)), roles: answer.body })
    }

    pub(super) async fn user_list(
        &self,
        request: Request<pb::AuthUserListRequest>,
    ) -> Result<pb::AuthUserListResponse, Status> {
        let context = self.unary_context(&request)?;
        let answer = self
            .service()
            .accounts()
            .list_names(&context)
            .await
            .map_err(|failure| self.audit_failure_to_status(&failure))?;
        Ok(pb::AuthUserListResponse { header: Some(header_to_proto(&answer.header)), users: answer.body })
    }

    pub(super) async fn role_get(
        &self,
        request: Request<pb::AuthRoleGetRequest>,
    ) -> Result<pb::AuthRoleGetResponse, Status> {
        let context = self.unary_context(&request)?;
        let role = request.into_inner().role;
        let answer = self
            .service()
            .rbac()
            .list_permissions(&context, &role)
            .await
            .map_err(|failure| self.audit_failure_to_status(&failure))?;
        // etcd shows the root role as access to everything from the empty key on.
        let everything = || vec![Permission { range: KeyRange::all(), access: Access::ReadWrite }];
        let permissions = answer.body.unwrap_or_else(everything);
        let perm = permissions.into_iter().map(permission_to_proto).collect();
        Ok(pb::AuthRoleGetResponse { header: Some(header_to_proto(&answer.header)), perm })
    }

    pub(super) async fn role_list(
        &self,
        request: Request<pb::AuthRoleListRequest>,
    ) -> Result<pb::AuthRoleListResponse, Status> {
        let context = self.unary_context(&request)?;
        let answer = self
            .service()
            .rbac()
            .list_names(&context)
            .await
            .map_err(|failure| self.audit_failure_to_status(&failure))?;
        Ok(pb::AuthRoleListResponse { header: Some(header_to_proto(&answer.header)), roles: answer.body })
    }
}

/// Defines the methods that call one service method and return only a header.
macro_rules! changes {
    ($($method:ident $request:ident $response:ident |$service:ident, $context:ident, $asked:ident| $call:expr;)+) => {
        impl GrpcHandler {
            $(pub(super) async fn $method(&self, request: Request<pb::$request>) -> Result<pb::$response, Status> {
                let $context = &self.unary_context(&request)?;
                let ($service, $asked) = (self.service(), request.into_inner());
                let answer = $call.await.map_err(|failure| self.audit_failure_to_status(&failure))?;
                Ok(pb::$response { header: Some(header_to_proto(&answer.header)) })
            })+
        }
    };
}

changes! {
    auth_enable AuthEnableRequest AuthEnableResponse |service, context, _asked| service.accounts().enable_auth(context);
    auth_disable AuthDisableRequest AuthDisableResponse |service, context, _asked| service.accounts().disable_auth(context);
    user_add AuthUserAddRequest AuthUserAddResponse |service, context, asked| {
        let has_none = asked.options.is_some_and(|options| options.no_password);
        service.accounts().add(context, asked.name, (!has_none).then(|| Password::new(asked.password)))
    };
    user_delete AuthUserDeleteRequest AuthUserDeleteResponse |service, context, asked|
        service.accounts().delete(context, asked.name);
    user_change_password AuthUserChangePasswordRequest AuthUserChangePasswordResponse |service, context, asked|
        service.accounts().set_password(context, asked.name, Password::new(asked.password));
    user_grant_role AuthUserGrantRoleRequest AuthUserGrantRoleResponse |service, context, asked|
        service.accounts().grant_role(context, asked.user, asked.role);
    user_revoke_role AuthUserRevokeRoleRequest AuthUserRevokeRoleResponse |service, context, asked|
        service.accounts().revoke_role(context, asked.name, asked.role);
    role_add AuthRoleAddRequest AuthRoleAddResponse |service, context, asked| service.rbac().add(context, asked.name);
    role_delete AuthRoleDeleteRequest AuthRoleDeleteResponse |service, context, asked|
        service.rbac().delete(context, asked.role);
    role_grant_permission AuthRoleGrantPermissionRequest AuthRoleGrantPermissionResponse |service, context, asked|
        service.rbac().grant(context, asked.name, permission_from_proto(asked.perm)?);
    role_revoke_permission AuthRoleRevokePermissionRequest AuthRoleRevokePermissionResponse |service, context, asked|
        service.rbac().revoke(context, asked.role, to_key_range(asked.key, asked.range_end));
}

fn permission_from_proto(given: Option<authpb::Permission>) -> Result<Permission, Status> {
    let authpb::Permission { perm_type, key, range_end } =
        given.ok_or_else(|| etcd_error_to_status(PERMISSION_NOT_GIVEN))?;
    let access = match Type::try_from(perm_type).map_err(|_| etcd_error_to_status(INVALID_AUTH_MGMT))? {
        Type::Read => Access::Read,
        Type::Write => Access::Write,
        Type::Readwrite => Access::ReadWrite,
    };
    Ok(Permission { range: to_key_range(key, range_end), access })
}

fn permission_to_proto(Permission { range, access }: Permission) -> authpb::Permission {
    let perm_type = i32::from(match access {
        Access::Read => Type::Read,
        Access::Write => Type::Write,
        Access::ReadWrite => Type::Readwrite,
    });
    let range_end = match (range.single_key().is_some(), range.end) {
        (true, _) => Bytes::new(),
        (false, Some(end)) => end,
        (false, None) => Bytes::from_static(b"\0"),
    };
    authpb::Permission { perm_type, key: range.start, range_end }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn permissions_round_trip_through_protobuf() {
        for (key, range_end) in [("a", ""), ("a", "b"), ("a", "\0"), ("\0", "\0")] {
            let given = authpb::Permission { perm_type: 2, key: key.into(), range_end: range_end.into() };
            assert_eq!(permission_to_proto(permission_from_proto(Some(given.clone())).unwrap()), given);
        }
        assert_eq!(permission_from_proto(None).unwrap_err().message(), "etcdserver: permission not given");
        let odd = authpb::Permission { perm_type: 9, ..Default::default() };
        assert_eq!(permission_from_proto(Some(odd)).unwrap_err().message(), "etcdserver: invalid auth management");
    }
}
