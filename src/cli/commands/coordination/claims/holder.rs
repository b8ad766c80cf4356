//! Acquires a claim and holds it while a command runs.
//!
//! Invariants: if the claim is about to expire, the command gets SIGTERM one grace period before that moment and SIGKILL
//! just before it, so it has exited before another client can hold the claim. Its `warden` enforces this even if this
//! process cannot. Writes that arrive after the whole host was paused must be rejected by fencing.

use crate::args::HoldArgs;
use crate::client::{Client, Kind};
use futures_util::FutureExt as _;
use std::ffi::OsString;
use std::io::IsTerminal as _;
use std::time::Duration;
use tenure_client::internal::claim::{AcquireError, Claim, ClaimKind, ClaimPlan};
use tenure_client::internal::fences::InheritedFences;
use tenure_client::internal::time::add_jitter;
use tenure_dial::internal::Backoff;
use tenure_env::host_time;
use tenure_shell::exit::{CliError, DENIED, NOT_FOUND, WRAPPER_FAILED, status_to_exit_code};
use tenure_shell::output::units::format_duration_ms;
use tenure_shell::output::{Mode, Printer};
use tenure_shell::session::destination::fence_scope;
use tenure_shell::session::fence::find_enclosing_claims;
use tenure_shell::session::{Session, print_note, print_warning};
use tenure_shell::signals::{Signals, signal_exit_code};
use tenure_shell::warden::{CommandEnd, WrappedCommand, map_to_wrapper_failure};

/// How long to try to leave the queue.
const WITHDRAW_TIMEOUT: Duration = Duration::from_secs(3);
const GRACE: Duration = Duration::from_secs(5);
/// Time reserved for killing the command before another client may hold the claim.
const KILL_MARGIN: Duration = Duration::from_millis(100);
const CAMPAIGN_PAUSE: Duration = Duration::from_millis(200);
const CAMPAIGN_PAUSE_MAX: Duration = Duration::from_secs(1);

/// The options that only some kinds of claim have. With `should_reacquire`, a lost claim is acquired again.
#[derive(Debug)]
pub(super) struct ClaimOptions {
    pub(super) kind: ClaimKind,
    pub(super) limit: Option<u64>,
    pub(super) permits: Option<u64>,
    pub(super) value: Option<String>,
    pub(super) should_reacquire: bool,
}

impl ClaimOptions {
    pub(super) fn new(kind: ClaimKind) -> Self {
        Self { kind, limit: None, permits: None, value: None, should_reacquire: false }
    }
}

struct HoldPlan {
    claim: ClaimPlan,
    should_reacquire: bool,
    grace: Duration,
    conflict_exit_code: u8,
    command_line: Vec<OsString>,
}

enum HoldOutcome {
    Exited(u8),
    Lost,
    /// The warden is gone, and the command may still be running.
    WardenKilled,
}

impl From<CommandEnd> for HoldOutcome {
    fn from(end: CommandEnd) -> Self {
        match end {
            CommandEnd::Exited(status) => Self::Exited(status_to_exit_code(status)),
            CommandEnd::Stopped => Self::Lost,
            CommandEnd::WardenKilled => Self::WardenKilled,
        }
    }
}

impl HoldPlan {
    fn from_args(asking: ClaimOptions, args: HoldArgs) -> Result<Self, CliError> {
        let grace = args.grace.unwrap_or_else(|| GRACE.min(args.ttl / 3));
        if grace > args.ttl / 2 {
            return Err(CliError::Usage("--grace must be at most half of --ttl".to_owned()));
        }
        let ClaimOptions { kind, limit, permits, value, should_reacquire } = asking;
        let claim = ClaimPlan {
            kind,
            name: args.name.unwrap_or_default(),
            ttl: args.ttl,
            owner: args.owner,
            limit,
            permits,
            value,
            only_try: args.once_only,
            wait: args.wait,
        };
        let (conflict_exit_code, command_line) = (args.conflict_exit_code, args.command_line);
        Ok(Self { claim, should_reacquire, grace, conflict_exit_code, command_line })
    }
}

