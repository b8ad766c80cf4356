//! Locks, semaphores and elections as scopes. A background task owns the claim from before it is sent until it is
//! released, so cancelling a future also withdraws its claim.
//!
//! Invariant: a claim that counts as lost is no longer renewed, but it is released only when its scope ends. The work
//! may still be running until then.

use crate::internal::claim::{AcquireError, Claim, ClaimKind, ClaimPlan, REFUSAL_PAUSE};
use crate::internal::http::{Body, Method};
use crate::internal::time::add_jitter;
use crate::scope::{Deadline, before_expiry, runtime_gone, spawn};
use crate::{Error, Holder, Result, Tenure};
use futures_util::future::BoxFuture;
use serde_json::Value;
use std::ops::Deref;
use std::time::Duration;
use tokio::sync::{mpsc, oneshot};

const DEFAULT_TTL: Duration = Duration::from_secs(15);
/// How long each call may take between the end of a wait and its error.
const GIVE_UP_TIMEOUT: Duration = Duration::from_secs(2);
/// The pause before a candidate stands again.
const CAMPAIGN_PAUSE: Duration = Duration::from_millis(200);

/// Asks the background task to release the claim, and takes its result.
type ReleaseOrder = oneshot::Sender<Result<()>>;

impl Tenure {
    /// Acquires a lock. Waiters get it in the order in which they asked.
    ///
    /// ```
    /// # use std::time::Duration;
    /// # use tenure_client::Error;
    /// # tenure_test_node::run(async |t| {
    /// let lock = t.lock("deploy").owner("ci-42").await?;
    /// match t.lock("deploy").wait(Duration::from_millis(100)).await {
    ///     Err(Error::Held(holder)) => assert_eq!(holder.owner(), Some("ci-42")),
    ///     other => panic!("{other:?}"),
    /// }
    /// drop(lock);
    /// t.lock("deploy").await?.release().await?;
    /// # Ok(()) });
    /// ```
    pub fn lock(&self, name: impl Into<String>) -> LockBuilder {
        LockBuilder::new(self, ClaimKind::Lock, name.into())
    }

    /// Acquires one of the `limit` permits of a semaphore. Everybody must give the same limit.
    ///
    /// ```
    /// # use std::time::Duration;
    /// # tenure_test_node::run(async |t| {
    /// let _one = t.semaphore("builders", 3).await?;
    /// let _two = t.semaphore("builders", 3).permits(2).await?;
    /// let full = t.semaphore("builders", 3).wait(Duration::ZERO).await;
    /// assert!(matches!(full, Err(tenure_client::Error::Held(_))));
    /// # Ok(()) });
    /// ```
    pub fn semaphore(&self, name: impl Into<String>, limit: u64) -> LockBuilder {
        let mut builder = LockBuilder::new(self, ClaimKind::Semaphore, name.into());
        builder.plan.limit = Some(limit);
        builder
    }

    /// Stands in an election. Await the result to lead once, or use [`ElectBuilder::run`] to lead whenever you can.
    ///
    /// ```
    /// # tenure_test_node::run(async |t| {
    /// let me = t.elect("scheduler").value("node-1:9000").await?;
    /// assert_eq!(t.leader("scheduler").await?.as_deref(), Some("node-1:9000"));
    /// me.publish("node-1:9001").await?;
    /// # assert_eq!(t.leader("scheduler").await?.as_deref(), Some("node-1:9001"));
    /// me.resign().await?;
    /// assert_eq!(t.leader("scheduler").await?, None);
    /// # Ok(()) });
    /// ```
    pub fn elect(&self, name: impl Into<String>) -> ElectBuilder {
        ElectBuilder(LockBuilder::new(self, ClaimKind::Election, name.into()))
    }

    /// Returns the value of an election's leader, or `None` if nobody leads.
    pub async fn leader(&self, election: &str) -> Result<Option<String>> {
        let state: Value = self.read(&ClaimKind::Election.request(Method::Get, election, "")).await?.json()?;
        let leader = state.get("leader").filter(|leader| !leader.is_null());
        Ok(leader.map(|leader| leader["value"].as_str().unwrap_or_default().to_owned()))
    }
}

/// The options of a lock or semaphore. Await it to get the [`Lock`]. Dropping that future leaves the queue.
#[derive(Debug, Clone)]
#[must_use = "nothing is acquired until you await it"]
pub struct LockBuilder {
    tenure: Tenure,
    plan: ClaimPlan,
    /// Whether an error that a candidate outlasts is reported as `Unavailable`, which makes it stand again.
    is_campaigning: bool,
}

