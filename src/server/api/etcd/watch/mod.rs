//! etcd's `Watch` service: many watches on one stream.
//!
//! One task reads the requests and drives all watches, so a change that many watches report wakes it only once. The
//! watches send into one bounded queue, which keeps each watch's order.
//!
//! Invariants: `created` comes before a watch's events, and `canceled` after them. Nothing is omitted, and nothing is
//! split unless the client asks for fragments. A progress notification never overtakes the events of a watch that it
//! covers.
//!
//! A member may have tens of thousands of idle streams. So whatever runs only now and then is a boxed future, which takes
//! no room in the stream's own. Watches are boxed too, because a channel allocates 32 slots at a time.

mod codec;
mod handover;
mod progress;
mod queue;
mod running;

use super::audit::end_trail_with_code;
use super::codec::build_response;
use super::codec::handled_requests::HandledRequests;
use super::convert::{header_to_proto, key_value_to_proto, to_watch_range};
use super::errors::{
    NO_LEADER, STOPPED, asks_for_leader, etcd_error_to_status, failure_to_status, to_resumable_status,
    translate_size_error,
};
use super::pb::etcdserverpb as pb;
use super::pb::etcdserverpb::watch_create_request::FilterType;
use super::pb::etcdserverpb::watch_request::RequestUnion;
use super::pb::mvccpb;
use super::{GrpcHandler, Identity};
use crate::access::credentials::{Credentials, client_ip};
use crate::long_request::register_watch_client;
use crate::relay::{Continuation, Progress};
use axum::response::Response;
use codec::SharedResponse;
use futures_util::StreamExt;
use futures_util::future::BoxFuture;
use futures_util::stream::FuturesUnordered;
use http_body_util::StreamBody;
use parking_lot::Mutex;
use progress::{WatchRegistry, WatchSignal};
use queue::{ResponseSender, encode_batches, new_response_queue};
use running::RunningWatch;
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;
use tenure_model::limits::TIMEOUT_ETCD_MS;
use tenure_model::limits::WATCHES_PER_STREAM_MAX;
use tenure_model::{Caller, EventKind, Failure, Rejection, Revision, Why};
use tenure_service::audit::Trail;
use tenure_service::{
    Answer, Change, Context, Kinds, OnCompacted, WatchClient, WatchGroup, WatchRequest, WatchStart, WatchStream,
};
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;
use tonic::{Code, Request, Status, Streaming};

/// How long a slow client gets to read its pending responses after a move.
const HANDOVER_TIMEOUT: Duration = Duration::from_secs(30);
/// How often a new watch looks for memory. It must give up, because the cancellations behind it are not read meanwhile.
const ROOM_ATTEMPTS: u32 = 30;
const ROOM_POLL_INTERVAL: Duration = Duration::from_secs(1);
/// etcd's id for "no particular watch".
const NO_WATCH: i64 = -1;
const DUPLICATE_ID: &str = "mvcc: duplicate watch ID provided on the WatchStream";
const EMPTY_RANGE: &str = "mvcc: watcher range is empty";
const TOO_MANY_WATCHES: &str = "etcdserver: too many watches on one stream";

impl GrpcHandler {
    pub(super) fn watch(&self, request: Request<Streaming<pb::WatchRequest>>) -> Result<Response, Status> {
        let (hangup, client) = register_watch_client(self.service());
        let (out, batches) = new_response_queue();
        self.open_watch_stream(request, out, client)?;
        // Watches have a budget of their own, so the byte budget is not charged.
        let mut response = build_response(StreamBody::new(encode_batches(batches)));
        response.extensions_mut().insert(hangup);
        Ok(response)
    }

    fn open_watch_stream(
        &self,
        request: Request<Streaming<pb::WatchRequest>>,
        out: ResponseSender,
        client: Arc<WatchClient>,
    ) -> Result<(), Status> {
        let needs_leader = asks_for_leader(request.metadata().as_ref());
        if needs_leader && !self.has_leader() {
            return Err(etcd_error_to_status(NO_LEADER));
        }
        let caller = Identity::caller_from_request(&request);
        let trail = request.extensions().get::<Arc<Trail>>().cloned();
        if let Some(trail) = &trail {
            trail.suppress_line();
        }
        let (follow, followed) = mpsc::channel(1);
        // A caller that was refused gets an anonymous group, but never opens a watch in it.
        let group = self.service().watches().open_group(caller.clone().unwrap_or(Caller::Anonymous));
        let group = group.map_err(|failure| self.audit_failure_to_status(&failure))?;
        let side = Arc::new(SharedStreamState {
            handler: self.clone(),
            group,
            watches: WatchRegistry::default(),
            out,
            client,
            needs_leader,
            has_token: matches!(Credentials::from_grpc(request.metadata().as_ref()), Ok(Credentials::Token(_))),
            handled: request.extensions().get().cloned(),
            moved_watches: Mutex::default(),
        });
        let session =
            Session { shared: side, caller, address: client_ip(request.extensions()), trail, new_watches: follow };
        let serving = Box::pin(async move {
            tenure_net::set_low_priority(true);
            serve_watch_stream(session, request, followed).await;
        });
        self.state.tasks.spawn("etcd watch stream", tenure_net::run_in_turns(serving));
        Ok(())
    }
}

