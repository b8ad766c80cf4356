//! Acquires a claim and holds it while a command runs.
//!
//! Invariants: only this host's clock counts. A claim is safe for one TTL after the last acknowledged renewal was
//! *sent*. If the claim is about to expire, the command gets SIGTERM one grace period before that moment and SIGKILL
//! just before it, so it has exited before another client can hold the claim. Its `guard` enforces this even if this
//! process cannot. Writes that arrive after the whole host was paused must be rejected by fencing. A waiting claim
//! keeps its place in the queue, whichever member is asked.

use crate::cli::args::HoldArgs;
use crate::cli::exit::{CliError, WRAPPER_FAILED, status_to_exit_code};
use crate::cli::guard::{CommandEnd, GuardedCommand, map_to_wrapper_failure};
use crate::cli::output::{Mode, Printer};
use crate::cli::session::{Session, print_note};
use crate::cli::signals::{Signals, signal_exit_code};
use crate::client::{Client, Error, Kind as Failed, Method, Request, format_api_duration};
use crate::env::host_time;
use serde::Deserialize;
use std::ffi::OsString;
use std::time::Duration;

/// Maximum wait of a single request. The claim keeps its place in the queue between requests.
const WAIT_STEP: Duration = Duration::from_secs(60);
const GRACE: Duration = Duration::from_secs(5);
/// Time reserved for killing the command before another client may hold the claim.
const KILL_MARGIN: Duration = Duration::from_millis(100);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ClaimKind {
    Lock,
    Semaphore,
    Election,
}

impl ClaimKind {
    pub(super) fn plural(self) -> &'static str {
        match self {
            Self::Lock => "locks",
            Self::Semaphore => "semaphores",
            Self::Election => "elections",
        }
    }

    fn singular(self) -> &'static str {
        match self {
            Self::Lock => "lock",
            Self::Semaphore => "semaphore",
            Self::Election => "election",
        }
    }
}

pub(super) fn request_for_name(method: Method, kind: ClaimKind, name: &str, rest: &str) -> Request {
    Request::for_named_resource(method, &format!("/v1/{}", kind.plural()), name, rest)
}

/// The kind of claim and its query parameters besides name and TTL. With `should_reacquire`, a lost claim is acquired
/// again.
#[derive(Debug)]
pub(super) struct ClaimOptions {
    pub(super) kind: ClaimKind,
    pub(super) query: Vec<(&'static str, String)>,
    pub(super) should_reacquire: bool,
}

struct HoldPlan {
    options: ClaimOptions,
    name: String,
    ttl: Duration,
    grace: Duration,
    wait: Option<Duration>,
    only_try: bool,
    owner: String,
    conflict_exit_code: u8,
    command_line: Vec<OsString>,
}

#[derive(Debug, Clone, Deserialize)]
struct Claim {
    state: String,
    token: i64,
    lease: String,
    ttl_ms: u64,
}

/// A claim and the state of its renewals, which determines how long it is certainly ours.
struct ClaimState<'c> {
    client: &'c Client,
    claim: Claim,
    /// When the last acknowledged renewal was sent, in `host_time`.
    renewed_at: Duration,
    next_renewal_at: Duration,
}

enum HoldOutcome {
    Exited(u8),
    Lost,
    /// The guard is gone, and the command may still be running.
    GuardKilled,
}

impl From<CommandEnd> for HoldOutcome {
    fn from(end: CommandEnd) -> Self {
        match end {
            CommandEnd::Exited(status) => Self::Exited(status_to_exit_code(status)),
            CommandEnd::Stopped => Self::Lost,
            CommandEnd::GuardKilled => Self::GuardKilled,
        }
    }
}

impl HoldPlan {
    fn from_args(asking: ClaimOptions, args: HoldArgs) -> Result<Self, CliError> {
        let grace = args.grace.unwrap_or_else(|| GRACE.min(args.ttl / 3));
        if grace > args.ttl / 2 {
            return Err(CliError::Usage("--grace is at most half of --ttl".to_owned()));
        }
        Ok(Self {
            options: asking,
            name: args.name.unwrap_or_default(),
            ttl: args.ttl,
            grace,
            wait: args.wait,
            only_try: args.once_only,
            owner: args.owner.unwrap_or_else(default_owner),
            conflict_exit_code: args.conflict_exit_code,
            command_line: args.command_line,
        })
    }