pub(super) async fn hold_claim(session: &mut Session, asking: ClaimOptions, args: HoldArgs) -> Result<(), CliError> {
    let plan = HoldPlan::from_args(asking, args)?;
    session.mode.require_one_of(Mode::WITH_VALUE)?;
    if session.print_if_curl(&plan.claim.to_post_request())? {
        return Ok(());
    }
    // A script, or a user who gives a command to run, means the name as a name.
    if plan.command_line.is_empty()
        && std::io::stderr().is_terminal()
        && let Some(warning) = describe_mistaken_name(&plan.claim)
    {
        print_warning(&warning);
    }
    let outcome = acquire_and_hold(session, &plan).await;
    if plan.command_line.is_empty() { outcome } else { map_to_wrapper_failure(outcome) }
}

async fn acquire_and_hold(session: &mut Session, plan: &HoldPlan) -> Result<(), CliError> {
    let enclosing = find_enclosing_claims(&session.client).await?;
    let mut signals = Signals::listen_for_holder(!plan.command_line.is_empty())?;
    let mut lost = None;
    loop {
        let mut held = acquire(&session.client, plan, lost.take(), &mut signals).await?;
        let ended = if plan.command_line.is_empty() {
            print_acquired(&mut session.out, session.mode, plan, &held)?;
            hold_without_command(&mut held, &mut signals).await
        } else {
            run_command_while_held(plan, &enclosing, &mut held, &mut signals).await
        };
        match ended {
            Ok(HoldOutcome::Lost) if plan.should_reacquire => {
                print_note(&format!("{}; waiting to acquire it again", describe_loss(&held)));
                lost = Some(held);
            }
            Ok(HoldOutcome::Lost) => {
                let is_denied = held.renewal_error().is_some_and(|error| error.kind() == Kind::Denied);
                let code = if is_denied && plan.command_line.is_empty() { DENIED } else { WRAPPER_FAILED };
                return Err(CliError::new(code, describe_loss(&held)));
            }
            // Do not release the claim, so that no other client starts before its TTL expires.
            Ok(HoldOutcome::WardenKilled) => {
                let message = format!(
                    "the command's warden process was killed: the command may still be running, and {} is lost",
                    plan.claim
                );
                return Err(CliError::new(WRAPPER_FAILED, message));
            }
            Ok(HoldOutcome::Exited(code)) => {
                release(&held, &mut signals).await;
                return if code == 0 { Ok(()) } else { Err(CliError::SilentExit(code)) };
            }
            Err(error) => {
                release(&held, &mut signals).await;
                return Err(error);
            }
        }
    }
}

fn describe_loss(claim: &Claim) -> String {
    let reason = claim.renewal_error().map(|error| format!(" ({error})")).unwrap_or_default();
    format!("{} was lost{reason}", claim.plan())
}

fn print_acquired(out: &mut Printer, mode: Mode, plan: &HoldPlan, claim: &Claim) -> Result<(), CliError> {
    let document = serde_json::json!({"name": plan.claim.name, "token": claim.token(), "lease": claim.lease()});
    match mode {
        Mode::Json | Mode::Ndjson => out.print_json_line(&document)?,
        Mode::Value => out.print_line(claim.token().to_string())?,
        _ if out.is_terminal() => {
            let (verb, next) = match plan.claim.kind {
                ClaimKind::Lock | ClaimKind::Semaphore => ("acquired", "release it"),
                ClaimKind::Election => ("became the leader of", "resign"),
            };
            let (token, lease) = (claim.token(), claim.lease());
            out.print_line(format!(
                "{verb} {} (fencing token {token}, lease {lease}). Press Ctrl-C to {next}.",
                plan.claim
            ))?;
        }
        _ => out.print_line(format!("{} is held, token {}, lease {}", plan.claim, claim.token(), claim.lease()))?,
    }
    out.flush()
}

