//! `status`, `health`, `hash` and `compact`: commands about members rather than keys.

use super::own_member::{OwnMember, list_failed_checks};
use crate::args::{self, Compact, Hash};
use crate::client::{Answer, Endpoint, Error, Method, Request, WHOAMI, format_api_duration};
use crate::commands::access::tokens::try_get;
use serde_json::{Value, json};
use std::time::Duration;
use tenure_messages::access::Caller;
use tenure_messages::cluster::{Certificate, Compaction, HashReply, Status};
use tenure_messages::data::NamespaceList;
use tenure_shell::exit::{self, CliError};
use tenure_shell::output::units::{format_duration_ms, format_size};
use tenure_shell::output::{Mode, escape_bytes};
use tenure_shell::session::{Session, print_note};

/// One endpoint's response or error.
struct Reply {
    endpoint: Endpoint,
    answer: Result<Answer, Error>,
}

/// Sends the same request to every endpoint, without failover.
async fn send_to_each_endpoint(session: &Session, request: &Request) -> Vec<Reply> {
    let mut answers = Vec::new();
    for endpoint in session.client.endpoints() {
        answers.push(Reply { endpoint: endpoint.clone(), answer: session.client.send_to(endpoint, request).await });
    }
    answers
}

/// Returns the first failure as the command's error. Called after all responses have been printed.
fn fail_on_first_error(answers: Vec<Reply>) -> Result<(), CliError> {
    let (has_several, has_answer) = (answers.len() > 1, answers.iter().any(|reply| reply.answer.is_ok()));
    let Some(error) = answers.into_iter().find_map(|reply| reply.answer.err()) else { return Ok(()) };
    if !(has_several && error.is_member_down()) {
        return Err(error.into());
    }
    // The usual hint suggests `tenure serve`, which would start an empty store at a member's address.
    let hint = if has_answer {
        "if that member is stopped, restart it with its usual settings; `tenure doctor` checks the whole cluster"
    } else {
        "check that the members are running, and that --endpoints or TENURE_ENDPOINTS has their addresses"
    };
    Err(CliError::from(error).with_hint(hint.to_owned()))
}

pub(crate) async fn show_status(session: &mut Session, args: &args::Status) -> Result<(), CliError> {
    let mode = session.mode.require_one_of(Mode::BASIC)?;
    let request = Request::new(Method::Get, "/v1/status");
    if session.print_if_curl(&request)? {
        return Ok(());
    }
    loop {
        let answers = send_to_each_endpoint(session, &request).await;
        if args.watch.is_some() && session.out.is_terminal() {
            session.out.clear_screen()?;
        }
        match mode {
            Mode::Human => print_status_table(session, &answers, args.watch.is_some())?,
            _ => print_replies_as_json(session, mode, &answers)?,
        }
        if answers.iter().all(|reply| reply.answer.is_ok()) && args.watch.is_none() {
            print_scope_notes(session, &answers).await?;
        }
        match args.watch {
            None => return fail_on_first_error(answers),
            Some(every) => {
                session.out.flush()?;
                tokio::time::sleep(every.max(Duration::from_millis(100))).await;
            }
        }
    }
}

/// Says which namespace and group the table covers. For a user of a namespace, the server reports that namespace.
async fn print_scope_notes(session: &mut Session, answers: &[Reply]) -> Result<(), CliError> {
    if session.mode != Mode::Human {
        return Ok(());
    }
    // Looking up the user's namespace needs a leader. Without one, it would wait for seconds and then fail.
    let knows_leader = |answer: &Answer| answer.json::<Status>().is_ok_and(|facts| facts.leader.is_some());
    if !session.client.credentials().is_anonymous() && answers.iter().flat_map(|reply| &reply.answer).all(knows_leader)
    {
        let caller = try_get::<Caller>(session, WHOAMI).await;
        if let Some(name) = caller.and_then(|caller| caller.user_namespace).filter(|name| *name != "default") {
            session.out.flush()?;
            print_note(&format!("REVISION and KEYS are for your namespace, {name}"));
            return Ok(());
        }
    }
    note_other_namespaces(session).await;
    super::groups::note_other_groups(session).await
}

/// Says that the table counts only the default namespace, if there are others.
async fn note_other_namespaces(session: &Session) {
    let mut has_others = session.client.namespace().is_some_and(|name| name != "default");
    // Scripts that poll the status are spared the extra request.
    if !has_others && session.out.is_terminal() {
        has_others =
            try_get::<NamespaceList>(session, "/v1/namespaces").await.is_some_and(|list| list.namespaces.len() > 1);
    }
    if has_others {
        print_note("REVISION and KEYS are for the default namespace only; `tenure ns ls` shows all namespaces");
    }
}

