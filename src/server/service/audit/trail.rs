//! The audit trail of one request. The code that handles the request adds notes to it along the way.

use super::effect::{find_compared_range, is_mutating, may_have_changed};
use super::observations::{self, Recorder};
use super::request_summary::{AuditTarget, Ending};
use super::{AuditedReads, Line, Log};
use bytes::Bytes;
use parking_lot::Mutex;
use serde_json::{Value, json};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;
use tenure_env::host_time;
use tenure_machine::AccountChange;
use tenure_model::auth::rule::Rule;
use tenure_model::log::{AuthCommand, Command, Op, Reply, Txn};
use tenure_model::{Caller, ClaimName, Failure, KeyRange, LeaseId, NamedTokenId, Rejection, Revision, Why};

/// A line lists objects up to this many bytes in total, and only counts the rest.
const TARGET_BYTES_MAX: usize = 64 << 10;
const ACCOUNT_CHANGES_MAX: usize = 256;

/// How the caller authenticated.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum AuthMethod {
    #[default]
    Nobody,
    Password,
    Token,
    Cookie,
    Certificate,
    /// A lease expired, so there is no caller.
    Lease,
    /// The owner of the member's host.
    Host,
}

impl AuthMethod {
    fn name(self) -> &'static str {
        match self {
            Self::Nobody => "nobody",
            Self::Password => "password",
            Self::Token => "token",
            Self::Cookie => "cookie",
            Self::Certificate => "certificate",
            Self::Lease => "lease",
            Self::Host => "host",
        }
    }
}

/// What the API layer knows about a request.
#[derive(Debug, Default)]
pub struct Request<'a> {
    /// `rest`, `grpc` or `gateway`; `member` or `host` for actions that did not come through an API.
    pub api: &'static str,
    pub operation: &'static str,
    pub address: Option<IpAddr>,
    pub request_id: &'a str,
    /// The request administers the store, its users or its members, or is a login. It is audited whatever its outcome.
    pub administers: bool,
    /// The request reveals no stored data to any caller, so it is not audited as a read.
    pub is_public: bool,
}

/// The audit record of one request in flight.
#[derive(Debug)]
pub struct Trail {
    /// `None` if the trail only feeds live statistics.
    log: Option<Arc<Log>>,
    /// The observations that were active when the request arrived.
    recorders: Vec<Arc<Recorder>>,
    /// The arrival time, or zero if no observation was active.
    arrived_at: Duration,
    api: &'static str,
    operation: &'static str,
    address: Option<IpAddr>,
    request_id: String,
    administers: bool,
    is_public: bool,
    notes: Mutex<Notes>,
}

#[derive(Debug, Clone, Default)]
struct Notes {
    auth_method: AuthMethod,
    user: Option<String>,
    /// The namespace that has the user's account.
    user_namespace: Option<String>,
    token_id: Option<NamedTokenId>,
    token_name: Option<String>,
    /// The operation's name that both APIs share.
    action: Option<&'static str>,
    /// The namespace, unless it is the default one.
    namespace: Option<Arc<str>>,
    targets: Vec<AuditTarget>,
    /// Keys that were read. Used only if an observation is active and reads are not audited.
    observed_reads: Vec<AuditTarget>,
    target_bytes: usize,
    omitted_targets: u64,
    /// Audited keys that a transaction has compared. They count against the same size as `targets`.
    compared: Vec<AuditTarget>,
    /// Secret keys whose values were returned. They count against the same size as `targets`.
    secrets: Vec<AuditTarget>,
    /// The API may mask values, so it records the secrets that it returns.
    is_api_recording_secrets: bool,
    /// The lock, semaphore or election that the request is about.
    claim: Option<AuditTarget>,
    /// A change was proposed, whatever its outcome.
    has_proposed_change: bool,
    /// Whether the request has changed anything. `None` if the trail would not hear of a change.
    has_changed: Option<bool>,
    /// The answer was that of an earlier request with the same idempotency key.
    is_replayed: bool,
    /// Clients repeat the request in a loop, so it is a change only if it changes something.
    is_polling: bool,
    refusal: Option<Failure>,
    account_changes: Vec<AccountChange>,
    /// Users or roles were changed by somebody else at the same moment.
    has_raced: bool,
    message: Option<String>,
    /// The request is a dry run.
    is_dry_run: bool,
    /// The operation is one that dashboards poll.
    is_monitoring: bool,
    revision: Option<Revision>,
    /// The response has begun.
    has_ended: bool,
    /// The notes are about what the request did after its response began.
    is_follow_up: bool,
}

