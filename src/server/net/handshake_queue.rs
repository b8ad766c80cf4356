//! Lets only a few TLS handshakes run before the runtime turns to its other tasks.
//!
//! When a member dies, all its clients connect to the others at once. If their handshakes all queued ahead of Raft's
//! messages, the cluster would lose its leader, and the clients would answer that with still more connections.
//! This module must not know sockets or certificates.

use super::Overload;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Mutex, Semaphore};

const HANDSHAKES_PER_TURN: usize = 4;
/// A client that has waited for this long may give up before its handshake ends. In strict order of arrival, an overloaded
/// member would serve only such clients. So newer ones go first.
const OVERDUE_AFTER: Duration = Duration::from_millis(500);

#[derive(Debug)]
pub(super) struct HandshakeQueue {
    turns: Semaphore,
    /// Only the holder of this competes with the newer handshakes for a turn.
    overdue: Mutex<()>,
    overload: Arc<Overload>,
}

impl HandshakeQueue {
    /// Records in `overload` how long overdue handshakes have waited.
    pub(super) fn new(overload: Arc<Overload>) -> Self {
        Self { turns: Semaphore::new(HANDSHAKES_PER_TURN), overdue: Mutex::new(()), overload }
    }

    /// A turn ends when this returns, so a slow client holds up nobody.
    pub(super) async fn wait_for_turn(&self) {
        let _turn = match tokio::time::timeout(OVERDUE_AFTER, self.turns.acquire()).await {
            Ok(turn) => turn,
            Err(_) => {
                let turn = async {
                    let _first = self.overdue.lock().await;
                    self.turns.acquire().await
                };
                self.overload.record_wait(OVERDUE_AFTER);
                self.overload.record_while(turn, OVERDUE_AFTER, |waited| OVERDUE_AFTER + waited).await
            }
        };
        // The turn is held for one pass of the scheduler, which limits how many handshakes start in each pass.
        tokio::task::yield_now().await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tenure_env::TaskSet;

    #[tokio::test(start_paused = true)]
    async fn new_handshake_overtakes_the_overdue_ones_and_all_get_a_turn() {
        let (queue, tasks) = (Arc::new(HandshakeQueue::new(Arc::default())), TaskSet::new());
        let busy = queue.turns.acquire_many(HANDSHAKES_PER_TURN.try_into().unwrap()).await;
        let served = Arc::new(parking_lot::Mutex::new(0));
        for _ in 0..100 {
            let (queue, served) = (Arc::clone(&queue), Arc::clone(&served));
            tasks.spawn("handshake", async move {
                queue.wait_for_turn().await;
                *served.lock() += 1;
            });
        }
        tokio::time::sleep(2 * OVERDUE_AFTER).await;
        drop(busy);
        queue.wait_for_turn().await;
        assert!(*served.lock() < 2 * HANDSHAKES_PER_TURN);
        tokio::time::sleep(OVERDUE_AFTER).await;
        assert_eq!(*served.lock(), 100);
    }
}
