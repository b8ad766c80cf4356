//! `/v1/namespaces`: namespaces, their usage and their limits.

use super::groups::read_group_request;
use crate::call::{ALWAYS, Call, Outcome, READ, WRITE, parse_read_options};
use crate::errors::problem::Problem;
use crate::errors::status::Code;
use crate::json::Writer;
use crate::rest::access::accounts::{
    missing_field_error, parse_body_fields, read_write_request, respond_deleted, respond_with_json, respond_with_list,
    take_string_array, with_location_header, write_string_array, write_string_or_null,
};
use crate::rest::codec::fields::Fields;
use crate::rest::codec::query::AllowedParams;
use hyper::StatusCode;
use std::ops::RangeInclusive;
use std::time::Duration;
use tenure_model::group::{GROUP_0, GroupId};
use tenure_model::log::NamespaceLimits;
use tenure_model::namespace::DEFAULT_NAME;
use tenure_model::namespace::NamespaceColor;
use tenure_service::{Answer, KnownMember, LimitsAndHosts, NamespaceDetails};
use tenure_service::{Context, Service, mark_outcome_unknown};

const GET_PARAMS: AllowedParams = AllowedParams { allowed: &[READ, ALWAYS] };
const MAX_PAUSE_DEFAULT: Duration = Duration::from_secs(30);
const MAX_PAUSE_RANGE: RangeInclusive<Duration> = Duration::from_millis(1)..=Duration::from_secs(600);
const DELETE: AllowedParams = AllowedParams { allowed: &[&["confirm"], WRITE, ALWAYS] };

/// The settings that a request changes. `None` leaves a setting as it is.
#[derive(Debug, Default)]
struct SettingsPatch {
    bytes: Option<u64>,
    keys: Option<Option<u64>>,
    leases: Option<Option<u64>>,
    history_ms: Option<Option<u64>>,
    requests: Option<Option<u64>>,
    watches: Option<Option<u64>>,
    hosts: Option<Vec<String>>,
}

impl SettingsPatch {
    fn from_fields(fields: &mut Fields<'_>) -> Result<Self, Problem> {
        let bytes = match take_limit_field(fields, "max_bytes", Fields::take_int)? {
            Some(None) => {
                return Err(fields.invalid_field_error("max_bytes", "a number: a namespace always has a quota"));
            }
            bytes => bytes.flatten(),
        };
        let (keys, leases) = (
            take_limit_field(fields, "max_keys", Fields::take_int)?,
            take_limit_field(fields, "max_leases", Fields::take_int)?,
        );
        let millis = |time: Duration| i64::try_from(time.as_millis()).unwrap_or(i64::MAX);
        let history_ms =
            take_limit_field(fields, "max_history", |fields, name| Ok(fields.take_duration(name)?.map(millis)))?;
        let (requests, watches) = (
            take_limit_field(fields, "max_requests", Fields::take_int)?,
            take_limit_field(fields, "max_watches", Fields::take_int)?,
        );
        let hosts = take_string_array(fields, "hosts")?;
        Ok(Self { bytes, keys, leases, history_ms, requests, watches, hosts })
    }

