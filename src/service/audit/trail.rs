//! The audit trail of one request. The code that handles the request adds notes to it along the way.

use super::accounts::describe_change;
use super::looks::{self, Round};
use super::terms::{Ending, On};
use super::{AuditedReads, Line, Log};
use crate::env::host_time;
use crate::machine::AccountChange;
use crate::model::{
    AuthCommand, Caller, Command, Failure, KeyId, KeyRange, LeaseId, Op, Rejection, Reply, Revision, Txn, Why,
};
use bytes::Bytes;
use parking_lot::Mutex;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

/// A line lists objects up to this many bytes in total, and only counts the rest.
const NAMED_BYTES_MAX: usize = 64 << 10;
const ACCOUNT_CHANGES_MAX: usize = 256;

/// How the caller authenticated.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Came {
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

impl Came {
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
    rounds: Vec<Arc<Round>>,
    /// The arrival time, or zero if no observation was active.
    came: Duration,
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
    by: Came,
    user: Option<String>,
    /// The namespace that has the user's account.
    user_namespace: Option<String>,
    token_id: Option<KeyId>,
    token_name: Option<String>,
    /// The operation's name that both APIs share.
    action: Option<&'static str>,
    /// The namespace, unless it is the default one.
    namespace: Option<Arc<str>>,
    on: Vec<On>,
    /// Keys that were read. Used only if an observation is active and reads are not audited.
    looked_at: Vec<On>,
    bytes: usize,
    more: u64,
    /// A change was proposed, whatever its outcome.
    changes: bool,
    refusal: Option<Failure>,
    account_changes: Vec<AccountChange>,
    /// Users or roles were changed by somebody else at the same moment.
    has_raced: bool,
    /// The request is a dry run.
    is_trial: bool,
    revision: Option<Revision>,
    /// The response has begun.
    has_ended: bool,
}

impl Trail {
    pub(super) fn new(log: Option<Arc<Log>>, rounds: Vec<Arc<Round>>, request: &Request<'_>) -> Self {
        let Request { api, operation, address, request_id, administers, is_public } = *request;
        let (request_id, notes, came) = (request_id.to_owned(), Mutex::default(), now(&rounds));
        Self { log, rounds, came, api, operation, address, request_id, administers, is_public, notes }
    }

    /// Returns a trail for one request on a stream, which gets its own line.
    #[must_use]
    pub fn part(&self) -> Self {
        Self {
            log: self.log.clone(),
            rounds: self.rounds.clone(),
            came: now(&self.rounds),
            request_id: self.request_id.clone(),
            notes: Mutex::new(self.notes.lock().copy_caller()),
            ..*self
        }
    }

    /// Suppresses this trail's line, because its parts have their own.
    pub fn is_told_in_parts(&self) {
        self.notes.lock().has_ended = true;
    }

    /// Records the authentication method and the claimed user, verified or not.
    pub fn came(&self, by: Came, user: Option<&str>) {
        let mut notes = self.notes.lock();
        notes.by = by;
        notes.user = user.map(str::to_owned).or(notes.user.take());
    }

    /// Records the namespace that the request runs in.
    pub fn within(&self, namespace: &Arc<str>) {
        self.notes.lock().namespace = Some(Arc::clone(namespace));
    }

    /// Records the authenticated caller.
    pub fn identified(&self, caller: &Caller) {
        if let Some(name) = caller.name() {
            self.notes.lock().user = Some(name.to_owned());
        }
    }

    /// Records the failure if it is an authentication or permission error.
    pub fn failed(&self, failure: &Failure) {
        if failure.is_access_denied() {
            self.notes.lock().refusal = Some(failure.clone());
        }
    }

    pub(crate) fn note_user_namespace(&self, name: &str) {
        self.notes.lock().user_namespace = Some(name.to_owned());
    }

    pub(crate) fn note_token(&self, id: KeyId, name: Option<String>) {
        let mut notes = self.notes.lock();
        (notes.token_id, notes.token_name) = (Some(id), name);
    }

    pub(crate) fn note_action(&self, name: &'static str) {
        self.notes.lock().action = Some(name);
    }