/// Runs a watch stream. It observes shutdown itself, so that it can notify the client.
fn serve_watch_stream(
    session: Session,
    request: Request<Streaming<pb::WatchRequest>>,
    followed: mpsc::Receiver<Box<RunningWatch>>,
) -> BoxFuture<'static, ()> {
    let shared = Arc::clone(&session.shared);
    let progress = Continuation::from_request(request.metadata().as_ref(), shared.handler.service()).progress;
    let mut requests = request.into_inner();
    Box::pin(async move {
        let service = shared.handler.service();
        let can_continue = || service.has_moved() && service.can_hand_over();
        let serve = async {
            let mut following = std::pin::pin!(drive_watches(followed, Arc::clone(&shared)));
            let end = {
                // In a set of its own, the session is polled only when it is woken, and not for each event.
                let session = std::pin::pin!(session.run(&mut requests, progress));
                let mut session = FuturesUnordered::from_iter([session]);
                tokio::select! {
                    Some(end) = session.next() => end,
                    () = &mut following => StreamEnd::Closed,
                }
            };
            if matches!(end, StreamEnd::Stopping) {
                following.await;
                let handover = shared.build_handover().filter(|_| can_continue());
                shared.out.send_error(handover.unwrap_or_else(|| etcd_error_to_status(STOPPED))).await;
            }
        };
        let give_up = async {
            service.stopping().cancelled().await;
            if can_continue() {
                let shutdown = shared.handler.state.service.stopping().cancelled();
                Box::pin(tokio::time::timeout(HANDOVER_TIMEOUT, shutdown)).await.ok();
            }
        };
        tokio::select! {
            () = serve => {}
            () = give_up => shared.out.send_final_error(etcd_error_to_status(STOPPED)),
        }
    })
}

/// Drives a stream's watches. Each runs on its own, but changes for those that have caught up with the store are read
/// together. Returns once the session and all watches have ended.
async fn drive_watches(mut new: mpsc::Receiver<Box<RunningWatch>>, side: Arc<SharedStreamState>) {
    let mut watches = FuturesUnordered::new();
    loop {
        tokio::select! {
            biased;
            followed = new.recv() => match followed {
                Some(followed) => watches.push(Box::pin(followed.run())),
                None => return watches.collect().await,
            },
            Some(()) = watches.next() => {}
            () = side.group.wait_for_changes() => if side.send_group_changes() {
                tokio::task::yield_now().await;
            },
        }
    }
}

/// State that a stream shares with its watches.
struct SharedStreamState {
    handler: GrpcHandler,
    group: WatchGroup,
    watches: WatchRegistry,
    out: ResponseSender,
    client: Arc<WatchClient>,
    needs_leader: bool,
    has_token: bool,
    /// `None` in `default`, which never moves.
    handled: Option<HandledRequests>,
    /// For each watch that a move has stopped, the request that continues it.
    moved_watches: Mutex<BTreeMap<i64, pb::WatchCreateRequest>>,
}

impl SharedStreamState {
    fn record_moved_watch(&self, continued: pb::WatchCreateRequest) {
        self.moved_watches.lock().insert(continued.watch_id, continued);
    }

    /// Sends changes for the watches that have caught up with the store, and returns true if there are more. If the
    /// queue or the budget is full, the watch keeps its changes and waits for room itself.
    fn send_group_changes(&self) -> bool {
        let at = header_at_revision(&self.handler, 0);
        let mut last: Option<(Vec<Change>, Arc<pb::WatchResponse>)> = None;
        self.group.deliver_changes(|watch_id, changes| {
            let Some(revision) = changes.last().map(|change| change.events.revision) else { return true };
            let Some(buffer) = self.group.try_take_buffer(&self.client, &changes) else { return false };
            last.take_if(|(known, _)| !are_same_changes(known, &changes));
            let (_, content) = last.get_or_insert_with(|| {
                self.watches.record_sent_revision(revision);
                let content = events_response(pb::ResponseHeader { revision, ..at }, 0, &changes);
                (changes, Arc::new(content))
            });
            self.out.try_send(SharedResponse { watch_id, content: Arc::clone(content) }, Some(buffer)).is_ok()
        })
    }

