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
use tenure_dial::internal::service_names::{FAILING_PREFIX, InstanceName, MAINTENANCE_PREFIX, SERVICES_PREFIX};
use tenure_model::limits::{LIST_PAGE_MAX, WAIT_MAX_MS};
use tenure_model::{Failure, KeyRange, KeyValue, ListOp, Rejection, Revision, Why};
use tenure_service::{
    Absence, AbsenceReason, Absences, Context, Kinds, OnCompacted, OnSecret, WatchRequest, WatchStart, WatchStep,
};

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
    if let Some((after, wait)) = parse_wait(query)? {
        let targets = list_watch_targets(call, scope, lists_absent);
        Box::pin(wait_for_change(call, &context, targets, after, wait)).await?;
    }

    let mut op = ListOp::at_latest_revision(KeyRange::prefix(format!("{SERVICES_PREFIX}{scope}")), LIST_PAGE_MAX);
    op.revision = query.get_revision("revision")?.unwrap_or(0);
    let mut answer = call.service.kv().list(&context, read, op.clone()).await?;
    op.revision = answer.body.revision;
    let mut list = ListWriter::begin(shape, query, policy.build_filter(&call.service), op.revision);
    let largest_bytes = call.service.memory().find_largest_bytes();
    loop {
        answer.body.items.iter().for_each(|entry| list.add_entry(entry));
        let Some(next) = answer.body.next else { break };
        // The list is copied when its buffer grows, and the old buffer is freed only after that.
        call.service.memory().ensure_fits(3 * list.json.len() as u64, largest_bytes)?;
        let _memory = call.reserve_response_budget(list.json.len())?;
        answer = call.service.kv().list(&context, read, ListOp { resume: Some(next), ..op.clone() }).await?;
    }
    let absences = match lists_absent {
        true => Some(call.service.past().list_absences(&context, scope, op.revision).await?),
        false => None,
    };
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

fn list_watch_targets(call: &Call, scope: &str, lists_absent: bool) -> Vec<KeyRange> {
    let to_range = |prefix| KeyRange::prefix(format!("{prefix}{scope}"));
    let reasons = [FAILING_PREFIX, MAINTENANCE_PREFIX].map(to_range).into_iter();
    let reasons = reasons.filter(|range| lists_absent && call.service.auth().authorize(&call.caller, range).is_ok());
    reasons.chain([to_range(SERVICES_PREFIX)]).collect()
}

/// Returns at once if the history cannot tell what has changed since `after`, as after a compaction or a restore.
async fn wait_for_change(
    call: &Call,
    context: &Context,
    targets: Vec<KeyRange>,
    after: Revision,
    wait: Duration,
) -> Result<(), Failure> {
    let (watches, start) = (call.service.watches(), WatchStart::After(after));
    if watches.is_ahead_of_store(context, start).await? {
        return Ok(());
    }
    let request = WatchRequest {
        targets,
        start,
        initial: false,
        on_compacted: OnCompacted::Fail,
        kinds: Kinds { puts: true, deletes: true },
        prev: false,
        keys_only: true,
        progress_every: None,
        min_revision: None,
    };
    let change = async {
        match watches.open_with(context, request, OnSecret::Mask).await?.body.next().await {
            Some(WatchStep::Failed(failure)) => Err(failure),
            Some(_) => Ok(()),
            None => Err(Failure::not_proposed(Why::ShuttingDown)),
        }
    };
    tokio::select! {
        biased;
        changed = change => match changed {
            Err(Failure::Rejected(Rejection::Compacted { .. })) => Ok(()),
            changed => changed,
        },
        () = tokio::time::sleep(call.continuation().remaining_wait(wait)) => Ok(()),
        failure = watches.wait_until_cut_off() => Err(failure),
    }
}

struct ListWriter<'a> {
    json: Writer,
    shape: Shape,
    tags: Vec<&'a [u8]>,
    secrets: SecretFilter<'a>,
    /// The number of instances of each service, for `Shape::Counts`.
    counts: BTreeMap<String, u64>,
}

impl<'a> ListWriter<'a> {
    fn begin(shape: Shape, query: &'a Query, secrets: SecretFilter<'a>, revision: Revision) -> Self {
        let mut json = Writer::with_capacity(1024);
        if shape != Shape::Prometheus {
            json.begin_object();
            json.write_i64("revision", revision);
            json.write_field_name("items");
        }
        json.begin_array();
        let tags = query.get_all("tag").flat_map(|tags| tags.split(|byte| *byte == b',')).collect();
        Self { json, shape, tags, secrets, counts: BTreeMap::new() }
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
