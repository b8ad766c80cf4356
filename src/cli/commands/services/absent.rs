//! The instances that are absent: `discover --absent` lists them, and `--at-least` uses those that have lost contact.
//! This module must not know templates.

use super::lost::{KEPT_FOR, LOST_TOGETHER_WITHIN, LostInstances};
use crate::client::{Client, Entry, Error, Method, Request};
use crate::commands::listing::format_optional;
use crate::exit::CliError;
use crate::output::units::format_duration_ms;
use crate::output::{Mode, escape_bytes};
use crate::session::{Session, print_warning};
use serde::Deserialize;
use serde_json::value::RawValue;
use serde_json::{Value, json};
use std::time::Duration;
use tenure_client::Instance;
use tenure_client::internal::instance::{InstanceName, SERVICES_PREFIX};

const LOST_CONTACT: &str = "lost-contact";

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

/// Returns the instances that may stand in for those that a service, or each service, lacks at a revision. Adds the
/// text of the absent instances to `entries`, because parsing loses the spelling of numbers.
pub(in crate::commands) async fn fetch_stand_ins(
    client: &Client,
    service: Option<&str>,
    revision: Option<i64>,
    entries: &mut Vec<Entry>,
) -> Result<Vec<Instance>, Error> {
    #[derive(Deserialize)]
    struct Texts {
        absent: Vec<Box<RawValue>>,
    }
    let answer = client.send(&build_request(service).with_optional_param("revision", revision)).await?;
    let (list, texts): (AbsentList, Texts) = (answer.json()?, answer.json()?);
    for (item, text) in list.absent.iter().zip(texts.absent) {
        let absent = AbsentInstance::deserialize(item).unwrap_or_default();
        let key = format!("{SERVICES_PREFIX}{}/{}", absent.name, absent.instance);
        entries.push(Entry { key: Some(key), value: Some(text.get().to_owned()), ..Entry::default() });
    }
    entries.sort_by_cached_key(Entry::key_bytes);
    Ok(list.absent.chunk_by(|one, next| one["name"] == next["name"]).flat_map(choose_stand_ins).collect())
}

fn choose_stand_ins(items: &[Value]) -> Vec<Instance> {
    // Times count from the oldest loss that can still matter.
    let now = KEPT_FOR + LOST_TOGETHER_WITHIN;
    let (mut lost, mut last_loss, mut last_deliberate_departure) = (LostInstances::default(), None, None);
    for item in items {
        let absent = AbsentInstance::deserialize(item).unwrap_or_default();
        let Some(at) = now.checked_sub(Duration::from_millis(absent.ago_ms)) else { continue };
        let key = format!("{SERVICES_PREFIX}{}/{}", absent.name, absent.instance).into_bytes();
        match (Instance::from_entry(&key, item.to_string().as_bytes()), absent.reason.as_str()) {
            // Maintenance may begin after a loss, so its time is not that of a departure.
            (Ok(Instance { address: None, .. }) | Err(_), _) | (_, "maintenance") => {}
            (Ok(instance), LOST_CONTACT) => {
                lost.record_loss(key, instance, at);
                last_loss = last_loss.max(Some(at));
            }
            _ => last_deliberate_departure = last_deliberate_departure.max(Some(at)),
        }
    }
    // If the last instance has left on purpose, the service has most likely been shut down.
    let Some(last_loss) = last_loss.filter(|_| last_loss > last_deliberate_departure && lost.are_usable(now)) else {
        return Vec::new();
    };
    lost.forget_earlier_losses(last_loss);
    lost.iter().map(|(_, instance)| instance.clone()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_instances_that_lost_contact_together_and_last_stand_in() {
        let choose = |absent: &[(&str, u64)]| -> Vec<String> {
            let to_item = |(number, (reason, ago)): (usize, &(&str, u64))| {
                json!({"name": "web", "instance": number.to_string(), "address": "h:1", "reason": reason,
                    "ago_ms": ago * 1000})
            };
            let items: Vec<_> = absent.iter().enumerate().map(to_item).collect();
            choose_stand_ins(&items).into_iter().map(|instance| instance.instance).collect()
        };
        assert_eq!(
            choose(&[(LOST_CONTACT, 31), (LOST_CONTACT, 30), ("check-failed", 15), (LOST_CONTACT, 10)]),
            ["1", "3"]
        );
        assert_eq!(choose(&[(LOST_CONTACT, 319), (LOST_CONTACT, 299)]), ["0", "1"]);
        assert_eq!(choose(&[(LOST_CONTACT, 60), ("maintenance", 1)]), ["0"]);
        assert!(choose(&[(LOST_CONTACT, 300)]).is_empty());
        assert!(choose(&[(LOST_CONTACT, 5), ("deregistered", 4)]).is_empty());
    }
}
