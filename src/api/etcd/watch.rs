//! etcd's `Watch` service: many watches on one stream.
//!
//! One task reads the requests and drives all watches, so a change that many watches report wakes it only once. The
//! watches send into one bounded queue, which keeps each watch's order.
//!
//! Invariants: `created` comes before a watch's events, and `canceled` after them. Nothing is omitted, and nothing is
//! split unless the client asks for fragments. A progress notification never overtakes the events of a watch that it
//! covers.

mod progress;
mod queue;

use super::audited::ended_with;
use super::convert::{header, key_value, key_value_of, watched};
use super::errors::{NO_LEADER, STOPPED, known, status};
use super::pb::etcdserverpb as pb;
use super::pb::etcdserverpb::watch_create_request::FilterType;
use super::pb::etcdserverpb::watch_request::RequestUnion;
use super::pb::etcdserverpb::watch_server::Watch;
use super::pb::mvccpb;
use super::{Answers, Door, Identity};
use crate::api::credentials::client;
use crate::model::limits::TIMEOUT_ETCD_MS;
use crate::model::limits::WATCHES_PER_STREAM_MAX;
use crate::model::{Caller, EventKind, Failure, Rejection, Revision};
use crate::service::audit::Trail;
use crate::service::{
    Change, Context, Kinds, OnCompacted, WatchGroup, WatchRequest, WatchStart, WatchStep, WatchStream,
};
use futures_util::StreamExt;
use futures_util::future::BoxFuture;
use futures_util::stream::FuturesUnordered;
use progress::{Bell, Told, Watches};
use prost::Message;
use queue::{Out, queue};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::mpsc;
use tokio_util::sync::{CancellationToken, DropGuard};
use tonic::{Code, Request, Response, Status, Streaming};

/// How often to check for a leader, for a client that requires one.
const LEADER_LOOK: Duration = Duration::from_millis(100);
/// The delay before asking a watch again that has not yet reached the revision of a progress request.
const PROGRESS_AGAIN: Duration = Duration::from_millis(2);
/// etcd's id for "no particular watch".
const NO_WATCH: i64 = -1;
const DUPLICATE_ID: &str = "mvcc: duplicate watch ID provided on the WatchStream";
const EMPTY_RANGE: &str = "mvcc: watcher range is empty";
const TOO_MANY: &str = "etcdserver: too many watches on one stream";

#[tonic::async_trait]
impl Watch for Door {
    type WatchStream = Answers<pb::WatchResponse>;

    async fn watch(
        &self,
        request: Request<Streaming<pb::WatchRequest>>,
    ) -> Result<Response<Answers<pb::WatchResponse>>, Status> {
        let needs_leader = self.needs_leader(request.metadata());
        if needs_leader && !self.has_leader() {
            return Err(known(NO_LEADER));
        }
        let caller = Identity::of(&request);
        let trail = request.extensions().get::<Arc<Trail>>().cloned();
        if let Some(trail) = &trail {
            trail.is_told_in_parts();
        }
        let (out, answers) = queue(self.service().stopping().clone());
        let (follow, followed) = mpsc::channel(1);
        // A caller that was refused gets an anonymous group, but never opens a watch in it.
        let group = self.service().watches().open_group(caller.clone().unwrap_or(Caller::Anonymous));
        let group = group.map_err(|failure| self.failed(&failure))?;
        let side = Arc::new(Side { door: self.clone(), group, watches: Watches::default(), out });
        let session = Session { side, caller, address: client(request.extensions()), trail, follow };
        self.state.tasks.spawn("etcd watch stream", serve(session, request.into_inner(), needs_leader, followed));
        Ok(Response::new(answers))
    }
}

/// Runs a watch stream. It observes shutdown itself, so that it can notify the client.
fn serve(
    session: Session,
    requests: Streaming<pb::WatchRequest>,
    needs_leader: bool,
    followed: mpsc::Receiver<Followed>,
) -> BoxFuture<'static, ()> {
    let following = follow_all(followed, Arc::clone(&session.side));
    Box::pin(async move {
        tokio::select! {
            () = session.run(requests, needs_leader) => {}
            () = following => {}
        }
    })
}

/// Drives a stream's watches. Each runs on its own, but changes for those that have caught up with the store are read
/// together.
async fn follow_all(mut new: mpsc::Receiver<Followed>, side: Arc<Side>) {
    let mut watches = FuturesUnordered::new();
    loop {
        tokio::select! {
            biased;
            followed = new.recv() => match followed {
                Some(followed) => watches.push(followed.run()),
                None => return,
            },
            Some(()) = watches.next() => {}
            () = side.group.heard() => if side.read() {
                tokio::task::yield_now().await;
            },
        }
    }
}

