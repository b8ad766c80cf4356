//! Reads a listing page by page, all at the revision of the first page.

use crate::client::{Entry, Request, from_text_or_base64};
use crate::exit::CliError;
use crate::listing::format_count;
use crate::session::{Session, print_note};
use serde::Deserialize;

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub struct Page {
    pub revision: i64,
    pub items: Vec<Entry>,
    prefixes: Vec<String>,
    prefixes_base64: Vec<String>,
    pub count: Option<u64>,
    more: bool,
    next: Option<String>,
}

impl Page {
    /// Leaves out the keys on leases, which belong to running programs and not to a configuration.
    pub fn drop_leased_items(&mut self) {
        let leased = self.items.extract_if(.., |entry| entry.lease.is_some()).count();
        if leased > 0 {
            print_note(&format!("skipped {} with a TTL or a lease", format_count(leased as u64, "key", "keys")));
        }
    }

    /// Returns the common prefixes that the delimiter produced.
    pub fn common_prefixes(&self) -> impl Iterator<Item = Vec<u8>> {
        let encoded = |text| from_text_or_base64(None, Some(text));
        let plain = self.prefixes.iter().map(|group| group.as_bytes().to_vec());
        plain.chain(self.prefixes_base64.iter().map(move |group| encoded(group.as_str())))
    }
}

#[derive(Debug)]
pub struct Pager {
    request: Request,
    ended: bool,
}

impl Pager {
    pub fn new(request: Request) -> Self {
        Self { request, ended: false }
    }

    /// Reads the whole listing as one page.
    pub async fn read_all(mut self, session: &mut Session) -> Result<Page, CliError> {
        let mut all = Page::default();
        while let Some(page) = self.next_page(session).await? {
            all.revision = page.revision;
            all.items.extend(page.items);
        }
        Ok(all)
    }

    pub async fn next_page(&mut self, session: &mut Session) -> Result<Option<Page>, CliError> {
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
