//! etcd's `Maintenance` service. Calls that do not apply to Tenure get a truthful response and have no effect: there is
//! nothing to defragment, and no older version to downgrade to.

use super::convert::header_to_proto;
use super::errors::{BAD_TRANSFEREE, DOWNGRADE_FORMAT, DOWNGRADE_TARGET, NO_DOWNGRADE, etcd_error_to_status};
use super::pb::etcdserverpb as pb;
use super::{GrpcHandler, ResponseStream};
use crate::ETCD_VERSION;
use futures_util::{StreamExt, stream};
use std::time::Duration;
use tenure_model::{KeyRange, RangeOp, Revision};
use tenure_service::MEMORY_FULL;
use tenure_service::RequiredRights;
use tenure_service::{Consistency, Context, ReadOptions, SnapshotStream};
use tonic::{Request, Status};

/// The storage format version, in etcd's numbering.
const STORAGE_VERSION: &str = "3.6.0";
/// The hash of an empty store. It is not 0, which etcd's clients treat as no hash and JSON omits.
const EMPTY_STORE_HASH: u32 = 1;
const HASH_PAGE_KEYS: u64 = 1_000;
const HASH_PAGE_BYTES: u64 = 4 << 20;
/// The timeout for a snapshot. It is long because the state is written to disk before it is streamed.
const SNAPSHOT_TIMEOUT: Duration = Duration::from_secs(60);

impl GrpcHandler {
    pub(super) async fn alarm(&self, request: Request<pb::AlarmRequest>) -> Result<pb::AlarmResponse, Status> {
        use pb::alarm_request::AlarmAction;
        let context = self.unary_context(&request)?;
        let request = request.into_inner();
        let wanted = pb::AlarmType::try_from(request.alarm).map_err(|_| Status::invalid_argument("unknown alarm"))?;
        match AlarmAction::try_from(request.action).map_err(|_| Status::invalid_argument("unknown alarm action"))? {
            AlarmAction::Get => {
                let alarms = self.active_alarms().into_iter().filter(|alarm| {
                    (wanted == pb::AlarmType::None || alarm.alarm == request.alarm)
                        && (request.member_id == 0 || alarm.member_id == request.member_id)
                });
                Ok(pb::AlarmResponse { header: Some(self.current_header()), alarms: alarms.collect() })
            }
            // Alarms reflect the state of the store. They clear only when their cause is gone.
            AlarmAction::Deactivate => {
                let allowed = self.service().auth().authorize(&context.caller, &RequiredRights::for_on_call_role());
                allowed.map_err(|failure| self.audit_failure_to_status(&failure))?;
                Ok(pb::AlarmResponse { header: Some(self.current_header()), alarms: Vec::new() })
            }
            AlarmAction::Activate => Err(Status::unimplemented("etcdserver: alarms cannot be raised manually")),
        }
    }

    pub(super) async fn status(&self, request: Request<pb::StatusRequest>) -> Result<pb::StatusResponse, Status> {
        self.unary_context(&request)?;
        let (status, leader) = (self.service().health().status(), self.service().membership().leader_id());
        let size = |bytes: u64| i64::try_from(bytes).unwrap_or(i64::MAX);
        let mut errors: Vec<String> =
            self.active_alarms().iter().map(|alarm| format!("memberID:{} alarm:NOSPACE ", alarm.member_id)).collect();
        if leader.is_none() {
            errors.push("etcdserver: no leader".to_owned());
        }
        let header = self.current_header();
        Ok(pb::StatusResponse {
            header: Some(header),
            version: ETCD_VERSION.to_owned(),
            // Report the bytes that count against the quota, because clients compare the two. They treat 0 as no
            // answer.
            db_size: size(status.db_bytes_in_use.max(1)),
            leader: leader.unwrap_or_default(),
            raft_index: status.raft_index,
            raft_term: header.raft_term,
            raft_applied_index: status.applied_index,
            errors,
            db_size_in_use: size(status.db_bytes_in_use),
            is_learner: status.learner,
            storage_version: STORAGE_VERSION.to_owned(),
            db_size_quota: size(status.quota_bytes),
            downgrade_info: Some(pb::DowngradeInfo::default()),
        })
    }

    pub(super) async fn defragment(
        &self,
        request: Request<pb::DefragmentRequest>,
    ) -> Result<pb::DefragmentResponse, Status> {
        self.unary_context(&request)?;
        Ok(pb::DefragmentResponse::default())
    }

    pub(super) async fn hash(&self, request: Request<pb::HashRequest>) -> Result<pb::HashResponse, Status> {
        let context = self.unary_context(&request)?;
        let answer = self
            .service()
            .kv()
            .hash_state(&context, None)
            .await
            .map_err(|failure| self.audit_failure_to_status(&failure))?;
        // Use the first 32 bits of the hash.
        let hash = answer.body.hash.get(..8).and_then(|digits| u32::from_str_radix(digits, 16).ok());
        let hash = hash.ok_or_else(|| Status::internal("etcdserver: the hash is invalid"))?;
        Ok(pb::HashResponse { header: Some(header_to_proto(&answer.header)), hash })
    }

