//! `ttl` and `lease`. `run` runs a command with a lease.

mod run;

use crate::args::{LeaseCommand, LeaseGet, LeaseGrant, LeaseHold, LeaseId, LeaseLs, LeaseRevoke, Ttl};
use crate::client::{Client, Kind, Method, Request, format_api_duration};
use crate::commands::keys::write::{Summary, format_key_count, print_dry_run, print_response};
use serde::Deserialize;
use serde_json::{Value, json};
use std::cell::Cell;
use std::time::Duration;
use tenure_client::internal::lease::{HoldEvent, HoldPlan, LEASES, grant_request, revoke_best_effort};
use tenure_messages::coordination::{Lease, Page, Renewed};
use tenure_messages::data::{Deleted, from_text_or_base64};
use tenure_model::limits::LIST_PAGE_MAX;
use tenure_shell::exit::{self, CliError};
use tenure_shell::output::units::format_duration_ms;
use tenure_shell::output::{Mode, escape_bytes};
use tenure_shell::session::{Session, print_note, with_idempotency_key};
use tenure_shell::warden::{Revoker, WrappedCommand};
use tokio::io::{AsyncWriteExt as _, Stdout};
use tokio::sync::mpsc;

/// A member sends a heartbeat if this long passes without a renewal.
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(5);
const QUEUED_EVENTS_MAX: usize = 16;

#[derive(Debug, Deserialize)]
struct KeyTtl {
    ttl_ms: Option<u64>,
    remaining_ms: Option<u64>,
    lease: Option<String>,
}

fn format_millis(ms: u64) -> String {
    format_api_duration(Duration::from_millis(ms))
}

fn format_time_cell(ms: u64, is_terminal: bool) -> String {
    if is_terminal { format_duration_ms(ms) } else { format_millis(ms) }
}

pub(crate) async fn run_ttl_command(session: &mut Session, args: &Ttl) -> Result<(), CliError> {
    let mode = session.mode.require_one_of(Mode::WITH_VALUE)?;
    let on_key = |method| Request::for_key(method, "/v1/ttl/", &args.key.0);
    let request = match args.set {
        Some(ttl) => args.fence.add_to_request(on_key(Method::Put).with("ttl", format_api_duration(ttl))),
        None if args.clear => args.fence.add_to_request(on_key(Method::Delete)),
        None => on_key(Method::Get),
    };
    let is_tried = args.trial.dry_run && request.method != Method::Get;
    let request = request.flag("dry_run", is_tried);
    let Some(answer) = session.send_or_print_curl(&request).await? else { return Ok(()) };
    if is_tried {
        return print_dry_run(session, mode, &answer);
    }
    let key = escape_bytes(&args.key.0);
    // As in Redis, scripts get -1 for a key without a TTL.
    print_response(session, mode, &answer, |ttl: KeyTtl| match (ttl.ttl_ms, ttl.remaining_ms) {
        (Some(ttl_ms), Some(left_ms)) => {
            let lease = ttl.lease.map(|lease| format!(", lease {lease}")).unwrap_or_default();
            let (left, total) = (format_duration_ms(left_ms), format_duration_ms(ttl_ms));
            Summary::new(format!("{} left of {}{lease}", format_millis(left_ms), format_millis(ttl_ms)), left_ms)
                .on_terminal(format!("{key} expires in {left} (TTL {total}{lease})"))
        }
        _ => Summary::new(format!("{key} has no TTL and does not expire"), -1),
    })
}

pub(crate) async fn run_lease_command(session: &mut Session, command: &LeaseCommand) -> Result<(), CliError> {
    match command {
        LeaseCommand::Grant(grant) => self::grant(session, grant).await,
        LeaseCommand::Ls(ls) => self::list_leases(session, ls).await,
        LeaseCommand::Get(get) => self::show_lease(session, get).await,
        LeaseCommand::Keepalive(lease) => keep_alive(session, lease).await,
        LeaseCommand::Hold(hold) if hold.command.is_empty() => self::hold_lease(session, hold).await,
        LeaseCommand::Hold(hold) => run::run(session, hold).await,
        LeaseCommand::Revoke(lease) => revoke(session, lease).await,
    }
}

async fn grant(session: &mut Session, args: &LeaseGrant) -> Result<(), CliError> {
    let mode = session.mode.require_one_of(Mode::WITH_VALUE)?;
    let metadata = args.metadata.as_ref().map(|metadata| {
        let metadata = serde_json::from_str(metadata).ok().filter(Value::is_object);
        metadata.ok_or_else(|| CliError::Usage("--metadata must be a JSON object".to_owned()))
    });
    let request = grant_request(args.ttl, args.name.as_deref(), args.id.as_deref(), metadata.transpose()?);
    let request = args.fence.add_to_request(with_idempotency_key(request, &args.retry));
    let Some(answer) = session.send_or_print_curl(&request).await? else { return Ok(()) };
    // Human mode also prints only the id, since that is what the next command needs.
    print_response(session, mode, &answer, |lease: Lease| Summary::new(&lease.id, &lease.id))
}