impl Trail {
    pub(super) fn new(log: Option<Arc<Log>>, rounds: Vec<Arc<Recorder>>, request: &Request<'_>) -> Self {
        let Request { api, operation, address, request_id, administers, is_public } = *request;
        let (request_id, notes, came) = (request_id.to_owned(), Mutex::default(), now_if_observed(&rounds));
        Self {
            log,
            recorders: rounds,
            arrived_at: came,
            api,
            operation,
            address,
            request_id,
            administers,
            is_public,
            notes,
        }
    }

    /// Returns a trail for one request on a stream, which gets its own line.
    #[must_use]
    pub fn fork_for_stream_request(&self) -> Self {
        Self {
            log: self.log.clone(),
            recorders: self.recorders.clone(),
            arrived_at: now_if_observed(&self.recorders),
            request_id: self.request_id.clone(),
            notes: Mutex::new(self.notes.lock().copy_caller()),
            ..*self
        }
    }

    /// Suppresses this trail's line, because its parts have their own.
    pub fn suppress_line(&self) {
        self.notes.lock().has_ended = true;
    }

    /// Records the authentication method and the claimed user, verified or not.
    pub fn record_auth_method(&self, by: AuthMethod, user: Option<&str>) {
        let mut notes = self.notes.lock();
        notes.auth_method = by;
        notes.user = user.map(str::to_owned).or(notes.user.take());
    }

    /// Records the namespace that the request runs in.
    pub fn record_namespace(&self, namespace: &Arc<str>) {
        self.notes.lock().namespace = Some(Arc::clone(namespace));
    }

    /// Records the authenticated caller.
    pub(crate) fn record_caller(&self, caller: &Caller) {
        if let Some(name) = caller.name() {
            self.notes.lock().user = Some(name.to_owned());
        }
    }

    /// Records the failure if it is an authentication or permission error.
    pub fn record_access_denial(&self, failure: &Failure) {
        if failure.is_access_denied() {
            self.notes.lock().refusal = Some(failure.clone());
        }
    }

    pub(crate) fn record_user_namespace(&self, name: &str) {
        self.notes.lock().user_namespace = Some(name.to_owned());
    }

    pub(crate) fn record_token(&self, id: NamedTokenId, name: Option<String>) {
        let mut notes = self.notes.lock();
        (notes.token_id, notes.token_name) = (Some(id), name);
    }

    pub fn record_message(&self, message: &str) {
        self.notes.lock().message = Some(message.to_owned());
    }

    pub fn record_action(&self, name: &'static str) {
        self.notes.lock().action = Some(name);
    }

    pub fn mark_monitoring(&self) {
        self.notes.lock().is_monitoring = true;
    }

    /// Notes that the operation changes something only through proposals.
    pub fn expect_proposals(&self) {
        self.notes.lock().has_changed.get_or_insert(false);
    }

    pub fn record_claim(&self, ClaimName { kind, name }: &ClaimName) {
        self.notes.lock().claim = Some(AuditTarget::Claims { kind: kind.singular(), name: name.to_string() });
    }

    pub(crate) fn mark_polling(&self) {
        self.notes.lock().is_polling = true;
    }

    /// Notes what a request is about, unless something is noted already. `kind` is a plural, such as `users`.
    pub fn record_target(&self, kind: &str, name: &str) {
        let make = match kind {
            "users" | "guests" => AuditTarget::User,
            "roles" => AuditTarget::Role,
            "tokens" => AuditTarget::Token,
            "members" => AuditTarget::Member,
            "namespaces" => AuditTarget::Namespace,
            _ => return,
        };
        let mut notes = self.notes.lock();
        if notes.targets.is_empty() {
            notes.add_target(make(name.to_owned()));
        }
    }

    pub(crate) fn record_account_changes(&self, changes: Vec<AccountChange>, is_exact: bool) {
        let mut notes = self.notes.lock();
        notes.has_raced |= !is_exact;
        notes.account_changes.extend(changes);
    }

    /// Notes that a proposal whose reply cannot show it has changed nothing. An earlier one may have changed accounts.
    pub(crate) fn record_no_change(&self) {
        let mut notes = self.notes.lock();
        notes.has_changed = Some(!notes.account_changes.is_empty());
    }

