//! Lists the services, or the instances of one, at once or after their next change.
//!
//! Invariant: a response is the whole list at one revision, so a client can replace its own with it. This module must
//! not know how instances register.

use super::instance::Instance;
use crate::call::{ALWAYS, Call, NAMESPACE, Outcome, READ, parse_read_options};
use crate::errors::problem::Problem;
use crate::json::Writer;
use crate::rest::codec::query::{AllowedParams, Query};
use crate::rest::codec::response::{ValueDisplay, write_time_and_author};
use crate::rest::codec::secrets::{SecretFilter, SecretPolicy};
use hyper::StatusCode;
use std::collections::BTreeMap;
use std::time::Duration;
use tenure_dial::internal::service_names::InstanceName;
use tenure_model::limits::WAIT_MAX_MS;
use tenure_model::{KeyValue, Revision};
use tenure_service::{Absence, AbsenceReason, Absences, Admission, CatalogRequest, CatalogWriter};

const LIST: AllowedParams =
    AllowedParams { allowed: &[&["tag", "absent", "format", "after", "wait", "revision"], READ, NAMESPACE, ALWAYS] };

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Shape {
    Counts,
    Instances,
    Prometheus,
}

pub(crate) async fn list_services(call: &mut Call) -> Outcome {
    let query = call.parse_query_with_repeats(&LIST, &["tag"])?;
    respond_with_list(call, &query, "", Shape::Counts).await
}

pub(crate) async fn list_instances(call: &mut Call) -> Outcome {
    let query = call.parse_query_with_repeats(&LIST, &["tag"])?;
    let name = InstanceName::parse_service(&call.decode_name("name")?);
    let name = name.map_err(|why| Problem::invalid_parameter("name", why))?;
    respond_with_list(call, &query, &format!("{name}/"), Shape::Instances).await
}

/// `scope` is what follows `services/` in the keys to list.
async fn respond_with_list(call: &mut Call, query: &Query, scope: &str, default_shape: Shape) -> Outcome {
    call.require_acceptable_type(&["application/json"])?;
    let shape = query.get_choice("format", &[("json", default_shape), ("prometheus", Shape::Prometheus)])?;
    let (shape, lists_absent) = (shape.unwrap_or(default_shape), query.get_flag("absent")?);
    let (context, read) = (call.build_context(query)?, parse_read_options(query)?);
    let policy = SecretPolicy::from_request(call)?;
    let wait = parse_wait(query)?.map(|(after, wait)| (after, call.continuation().remaining_wait(wait)));
    let request = CatalogRequest { scope, revision: query.get_revision("revision")?, wait, lists_absent };
    let begin = |revision| ListWriter::begin(call, shape, query, policy.build_filter(&call.service), revision);
    let answer = call.service.watches().list_instances(&context, read, request, begin).await?;
    let (list, absences) = answer.body;
    let json = list.finish(absences.as_ref());
    call.json_response(StatusCode::OK, Some(answer.header), json)
}

/// Returns the revision after which to wait for a change, and how long. A first poll has no `after`, and does not wait.
fn parse_wait(query: &Query) -> Result<Option<(Revision, Duration)>, Problem> {
    match (query.get_revision("after")?, query.get_duration("wait")?) {
        (Some(_), None) => Err(Problem::invalid_parameter("wait", "`after` needs `wait`, such as wait=30s")),
        (_, Some(_)) if query.contains("revision") => {
            Err(Problem::invalid_parameter("wait", "`revision` cannot be used with `wait`: use `after`"))
        }
        (after, wait) => Ok(after.zip(wait.map(|wait| wait.min(Duration::from_millis(WAIT_MAX_MS))))),
    }
}

struct ListWriter<'a> {
    call: &'a Call,
    json: Writer,
    shape: Shape,
    tags: Vec<&'a [u8]>,
    secrets: SecretFilter<'a>,
    /// The number of instances of each service, for `Shape::Counts`.
    counts: BTreeMap<String, u64>,
}

