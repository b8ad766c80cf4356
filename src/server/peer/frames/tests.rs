//! Tests of both ends over in-memory sockets, with simulated time. They must not know how a connection is opened.

use super::frame::{Frame, FrameCodec, StreamEvent};
use super::*;
use crate::codec::{Call, CallResponse};
use crate::exchange::Exchange;
use crate::tests::Echo;
use bytes::{Bytes, BytesMut};
use futures_util::{FutureExt, StreamExt};
use proptest::prelude::*;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;
use tenure_env::TaskSet;
use tenure_model::limits;
use tenure_raft::TransportError;
use tenure_telemetry::peers::PeerMetrics;
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream, duplex};
use tokio::sync::oneshot;
use tokio::time::sleep;
use tokio_util::codec::{Decoder, Encoder};

const SILENCE_MAX: Duration = Duration::from_secs(2);
const LONG: Duration = Duration::from_secs(600);
const SOCKET_BYTES: usize = 1 << 10;

struct Caller {
    calls: Exchange,
    streams: StreamOpener,
}

async fn start_caller(socket: DuplexStream, tasks: &TaskSet) -> Caller {
    let ((open, opened), (report_opener, opener)) = (oneshot::channel(), oneshot::channel());
    let (calls, sent, reading) = Exchange::new(tasks.stopping(), opened);
    open.send(()).unwrap();
    tasks.spawn("caller", async move {
        let metrics = PeerMetrics::default();
        let (opener, running) = run_caller(socket, sent, &reading, SILENCE_MAX, &metrics);
        report_opener.send(opener).unwrap();
        reading.fail_all_calls(&running.await.to_string());
    });
    Caller { calls, streams: opener.await.unwrap() }
}

/// Starts an echoing responder. It admits the caller while the returned flag is set.
fn start_responder(socket: DuplexStream, tasks: &TaskSet) -> Arc<AtomicBool> {
    let is_admitted = Arc::new(AtomicBool::new(true));
    let flag = Arc::clone(&is_admitted);
    tasks.spawn("responder", async move {
        let is_admitted = move || flag.load(Ordering::SeqCst);
        run_responder(socket, Arc::new(Echo::default()), is_admitted, &PeerMetrics::default()).await;
    });
    is_admitted
}

async fn connect() -> (Caller, Arc<AtomicBool>) {
    let ((near, far), tasks) = (duplex(SOCKET_BYTES), TaskSet::new());
    (start_caller(near, &tasks).await, start_responder(far, &tasks))
}