/// State that a stream shares with its watches.
struct Side {
    door: Door,
    group: WatchGroup,
    watches: Watches,
    out: Out,
}

impl Side {
    /// Sends changes for the watches that have caught up with the store, and returns true if there are more. If the
    /// queue is full, the watch keeps its changes and waits for room itself.
    fn read(&self) -> bool {
        let at = header_at(&self.door, 0);
        self.group.read(|id, changes| {
            let Some(revision) = changes.last().map(|change| change.events.revision) else { return true };
            self.watches.tell(revision);
            self.out.send_now(changed(pb::ResponseHeader { revision, ..at }, id, changes)).is_none()
        })
    }

    /// Sends the progress notification once every watch has reported. Returns false if the client is gone.
    async fn settle(&self) -> bool {
        while let Some(revision) = self.watches.settled(|| self.group.standing()) {
            if !self.out.send(progress_of(&self.door, NO_WATCH, revision)).await {
                return false;
            }
            self.watches.again(self.door.service().header().revision);
        }
        true
    }
}

/// One watch stream.
struct Session {
    side: Arc<Side>,
    /// The caller, or the reason why every watch on this stream will be refused.
    caller: Result<Caller, Failure>,
    address: Option<IpAddr>,
    /// The stream's audit trail. Each watch is recorded as a part of it.
    trail: Option<Arc<Trail>>,
    follow: mpsc::Sender<Followed>,
}

/// The client has disconnected.
struct Gone;

impl Session {
    async fn run(self, mut requests: Streaming<pb::WatchRequest>, needs_leader: bool) {
        let stopping = self.side.door.service().stopping().clone();
        let leaderless = self.leaderless(needs_leader);
        tokio::pin!(leaderless);
        let mut listening = true;
        loop {
            let request = tokio::select! {
                request = requests.message(), if listening => request,
                () = self.side.out.closed() => return,
                () = &mut leaderless => return self.side.out.say_last(known(NO_LEADER)),
                () = stopping.cancelled() => return self.side.out.say_last(known(STOPPED)),
            };
            let done = match request {
                // The client has stopped sending but is still receiving.
                Ok(None) => {
                    listening = false;
                    Ok(())
                }
                Ok(Some(request)) => self.asked(request).await,
                Err(_) => return,
            };
            if done.is_err() {
                return;
            }
        }
    }

    /// Completes once there has been no leader for three election timeouts. Never completes unless `needed`.
    async fn leaderless(&self, needed: bool) {
        if !needed {
            return std::future::pending().await;
        }
        let most = self.side.door.state.options.etcd.leader_patience;
        let mut missing = Duration::ZERO;
        loop {
            tokio::time::sleep(LEADER_LOOK).await;
            missing = if self.side.door.has_leader() { Duration::ZERO } else { missing + LEADER_LOOK };
            if missing >= most {
                return;
            }
        }
    }

    async fn asked(&self, request: pb::WatchRequest) -> Result<(), Gone> {
        match request.request_union {
            Some(RequestUnion::CreateRequest(create)) => self.create(create).await,
            Some(RequestUnion::CancelRequest(cancel)) => {
                // An unknown watch has already ended, so it gets no response.
                if let Some(ended) = self.side.watches.cancel(cancel.watch_id) {
                    ended.cancelled().await;
                    self.side.watches.forget(cancel.watch_id);
                    self.settle().await?;
                }
                Ok(())
            }
            Some(RequestUnion::ProgressRequest(_)) => {
                self.side.watches.ask(self.side.door.service().header().revision);
                self.settle().await
            }
            None => Ok(()),
        }
    }

    async fn send(&self, answer: pb::WatchResponse) -> Result<(), Gone> {
        if self.side.out.send(answer).await { Ok(()) } else { Err(Gone) }
    }

    async fn settle(&self) -> Result<(), Gone> {
        if self.side.settle().await { Ok(()) } else { Err(Gone) }
    }

    async fn refuse(&self, watch_id: i64, reason: &str) -> Result<(), Gone> {
        let answer = pb::WatchResponse {
            header: Some(header(&self.side.door.service().header())),
            watch_id,
            created: true,
            canceled: true,
            cancel_reason: reason.to_owned(),
            ..pb::WatchResponse::default()
        };
        self.send(answer).await
    }

