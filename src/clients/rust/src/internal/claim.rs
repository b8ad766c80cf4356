//! Acquires, renews and releases one claim on a lock, semaphore or election.
//!
//! Invariants: only this host's clock counts. A claim is safe for one TTL after the last acknowledged renewal was *sent*.
//! A renewal names the claim's token, so a lost claim is never replaced unnoticed. A waiting claim keeps its place in
//! the queue, whichever member is asked. If it expires because this process stood still, it joins the queue again.

use super::host_name;
use super::http::{Client, Error, Kind, Method, Patience, Request, encode_component, format_api_duration, random};
use crate::internal::time::{Instant, add_jitter, sleep_until};
use std::time::Duration;
use tenure_messages::coordination;

/// How long the last request of a wait may be late.
const WAIT_GRACE: Duration = Duration::from_secs(1);
/// The pause after a refusal that may pass.
pub(crate) const REFUSAL_PAUSE: Duration = Duration::from_secs(1);
/// The longest wait of a single request.
const WAIT_STEP_MAX: Duration = Duration::from_secs(60);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ClaimKind {
    Lock,
    Semaphore,
    Election,
}

impl ClaimKind {
    #[must_use]
    pub fn plural(self) -> &'static str {
        match self {
            Self::Lock => "locks",
            Self::Semaphore => "semaphores",
            Self::Election => "elections",
        }
    }

    #[must_use]
    pub fn singular(self) -> &'static str {
        match self {
            Self::Lock => "lock",
            Self::Semaphore => "semaphore",
            Self::Election => "election",
        }
    }

    /// Creates a request for the lock, semaphore or election `name`, with `rest` added to its path.
    #[must_use]
    pub fn request(self, method: Method, name: &str, rest: &str) -> Request {
        Request::for_named_resource(method, &format!("/v1/{}", self.plural()), name, rest)
    }
}

/// What to claim, and how.
#[derive(Debug, Clone)]
pub struct ClaimPlan {
    pub kind: ClaimKind,
    pub name: String,
    pub ttl: Duration,
    /// A label for the holder. The default is `HOST:PID`.
    pub owner: Option<String>,
    /// A semaphore's `limit`, and the `permits` that this claim takes.
    pub limit: Option<u64>,
    pub permits: Option<u64>,
    /// A candidate's value.
    pub value: Option<String>,
    /// Fail if the claim cannot be held at once, without joining the queue. This request is never repeated.
    pub only_try: bool,
    /// How long to wait in the queue. `None` waits without end.
    pub wait: Option<Duration>,
}

impl ClaimPlan {
    /// Returns the one `POST` that creates the claim with a new lease.
    #[must_use]
    pub fn to_post_request(&self) -> Request {
        let request = self.kind.request(Method::Post, &self.name, "").with("ttl", format_api_duration(self.ttl));
        let request = request.with("owner", self.owner()).flag("enqueue", !self.only_try);
        self.add_permits(request).with_optional_param("value", self.value.as_deref())
    }

    fn owner(&self) -> String {
        self.owner.clone().unwrap_or_else(|| format!("{}:{}", host_name(), std::process::id()))
    }

    fn add_permits(&self, request: Request) -> Request {
        request.with_optional_param("permits", self.permits).with_optional_param("limit", self.limit)
    }
}

impl std::fmt::Display for ClaimPlan {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} '{}'", self.kind.singular(), self.name)
    }
}

#[derive(Debug)]
pub enum AcquireError {
    /// The wait has run out.
    TimedOut,
    Failed(Error),
}

impl From<Error> for AcquireError {
    fn from(error: Error) -> Self {
        Self::Failed(error)
    }
}

#[derive(Debug)]
pub struct Claim {
    client: Client,
    plan: ClaimPlan,
    /// The id of the claim, which is also that of its lease.
    lease: String,
    has_joined: bool,
    is_held: bool,
    /// Requests carry `once`, so that one which is delayed until after the release does not create the claim again.
    sends_once: bool,
    token: i64,
    safe_until: Instant,
    next_renewal: Instant,
    renewal_error: Option<Error>,
}