impl LockBuilder {
    fn new(tenure: &Tenure, kind: ClaimKind, name: String) -> Self {
        let plan = ClaimPlan {
            kind,
            name,
            ttl: DEFAULT_TTL,
            owner: None,
            limit: None,
            permits: None,
            value: None,
            only_try: false,
            wait: None,
        };
        Self { tenure: tenure.clone(), plan, is_campaigning: false }
    }

    /// Waits at most this long, and then fails with [`Error::Held`]. Zero only tries. The default is no limit.
    ///
    /// A wait also ends, with [`Error::Unavailable`], if no member answers for a whole TTL.
    pub fn wait(mut self, wait: Duration) -> Self {
        self.plan.wait = Some(wait);
        self
    }

    /// Sets how long the lock stays held if this process dies or is cut off. The default is 15 seconds, the least 1.
    pub fn ttl(mut self, ttl: Duration) -> Self {
        self.plan.ttl = ttl;
        self
    }

    /// Sets the label that others see for the holder. The default is `HOST:PID`.
    pub fn owner(mut self, owner: impl Into<String>) -> Self {
        self.plan.owner = Some(owner.into());
        self
    }

    /// Takes this many permits of a semaphore instead of one.
    pub fn permits(mut self, permits: u64) -> Self {
        self.plan.permits = Some(permits);
        self
    }
}

impl IntoFuture for LockBuilder {
    type Output = Result<Lock>;
    type IntoFuture = BoxFuture<'static, Self::Output>;

    fn into_future(self) -> Self::IntoFuture {
        Box::pin(async move {
            let claim = Claim::new(self.tenure.http.clone(), self.plan)?;
            let (acquired, outcome) = oneshot::channel();
            spawn(keep_claim(self.tenure, claim, self.is_campaigning, acquired));
            outcome.await.map_err(runtime_gone)?
        })
    }
}

/// The background task: acquires the claim, renews it while its `Lock` exists, and releases it.
async fn keep_claim(
    tenure: Tenure,
    mut claim: Claim,
    is_campaigning: bool,
    mut acquired: oneshot::Sender<Result<Lock>>,
) {
    let timeout = Some(tenure.timeout);
    let outcome = tokio::select! {
        outcome = Box::pin(claim.acquire(timeout)) => outcome,
        () = acquired.closed() => Err(AcquireError::TimedOut),
    };
    match outcome {
        Ok(()) => {}
        Err(AcquireError::TimedOut) => {
            // Leave the queue first, because the program may exit as soon as it has the error.
            let left = tokio::time::timeout(GIVE_UP_TIMEOUT, claim.release(timeout)).await;
            if !acquired.is_closed() {
                acquired.send(Err(Error::Held(fetch_holder(&tenure, claim.plan()).await))).ok();
            }
            if left.is_err() {
                claim.release(timeout).await.ok();
            }
            return;
        }
        Err(AcquireError::Failed(error)) => {
            let stands_again = is_campaigning && claim.can_stand_again(&error);
            if stands_again && !error.is_transient() {
                tokio::time::sleep(add_jitter(REFUSAL_PAUSE)).await;
            }
            let error = match Error::from(error) {
                error if stands_again => Error::unavailable(error.to_string()),
                // A claim that may exist is withdrawn below, or expires.
                Error::OutcomeUnknown(cause) => Error::Unavailable(cause),
                error => error,
            };
            acquired.send(Err(error)).ok();
            return withdraw_claim(&claim).await;
        }
    }
    let ttl = claim.plan().ttl;
    let deadline = Deadline::new(before_expiry(claim.safe_until(), ttl));
    let (orders, mut ordered) = mpsc::channel::<ReleaseOrder>(1);
    let lock = Lock {
        fenced: tenure.with_fence(claim.fence(), deadline.clone()),
        name: claim.plan().name.clone(),
        lease: claim.lease().to_owned(),
        token: claim.token(),
        deadline: deadline.clone(),
        orders,
    };
    // If nobody waits any more, the lock is dropped here, which releases it below.
    acquired.send(Ok(lock)).ok();
    let renewals = async {
        while claim.renew_when_due().await && deadline.extend(before_expiry(claim.safe_until(), ttl)) {}
        deadline.end();
        std::future::pending().await
    };
    let mut order = tokio::select! {
        order = ordered.recv() => order,
        never = Box::pin(renewals) => never,
    };
    deadline.end();
    while let Some(waiting) = order {
        let released = claim.release(timeout).await.map_err(Error::from);
        let is_released = released.is_ok();
        waiting.send(released).ok();
        // A clone of the lock may ask again.
        order = ordered.recv().await;
        if is_released && order.is_none() {
            return;
        }
    }
    withdraw_claim(&claim).await;
}