    /// Notes what a request is about, unless something is noted already. `kind` is a plural, such as `users`.
    pub(crate) fn note_target(&self, kind: &str, name: &str) {
        let make = match kind {
            "users" => On::User,
            "roles" => On::Role,
            "tokens" => On::Token,
            "members" => On::Member,
            "namespaces" => On::Namespace,
            _ => return,
        };
        let mut notes = self.notes.lock();
        if notes.on.is_empty() {
            notes.add(make(name.to_owned()));
        }
    }

    pub(in super::super) fn note_account_changes(&self, changes: Vec<AccountChange>, is_exact: bool) {
        let mut notes = self.notes.lock();
        notes.has_raced |= !is_exact;
        notes.account_changes.extend(changes);
    }

    pub(in super::super) fn read(&self, range: &KeyRange) {
        // Record the keys only if the log or an observation needs them.
        if self.log.as_ref().is_some_and(|log| log.options.reads != AuditedReads::None) {
            self.notes.lock().add(On::keys(range));
        } else if !self.rounds.is_empty() {
            let mut notes = self.notes.lock();
            if notes.looked_at.len() < looks::TOUCHED_MAX {
                notes.looked_at.push(On::keys(range));
            }
        }
    }

    /// Checks that a change can be audited. Call it before making the change.
    ///
    /// # Errors
    /// `Unaudited`: the line could not be written.
    pub(in super::super) fn may_change(&self) -> Result<(), Failure> {
        if self.log.as_ref().is_some_and(|log| log.forbids_changes()) {
            Err(Failure::not_proposed(Why::Unaudited))
        } else {
            Ok(())
        }
    }

    pub(in super::super) fn namespace(&self, name: &str) {
        self.notes.lock().add(On::Namespace(name.to_owned()));
    }

    pub(in super::super) fn member(&self, name: &str) {
        self.notes.lock().add(On::Member(name.to_owned()));
    }

    /// Records a proposed command, and its reply if there was one.
    pub(in super::super) fn proposed(&self, command: &Command, reply: Option<&Reply>, revision: Option<Revision>) {
        let mut notes = self.notes.lock();
        let mut later = notes.has_ended.then(|| Notes { has_ended: true, ..notes.copy_caller() });
        let noted = later.as_mut().unwrap_or(&mut notes);
        noted.revision = revision.or(noted.revision);
        let succeeded = match reply {
            Some(Reply::Txn(txn)) => Some(txn.succeeded),
            Some(Reply::Outcome { succeeded, .. }) => Some(*succeeded),
            _ => None,
        };
        noted.changes |= changes(command);
        noted.command(command, succeeded);
        drop(notes);
        if let Some(later) = later.filter(|later| later.changes) {
            self.write(&later, if reply.is_some() { Ending::Done } else { Ending::Unknown }, "");
        }
    }

    /// Marks the request as a dry run.
    pub(in super::super) fn tried(&self) {
        self.notes.lock().is_trial = true;
    }

    pub(super) fn expired(&self, lease: LeaseId, owner: Option<&str>, keys: Vec<Bytes>, revision: Revision) {
        let mut notes = self.notes.lock();
        (notes.by, notes.changes, notes.revision) = (Came::Lease, true, Some(revision));
        notes.user = owner.map(str::to_owned);
        notes.add(On::Lease(lease));
        keys.into_iter().for_each(|key| notes.add(On::Key(key)));
    }

    /// Ends the trail when the response begins, and writes its line if the request is audited.
    pub fn ended(&self, ending: Ending, status: &str) {
        let mut notes = self.notes.lock();
        if !std::mem::replace(&mut notes.has_ended, true) {
            self.write(&notes, ending, status);
            self.show(&notes, ending, status);
        }
    }

    /// Adds the request to the active observations.
    fn show(&self, notes: &Notes, ending: Ending, status: &str) {
        if self.rounds.is_empty() {
            return;
        }
        let request = looks::Request {
            api: self.api,
            operation: self.operation,
            took: host_time().saturating_sub(self.came),
            ending,
            status,
            user: notes.user.as_deref(),
            address: self.address,
            namespace: notes.namespace.as_deref(),
            writes: notes.changes,
            on: &notes.on,
            reads: &notes.looked_at,
        };
        self.rounds.iter().for_each(|round| round.note(&request));
    }

