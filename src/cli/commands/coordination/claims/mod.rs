//! `lock`, `sem` and `elect`: showing and releasing claims, and holding one (`holder`) with or without a command.

mod holder;
mod observe;

use crate::args::{ClaimCommand, ClaimLeased, ClaimLs, Elect, ElectCommand, Lock, Sem};
use crate::client::replies::Items;
use crate::client::{Body, Method, Request, from_text_or_base64};
use crate::commands::keys::write::{Summary, print_response};
use holder::ClaimOptions;
use serde_json::Value;
use tenure_client::internal::claim::ClaimKind;
use tenure_client::internal::lease::LEASES;
use tenure_messages::coordination::{Claim, Lease, Page, Queue};
use tenure_shell::exit::{CliError, NOT_FOUND};
use tenure_shell::listing::format_optional;
use tenure_shell::output::units::format_duration_ms;
use tenure_shell::output::{Mode, escape_bytes};
use tenure_shell::session::Session;

/// Each lookup takes a request.
const LEASE_LOOKUPS_MAX: usize = 20;

/// Returns text such as `lock 'deploy'`.
fn format_claim_name(kind: ClaimKind, name: &str) -> String {
    format!("{} '{}'", kind.singular(), escape_bytes(name.as_bytes()))
}

fn request_for_claim(method: Method, kind: ClaimKind, claim: &ClaimLeased) -> Request {
    kind.request(method, &claim.name, &format!("/claims/{}", claim.lease))
}

pub(crate) async fn run_lock(session: &mut Session, args: Lock) -> Result<(), CliError> {
    match args.command {
        Some(command) => run_claim_subcommand(session, ClaimKind::Lock, &command).await,
        None => holder::hold_claim(session, ClaimOptions::new(ClaimKind::Lock), args.hold).await,
    }
}

pub(crate) async fn run_semaphore(session: &mut Session, args: Sem) -> Result<(), CliError> {
    if let Some(command) = args.command {
        return run_claim_subcommand(session, ClaimKind::Semaphore, &command).await;
    }
    let options =
        ClaimOptions { permits: Some(args.permits), limit: args.limit, ..ClaimOptions::new(ClaimKind::Semaphore) };
    holder::hold_claim(session, options, args.hold).await
}

pub(crate) async fn run_election(session: &mut Session, args: Elect) -> Result<(), CliError> {
    let kind = ClaimKind::Election;
    match args.command {
        Some(ElectCommand::Ls(ls)) => return list_claims(session, kind, &ls).await,
        Some(ElectCommand::Status(named)) => return show_queue(session, kind, &named.name).await,
        Some(ElectCommand::Resign(claim)) => return release(session, kind, &claim).await,
        Some(ElectCommand::Proclaim(say)) => {
            let body = Body::Inline(say.value.into_bytes().into());
            let request = request_for_claim(Method::Put, kind, &say.claim).body(body);
            let done = format!("published the new value in {}", format_claim_name(kind, &say.claim.name));
            return send_and_print_status(session, request, &done).await;
        }
        None => {}
    }
    let name = args.hold.name.clone().unwrap_or_default();
    if args.observe {
        return observe::observe_election(session, &name).await;
    }
    if args.leader {
        return print_election_leader(session, &name).await;
    }
    let options = ClaimOptions { value: Some(args.value), should_reacquire: !args.once, ..ClaimOptions::new(kind) };
    holder::hold_claim(session, options, args.hold).await
}

async fn run_claim_subcommand(session: &mut Session, kind: ClaimKind, command: &ClaimCommand) -> Result<(), CliError> {
    match command {
        ClaimCommand::Ls(ls) => list_claims(session, kind, ls).await,
        ClaimCommand::Status(named) => show_queue(session, kind, &named.name).await,
        ClaimCommand::Release(claim) => release(session, kind, claim).await,
        ClaimCommand::Break(named) => {
            let done = format!("force-released {}", format_claim_name(kind, &named.name));
            send_and_print_status(session, kind.request(Method::Delete, &named.name, ""), &done).await
        }
    }
}

async fn release(session: &mut Session, kind: ClaimKind, claim: &ClaimLeased) -> Result<(), CliError> {
    let verb = if matches!(kind, ClaimKind::Election) { "resigned from" } else { "released your claim on" };
    let done = format!("{verb} {}", format_claim_name(kind, &claim.name));
    send_and_print_status(session, request_for_claim(Method::Delete, kind, claim), &done).await
}

async fn send_and_print_status(session: &mut Session, request: Request, done: &str) -> Result<(), CliError> {
    let mode = session.mode.require_one_of(Mode::WITH_VALUE)?;
    let Some(answer) = session.send_or_print_curl(&request).await? else { return Ok(()) };
    print_response(session, mode, &answer, |_: Value| Summary::new(done, ""))
}

fn claim_table_row(state: &str, claim: &Claim, left: String) -> Vec<String> {
    let value = || escape_bytes(&from_text_or_base64(None, claim.value_base64.as_deref()));
    let what = claim.value.clone().or_else(|| claim.permits.map(|permits| permits.to_string())).unwrap_or_else(value);
    let owner = claim.owner.clone().unwrap_or_default();
    vec![state.to_owned(), owner, format_optional(claim.token), left, claim.lease.clone(), what]
}