/// Waits out an outage if necessary. The claim gets its whole TTL again afterwards, and would keep everybody waiting.
async fn withdraw_claim(claim: &Claim) {
    while claim.release(None).await.is_err_and(|error| error.is_transient()) && claim.has_joined() {
        tokio::time::sleep(add_jitter(CAMPAIGN_PAUSE)).await;
    }
}

/// Describes who holds a claim. The owner is left out if it cannot be read.
async fn fetch_holder(tenure: &Tenure, plan: &ClaimPlan) -> Holder {
    let request = plan.kind.request(Method::Get, &plan.name, "");
    let answer = tokio::time::timeout(GIVE_UP_TIMEOUT, tenure.read(&request)).await.ok().and_then(Result::ok);
    let state: Value = answer.and_then(|answer| answer.json().ok()).unwrap_or_default();
    let owner = ["/holder/owner", "/holders/0/owner", "/leader/owner"].iter().find_map(|path| state.pointer(path));
    let owner = owner.and_then(Value::as_str);
    let by = owner.map(|owner| format!(" by {owner}")).unwrap_or_default();
    let message = format!("{plan} is still held{by} after {:?}", plan.wait.unwrap_or_default());
    Holder { message, owner: owner.map(str::to_owned) }
}

/// A held lock, or permits of a semaphore. It is renewed in the background.
///
/// It has all methods of [`Tenure`], and **every write made through it carries its fence**: the cluster applies the
/// write only if the lock is still held at that moment. Otherwise the result is [`Error::Fenced`].
///
/// Dropping the last clone releases the lock in the background. Before your program exits, call [`Lock::release`], or
/// the lock stays held for its TTL.
#[derive(Debug, Clone)]
#[must_use = "the lock is released when this is dropped"]
pub struct Lock {
    fenced: Tenure,
    name: String,
    lease: String,
    token: i64,
    deadline: Deadline,
    orders: mpsc::Sender<ReleaseOrder>,
}

impl Lock {
    /// Returns the fencing token. Every later holder has a larger one, so other systems can reject an earlier holder.
    #[must_use]
    pub fn token(&self) -> i64 {
        self.token
    }

    /// Whether the lock still counts as held. Once this is false, it stays false.
    #[must_use]
    pub fn is_held(&self) -> bool {
        !self.deadline.has_passed()
    }

    /// Waits until the lock is lost or released.
    pub async fn lost(&self) {
        self.deadline.passed().await;
    }

    /// Runs `work` while the lock is held. If the lock cannot be renewed, `work` is dropped a tenth of the TTL before
    /// anybody else can get it, and the result is [`Error::Fenced`].
    ///
    /// A future can only be dropped at an `.await`. If an operator breaks the lock, the next renewal finds that out,
    /// within a third of the TTL. Fenced writes are safe in both cases. A write that `work` had sent when it was dropped
    /// may have been applied, but only while the lock was held.
    ///
    /// Releasing any clone of the lock also drops `work` with [`Error::Fenced`], even if `work` itself releases it. To
    /// get the result of `work`, release the lock after `run` has returned.
    ///
    /// ```
    /// # use tenure_client::Error;
    /// # tenure_test_node::run(async |t| {
    /// let lock = t.lock("deploy").await?;
    /// assert_eq!(lock.run(async { 6 * 7 }).await?, 42);
    ///
    /// lock.clone().release().await?;
    /// assert!(matches!(lock.run(async { 6 * 7 }).await, Err(Error::Fenced)));
    /// assert!(matches!(lock.put("version", "v3").await, Err(Error::Fenced)));
    /// # lock.release().await?;
    /// # Ok(()) });
    /// ```
    pub async fn run<T>(&self, work: impl IntoFuture<Output = T>) -> Result<T> {
        self.deadline.run(work).await
    }

    /// Releases the lock, also for its clones, and waits until the cluster has done so. A lost lock is not an error.
    pub async fn release(self) -> Result<()> {
        let (order, released) = oneshot::channel();
        self.orders.send(order).await.map_err(runtime_gone)?;
        released.await.map_err(runtime_gone)?
    }
}

impl Deref for Lock {
    type Target = Tenure;

    fn deref(&self) -> &Tenure {
        &self.fenced
    }
}

/// The options of a candidate. Await it to get the [`Leadership`] once it is this candidate's turn.
#[derive(Debug, Clone)]
#[must_use = "the campaign does not start until you await it or call `run`"]
pub struct ElectBuilder(LockBuilder);

