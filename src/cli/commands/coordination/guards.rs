//! `tenure guard`: sets, removes and lists the guards of prefixes. They are ordinary keys (`model::guard`).

use crate::args::GuardArgs;
use crate::client::replies::WriteResult;
use crate::client::{Body, Method, Request, bytes_to_json_field};
use crate::commands::configuration::rules::find_rule_name;
use crate::commands::keys::write::{Summary, print_response};
use serde_json::json;
use tenure_model::guard::GUARD_PREFIX;
use tenure_model::{ClaimKind, ClaimName, Guard};
use tenure_shell::exit::{self, CliError};
use tenure_shell::folders::reject_stored_neighbours;
use tenure_shell::output::{Mode, escape_bytes};
use tenure_shell::pages::Pager;
use tenure_shell::session::Session;
use tenure_shell::session::fence::Fence;

pub(crate) async fn run_guard_command(session: &mut Session, args: &GuardArgs) -> Result<(), CliError> {
    let Some(typed) = &args.prefix else { return list_guards(session, b"").await };
    let prefix = typed.strip_wildcard();
    let names =
        [(ClaimKind::Lock, &args.lock), (ClaimKind::Semaphore, &args.sem), (ClaimKind::Election, &args.election)];
    match names.into_iter().find_map(|(kind, name)| Some(ClaimName::new(kind, name.as_ref()?))) {
        Some(claim) => {
            if prefix == typed.0 {
                reject_stored_neighbours(session, prefix).await?;
            }
            set_guard(session, prefix, &claim).await
        }
        None if args.remove => remove_guard(session, find_rule_name(session, GUARD_PREFIX, typed).await).await,
        None => list_guards(session, prefix).await,
    }
}

fn describe_prefix(prefix: &[u8]) -> String {
    if prefix.is_empty() { "all keys".to_owned() } else { escape_bytes(prefix) }
}

async fn set_guard(session: &mut Session, prefix: &[u8], claim: &ClaimName) -> Result<(), CliError> {
    let mode = session.mode.require_one_of(Mode::WITH_VALUE)?;
    let request =
        Request::for_key(Method::Put, "/v1/kv/", &Guard::key(prefix)).body(Body::Inline(claim.to_tagged().into()));
    let Some(answer) = session.send_or_print_curl(&Fence::from_environment().add_to_request(request)).await? else {
        return Ok(());
    };
    let shown = describe_prefix(prefix);
    print_response(session, mode, &answer, |WriteResult { revision, .. }| {
        Summary::new(format!("writes to {shown} now require {claim}, revision {revision}"), revision)
    })
}

async fn remove_guard(session: &mut Session, prefix: &[u8]) -> Result<(), CliError> {
    let mode = session.mode.require_one_of(Mode::WITH_VALUE)?;
    let request = Request::for_key(Method::Delete, "/v1/kv/", &Guard::key(prefix));
    let Some(answer) = session.send_or_print_curl(&Fence::from_environment().add_to_request(request)).await? else {
        return Ok(());
    };
    if answer.json::<WriteResult>()?.deleted == Some(0) {
        let message = format!("{} has no guard of its own; `tenure guard` lists the guards", escape_bytes(prefix));
        return Err(CliError::new(exit::NOT_FOUND, message));
    }
    let prefix = describe_prefix(prefix);
    print_response(session, mode, &answer, |WriteResult { revision, .. }| {
        Summary::new(format!("removed the guard that restricted writes to {prefix}, revision {revision}"), revision)
    })
}

async fn list_guards(session: &mut Session, prefix: &[u8]) -> Result<(), CliError> {
    let mode = session.mode.require_one_of(Mode::BASIC)?;
    let request = Request::new(Method::Get, "/v1/kv").with("prefix", GUARD_PREFIX);
    if session.print_if_curl(&request)? {
        return Ok(());
    }
    let (mut pager, mut guards) = (Pager::new(request), Vec::new());
    while let Some(page) = pager.next_page(session).await? {
        let found = page.items.iter().filter_map(|entry| Guard::from_entry(&entry.key_bytes(), &entry.value_bytes()));
        guards.extend(found.filter(|guard| guard.prefix.starts_with(prefix) || prefix.starts_with(&guard.prefix)));
    }
    let to_json = |Guard { prefix, claim }: &Guard| {
        let (field, prefix) = bytes_to_json_field("prefix", prefix);
        json!({field: prefix, "kind": claim.kind.singular(), "name": claim.name})
    };
    let to_row = |Guard { prefix, claim }: &Guard| {
        vec![escape_bytes(prefix), claim.kind.singular().to_owned(), escape_bytes(claim.name.as_bytes())]
    };
    match mode {
        Mode::Json => session.out.print_json(&json!({"items": guards.iter().map(to_json).collect::<Vec<_>>()})),
        Mode::Ndjson => guards.iter().try_for_each(|guard| session.out.print_json_line(&to_json(guard))),
        _ => session.out.print_list("guards", &["PREFIX", "KIND", "NAME"], guards.iter().map(to_row).collect()),
    }
}