    fn apply_to(self, settings: LimitsAndHosts) -> LimitsAndHosts {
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
fn take_limit_field<'a>(
    fields: &mut Fields<'a>,
    name: &'static str,
    read: impl FnOnce(&mut Fields<'a>, &'static str) -> Result<Option<i64>, Problem>,
) -> Result<Option<Option<u64>>, Problem> {
    if fields.take_null(name) {
        return Ok(Some(None));
    }
    let wrong = fields.invalid_field_error(name, "greater than 0, or null for no limit");
    match read(fields, name)? {
        None => Ok(None),
        Some(limit) => u64::try_from(limit).ok().filter(|limit| *limit > 0).map(|limit| Some(Some(limit))).ok_or(wrong),
    }
}

/// Returns `Some(None)` for `null`, which removes the colour.
fn take_color_field(fields: &mut Fields<'_>) -> Result<Option<Option<NamespaceColor>>, Problem> {
    if fields.take_null("color") {
        return Ok(Some(None));
    }
    let Some(name) = fields.take_string("color")? else { return Ok(None) };
    let color = NamespaceColor::ALL.into_iter().find(|color| color.name() == name);
    let expected = format!("one of {}", NamespaceColor::ALL.map(NamespaceColor::name).join(", "));
    color.map(|color| Some(Some(color))).ok_or_else(|| fields.invalid_field_error("color", &expected))
}

/// Sets the colour after the other settings have been changed, so a failure leaves the outcome open.
async fn set_color(call: &Call, context: &Context, name: &str, color: Option<NamespaceColor>) -> Result<(), Problem> {
    if context.dry_run.is_some() {
        return Ok(());
    }
    Ok(call.service.namespace_table().set_color(context, name, color).await.map_err(mark_outcome_unknown)?)
}

fn take_group_field(fields: &mut Fields<'_>) -> Result<Option<GroupId>, Problem> {
    let wrong = fields.invalid_field_error("group", "a group's number, such as 1");
    fields.take_int("group")?.map(GroupId::try_from).transpose().map_err(|_| wrong)
}

/// Formats a duration in the largest unit that divides it evenly.
fn format_duration(ms: u64) -> String {
    let units = [(86_400_000, "d"), (3_600_000, "h"), (60_000, "m"), (1_000, "s")];
    let whole = units.into_iter().find(|(unit_ms, _)| ms.is_multiple_of(*unit_ms));
    whole.map_or_else(|| format!("{ms}ms"), |(unit_ms, name)| format!("{}{name}", ms / unit_ms))
}

/// `holders` are the members that answer without relaying. A list leaves them out.
fn write_namespace(
    json: &mut Writer,
    service: &Service,
    info: &NamespaceDetails,
    group: GroupId,
    holders: Option<&[KnownMember]>,
) {
    let NamespaceDetails { name, limits, hosts, usage, is_stopped } = info;
    let maybe = |json: &mut Writer, name: &str, count: Option<u64>| match count {
        Some(count) => json.write_u64(name, count),
        None => json.write_raw_json(name, b"null"),
    };
    json.begin_object();
    json.write_string("name", name);
    json.write_i64("revision", usage.revision);
    json.write_i64("compacted_revision", usage.compacted_revision);
    json.write_u64("keys", usage.keys);
    json.write_u64("bytes", usage.bytes);
    json.write_u64("leases", usage.leases);
    maybe(json, "max_keys", limits.keys);
    json.write_u64("max_bytes", limits.bytes);
    maybe(json, "max_leases", limits.leases);
    write_string_or_null(json, "max_history", limits.history_ms.map(format_duration).as_deref());
    maybe(json, "max_requests", limits.requests);
    maybe(json, "max_watches", limits.watches);
    write_string_array(json, "hosts", hosts);
    if let Some(id) = service.namespace_table().find_known_id(name) {
        json.write_u64("id", id);
    }
    if let Some(color) = service.namespace_table().find_color(name) {
        json.write_string("color", color.name());
    }
    if *is_stopped {
        json.write_bool("stopped", true);
    }
    if !info.is_available() {
        json.write_bool("unavailable", true);
    }
    json.write_u64("group", group);
    if group == GROUP_0 && &*info.name != DEFAULT_NAME && service.groups().has_others() {
        json.write_u64("suggested_group", service.groups().choose_for_namespace(&info.name));
    }
    if let Some(holders) = holders {
        json.write_field_name("members");
        json.begin_array();
        for holder in holders {
            json.begin_object();
            json.write_string("name", &holder.name);
            json.write_string("client_url", &holder.client_url);
            json.end_object();
        }
        json.end_array();
    }
    json.end_object();
}

fn respond_with_namespace(
    call: &mut Call,
    status: StatusCode,
    answer: Answer<NamespaceDetails>,
    group: GroupId,
) -> Outcome {
    let (service, holders) = (call.service.clone(), call.service.groups().list_holders(group));
    respond_with_json(call, status, answer.header, |json| {
        write_namespace(json, &service, &answer.body, group, Some(&holders))
    })
}

pub(crate) async fn list_namespaces(call: &mut Call) -> Outcome {
    let query = call.parse_query(&GET_PARAMS)?;
    call.require_acceptable_type(&["application/json"])?;
    let answer =
        call.service.namespace_table().list_details(&call.build_context(&query)?, parse_read_options(&query)?).await?;
    let service = call.service.clone();
    respond_with_list(call, "namespaces", &answer, |json, info| {
        write_namespace(json, &service, info, service.namespace_table().group_of(&info.name), None);
    })
}

pub(crate) async fn get(call: &mut Call) -> Outcome {
    let query = call.parse_query(&GET_PARAMS)?;
    call.require_acceptable_type(&["application/json"])?;
    let name = call.require_name("name", "namespace")?;
    let answer = call
        .service
        .namespace_table()
        .get_details(&call.build_context(&query)?, parse_read_options(&query)?, &name)
        .await?;
    let group = call.service.namespace_table().group_of(&name);
    respond_with_namespace(call, StatusCode::OK, answer, group)
}

pub(crate) async fn add(call: &mut Call) -> Outcome {
    let (context, body) = read_write_request(call).await?;
    let mut fields = parse_body_fields(&body)?;
    let name = fields.take_string("name")?.ok_or_else(|| missing_field_error("name"))?.into_owned();
    let wanted = SettingsPatch::from_fields(&mut fields)?;
    let (group, color) = (take_group_field(&mut fields)?, take_color_field(&mut fields)?.flatten());
    fields.reject_unknown_fields()?;
    let (answer, group) =
        call.service.namespace_table().add(&context, &name, group, |now| wanted.apply_to(now)).await?;
    if color.is_some() {
        set_color(call, &context, &name, color).await?;
    }
    let reply = respond_with_namespace(call, StatusCode::CREATED, answer, group)?;
    Ok(with_location_header(call, reply, "namespaces", &name))
}

pub(crate) async fn patch(call: &mut Call) -> Outcome {
    let name = call.require_name("name", "namespace")?;
    let (context, body) = read_write_request(call).await?;
    let mut fields = parse_body_fields(&body)?;
    let wanted = SettingsPatch::from_fields(&mut fields)?;
    // Removing a colour that is not there must work before all members know colours.
    let has_color = call.service.namespace_table().find_color(&name).is_some();
    let color = take_color_field(&mut fields)?.filter(|color| color.is_some() || has_color);
    fields.reject_unknown_fields()?;
    let answer = call.service.namespace_table().change_settings(&context, &name, |now| wanted.apply_to(now)).await?;
    if let Some(color) = color {
        set_color(call, &context, &name, color).await?;
    }
    let group = call.service.namespace_table().group_of(&name);
    respond_with_namespace(call, StatusCode::OK, answer, group)
}

pub(crate) async fn move_to_group(call: &mut Call) -> Outcome {
    let name = call.raw_path_tail().split('/').next().unwrap_or_default().to_owned();
    let (context, body) = read_group_request(call).await?;
    let mut fields = parse_body_fields(&body)?;
    let group = take_group_field(&mut fields)?;
    let wrong = fields.invalid_field_error("max_pause", "a duration between 1ms and 10m");
    let max_pause = fields.take_duration("max_pause")?.unwrap_or(MAX_PAUSE_DEFAULT);
    if !MAX_PAUSE_RANGE.contains(&max_pause) {
        return Err(wrong);
    }
    fields.reject_unknown_fields()?;
    let group = group.ok_or_else(|| missing_field_error("group"))?;
    let moved = call.service.namespace_table().relocate(&context, &name, group, max_pause).await;
    let answer = moved.map_err(|failure| match Problem::from(failure) {
        problem if problem.code() == Code::ChangeInProgress => problem
            .with_detail("another move is under way".to_owned())
            .with_hint("retry once GET /v1/groups no longer shows it"),
        problem if problem.code() == Code::OutcomeUnknown => {
            problem.with_hint("the cluster finishes or undoes the move by itself: repeat this request to wait for it")
        }
        problem => problem,
    })?;
    respond_with_namespace(call, StatusCode::OK, answer, group)
}

pub(crate) async fn delete(call: &mut Call) -> Outcome {
    let name = call.require_name("name", "namespace")?;
    let query = call.parse_query(&DELETE)?;
    crate::rest::codec::idempotency::reject_if_present(call)?;
    let context = call.build_context(&query)?;
    if query.get_string("confirm")? != Some(&*name) {
        let info = call.service.namespace_table().get_details(&context, parse_read_options(&query)?, &name).await?.body;
        let keys =
            if info.is_available() { format!("its {} keys", info.usage.keys) } else { "all its keys".to_owned() };
        let detail = format!("this permanently deletes the namespace {name} and {keys}");
        let hint = format!("to proceed, add confirm={name} to the query");
        return Err(Problem::new(Code::PreconditionFailed, detail).with_hint(hint));
    }
    let answer = call.service.namespace_table().delete(&context, &name).await?;
    respond_deleted(call, answer.header)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_are_formatted_in_the_largest_whole_unit() {
        let shown = [604_800_000, 5_400_000, 60_000, 1_000, 1_500].map(format_duration);
        assert_eq!(shown, ["7d", "90m", "1m", "1s", "1500ms"]);
    }
}
