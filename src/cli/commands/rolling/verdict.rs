//! Decides whether a change has reached the instances, or has failed. It must not know the store or a clock.

use super::record::{Cause, Failure, View};
use super::status::{Peer, State};
use super::version::Divergence;

/// What somebody waits for.
#[derive(Debug, Clone, Copy)]
pub(super) struct Question<'a> {
    /// For a prefix, it is the last revision that is known to have changed it.
    pub(super) revision: i64,
    pub(super) prefix: Option<&'a str>,
    /// A delete or a restore up to this revision may have changed the prefix unseen. Without a prefix, it is 0.
    pub(super) compacted_revision: i64,
}

impl Question<'_> {
    /// Whether the instance runs the values that were asked about, or their successors.
    fn is_met_by(self, Peer { status, .. }: &Peer) -> bool {
        let may_lack_values = |Divergence { after, folder }: &Divergence| {
            let overlaps = |prefix: &str| prefix.starts_with(folder) || folder.starts_with(prefix);
            after.is_none_or(|after| after < self.compacted_revision) && self.prefix.is_none_or(overlaps)
        };
        status.is_serving()
            && status.change.revision >= Some(self.revision)
            && !status.divergence.as_ref().is_some_and(may_lack_values)
    }
}

pub(super) struct Verdict<'a> {
    /// The instances that do not have the change.
    pub(super) behind: Vec<&'a Peer>,
    pub(super) failure: Option<Failure>,
    pub(super) has_succeeded: bool,
}

pub(super) fn judge<'a>(view: &'a View, question: Question<'_>) -> Verdict<'a> {
    let behind: Vec<_> = view.peers.iter().filter(|peer| !question.is_met_by(peer)).collect();
    let is_stuck =
        behind.iter().any(|peer| matches!(peer.status.state, State::Held | State::FellBack | State::Failing));
    // A change to other keys can make the values of a prefix work.
    let is_overtaken =
        |peer: &Peer| question.prefix.is_some() && peer.status.is_current_at(question.revision.checked_add(1));
    let is_open = question.revision > question.compacted_revision && !view.peers.iter().any(is_overtaken);
    let counts = |Failure { candidate, cause, .. }: &Failure| {
        let failed = candidate.change;
        let latest = view.record.attempts.iter().rfind(|attempt| attempt.candidate.change.revision == failed.revision);
        let is_template_replaced =
            !candidate.is_source_proven && latest.is_some_and(|latest| latest.candidate.change != failed);
        // Any other failure counts only if it keeps an instance behind.
        let is_certain = is_open && failed.revision == Some(question.revision) && !view.record.is_good(failed);
        let is_relevant = is_certain || (is_stuck && failed.revision >= Some(question.revision));
        is_relevant && !is_template_replaced && (*cause != Cause::Stopped || (is_stuck && view.is_halted(*candidate)))
    };
    let failure = view.list_failures().filter(counts).min_by_key(|failure| failure.cause);
    Verdict { has_succeeded: behind.is_empty() && !view.peers.is_empty() && failure.is_none(), behind, failure }
}