    pub(crate) fn record_read(&self, range: &KeyRange) {
        // Record the keys only if the log or an observation needs them.
        if self.log.as_ref().is_some_and(|log| log.options.reads != AuditedReads::None) {
            self.notes.lock().add_target(AuditTarget::from_range(range));
        } else if !self.recorders.is_empty() {
            let mut notes = self.notes.lock();
            if notes.observed_reads.len() < observations::KEYS_PER_REQUEST_MAX {
                notes.observed_reads.push(AuditTarget::from_range(range));
            }
        }
    }

    pub fn is_auditing_secrets(&self) -> bool {
        self.log.is_some() && !self.notes.lock().is_api_recording_secrets
    }

    pub fn leave_secrets_to_api(&self) {
        self.notes.lock().is_api_recording_secrets = true;
    }

    /// Records that secret values are returned. After the response has begun, that gets a line of its own.
    pub fn record_secret_read(&self, range: &KeyRange) {
        let (mut notes, on) = (self.notes.lock(), AuditTarget::from_range(range));
        if notes.has_ended {
            self.write_line(&Notes { is_follow_up: true, secrets: vec![on], ..notes.copy_caller() }, Ending::Done, "");
        } else if notes.secrets.is_empty() || (!notes.secrets.contains(&on) && notes.reserve_room(&on)) {
            notes.secrets.push(on);
        }
    }

    /// Checks that a change can be audited. Call it before making the change.
    ///
    /// # Errors
    /// `Unaudited`: the line could not be written.
    pub(crate) fn ensure_auditable(&self) -> Result<(), Failure> {
        if self.log.as_ref().is_some_and(|log| log.should_reject_changes()) {
            Err(Failure::not_proposed(Why::Unaudited))
        } else {
            Ok(())
        }
    }

    pub(crate) fn add_namespace_target(&self, name: &str) {
        self.notes.lock().add_target(AuditTarget::Namespace(name.to_owned()));
    }

    pub(crate) fn add_member_target(&self, name: &str) {
        self.notes.lock().add_target(AuditTarget::Member(name.to_owned()));
    }

    pub(crate) fn has_ended(&self) -> bool {
        self.notes.lock().has_ended
    }

    /// Records a proposed command, and its reply if there was one. After the response, a change gets a line of its own.
    pub(crate) fn record_proposal(
        &self,
        command: &Command,
        reply: Option<&Reply>,
        revision: Option<Revision>,
        is_replayed: bool,
    ) {
        let mut notes = self.notes.lock();
        let mut later = notes.has_ended.then(|| Notes { is_follow_up: true, ..notes.copy_caller() });
        let noted = later.as_mut().unwrap_or(&mut notes);
        noted.revision = revision.or(noted.revision);
        let succeeded = match reply {
            Some(Reply::Txn(txn)) => Some(txn.succeeded),
            Some(Reply::Outcome { succeeded, .. }) => Some(*succeeded),
            _ => None,
        };
        let has_changed = is_mutating(command) && !is_replayed && reply.is_none_or(may_have_changed);
        noted.has_proposed_change |= is_mutating(command) && (has_changed || !noted.is_polling);
        noted.has_changed = Some(has_changed || noted.has_changed == Some(true));
        noted.is_replayed |= is_replayed;
        noted.add_command_targets(command, succeeded, self.audited_reads());
        drop(notes);
        if let Some(later) = later.filter(|_| has_changed) {
            self.write_line(&later, if reply.is_some() { Ending::Done } else { Ending::Unknown }, "");
        }
    }

    pub fn mark_dry_run(&self) {
        self.notes.lock().is_dry_run = true;
    }

    /// Records a command that was only tried. Its answer can reveal as much as that of a real one.
    pub(crate) fn record_trial(&self, command: &Command) {
        let mut notes = self.notes.lock();
        notes.is_dry_run = true;
        notes.add_command_targets(command, None, self.audited_reads());
    }

    fn audited_reads(&self) -> &AuditedReads {
        self.log.as_ref().map_or(&AuditedReads::None, |log| &log.options.reads)
    }

    pub(super) fn record_lease_expiry(
        &self,
        lease: LeaseId,
        owner: Option<&str>,
        keys: Vec<Bytes>,
        revision: Revision,
    ) {
        let mut notes = self.notes.lock();
        (notes.auth_method, notes.has_proposed_change, notes.revision) = (AuthMethod::Lease, true, Some(revision));
        notes.user = owner.map(str::to_owned);
        notes.add_target(AuditTarget::Lease(lease));
        keys.into_iter().for_each(|key| notes.add_target(AuditTarget::Key(key)));
    }

