//! Remembers which instances a file has, so that one can be removed while the others are only kept, and so that an edit
//! of the template is not blamed on them.
//!
//! Invariants: instances count only once the file has their text. Saved ones count only while it still has that text,
//! and secret ones are never saved. This module must not know how instances are chosen.

use super::jinja::{KeyData, Lookup};
use super::replace::read_regular_file;
use super::state_file::StateFile;
use crate::args::Delivery;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use sha2::{Digest as _, Sha256};
use std::collections::BTreeMap;
use std::path::Path;
use tenure_shell::session::print_note;

#[derive(PartialEq, Serialize, Deserialize)]
struct Contents {
    /// The digest of the file's text.
    digest: Vec<u8>,
    at_least: usize,
    /// The instances as the template saw them.
    services: BTreeMap<String, Vec<Value>>,
    #[serde(skip)]
    may_be_secret: bool,
}

#[derive(Default)]
pub(super) struct WrittenInstances<'a> {
    file: Option<&'a Path>,
    at_least: usize,
    label: &'static str,
    saved: Option<StateFile>,
    written: Option<Contents>,
    /// The last rendering, until the file has it.
    rendered: Option<Contents>,
    has_warned: bool,
}

fn hash_text(text: &[u8]) -> Vec<u8> {
    Sha256::digest(text).to_vec()
}

/// Returns `None` for a pipe or a device, which cannot be read back.
fn hash_file(file: &Path) -> Option<Vec<u8>> {
    read_regular_file(file).map(|text| hash_text(&text))
}

impl<'a> WrittenInstances<'a> {
    pub(super) fn load(args: &'a Delivery, label: &'static str) -> Self {
        let (file, at_least) = (args.to.as_deref(), args.at_least);
        let saved = file.map(|file| StateFile::new("instances", file));
        let written = saved.as_ref().and_then(|saved| serde_json::from_slice::<Contents>(&saved.read()?).ok());
        let written =
            written.filter(|it| it.at_least == at_least && file.and_then(hash_file).as_ref() == Some(&it.digest));
        Self { file, at_least, label, saved, written, ..Self::default() }
    }

    pub(super) fn is_known(&self) -> bool {
        self.written.is_some()
    }

    pub(super) fn is_known_to_have_no_secrets(&self) -> bool {
        self.written.as_ref().is_some_and(|written| !written.may_be_secret)
    }

    /// Returns `None` if the file is not known to have the service.
    pub(super) fn find_service(&self, service: &str) -> Option<&[Value]> {
        self.written.as_ref()?.services.get(service).map(Vec::as_slice)
    }

    pub(super) fn list_services(&self) -> impl Iterator<Item = &str> {
        self.written.iter().flat_map(|written| written.services.keys()).map(String::as_str)
    }

    pub(super) fn is_known_to_be_empty(&self) -> bool {
        self.written.as_ref().is_some_and(|written| written.services.values().all(Vec::is_empty))
    }

    pub(super) fn record_rendering(&mut self, text: &[u8], data: &KeyData, may_be_secret: bool) {
        let services = data.iter().filter_map(|found| match found {
            (Lookup::Service(name), Some(Value::Array(instances))) => Some((name.clone(), instances.clone())),
            _ => None,
        });
        let (digest, services) = (hash_text(text), services.collect());
        self.rendered = Some(Contents { digest, at_least: self.at_least, services, may_be_secret });
    }

    pub(super) fn record_if_written(&mut self) {
        let Some(file) = self.file else { return };
        let is_written = |it: &mut Contents| hash_file(file).map_or_else(|| file.exists(), |there| there == it.digest);
        let Some(contents) = self.rendered.take_if(is_written) else { return };
        if self.written.as_ref() != Some(&contents) {
            self.save(&contents);
            self.written = Some(contents);
        }
    }

    fn save(&mut self, contents: &Contents) {
        let Some(saved) = &self.saved else { return };
        if contents.may_be_secret || contents.services.is_empty() && self.at_least == 0 {
            saved.remove();
        } else if let Err(error) = saved.save(&serde_json::to_vec(contents).unwrap_or_default())
            && self.at_least > 0
            && !std::mem::replace(&mut self.has_warned, true)
        {
            let (label, problem) = (self.label, error.message());
            print_note(&format!("{label}: warning: which instances the file has will be forgotten on exit: {problem}"));
        }
    }
}