async fn list_leases(session: &mut Session, args: &LeaseLs) -> Result<(), CliError> {
    let mode = session.mode.require_one_of(Mode::WITH_VALUE)?;
    let mut request = Request::new(Method::Get, LEASES).with_optional_param("prefix", args.prefix.as_ref());
    if session.print_if_curl(&request)? {
        return Ok(());
    }
    let mut items: Vec<Value> = Vec::new();
    loop {
        let page: Page<Value> = session.send(&request).await?.json()?;
        items.extend(page.items);
        match page.next {
            Some(next) => request = request.with("cursor", next),
            None => break,
        }
    }
    match mode {
        Mode::Json => return session.out.print_json(&json!({ "items": items, "more": false })),
        Mode::Ndjson => return items.iter().try_for_each(|item| session.out.print_json_line(item)),
        _ => {}
    }
    let parse = |item| serde_json::from_value(item).map_err(|error| CliError::other(format!("lease ls: {error}")));
    let leases = items.into_iter().map(parse).collect::<Result<Vec<Lease>, _>>()?;
    if mode == Mode::Value {
        return leases.iter().try_for_each(|lease| session.out.print_line(&lease.id));
    }
    let is_terminal = session.out.is_terminal();
    let row = |lease: &Lease| {
        let name = lease.name.as_ref().map_or("-".to_owned(), |name| escape_bytes(name.as_bytes()));
        let [ttl, left] = [lease.ttl_ms, lease.remaining_ms].map(|ms| format_time_cell(ms, is_terminal));
        vec![lease.id.clone(), ttl, left, name]
    };
    session.out.print_list(
        "leases",
        &["ID", "TTL", if is_terminal { "EXPIRES IN" } else { "LEFT" }, "NAME"],
        leases.iter().map(row).collect(),
    )
}

async fn show_lease(session: &mut Session, args: &LeaseGet) -> Result<(), CliError> {
    let mode = session.mode.require_one_of(Mode::WITH_VALUE)?;
    let request = Request::new(Method::Get, lease_path(&args.lease.id, "")?).flag("keys", args.keys);
    let Some(answer) = session.send_or_print_curl(&request).await? else { return Ok(()) };
    let is_terminal = session.out.is_terminal();
    print_response(session, mode, &answer, |lease: Lease| {
        let [ttl, left] = [lease.ttl_ms, lease.remaining_ms].map(|ms| format_time_cell(ms, is_terminal));
        let (mut text, colon) = if is_terminal {
            (format!("lease {} expires in {left} (TTL {ttl})", lease.id), ":")
        } else {
            (format!("{left} left of {ttl}"), "")
        };
        if let Some(name) = &lease.name {
            text += &format!("\nname{colon} {}", escape_bytes(name.as_bytes()));
        }
        if let Some(metadata) = &lease.metadata {
            text += &format!("\nmetadata{colon} {}", escape_bytes(metadata.to_string().as_bytes()));
        }
        if lease.keys.as_ref().is_some_and(|keys| keys.len() as u64 == LIST_PAGE_MAX) {
            print_note(&format!("only the first {LIST_PAGE_MAX} keys are shown"));
        }
        for key in lease.keys.iter().flatten() {
            let key = from_text_or_base64(key.key.as_deref(), key.key_base64.as_deref());
            text += &format!("\nkey{colon} {}", escape_bytes(&key));
        }
        Summary::new(text, lease.remaining_ms)
    })
}

async fn keep_alive(session: &mut Session, args: &LeaseId) -> Result<(), CliError> {
    let mode = session.mode.require_one_of(Mode::WITH_VALUE)?;
    let request = Request::new(Method::Post, lease_path(&args.id, "/keepalive")?);
    let Some(answer) = session.send_or_print_curl(&request).await? else { return Ok(()) };
    print_response(session, mode, &answer, |kept: Renewed| {
        Summary::new(format!("{} left", format_millis(kept.ttl_ms)), kept.ttl_ms).on_terminal(format!(
            "renewed lease {} for {}",
            args.id,
            format_duration_ms(kept.ttl_ms)
        ))
    })
}

/// Refuses an id that is not hexadecimal, because it could name another path.
fn lease_path(id: &str, action: &str) -> Result<String, CliError> {
    if id.is_empty() || id.len() > 16 || !id.bytes().all(|byte| byte.is_ascii_hexdigit()) {
        return Err(CliError::Usage(format!(
            "{} is not a lease ID: expected 1 to 16 hexadecimal digits",
            escape_bytes(id.as_bytes())
        )));
    }
    Ok(format!("{LEASES}/{id}{action}"))
}

