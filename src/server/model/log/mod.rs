//! What goes into the Raft log, and what applying it answers.
//!
//! Invariants: a new variant is appended, and a new field is marked with `codec::Since`. Only `level4` knows how 0.3.0
//! wrote what it had no tag or field for.

mod amend;
mod auth;
mod command;
mod encoding;
mod level4;
mod namespace;
mod reply;
mod reply_limit;
pub mod time;
mod txn;

pub use auth::AuthCommand;
pub use command::{Batch, Command, KeptPresent, Proposal, Restore, SchemaCheck};
pub use command::{LeasePolicy, RestoreKind};
pub use encoding::join_proposals;
pub use namespace::{NamespaceCommand, NamespaceLimits};
pub use reply::TxnReply;
pub use reply::{OpReply, Outcome, Reply};
pub use reply_limit::{ReplyBudget, ReplyEncoding, ReplyLimit};
pub use txn::ReleasedAfter;
pub use txn::{Op, Txn};
