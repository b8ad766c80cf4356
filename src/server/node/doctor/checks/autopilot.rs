//! Checks whether autopilot is doing its work. It must not know how autopilot decides.

use crate::doctor::facts::{ClusterFacts, MemberReport};
use crate::doctor::finding::{Finding, Level, join_with_and};
use tenure_model::quote;

pub(super) fn is_autopilot(examined: &ClusterFacts, state: &str) -> bool {
    examined.member_reports().any(|(_, own)| own.status.autopilot.as_deref() == Some(state))
}

/// Returns `NAME` for `NAME-lost-1a2b`, autopilot's name for the old identity of a member that lost its disk.
pub(super) fn parse_lost_name(name: &str) -> Option<&str> {
    let (original, id) = name.rsplit_once("-lost-")?;
    (id.len() == 4 && id.bytes().all(|digit| digit.is_ascii_hexdigit())).then_some(original)
}

/// Joins the names of the members that an operator can start. Returns `None` if all of them are old identities.
pub(super) fn join_startable_members<S: AsRef<str>>(names: &[S]) -> Option<String> {
    let names: Vec<&str> = names.iter().map(S::as_ref).filter(|name: &&str| parse_lost_name(name).is_none()).collect();
    (!names.is_empty()).then(|| join_with_and(names))
}

/// Adds the next step for the old identity of a member that lost its disk.
pub(super) fn advise_on_lost_identity(
    examined: &ClusterFacts,
    finding: Finding,
    name: &str,
    has_leader: bool,
) -> Finding {
    if !has_leader {
        finding.with_advice("the old member cannot be started again. Remove it once the cluster has a leader")
    } else if is_autopilot(examined, "on") {
        finding
            .with_advice(
                "keep the other members running. Autopilot will remove the old member. To check its progress, run:",
            )
            .with_command("tenure autopilot plan")
    } else if is_autopilot(examined, "paused") {
        finding
            .with_advice("resume autopilot, which will remove the old member:")
            .with_command("tenure autopilot resume")
    } else {
        finding
            .with_advice("autopilot is off, so remove the old member yourself:")
            .with_command(format!("tenure member remove {}", quote(name.as_bytes())))
    }
}

pub(super) fn check_autopilot(examined: &ClusterFacts) -> Vec<Finding> {
    if is_autopilot(examined, "paused") {
        let finding =
            Finding::new(Level::Note, "autopilot-paused", "autopilot is paused, so it will not replace failed members");
        return vec![
            finding.with_advice("resume it when your maintenance is finished:").with_command("tenure autopilot resume"),
        ];
    }
    let blockers = examined.member_reports().flat_map(|(_, own)| &own.status.autopilot_blockers).flatten();
    let report = |blocker| {
        Finding::new(Level::Soon, "autopilot-blocked", format!("autopilot is blocked: {blocker}"))
            .with_advice("autopilot will continue once this is resolved. To see its next steps, run:")
            .with_command("tenure autopilot plan")
    };
    blockers.map(report).chain(check_credentials(examined)).collect()
}

fn check_credentials(examined: &ClusterFacts) -> Option<Finding> {
    let is_lacking = |own: &MemberReport| {
        // A member that has not caught up does not show its settings.
        own.status.autopilot.is_some()
            && !own.settings.is_empty()
            && own.setting("cluster-secret-file").is_empty()
            && own.setting("peer-tls-cert").is_empty()
    };
    let lacking: Vec<&str> =
        examined.member_reports().filter(|(_, own)| is_lacking(own)).map(|(name, _)| name).collect();
    if lacking.is_empty() {
        return None;
    }
    let effect = "so a member that loses its disk cannot rejoin automatically";
    let (problem, first_step) =
        match examined.member_reports().find(|(_, own)| !own.setting("cluster-secret-file").is_empty()) {
            Some((holder, _)) => (
                format!("the cluster secret is not set on {}, {effect}", join_with_and(&lacking)),
                format!("copy the secret file from {holder} to each member that lacks it"),
            ),
            None => (
                format!("no cluster secret is set, {effect}"),
                "generate one secret (`openssl rand -hex 32`), and copy it to a file on each of the members".to_owned(),
            ),
        };
    let advice = format!(
        "{first_step}. Make the file readable only by the user that runs Tenure. Then restart those members one at a \
         time with `--cluster-secret-file FILE`"
    );
    Some(Finding::new(Level::Note, "autopilot-no-secret", problem).with_members(lacking).with_advice(advice))
}

#[cfg(test)]
mod tests {
    use super::super::run_checks;
    use super::super::tests::{healthy_cluster, make_unreachable, report_mut, set_setting};
    use super::{join_startable_members, parse_lost_name};

    #[test]
    fn old_identities_are_recognized_by_their_names() {
        assert_eq!(parse_lost_name("n2-lost-00af"), Some("n2"));
        assert_eq!(parse_lost_name("n2-lost-city"), None);
        assert_eq!(join_startable_members(&["n2-lost-00af", "n3"]).as_deref(), Some("n3"));
        assert_eq!(join_startable_members(&["n2-lost-00af"]), None);
    }

    #[test]
    fn second_secret_is_not_advised_once_a_member_has_one() {
        let mut examined = healthy_cluster(3);
        (1..=3).for_each(|at| report_mut(&mut examined, at).status.autopilot = Some("on".to_owned()));
        assert!(run_checks(&examined)[0].advice.starts_with("generate one secret"));
        set_setting(report_mut(&mut examined, 2), "cluster-secret-file", "/etc/tenure/secret");
        let finding = run_checks(&examined).into_iter().find(|found| found.check == "autopilot-no-secret").unwrap();
        assert!(finding.advice.starts_with("copy the secret file from n2"), "{finding:?}");
        assert_eq!(finding.members, ["n1", "n3"]);
    }

    #[test]
    fn starting_an_old_identity_is_never_advised() {
        let mut examined = healthy_cluster(3);
        make_unreachable(&mut examined, 2);
        examined.members[1].info.name = "n2-lost-00af".to_owned();
        for (state, command) in [
            (None, "tenure member remove n2-lost-00af"),
            (Some("paused"), "tenure autopilot resume"),
            (Some("on"), "tenure autopilot plan"),
        ] {
            report_mut(&mut examined, 1).status.autopilot = state.map(str::to_owned);
            let finding = run_checks(&examined).remove(0);
            assert_eq!((finding.check, finding.command.as_str()), ("unreachable", command));
            assert!(finding.advice.contains("old member") && !finding.advice.contains("start"), "{finding:?}");
        }
        make_unreachable(&mut examined, 3);
        let findings = run_checks(&examined);
        assert!(findings[0].advice.starts_with("start n3. "), "{findings:#?}");
        assert!(findings[1].advice.starts_with("the old member cannot be started"), "{findings:#?}");
    }
}
