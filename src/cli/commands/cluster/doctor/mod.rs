//! `doctor`: examines a cluster and recommends what to do.
//!
//! Invariants: everything reported was just measured or read, and examining changes nothing. This module collects the
//! facts over the client ports (`collect`) and prints the findings. The checks are in `node::doctor`.

mod collect;
pub(super) mod members;
mod metrics_page;

use crate::args::Doctor;
use crate::commands::configuration::stored_schemas::report_rule_problems;
use owo_colors::Style;
use std::time::Duration;
use tenure_node::doctor::facts::ClusterFacts;
use tenure_node::doctor::{Finding, Level, build_json_report, run_checks};
use tenure_shell::exit::{self, CliError};
use tenure_shell::output::{Mode, escape_multiline};
use tenure_shell::session::Session;
use tenure_shell::session::destination::qualify_cluster_commands;

const SCHEMAS_TIMEOUT: Duration = Duration::from_secs(5);
const PERMISSION_HINT: &str = "check that --user names a cluster-wide user with the role `on-call`, `operator` or \
    `root`. Users that belong to a namespace cannot run doctor";

pub(crate) async fn doctor(session: &mut Session, _: &Doctor) -> Result<(), CliError> {
    let mode = session.mode.require_one_of(Mode::BASIC)?;
    session.reject_curl("checking all members")?;
    session.client = session.client.without_namespace();
    let examined = Box::pin(examine_cluster(session))
        .await
        .map_err(|error| members::with_hint_if_denied(error, PERMISSION_HINT))?;
    let mut findings = run_checks(&examined);
    // This adds nothing critical, and must not hold up the report of an outage.
    if examined.leader().is_some() {
        tokio::time::timeout(SCHEMAS_TIMEOUT, Box::pin(report_rule_problems(session, &examined, &mut findings)))
            .await
            .ok();
        findings.sort_by_key(|finding| finding.level);
    }
    match mode {
        Mode::Human => print_findings(session, &examined, &findings)?,
        Mode::Ndjson => findings.iter().try_for_each(|finding| session.out.print_json_line(finding))?,
        _ => session.out.print_json(&build_json_report(&examined, &findings))?,
    }
    // Notes are informational and need no action.
    if findings.iter().any(|finding| finding.level != Level::Note) {
        return Err(CliError::SilentExit(exit::UNHEALTHY));
    }
    Ok(())
}

async fn examine_cluster(session: &Session) -> Result<ClusterFacts, CliError> {
    collect::collect_facts(session, members::discover_members(session).await?).await
}

fn print_findings(session: &mut Session, examined: &ClusterFacts, findings: &[Finding]) -> Result<(), CliError> {
    for finding in findings {
        let (label, style) = match finding.level {
            Level::Now => ("CRITICAL", Style::new().bright_red().bold()),
            Level::Soon => ("WARNING ", Style::new().yellow().bold()),
            Level::Note => ("INFO    ", Style::new().cyan()),
        };
        let label = session.out.colourize(label, style);
        session.out.print_raw_line(format!("{label}  {}", escape_multiline(&finding.problem)))?;
        session.out.print_lines(qualify_cluster_commands(&format!("          {}", finding.advice)))?;
        if !finding.command.is_empty() {
            session.out.print_lines(qualify_cluster_commands(&format!("          $ {}", finding.command)))?;
        }
    }
    let problems = findings.iter().filter(|finding| finding.level != Level::Note).count();
    session.out.print_line(format_summary(examined.member_reports().count(), examined.members.len(), problems))
}

fn format_summary(checked: usize, members: usize, problems: usize) -> String {
    let scope = match (checked, members) {
        (0, _) => "could not check any member".to_owned(),
        (1, 1) => "checked 1 member".to_owned(),
        _ => format!("checked {checked} of {members} members"),
    };
    match problems {
        0 => format!("{scope}: no problems found"),
        1 => format!("{scope}: 1 problem"),
        _ => format!("{scope}: {problems} problems"),
    }
}

#[cfg(test)]
mod tests {
    use super::format_summary;

    #[test]
    fn summary_counts_members_and_problems() {
        assert_eq!(format_summary(1, 1, 0), "checked 1 member: no problems found");
        assert_eq!(format_summary(2, 3, 1), "checked 2 of 3 members: 1 problem");
        assert_eq!(format_summary(0, 0, 2), "could not check any member: 2 problems");
    }
}
