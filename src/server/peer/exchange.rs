//! Multiplexes many calls over one stream. One HTTP/2 request per call would cost several times as much: headers and
//! trailers in both directions, and a task on the server.
//!
//! Invariants: responses are matched to calls by number, in any order; a caller never holds anything that another
//! caller waits for, whether or not it is polled; a call that is cancelled before it is sent is never sent; a call that
//! fails as unreachable was not sent; a call that was sent occupies the server no longer than its timeout, and may be
//! executed there even though it was cancelled here.

use super::codec::{Call, CallResponse};
use bytes::Bytes;
use futures_util::{Stream, StreamExt, stream};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;
use tenure_raft::TransportError;
use tokio::sync::{Notify, oneshot};
use tokio_util::sync::{CancellationToken, DropGuard};
use tonic::Status;

const CONNECTION_ENDED: &str = "the connection has ended";

type Outcome = Result<Bytes, TransportError>;

#[derive(Debug)]
struct Pending {
    /// The call, or `None` once it has been sent.
    call: Option<Call>,
    outcome: oneshot::Sender<Outcome>,
}

#[derive(Debug, Default)]
struct Calls {
    /// The number of the newest call.
    last_number: u64,
    /// All calls up to this number have been sent or cancelled.
    sent_up_to: u64,
    pending: BTreeMap<u64, Pending>,
    ended: bool,
}

#[derive(Debug, Default)]
struct Shared {
    calls: Mutex<Calls>,
    /// Notified when there is a call to send, or when the exchange has ended.
    wake_sender: Notify,
}

impl Calls {
    fn add(&mut self, request: Bytes, within: Duration, outcome: oneshot::Sender<Outcome>) -> Option<u64> {
        if self.ended {
            return None;
        }
        self.last_number += 1;
        let call = Call { number: self.last_number, timeout: within, request };
        self.pending.insert(self.last_number, Pending { call: Some(call), outcome });
        Some(self.last_number)
    }

    fn next_to_send(&mut self) -> Option<Call> {
        let (number, pending) = self.pending.range_mut(self.sent_up_to + 1..).next()?;
        self.sent_up_to = *number;
        pending.call.take()
    }

    fn deliver_response(&mut self, CallResponse { number, outcome }: CallResponse) {
        // A cancelled call is no longer in the map, so its response is dropped.
        if let Some(pending) = self.pending.remove(&number) {
            drop(pending.outcome.send(outcome.map_err(TransportError::Failed)));
        }
    }
}

impl Pending {
    fn to_transport_error(&self, why: String) -> TransportError {
        match self.call {
            Some(_) => TransportError::Unreachable(why),
            None => TransportError::Failed(why),
        }
    }
}

impl Shared {
    fn fail_all_calls(&self, why: &str) {
        let pending = {
            let mut calls = self.calls.lock();
            calls.ended = true;
            std::mem::take(&mut calls.pending)
        };
        for pending in pending.into_values() {
            let error = pending.to_transport_error(why.to_owned());
            drop(pending.outcome.send(Err(error)));
        }
        self.wake_sender.notify_one();
    }
}

/// The client side of an exchange. Dropping it ends the stream.
#[derive(Debug)]
pub(super) struct Exchange {
    shared: Arc<Shared>,
    _until_dropped: DropGuard,
}

/// Reads the responses of an exchange. Dropping it ends the stream.
pub(super) struct ResponseReader {
    shared: Arc<Shared>,
    closed: CancellationToken,
}

impl Exchange {
    /// Returns the exchange, the stream of calls to send, and the reader of the responses. The stream yields nothing
    /// until `opened` fires. The exchange ends when `stopping` is cancelled.
    pub(super) fn new(
        stopping: &CancellationToken,
        opened: oneshot::Receiver<()>,
    ) -> (Self, impl Stream<Item = Call> + Send + 'static, ResponseReader) {
        let (shared, closed) = (Arc::<Shared>::default(), stopping.child_token());
        let calls = stream::unfold((Arc::clone(&shared), Some(opened)), |(shared, mut opened)| async move {
            if let Some(opened) = opened.take() {
                opened.await.ok()?;
            }
            loop {
                {
                    let mut calls = shared.calls.lock();
                    if calls.ended {
                        return None;
                    }
                    if let Some(call) = calls.next_to_send() {
                        drop(calls);
                        return Some((call, (shared, None)));
                    }
                }
                shared.wake_sender.notified().await;
            }
        });
        let exchange = Self { shared: Arc::clone(&shared), _until_dropped: closed.clone().drop_guard() };
        (exchange, calls, ResponseReader { shared, closed })
    }

