//! Who sent a request, which namespace it is for, and whether it may go on. REST and etcd's API share this. It must not
//! know what an operation does.

pub(super) mod browser;
pub(super) mod check;
pub(super) mod credentials;
pub(crate) mod forwarded;
pub(super) mod other_hosts;
pub(super) mod recheck;
pub(super) mod required;
pub(super) mod resolve_namespace;
pub(super) mod session_cookie;
pub(super) mod token_expiry;