impl ElectBuilder {
    /// Sets what others see while this candidate leads, such as its address.
    pub fn value(mut self, value: impl Into<String>) -> Self {
        self.0.plan.value = Some(value.into());
        self
    }

    /// See [`LockBuilder::wait`].
    pub fn wait(self, wait: Duration) -> Self {
        Self(self.0.wait(wait))
    }

    /// See [`LockBuilder::ttl`].
    pub fn ttl(self, ttl: Duration) -> Self {
        Self(self.0.ttl(ttl))
    }

    /// See [`LockBuilder::owner`].
    pub fn owner(self, owner: impl Into<String>) -> Self {
        Self(self.0.owner(owner))
    }

    /// Runs `lead` whenever this candidate leads, until it returns. Then this resigns, and returns its result.
    ///
    /// If the leadership is lost, the future is dropped as by [`Lock::run`], and the candidate stands again. It also
    /// stands again if `lead` returns [`Error::Fenced`], [`Error::Unavailable`] or [`Error::OutcomeUnknown`], and it
    /// waits out every outage. So `lead` must read what it needs, and not assume that its last write has failed.
    ///
    /// **To finish, return from `lead`.** Calling [`Leadership::resign`] inside it counts as a loss: the future is
    /// dropped at that call, the candidate stands again, and `lead` runs again from its start.
    ///
    /// ```
    /// # tenure_test_node::run(async |t| {
    /// t.elect("scheduler").value("node-1:9000").run(|me| async move { me.put("job/owner", "node-1").await }).await?;
    /// # assert_eq!(t.leader("scheduler").await?, None);
    /// # let mut tokens = Vec::new();
    /// # t.elect("scheduler").run(|me| {
    /// #     tokens.push(me.token());
    /// #     let result = if tokens.len() < 2 { Err(tenure_client::Error::Fenced) } else { Ok(()) };
    /// #     async move { result }
    /// # }).await?;
    /// # assert!(tokens[0] < tokens[1]);
    /// # Ok(()) });
    /// ```
    pub async fn run<T, F>(mut self, mut lead: impl FnMut(Leadership) -> F) -> Result<T>
    where
        F: Future<Output = Result<T>>,
    {
        self.0.is_campaigning = true;
        loop {
            // A candidate that was made through a lost lock could never write.
            self.0.tenure.fence_header()?;
            let outcome = match self.clone().await {
                Ok(me) => {
                    let outcome = me.run(lead(me.clone())).await.flatten();
                    // If this fails, it is retried in the background.
                    me.resign().await.ok();
                    outcome
                }
                Err(error) => Err(error),
            };
            match outcome {
                Err(error @ (Error::Fenced | Error::Unavailable(_) | Error::OutcomeUnknown(_))) => {
                    tracing::warn!(election = self.0.plan.name, %error, "standing again");
                    tokio::time::sleep(add_jitter(CAMPAIGN_PAUSE)).await;
                }
                // A call of the leader can meet a new password or a new store before a renewal does.
                Err(Error::Denied(cause) | Error::Other(cause))
                    if self.0.tenure.http.should_retry_refusal(cause.code().unwrap_or_default(), &cause) =>
                {
                    tokio::time::sleep(add_jitter(REFUSAL_PAUSE)).await;
                }
                outcome => return outcome,
            }
        }
    }
}

impl IntoFuture for ElectBuilder {
    type Output = Result<Leadership>;
    type IntoFuture = BoxFuture<'static, Self::Output>;

    fn into_future(self) -> Self::IntoFuture {
        Box::pin(async move { self.0.await.map(Leadership) })
    }
}

/// The leadership of an election. It works as a [`Lock`] does, and its writes carry its fence.
#[derive(Debug, Clone)]
#[must_use = "the leader resigns when this is dropped"]
pub struct Leadership(pub(crate) Lock);

impl Leadership {
    /// Changes the value that others see.
    pub async fn publish(&self, value: &str) -> Result<()> {
        let request = ClaimKind::Election.request(Method::Put, &self.0.name, &format!("/claims/{}", self.0.lease));
        self.write(request.body(Body::Inline(value.to_owned().into()))).await.map(drop)
    }

    /// Lets the next candidate lead. See [`Lock::release`].
    ///
    /// Inside [`ElectBuilder::run`], this makes the candidate stand again. To finish there, return instead.
    pub async fn resign(self) -> Result<()> {
        self.0.release().await
    }
}

impl Deref for Leadership {
    type Target = Lock;

    fn deref(&self) -> &Lock {
        &self.0
    }
}