async fn revoke(session: &mut Session, args: &LeaseRevoke) -> Result<(), CliError> {
    let mode = session.mode.require_one_of(Mode::WITH_VALUE)?;
    let request = args.fence.add_to_request(Request::new(Method::Delete, lease_path(&args.lease.id, "")?));
    let Some(answer) = session.send_or_print_curl(&request).await? else { return Ok(()) };
    let id = &args.lease.id;
    print_response(session, mode, &answer, |done: Deleted| {
        Summary::new(format!("revoked, deleted {}, revision {}", done.deleted, done.revision), done.deleted)
            .on_terminal(match done.deleted {
                0 => format!("revoked lease {id}"),
                count => {
                    format!("revoked lease {id} and deleted {}, revision {}", format_key_count(count), done.revision)
                }
            })
    })
}

/// Holds the lease until it ends, and prints the lines that a member would send if it renewed the lease itself.
async fn hold_lease(session: &mut Session, args: &LeaseHold) -> Result<(), CliError> {
    let mode = session.mode.require_one_of(&[Mode::Human, Mode::Ndjson])?;
    let id = args.id.as_deref().unwrap_or_default();
    lease_path(id, "")?;
    let plan = HoldPlan { id, every: args.every, keep: args.keep };
    if session.print_if_curl(&plan.to_request())? {
        return Ok(());
    }
    let client = session.client.clone();
    let lease = plan.check(&client).await?;
    let _revoker = start_revoker(&client, plan, None);
    let (ttl, (sender, mut events)) = (Duration::from_millis(lease.ttl_ms), mpsc::channel(QUEUED_EVENTS_MAX));
    let shows_heartbeats = mode == Mode::Ndjson && args.every.unwrap_or(ttl / 3) >= HEARTBEAT_INTERVAL;
    let (mut stdout, renewal) = (tokio::io::stdout(), format_renewal(session, id, &lease));
    let print_until_denied = async {
        let outage = OutageNotes::new(id);
        print_hold_line(&mut stdout, &renewal).await?;
        while let Some(event) = events.recv().await {
            match &event {
                HoldEvent::Failed(error) if error.kind() == Kind::Denied && !client.should_retry(error) => break,
                HoldEvent::Renewed { .. } => print_hold_line(&mut stdout, &renewal).await?,
                HoldEvent::Heartbeat if shows_heartbeats => {
                    print_hold_line(&mut stdout, r#"{"type":"heartbeat"}"#).await?
                }
                HoldEvent::Failed(_) | HoldEvent::Heartbeat => {}
            }
            outage.report(&event);
        }
        Ok::<_, CliError>(("forbidden", "forbidden", exit::DENIED))
    };
    let end = tokio::select! {
        biased;
        end = print_until_denied => end,
        () = plan.hold(&client, ttl, |event| drop(sender.try_send(event))) => {
            Ok(("lease-not-found", "it expired or was revoked", exit::NOT_FOUND))
        }
    };
    if end.is_err() && !args.keep {
        revoke_best_effort(&client, id).await;
    }
    let (code, why, exit_code) = end?;
    if mode == Mode::Ndjson {
        print_hold_line(&mut stdout, &format!(r#"{{"type":"ended","code":"{code}"}}"#)).await?;
    }
    Err(CliError::new(exit_code, format!("lease {id} is no longer held: {why}")))
}

fn start_revoker(client: &Client, plan: HoldPlan<'_>, command: Option<&WrappedCommand>) -> Option<Revoker> {
    (!plan.keep).then(|| Revoker::start(client, command)).inspect(|revoker| revoker.set_lease(plan.id))
}

/// `id` is spelled as the user typed it.
fn format_renewal(session: &Session, id: &str, lease: &Renewed) -> String {
    let (id, ttl_ms) = (escape_bytes(id.as_bytes()), lease.ttl_ms);
    match session.mode {
        Mode::Ndjson => format!(r#"{{"type":"renewed","id":{},"ttl_ms":{ttl_ms}}}"#, json!(lease.id)),
        _ if session.out.is_terminal() => format!("holding lease {id}, renewed for {}", format_duration_ms(ttl_ms)),
        _ => format!("renewed {id}, {} left", format_millis(ttl_ms)),
    }
}

/// Unlike `Printer`, this lets the renewals go on while nobody reads the output.
async fn print_hold_line(stdout: &mut Stdout, line: &str) -> Result<(), CliError> {
    let written = async {
        stdout.write_all(format!("{line}\n").as_bytes()).await?;
        stdout.flush().await
    };
    written.await.map_err(|error| CliError::from_stdout_error(&error))
}

/// Says on stderr when the renewals of a lease begin to fail, and when they work again.
struct OutageNotes<'a> {
    id: &'a str,
    is_failing: Cell<bool>,
}

impl<'a> OutageNotes<'a> {
    fn new(id: &'a str) -> Self {
        Self { id, is_failing: Cell::new(false) }
    }

    fn report(&self, event: &HoldEvent) {
        match event {
            HoldEvent::Failed(error) if !self.is_failing.replace(true) => {
                print_note(&format!("cannot renew lease {} right now: {error}", self.id));
            }
            HoldEvent::Renewed { .. } if self.is_failing.take() => {
                print_note(&format!("lease {} is being renewed again", self.id));
            }
            _ => {}
        }
    }
}