async fn list_claims(session: &mut Session, kind: ClaimKind, args: &ClaimLs) -> Result<(), CliError> {
    let mode = session.mode.require_one_of(Mode::WITH_VALUE)?;
    let mut request = Request::new(Method::Get, format!("/v1/{}", kind.plural()))
        .with_optional_param("prefix", args.prefix.as_deref());
    if session.print_if_curl(&request)? {
        return Ok(());
    }
    let mut rows = Vec::new();
    loop {
        let answer = session.send(&request).await?;
        let page: Page<Queue> = answer.json()?;
        match mode {
            Mode::Json => session.out.print_raw_json(&answer.body)?,
            Mode::Ndjson => {
                for item in &answer.json::<Items<Value>>()?.items {
                    session.out.print_json_line(item)?;
                }
            }
            Mode::Value => page.items.iter().try_for_each(|queue| session.out.print_value_line(&queue.name))?,
            _ => rows.extend(page.items.iter().map(|queue| {
                let by: Vec<&str> =
                    queue.all_holders().map(|claim| claim.owner.as_deref().unwrap_or(&claim.lease)).collect();
                vec![queue.name.clone(), by.join(", "), queue.all_waiters().count().to_string()]
            })),
        }
        match page.next {
            Some(next) => request = request.with("cursor", next),
            None => break,
        }
    }
    let is_terminal = session.out.is_terminal();
    let holder = if is_terminal && matches!(kind, ClaimKind::Election) { "LEADER" } else { "HELD BY" };
    match mode {
        Mode::Human => session.out.print_list(&format!("active {}", kind.plural()), &["NAME", holder, "WAITING"], rows),
        _ => Ok(()),
    }
}

/// Asks for the time that a lease has left. A member that is not the leader omits it from a queue.
async fn fetch_remaining_ms(session: &mut Session, lease: &str) -> Option<u64> {
    let answer = session.send(&Request::new(Method::Get, format!("{LEASES}/{lease}"))).await.ok()?;
    Some(answer.json::<Lease>().ok()?.remaining_ms)
}

async fn print_queue_on_terminal(session: &mut Session, kind: ClaimKind, queue: &Queue) -> Result<(), CliError> {
    let (held, when_empty, last_column) = match kind {
        ClaimKind::Lock => ("held", "is free", None),
        ClaimKind::Semaphore => ("held", "has no holders", Some("PERMITS")),
        ClaimKind::Election => ("leader", "has no leader and no candidates", Some("VALUE")),
    };
    let mut header = vec!["STATE", "OWNER", "FENCING TOKEN", "EXPIRES IN", "LEASE"];
    header.extend(last_column);
    let mut claims: Vec<(&str, &Claim)> = queue.all_holders().map(|claim| (held, claim)).collect();
    claims.extend(queue.all_waiters().map(|claim| ("waiting", claim)));
    let (mut rows, mut lookups_left) = (Vec::new(), LEASE_LOOKUPS_MAX);
    for (state, claim) in claims {
        let mut remaining_ms = claim.remaining_ms;
        if remaining_ms.is_none() && lookups_left > 0 {
            remaining_ms = fetch_remaining_ms(session, &claim.lease).await;
            // After one refusal or timeout, the other lookups would probably fail too.
            lookups_left = if remaining_ms.is_some() { lookups_left - 1 } else { 0 };
        }
        let mut row = claim_table_row(state, claim, remaining_ms.map_or_else(|| "-".to_owned(), format_duration_ms));
        row.truncate(header.len());
        rows.push(row);
    }
    if rows.is_empty() {
        return session.out.print_line(format!("{} {when_empty}", format_claim_name(kind, &queue.name)));
    }
    session.out.print_table(&header, rows)
}

async fn show_queue(session: &mut Session, kind: ClaimKind, name: &str) -> Result<(), CliError> {
    let mode = session.mode.require_one_of(Mode::WITH_VALUE)?;
    let request = kind.request(Method::Get, name, "");
    let Some(answer) = session.send_or_print_curl(&request).await? else { return Ok(()) };
    if mode == Mode::Human {
        let queue: Queue = answer.json()?;
        if session.out.is_terminal() {
            return Box::pin(print_queue_on_terminal(session, kind, &queue)).await;
        }
        let left = |claim: &Claim| claim.remaining_ms.map(|ms| format!("{} s", ms / 1000)).unwrap_or_default();
        let rows = queue.all_holders().map(|claim| claim_table_row("held", claim, left(claim)));
        let rows =
            rows.chain(queue.all_waiters().map(|claim| claim_table_row("waiting", claim, left(claim)))).collect();
        return session.out.print_table(&["STATE", "OWNER", "TOKEN", "LEFT", "LEASE", ""], rows);
    }
    print_response(session, mode, &answer, |queue: Queue| {
        let holders: Vec<String> = queue.all_holders().map(|claim| claim.lease.clone()).collect();
        Summary::new("", holders.join("\n"))
    })
}

async fn print_election_leader(session: &mut Session, name: &str) -> Result<(), CliError> {
    let mode = session.mode.require_one_of(Mode::WITH_VALUE)?;
    let request = ClaimKind::Election.request(Method::Get, name, "");
    let Some(answer) = session.send_or_print_curl(&request).await? else { return Ok(()) };
    let queue: Queue = answer.json()?;
    let Some(leader) = queue.leader.flatten() else {
        let message = format!("election '{name}' has no leader");
        return Err(CliError::new(NOT_FOUND, message));
    };
    match mode {
        Mode::Json | Mode::Ndjson => session.out.print_raw_json(&answer.body),
        _ => session.out.print_value_line(from_text_or_base64(leader.value.as_deref(), leader.value_base64.as_deref())),
    }
}
