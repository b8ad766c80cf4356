//! The released names of this crate's renamed items, grouped by the public module that has them. New code must not use
//! them. `src/compat/renamed.rs` does the same for the server.

#[macro_use]
#[path = "../compat/renamed_methods.rs"]
mod renamed_methods;

pub(crate) mod client {
    use crate::client::*;
    use bytes::Bytes;
    use std::time::Duration;

    #[doc(hidden)]
    pub use crate::client::{
        ReconnectingWatch as Follow, TextOrBase64 as BytesForm, WatchUpdate as Followed, bytes_to_json_field as form_of,
    };

    renamed_methods! { Credentials:
        #[must_use] fn named(user: impl Into<String>) -> Self = from_user_name;
        fn password(user: &str, password: &str) -> Result<Self, Error> = from_password;
        fn token(token: &str) -> Result<Self, Error> = from_token;
        #[must_use] fn within(self: Self, namespace: Option<String>) -> Self = with_namespace;
        #[must_use] fn is_nobody(self: &Self) -> bool = is_anonymous;
    }

    renamed_methods! { Endpoint:
        #[must_use] fn base(self: &Self) -> &str = base_url;
    }

    renamed_methods! { TextOrBase64<'_>:
        #[must_use] fn bytes(self: &Self) -> Vec<u8> = to_bytes;
    }

    renamed_methods! { Request:
        #[must_use] fn on_key(method: Method, root: &str, key: &[u8]) -> Self = for_key;
        #[must_use] fn also(self: Self, name: &'static str, value: impl AsRef<[u8]>) -> Self = append_param;
        #[must_use] fn has(self: &Self, name: &str) -> bool = has_param;
        #[must_use] fn maybe(self: Self, name: &'static str, value: Option<impl ToString>) -> Self = with_optional_param;
        #[must_use] fn waiting(self: Self, wait: Duration) -> Self = with_wait;
        #[must_use] fn within(self: Self, namespace: &str) -> Self = with_namespace;
        #[must_use] fn target(self: &Self) -> String = path_and_query;
    }

    renamed_methods! { Client:
        fn prefer_next(self: &Self) = switch_to_next_endpoint;
        #[must_use] fn prepared(self: &Self, request: &Request) -> Request = prepare_request;
        async fn open(self: &Self, request: &Request) -> Result<Stream, Error> = open_stream;
    }

    renamed_methods! { Stream:
        async fn chunk(self: &mut Self) -> Result<Option<Bytes>, Error> = next_chunk;
    }

    renamed_methods! { ReconnectingWatch<'_>:
        #[must_use] fn request(self: &Self) -> Request = reconnect_request;
        #[must_use] fn position(self: &Self) -> Option<i64> = resume_revision;
        fn take_broken(self: &mut Self) -> Option<Error> = take_disconnect_error;
    }
}

pub(crate) mod client_etcd {
    use crate::client::etcd::pb::authpb::Permission;
    use crate::client::etcd::*;
    use bytes::Bytes;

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

    #[doc(hidden)]
    pub use crate::client::oidc::parse_token_expiry as end_of;

    renamed_methods! { Provider:
        async fn find(issuer: &str, client_id: &str) -> Result<Self, Error> = discover;
        async fn device(self: &Self) -> Result<Device, Error> = start_device_flow;
        async fn confirmed(self: &Self, device: &Device) -> Result<Tokens, Error> = wait_for_confirmation;
        async fn renewed(self: &Self, refresh_token: &str) -> Result<Tokens, Error> = refresh_tokens;
    }
}