    pub(super) async fn hash_kv(&self, request: Request<pb::HashKvRequest>) -> Result<pb::HashKvResponse, Status> {
        let context = self.unary_context(&request)?;
        let revision = request.into_inner().revision.max(0);
        let status = self.service().health().status();
        let hash_revision = if revision == 0 { status.revision } else { revision };
        let hash = self.hash_keys_at_revision(&context, hash_revision).await?;
        let compact_revision = status.compacted_revision;
        Ok(pb::HashKvResponse { header: Some(self.current_header()), hash, compact_revision, hash_revision })
    }

    pub(super) async fn snapshot(
        &self,
        request: Request<pb::SnapshotRequest>,
    ) -> Result<ResponseStream<pb::SnapshotResponse>, Status> {
        let context = Context { timeout: SNAPSHOT_TIMEOUT, ..self.unary_context(&request)? };
        let answer = self
            .service()
            .backup()
            .take_snapshot(&context)
            .await
            .map_err(|failure| self.audit_failure_to_status(&failure))?;
        Ok(stream_snapshot_chunks(answer.body))
    }

    pub(super) async fn move_leader(
        &self,
        request: Request<pb::MoveLeaderRequest>,
    ) -> Result<pb::MoveLeaderResponse, Status> {
        let context = self.unary_context(&request)?;
        let target = request.into_inner().target_id;
        if !self.service().membership().list().iter().any(|member| member.id == target) {
            return Err(etcd_error_to_status(BAD_TRANSFEREE));
        }
        let moved = self.service().membership().transfer_leadership(&context, Some(&format!("{target:x}"))).await;
        let moved = moved.map_err(|failure| self.audit_failure_to_status(&failure))?;
        Ok(pb::MoveLeaderResponse { header: Some(header_to_proto(&moved.header)) })
    }

    pub(super) async fn downgrade(
        &self,
        request: Request<pb::DowngradeRequest>,
    ) -> Result<pb::DowngradeResponse, Status> {
        use pb::downgrade_request::DowngradeAction;
        self.unary_context(&request)?;
        let request = request.into_inner();
        let action = DowngradeAction::try_from(request.action);
        match action.map_err(|_| Status::invalid_argument("etcdserver: unknown downgrade action"))? {
            DowngradeAction::Cancel => Err(etcd_error_to_status(NO_DOWNGRADE)),
            DowngradeAction::Validate | DowngradeAction::Enable => {
                let parts: Vec<&str> = request.version.trim_start_matches('v').split('.').collect();
                let is_version = (2..=3).contains(&parts.len()) && parts.iter().all(|part| part.parse::<u32>().is_ok());
                Err(etcd_error_to_status(if is_version { DOWNGRADE_TARGET } else { DOWNGRADE_FORMAT }))
            }
        }
    }
}

/// Streams a snapshot in chunks. A backup ends with the SHA-256 of everything before it.
fn stream_snapshot_chunks(image: SnapshotStream) -> ResponseStream<pb::SnapshotResponse> {
    let chunks = stream::unfold((image.chunks, image.length), move |(mut chunks, left)| async move {
        let blob = match chunks.recv().await? {
            Ok(blob) => blob,
            Err(fault) => {
                tracing::error!(%fault, "a snapshot could not be read");
                return Some((Err(Status::data_loss("etcdserver: the snapshot could not be read")), (chunks, 0)));
            }
        };
        let remaining_bytes = left.saturating_sub(u64::try_from(blob.len()).unwrap_or(u64::MAX));
        let version = STORAGE_VERSION.to_owned();
        let chunk = pb::SnapshotResponse { header: None, remaining_bytes, blob, version };
        Some((Ok(chunk), (chunks, remaining_bytes)))
    });
    chunks.boxed()
}

impl GrpcHandler {
    fn active_alarms(&self) -> Vec<pb::AlarmMember> {
        let status = self.service().health().status();
        let full = status.alarms.iter().any(|alarm| ["storage-full", MEMORY_FULL].contains(alarm));
        let alarm = pb::AlarmMember { member_id: status.id, alarm: i32::from(pb::AlarmType::Nospace) };
        if full { vec![alarm] } else { Vec::new() }
    }

    /// Hashes the keys as of a revision. The result is the same on every member that has reached that revision.
    async fn hash_keys_at_revision(&self, context: &Context, revision: Revision) -> Result<u32, Status> {
        let read = ReadOptions { consistency: Consistency::Stale { max_staleness: None }, min_revision: None };
        let mut hash = 0;
        let mut op = RangeOp {
            revision,
            limit: HASH_PAGE_KEYS,
            bytes_max: HASH_PAGE_BYTES,
            ..RangeOp::at_latest_revision(KeyRange::all())
        };
        loop {
            let page = self.service().kv().range(context, read, op.clone()).await;
            let page = page.map_err(|failure| self.audit_failure_to_status(&failure))?.body;
            for kv in &page.kvs {
                let length = u64::try_from(kv.key.len()).unwrap_or(u64::MAX);
                hash = crc32c::crc32c_append(hash, &length.to_le_bytes());
                hash = crc32c::crc32c_append(hash, &kv.key);
                for number in [kv.create_revision, kv.mod_revision, kv.version] {
                    hash = crc32c::crc32c_append(hash, &number.to_le_bytes());
                }
                hash = crc32c::crc32c_append(hash, &kv.value);
            }
            let Some(last) = page.kvs.last().filter(|_| page.more) else { return Ok(hash.max(EMPTY_STORE_HASH)) };
            let mut start = last.key.to_vec();
            start.push(0);
            op.range.start = start.into();
        }
    }
}