    /// Ends the stream if the failure will pass, so that the client creates its watches again. Returns whether it did.
    async fn end_if_temporary(&self, failure: &Failure) -> bool {
        let Some(status) = to_resumable_status(failure, self.needs_leader) else { return false };
        self.out.send_error(status).await;
        true
    }

    /// Sends the progress notification once every watch has reported. Returns false if the client is gone.
    async fn send_progress_if_ready(&self) -> bool {
        // A watch that waits for the handover may not be registered, so leave the answer to the new group.
        if !self.moved_watches.lock().is_empty() {
            return true;
        }
        while let Some(revision) = self.watches.try_finish_round(|| self.group.progress_and_watch_ids()) {
            if !self.out.send(progress_response(&self.handler, NO_WATCH, revision)).await {
                return false;
            }
            self.watches.start_queued_round(self.handler.service().header().revision);
        }
        true
    }
}

/// One watch stream.
struct Session {
    shared: Arc<SharedStreamState>,
    /// The caller, or the reason why every watch on this stream will be refused.
    caller: Result<Caller, Failure>,
    address: Option<IpAddr>,
    /// The stream's audit trail. Each watch is recorded as a part of it.
    trail: Option<Arc<Trail>>,
    new_watches: mpsc::Sender<Box<RunningWatch>>,
}

/// Why a session stops reading requests.
#[derive(Debug)]
enum StreamEnd {
    /// The client is gone, or has been sent an error.
    Closed,
    /// The member is shutting down, or the namespace has left it. The current request has had no effect.
    Stopping,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Opening {
    New,
    /// The client already knows the watch and its id.
    AfterMove,
}

impl Session {
    async fn run(self, requests: &mut Streaming<pb::WatchRequest>, progress: Option<Progress>) -> StreamEnd {
        if let Some(Progress::Watches(progress)) = progress
            && let Err(end) = Box::pin(self.take_over(progress)).await
        {
            return end;
        }
        let stopping = self.shared.handler.service().stopping().clone();
        let leaderless = self.wait_for_leader_loss(self.shared.needs_leader);
        tokio::pin!(leaderless);
        let mut listening = true;
        let error = loop {
            let request = tokio::select! {
                request = requests.message(), if listening => request,
                () = self.shared.out.closed() => break None,
                () = &mut leaderless => break Some(etcd_error_to_status(NO_LEADER)),
                () = stopping.cancelled() => return StreamEnd::Stopping,
            };
            match request {
                // The client has stopped sending but is still receiving.
                Ok(None) => listening = false,
                Ok(Some(_)) if !self.shared.moved_watches.lock().is_empty() => return StreamEnd::Stopping,
                Ok(Some(request)) => match Box::pin(self.handle_request(request)).await {
                    Ok(()) => self.shared.handled.iter().for_each(HandledRequests::mark_next_handled),
                    Err(end) => return end,
                },
                Err(status) => break translate_size_error(&status),
            }
        };
        if let Some(status) = error {
            self.shared.out.send_final_error(status);
        }
        StreamEnd::Closed
    }

    /// Completes once there has been no leader for three election timeouts. Never completes unless `needed`.
    async fn wait_for_leader_loss(&self, needed: bool) {
        if !needed {
            return std::future::pending().await;
        }
        let handler = &self.shared.handler;
        handler.service().membership().wait_until_leaderless_for(handler.state.options.etcd.leader_patience).await;
    }

    async fn handle_request(&self, request: pb::WatchRequest) -> Result<(), StreamEnd> {
        match request.request_union {
            Some(RequestUnion::CreateRequest(create)) => self.open_watch(create, Opening::New).await,
            Some(RequestUnion::CancelRequest(cancel)) => {
                // An unknown watch has already ended, so it gets no response.
                if let Some(ended) = self.shared.watches.cancel(cancel.watch_id) {
                    ended.cancelled().await;
                    if self.shared.moved_watches.lock().contains_key(&cancel.watch_id) {
                        return Err(StreamEnd::Stopping);
                    }
                    self.shared.watches.remove(cancel.watch_id);
                    self.send_progress_if_ready().await?;
                }
                Ok(())
            }
            Some(RequestUnion::ProgressRequest(_)) => {
                // Kubernetes asks this until it gets a revision that it has read from any member.
                self.shared.handler.service().watches().catch_up().await;
                self.shared.watches.start_or_queue_round(self.shared.handler.service().header().revision);
                self.send_progress_if_ready().await
            }
            None => Ok(()),
        }
    }

