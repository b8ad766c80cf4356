//! What is going on now: what requests are about, which watches do not keep up, and below which prefixes the bytes are.

mod prefixes;

pub use prefixes::PrefixSize;

use super::audit::Seen;
use super::{Activity, Parts};
use crate::env::give_way;
use crate::model::key::HIDDEN_PREFIX;
use crate::model::{Caller, Failure, KeyRange, ListOp, Why};
use crate::watch::Slow;
use parking_lot::Mutex;
use prefixes::Summing;
use std::sync::Arc;
use std::time::Duration;

/// Watches that are told of: the slowest.
const WATCHES: usize = 32;
/// Keys that are looked at in one state of the store: while it is held, nothing that it has can be let go.
const PAGE: u64 = 2_048;
/// The prefixes are summed up again after so many times as long as that took, and this long at least.
const PAUSE_PARTS: u32 = 20;
const PAUSE_MIN: Duration = Duration::from_secs(5);

/// What there was to see in a while.
#[derive(Debug)]
pub struct Top {
    pub took: Duration,
    pub seen: Seen,
    /// Those whose readers have not taken for all that time what there was for them, the slowest first. With the
    /// namespace, if it is not the default one.
    pub watches: Vec<(Option<Arc<str>>, Slow)>,
    /// `None`: they were not asked for, or are still being summed up for the first time.
    pub prefixes: Option<Arc<Vec<PrefixSize>>>,
}

/// The sums of prefixes that were made last.
#[derive(Debug, Default)]
pub(super) struct Sums(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    is_under_way: bool,
    known: Option<Arc<Vec<PrefixSize>>>,
    due: Duration,
}

impl Activity<'_> {
    /// Observes this member's requests for the time `lasts`.
    ///
    /// # Errors
    /// `Overloaded` if too many observers are running.
    pub async fn observe(self, lasts: Duration, with_prefixes: bool) -> Result<Top, Failure> {
        let look = self.core.parts().audit.look().ok_or_else(|| Failure::not_proposed(Why::Overloaded))?;
        if with_prefixes {
            self.refresh_sums();
        }
        let Parts { clock, hubs, .. } = self.core.parts();
        let (began, published) = (clock.monotonic(), hubs.revisions());
        if self.core.stopping().run_until_cancelled(tokio::time::sleep(lasts)).await.is_none() {
            return Err(Failure::not_proposed(Why::ShuttingDown));
        }
        let took = clock.monotonic().saturating_sub(began);
        let prefixes = if with_prefixes { self.state.0.lock().known.clone() } else { None };
        let view = self.core.view();
        let slow = hubs.slow(&published, WATCHES).into_iter();
        let watches = slow.map(|(namespace, slow)| (view.name_of_namespace(namespace), slow)).collect();
        Ok(Top { took, seen: look.finish(), watches, prefixes })
    }

    /// Sums up the prefixes in the background, unless that was done a moment ago.
    fn refresh_sums(self) {
        let parts = self.core.parts();
        {
            let mut state = self.state.0.lock();
            if state.is_under_way || parts.clock.monotonic() < state.due {
                return;
            }
            state.is_under_way = true;
        }
        let (service, tasks) = (self.service.clone(), parts.tasks.clone());
        parts.tasks.spawn("sums of prefixes", async move {
            let began = service.core.parts().clock.monotonic();
            let summing = service.clone();
            let summed = tasks.background("sums", move || summing.activity().sum_prefixes()).await.flatten();
            let now = service.core.parts().clock.monotonic();
            let mut state = service.activity().state.0.lock();
            state.is_under_way = false;
            state.due = now + (now.saturating_sub(began) * PAUSE_PARTS).max(PAUSE_MIN);
            state.known = summed.map(Arc::new).or(state.known.take());
        });
    }

    /// Scans all keys of the namespace, with a new view for each page. `None` if the scan was interrupted.
    fn sum_prefixes(self) -> Option<Vec<PrefixSize>> {
        let mut summing = Summing::default();
        // What is hidden from a range over all keys lies in the middle of them, and is summed up by itself.
        for range in [KeyRange::all(), KeyRange::prefix(HIDDEN_PREFIX)] {
            let mut resume = None;
            loop {
                let page = ListOp::newest(range.clone(), PAGE);
                let op = ListOp { resume, bytes_max: usize::MAX, keys_only: true, ..page };
                let page = self.core.view().list(&Caller::System, &op).ok()?;
                for entry in &page.items {
                    let bytes = u64::try_from(entry.key.len()).unwrap_or(0).saturating_add(entry.value_size);
                    summing.add(&entry.key, bytes);
                }
                if self.core.stopping().is_cancelled() {
                    return None;
                }
                resume = page.next;
                if resume.is_none() {
                    break;
                }
                give_way();
            }
        }
        Some(summing.finish())
    }
}
