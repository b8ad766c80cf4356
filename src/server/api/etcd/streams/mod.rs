//! What the streams of watches and of renewals have in common.

pub(super) mod codec;
pub(super) mod handled_requests;