    fn describe_claim(&self) -> String {
        format!("{} '{}'", self.options.kind.singular(), self.name)
    }

    fn acquire_request(&self) -> Request {
        let request = request_for_name(Method::Post, self.options.kind, &self.name, "")
            .with("ttl", format_api_duration(self.ttl))
            .with("owner", &self.owner)
            .flag("enqueue", !self.only_try);
        self.options.query.iter().fold(request, |request, (name, value)| request.with(name, value))
    }

    fn request_for_claim(&self, method: Method, claim: &Claim) -> Request {
        request_for_name(method, self.options.kind, &self.name, &format!("/claims/{}", claim.lease))
    }
}

/// Sleeps until `host_time` reaches `at`.
pub(in crate::cli::commands) async fn sleep_until(at: Duration) {
    tokio::time::sleep(at.saturating_sub(host_time())).await;
}

fn default_owner() -> String {
    format!("{}:{}", host_name(), std::process::id())
}

pub(in crate::cli::commands) fn host_name() -> String {
    let host = std::fs::read_to_string("/proc/sys/kernel/hostname").unwrap_or_default();
    if host.trim().is_empty() { "localhost".to_owned() } else { host.trim().to_owned() }
}

pub(super) async fn hold_claim(session: &mut Session, asking: ClaimOptions, args: HoldArgs) -> Result<(), CliError> {
    let plan = HoldPlan::from_args(asking, args)?;
    session.mode.require_one_of(Mode::WITH_VALUE)?;
    if session.print_if_curl(&plan.acquire_request())? {
        return Ok(());
    }
    let outcome = acquire_and_hold(session, &plan).await;
    if plan.command_line.is_empty() { outcome } else { map_to_wrapper_failure(outcome) }
}

async fn acquire_and_hold(session: &mut Session, plan: &HoldPlan) -> Result<(), CliError> {
    let mut signals = Signals::listen()?;
    loop {
        let mut held = acquire(&session.client, plan, &mut signals).await?;
        let ended = if plan.command_line.is_empty() {
            print_acquired(&mut session.out, session.mode, plan, &held.claim)?;
            hold_without_command(plan, &mut held, &mut signals).await
        } else {
            run_command_while_held(plan, &mut held, &mut signals).await
        };
        match ended {
            Ok(HoldOutcome::Lost) if plan.options.should_reacquire => {
                print_note(&format!("{} was lost; standing again", plan.describe_claim()))
            }
            Ok(HoldOutcome::Lost) => {
                let message = format!("{} was lost", plan.describe_claim());
                return Err(CliError::new(WRAPPER_FAILED, message));
            }
            // Do not release the claim, so that no other client starts before its TTL expires.
            Ok(HoldOutcome::GuardKilled) => {
                let message =
                    format!("the command's guard was killed: it may run on, and {} is lost", plan.describe_claim());
                return Err(CliError::new(WRAPPER_FAILED, message));
            }
            Ok(HoldOutcome::Exited(code)) => {
                release(plan, &held).await;
                return if code == 0 { Ok(()) } else { Err(CliError::SilentExit(code)) };
            }
            Err(error) => {
                release(plan, &held).await;
                return Err(error);
            }
        }
    }
}

fn print_acquired(out: &mut Printer, mode: Mode, plan: &HoldPlan, claim: &Claim) -> Result<(), CliError> {
    let document = serde_json::json!({"name": plan.name, "token": claim.token, "lease": claim.lease});
    match mode {
        Mode::Json | Mode::Ndjson => out.print_json_line(&document)?,
        Mode::Value => out.print_line(claim.token.to_string())?,
        _ => {
            out.print_line(format!("{} is held, token {}, lease {}", plan.describe_claim(), claim.token, claim.lease))?
        }
    }
    out.flush()
}