/// Says which view is the newest, if the members do not all follow the same leader.
fn describe_disagreement(all: &[Status]) -> Option<String> {
    if all.iter().any(|facts| facts.cluster_id != all[0].cluster_id) {
        return Some("these endpoints belong to different clusters; run `tenure doctor`".to_owned());
    }
    let newest = all.iter().filter(|facts| facts.leader.is_some()).max_by_key(|facts| facts.term)?;
    let others: Vec<&str> =
        all.iter().filter(|facts| facts.leader != newest.leader).map(|facts| &*facts.name).collect();
    let (leader, term) = (newest.leader.as_ref()?, newest.term);
    (!others.is_empty()).then(|| {
        format!("the members disagree: {leader} leads in term {term}, but is not followed by {}", others.join(", "))
    })
}

fn print_status_table(session: &mut Session, answers: &[Reply], is_watching: bool) -> Result<(), CliError> {
    let (mut rows, mut certificates, mut failures) = (Vec::new(), Vec::new(), Vec::new());
    let all: Vec<Status> = answers.iter().flat_map(|reply| &reply.answer).flat_map(Answer::json).collect();
    failures.extend(describe_disagreement(&all));
    for Reply { endpoint, answer } in answers {
        let Ok(answer) = answer else { continue };
        let facts: Status = answer.json()?;
        if !facts.missing.is_empty() {
            failures.push(format!("{} has no quorum: it cannot reach {}", facts.name, facts.missing.join(", ")));
        }
        if !facts.broken_links.is_empty() {
            failures.push(format!("{} has a broken link to {}", facts.name, facts.broken_links.join(", ")));
        }
        failures.extend(facts.apply_stall.map(|why| format!("{} applies no writes: {why}", facts.name)));
        let snapshot = "cannot write a snapshot, so its log keeps growing";
        failures.extend(facts.snapshot_failure.map(|why| format!("{} {snapshot}: {why}", facts.name)));
        let certificate = "could not reload its certificates and still uses the old ones";
        failures.extend(facts.certificate_failure.map(|why| format!("{} {certificate}: {why}", facts.name)));
        for Certificate { usage, subject, not_after } in &facts.certificates {
            certificates.push(format!(
                "{}: {usage} certificate for {} is valid until {not_after}",
                facts.name,
                escape_bytes(subject.as_bytes())
            ));
        }
        let role = match (facts.is_leader, facts.learner) {
            (true, _) => "leader",
            (false, true) => "learner",
            (false, false) => "follower",
        };
        let uptime = if session.out.is_terminal() {
            format_duration_ms(facts.uptime_ms)
        } else {
            humantime::format_duration(Duration::from_secs(facts.uptime_ms / 1000)).to_string()
        };
        rows.push(vec![
            endpoint.authority().to_owned(),
            facts.name,
            facts.version,
            role.to_owned(),
            facts.leader.unwrap_or_else(|| "none".to_owned()),
            facts.term.to_string(),
            facts.revision.to_string(),
            facts.applied_index.to_string(),
            facts.keys.to_string(),
            format!("{} of {}", format_size(facts.db_bytes_in_use), format_size(facts.quota_bytes)),
            format_size(facts.db_bytes),
            uptime,
            if facts.alarms.is_empty() { "-".to_owned() } else { facts.alarms.join(", ") },
        ]);
    }
    if !rows.is_empty() {
        let header = [
            "ENDPOINT", "NAME", "VERSION", "ROLE", "LEADER", "TERM", "REVISION", "APPLIED", "KEYS", "DATA", "DISK",
            "UP", "ALARMS",
        ];
        session.out.print_table(&header, rows)?;
    }
    certificates.iter().try_for_each(|line| session.out.print_line(line))?;
    session.out.flush()?;
    failures.iter().for_each(|line| print_note(line));
    // Without --watch, the first failure is reported as the command's error instead.
    for error in answers.iter().filter_map(|reply| reply.answer.as_ref().err()).skip(usize::from(!is_watching)) {
        print_note(&format!("error: {error}"));
    }
    Ok(())
}

/// Prints one JSON document for a single endpoint, or an array for several. NDJSON has a line for each.
fn print_replies_as_json(session: &mut Session, mode: Mode, answers: &[Reply]) -> Result<(), CliError> {
    if let ([Reply { answer: Ok(answer), .. }], Mode::Json) = (answers, mode) {
        return session.out.print_raw_json(&answer.body);
    }
    let mut documents = Vec::new();
    for Reply { endpoint, answer } in answers {
        match answer {
            Ok(answer) => {
                let mut document: Value = answer.json()?;
                document["endpoint"] = endpoint.base_url().into();
                documents.push(document);
            }
            Err(error) if answers.len() > 1 => {
                documents.push(json!({ "endpoint": endpoint.base_url(), "error": error.to_string() }));
            }
            Err(_) => {}
        }
    }
    match mode {
        Mode::Ndjson => documents.iter().try_for_each(|document| session.out.print_json_line(document)),
        _ if documents.is_empty() => Ok(()),
        _ => session.out.print_json(&documents),
    }
}

