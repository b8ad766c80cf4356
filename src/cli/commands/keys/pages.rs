//! Reads a listing page by page, all at the revision of the first page.

use crate::client::{Entry, Request, TextOrBase64};
use crate::exit::CliError;
use crate::session::Session;
use serde::Deserialize;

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

impl Page {
    /// Returns the common prefixes that the delimiter produced.
    pub(super) fn common_prefixes(&self) -> impl Iterator<Item = Vec<u8>> {
        let encoded = |text| TextOrBase64 { text: None, base64: Some(text) }.to_bytes();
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
