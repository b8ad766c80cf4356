//! The released names of renamed methods, for programs that use `tenure_cli::client`. New code must not use them.

use super::*;
use bytes::Bytes;
use std::time::Duration;
use tenure_dial::renamed_methods;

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