pub(crate) async fn check_health(session: &mut Session) -> Result<(), CliError> {
    let mode = session.mode.require_one_of(Mode::BASIC)?;
    let request = Request::new(Method::Get, "/readyz").flag("verbose", true);
    if session.print_if_curl(&request)? {
        return Ok(());
    }
    let answers = send_to_each_endpoint(session, &request).await;
    let mut verdicts = Vec::new();
    for Reply { endpoint, answer } in &answers {
        let reason = match answer {
            Ok(_) => None,
            Err(error)
                if error.has_code("tls-required")
                    && let Some(own) = OwnMember::from_environment() =>
            {
                own.check_readiness(endpoint).await.err()
            }
            Err(error) => Some(describe_health_failure(error)),
        };
        verdicts.push((endpoint, reason));
    }
    match mode {
        Mode::Human => {
            for (endpoint, reason) in &verdicts {
                match reason {
                    None => session.out.print_line(format!("{endpoint} is healthy"))?,
                    Some(reason) => session.out.print_line(format!("{endpoint} is unhealthy: {reason}"))?,
                }
            }
        }
        _ => {
            let to_json = |(endpoint, reason): &(&Endpoint, Option<String>)| json!({ "endpoint": endpoint.base_url(), "healthy": reason.is_none(), "reason": reason });
            // As in `status`, several endpoints make an array.
            match Vec::from_iter(verdicts.iter().map(to_json)) {
                all if mode == Mode::Json && all.len() > 1 => session.out.print_json(&all)?,
                all => all.iter().try_for_each(|document| session.out.print_json_line(document))?,
            }
        }
    }
    if verdicts.iter().any(|(_, reason)| reason.is_some()) {
        Err(CliError::SilentExit(exit::UNHEALTHY))
    } else {
        Ok(())
    }
}

/// Returns the failed checks if the member listed them, or else the error's summary.
fn describe_health_failure(error: &Error) -> String {
    let Some(problem) = error.problem() else { return error.to_string() };
    list_failed_checks(&problem.document).unwrap_or_else(|| problem.summary())
}

pub(crate) async fn compact_history(session: &mut Session, args: &Compact) -> Result<(), CliError> {
    let is_up_to_now = args.up_to.revision.is_none() && args.up_to.keep.is_none();
    let request = Request::new(Method::Post, "/v1/compact")
        .with_optional_param("revision", args.up_to.revision.as_ref())
        .with_optional_param("keep_revisions", args.up_to.keep_revisions.or(is_up_to_now.then_some(0)))
        .with_optional_param("keep", args.up_to.keep.map(format_api_duration));
    let request = args.fence.add_to_request(request);
    if args.erase {
        return super::erase::compact_and_erase(session, &request, args.yes).await;
    }
    let Some(compacted) = session.fetch_or_print_json::<Compaction>(&request).await? else { return Ok(()) };
    session.out.print_line(match compacted.compacted_revision {
        ..=0 => "nothing was compacted: all history is still available".to_owned(),
        revision => format!("compacted history up to revision {revision}; older revisions can no longer be read"),
    })
}

pub(crate) async fn show_hashes(session: &mut Session, args: &Hash) -> Result<(), CliError> {
    let mode = session.mode.require_one_of(Mode::BASIC)?;
    let request = Request::new(Method::Get, "/v1/hash").with_optional_param("revision", args.rev);
    if session.print_if_curl(&request)? {
        return Ok(());
    }
    let answers = send_to_each_endpoint(session, &request).await;
    if mode == Mode::Human {
        let mut rows = Vec::new();
        for Reply { endpoint, answer } in &answers {
            let Ok(answer) = answer else { continue };
            let HashReply { hash, revision, compacted_revision, applied_index } = answer.json()?;
            let numbers = vec![revision.to_string(), compacted_revision.to_string(), applied_index.to_string()];
            rows.push([vec![endpoint.authority().to_owned(), hash], numbers].concat());
        }
        if !rows.is_empty() {
            session.out.print_table(&["ENDPOINT", "HASH", "REVISION", "COMPACTED", "APPLIED"], rows)?;
        }
    } else {
        print_replies_as_json(session, mode, &answers)?;
    }
    fail_on_first_error(answers)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn newest_view_is_believed_where_members_disagree() {
        let facts = |name: &str, leader: Option<&str>, term| Status {
            name: name.to_owned(),
            leader: leader.map(str::to_owned),
            term,
            ..Status::default()
        };
        let all =
            [facts("n1", Some("n1"), 3), facts("n2", Some("n3"), 4), facts("n3", Some("n3"), 4), facts("n4", None, 5)];
        let expected = "the members disagree: n3 leads in term 4, but is not followed by n1, n4";
        assert_eq!(describe_disagreement(&all).unwrap(), expected);
        assert_eq!((describe_disagreement(&all[1..3]), describe_disagreement(&all[3..])), (None, None));
    }
}
