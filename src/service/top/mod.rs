//! Live activity: what requests touch, which watches are falling behind, and which prefixes hold the most bytes.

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

/// The number of slowest watches to report.
const WATCHES: usize = 32;
/// The number of keys scanned per view. A view keeps its state in memory while it is held.
const PAGE: u64 = 2_048;
/// The pause between two prefix scans is this multiple of the last scan's duration, and at least `PAUSE_MIN`.
const PAUSE_PARTS: u32 = 20;
const PAUSE_MIN: Duration = Duration::from_secs(5);

/// The activity observed during one period.
#[derive(Debug)]
pub struct Top {
    pub took: Duration,
    pub seen: Seen,
    /// Watches whose readers left pending events unread for the whole period, slowest first. Each comes with its
    /// namespace, unless that is the default one.
    pub watches: Vec<(Option<Arc<str>>, Slow)>,
    /// The largest prefixes. `None` if they were not requested, or the first scan is still running.
    pub prefixes: Option<Arc<Vec<PrefixSize>>>,
}

/// The most recent prefix sizes.
#[derive(Debug, Default)]
pub(super) struct Sums(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    is_under_way: bool,
    known: Option<Arc<Vec<PrefixSize>>>,
    due: Duration,
}

impl Activity<'_> {
    /// Observes this member's requests for the duration `lasts`.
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
        // A range over all keys skips the hidden ones, which sort in the middle, so they are scanned separately.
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