    async fn create(&self, create: pb::WatchCreateRequest) -> Result<(), Gone> {
        let trail = self.trail.as_ref().map(|trail| Arc::new(trail.part()));
        let told = |code| {
            if let Some(trail) = &trail {
                ended_with(trail, code);
            }
        };
        let caller = match &self.caller {
            Ok(caller) => caller.clone(),
            Err(failure) => {
                if let Some(trail) = &trail {
                    trail.failed(failure);
                }
                told(status(failure).code());
                return self.refuse(NO_WATCH, &reason(failure)).await;
            }
        };
        let context = Context { trail: trail.clone(), ..Context::new(caller, Duration::from_millis(TIMEOUT_ETCD_MS)) };
        let invalid = |why| {
            told(Code::InvalidArgument);
            self.refuse(NO_WATCH, why)
        };
        let asked = create.watch_id;
        let Some(range) = watched(create.key, create.range_end) else {
            return invalid(EMPTY_RANGE).await;
        };
        if self.side.watches.len() >= WATCHES_PER_STREAM_MAX {
            return invalid(TOO_MANY).await;
        }
        let Some(id) = self.side.watches.choose(asked) else {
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
            progress_every: create.progress_notify.then_some(self.side.door.state.options.etcd.progress_every),
            min_revision: None,
        };
        let at = header(&self.side.door.service().header());
        let created = |watch_id| pb::WatchResponse { header: Some(at), watch_id, created: true, ..Default::default() };
        let opened = self.side.door.service().watches().open(&context, request).await;
        if let (Some(trail), Err(failure)) = (&trail, &opened) {
            trail.failed(failure);
        }
        told(opened.as_ref().map_or_else(|failure| status(failure).code(), |_| Code::Ok));
        match opened {
            Ok(mut answer) => {
                answer.body.is_read_from(self.address);
                // A watch that may send fragments has to wait for room between them, so it stays out of the group.
                if !create.fragment {
                    answer.body.join(&self.side.group, id);
                }
                // Register the watch before the client learns of it, so that no progress notification overtakes its
                // events.
                let (bell, ended) = (Arc::new(Bell::default()), CancellationToken::new());
                self.side.watches.add(id, Arc::clone(&bell), ended.clone());
                let begins = if create.start_revision > 0 { at } else { header(&answer.header) };
                self.send(pb::WatchResponse { header: Some(begins), ..created(id) }).await?;
                let followed = Followed {
                    side: Arc::clone(&self.side),
                    id,
                    stream: answer.body,
                    fragment: create.fragment,
                    compacted: self.side.door.service().past().compacted_revision(),
                    notify: create.progress_notify,
                    bell,
                    _ended: ended.drop_guard(),
                };
                self.follow.send(followed).await.map_err(|_| Gone)
            }
            Err(Failure::Rejected(Rejection::Compacted { compacted, .. })) => {
                self.send(created(id)).await?;
                self.send(compacted_away(&self.side.door, id, compacted)).await
            }
            Err(failure) => self.refuse(NO_WATCH, &reason(&failure)).await,
        }
    }
}

/// Formats the reason for cancelling a watch, in the form that etcd's clients match on.
fn reason(failure: &Failure) -> String {
    let status = status(failure);
    format!("rpc error: code = {:?} desc = {}", status.code(), status.message())
}

fn header_at(door: &Door, revision: Revision) -> pb::ResponseHeader {
    let (cluster_id, member_id, raft_term) = door.service().origin();
    pb::ResponseHeader { cluster_id, member_id, revision, raft_term }
}

fn progress_of(door: &Door, watch_id: i64, revision: Revision) -> pb::WatchResponse {
    pb::WatchResponse { header: Some(header_at(door, revision)), watch_id, ..pb::WatchResponse::default() }
}

/// Builds the cancellation of a compacted watch as etcd does: no revision in the header, and no reason other than
/// `compact_revision`.
fn compacted_away(door: &Door, watch_id: i64, compact_revision: Revision) -> pb::WatchResponse {
    pb::WatchResponse {
        header: Some(header_at(door, 0)),
        watch_id,
        canceled: true,
        compact_revision,
        ..pb::WatchResponse::default()
    }
}

/// A running watch.
struct Followed {
    side: Arc<Side>,
    id: i64,
    stream: WatchStream,
    fragment: bool,
    /// The compacted revision when the watch began. Changes up to this revision are sent without previous values.
    compacted: Revision,
    notify: bool,
    bell: Arc<Bell>,
    /// Signals when dropped, so that a cancel request can wait for the watch's last response.
    _ended: DropGuard,
}

impl Followed {
    async fn run(mut self) {
        loop {
            let step = tokio::select! {
                biased;
                () = self.bell.rung() => {
                    if !self.bell.ends() {
                        self.stream.request_progress();
                        continue;
                    }
                    let canceled = pb::WatchResponse {
                        header: Some(header(&self.side.door.service().header())),
                        watch_id: self.id,
                        canceled: true,
                        ..pb::WatchResponse::default()
                    };
                    self.side.out.send(canceled).await;
                    return;
                }
                step = self.stream.next() => step,
            };
            let going_on = match step {
                Some(WatchStep::Changes(changes)) => self.changes(changes).await,
                Some(WatchStep::Progress(revision)) => self.progress(revision).await,
                Some(WatchStep::Failed(failure)) => {
                    if self.failed(failure).await {
                        self.side.watches.forget(self.id);
                        self.side.settle().await;
                    }
                    false
                }
                // These steps occur only with an initial listing, which etcd watches never request.
                Some(WatchStep::Listed(_) | WatchStep::Synced(_) | WatchStep::Reset(_)) => true,
                None => false,
            };
            // If the client was not told that the watch ended, it stays registered, so that no progress notification
            // covers it.
            if !going_on {
                return;
            }
        }
    }