    async fn send(&self, answer: pb::WatchResponse) -> Result<(), StreamEnd> {
        if self.shared.out.send(answer).await { Ok(()) } else { Err(StreamEnd::Closed) }
    }

    async fn send_progress_if_ready(&self) -> Result<(), StreamEnd> {
        if self.shared.send_progress_if_ready().await { Ok(()) } else { Err(StreamEnd::Closed) }
    }

    async fn confirm_watch(&self, watch_id: i64, opening: Opening, at: pb::ResponseHeader) -> Result<(), StreamEnd> {
        if opening == Opening::AfterMove {
            return Ok(());
        }
        self.send(pb::WatchResponse { header: Some(at), watch_id, created: true, ..Default::default() }).await
    }

    async fn reject_watch(&self, watch_id: i64, opening: Opening, reason: &str) -> Result<(), StreamEnd> {
        let answer = pb::WatchResponse {
            header: Some(header_to_proto(&self.shared.handler.service().header())),
            watch_id: if opening == Opening::New { NO_WATCH } else { watch_id },
            created: opening == Opening::New,
            canceled: true,
            cancel_reason: reason.to_owned(),
            ..pb::WatchResponse::default()
        };
        self.send(answer).await
    }

    /// A refusal would end the stream, so a watch first waits for memory while the stream's other watches go on.
    async fn open_when_there_is_room(
        &self,
        context: &Context,
        request: WatchRequest,
    ) -> Result<Answer<WatchStream>, Failure> {
        let (service, mut attempts) = (self.shared.handler.service(), 1);
        loop {
            let opened = service.watches().open(context, request.clone()).await;
            if attempts == ROOM_ATTEMPTS || !matches!(opened, Err(Failure::Unavailable { why: Why::Overloaded, .. })) {
                return opened;
            }
            drop(opened);
            attempts += 1;
            let closed = Box::pin(tokio::time::timeout(ROOM_POLL_INTERVAL, self.shared.out.closed()));
            if closed.await.is_ok() || service.stopping().is_cancelled() {
                return Err(Failure::not_proposed(Why::ShuttingDown));
            }
        }
    }

