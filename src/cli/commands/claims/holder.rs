//! Acquires a claim and holds it while a command runs.
//!
//! Invariants: only this host's clock counts. A claim is safe for one TTL after the last acknowledged renewal was
//! *sent*. If the claim is about to expire, the command gets SIGTERM one grace period before that moment and SIGKILL
//! just before it, so it has exited before another client can hold the claim. Its `guard` enforces this even if this
//! process cannot. Writes that arrive after the whole host was paused must be rejected by fencing. A waiting claim
//! keeps its place in the queue, whichever member is asked.

use crate::cli::args::HoldArgs;
use crate::cli::exit::{CliError, WRAPPER_FAILED, code_of};
use crate::cli::guard::{End, Guarded, told_apart};
use crate::cli::output::{Mode, Out};
use crate::cli::session::{Session, note};
use crate::cli::signals::{Signals, exit_code};
use crate::client::{Client, Error, Kind as Failed, Method, Request, duration_text};
use crate::env::host_time;
use serde::Deserialize;
use std::ffi::OsString;
use std::time::Duration;

/// Maximum wait of a single request. The claim keeps its place in the queue between requests.
const WAIT_STEP: Duration = Duration::from_secs(60);
const GRACE: Duration = Duration::from_secs(5);
/// Time reserved for killing the command before another client may hold the claim.
const MARGIN: Duration = Duration::from_millis(100);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    Lock,
    Semaphore,
    Election,
}

impl Kind {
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

pub(super) fn on_name(method: Method, kind: Kind, name: &str, rest: &str) -> Request {
    Request::on_name(method, &format!("/v1/{}", kind.plural()), name, rest)
}

/// The kind of claim and its query parameters besides name and TTL. With `again`, a lost claim is acquired again.
#[derive(Debug)]
pub(super) struct Asking {
    pub(super) kind: Kind,
    pub(super) query: Vec<(&'static str, String)>,
    pub(super) again: bool,
}

struct Plan {
    asking: Asking,
    name: String,
    ttl: Duration,
    grace: Duration,
    wait: Option<Duration>,
    only_try: bool,
    owner: String,
    conflict: u8,
    words: Vec<OsString>,
}

#[derive(Debug, Clone, Deserialize)]
struct Claim {
    state: String,
    token: i64,
    lease: String,
    ttl_ms: u64,
}

/// A claim and the state of its renewals, which determines how long it is certainly ours.
struct Held<'c> {
    client: &'c Client,
    claim: Claim,
    /// When the last acknowledged renewal was sent, in `host_time`.
    renewed: Duration,
    next: Duration,
}

enum Ended {
    Code(u8),
    Lost,
    /// The guard is gone, and the command may still be running.
    Unguarded,
}

impl From<End> for Ended {
    fn from(end: End) -> Self {
        match end {
            End::Itself(status) => Self::Code(code_of(status)),
            End::Stopped => Self::Lost,
            End::Unguarded => Self::Unguarded,
        }
    }
}

impl Plan {
    fn of(asking: Asking, args: HoldArgs) -> Result<Self, CliError> {
        let grace = args.grace.unwrap_or_else(|| GRACE.min(args.ttl / 3));
        if grace > args.ttl / 2 {
            return Err(CliError::Usage("--grace is at most half of --ttl".to_owned()));
        }
        Ok(Self {
            asking,
            name: args.name.unwrap_or_default(),
            ttl: args.ttl,
            grace,
            wait: args.wait,
            only_try: args.once_only,
            owner: args.owner.unwrap_or_else(default_owner),
            conflict: args.conflict_exit_code,
            words: args.command_line,
        })
    }

    fn what(&self) -> String {
        format!("{} '{}'", self.asking.kind.singular(), self.name)
    }

    fn request(&self) -> Request {
        let request = on_name(Method::Post, self.asking.kind, &self.name, "")
            .with("ttl", duration_text(self.ttl))
            .with("owner", &self.owner)
            .flag("enqueue", !self.only_try);
        self.asking.query.iter().fold(request, |request, (name, value)| request.with(name, value))
    }

