//! The instances that are absent: `discover --absent` lists them, and `dns` and `--at-least` ask why they have left.
//! This module must not know templates.

use super::lost::{LOSS_AGE_MAX, LostInstances};
use serde::Deserialize;
use serde_json::value::RawValue;
use serde_json::{Value, json};
use std::time::Duration;
use tenure_client::Instance;
use tenure_client::internal::instance::{InstanceName, SERVICES_PREFIX};
use tenure_dial::internal::service_names::REASON_PREFIXES;
use tenure_shell::client::{Client, Entry, Error, Method, Request};
use tenure_shell::exit::CliError;
use tenure_shell::listing::format_optional;
use tenure_shell::output::units::format_duration_ms;
use tenure_shell::output::{Mode, escape_bytes};
use tenure_shell::session::{Session, print_warning};

#[derive(Debug, Deserialize)]
struct AbsentList {
    revision: i64,
    #[serde(default)]
    items: Vec<Value>,
    absent: Vec<Value>,
    more_absent: bool,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct AbsentInstance {
    name: String,
    instance: String,
    address: Option<String>,
    reason: String,
    deleted: Option<String>,
    message: String,
    at: Option<String>,
    ago_ms: u64,
}

fn build_request(service: Option<&str>) -> Request {
    let path = service.map_or_else(|| "/v1/services".to_owned(), |name| format!("/v1/services/{name}"));
    Request::new(Method::Get, path).flag("absent", true)
}

pub(super) async fn print_absent(session: &mut Session, services: &[String]) -> Result<(), CliError> {
    let mode = session.mode.require_one_of(Mode::BASIC)?;
    let (mut items, mut revision, mut has_more) = (Vec::new(), None, false);
    for service in services.iter().map(|name| Some(name.as_str())).chain(services.is_empty().then_some(None)) {
        let request = build_request(service).with_optional_param("revision", revision);
        let Some(answer) = session.send_or_print_curl(&request).await? else { continue };
        let list: AbsentList = answer.json()?;
        items.extend(list.absent);
        (revision, has_more) = (Some(list.revision), has_more || list.more_absent);
    }
    if has_more {
        print_warning("too many instances have come and gone to list all; `tenure log services/` has the rest");
    }
    match mode {
        _ if session.is_curl_mode() => Ok(()),
        Mode::Json => session.out.print_json(&json!({ "revision": revision, "items": items, "more": has_more })),
        Mode::Ndjson => items.iter().try_for_each(|item| session.out.print_json_line(item)),
        _ => {
            let rows = items.iter().map(|item| format_row(item, session.out.is_terminal())).collect();
            session.out.print_list("absent instances", &["NAME", "ADDRESS", "REASON", "SINCE", "MESSAGE"], rows)
        }
    }
}

fn format_row(item: &Value, is_terminal: bool) -> Vec<String> {
    let absent = AbsentInstance::deserialize(item).unwrap_or_default();
    let since = match is_terminal {
        true => format!("{} ago", format_duration_ms(absent.ago_ms / 1000 * 1000)),
        false => format_optional(absent.at),
    };
    let name = format!("{}/{}", absent.name, absent.instance);
    vec![name, format_optional(absent.address), absent.reason, since, escape_bytes(absent.message.as_bytes())]
}

/// Whether an instance is certainly neither registered nor listed as absent.
pub(super) async fn is_unknown(client: &Client, name: &InstanceName) -> Result<bool, Error> {
    let list: AbsentList = match client.send(&build_request(Some(&name.service))).await {
        Err(error) if error.is_transient() => return Err(error),
        // The user may have rights only for the instance itself.
        Err(_) => return Ok(false),
        Ok(answer) => answer.json()?,
    };
    Ok(!list.more_absent && !list.items.iter().chain(&list.absent).any(|item| item["instance"] == *name.instance))
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Cause {
    LostContact,
    /// It has stopped or crashed, its check fails, or a restore has removed it.
    Stopped,
    /// A request has deleted its key.
    Deleted,
    /// It is in maintenance, or was deleted after it had lost contact. It may have left long before that.
    Excluded,
}

#[derive(Debug)]
pub(crate) struct Absence {
    pub(crate) name: InstanceName,
    pub(crate) cause: Cause,
    pub(crate) ago: Duration,
    /// The item as the store has sent it, because parsing loses the spelling of numbers.
    pub(crate) entry: Entry,
}

impl Absence {
    pub(crate) fn parse(text: &str) -> Self {
        let absent: AbsentInstance = serde_json::from_str(text).unwrap_or_default();
        let cause = match (absent.reason.as_str(), absent.deleted.as_deref()) {
            ("lost-contact", _) => Cause::LostContact,
            ("maintenance", _) | (_, Some("after-lost-contact")) => Cause::Excluded,
            (_, Some(_)) => Cause::Deleted,
            (_, None) => Cause::Stopped,
        };
        let name = InstanceName { service: absent.name, instance: absent.instance };
        let entry = Entry { key: Some(name.store_key()), value: Some(text.to_owned()), ..Entry::default() };
        Self { name, cause, ago: Duration::from_millis(absent.ago_ms), entry }
    }

    /// Returns what it last registered, if the history has that and it has an address.
    pub(crate) fn to_instance(&self) -> Option<Instance> {
        let instance = Instance::from_entry(&self.entry.key_bytes(), &self.entry.value_bytes());
        instance.ok().filter(|instance| instance.address.is_some())
    }
}

pub(crate) fn describe_vanished(service: &str) -> String {
    format!(
        "not current: the store was replaced and has no instance of {service}; keeping the last ones until one registers \
         (to drop them, restart with --allow-empty)"
    )
}

/// Returns the prefixes of the keys that say why the instances below `prefix` are absent.
pub(crate) fn list_reason_prefixes(prefix: &str) -> [String; 2] {
    REASON_PREFIXES.map(|start| format!("{start}{}", prefix.strip_prefix(SERVICES_PREFIX).unwrap_or_default()))
}

/// Returns the instances that a service, or each service, lacks at a revision. They are sorted by their keys.
pub(crate) async fn fetch_absences(
    client: &Client,
    service: Option<&str>,
    revision: Option<i64>,
) -> Result<Vec<Absence>, Error> {
    #[derive(Deserialize)]
    struct Texts {
        absent: Vec<Box<RawValue>>,
    }
    let texts: Texts = client.send(&build_request(service).with_optional_param("revision", revision)).await?.json()?;
    Ok(texts.absent.iter().map(|text| Absence::parse(text.get())).collect())
}

/// Returns those of one service's absent instances that may stand in for registered ones.
pub(crate) fn choose_stand_ins(absences: &[Absence]) -> Vec<&Absence> {
    let now = LOSS_AGE_MAX;
    let (mut lost, mut last_loss, mut last_deliberate_departure) = (LostInstances::default(), None, None);
    for absence in absences {
        let Some(at) = now.checked_sub(absence.ago).filter(|_| absence.to_instance().is_some()) else { continue };
        match absence.cause {
            Cause::Excluded => {}
            Cause::LostContact => {
                lost.record_loss(absence.entry.key_bytes(), absence, at);
                last_loss = last_loss.max(Some(at));
            }
            Cause::Stopped | Cause::Deleted => last_deliberate_departure = last_deliberate_departure.max(Some(at)),
        }
    }
    // If the last instance has left on purpose, the service has most likely been shut down.
    let Some(last_loss) = last_loss.filter(|_| last_loss > last_deliberate_departure && lost.are_usable(now)) else {
        return Vec::new();
    };
    lost.forget_earlier_losses(last_loss);
    lost.iter().map(|(_, absence)| *absence).collect()
}

#[cfg(test)]
impl Absence {
    /// An instance of `web` that left some seconds ago. `why` is its reason, or the value of `deleted`.
    pub(crate) fn from_reason(instance: &str, why: &str, seconds: u64) -> Self {
        let deleted = ["while-registered", "after-lost-contact"].contains(&why).then_some(why);
        let reason = if deleted.is_some() { "deregistered" } else { why };
        let item = json!({"name": "web", "instance": instance, "address": "h:1", "reason": reason,
            "deleted": deleted, "ago_ms": seconds * 1000});
        Self::parse(&item.to_string())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LOST_CONTACT: &str = "lost-contact";

    #[test]
    fn only_instances_that_lost_contact_together_and_last_stand_in() {
        let choose = |absent: &[(&str, u64)]| -> Vec<String> {
            let absences = absent.iter().enumerate();
            let absences: Vec<_> =
                absences.map(|(number, (why, ago))| Absence::from_reason(&number.to_string(), why, *ago)).collect();
            choose_stand_ins(&absences).into_iter().map(|absence| absence.name.instance.clone()).collect()
        };
        assert_eq!(
            choose(&[(LOST_CONTACT, 31), (LOST_CONTACT, 30), ("check-failed", 15), (LOST_CONTACT, 10)]),
            ["1", "3"]
        );
        assert_eq!(choose(&[(LOST_CONTACT, 319), (LOST_CONTACT, 299)]), ["0", "1"]);
        assert_eq!(choose(&[(LOST_CONTACT, 60), ("maintenance", 1), ("after-lost-contact", 1)]), ["0"]);
        assert!(choose(&[(LOST_CONTACT, 300)]).is_empty());
        assert!(choose(&[(LOST_CONTACT, 5), ("deregistered", 4)]).is_empty());
    }
}