    /// Ends the trail when the response begins, and writes its line if the request is audited.
    pub fn finish(&self, ending: Ending, status: &str) {
        let mut notes = self.notes.lock();
        if !std::mem::replace(&mut notes.has_ended, true) {
            self.write_line(&notes, ending, status);
            self.report_to_observations(&notes, ending, status);
        }
    }

    /// Adds the request to the active observations.
    fn report_to_observations(&self, notes: &Notes, ending: Ending, status: &str) {
        if self.recorders.is_empty() {
            return;
        }
        let request = observations::FinishedRequest {
            api: self.api,
            operation: self.operation,
            took: host_time().saturating_sub(self.arrived_at),
            ending,
            status,
            user: notes.user.as_deref(),
            address: self.address,
            namespace: notes.namespace.as_deref(),
            writes: notes.has_proposed_change,
            targets: &notes.targets,
            reads: &notes.observed_reads,
        };
        self.recorders.iter().for_each(|round| round.record_request(&request));
    }

    fn write_line(&self, notes: &Notes, ending: Ending, status: &str) {
        let Some(log) = &self.log else { return };
        let ending = if notes.refusal.is_some() { Ending::Refused } else { ending };
        let is_read = self.should_audit_read(&log.options.reads, notes) || !notes.secrets.is_empty();
        let is_told = notes.has_proposed_change || self.administers || ending == Ending::Refused || is_read;
        if !is_told {
            return;
        }
        let mut line = log.start_line();
        if let Some(user) = &notes.user {
            line.add_string_field("user", user);
        }
        line.add_string_field("by", notes.auth_method.name());
        if let Some(address) = &self.address {
            line.add_json_field("address", address);
        }
        line.add_string_field("api", self.api);
        line.add_string_field("operation", self.operation);
        if let Some(namespace) = &notes.namespace {
            line.add_string_field("namespace", namespace);
        }
        if !notes.targets.is_empty() {
            line.add_json_field("on", &notes.targets);
        }
        if !notes.compared.is_empty() {
            line.add_json_field("compared", &notes.compared);
        }
        if !notes.secrets.is_empty() {
            line.add_json_field("secrets", &notes.secrets);
        }
        if let Some(claim) = &notes.claim {
            line.add_json_field("claim", claim);
        }
        if notes.omitted_targets > 0 {
            line.add_json_field("more", &notes.omitted_targets);
        }
        if let Some(revision) = &notes.revision {
            line.add_json_field("revision", revision);
        }
        if let Some(message) = &notes.message {
            line.add_string_field("message", message);
        }
        if notes.is_dry_run {
            line.add_json_field("dry_run", &true);
        }
        if notes.is_follow_up {
            line.add_json_field("follow_up", &true);
        }
        if notes.is_replayed {
            line.add_json_field("replayed", &true);
        }
        if ending == Ending::Done && (notes.is_dry_run || notes.has_changed == Some(false)) {
            line.add_json_field("changed", &false);
        }
        line.add_string_field("result", ending.name());
        for (name, text) in [("status", status), ("request_id", &self.request_id)] {
            if !text.is_empty() {
                line.add_string_field(name, text);
            }
        }
        self.write_access_fields(&mut line, notes);
        log.buffer_line(&line);
        // An open console would soon push everything else out of the recent lines.
        if !notes.is_monitoring || ending != Ending::Done || self.administers {
            log.remember_line(notes.namespace.as_deref(), line);
        }
    }

    /// Adds who exactly the caller was, why it was refused, and how it changed accounts.
    fn write_access_fields(&self, line: &mut Line, notes: &Notes) {
        let token_id = notes.token_id.map(|id| format!("{id:016x}"));
        for (name, text) in
            [("user_namespace", &notes.user_namespace), ("token_id", &token_id), ("token_name", &notes.token_name)]
        {
            text.iter().for_each(|text| line.add_string_field(name, text));
        }
        if let Some(failure) = &notes.refusal {
            let missing = if let Failure::Rejected(Rejection::PermissionDenied(need)) = failure {
                AuditTarget::from_need(need)
            } else {
                None
            };
            let (action, target) = (notes.action.unwrap_or(self.operation), missing.as_ref().or(notes.targets.first()));
            line.add_json_field(
                "refusal",
                &serde_json::json!({"action": action, "target": target, "reason": failure.to_string()}),
            );
        }
        if !notes.account_changes.is_empty() {
            let changes: Vec<_> = notes.account_changes.iter().take(ACCOUNT_CHANGES_MAX).map(describe_change).collect();
            line.add_json_field("changes", &changes);
            if notes.has_raced || changes.len() < notes.account_changes.len() {
                line.add_json_field("changes_inexact", &true);
            }
        }
    }