fn endless(item: &'static str) -> futures_util::stream::BoxStream<'static, Bytes> {
    futures_util::stream::repeat(Bytes::from(item)).boxed()
}

#[tokio::test(start_paused = true)]
async fn idle_connection_stays_open() {
    let (caller, _) = connect().await;
    sleep(LONG).await;
    assert_eq!(caller.calls.call("hello".into(), LONG).await.unwrap(), "hello");
}

#[tokio::test(start_paused = true)]
async fn silent_peer_fails_open_calls_and_streams() {
    let (near, _far) = duplex(1 << 20);
    let caller = start_caller(near, &TaskSet::new()).await;
    let mut responses = caller.streams.open(futures_util::stream::pending().boxed()).await.unwrap();
    let call = tokio::time::timeout(2 * SILENCE_MAX, caller.calls.call("hello".into(), LONG)).await.unwrap();
    assert!(matches!(&call, Err(TransportError::Failed(why)) if why.contains("sent nothing")), "{call:?}");
    assert!(matches!(responses.next().await, Some(Err(TransportError::Failed(_)))));
    assert!(matches!(caller.streams.open(endless("a")).await.err(), Some(TransportError::Unreachable(_))));
}

#[tokio::test(start_paused = true)]
async fn frame_that_takes_longer_than_the_silence_limit_arrives() {
    let ((near, near_link), (far, far_link), tasks) = (duplex(SOCKET_BYTES), duplex(SOCKET_BYTES), TaskSet::new());
    let ((near_read, near_write), (far_read, far_write)) = (tokio::io::split(near_link), tokio::io::split(far_link));
    for (mut from, mut to) in [(near_read, far_write), (far_read, near_write)] {
        tasks.spawn("slow link", async move {
            let mut piece = [0; 100];
            while let Ok(length @ 1..) = from.read(&mut piece).await {
                to.write_all(&piece[..length]).await.unwrap();
                sleep(Duration::from_millis(100)).await;
            }
        });
    }
    start_responder(far, &tasks);
    let request = Bytes::from(vec![7; 10_000]);
    assert_eq!(start_caller(near, &tasks).await.calls.call(request.clone(), LONG).await.unwrap(), request);
}

#[tokio::test(start_paused = true)]
async fn stalled_reader_stops_the_requests_and_loses_nothing() {
    let (caller, _) = connect().await;
    let taken = Arc::new(AtomicUsize::new(0));
    let counter = Arc::clone(&taken);
    let item = |number: usize| Bytes::from(format!("{number:>10000}"));
    let requests = futures_util::stream::repeat_with(move || item(counter.fetch_add(1, Ordering::SeqCst)));
    let responses = caller.streams.open(requests.take(200).boxed()).await.unwrap();
    sleep(10 * SILENCE_MAX).await;
    assert!(taken.load(Ordering::SeqCst) < 50, "{taken:?} requests are buffered");
    let responses: Vec<Bytes> = responses.map(Result::unwrap).collect().await;
    assert!(responses.into_iter().eq((0..200).map(item)));
}

#[tokio::test(start_paused = true)]
async fn new_stream_fails_the_old_one_and_gets_none_of_its_responses() {
    let (caller, _) = connect().await;
    let mut old = caller.streams.open(endless("old")).await.unwrap();
    assert_eq!(old.next().await.unwrap().unwrap(), "old");
    let new = caller.streams.open(endless("new").take(3).boxed()).await.unwrap();
    assert_eq!(new.map(Result::unwrap).collect::<Vec<_>>().await, ["new"; 3]);
    assert!(old.collect::<Vec<_>>().await.last().unwrap().is_err());
}

#[tokio::test(start_paused = true)]
async fn caller_that_is_no_longer_admitted_cannot_open_a_stream() {
    let (caller, is_admitted) = connect().await;
    is_admitted.store(false, Ordering::SeqCst);
    assert!(caller.streams.open(endless("append")).await.unwrap().next().await.unwrap().is_err());
    assert!(caller.calls.has_ended());
}

#[tokio::test(start_paused = true)]
async fn more_calls_than_the_limit_wait_for_their_turn() {
    let (caller, _) = connect().await;
    let hanging = (0..2 * limits::PEER_CALLS_MAX).map(|_| caller.calls.call("hang".into(), 5 * SILENCE_MAX));
    let (_, last) = tokio::join!(futures_util::future::join_all(hanging), caller.calls.call("hello".into(), LONG));
    assert_eq!(last.unwrap(), "hello");
}

#[tokio::test(start_paused = true)]
async fn malformed_frames_close_the_connection() {
    for (header, why) in [
        (b"\x7f\xff\xff\xff\x01number 1", "too long"),
        (b"\0\0\0\0\x63number 1", "unknown kind"),
        (b"\0\0\0\0\x01number 1", "without a timeout"),
        (b"\0\0\0\0\x02number 1", "not a request"),
    ] {
        let (mut near, far) = duplex(SOCKET_BYTES);
        near.write_all(header).await.unwrap();
        let metrics = PeerMetrics::default();
        let error = run_responder(far, Arc::new(Echo::default()), || true, &metrics).now_or_never().unwrap();
        assert!(error.to_string().contains(why), "{error}");
    }
}

fn any_frame() -> impl Strategy<Value = Frame> {
    (0..8, any::<u64>(), ".{0,20}").prop_map(|(kind, number, text)| match kind {
        0 => Frame::KeepAlive,
        1 => Frame::Call(Call { number, timeout: Duration::from_millis(!number), request: text.into() }),
        2 => Frame::Response(CallResponse { number, outcome: Ok(text.into()) }),
        3 => Frame::Response(CallResponse { number, outcome: Err(text) }),
        4 => Frame::Open(number),
        5 => Frame::Stream(number, StreamEvent::Item(text.into())),
        6 => Frame::Stream(number, StreamEvent::End),
        _ => Frame::Stream(number, StreamEvent::Error(text)),
    })
}

proptest! {
    #[test]
    fn frames_round_trip_however_they_are_split(frames in prop::collection::vec(any_frame(), 0..8), step in 1..40_usize) {
        let mut encoded = BytesMut::new();
        frames.iter().for_each(|frame| FrameCodec.encode(frame.clone(), &mut encoded).unwrap());
        let (mut buffer, mut decoded) = (BytesMut::new(), Vec::new());
        for piece in encoded.chunks(step) {
            buffer.extend_from_slice(piece);
            decoded.extend(std::iter::from_fn(|| FrameCodec.decode(&mut buffer).unwrap()));
        }
        prop_assert_eq!(decoded, frames);
    }
}
