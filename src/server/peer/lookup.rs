//! Resolves the names of other members, and dials them.
//!
//! If the first name server is dead, each look-up takes 5 s, which is longer than a connection may. So a look-up outlives
//! the dial that began it, and a dial that would have to wait uses the previous answer. The handshake shows whether the
//! right member is there. This module must not know what a connection is for.

use futures_util::FutureExt;
use futures_util::future::{BoxFuture, Shared};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tenure_dial::internal::dial_addresses;
use tenure_net::{DialTimeouts, Security, Wire};

/// How long a dial waits for a new answer if it has an earlier one.
const FRESH_ANSWER_WAIT: Duration = Duration::from_millis(100);
/// More names than a cluster has. Beyond it, all are forgotten.
const NAMES_MAX: usize = 1024;

/// The resolver belongs to the process, so all of its transports share the answers.
static NAMES: Names = Names(Mutex::new(BTreeMap::new()));

type Addresses = Arc<[SocketAddr]>;
type Answer = Result<Addresses, Arc<io::Error>>;

#[derive(Default)]
struct Names(Mutex<BTreeMap<String, Name>>);

#[derive(Default)]
struct Name {
    previous: Option<Addresses>,
    running: Option<Shared<BoxFuture<'static, Answer>>>,
}

/// Connects to `HOST:PORT`. The look-up does not count against the timeouts, and is not lost if this is cancelled.
pub(super) async fn look_up_and_dial(security: &Security, authority: &str, timeouts: DialTimeouts) -> io::Result<Wire> {
    let ask_resolver = || {
        let authority = authority.to_owned();
        async move { Ok(tokio::net::lookup_host(authority).await?.collect()) }.boxed()
    };
    let addresses =
        NAMES.look_up(authority, ask_resolver).await.map_err(|error| io::Error::other(error.to_string()))?;
    dial_addresses(security, authority, &addresses, timeouts).await
}

impl Names {
    async fn look_up(&self, authority: &str, ask_resolver: impl FnOnce() -> BoxFuture<'static, Answer>) -> Answer {
        let (running, previous) = {
            let mut names = self.0.lock();
            if names.len() > NAMES_MAX {
                names.clear();
            }
            let name = names.entry(authority.to_owned()).or_default();
            (name.running.get_or_insert_with(|| ask_resolver().shared()).clone(), name.previous.clone())
        };
        let answer = match previous {
            None => running.await,
            Some(previous) => match tokio::time::timeout(FRESH_ANSWER_WAIT, running).await {
                Ok(answer) => answer,
                Err(_) => return Ok(previous),
            },
        };
        self.0.lock().insert(authority.to_owned(), Name { previous: answer.clone().ok(), running: None });
        answer
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::time::{Instant, sleep, sleep_until, timeout};

    #[tokio::test(start_paused = true)]
    async fn slow_answer_serves_the_next_dial_and_a_new_address_follows() {
        let names = Names::default();
        let dial = async |current_port: u16| {
            let answer: Addresses = [SocketAddr::from(([127, 0, 0, 1], current_port))].into();
            let ask_resolver = || sleep_until(Instant::now() + Duration::from_secs(5)).map(|()| Ok(answer)).boxed();
            let found = timeout(Duration::from_secs(3), names.look_up("n1:2380", ask_resolver)).await;
            found.ok().map(|found| found.unwrap()[0].port())
        };
        assert_eq!([dial(1).await, dial(1).await], [None, Some(1)]);
        assert_eq!(dial(2).await, Some(1));
        sleep(Duration::from_secs(5)).await;
        assert_eq!(dial(2).await, Some(2));
    }
}