impl Claim {
    /// Chooses the claim's id. Nothing is sent yet.
    pub fn new(client: Client, plan: ClaimPlan) -> Result<Self, Error> {
        let (lease, now) = (format!("{:016x}", (random()? >> 1).max(1)), Instant::now());
        Ok(Self {
            client,
            plan,
            lease,
            has_joined: false,
            is_held: false,
            sends_once: true,
            token: 0,
            safe_until: now,
            next_renewal: now,
            renewal_error: None,
        })
    }

    #[must_use]
    pub fn plan(&self) -> &ClaimPlan {
        &self.plan
    }

    #[must_use]
    pub fn lease(&self) -> &str {
        &self.lease
    }

    /// Whether a member has ever accepted the claim.
    #[must_use]
    pub fn has_joined(&self) -> bool {
        self.has_joined
    }

    /// Returns the fencing token of a held claim.
    #[must_use]
    pub fn token(&self) -> i64 {
        self.token
    }

    /// Returns the value of the header `Tenure-Fence` for a held claim.
    #[must_use]
    pub fn fence(&self) -> String {
        let prefix = match self.plan.kind {
            ClaimKind::Lock => "",
            ClaimKind::Semaphore => "sem:",
            ClaimKind::Election => "election:",
        };
        format!("{prefix}{}={}", encode_component(self.plan.name.as_bytes()), self.token)
    }

    /// Returns the moment before which the claim cannot expire.
    pub(crate) fn safe_until(&self) -> Instant {
        self.safe_until
    }

    /// Returns the time until the claim may expire.
    #[must_use]
    pub fn time_left(&self) -> Duration {
        self.safe_until.saturating_duration_since(Instant::now())
    }

    /// Joins the queue and waits until the claim is held. The first call is repeated for `timeout`, or tried once on
    /// each endpoint if there is none. After an error or a cancellation, `release` leaves the queue.
    pub async fn acquire(&mut self, timeout: Option<Duration>) -> Result<(), AcquireError> {
        let until = self.plan.wait.and_then(|wait| Instant::now().checked_add(wait));
        let patience = timeout.map_or(Patience::ONE_ROUND, Patience::for_timeout);
        self.create(patience).await?;
        while !self.is_held {
            let left = until.map_or(WAIT_STEP_MAX, |until| until.saturating_duration_since(Instant::now()));
            if left < Duration::from_millis(1) {
                return Err(AcquireError::TimedOut);
            }
            // A member that is paused during the wait stops renewing, so another must be asked well within the TTL.
            let step = left.min(self.plan.ttl / 3).min(WAIT_STEP_MAX);
            let limit = until.map_or(self.plan.ttl, |_| self.plan.ttl.min(left.saturating_add(WAIT_GRACE)));
            let patience = self.patience_until(Instant::now() + limit);
            match self.put(self.wait_request(step), patience).await {
                Err(error) if error.is_transient() && until.is_some_and(|until| until <= Instant::now()) => {
                    return Err(AcquireError::TimedOut);
                }
                // In a rolling restart, every member may cut the wait short although the cluster serves all along.
                Err(error) if error.is_transient() => {
                    let renewed = self.put(self.wait_request(Duration::ZERO), Patience::ONE_ROUND).await;
                    renewed.map_err(|_| error)?;
                }
                Err(error) if !is_lost(&error) && self.client.should_retry(&error) => {
                    tokio::time::sleep(add_jitter(REFUSAL_PAUSE.min(step / 2))).await;
                }
                waited => waited?,
            }
        }
        // A late answer leaves too little time to use the claim.
        if Instant::now() >= self.next_renewal {
            self.renew(self.patience_until(Instant::now() + self.plan.ttl)).await?;
        }
        Ok(())
    }

    /// Waits until the next renewal is due, and renews the claim. Returns false if it is lost: a member says so, or its
    /// time has run out. Cancel safe.
    pub async fn renew_when_due(&mut self) -> bool {
        loop {
            sleep_until(self.next_renewal.min(self.safe_until)).await;
            if Instant::now() >= self.safe_until {
                return false;
            }
            self.renewal_error = self.renew(self.patience_until(self.safe_until)).await.err();
            match &self.renewal_error {
                None => return true,
                Some(error) if is_lost(error) => return false,
                Some(_) => self.next_renewal = Instant::now() + self.plan.ttl / 10,
            }
        }
    }