/// Joins the queue and waits until the claim is held.
async fn acquire<'c>(client: &'c Client, plan: &HoldPlan, signals: &mut Signals) -> Result<ClaimState<'c>, CliError> {
    let began = host_time();
    let claim: Claim = match client.send(&plan.acquire_request()).await {
        Ok(answer) => answer.json()?,
        Err(error) if error.problem().is_some_and(|problem| is_conflict_code(&problem.code)) => {
            return Err(CliError::new(plan.conflict_exit_code, error.to_string()));
        }
        Err(error) => return Err(error.into()),
    };
    let mut held = ClaimState { client, renewed_at: began, next_renewal_at: began + plan.ttl / 3, claim };
    let until = plan.wait.map(|wait| began + wait);
    while held.claim.state != "held" {
        let left = until.map_or(WAIT_STEP, |until| until.saturating_sub(host_time()));
        if left.is_zero() {
            release(plan, &held).await;
            let message = format!("{} was not had within {:?}", plan.describe_claim(), plan.wait.unwrap_or_default());
            return Err(CliError::new(plan.conflict_exit_code, message));
        }
        let step = left.min(WAIT_STEP);
        let request =
            plan.request_for_claim(Method::Get, &held.claim).with("wait", format_api_duration(step)).with_wait(step);
        let answer = tokio::select! {
            answer = held.keep_alive_during(plan, client.send(&request)) => answer,
            signal = signals.next() => {
                release(plan, &held).await;
                return Err(CliError::SilentExit(signal_exit_code(signal)));
            }
        };
        match answer {
            Ok(answer) => held.claim = answer.json()?,
            // The queue survives the loss of a member, so keep retrying until the TTL expires.
            Err(error) if error.kind() == Failed::Unavailable && !held.has_expired(plan) => {
                tokio::time::sleep(plan.ttl / 10).await;
            }
            Err(error) if error.kind() == Failed::Denied => {
                // The owner of a lease may still revoke it. If that fails too, it expires.
                client.send(&Request::new(Method::Delete, format!("/v1/leases/{}", held.claim.lease))).await.ok();
                return Err(error.into());
            }
            Err(error) => return Err(error.into()),
        }
    }
    // The last renewal may be old, and the command needs time to run.
    held.renew(plan).await?;
    Ok(held)
}

fn is_conflict_code(code: &str) -> bool {
    code == "lock-held" || code == "leader-exists"
}

impl ClaimState<'_> {
    fn safe_until(&self, plan: &HoldPlan) -> Duration {
        self.renewed_at + Duration::from_millis(self.claim.ttl_ms).min(plan.ttl)
    }

    /// Returns the time by which a command that depends on the claim must have exited.
    fn command_deadline(&self, plan: &HoldPlan) -> Duration {
        self.safe_until(plan).saturating_sub(KILL_MARGIN)
    }

    fn has_expired(&self, plan: &HoldPlan) -> bool {
        host_time() >= self.safe_until(plan)
    }

    /// Renews the lease for a full TTL.
    async fn renew(&mut self, plan: &HoldPlan) -> Result<(), Error> {
        let sent = host_time();
        let request = Request::new(Method::Post, format!("/v1/leases/{}/keepalive", self.claim.lease));
        let renewal = tokio::time::timeout(plan.ttl / 3, self.client.send(&request)).await;
        self.next_renewal_at = host_time() + plan.ttl / 10;
        match renewal {
            Ok(Ok(_)) => {
                self.renewed_at = sent;
                self.next_renewal_at = sent + plan.ttl / 3;
                Ok(())
            }
            Ok(Err(error)) => Err(error),
            Err(_) => Err(Error::NoAnswer { endpoint: String::new(), message: "a renewal timed out".to_owned() }),
        }
    }

    /// Waits until the next renewal is due and attempts it. Returns false if the lease is gone, which means that the
    /// claim is lost. Cancel safe.
    async fn renew_when_due(&mut self, plan: &HoldPlan) -> bool {
        sleep_until(self.next_renewal_at).await;
        !matches!(self.renew(plan).await, Err(error) if error.kind() == Failed::NotFound)
    }

    /// Keeps renewing, and returns when the claim is lost. Cancel safe.
    async fn renew_until_lost(&mut self, plan: &HoldPlan) {
        while self.renew_when_due(plan).await {}
    }

    /// Awaits `wait` while keeping the lease alive.
    async fn keep_alive_during<T>(
        &mut self,
        plan: &HoldPlan,
        wait: impl Future<Output = Result<T, Error>>,
    ) -> Result<T, Error> {
        tokio::select! {
            answer = wait => answer,
            () = self.renew_until_lost(plan) => {
                Err(Error::Usage(format!("the lease of {} ended while it waited", plan.describe_claim())))
            }
        }
    }
}

