//! `member remove`, which first says what `--force` would cost the member's groups.
//!
//! This module must not know how a group replaces a replica.

use super::replace::MEMBERS;
use crate::args::MemberRemove;
use crate::client::{Method, Request};
use crate::commands::access::tokens::{send_and_report, try_get};
use crate::commands::cluster::groups::fetch_groups;
use crate::commands::history::approval::require_approval;
use tenure_messages::cluster::{GroupInfo, GroupState, MemberRole};
use tenure_messages::data::NamespaceList;
use tenure_shell::exit::CliError;
use tenure_shell::session::{Session, print_warning};

pub(super) async fn remove_member(session: &mut Session, args: &MemberRemove) -> Result<(), CliError> {
    let MemberRemove { member, force, yes } = args;
    if *force && warn_about_lost_groups(session, member).await {
        require_approval(*yes, &format!("remove {member} anyway?"))?;
    }
    let request = Request::for_named_resource(Method::Delete, MEMBERS, member, "").flag("force", *force);
    send_and_report(session, &request, &format!("removed member {member} from the cluster")).await
}

/// Returns whether any namespace would be lost.
async fn warn_about_lost_groups(session: &Session, member: &str) -> bool {
    let groups = fetch_groups(session).await;
    let [all, others @ ..] = groups.as_slice() else { return false };
    // The replicas of group 0 are the cluster's members, and have their ids.
    let staying = all.replicas.iter().filter(|known| known.member != member && known.id.to_string() != member);
    let staying: Vec<_> = staying.map(|known| &known.member).collect();
    let lost: Vec<_> = others.iter().filter(|group| loses_namespaces(group, &staying)).collect();
    for group in &lost {
        let listed: NamespaceList = try_get(session, "/v1/namespaces").await.unwrap_or_default();
        let inside = listed.namespaces.into_iter().filter(|namespace| namespace.group == Some(group.id));
        let names: Vec<String> = inside.map(|namespace| namespace.name).collect();
        // An operator may not have the right to list them.
        let names = if names.is_empty() { group.namespaces.to_string() } else { names.join(", ") };
        print_warning(&format!(
            "without {member}, group {} loses its quorum. Its namespaces ({names}) are lost until you restore \
             them",
            group.id
        ));
    }
    !lost.is_empty()
}

fn loses_namespaces(group: &GroupInfo, staying: &[&String]) -> bool {
    let replicas = &group.replicas;
    let voters = replicas.iter().filter(|replica| replica.role == MemberRole::Voter);
    let left = voters.clone().filter(|voter| staying.contains(&&voter.member)).count();
    // A voter that has lost its files is not listed, but still counts.
    let size = voters.count().max(group.members.len());
    let is_affected = replicas.iter().any(|replica| !staying.contains(&&replica.member));
    is_affected && left <= size / 2 && group.namespaces != 0 && group.state != GroupState::Lost
}
