//! The released names of this crate's renamed items, grouped by the public module that has them. New code must not use
//! them. `src/server/compat/renamed.rs` does the same for the server.

pub(crate) mod client {
    #[doc(hidden)]
    pub use crate::client::{
        ReconnectingWatch as Follow, TextOrBase64 as BytesForm, WatchUpdate as Followed, bytes_to_json_field as form_of,
    };
}

pub(crate) mod client_etcd {
    use crate::client::etcd::pb::authpb::Permission;
    use crate::client::etcd::*;
    use bytes::Bytes;
    use tenure_dial::renamed_methods;

    #[doc(hidden)]
    pub use crate::client::etcd::{
        KeepAliveStream as Renewals, RangeQuery as Span, RangeSummary as Counted, ServerInfo as About,
    };

    renamed_methods! { Etcd:
        async fn roles_of(self: &Self, user: &str) -> Result<Option<Vec<String>>, EtcdError> = user_roles;
        async fn permissions(self: &Self, role: &str) -> Result<Option<Vec<Permission>>, EtcdError> = role_permissions;
        async fn give_role(self: &Self, user: &str, role: &str) -> Result<(), EtcdError> = grant_role;
        async fn take_role(self: &Self, user: &str, role: &str) -> Result<(), EtcdError> = revoke_role;
        async fn permit(self: &Self, role: &str, permission: Permission) -> Result<(), EtcdError> = grant_permission;
        async fn forbid(self: &Self, role: &str, permission: Permission) -> Result<(), EtcdError> = revoke_permission;
        async fn read(self: &Self, span: RangeQuery) -> Result<RangeSummary, EtcdError> = read_range_summary;
        async fn renewals(self: &Self, first: i64) -> Result<KeepAliveStream, EtcdError> = open_keep_alive_stream;
        async fn watches(self: &Self, keys: Vec<Bytes>, from: i64) -> Result<Watches, EtcdError> = watch_keys;
        async fn look_elsewhere(self: &mut Self) = fail_over;
        async fn page(self: &Self, range: (Bytes, Option<Bytes>), revision: i64, limit: i64, keys_only: bool) -> Result<Page, EtcdError> = read_page;
        async fn count(self: &Self) -> Result<(u64, i64), EtcdError> = count_keys;
        async fn write(self: &Self, writes: Vec<Write>) -> Result<i64, EtcdError> = write_in_txn;
        async fn granted(self: &Self, id: i64) -> Result<Option<i64>, EtcdError> = lease_granted_ttl;
        async fn grant(self: &Self, id: i64, ttl: i64) -> Result<(), EtcdError> = grant_lease;
        async fn revoke(self: &Self, id: i64) -> Result<(), EtcdError> = revoke_lease;
    }

    renamed_methods! { Changes:
        fn ask_progress(self: &Self) = request_progress;
    }

    renamed_methods! { EtcdError:
        #[must_use] fn may_pass(self: &Self) -> bool = is_retryable;
    }

    renamed_methods! { Write:
        #[must_use] fn bytes(self: &Self) -> usize = size_bytes;
    }
}

pub(crate) mod client_oidc {
    use crate::client::Error;
    use crate::client::oidc::*;
    use tenure_dial::renamed_methods;

    #[doc(hidden)]
    pub use crate::client::oidc::parse_token_expiry as end_of;

    renamed_methods! { Provider:
        async fn find(issuer: &str, client_id: &str) -> Result<Self, Error> = discover;
        async fn device(self: &Self) -> Result<Device, Error> = start_device_flow;
        async fn confirmed(self: &Self, device: &Device) -> Result<Tokens, Error> = wait_for_confirmation;
        async fn renewed(self: &Self, refresh_token: &str) -> Result<Tokens, Error> = refresh_tokens;
    }
}