/// Holds the claim until a signal arrives or the claim is lost.
async fn hold_without_command(
    plan: &HoldPlan,
    held: &mut ClaimState<'_>,
    signals: &mut Signals,
) -> Result<HoldOutcome, CliError> {
    loop {
        let danger = held.safe_until(plan);
        tokio::select! {
            signal = signals.next() => return Ok(HoldOutcome::Exited(signal_exit_code(signal))),
            () = held.renew_until_lost(plan) => return Ok(HoldOutcome::Lost),
            () = sleep_until(danger) => {}
        }
        if held.has_expired(plan) {
            return Ok(HoldOutcome::Lost);
        }
    }
}

/// Runs the command, and stops it before another client can hold the claim.
async fn run_command_while_held(
    plan: &HoldPlan,
    held: &mut ClaimState<'_>,
    signals: &mut Signals,
) -> Result<HoldOutcome, CliError> {
    // The prefix goes before the name in a `Tenure-Fence`.
    let (prefix, variable) = match plan.options.kind {
        ClaimKind::Lock => ("", "TENURE_LOCK_NAME"),
        ClaimKind::Semaphore => ("sem:", "TENURE_SEMAPHORE_NAME"),
        ClaimKind::Election => ("election:", "TENURE_ELECTION_NAME"),
    };
    let claim = &held.claim;
    let mut environment = vec![
        (variable, plan.name.clone()),
        ("TENURE_FENCING_TOKEN", claim.token.to_string()),
        ("TENURE_LEASE", claim.lease.clone()),
        ("TENURE_FENCE", format!("{prefix}{}={}", crate::client::encode_component(plan.name.as_bytes()), claim.token)),
    ];
    // A fencing token is valid only in its own namespace.
    environment.extend(held.client.namespace().map(|namespace| ("TENURE_NAMESPACE", namespace.to_owned())));
    let command = GuardedCommand::start(&plan.command_line, &environment, plan.grace, held.command_deadline(plan));
    let mut command = command.map_err(|error| CliError::io("start the command", &error))?;
    loop {
        // The deadline advances with each renewal.
        let gone_by = held.command_deadline(plan);
        tokio::select! {
            biased;
            () = sleep_until(gone_by.saturating_sub(plan.grace)) => return wait_for_command_stop(plan, &mut command).await,
            end = command.wait_forwarding_signals(signals) => return end.map(HoldOutcome::from),
            goes_on = held.renew_when_due(plan) => {
                if !goes_on {
                    command.set_deadline(host_time() + plan.grace);
                    return wait_for_command_stop(plan, &mut command).await;
                }
                command.set_deadline(held.command_deadline(plan));
            }
        }
    }
}

/// Waits for the command to exit. Its guard already has the deadline and stops it.
async fn wait_for_command_stop(plan: &HoldPlan, command: &mut GuardedCommand) -> Result<HoldOutcome, CliError> {
    print_note(&format!("{} is lost or in danger: stopping the command", plan.describe_claim()));
    // The command may have just exited on its own.
    command.wait_for_exit().await.map(HoldOutcome::from)
}

/// Releases the claim. If no member can be reached, it expires with its TTL.
async fn release(plan: &HoldPlan, held: &ClaimState<'_>) {
    let request = plan.request_for_claim(Method::Delete, &held.claim);
    match tokio::time::timeout(plan.ttl, held.client.send(&request)).await {
        Ok(Ok(_)) => {}
        Ok(Err(error)) if error.kind() == Failed::NotFound => {}
        Ok(Err(error)) => {
            print_note(&format!("{} could not be given up, it ends with its TTL: {error}", plan.describe_claim()))
        }
        Err(_) => print_note(&format!("{} could not be given up, it ends with its TTL", plan.describe_claim())),
    }
}