    fn should_audit_read(&self, reads: &AuditedReads, notes: &Notes) -> bool {
        match reads {
            AuditedReads::None => false,
            AuditedReads::All => !self.is_public,
            AuditedReads::Below(prefixes) => {
                notes.omitted_targets > 0
                    || !notes.compared.is_empty()
                    || notes.targets.iter().any(|on| prefixes.iter().any(|prefix| on.overlaps(prefix)))
            }
        }
    }
}

/// Reads the clock only if an observation is active, since nothing else needs the time.
fn now_if_observed(rounds: &[Arc<Recorder>]) -> Duration {
    if rounds.is_empty() { Duration::ZERO } else { host_time() }
}

/// Ends the trail with an unknown outcome if the client left before the response. Any work in flight has ended by then.
impl Drop for Trail {
    fn drop(&mut self) {
        self.finish(Ending::Unknown, "");
    }
}

impl Notes {
    /// Returns fresh notes about the same caller.
    fn copy_caller(&self) -> Self {
        let Self { auth_method: by, user, user_namespace, token_id, token_name, action, namespace, claim, .. } =
            self.clone();
        Self {
            auth_method: by,
            user,
            user_namespace,
            token_id,
            token_name,
            action,
            namespace,
            claim,
            ..Self::default()
        }
    }

    fn add_target(&mut self, on: AuditTarget) {
        // A write that returns the previous value reads and writes the same key. List it once.
        if self.targets.last() == Some(&on) {
            return;
        }
        if self.reserve_room(&on) {
            self.targets.push(on);
        }
    }

    /// Returns whether the line has room for another object. If not, the object is counted.
    fn reserve_room(&mut self, on: &AuditTarget) -> bool {
        self.target_bytes += on.size_bytes() + size_of::<AuditTarget>();
        let has_room = self.target_bytes <= TARGET_BYTES_MAX;
        self.omitted_targets += u64::from(!has_room);
        has_room
    }

    fn add_compared(&mut self, on: AuditTarget, reads: &AuditedReads) {
        let is_audited = match reads {
            AuditedReads::Below(prefixes) => prefixes.iter().any(|prefix| on.overlaps(prefix)),
            _ => *reads == AuditedReads::All,
        };
        if is_audited && !self.compared.contains(&on) && self.reserve_room(&on) {
            self.compared.push(on);
        }
    }

    /// Records the objects that a command touches.
    fn add_command_targets(&mut self, command: &Command, succeeded: Option<bool>, reads: &AuditedReads) {
        match command {
            Command::Txn(txn) => self.add_txn_targets(txn, succeeded, reads),
            Command::LeaseGrant { id, .. }
            | Command::LeaseGrantLabelled { id, .. }
            | Command::LeaseRevoke { id, .. } => self.add_target(AuditTarget::Lease(*id)),
            Command::TtlSet { key, .. } | Command::TtlClear { key } => self.add_target(AuditTarget::Key(key.clone())),
            Command::Auth(command) => self.add_auth_targets(command),
            Command::Revert(_) | Command::Reverts(_) => command
                .list_reverts()
                .iter()
                .flat_map(|revert| &revert.changes)
                .for_each(|change| self.add_target(AuditTarget::Key(change.key.clone()))),
            Command::LeaseRenew { .. }
            | Command::Compact { .. }
            | Command::ShortenOutcomes { .. }
            | Command::Restore(_)
            | Command::RaiseFeatureLevel { .. }
            | Command::SetQuota { .. }
            | Command::SetTxnLimit { .. }
            | Command::SetValueLimit { .. }
            | Command::SetLimits(_)
            | Command::Namespace(_)
            | Command::Group(_)
            | Command::LeaseExpire { .. }
            | Command::LeaseCheckpoint { .. } => {}
            Command::FencesTag(never)
            | Command::NamespaceTag(never)
            | Command::MessageTag(never)
            | Command::CheckTag(never) => match *never {},
        }
    }

