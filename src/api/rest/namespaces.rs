//! `/v1/namespaces`: namespaces, their usage and their limits.

use super::accounts::{change, deleted, list, located, maybe_text, members, missing, one, strings, texts};
use super::fields::Fields;
use super::query::Names;
use crate::api::call::{ALWAYS, Call, Outcome, READ, WRITE, read_options};
use crate::api::json::Writer;
use crate::api::problem::Problem;
use crate::api::status::Code;
use crate::model::NamespaceLimits;
use crate::service::{NamespaceInfo, NamespaceSettings};
use hyper::StatusCode;
use std::time::Duration;

const READS: Names = Names { allowed: &[READ, ALWAYS] };
const DELETE: Names = Names { allowed: &[&["confirm"], WRITE, ALWAYS] };

/// The settings that a request changes. `None` leaves a setting as it is.
#[derive(Debug, Default)]
struct Wanted {
    bytes: Option<u64>,
    keys: Option<Option<u64>>,
    leases: Option<Option<u64>>,
    history_ms: Option<Option<u64>>,
    requests: Option<Option<u64>>,
    watches: Option<Option<u64>>,
    hosts: Option<Vec<String>>,
}

impl Wanted {
    fn read(fields: &mut Fields<'_>) -> Result<Self, Problem> {
        let bytes = match limit(fields, "max_bytes", Fields::int)? {
            Some(None) => return Err(fields.wrong("max_bytes", "a number: a namespace always has a quota")),
            bytes => bytes.flatten(),
        };
        let (keys, leases) = (limit(fields, "max_keys", Fields::int)?, limit(fields, "max_leases", Fields::int)?);
        let millis = |time: Duration| i64::try_from(time.as_millis()).unwrap_or(i64::MAX);
        let history_ms = limit(fields, "max_history", |fields, name| Ok(fields.duration(name)?.map(millis)))?;
        let (requests, watches) =
            (limit(fields, "max_requests", Fields::int)?, limit(fields, "max_watches", Fields::int)?);
        let hosts = strings(fields, "hosts")?;
        Ok(Self { bytes, keys, leases, history_ms, requests, watches, hosts })
    }

    fn apply_to(self, settings: NamespaceSettings) -> NamespaceSettings {
        let (now, hosts) = settings;
        let limits = NamespaceLimits {
            bytes: self.bytes.unwrap_or(now.bytes),
            keys: self.keys.unwrap_or(now.keys),
            leases: self.leases.unwrap_or(now.leases),
            history_ms: self.history_ms.unwrap_or(now.history_ms),
            requests: self.requests.unwrap_or(now.requests),
            watches: self.watches.unwrap_or(now.watches),
        };
        (limits, self.hosts.unwrap_or(hosts))
    }
}

/// Reads a limit. Returns `None` if the field is absent, and `Some(None)` for `null`, which removes the limit.
fn limit<'a>(
    fields: &mut Fields<'a>,
    name: &'static str,
    read: impl FnOnce(&mut Fields<'a>, &'static str) -> Result<Option<i64>, Problem>,
) -> Result<Option<Option<u64>>, Problem> {
    if fields.take_null(name) {
        return Ok(Some(None));
    }
    let wrong = fields.wrong(name, "greater than 0, or null for no limit");
    match read(fields, name)? {
        None => Ok(None),
        Some(limit) => u64::try_from(limit).ok().filter(|limit| *limit > 0).map(|limit| Some(Some(limit))).ok_or(wrong),
    }
}

/// Formats a duration in the largest unit that divides it evenly.
fn duration(ms: u64) -> String {
    let units = [(86_400_000, "d"), (3_600_000, "h"), (60_000, "m"), (1_000, "s")];
    let whole = units.into_iter().find(|(unit_ms, _)| ms.is_multiple_of(*unit_ms));
    whole.map_or_else(|| format!("{ms}ms"), |(unit_ms, name)| format!("{}{name}", ms / unit_ms))
}

fn write(json: &mut Writer, NamespaceInfo { name, limits, hosts, usage, is_stopped }: &NamespaceInfo) {
    let maybe = |json: &mut Writer, name: &str, count: Option<u64>| match count {
        Some(count) => json.count(name, count),
        None => json.raw(name, b"null"),
    };
    json.open();
    json.text("name", name);
    json.int("revision", usage.revision);
    json.int("compacted_revision", usage.compacted_revision);
    json.count("keys", usage.keys);
    json.count("bytes", usage.bytes);
    json.count("leases", usage.leases);
    maybe(json, "max_keys", limits.keys);
    json.count("max_bytes", limits.bytes);
    maybe(json, "max_leases", limits.leases);
    maybe_text(json, "max_history", limits.history_ms.map(duration).as_deref());
    maybe(json, "max_requests", limits.requests);
    maybe(json, "max_watches", limits.watches);
    texts(json, "hosts", hosts);
    if *is_stopped {
        json.bool("stopped", true);
    }
    json.close();
}

pub(crate) async fn get_all(call: &mut Call) -> Outcome {
    let query = call.query(&READS)?;
    call.accepts(&["application/json"])?;
    let answer = call.service.namespace_table().list(&call.context(&query)?, read_options(&query)?).await?;
    list(call, "namespaces", &answer, write)
}

pub(crate) async fn get(call: &mut Call) -> Outcome {
    let query = call.query(&READS)?;
    call.accepts(&["application/json"])?;
    let name = call.require_name("name", "namespace")?;
    let answer = call.service.namespace_table().describe(&call.context(&query)?, read_options(&query)?, &name).await?;
    one(call, StatusCode::OK, answer.header, |json| write(json, &answer.body))
}

pub(crate) async fn add(call: &mut Call) -> Outcome {
    let (context, body) = change(call).await?;
    let mut fields = members(&body)?;
    let name = fields.text("name")?.ok_or_else(|| missing("name"))?.into_owned();
    let wanted = Wanted::read(&mut fields)?;
    fields.finish()?;
    let answer = call.service.namespace_table().create(&context, &name, |now| wanted.apply_to(now)).await?;
    let reply = one(call, StatusCode::CREATED, answer.header, |json| write(json, &answer.body))?;
    Ok(located(reply, "namespaces", &name))
}

pub(crate) async fn patch(call: &mut Call) -> Outcome {
    let name = call.require_name("name", "namespace")?;
    let (context, body) = change(call).await?;
    let mut fields = members(&body)?;
    let wanted = Wanted::read(&mut fields)?;
    fields.finish()?;
    let answer = call.service.namespace_table().update(&context, &name, |now| wanted.apply_to(now)).await?;
    one(call, StatusCode::OK, answer.header, |json| write(json, &answer.body))
}

pub(crate) async fn delete(call: &mut Call) -> Outcome {
    let name = call.require_name("name", "namespace")?;
    let query = call.query(&DELETE)?;
    super::idempotency::refuse(call)?;
    let context = call.context(&query)?;
    if query.text("confirm")? != Some(&*name) {
        let info = call.service.namespace_table().describe(&context, read_options(&query)?, &name).await?.body;
        let detail = format!("this deletes the namespace {name} with its {} keys, for good", info.usage.keys);
        let hint = format!("add confirm={name} to the query if that is what you want");
        return Err(Problem::new(Code::PreconditionFailed, detail).hint(hint));
    }
    let answer = call.service.namespace_table().delete(&context, &name).await?;
    deleted(call, answer.header)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_are_shown_as_they_are_typed() {
        let shown = [604_800_000, 5_400_000, 60_000, 1_000, 1_500].map(duration);
        assert_eq!(shown, ["7d", "90m", "1m", "1s", "1500ms"]);
    }
}