/// Like `Claim::acquire`, but once the cluster has been reached, no outage makes it give up without `--try` or
/// `--wait`.
async fn campaign(client: &Client, claim: &mut Claim, mut lost: Option<Claim>) -> Result<(), AcquireError> {
    let (plan, began) = (claim.plan().clone(), host_time());
    let (mut was_reached, mut reported) = (lost.is_some(), None);
    let mut backoff = Backoff::new(CAMPAIGN_PAUSE, CAMPAIGN_PAUSE_MAX);
    loop {
        let attempt = async {
            // A lost claim can outlast an outage, and nobody would lead until it expires.
            if let Some(lost) = &lost
                && let Err(error) = lost.release(None).await
                && error.is_transient()
            {
                return Err(error.into());
            }
            lost = None;
            claim.acquire(None).await
        };
        // `Claim::acquire` enforces `--wait` on the first attempt.
        let outcome = match plan.wait.filter(|_| reported.is_some()) {
            Some(wait) => {
                let left = wait.saturating_sub(host_time().saturating_sub(began));
                if left.is_zero() {
                    return Err(AcquireError::TimedOut);
                }
                tokio::time::timeout(left, attempt).await.unwrap_or(Err(AcquireError::TimedOut))
            }
            None => attempt.await,
        };
        let Err(AcquireError::Failed(error)) = outcome else { return outcome };
        // With a limited wait, an outage at the start must not get the exit code that means "another candidate leads".
        let waits_for_good = !plan.only_try && plan.wait.is_none();
        was_reached |=
            claim.has_joined() || (waits_for_good && error.problem().is_some_and(|problem| problem.retryable));
        // Unlike a library, this also waits while the store is full.
        if !was_reached || !(error.is_transient() || claim.can_stand_again(&error)) {
            return Err(error.into());
        }
        if reported.replace(error.kind()) != Some(error.kind()) {
            print_note(&format!("cannot join {plan} for now: {error}; retrying"));
        }
        // After an outage, the same claim keeps its place in the queue.
        if !error.is_transient() {
            lost = Some(std::mem::replace(claim, Claim::new(client.clone(), plan.clone())?));
        }
        tokio::time::sleep(add_jitter(backoff.next_pause())).await;
    }
}

/// Joins the queue and waits until the claim is held. `lost` is the claim that this process held before.
async fn acquire(
    client: &Client,
    plan: &HoldPlan,
    lost: Option<Claim>,
    signals: &mut Signals,
) -> Result<Claim, CliError> {
    let mut claim = Claim::new(client.clone(), plan.claim.clone())?;
    let acquiring = async {
        if plan.should_reacquire { campaign(client, &mut claim, lost).await } else { claim.acquire(None).await }
    };
    let acquired = tokio::select! {
        acquired = Box::pin(acquiring) => acquired,
        signal = signals.next() => {
            release_within(&claim, WITHDRAW_TIMEOUT).await;
            return Err(CliError::SilentExit(signal_exit_code(signal)));
        }
    };
    match acquired {
        Ok(()) => Ok(claim),
        Err(AcquireError::TimedOut) => {
            release_within(&claim, WITHDRAW_TIMEOUT).await;
            let wait_ms = u64::try_from(plan.claim.wait.unwrap_or_default().as_millis()).unwrap_or(u64::MAX);
            let message = format!("{} was not acquired within {}", plan.claim, format_duration_ms(wait_ms));
            Err(CliError::new(plan.conflict_exit_code, message))
        }
        Err(AcquireError::Failed(error)) if error.has_code("lock-held") || error.has_code("leader-exists") => {
            Err(CliError::new(plan.conflict_exit_code, error.to_string()))
        }
        // The claim was deleted while it waited.
        Err(AcquireError::Failed(error)) if error.has_code("claim-lost") => {
            Err(CliError::new(NOT_FOUND, error.to_string()))
        }
        Err(AcquireError::Failed(error)) => {
            // The claim may be in the queue. If this fails too, it expires.
            tokio::time::timeout(WITHDRAW_TIMEOUT, claim.release(None)).await.ok();
            Err(error.into())
        }
    }
}

/// Holds the claim until a signal arrives or the claim is lost.
async fn hold_without_command(held: &mut Claim, signals: &mut Signals) -> Result<HoldOutcome, CliError> {
    tokio::select! {
        signal = signals.next() => Ok(HoldOutcome::Exited(signal_exit_code(signal))),
        () = async { while held.renew_when_due().await {} } => Ok(HoldOutcome::Lost),
    }
}

/// Returns the `host_time` by which a command that depends on the claim must have exited.
fn command_deadline(held: &Claim) -> Duration {
    // This clock is read first, so a pause before the other is read makes the deadline earlier.
    let now = host_time();
    (now + held.time_left()).saturating_sub(KILL_MARGIN)
}

