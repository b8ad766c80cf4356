//! Whom a member that has no cluster yet listens to.

use super::*;
use tenure_env::{SystemClock, SystemEntropy};

fn build_new_member(dir: &std::path::Path, open_access: OpenAccess) -> JoinHandler {
    let data = Arc::new(DataDir::open(dir).unwrap());
    let own = data.load_or_create_identity(&SystemEntropy).unwrap();
    let at = NameAndUrls { name: "n3".into(), peer_url: String::new(), client_url: String::new() };
    let key = Arc::new(MemberKey::from_pem(&MemberKey::generate_pem().unwrap()).unwrap());
    let clock = Arc::new(SystemClock::new());
    let credentials = Credentials { key, secret: None, uses_peer_ca: false, open_access, clock, session: 1 };
    JoinHandler::new(data, own, at, credentials, true, RestoreState::new(None, false), TaskSet::new())
}

#[tokio::test]
async fn member_that_introduces_itself_counts_only_if_it_could_join() {
    for (open_access, address, has_proven_secret, counts) in [
        (OpenAccess::Loopback, "127.0.0.1", false, true),
        (OpenAccess::Loopback, "192.0.2.1", false, false),
        (OpenAccess::Loopback, "192.0.2.1", true, true),
        (OpenAccess::Anybody, "192.0.2.1", false, true),
        (OpenAccess::Certified, "127.0.0.1", false, false),
    ] {
        let dir = tempfile::tempdir().unwrap();
        let handler = build_new_member(dir.path(), open_access);
        let card = Card { node_id: handler.identity().node_id ^ 1, ..handler.own_card() };
        let visitor = Requester { key: 1, has_proven_secret, address: address.parse().ok() };
        handler.dispatch_request(Asked::new(Question::Describe(card)), visitor).await.unwrap();
        assert_eq!(handler.discovered_members().len(), usize::from(counts), "{open_access:?} {visitor:?}");
    }
}

#[tokio::test]
async fn founder_on_another_host_needs_a_credential_or_a_listed_address() {
    let dir = tempfile::tempdir().unwrap();
    let handler = build_new_member(dir.path(), OpenAccess::Loopback);
    let Identity { node_id, incarnation, .. } = handler.identity();
    let adopt = |key| {
        let question = Question::Adopt { cluster_id: 7, node_id, incarnation, founder: "n1".into() };
        let founder = Requester { key, has_proven_secret: false, address: "192.0.2.1".parse().ok() };
        handler.dispatch_request(Asked::new(question), founder)
    };
    handler.record_listed_member("http://n1:2380", 1);
    assert!(adopt(2).await.unwrap_err().contains("list it there"));
    assert_eq!(handler.identity().cluster_id, 0);
    adopt(1).await.unwrap();
    assert_eq!(handler.identity().cluster_id, 7);
}

#[tokio::test]
async fn only_one_of_two_simultaneous_founders_adopts_a_member() {
    let dir = tempfile::tempdir().unwrap();
    let handler = build_new_member(dir.path(), OpenAccess::Loopback);
    let own = handler.identity();

    let adopt = |cluster_id| handler.handle_adopt(cluster_id, own.node_id, own.incarnation, "founder", Met::default());
    let (first, second) = tokio::join!(biased; adopt(1), adopt(2));
    let winner = handler.identity().cluster_id;
    assert_eq!((first.is_ok(), second.is_ok()), (winner == 1, winner == 2));
    assert_eq!(adopt(winner).await, Ok(()), "the winner may ask again");
}
