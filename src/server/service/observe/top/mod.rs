//! Live activity: what requests touch, which watches are falling behind, and which prefixes hold the most bytes.

mod prefixes;

pub use prefixes::PrefixSize;

use crate::Activity;
use crate::audit::RequestStats;
use parking_lot::Mutex;
use prefixes::PrefixSizer;
use std::cmp::Reverse;
use std::sync::Arc;
use std::time::Duration;
use tenure_env::yield_if_background;
use tenure_model::key::HIDDEN_PREFIX;
use tenure_model::{Caller, Failure, KeyRange, ListOp, Why};
use tenure_watch::SlowWatch;

/// The number of slowest watches to report.
const SLOW_WATCHES_MAX: usize = 32;
/// The number of keys scanned per view. A view keeps its state in memory while it is held.
const PAGE_KEYS: u64 = 2_048;
/// The pause between two prefix scans is this multiple of the last scan's duration, and at least `PAUSE_MIN`.
const PAUSE_FACTOR: u32 = 20;
const PAUSE_MIN: Duration = Duration::from_secs(5);

/// The activity observed during one period.
#[derive(Debug)]
pub struct Top {
    pub took: Duration,
    pub seen: RequestStats,
    /// Watches whose readers left pending events unread for the whole period, slowest first. Each comes with its
    /// namespace, unless that is the default one.
    pub watches: Vec<(Option<Arc<str>>, SlowWatch)>,
    /// The largest prefixes. `None` if they were not requested, or the first scan is still running.
    pub prefixes: Option<Arc<Vec<PrefixSize>>>,
}

/// The most recent prefix sizes.
#[derive(Debug, Default)]
pub(crate) struct PrefixSizeCache(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    is_scanning: bool,
    sizes: Option<Arc<Vec<PrefixSize>>>,
    next_scan_at: Duration,
}

impl Activity<'_> {
    /// Observes this member's requests for the duration `lasts`.
    ///
    /// # Errors
    /// `Overloaded` if too many observers are running.
    pub async fn observe(self, lasts: Duration, with_prefixes: bool) -> Result<Top, Failure> {
        let look = self.core.parts().audit.start_observation().ok_or_else(|| Failure::not_proposed(Why::Overloaded))?;
        if with_prefixes {
            self.refresh_prefix_sizes();
        }
        let clock = &self.core.parts().clock;
        let groups = std::iter::once(self.service.clone()).chain(self.service.groups().list_running());
        let groups: Vec<_> = groups.map(|group| (group.core.parts().hubs.revisions(), group)).collect();
        let began = clock.monotonic();
        if self.core.shutdown_token().run_until_cancelled(tokio::time::sleep(lasts)).await.is_none() {
            return Err(Failure::not_proposed(Why::ShuttingDown));
        }
        let took = clock.monotonic().saturating_sub(began);
        let prefixes = if with_prefixes { self.state.0.lock().sizes.clone() } else { None };
        let slow = groups
            .iter()
            .flat_map(|(published, group)| group.core.parts().hubs.list_slow_watches(published, SLOW_WATCHES_MAX));
        let view = self.core.table_view();
        let mut watches: Vec<_> = slow.map(|(namespace, slow)| (view.name_of_namespace(namespace), slow)).collect();
        watches.sort_by_key(|(_, slow)| Reverse(slow.revisions));
        watches.truncate(SLOW_WATCHES_MAX);
        Ok(Top { took, seen: look.finish(), watches, prefixes })
    }

    /// Sums up the prefixes in the background, unless that was done a moment ago.
    fn refresh_prefix_sizes(self) {
        let parts = self.core.parts();
        {
            let mut state = self.state.0.lock();
            if state.is_scanning || parts.clock.monotonic() < state.next_scan_at {
                return;
            }
            state.is_scanning = true;
        }
        let (service, tasks) = (self.service.clone(), parts.tasks.clone());
        parts.tasks.spawn("sums of prefixes", async move {
            let began = service.core.parts().clock.monotonic();
            let summing = service.clone();
            let summed =
                tasks.run_low_priority("sums", move || summing.activity().compute_prefix_sizes()).await.flatten();
            let now = service.core.parts().clock.monotonic();
            let mut state = service.activity().state.0.lock();
            state.is_scanning = false;
            state.next_scan_at = now + (now.saturating_sub(began) * PAUSE_FACTOR).max(PAUSE_MIN);
            state.sizes = summed.map(Arc::new).or(state.sizes.take());
        });
    }

    /// Scans all keys of the namespace, with a new view for each page. `None` if the scan was interrupted.
    fn compute_prefix_sizes(self) -> Option<Vec<PrefixSize>> {
        let mut summing = PrefixSizer::default();
        // A range over all keys skips the hidden ones, which sort in the middle, so they are scanned separately.
        for range in [KeyRange::all(), KeyRange::prefix(HIDDEN_PREFIX)] {
            let mut resume = None;
            loop {
                let page = ListOp::at_latest_revision(range.clone(), PAGE_KEYS);
                let op = ListOp { resume, bytes_max: usize::MAX, keys_only: true, ..page };
                let page = self.core.view().list(&Caller::System, &op).ok()?;
                for entry in &page.items {
                    let bytes = u64::try_from(entry.key.len()).unwrap_or(0).saturating_add(entry.value_size);
                    summing.add_key(&entry.key, bytes);
                }
                if self.core.shutdown_token().is_cancelled() {
                    return None;
                }
                resume = page.next;
                if resume.is_none() {
                    break;
                }
                yield_if_background();
            }
        }
        Some(summing.finish())
    }
}
