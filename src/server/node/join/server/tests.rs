//! A new member joins only one cluster, even if two founders ask it at the same time.

use super::*;
use crate::env::{SystemClock, SystemEntropy};

#[tokio::test]
async fn only_one_of_two_simultaneous_founders_adopts_a_member() {
    let dir = tempfile::tempdir().unwrap();
    let data = Arc::new(DataDir::open(dir.path()).unwrap());
    let own = data.load_or_create_identity(&SystemEntropy).unwrap();
    let at = NameAndUrls { name: "n3".into(), peer_url: String::new(), client_url: String::new() };
    let key = Arc::new(MemberKey::from_pem(&MemberKey::generate_pem().unwrap()).unwrap());
    let credentials =
        Credentials { key, secret: None, uses_peer_ca: false, clock: Arc::new(SystemClock::new()), session: 1 };
    let restore = RestoreState::new(None, false);
    let handler = JoinHandler::new(data, own.clone(), at, credentials, true, restore, TaskSet::new());

    let adopt = |cluster_id| handler.handle_adopt(cluster_id, own.node_id, own.incarnation, "founder", Met::default());
    let (first, second) = tokio::join!(biased; adopt(1), adopt(2));
    let winner = handler.identity().cluster_id;
    assert_eq!((first.is_ok(), second.is_ok()), (winner == 1, winner == 2));
    assert_eq!(adopt(winner).await, Ok(()), "the winner may ask again");
}
