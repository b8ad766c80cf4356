//! Reads a listing page by page, all at the revision of the first page.

use crate::client::{Entry, Request, from_text_or_base64};
use crate::commands::listing::format_count;
use crate::exit::CliError;
use crate::session::{Session, print_note};
use serde::Deserialize;
use tenure_service::planner::KeyState;

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(in crate::commands) struct Page {
    pub(in crate::commands) revision: i64,
    pub(in crate::commands) items: Vec<Entry>,
    prefixes: Vec<String>,
    prefixes_base64: Vec<String>,
    pub(in crate::commands) count: Option<u64>,
    more: bool,
    next: Option<String>,
}

/// An entry with its value as bytes, for the planner.
pub(in crate::commands) struct DecodedEntry<'a> {
    entry: &'a Entry,
    /// `None` if the member has left it out.
    value: Option<Vec<u8>>,
}

impl<'a> DecodedEntry<'a> {
    pub(in crate::commands) fn new(entry: &'a Entry) -> Self {
        Self { entry, value: (entry.value.is_some() || entry.value_base64.is_some()).then(|| entry.value_bytes()) }
    }

    pub(in crate::commands) fn to_state(&self) -> KeyState<'_> {
        let Entry { content_type, lease, is_secret, .. } = self.entry;
        let (value, content_type) = (self.value.as_deref(), content_type.as_deref());
        KeyState { value, content_type, has_lease: lease.is_some(), is_secret: *is_secret, is_promoted: false }
    }
}

impl Page {
    /// Leaves out the keys on leases, which belong to running programs and not to a configuration.
    pub(in crate::commands) fn drop_leased_items(&mut self) {
        let leased = self.items.extract_if(.., |entry| entry.lease.is_some()).count();
        if leased > 0 {
            print_note(&format!("skipped {} with a TTL or a lease", format_count(leased as u64, "key", "keys")));
        }
    }

    /// Returns the common prefixes that the delimiter produced.
    pub(super) fn common_prefixes(&self) -> impl Iterator<Item = Vec<u8>> {
        let encoded = |text| from_text_or_base64(None, Some(text));
        let plain = self.prefixes.iter().map(|group| group.as_bytes().to_vec());
        plain.chain(self.prefixes_base64.iter().map(move |group| encoded(group.as_str())))
    }
}

#[derive(Debug)]
pub(in crate::commands) struct Pager {
    request: Request,
    ended: bool,
}

impl Pager {
    pub(in crate::commands) fn new(request: Request) -> Self {
        Self { request, ended: false }
    }

    /// Reads the whole listing as one page.
    pub(in crate::commands) async fn read_all(mut self, session: &mut Session) -> Result<Page, CliError> {
        let mut all = Page::default();
        while let Some(page) = self.next_page(session).await? {
            all.revision = page.revision;
            all.items.extend(page.items);
        }
        Ok(all)
    }

    pub(in crate::commands) async fn next_page(&mut self, session: &mut Session) -> Result<Option<Page>, CliError> {
        if self.ended {
            return Ok(None);
        }
        let page: Page = session.send(&self.request).await?.json()?;
        match &page.next {
            Some(cursor) if page.more => self.request = self.request.clone().with("cursor", cursor),
            _ => self.ended = true,
        }
        Ok(Some(page))
    }
}