    fn on_claim(&self, method: Method, claim: &Claim) -> Request {
        on_name(method, self.asking.kind, &self.name, &format!("/claims/{}", claim.lease))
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

pub(super) async fn hold(session: &mut Session, asking: Asking, args: HoldArgs) -> Result<(), CliError> {
    let plan = Plan::of(asking, args)?;
    session.mode.among(Mode::WITH_VALUE)?;
    if session.prints_curl(&plan.request())? {
        return Ok(());
    }
    let outcome = had_and_held(session, &plan).await;
    if plan.words.is_empty() { outcome } else { told_apart(outcome) }
}

async fn had_and_held(session: &mut Session, plan: &Plan) -> Result<(), CliError> {
    let mut signals = Signals::listen()?;
    loop {
        let mut held = acquire(&session.client, plan, &mut signals).await?;
        let ended = if plan.words.is_empty() {
            tell(&mut session.out, session.mode, plan, &held.claim)?;
            idle(plan, &mut held, &mut signals).await
        } else {
            run(plan, &mut held, &mut signals).await
        };
        match ended {
            Ok(Ended::Lost) if plan.asking.again => note(&format!("{} was lost; standing again", plan.what())),
            Ok(Ended::Lost) => {
                let message = format!("{} was lost", plan.what());
                return Err(CliError::new(WRAPPER_FAILED, message));
            }
            // Do not release the claim, so that no other client starts before its TTL expires.
            Ok(Ended::Unguarded) => {
                let message = format!("the command's guard was killed: it may run on, and {} is lost", plan.what());
                return Err(CliError::new(WRAPPER_FAILED, message));
            }
            Ok(Ended::Code(code)) => {
                release(plan, &held).await;
                return if code == 0 { Ok(()) } else { Err(CliError::Told(code)) };
            }
            Err(error) => {
                release(plan, &held).await;
                return Err(error);
            }
        }
    }
}

fn tell(out: &mut Out, mode: Mode, plan: &Plan, claim: &Claim) -> Result<(), CliError> {
    let document = serde_json::json!({"name": plan.name, "token": claim.token, "lease": claim.lease});
    match mode {
        Mode::Json | Mode::Ndjson => out.json_line(&document)?,
        Mode::Value => out.line(claim.token.to_string())?,
        _ => out.line(format!("{} is held, token {}, lease {}", plan.what(), claim.token, claim.lease))?,
    }
    out.flush()
}

/// Joins the queue and waits until the claim is held.
async fn acquire<'c>(client: &'c Client, plan: &Plan, signals: &mut Signals) -> Result<Held<'c>, CliError> {
    let began = host_time();
    let claim: Claim = match client.send(&plan.request()).await {
        Ok(answer) => answer.json()?,
        Err(error) if error.problem().is_some_and(|problem| is_held(&problem.code)) => {
            return Err(CliError::new(plan.conflict, error.to_string()));
        }
        Err(error) => return Err(error.into()),
    };
    let mut held = Held { client, renewed: began, next: began + plan.ttl / 3, claim };
    let until = plan.wait.map(|wait| began + wait);
    while held.claim.state != "held" {
        let left = until.map_or(WAIT_STEP, |until| until.saturating_sub(host_time()));
        if left.is_zero() {
            release(plan, &held).await;
            let message = format!("{} was not had within {:?}", plan.what(), plan.wait.unwrap_or_default());
            return Err(CliError::new(plan.conflict, message));
        }
        let step = left.min(WAIT_STEP);
        let request = plan.on_claim(Method::Get, &held.claim).with("wait", duration_text(step)).waiting(step);
        let answer = tokio::select! {
            answer = held.while_waiting(plan, client.send(&request)) => answer,
            signal = signals.next() => {
                release(plan, &held).await;
                return Err(CliError::Told(exit_code(signal)));
            }
        };
        match answer {
            Ok(answer) => held.claim = answer.json()?,
            // The queue survives the loss of a member, so keep retrying until the TTL expires.
            Err(error) if error.kind() == Failed::Unavailable && !held.is_over(plan) => {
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

fn is_held(code: &str) -> bool {
    code == "lock-held" || code == "leader-exists"
}

impl Held<'_> {
    fn safe_until(&self, plan: &Plan) -> Duration {
        self.renewed + Duration::from_millis(self.claim.ttl_ms).min(plan.ttl)
    }

    /// Returns the time by which a command that depends on the claim must have exited.
    fn gone_by(&self, plan: &Plan) -> Duration {
        self.safe_until(plan).saturating_sub(MARGIN)
    }

    fn is_over(&self, plan: &Plan) -> bool {
        host_time() >= self.safe_until(plan)
    }

    /// Renews the lease for a full TTL.
    async fn renew(&mut self, plan: &Plan) -> Result<(), Error> {
        let sent = host_time();
        let request = Request::new(Method::Post, format!("/v1/leases/{}/keepalive", self.claim.lease));
        let renewal = tokio::time::timeout(plan.ttl / 3, self.client.send(&request)).await;
        self.next = host_time() + plan.ttl / 10;
        match renewal {
            Ok(Ok(_)) => {
                self.renewed = sent;
                self.next = sent + plan.ttl / 3;
                Ok(())
            }
            Ok(Err(error)) => Err(error),
            Err(_) => Err(Error::NoAnswer { endpoint: String::new(), message: "a renewal timed out".to_owned() }),
        }
    }

    /// Waits until the next renewal is due and attempts it. Returns false if the lease is gone, which means that the
    /// claim is lost. Cancel safe.
    async fn goes_on(&mut self, plan: &Plan) -> bool {
        sleep_until(self.next).await;
        !matches!(self.renew(plan).await, Err(error) if error.kind() == Failed::NotFound)
    }

    /// Keeps renewing, and returns when the claim is lost. Cancel safe.
    async fn lost(&mut self, plan: &Plan) {
        while self.goes_on(plan).await {}
    }

    /// Awaits `wait` while keeping the lease alive.
    async fn while_waiting<T>(
        &mut self,
        plan: &Plan,
        wait: impl Future<Output = Result<T, Error>>,
    ) -> Result<T, Error> {
        tokio::select! {
            answer = wait => answer,
            () = self.lost(plan) => {
                Err(Error::Usage(format!("the lease of {} ended while it waited", plan.what())))
            }
        }
    }
}

/// Holds the claim until a signal arrives or the claim is lost.
async fn idle(plan: &Plan, held: &mut Held<'_>, signals: &mut Signals) -> Result<Ended, CliError> {
    loop {
        let danger = held.safe_until(plan);
        tokio::select! {
            signal = signals.next() => return Ok(Ended::Code(exit_code(signal))),
            () = held.lost(plan) => return Ok(Ended::Lost),
            () = sleep_until(danger) => {}
        }
        if held.is_over(plan) {
            return Ok(Ended::Lost);
        }
    }
}

/// Runs the command, and stops it before another client can hold the claim.
async fn run(plan: &Plan, held: &mut Held<'_>, signals: &mut Signals) -> Result<Ended, CliError> {
    // The prefix goes before the name in a `Tenure-Fence`.
    let (prefix, variable) = match plan.asking.kind {
        Kind::Lock => ("", "TENURE_LOCK_NAME"),
        Kind::Semaphore => ("sem:", "TENURE_SEMAPHORE_NAME"),
        Kind::Election => ("election:", "TENURE_ELECTION_NAME"),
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
    let command = Guarded::start(&plan.words, &environment, plan.grace, held.gone_by(plan));
    let mut command = command.map_err(|error| CliError::io("start the command", &error))?;
    loop {
        // The deadline advances with each renewal.
        let gone_by = held.gone_by(plan);
        tokio::select! {
            biased;
            () = sleep_until(gone_by.saturating_sub(plan.grace)) => return stopped(plan, &mut command).await,
            end = command.attended(signals) => return end.map(Ended::from),
            goes_on = held.goes_on(plan) => {
                if !goes_on {
                    command.must_be_gone_by(host_time() + plan.grace);
                    return stopped(plan, &mut command).await;
                }
                command.must_be_gone_by(held.gone_by(plan));
            }
        }
    }
}

/// Waits for the command to exit. Its guard already has the deadline and stops it.
async fn stopped(plan: &Plan, command: &mut Guarded) -> Result<Ended, CliError> {
    note(&format!("{} is lost or in danger: stopping the command", plan.what()));
    // The command may have just exited on its own.
    command.ended().await.map(Ended::from)
}

/// Releases the claim. If no member can be reached, it expires with its TTL.
async fn release(plan: &Plan, held: &Held<'_>) {
    let request = plan.on_claim(Method::Delete, &held.claim);
    match tokio::time::timeout(plan.ttl, held.client.send(&request)).await {
        Ok(Ok(_)) => {}
        Ok(Err(error)) if error.kind() == Failed::NotFound => {}
        Ok(Err(error)) => note(&format!("{} could not be given up, it ends with its TTL: {error}", plan.what())),
        Err(_) => note(&format!("{} could not be given up, it ends with its TTL", plan.what())),
    }
}