    fn write(&self, notes: &Notes, ending: Ending, status: &str) {
        let Some(log) = &self.log else { return };
        let ending = if notes.refusal.is_some() { Ending::Refused } else { ending };
        let is_read = self.is_told_read(&log.options.reads, notes);
        let is_told = notes.changes || self.administers || ending == Ending::Refused || is_read;
        if !is_told {
            return;
        }
        let mut line = log.begin();
        if let Some(user) = &notes.user {
            line.text("user", user);
        }
        line.text("by", notes.by.name());
        if let Some(address) = &self.address {
            line.member("address", address);
        }
        line.text("api", self.api);
        line.text("operation", self.operation);
        if let Some(namespace) = &notes.namespace {
            line.text("namespace", namespace);
        }
        if !notes.on.is_empty() {
            line.member("on", &notes.on);
        }
        if notes.more > 0 {
            line.member("more", &notes.more);
        }
        if let Some(revision) = &notes.revision {
            line.member("revision", revision);
        }
        if notes.is_trial {
            line.member("dry_run", &true);
        }
        line.text("result", ending.name());
        for (name, text) in [("status", status), ("request_id", &self.request_id)] {
            if !text.is_empty() {
                line.text(name, text);
            }
        }
        self.write_access(&mut line, notes);
        log.push(&line);
    }

    /// Adds who exactly the caller was, why it was refused, and how it changed accounts.
    fn write_access(&self, line: &mut Line, notes: &Notes) {
        let token_id = notes.token_id.map(|id| format!("{id:016x}"));
        for (name, text) in
            [("user_namespace", &notes.user_namespace), ("token_id", &token_id), ("token_name", &notes.token_name)]
        {
            text.iter().for_each(|text| line.text(name, text));
        }
        if let Some(failure) = &notes.refusal {
            let missing = if let Failure::Rejected(Rejection::PermissionDenied(need)) = failure {
                On::from_need(need)
            } else {
                None
            };
            let (action, target) = (notes.action.unwrap_or(self.operation), missing.as_ref().or(notes.on.first()));
            line.member(
                "refusal",
                &serde_json::json!({"action": action, "target": target, "reason": failure.to_string()}),
            );
        }
        if !notes.account_changes.is_empty() {
            let changes: Vec<_> = notes.account_changes.iter().take(ACCOUNT_CHANGES_MAX).map(describe_change).collect();
            line.member("changes", &changes);
            if notes.has_raced || changes.len() < notes.account_changes.len() {
                line.member("changes_inexact", &true);
            }
        }
    }

    fn is_told_read(&self, reads: &AuditedReads, notes: &Notes) -> bool {
        match reads {
            AuditedReads::None => false,
            AuditedReads::All => !self.is_public,
            AuditedReads::Below(prefixes) => {
                notes.more > 0 || notes.on.iter().any(|on| prefixes.iter().any(|prefix| on.meets(prefix)))
            }
        }
    }
}

/// Reads the clock only if an observation is active, since nothing else needs the time.
fn now(rounds: &[Arc<Round>]) -> Duration {
    if rounds.is_empty() { Duration::ZERO } else { host_time() }
}

/// Ends the trail with an unknown outcome if the client left before the response. Any work in flight has ended by then.
impl Drop for Trail {
    fn drop(&mut self) {
        self.ended(Ending::Unknown, "");
    }
}

impl Notes {
    /// Returns fresh notes about the same caller.
    fn copy_caller(&self) -> Self {
        let Self { by, user, user_namespace, token_id, token_name, action, namespace, .. } = self.clone();
        Self { by, user, user_namespace, token_id, token_name, action, namespace, ..Self::default() }
    }

    fn add(&mut self, on: On) {
        // A write that returns the previous value reads and writes the same key. List it once.
        if self.on.last() == Some(&on) {
            return;
        }
        self.bytes += on.bytes() + size_of::<On>();
        if self.bytes > NAMED_BYTES_MAX { self.more += 1 } else { self.on.push(on) }
    }

