//! A group loses two members for good while it changes its voters, before the table has heard of the change.

use super::clients::{system_context, to_names};
use super::{FAULTY_GROUP, PHASE_TIMEOUT_US, find_replica, new_client, start_world};
use crate::client::{Client, RequestOutcome};
use crate::world::{Report, World};
use std::time::Duration;
use tenure_raft::MemberId;
use tenure_service::groups::GroupState;

const NEWCOMER: MemberId = 4;

pub(crate) fn run_seed(seed: u64) -> Report {
    let mut world = start_world(seed);
    let find_leader = |world: &World| (1..=3).find(|id| world.is_confirmed_leader(*id, FAULTY_GROUP));
    world.run_until("the group has a leader", PHASE_TIMEOUT_US, |world| find_leader(world).is_some());
    let Some(leader) = find_leader(&world) else { return world.finish(seed, 0) };
    let lost = [leader % 3 + 1, NEWCOMER];
    let operator = new_client(&mut world, "operator");
    world.spawn_client(Box::pin(operator.move_group([leader, lost[0], NEWCOMER])));
    world.run_until("the change is joint", PHASE_TIMEOUT_US, |world| {
        let replica = world.net().member_handles(leader).and_then(|member| find_replica(&member, FAULTY_GROUP));
        replica.is_some_and(|replica| replica.roster().list_voter_sets().len() == 2)
    });
    lost.into_iter().for_each(|id| world.retire_host(id));
    let operator = new_client(&mut world, "operator");
    world.spawn_client(Box::pin(operator.remove_and_wait_for_loss(lost)));
    world.run_until("the table calls the group lost", PHASE_TIMEOUT_US, World::have_clients_ended);
    world.finish(seed, 2)
}

impl Client {
    async fn move_group(self, members: [MemberId; 3]) {
        let request = self.send_request(members[0], move |home| {
            Box::pin(async move {
                home.service
                    .groups()
                    .set_members(&system_context(), FAULTY_GROUP, &to_names(&members), Duration::ZERO)
                    .await
            })
        });
        drop(request.await);
    }

    async fn remove_and_wait_for_loss(mut self, lost: [MemberId; 2]) {
        for name in to_names(&lost) {
            while let Some(to) = self.pick_running_member() {
                let name = name.clone();
                let removal = self.send_request(to, move |home| {
                    Box::pin(async move { home.service.membership().remove(&system_context(), &name, true).await })
                });
                if matches!(removal.await, RequestOutcome::Answer(_)) {
                    break;
                }
                self.sleep_randomly(50, 100).await;
            }
        }
        while self.describe_group(FAULTY_GROUP).await.is_none_or(|group| group.state != GroupState::Lost) {
            self.sleep_randomly(50, 100).await;
        }
    }
}
