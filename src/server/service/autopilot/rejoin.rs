//! Lets a member that has lost its disk join again under its name.
//!
//! Invariants: it joins as a learner with a new id, because under its old one it could vote twice; every step can be
//! repeated after an interruption. The caller has checked the member's credentials. It must not change any vote.

use super::facts::MemberHealth;
use crate::cluster::roster::DESCRIBE_TIMEOUT;
use crate::{Autopilot, Context, PlantedBug};
use std::time::Duration;
use tenure_model::Failure;
use tenure_model::group::autopilot::{AutopilotCommand, AutopilotMode, Departure};
use tenure_raft::{Change, Member};

const TIMEOUT: Duration = Duration::from_millis(2_500);

#[derive(Debug)]
pub enum Readmission {
    /// The member must use this id from now on.
    Accepted(u64),
    /// The member should ask again, for this reason.
    NotYet(String),
    /// Autopilot is off, or the cluster never had a member of that name.
    NotApplicable,
}

impl Autopilot<'_> {
    /// Admits `new` in the place of the member that has its name.
    pub async fn readmit(self, id: u64, new: Member) -> Readmission {
        if self.mode() == AutopilotMode::Off {
            return Readmission::NotApplicable;
        }
        self.try_readmit(id, new).await.unwrap_or_else(|failure| Readmission::NotYet(failure.to_string()))
    }

    async fn try_readmit(self, id: u64, new: Member) -> Result<Readmission, Failure> {
        let (cluster, name) = (self.core.cluster(), new.name.clone());
        cluster.read_barrier(TIMEOUT).await?;
        let (table, departure) = (self.read_table(), Departure::Replaced { name: name.clone() });
        match cluster.roster().list().into_iter().find(|(_, known)| known.name == name) {
            // The member was added but has never started, so it has lost nothing and joins in the ordinary way.
            Some((_, known)) if known.incarnation.is_awaiting_join() => return Ok(Readmission::NotApplicable),
            // The answer to an earlier request was lost.
            Some((_, known)) if known.incarnation.is_same_directory(new.incarnation) => {}
            Some(_) if table.settings.mode != AutopilotMode::On => {
                return Ok(Readmission::NotYet(format!("{name} has lost its disk, and autopilot is paused")));
            }
            Some((old, _)) if self.is_running(old).await? => {
                return Ok(Readmission::NotYet(format!("another member named {name} is running")));
            }
            // Otherwise a process with a copy of the member's settings would take over at the member's next restart.
            Some((old, known)) if known.peer_url != new.peer_url && !self.is_dead(old).await? => {
                return Ok(Readmission::NotYet(format!(
                    "the previous {name} at {} is not considered dead yet",
                    known.peer_url
                )));
            }
            Some((old, known)) if PlantedBug::WipedMemberKeepsId.is_active() => {
                let rekey = Change::Rekey { id: old, from: known.incarnation, to: new.incarnation };
                return cluster.membership().change(rekey, TIMEOUT).await.map(Readmission::Accepted);
            }
            Some((old, _)) => self.set_aside(old, &name).await?,
            // An earlier attempt has freed the name, but was interrupted before it added the new member.
            None if table.departures.values().any(|known| *known == departure) => {}
            None => return Ok(Readmission::NotApplicable),
        }
        cluster.membership().add_joining(id, new, TIMEOUT).await.map(Readmission::Accepted)
    }

    /// Also asks the member itself, because a leader that was just elected has heard from nobody.
    async fn is_running(self, member: u64) -> Result<bool, Failure> {
        let roster = self.core.cluster().roster();
        let (states, answers) =
            tokio::join!(roster.fetch_states(DESCRIBE_TIMEOUT), roster.describe_all(DESCRIBE_TIMEOUT));
        Ok(answers.contains_key(&member) || states?.iter().any(|state| state.id == member && state.in_reach))
    }

    async fn is_dead(self, member: u64) -> Result<bool, Failure> {
        let status = self.describe(&Context::system(TIMEOUT)).await?.body;
        Ok(status.members.iter().any(|known| known.id == member && known.health == MemberHealth::Dead))
    }

    /// Marks a member as replaced, and frees its name.
    async fn set_aside(self, old: u64, name: &str) -> Result<(), Failure> {
        // The mark comes first. After the rename, it is all that tells a retry that this name may rejoin.
        let departure = Some(Departure::Replaced { name: name.to_owned() });
        self.propose(AutopilotCommand::SetDeparture { member: old, departure }, TIMEOUT).await?;
        let renamed = format!("{name}-lost-{:04x}", old & 0xffff);
        let rename = Change::Update { id: old, name: Some(renamed.clone()), peer_url: None, client_url: None };
        self.core.cluster().membership().change(rename, TIMEOUT).await?;
        let (text, reason) =
            (format!("rename {name} to {renamed}"), format!("{name} restarted with an empty data directory"));
        self.log_and_record_step(self.build_record("replace-member", &text, &reason)).await;
        Ok(())
    }
}