    pub(super) fn has_ended(&self) -> bool {
        self.shared.calls.lock().ended
    }

    /// Sends a call and waits for its response. Dropping the future cancels the call.
    ///
    /// # Errors
    /// If the call times out, the stream ends first, or the peer responds with an error.
    pub(super) async fn call(&self, request: Bytes, within: Duration) -> Outcome {
        let (outcome, told) = oneshot::channel();
        let Some(number) = self.shared.calls.lock().add(request, within, outcome) else {
            return Err(TransportError::Unreachable(CONNECTION_ENDED.to_owned()));
        };
        let _given_up = CancelGuard { calls: &self.shared.calls, number };
        self.shared.wake_sender.notify_one();
        match tokio::time::timeout(within, told).await {
            Ok(told) => told.unwrap_or_else(|_| Err(TransportError::Failed(CONNECTION_ENDED.to_owned()))),
            Err(_) => {
                let why = format!("no response within {} ms", within.as_millis());
                let pending = self.shared.calls.lock().pending.remove(&number);
                Err(pending.map_or_else(
                    || TransportError::Failed(why.clone()),
                    |pending| pending.to_transport_error(why.clone()),
                ))
            }
        }
    }
}

/// Removes a pending call when it is dropped.
struct CancelGuard<'a> {
    calls: &'a Mutex<Calls>,
    number: u64,
}

impl Drop for CancelGuard<'_> {
    fn drop(&mut self) {
        self.calls.lock().pending.remove(&self.number);
    }
}

impl ResponseReader {
    /// Runs `work`, or returns `None` if the exchange is dropped or stopped first.
    pub(super) async fn run_until_closed<T>(&self, work: impl Future<Output = T>) -> Option<T> {
        self.closed.run_until_cancelled(work).await
    }

    /// Passes each response to its caller, until the stream ends.
    pub(super) async fn dispatch_responses(
        self,
        answers: impl Stream<Item = Result<CallResponse, Status>>,
        why: impl Fn(&Status) -> String,
    ) {
        let mut answers = pin!(answers.take_until(self.closed.cancelled()));
        while let Some(answer) = answers.next().await {
            match answer {
                Ok(answer) => self.deliver_response(answer),
                Err(status) => return self.fail_all_calls(&why(&status)),
            }
        }
    }

    pub(super) fn deliver_response(&self, response: CallResponse) {
        self.shared.calls.lock().deliver_response(response);
    }

    pub(super) fn fail_all_calls(&self, why: &str) {
        self.shared.fail_all_calls(why);
    }
}

