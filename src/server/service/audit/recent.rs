//! The newest lines of the audit log, kept in memory for `GET /v1/audit`. It must not know what a line says.

use bytes::Bytes;
use std::collections::VecDeque;
use tenure_model::NamespaceId;

pub const RECENT_LINES_MAX: usize = 1_000;
const RECENT_BYTES_MAX: usize = 1 << 20;

#[derive(Debug, Default)]
pub(super) struct RecentLines {
    lines: VecDeque<RecentLine>,
    bytes: usize,
}

#[derive(Debug)]
struct RecentLine {
    /// The id and not the name, so that a new namespace does not inherit the lines of a deleted one.
    namespace: Option<NamespaceId>,
    text: Bytes,
}

impl RecentLines {
    pub(super) fn push(&mut self, namespace: Option<NamespaceId>, text: Box<[u8]>) {
        if text.len() > RECENT_BYTES_MAX {
            return;
        }
        self.bytes += text.len();
        self.lines.push_back(RecentLine { namespace, text: text.into() });
        while (self.lines.len() > RECENT_LINES_MAX || self.bytes > RECENT_BYTES_MAX)
            && let Some(oldest) = self.lines.pop_front()
        {
            self.bytes -= oldest.text.len();
        }
    }

    /// Returns the lines of one namespace, or all lines, newest first.
    pub(super) fn list(&self, namespace: Option<NamespaceId>, limit: usize) -> Vec<Bytes> {
        let lines = self.lines.iter().rev().filter(|line| namespace.is_none() || line.namespace == namespace);
        lines.take(limit).map(|line| line.text.clone()).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_oldest_lines_make_room_by_count_and_by_size() {
        let mut recent = RecentLines::default();
        (0..1_500).for_each(|number| recent.push(None, number.to_string().into_bytes().into()));
        let lines = recent.list(None, usize::MAX);
        assert_eq!((lines.len(), &lines[0][..], &lines[999][..]), (1_000, &b"1499"[..], &b"500"[..]));
        recent.push(None, vec![b'x'; RECENT_BYTES_MAX + 1].into());
        assert_eq!(recent.list(None, usize::MAX), lines, "a line that cannot fit evicts nothing");
        (0..5).for_each(|_| recent.push(None, vec![b'x'; RECENT_BYTES_MAX / 4].into()));
        assert_eq!(recent.list(None, usize::MAX).len(), 4);
    }
}
