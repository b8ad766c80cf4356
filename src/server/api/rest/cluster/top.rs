//! `/v1/top`: this member's current activity.

use crate::call::{ALWAYS, Call, Outcome};
use crate::errors::problem::Problem;
use crate::rest::codec::query::AllowedParams;
use hyper::StatusCode;
use std::collections::BTreeMap;
use std::time::Duration;
use tenure_messages::cluster::top::{Count, Counts, MemberActivity, OperationActivity, Size, Subject, Watch};
use tenure_messages::data::{bytes_to_json_field, to_text_or_base64};
use tenure_model::{KeyRange, to_millis};
use tenure_service::audit::{FrequentItems, OperationStats};
use tenure_service::{PrefixSize, SlowWatch, Top};

const TOP: AllowedParams = AllowedParams { allowed: &[&["for", "sizes"], ALWAYS] };
const WINDOW_DEFAULT: Duration = Duration::from_secs(2);
const WINDOW_MIN: Duration = Duration::from_millis(10);
const WINDOW_MAX: Duration = Duration::from_secs(60);

pub(crate) async fn get(call: &mut Call) -> Outcome {
    let query = call.parse_query(&TOP)?;
    call.require_acceptable_type(&["application/json"])?;
    let lasts = query.get_duration("for")?.unwrap_or(WINDOW_DEFAULT);
    if !(WINDOW_MIN..=WINDOW_MAX).contains(&lasts) {
        return Err(Problem::invalid_parameter("for", "`for` must be between 10ms and 60s"));
    }
    let Top { took, seen, watches, prefixes } =
        call.service.activity().observe(lasts, query.get_flag("sizes")?).await?;
    let describe_size =
        |size: &PrefixSize| Size { subject: name_prefix(b"", &size.prefix), keys: size.keys, bytes: size.bytes };
    let seen = MemberActivity {
        member: call.service.header().member_name.to_string(),
        for_ms: to_millis(took),
        requests: seen.requests,
        operations: seen.kinds.iter().map(describe_operation).collect(),
        keys: describe_counts(&seen.keys, name_key),
        prefixes: describe_counts(&seen.prefixes, name_prefix),
        clients: describe_counts(&seen.clients, name_client),
        watches: watches.iter().map(|(namespace, slow)| describe_watch(namespace.as_deref(), slow)).collect(),
        sizes: prefixes.map(|sizes| sizes.iter().map(describe_size).collect()),
    };
    call.respond(StatusCode::OK, None, &seen)
}

fn describe_operation(kind: &OperationStats) -> OperationActivity {
    let (api, operation) = (kind.api.to_owned(), kind.operation.to_owned());
    OperationActivity {
        api,
        operation,
        requests: kind.requests,
        failed: kind.failed,
        latency_us: kind.latencies.clone(),
    }
}

fn describe_watch(namespace: Option<&str>, SlowWatch { revisions, in_history, ranges, reader }: &SlowWatch) -> Watch {
    let reader = Subject {
        namespace: namespace.map(str::to_owned),
        user: reader.user.as_deref().map(str::to_owned),
        address: reader.address.map(|address| address.to_string()),
        ..Subject::default()
    };
    let on = ranges.iter().map(describe_key_range).collect();
    Watch { member: String::new(), behind: *revisions, from_history: *in_history, reader, on }
}

/// Describes the busiest keys, prefixes or clients. `name` receives each item's owner (a namespace or a user) and the
/// item.
fn describe_counts(busiest: &FrequentItems, name: fn(&[u8], &[u8]) -> Subject) -> Counts {
    let items = busiest.things.iter().map(|item| {
        let (owner, subject) = item.owner_and_name();
        Count { subject: name(owner, subject), requests: item.count, excess: item.excess, writes: item.writes }
    });
    Counts { missed_max: busiest.missed_max, items: items.collect() }
}

fn name_key(namespace: &[u8], key: &[u8]) -> Subject {
    let (key, key_base64) = to_text_or_base64(key);
    Subject { namespace: to_text_unless_empty(namespace), key, key_base64, ..Subject::default() }
}

fn name_prefix(namespace: &[u8], prefix: &[u8]) -> Subject {
    let (prefix, prefix_base64) = to_text_or_base64(prefix);
    Subject { namespace: to_text_unless_empty(namespace), prefix, prefix_base64, ..Subject::default() }
}

fn name_client(user: &[u8], address: &[u8]) -> Subject {
    Subject { user: to_text_unless_empty(user), address: to_text_unless_empty(address), ..Subject::default() }
}

fn to_text_unless_empty(bytes: &[u8]) -> Option<String> {
    (!bytes.is_empty()).then(|| String::from_utf8_lossy(bytes).into_owned())
}

/// Describes a key range in the audit log's format.
fn describe_key_range(range: &KeyRange) -> BTreeMap<String, String> {
    if let Some(key) = range.single_key() {
        [bytes_to_json_field("key", key)].into()
    } else if KeyRange::prefix(range.start.clone()) == *range {
        [bytes_to_json_field("prefix", &range.start)].into()
    } else {
        [bytes_to_json_field("from", &range.start)]
            .into_iter()
            .chain(range.end.iter().map(|end| bytes_to_json_field("to", end)))
            .collect()
    }
}