impl Drop for ResponseReader {
    fn drop(&mut self) {
        self.shared.fail_all_calls(CONNECTION_ENDED);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures_util::poll;
    use std::pin::Pin;
    use tokio::sync::mpsc;

    type SentCalls = Pin<Box<dyn Stream<Item = Call> + Send>>;
    type ResponseSender = mpsc::Sender<Result<CallResponse, Status>>;

    /// Creates an exchange for which the test acts as the server.
    fn open_test_exchange() -> (Exchange, SentCalls, ResponseSender, impl Future<Output = ()>) {
        let (open, opened) = oneshot::channel();
        let (exchange, sent, reading) = Exchange::new(&CancellationToken::new(), opened);
        open.send(()).unwrap();
        let (answers, told) = mpsc::channel(8);
        let told = stream::unfold(told, |mut told| async move { Some((told.recv().await?, told)) });
        (exchange, Box::pin(sent), answers, reading.dispatch_responses(told, |status| status.message().to_owned()))
    }

    fn number_to_bytes(number: u64) -> Bytes {
        number.to_string().into()
    }

    const LONG: Duration = Duration::from_secs(60);

    #[tokio::test]
    async fn responses_are_matched_to_calls_in_any_order() {
        let (exchange, mut sent, answers, reading) = open_test_exchange();
        let asking = async {
            let calls = (1..=5).map(|number| exchange.call(number_to_bytes(number), LONG));
            let outcomes = futures_util::future::join_all(calls).await;
            drop(exchange);
            outcomes
        };
        let answering = async move {
            let calls: Vec<Call> = sent.by_ref().take(5).collect().await;
            for call in calls.into_iter().rev() {
                let outcome = if call.number == 3 { Err("no".to_owned()) } else { Ok(call.request) };
                answers.send(Ok(CallResponse { number: call.number, outcome })).await.unwrap();
            }
            // The stream of calls ends when the exchange is dropped.
            assert!(sent.next().await.is_none());
        };
        let (outcomes, (), ()) = tokio::join!(asking, answering, reading);
        for (number, outcome) in (1..).zip(outcomes) {
            match outcome {
                Ok(answer) => assert_eq!(answer, number_to_bytes(number)),
                Err(error) => assert_eq!((number, error.to_string()), (3, "no".to_owned())),
            }
        }
    }

    #[tokio::test]
    async fn cancelled_call_is_not_sent_and_leaves_no_state() {
        let (exchange, mut sent, answers, reading) = open_test_exchange();
        let mut reading = pin!(reading);
        let mut given_up = Box::pin(exchange.call(number_to_bytes(1), LONG));
        assert!(poll!(&mut given_up).is_pending());
        drop(given_up);
        let mut kept = Box::pin(exchange.call(number_to_bytes(2), LONG));
        assert!(poll!(&mut kept).is_pending());
        let call = sent.next().await.unwrap();
        assert_eq!((call.number, call.timeout), (2, LONG));
        // Responses to a cancelled call and to an unknown call are ignored.
        for number in [1, 7, 2] {
            answers.send(Ok(CallResponse { number, outcome: Ok(number_to_bytes(number)) })).await.unwrap();
        }
        assert!(poll!(&mut reading).is_pending());
        assert_eq!(kept.await.unwrap(), "2");
        assert!(exchange.shared.calls.lock().pending.is_empty());
    }

    #[tokio::test]
    async fn stream_error_distinguishes_sent_from_unsent_calls() {
        let (exchange, mut sent, answers, reading) = open_test_exchange();
        let (mut first, mut second) =
            (pin!(exchange.call(number_to_bytes(1), LONG)), pin!(exchange.call(number_to_bytes(2), LONG)));
        assert!(poll!(&mut first).is_pending() && poll!(&mut second).is_pending());
        assert_eq!(sent.next().await.unwrap().number, 1);
        answers.send(Err(Status::unavailable("broken pipe"))).await.unwrap();
        reading.await;
        assert!(exchange.has_ended());
        assert!(matches!(first.await, Err(TransportError::Failed(why)) if why == "broken pipe"));
        assert!(matches!(second.await, Err(TransportError::Unreachable(why)) if why == "broken pipe"));
        assert!(matches!(exchange.call(number_to_bytes(3), LONG).await, Err(TransportError::Unreachable(_))));
    }

    #[tokio::test]
    async fn dropping_the_reader_ends_the_exchange() {
        let (exchange, _sent, _answers, reading) = open_test_exchange();
        let mut call = pin!(exchange.call(number_to_bytes(1), LONG));
        assert!(poll!(&mut call).is_pending());
        drop(reading);
        assert!(call.await.is_err() && exchange.has_ended());
    }

    #[tokio::test(start_paused = true)]
    async fn timeout_distinguishes_sent_from_unsent_calls() {
        let (open, opened) = oneshot::channel();
        let (exchange, sent, _reading) = Exchange::new(&CancellationToken::new(), opened);
        let mut sent = pin!(sent);
        assert!(poll!(sent.next()).is_pending());
        let late = exchange.call(number_to_bytes(1), Duration::from_millis(5)).await;
        assert!(matches!(late, Err(TransportError::Unreachable(why)) if why == "no response within 5 ms"));
        let mut second = pin!(exchange.call(number_to_bytes(2), Duration::from_millis(5)));
        assert!(poll!(&mut second).is_pending());
        open.send(()).unwrap();
        assert_eq!(sent.next().await.unwrap().number, 2);
        assert!(matches!(second.await, Err(TransportError::Failed(_))));
    }

    #[tokio::test]
    async fn failed_open_reports_pending_calls_as_unreachable() {
        let (open, opened) = oneshot::channel();
        let (exchange, sent, reading) = Exchange::new(&CancellationToken::new(), opened);
        let mut call = pin!(exchange.call(number_to_bytes(1), LONG));
        assert!(poll!(&mut call).is_pending());
        drop((open, sent));
        reading.fail_all_calls("refused");
        assert!(matches!(call.await, Err(TransportError::Unreachable(why)) if why == "refused"));
    }
}