    async fn changes(&mut self, mut changes: Vec<Change>) -> bool {
        let compacted = changes.iter_mut().take_while(|change| change.events.revision <= self.compacted);
        compacted.for_each(|change| change.previous.clear());
        let Some(revision) = changes.last().map(|change| change.events.revision) else { return true };
        self.side.watches.tell(revision);
        let whole = changed(header_at(&self.side.door, revision), self.id, changes);
        let most = self.side.door.state.options.request_bytes_max;
        if !self.fragment || whole.encoded_len() <= most {
            return self.side.out.send(whole).await;
        }
        for part in fragments(whole, most) {
            if !self.side.out.send(part).await {
                return false;
            }
        }
        true
    }

    async fn progress(&mut self, revision: Revision) -> bool {
        match self.side.watches.told(self.id, revision) {
            Told::NotAsked if self.notify => self.side.out.send(progress_of(&self.side.door, self.id, revision)).await,
            Told::NotAsked => true,
            Told::NotYet => {
                tokio::time::sleep(PROGRESS_AGAIN).await;
                self.stream.request_progress();
                true
            }
            Told::Noted => self.side.settle().await,
        }
    }

    async fn failed(&mut self, failure: Failure) -> bool {
        let answer = match failure {
            Failure::Rejected(Rejection::Compacted { compacted, .. }) => {
                compacted_away(&self.side.door, self.id, compacted)
            }
            failure => pb::WatchResponse {
                header: Some(header(&self.side.door.service().header())),
                watch_id: self.id,
                canceled: true,
                cancel_reason: reason(&failure),
                ..pb::WatchResponse::default()
            },
        };
        self.side.out.send(answer).await
    }
}

fn changed(at: pb::ResponseHeader, watch_id: i64, changes: Vec<Change>) -> pb::WatchResponse {
    let mut events = Vec::with_capacity(changes.len());
    changes.into_iter().for_each(|change| push_events(&mut events, change));
    pb::WatchResponse { header: Some(at), watch_id, events, ..pb::WatchResponse::default() }
}

fn push_events(events: &mut Vec<mvccpb::Event>, change: Change) {
    use mvccpb::event::EventType;
    let mut previous = change.previous.into_iter();
    events.extend(change.events.events.iter().map(|event| mvccpb::Event {
        r#type: i32::from(match event.kind {
            EventKind::Put => EventType::Put,
            EventKind::Delete(_) => EventType::Delete,
        }),
        kv: Some(key_value_of(&event.kv)),
        prev_kv: previous.next().flatten().map(key_value),
    }));
}

/// Splits a response into fragments of roughly `bytes_max` at most, each with at least one event. All but the last have
/// `fragment` set.
fn fragments(whole: pb::WatchResponse, bytes_max: usize) -> Vec<pb::WatchResponse> {
    let empty = pb::WatchResponse { events: Vec::new(), ..whole.clone() };
    let mut parts = Vec::new();
    let (mut part, mut bytes) = (empty.clone(), empty.encoded_len());
    for event in whole.events {
        let size = event.encoded_len() + 8;
        if !part.events.is_empty() && bytes + size > bytes_max {
            parts.push(pb::WatchResponse { fragment: true, ..std::mem::replace(&mut part, empty.clone()) });
            bytes = empty.encoded_len();
        }
        bytes += size;
        part.events.push(event);
    }
    parts.push(part);
    parts
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fragments_hold_every_event_once_and_end_with_one_that_says_so() {
        let event = |size: usize| {
            let kv = mvccpb::KeyValue { value: vec![b'x'; size].into(), ..Default::default() };
            mvccpb::Event { kv: Some(kv), ..Default::default() }
        };
        let events: Vec<_> = [10, 900, 50, 50, 2000, 1].map(event).into();
        let whole = pb::WatchResponse { watch_id: 7, events: events.clone(), ..Default::default() };
        let parts = fragments(whole, 1000);
        let flags: Vec<bool> = parts.iter().map(|part| part.fragment).collect();
        assert_eq!(flags, [true, true, true, false]);
        assert!(parts.iter().all(|part| part.watch_id == 7 && !part.events.is_empty()));
        assert_eq!(parts.into_iter().flat_map(|part| part.events).collect::<Vec<_>>(), events);
    }
}
