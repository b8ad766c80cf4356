//! Lets other code close the connection that a response is written to. That is the only way to get back the memory of
//! a response that its client does not read.

use std::sync::{Arc, OnceLock};
use tokio_util::sync::CancellationToken;

/// A response extension that closes the response's connection. Relayed responses share one connection, so for them it
/// ends only the response's stream.
#[derive(Debug, Clone, Default)]
pub struct Hangup(Arc<OnceLock<CancellationToken>>);

impl Hangup {
    pub fn hang_up(&self) {
        self.0.get().into_iter().for_each(CancellationToken::cancel);
    }

    pub fn attach_to(&self, disconnect: &CancellationToken) {
        self.0.get_or_init(|| disconnect.clone());
    }
}
