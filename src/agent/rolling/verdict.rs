//! Decides whether a change has reached the instances, or has failed. It must not know the store or a clock.

use super::record::{Halt, View};
use super::status::{Peer, State};
use super::version::Divergence;

/// What somebody waits for.
#[derive(Debug, Clone, Copy)]
pub(super) struct Question<'a> {
    /// For a prefix, it is the last revision that is known to have changed it.
    pub(super) revision: i64,
    pub(super) prefix: Option<&'a str>,
    /// The history begins here, so it does not show an earlier delete or restore of the prefix. Without a prefix, it is 0.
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
    /// A failure ends the wait.
    pub(super) halt: Option<Halt>,
    pub(super) has_succeeded: bool,
}

pub(super) fn judge<'a>(view: &'a View, question: Question<'_>) -> Verdict<'a> {
    let behind: Vec<_> = view.peers.iter().filter(|peer| !question.is_met_by(peer)).collect();
    let is_stuck =
        behind.iter().any(|peer| matches!(peer.status.state, State::Held | State::FellBack | State::Failing));
    // A change to other keys can make the values of a prefix work.
    let is_overtaken = |Peer { status, .. }: &Peer| {
        question.prefix.is_some() && status.is_serving() && status.change.revision > Some(question.revision)
    };
    let is_open = question.revision > question.compacted_revision && !view.peers.iter().any(is_overtaken);
    let counts = |Halt { candidate, .. }: &Halt| {
        let failed = candidate.change;
        let latest = view.record.attempts.iter().rfind(|attempt| attempt.candidate.change.revision == failed.revision);
        let is_template_replaced =
            !candidate.is_source_proven && latest.is_some_and(|latest| latest.candidate.change != failed);
        // Any other halt counts only if it keeps an instance behind.
        let is_certain = is_open && failed.revision == Some(question.revision) && !view.record.is_good(failed);
        (is_certain || (is_stuck && failed.revision >= Some(question.revision))) && !is_template_replaced
    };
    let halt = view.list_halts().into_iter().find(counts);
    Verdict { has_succeeded: behind.is_empty() && !view.peers.is_empty() && halt.is_none(), behind, halt }
}