    /// Records the objects of the branch that was taken, or of both if that is not known.
    fn add_txn_targets(&mut self, txn: &Txn, succeeded: Option<bool>, reads: &AuditedReads) {
        if *reads != AuditedReads::None {
            let compared = txn.compares.iter().map(|compare| AuditTarget::from_range(&find_compared_range(compare)));
            compared.for_each(|on| self.add_compared(on, reads));
        }
        let branches = [(&txn.success, succeeded != Some(false)), (&txn.failure, succeeded != Some(true))];
        for op in branches.iter().filter(|(_, is_taken)| *is_taken).flat_map(|(ops, _)| *ops) {
            match op {
                Op::Range(read) => self.add_target(AuditTarget::from_range(&read.range)),
                Op::Txn(inner) => self.add_txn_targets(inner, None, reads),
                Op::Put(put) => self.add_target(AuditTarget::Key(put.key.clone())),
                Op::Add { key, .. } | Op::MergePatch { key, .. } | Op::RateTake { key, .. } => {
                    self.add_target(AuditTarget::Key(key.clone()));
                }
                Op::Delete { range, .. } => self.add_target(AuditTarget::from_range(range)),
                Op::Session { id, .. } => self.add_target(AuditTarget::Lease(*id)),
            }
        }
    }

    fn add_auth_targets(&mut self, command: &AuthCommand) {
        match command {
            AuthCommand::UserAdd { name, .. }
            | AuthCommand::UserDelete { name }
            | AuthCommand::UserPassword { name, .. } => self.add_target(AuditTarget::User(name.clone())),
            AuthCommand::UserGrant { user, role } | AuthCommand::UserRevoke { user, role } => {
                self.add_target(AuditTarget::User(user.clone()));
                let is_revoked = matches!(command, AuthCommand::UserRevoke { .. });
                self.add_target(if is_revoked {
                    AuditTarget::RevokedRole(role.clone())
                } else {
                    AuditTarget::Role(role.clone())
                });
            }
            AuthCommand::RoleAdd { name } | AuthCommand::RoleDelete { name } => {
                self.add_target(AuditTarget::Role(name.clone()))
            }
            AuthCommand::RoleGrant { role, .. } | AuthCommand::RoleRevoke { role, .. } => {
                self.add_target(AuditTarget::Role(role.clone()));
            }
            AuthCommand::KeyCreate { user, .. }
            | AuthCommand::TokenIssue { user, .. }
            | AuthCommand::RecordLogin { user } => {
                self.add_target(AuditTarget::User(user.clone()));
            }
            AuthCommand::All { changes } => changes.iter().for_each(|change| self.add_auth_targets(change)),
            AuthCommand::Enable
            | AuthCommand::Disable
            | AuthCommand::TokensRenew { .. }
            | AuthCommand::TokensExpire
            | AuthCommand::RequireRevision { .. }
            | AuthCommand::KeyDelete { .. }
            | AuthCommand::TokenEnd { .. } => {}
        }
    }
}

/// Returns the `changes` of an audit line: users, roles and tokens before and after. They must not have passwords, tokens
/// or their hashes. A token's id does not help to find the token.
fn describe_change(change: &AccountChange) -> Value {
    let describe = |rules: &Vec<Rule>| rules.iter().map(ToString::to_string).collect::<Vec<_>>();
    match change {
        AccountChange::Role { name, before, after } => {
            json!({"role": name, "before": before.as_ref().map(describe), "after": after.as_ref().map(describe)})
        }
        AccountChange::User { name, before, after, has_new_password } => {
            json!({"user": name, "before": before, "after": after, "password_changed": has_new_password})
        }
        AccountChange::Guest { before, after: guest } => {
            let [before, after] = [before, &guest.roles].map(|roles| (!roles.is_empty()).then_some(roles));
            json!({"guest": guest.user, "namespace": guest.namespace, "before": before, "after": after})
        }
        AccountChange::TokenCreated(token) | AccountChange::TokenRevoked(token) => {
            let (id, is_revoked) = (format!("{:016x}", token.id), matches!(change, AccountChange::TokenRevoked(_)));
            json!({"token_id": id, "token_name": token.name, "user": token.user, "revoked": is_revoked})
        }
    }
}