    /// Records the objects that a command touches.
    fn command(&mut self, command: &Command, succeeded: Option<bool>) {
        match command {
            Command::Txn(txn) => self.txn(txn, succeeded),
            Command::Fenced { command, .. } | Command::In { command, .. } => self.command(command, succeeded),
            Command::LeaseGrant { id, .. }
            | Command::LeaseGrantLabelled { id, .. }
            | Command::LeaseRevoke { id, .. } => self.add(On::Lease(*id)),
            Command::TtlSet { key, .. } | Command::TtlClear { key } => self.add(On::Key(key.clone())),
            Command::Auth(command) => self.auth(command),
            Command::Revert(revert) => revert.changes.iter().for_each(|change| self.add(On::Key(change.key.clone()))),
            Command::LeaseRenew { .. }
            | Command::Compact { .. }
            | Command::Restore { .. }
            | Command::RaiseFeatureLevel { .. }
            | Command::SetQuota { .. }
            | Command::SetValueLimit { .. }
            | Command::SetLimits(_)
            | Command::Namespace(_)
            | Command::LeaseExpire { .. }
            | Command::LeaseCheckpoint { .. } => {}
        }
    }

    /// Records the objects of the branch that was taken, or of both if that is not known.
    fn txn(&mut self, txn: &Txn, succeeded: Option<bool>) {
        let branches = [(&txn.success, succeeded != Some(false)), (&txn.failure, succeeded != Some(true))];
        for op in branches.iter().filter(|(_, is_taken)| *is_taken).flat_map(|(ops, _)| *ops) {
            match op {
                Op::Range(read) => self.add(On::keys(&read.range)),
                Op::Txn(inner) => self.txn(inner, None),
                Op::Put(put) => self.add(On::Key(put.key.clone())),
                Op::Add { key, .. } | Op::MergePatch { key, .. } | Op::RateTake { key, .. } => {
                    self.add(On::Key(key.clone()));
                }
                Op::Delete { range, .. } => self.add(On::keys(range)),
                Op::Session { id, .. } => self.add(On::Lease(*id)),
            }
        }
    }

    fn auth(&mut self, command: &AuthCommand) {
        match command {
            guard if guard.is_revision_guard() => {}
            AuthCommand::UserAdd { name, .. }
            | AuthCommand::UserDelete { name }
            | AuthCommand::UserPassword { name, .. } => self.add(On::User(name.clone())),
            AuthCommand::UserGrant { user, role } | AuthCommand::UserRevoke { user, role } => {
                self.add(On::User(user.clone()));
                let is_revoked = matches!(command, AuthCommand::UserRevoke { .. });
                self.add(if is_revoked { On::RevokedRole(role.clone()) } else { On::Role(role.clone()) });
            }
            AuthCommand::RoleAdd { name } | AuthCommand::RoleDelete { name } => self.add(On::Role(name.clone())),
            AuthCommand::RoleGrant { role, .. } | AuthCommand::RoleRevoke { role, .. } => {
                self.add(On::Role(role.clone()));
            }
            AuthCommand::KeyCreate { user, .. } | AuthCommand::TokenIssue { user, .. } => {
                self.add(On::User(user.clone()));
            }
            AuthCommand::All { changes } => changes.iter().for_each(|change| self.auth(change)),
            AuthCommand::Enable
            | AuthCommand::Disable
            | AuthCommand::TokensRenew { .. }
            | AuthCommand::TokensExpire
            | AuthCommand::KeyDelete { .. }
            | AuthCommand::TokenEnd { .. } => {}
        }
    }
}

/// Whether the command could change something. A write whose condition fails changes nothing, but is still audited.
pub(in super::super) fn changes(command: &Command) -> bool {
    match command {
        Command::Txn(txn) => writes(txn),
        Command::Fenced { command, .. } | Command::In { command, .. } => changes(command),
        Command::LeaseRenew { .. } => false,
        _ => true,
    }
}

fn writes(txn: &Txn) -> bool {
    txn.success.iter().chain(&txn.failure).any(|op| match op {
        Op::Range(_) => false,
        Op::Txn(inner) => writes(inner),
        _ => true,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_renewal_and_a_read_change_nothing() {
        let read = Txn { success: vec![Op::Range(crate::model::RangeOp::newest(KeyRange::all()))], ..Txn::default() };
        let delete = Op::Delete { range: KeyRange::all(), prev_kv: false };
        let write =
            Txn { failure: vec![Op::Txn(Box::new(Txn { success: vec![delete], ..Txn::default() }))], ..read.clone() };
        assert!(!changes(&Command::LeaseRenew { id: 1 }) && !changes(&Command::Txn(read)));
        assert!(changes(&Command::Fenced { fences: Vec::new(), command: Box::new(Command::Txn(write)) }));
    }
}
