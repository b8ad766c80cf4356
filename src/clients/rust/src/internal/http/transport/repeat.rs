//! Sends a request that is safe to repeat until some member answers it.
//!
//! A slow attempt is not cancelled. Another one starts beside it, and the first answer wins. So a paused member costs
//! only a short delay, and a cluster that is slow everywhere still gets its time.
//!
//! Invariant: a write is reported as not applied only if no attempt may have applied it.

use super::{Answer, Client, DEADLINE_GRACE, Error, Kind, Request, load_body};
use crate::internal::time::{Instant, add_jitter, sleep_until};
use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tenure_dial::internal::Backoff;

const HEDGE_DELAY: Duration = Duration::from_secs(1);
/// The pause after every endpoint has failed once. It doubles up to the hedge delay.
const ROUND_PAUSE: Duration = Duration::from_millis(50);
/// No endpoint is tried again with less time left. An attempt that the timeout cuts off makes a write's outcome unknown.
const RETRY_TIME_MIN: Duration = Duration::from_millis(100);
/// One endpoint may be a load balancer, so it gets as many attempts at a time as this many members.
const ASSUMED_MEMBERS: usize = 3;

/// How long to keep trying.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Patience {
    /// How long an attempt may take, on top of the request's `wait`, before the next one starts.
    pub(crate) hedge_after: Duration,
    /// When to give up. `None` tries each address once, apart from hedging.
    pub(crate) until: Option<Instant>,
}

impl Patience {
    pub(crate) const ONE_ROUND: Self = Self { hedge_after: HEDGE_DELAY, until: None };

    pub(crate) fn for_timeout(timeout: Duration) -> Self {
        Self { hedge_after: HEDGE_DELAY.min(timeout / 4), until: Some(Instant::now() + timeout) }
    }
}

/// An answer, and when the attempt that got it was sent. A lease's time counts from then.
#[derive(Debug)]
pub(crate) struct TimedAnswer {
    pub(crate) answer: Answer,
    pub(crate) sent: Instant,
}

impl Client {
    /// Makes `send` repeat a read by itself, for a program that reads many keys in a row. Otherwise one hung member
    /// behind a load balancer would make it start over with the first.
    pub fn repeat_reads(&mut self) {
        self.repeats_reads = true;
    }

    /// Keeps trying until the timeout, once a member has served this client.
    pub(super) async fn send_read(&self, request: &Request) -> Result<Answer, Error> {
        let until = self.retries.lock().was_served.then(|| Instant::now() + self.options.timeout + DEADLINE_GRACE);
        Ok(self.send_repeatedly(request, Patience { until, ..Patience::ONE_ROUND }).await?.answer)
    }

    /// Sends a read, or a write that has the same effect however often it arrives.
    pub(crate) async fn send_repeatedly(&self, request: &Request, patience: Patience) -> Result<TimedAnswer, Error> {
        let request = &self.prepare_request(request);
        let body = &load_body(&request.body)?;
        let is_downloading = &AtomicBool::new(false);
        let attempt = |index: usize| async move {
            let sent = Instant::now();
            let outcome = async {
                let stream = self.send_with_current_credentials(self.find_route(index), request, body.clone()).await?;
                // Such reads can be large. On a slow link, a second download would only delay the first.
                is_downloading.store(self.repeats_reads && request.read_only, Ordering::Relaxed);
                Ok::<_, Error>(TimedAnswer {
                    answer: stream.read_whole_body(self.request_timeout(request)).await?,
                    sent,
                })
            };
            (index, outcome.await)
        };
        let first = self.current.load(Ordering::Relaxed);
        let mut running = FuturesUnordered::new();
        let (mut started, mut last_start, mut next_start) = (0, Instant::now(), Instant::now());
        let mut backoff = Backoff::new(ROUND_PAUSE, patience.hedge_after);
        let (mut failure, mut uncertain) = (None, None);
        loop {
            let count = self.count_routes();
            let may_retry = match patience.until {
                Some(until) => next_start + RETRY_TIME_MIN < until,
                None => started < ASSUMED_MEMBERS && !running.is_empty(),
            };
            let may_start = running.len() <= count.max(ASSUMED_MEMBERS) && (started < count || may_retry);
            if !may_start && running.is_empty() && patience.until.is_none() {
                break;
            }
            let (index, outcome) = tokio::select! {
                biased;
                Some(ended) = running.next() => ended,
                () = sleep_until(patience.until.unwrap_or(next_start)), if patience.until.is_some() => break,
                () = sleep_until(next_start), if may_start => {
                    if is_downloading.load(Ordering::Relaxed) && !running.is_empty() {
                        next_start = Instant::now() + patience.hedge_after;
                        continue;
                    }
                    if started >= self.count_routes() && !running.is_empty() {
                        let route = self.find_route(first + started);
                        self.pool.lock().discard_connections(route, last_start);
                    }
                    last_start = Instant::now();
                    running.push(attempt(first + started));
                    started += 1;
                    next_start = last_start + request.wait + patience.hedge_after;
                    continue;
                }
            };
            match outcome {
                Ok(answer) => {
                    self.prefer_route(index);
                    return Ok(answer);
                }
                Err(error) if error.kind() == Kind::OutcomeUnknown => uncertain = Some(error),
                Err(error) if error.can_fail_over(request.read_only) => {
                    failure = Some(error.or_more_informative(failure));
                }
                Err(error) => {
                    self.prefer_route(index + usize::from(error.is_foreign()));
                    if request.read_only || error.is_result_of_write() {
                        return Err(error);
                    }
                    failure = Some(error);
                    break;
                }
            }
            is_downloading.store(false, Ordering::Relaxed);
            next_start = Instant::now();
            if started % self.count_routes() == 0 {
                next_start += add_jitter(backoff.next_pause());
            }
        }
        let endpoint = || self.find_route(first).endpoint.to_string();
        if !request.read_only && !running.is_empty() {
            uncertain.get_or_insert_with(|| Error::Lost { endpoint: endpoint(), message: "timed out".to_owned() });
        }
        let timed_out = || Error::NoAnswer { endpoint: endpoint(), message: "timed out".to_owned() };
        Err(uncertain.or(failure).unwrap_or_else(timed_out))
    }
}