impl CatalogWriter for ListWriter<'_> {
    type Error = Problem;

    fn add_entry(&mut self, entry: &KeyValue) {
        let Some(instance) = self.read_instance(entry).filter(|instance| self.has_tags(instance)) else { return };
        match self.shape {
            Shape::Counts => *self.counts.entry(instance.name.service).or_default() += 1,
            Shape::Prometheus => instance.write_prometheus_target(&mut self.json, None),
            Shape::Instances => {
                self.json.begin_object();
                instance.write_fields(&mut self.json);
                self.json.end_object();
            }
        }
    }

    fn reserve_memory(&self, largest_bytes: u64) -> Result<Admission, Problem> {
        // The list is copied when its buffer grows, and the old buffer is freed only after that.
        self.call.service.memory().ensure_fits(3 * self.json.len() as u64, largest_bytes)?;
        self.call.reserve_response_budget(self.json.len())
    }
}

impl<'a> ListWriter<'a> {
    fn begin(call: &'a Call, shape: Shape, query: &'a Query, secrets: SecretFilter<'a>, revision: Revision) -> Self {
        let mut json = Writer::with_capacity(1024);
        if shape != Shape::Prometheus {
            json.begin_object();
            json.write_i64("revision", revision);
            json.write_field_name("items");
        }
        json.begin_array();
        let tags = query.get_all("tag").flat_map(|tags| tags.split(|byte| *byte == b',')).collect();
        Self { call, json, shape, tags, secrets, counts: BTreeMap::new() }
    }

    /// An instance whose value is masked has only its name.
    fn read_instance<'e>(&mut self, entry: &'e KeyValue) -> Option<Instance<'e>> {
        if entry.is_masked() {
            return InstanceName::from_key(&entry.key).map(Instance::masked);
        }
        let instance = Instance::from_entry(&entry.key, &entry.value)?;
        match self.secrets.choose_entry_display(entry, false) {
            ValueDisplay::Masked => Some(Instance::masked(instance.name)),
            _ => Some(instance),
        }
    }

    fn has_tags(&self, instance: &Instance<'_>) -> bool {
        self.tags.iter().all(|tag| instance.has_tag(tag))
    }

    fn finish(mut self, absences: Option<&Absences>) -> Writer {
        for (name, count) in &self.counts {
            self.json.begin_object();
            self.json.write_string("name", name);
            self.json.write_u64("instances", *count);
            self.json.end_object();
        }
        if self.shape == Shape::Prometheus {
            absences.into_iter().for_each(|absences| self.add_absences(absences));
            self.json.end_array();
            return self.json;
        }
        self.json.end_array();
        if let Some(absences) = absences {
            self.json.write_field_name("absent");
            self.json.begin_array();
            self.add_absences(absences);
            self.json.end_array();
            self.json.write_bool("more_absent", absences.has_more);
        }
        self.json.end_object();
        self.json
    }

    fn add_absences(&mut self, Absences { items, now_ms, .. }: &Absences) {
        items.iter().for_each(|(key, absence)| self.add_absence(key, absence, *now_ms));
    }

    fn add_absence(&mut self, key: &[u8], Absence { reason, message, stamp, last_entry }: &Absence, now_ms: u64) {
        let instance = match last_entry {
            Some(entry) => self.read_instance(entry),
            None => InstanceName::from_key(key).map(Instance::from_name),
        };
        let Some(instance) = instance.filter(|instance| self.has_tags(instance)) else { return };
        let (reason, deleted) = match reason {
            AbsenceReason::Deregistered => ("deregistered", None),
            AbsenceReason::Deleted => ("deregistered", Some("while-registered")),
            AbsenceReason::DeletedAfterLostContact => ("deregistered", Some("after-lost-contact")),
            AbsenceReason::CheckFailed => ("check-failed", None),
            AbsenceReason::Maintenance => ("maintenance", None),
            AbsenceReason::LostContact => ("lost-contact", None),
        };
        let json = &mut self.json;
        if self.shape == Shape::Prometheus {
            return instance.write_prometheus_target(json, Some(reason));
        }
        json.begin_object();
        instance.write_fields(json);
        json.write_string("reason", reason);
        if let Some(deleted) = deleted {
            json.write_string("deleted", deleted);
        }
        if !message.is_empty() {
            json.write_string("message", message);
        }
        write_time_and_author(json, stamp);
        json.write_u64("ago_ms", now_ms.saturating_sub(stamp.at_ms));
        json.end_object();
    }
}
