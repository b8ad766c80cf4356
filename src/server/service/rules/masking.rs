//! The right `read-masked`: which versions are hidden from a caller.
//!
//! Invariant: a version is hidden if it is secret and the caller lacks the full right to read its key. The rights and
//! the rules come from one view, which is at least as new as the version. This module must not know which API asks.

use super::cache::SchemaCache;
use super::secrets::Secrets;
use crate::core::Core;
use std::cell::RefCell;
use tenure_machine::{Mask, MaskedView, View};
use tenure_model::{Caller, KeyRange, KeyValue, Rejection, Revision};

/// What a read does with the value of a secret that is hidden from its caller.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OnSecret {
    Mask,
    /// For a response that has no way to say that a value is masked.
    Refuse,
}

impl OnSecret {
    pub(crate) fn check<'a>(self, entries: impl IntoIterator<Item = &'a KeyValue>) -> Result<(), Rejection> {
        let refused = if self == Self::Refuse { entries.into_iter().find(|kv| kv.is_masked()) } else { None };
        refused.map_or(Ok(()), |kv| Err(Rejection::secret_hidden(&kv.key)))
    }
}

/// The secrets that one caller must not see. It costs nothing until it is asked.
#[derive(Debug)]
pub(crate) struct HiddenSecrets<'a> {
    view: &'a View,
    caller: &'a Caller,
    cache: &'a SchemaCache,
    /// If set, secrets outside these ranges are hidden even if the caller may read them.
    shown: Option<&'a [KeyRange]>,
    secrets: RefCell<Option<Secrets>>,
}

impl<'a> HiddenSecrets<'a> {
    pub(crate) fn new(view: &'a View, caller: &'a Caller, cache: &'a SchemaCache) -> Self {
        Self { view, caller, cache, shown: None, secrets: RefCell::default() }
    }

    pub(crate) fn show_only_in(self, shown: Option<&'a [KeyRange]>) -> Self {
        Self { shown, ..self }
    }
}

impl Mask for HiddenSecrets<'_> {
    fn hides(&self, key: &[u8], written_at: Revision) -> bool {
        let is_shown = || {
            self.shown.is_none_or(|ranges| ranges.iter().any(|range| range.contains(key)))
                && self.view.require_access(self.caller, &KeyRange::key(key.to_vec())).is_ok()
        };
        let mut secrets = self.secrets.borrow_mut();
        let secrets = secrets.get_or_insert_with(|| Secrets::new(self.view.clone(), self.cache.clone()));
        secrets.contains_version(key, written_at) && !is_shown()
    }
}

impl Core {
    /// Returns the view for reads that accept the right `read-masked`.
    pub(crate) fn mask_view<'a>(&'a self, view: &'a View, caller: &'a Caller) -> MaskedView<'a, HiddenSecrets<'a>> {
        MaskedView::new(view, caller, HiddenSecrets::new(view, caller, self.schema_cache()))
    }
}