    async fn open_watch(&self, create: pb::WatchCreateRequest, opening: Opening) -> Result<(), StreamEnd> {
        let trail = self.trail.as_ref().map(|trail| Arc::new(trail.fork_for_stream_request()));
        let told = |code| {
            if let Some(trail) = &trail {
                end_trail_with_code(trail, code);
            }
        };
        let caller = match &self.caller {
            Ok(caller) => caller.clone(),
            Err(failure) => {
                if let Some(trail) = &trail {
                    trail.record_access_denial(failure);
                }
                told(failure_to_status(failure).code());
                return self.reject_watch(create.watch_id, opening, &format_cancel_reason(failure)).await;
            }
        };
        let context = Context { trail: trail.clone(), ..Context::new(caller, Duration::from_millis(TIMEOUT_ETCD_MS)) };
        let invalid = |why| {
            told(Code::InvalidArgument);
            self.reject_watch(create.watch_id, opening, why)
        };
        let Some(range) = to_watch_range(create.key.clone(), create.range_end.clone()) else {
            return invalid(EMPTY_RANGE).await;
        };
        if self.shared.watches.len() >= WATCHES_PER_STREAM_MAX {
            return invalid(TOO_MANY_WATCHES).await;
        }
        let id = match opening {
            Opening::New => self.shared.watches.choose_watch_id(create.watch_id),
            Opening::AfterMove => Some(create.watch_id),
        };
        let Some(id) = id else {
            return invalid(DUPLICATE_ID).await;
        };
        let filtered = |kind: FilterType| create.filters.contains(&i32::from(kind));
        let request = WatchRequest {
            targets: vec![range],
            start: if create.start_revision > 0 { WatchStart::At(create.start_revision) } else { WatchStart::Now },
            initial: false,
            on_compacted: OnCompacted::Fail,
            kinds: Kinds { puts: !filtered(FilterType::Noput), deletes: !filtered(FilterType::Nodelete) },
            prev: create.prev_kv,
            keys_only: false,
            progress_every: create.progress_notify.then_some(self.shared.handler.state.options.etcd.progress_every),
            min_revision: None,
        };
        let at = header_to_proto(&self.shared.handler.service().header());

        let opened = Box::pin(self.open_when_there_is_room(&context, request)).await;
        if let (Some(trail), Err(failure)) = (&trail, &opened) {
            trail.record_access_denial(failure);
        }
        told(opened.as_ref().map_or_else(|failure| failure_to_status(failure).code(), |_| Code::Ok));
        match opened {
            Ok(mut answer) => {
                answer.body.record_client_address(self.address);
                answer.body.set_client(Arc::clone(&self.shared.client));
                // A watch that may send fragments has to wait for room between them, so it stays out of the group.
                if !create.fragment {
                    answer.body.join(&self.shared.group, id);
                }
                // Register the watch before the client learns of it, so that no progress notification overtakes its
                // events.
                let (bell, ended) = (Arc::new(WatchSignal::default()), CancellationToken::new());
                self.shared.watches.add(id, Arc::clone(&bell), ended.clone());
                let begins = if create.start_revision > 0 { at } else { header_to_proto(&answer.header) };
                self.confirm_watch(id, opening, begins).await?;
                let followed = RunningWatch {
                    shared: Arc::clone(&self.shared),
                    id,
                    stream: answer.body,
                    fragment: create.fragment,
                    compacted: self.shared.handler.service().past().compacted_revision(),
                    progress_notify: create.progress_notify,
                    signal: bell,
                    request: self.shared.handled.as_ref().map(|_| Box::new(create.clone())),
                    _ended: ended.drop_guard(),
                };
                self.new_watches.send(Box::new(followed)).await.map_err(|_| StreamEnd::Closed)
            }
            Err(Failure::Rejected(Rejection::Compacted { compacted, .. })) => {
                self.confirm_watch(id, opening, at).await?;
                self.send(compacted_cancel_response(&self.shared.handler, id, compacted)).await
            }
            Err(_) if self.shared.handler.service().has_moved() => Err(StreamEnd::Stopping),
            Err(failure) if self.shared.end_if_temporary(&failure).await => Err(StreamEnd::Closed),
            Err(failure) => self.reject_watch(create.watch_id, opening, &format_cancel_reason(&failure)).await,
        }
    }
}

/// Formats the reason for cancelling a watch, in the form that etcd's clients match on.
fn format_cancel_reason(failure: &Failure) -> String {
    let status = failure_to_status(failure);
    format!("rpc error: code = {:?} desc = {}", status.code(), status.message())
}

fn header_at_revision(door: &GrpcHandler, revision: Revision) -> pb::ResponseHeader {
    let (cluster_id, member_id, raft_term) = door.service().ids_and_term();
    pb::ResponseHeader { cluster_id, member_id, revision, raft_term }
}

fn progress_response(door: &GrpcHandler, watch_id: i64, revision: Revision) -> pb::WatchResponse {
    pb::WatchResponse { header: Some(header_at_revision(door, revision)), watch_id, ..pb::WatchResponse::default() }
}

/// Builds the cancellation of a compacted watch as etcd does: no revision in the header, and no reason other than
/// `compact_revision`.
fn compacted_cancel_response(door: &GrpcHandler, watch_id: i64, compact_revision: Revision) -> pb::WatchResponse {
    pb::WatchResponse {
        header: Some(header_at_revision(door, 0)),
        watch_id,
        canceled: true,
        compact_revision,
        ..pb::WatchResponse::default()
    }
}

/// Whether two watches of one delivery get the same response. Both read previous values from the same view, so
/// comparing their number is enough.
fn are_same_changes(a: &[Change], b: &[Change]) -> bool {
    let is_same = |(a, b): (&Change, &Change)| {
        Arc::ptr_eq(&a.events.events, &b.events.events) && a.previous.len() == b.previous.len()
    };
    a.len() == b.len() && a.iter().zip(b).all(is_same)
}

fn events_response(at: pb::ResponseHeader, watch_id: i64, changes: &[Change]) -> pb::WatchResponse {
    let mut events = Vec::with_capacity(changes.len());
    changes.iter().for_each(|change| push_events(&mut events, change));
    pb::WatchResponse { header: Some(at), watch_id, events, ..pb::WatchResponse::default() }
}

fn push_events(events: &mut Vec<mvccpb::Event>, change: &Change) {
    use mvccpb::event::EventType;
    let mut previous = change.previous.iter();
    events.extend(change.events.events.iter().map(|event| mvccpb::Event {
        r#type: i32::from(match event.kind {
            EventKind::Put => EventType::Put,
            EventKind::Delete(_) => EventType::Delete,
        }),
        kv: Some(key_value_to_proto(&event.kv)),
        prev_kv: previous.next().and_then(Option::as_ref).map(key_value_to_proto),
    }));
}