    /// Returns why the last renewal has failed, if it has.
    #[must_use]
    pub fn renewal_error(&self) -> Option<&Error> {
        self.renewal_error.as_ref()
    }

    /// Whether a candidate stands again after `acquire` has failed with this error.
    #[must_use]
    pub fn can_stand_again(&self, error: &Error) -> bool {
        ["claim-lost", "claim-not-found", "lease-not-found"].iter().any(|code| error.has_code(code))
            || self.client.should_retry(error)
    }

    /// Leaves the queue, or gives up the held claim. If that fails, the claim expires with its TTL.
    pub async fn release(&self, timeout: Option<Duration>) -> Result<(), Error> {
        let patience = timeout.map_or(Patience::ONE_ROUND, Patience::for_timeout);
        let released = match self.client.send_repeatedly(&self.request(Method::Delete), patience).await {
            // The owner of a lease may still revoke it.
            Err(error) if error.kind() == Kind::Denied => {
                let revoke = Request::new(Method::Delete, format!("/v1/leases/{}", self.lease));
                self.client.send_repeatedly(&revoke, patience).await
            }
            released => released,
        };
        match released {
            Err(error) if error.kind() != Kind::NotFound => Err(error),
            _ => Ok(()),
        }
    }

    async fn renew(&mut self, patience: Patience) -> Result<(), Error> {
        // It has no `value`, which would undo one that was published since.
        self.put(self.put_request().with("token", self.token.to_string()), patience).await
    }

    async fn create(&mut self, patience: Patience) -> Result<(), Error> {
        if self.plan.only_try {
            return self.create_by_post().await;
        }
        match self.put(self.wait_request(Duration::ZERO), patience).await {
            Err(Error::NoAnswer { endpoint, message }) => Err(Error::Lost { endpoint, message }),
            created => created,
        }
    }

    async fn put(&mut self, mut request: Request, patience: Patience) -> Result<(), Error> {
        // As with a read, only the last answer counts, whatever became of earlier attempts.
        request.read_only = true;
        let timed = match self.client.send_repeatedly(&request, patience).await {
            // The claim has expired while this process stood still.
            Err(error) if error.refuses_parameter("once") => {
                self.sends_once = false;
                self.client.send_repeatedly(&request.without_param("once"), patience).await?
            }
            timed => timed?,
        };
        self.record_status(timed.answer.json()?, timed.sent);
        Ok(())
    }

    /// Tries once, without joining the queue.
    async fn create_by_post(&mut self) -> Result<(), Error> {
        let sent = Instant::now();
        let status = self.client.send(&self.plan.to_post_request()).await?.json()?;
        self.record_status(status, sent);
        Ok(())
    }

    fn record_status(&mut self, status: coordination::Claim, sent: Instant) {
        (self.has_joined, self.is_held) = (true, status.state == "held");
        (self.token, self.lease) = (status.token.unwrap_or(0), status.lease);
        // The member's clock may be faster than ours, but it cannot have renewed in our future.
        let renewed =
            Instant::now().min(sent + Duration::from_millis(status.waited_ms.unwrap_or(0)).min(WAIT_STEP_MAX));
        let ttl = Duration::from_millis(status.ttl_ms).min(self.plan.ttl);
        (self.safe_until, self.next_renewal) = (renewed + ttl, renewed + ttl / 3);
    }

    fn patience_until(&self, until: Instant) -> Patience {
        Patience { hedge_after: Patience::ONE_ROUND.hedge_after.min(self.plan.ttl / 10), until: Some(until) }
    }

    fn request(&self, method: Method) -> Request {
        self.plan.kind.request(method, &self.plan.name, &format!("/claims/{}", self.lease))
    }

    fn put_request(&self) -> Request {
        self.plan.add_permits(self.request(Method::Put).with("ttl", format_api_duration(self.plan.ttl)))
    }

    fn wait_request(&self, wait: Duration) -> Request {
        let request = self.put_request().with("owner", self.plan.owner());
        let request = request.with_optional_param("value", self.plan.value.as_deref());
        request.with("wait", format_api_duration(wait)).with_wait(wait).flag("once", self.sends_once)
    }
}

fn is_lost(error: &Error) -> bool {
    error.kind() == Kind::NotFound || error.has_code("claim-lost")
}