/// Runs the command, and stops it before another client can hold the claim.
async fn run_command_while_held(
    plan: &HoldPlan,
    enclosing: &InheritedFences,
    held: &mut Claim,
    signals: &mut Signals,
) -> Result<HoldOutcome, CliError> {
    let variable = match plan.claim.kind {
        ClaimKind::Lock => "TENURE_LOCK_NAME",
        ClaimKind::Semaphore => "TENURE_SEMAPHORE_NAME",
        ClaimKind::Election => "TENURE_ELECTION_NAME",
    };
    let [fences, fence_scopes] = enclosing.to_variables_with(&held.fence(), fence_scope());
    let environment = [
        (variable, plan.claim.name.clone()),
        ("TENURE_FENCING_TOKEN", held.token().to_string()),
        ("TENURE_LEASE", held.lease().to_owned()),
        fences,
        fence_scopes,
    ];
    // A leader is a server, which stops its own workers.
    let start = if plan.claim.kind == ClaimKind::Election { WrappedCommand::start } else { WrappedCommand::start_job };
    let command = start(&plan.command_line, &environment, plan.grace, command_deadline(held));
    let mut command = command.map_err(|error| CliError::io("start the command", &error))?;
    loop {
        // The deadline advances with each renewal.
        let until_stop = held.time_left().saturating_sub(KILL_MARGIN + plan.grace);
        tokio::select! {
            biased;
            () = tokio::time::sleep(until_stop) => return wait_for_command_stop(plan, &mut command).await,
            end = command.wait_forwarding_signals(signals) => return end.map(HoldOutcome::from),
            goes_on = held.renew_when_due() => {
                if !goes_on {
                    command.set_deadline(command_deadline(held).min(host_time() + plan.grace));
                    return wait_for_command_stop(plan, &mut command).await;
                }
                command.set_deadline(command_deadline(held));
            }
        }
    }
}

/// Waits for the command to exit. Its warden already has the deadline and stops it.
async fn wait_for_command_stop(plan: &HoldPlan, command: &mut WrappedCommand) -> Result<HoldOutcome, CliError> {
    print_note(&format!("{} is lost or about to expire: stopping the command", plan.claim));
    // The command may have just exited on its own.
    command.wait_for_exit().await.map(HoldOutcome::from)
}

/// Releases the claim. If no member can be reached, it expires with its TTL.
async fn release(claim: &Claim, signals: &mut Signals) {
    tokio::select! {
        () = release_within(claim, claim.plan().ttl) => {}
        // The signal may be the one that has ended the command, so the release still gets a moment.
        () = signals.next().then(|_| tokio::time::sleep(WITHDRAW_TIMEOUT)) => {}
    }
}

async fn release_within(claim: &Claim, timeout: Duration) {
    let plan = claim.plan();
    match tokio::time::timeout(timeout, claim.release(None)).await {
        Ok(Ok(())) => {}
        Ok(Err(error)) => print_note(&format!("could not release {plan}; it will expire after its TTL: {error}")),
        Err(_) => print_note(&format!("could not release {plan}; it will expire after its TTL")),
    }
}

/// Warns when the name looks like a subcommand, as in `tenure lock show`. Such a name is valid, so the command still
/// claims it. Without a warning, it would seem to hang.
fn describe_mistaken_name(claim: &ClaimPlan) -> Option<String> {
    let command = match claim.kind {
        ClaimKind::Lock => "lock",
        ClaimKind::Semaphore => "sem",
        ClaimKind::Election => "elect",
    };
    let arguments = match (claim.name.as_str(), claim.kind) {
        ("show" | "get", _) => "status NAME",
        ("add" | "create", ClaimKind::Semaphore) => "NAME --limit COUNT",
        ("add" | "create", _) => "NAME",
        ("remove" | "rm" | "delete", ClaimKind::Election) => "resign NAME --lease ID",
        ("remove" | "rm" | "delete", _) => "break NAME",
        _ => return None,
    };
    Some(format!("this claims {claim} until you press Ctrl-C. You probably meant `tenure {command} {arguments}`"))
}
