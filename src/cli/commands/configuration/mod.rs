//! `apply` and `undo`: get a plan from the member, show it, and carry out exactly that plan or nothing.

pub(crate) mod check;
mod layers;
pub(super) mod omissions;
mod plan;
pub(crate) mod rules;
mod sources;
pub(crate) mod stored_schemas;

use crate::args::{Apply, Approval, Global, Undo};
use crate::client::{Answer, Entry, Method, Request, quote};
use crate::commands::exclusions::reject_unmatched;
use crate::commands::history::changes::Done;
use crate::commands::keys::copy::{build_item, with_bytes};
use crate::commands::keys::write::{Summary, print_response};
use crate::commands::masking::{choose_secrets, explain_refused_mark, reject_skip_of_named_secret};
use crate::commands::transfer::manifests::reject_emptied_secret;
use omissions::Omissions;
use plan::Plan;
use serde_json::{Value, json};
use tenure_schema::scalars::is_type_hint;
use tenure_shell::exit::{COMPACTED, CONDITION_FAILED, CliError, DENIED, OUTCOME_UNKNOWN};
use tenure_shell::formats::prefix_schema::PrefixSchema;
use tenure_shell::output::{Mode, escape_bytes};
use tenure_shell::session::{Session, print_note, print_warning, with_idempotency_key};
use tenure_shell::stored_schema::fetch_prefix_schema;

pub(crate) async fn apply(session: &mut Session, args: &Apply, global: &Global) -> Result<(), CliError> {
    let mode = session.mode.require_one_of(Mode::WITH_VALUE)?;
    let prefix = args.prefix.as_ref().map_or(&b""[..], |prefix| &prefix.0);
    check_prefix(args, prefix)?;
    if args.from_ns.is_some() || args.from_context.is_some() {
        session.reject_curl("apply with --from-ns or --from-context")?;
        if args.unchanged_since.is_some() && args.from_revision.is_none() && !args.approval.dry_run && !args.check {
            let problem = "--unchanged-since does not cover the source, which may have changed since the review: add \
                           the --from-revision that --dry-run has printed";
            return Err(CliError::Usage(problem.to_owned()));
        }
    } else if args.from_revision.is_some() {
        return Err(CliError::Usage("--from-revision needs --from-ns or --from-context".to_owned()));
    }
    let sources = sources::read_sources(session, args, global, prefix).await?;
    let mut body = build_apply(args, prefix, &sources);
    let schema = args.schema.as_deref().map(sources::read_schema).transpose()?.map(|file| {
        body["schema"] = file.text.into();
        PrefixSchema::new(file.schema, String::new())
    });
    warn_about_slashes(session, prefix, &sources, schema).await?;
    let (approval, is_preview) = (&args.approval, args.approval.dry_run || args.check);
    let request = approval.fence.add_to_request(Request::new(Method::Post, "/v1/apply"));
    let trial = request.clone().with_json_body(&body).flag(if args.check { "plan_only" } else { "dry_run" }, true);
    let mut trial = approval.secrets.mask_unless_set(trial);
    let request = with_idempotency_key(request, &approval.retry);
    if session.is_curl_mode() {
        return session.print_if_curl(&if is_preview { trial } else { request.with_json_body(&body) }).map(drop);
    }
    let mut answer = match session.send(&trial).await {
        // A pipeline that shows plans in pull requests should need neither the right to write nor a guard's lock.
        Err(error) if approval.dry_run && (error.exit_code() == DENIED || needs_fence(&error)) => {
            trial = trial.flag("plan_only", true);
            let answer = session.send(&trial).await?;
            if needs_fence(&error) {
                print_warning(&format!("applying this plan would be refused: {}", error.message()));
            }
            answer
        }
        answer => answer.map_err(explain_failed_apply)?,
    };
    if args.check
        && let Some(without_types) = plan_without_types(session, args, &sources, &body, &answer).await?
    {
        print_note(
            "note: the keys were stored without the files' types. The next apply adds them: --dry-run shows where",
        );
        answer = without_types;
    }
    if let Some(revision) = sources.revision {
        let mut json = answer.json::<Value>()?;
        json["from_revision"] = revision.into();
        answer.body = json.to_string().into();
    }
    let find_omissions =
        |answer: &Answer| Omissions::from_apply(answer, &args.exclusions, prefix, &sources.leased_keys);
    let omissions = find_omissions(&answer)?;
    omissions.add_to_answer(&mut answer)?;
    let plan = show_plan(session, mode, &answer, is_preview)?;
    omissions.print(mode, &mut session.out)?;
    let (has_changes, changes) = (!plan.items.is_empty(), plan.count_changes());
    let mut place = if prefix.is_empty() { "all keys".to_owned() } else { escape_bytes(prefix) };
    place.extend(session.client.namespace().map(|name| format!(" in {name}")));
    if mode == Mode::Human && (is_preview || !has_changes) {
        let changes = if has_changes { format!("Would make {changes}") } else { "No changes".to_owned() };
        let (revision, rest) = (plan.unchanged_since, plan.describe_rest());
        session.out.print_line(format!("{changes} to {place}, as of revision {revision}.{rest}"))?;
        session.out.flush()?;
    }
    if args.check && has_changes {
        return Err(CliError::SilentExit(CONDITION_FAILED));
    }
    // A dry run fails here too, so that a pull request's check finds what its merge would.
    omissions.reject_expiring_setting()?;
    reject_unmatched(&omissions.unmatched_exclusions, plan.deleted)?;
    if sources.has_guessed_yaml && plan.replaces_all_keys() {
        let problem = "the input has none of the stored keys, so it may be an error message: nothing was applied";
        return Err(CliError::other(problem).with_hint("if these are your new settings, add --from yaml".to_owned()));
    }
    for key in plan.items.iter().map(plan::Change::key).filter(|key| sources.blank_secrets.contains(key)) {
        match reject_emptied_secret(session, &key).await {
            // A caller who may not read the secret cannot tell whether it is already empty.
            Err(error) if is_preview && error.exit_code() == DENIED => {
                print_warning(&format!("applying this plan would be refused if {} has a value", escape_bytes(&key)));
            }
            checked => checked?,
        }
    }
    if is_preview || (mode == Mode::Human && !has_changes) {
        if mode == Mode::Human && has_changes {
            let (revision, preview) = (plan.unchanged_since, if args.check { "--check" } else { "--dry-run" });
            let source = sources.revision.map(|at| format!(" --from-revision {at}")).unwrap_or_default();
            print_note(&format!(
                "To apply this plan only if the keys have not changed, replace {preview} with --unchanged-since \
                 {revision}{source}."
            ));
        }
        return Ok(());
    }
    reject_masked_sources(&plan, &sources.keys)?;
    plan.require_approval(approval, &format!("Apply {changes} to {place}?"))?;
    if !is_repeatable(approval) {
        body["unchanged_since"] = plan.unchanged_since.into();
    }
    let mut answer = session.send(&request.with_json_body(&body)).await.map_err(explain_failed_apply)?;
    // A key may have got a lease or a mark since the plan was made.
    find_omissions(&answer)?.add_to_answer(&mut answer)?;
    print_result(session, mode, &answer)
}

/// A plan can show a secret whose value its source has left out, but no apply can write it.
fn reject_masked_sources(plan: &Plan, keys: &sources::Keys) -> Result<(), CliError> {
    let mut changed = plan.items.iter().map(plan::Change::key);
    let Some(key) = changed.find(|key| keys.get(key).is_some_and(Entry::is_masked)) else { return Ok(()) };
    let problem = format!("{} is secret, and was read without its value, so nothing was applied", escape_bytes(&key));
    let hint = format!("read the source as a user who may see its secrets, or add --exclude {}", quote(&key));
    Err(CliError::other(problem).with_hint(hint))
}

fn check_prefix(args: &Apply, prefix: &[u8]) -> Result<(), CliError> {
    if prefix.last().is_some_and(u8::is_ascii_alphanumeric) && !args.keep_extra {
        let shown = escape_bytes(prefix);
        return Err(CliError::Usage(format!(
            "this would also delete keys such as {shown}2/a: use --prefix {shown}/, or add --keep-extra"
        )));
    }
    Ok(())
}

async fn warn_about_slashes(
    session: &Session,
    prefix: &[u8],
    sources: &sources::Sources,
    schema: Option<PrefixSchema>,
) -> Result<(), CliError> {
    if sources.paths_with_slashes.is_empty() || session.is_curl_mode() {
        return Ok(());
    }
    let schema = match schema {
        Some(schema) => schema,
        None => fetch_prefix_schema(session, prefix, false).await?,
    };
    if let Some(warning) = layers::warn_about_slashes(&sources.paths_with_slashes, &schema) {
        print_warning(&warning);
    }
    Ok(())
}

/// Asks for the plan again, without the content types of strings and nulls, and returns it if it is empty. Release
/// 0.4.0 stored no such types, and `--check` must still pass for its keys. The first plan cannot show that only types
/// differ, because it leaves secret values out.
async fn plan_without_types(
    session: &Session,
    args: &Apply,
    sources: &sources::Sources,
    body: &Value,
    answer: &Answer,
) -> Result<Option<Answer>, CliError> {
    let mut keys = sources.keys.clone();
    let remove_type = |entry: &mut Entry| {
        let value = entry.value_bytes();
        entry.content_type.take_if(|content_type| is_type_hint(content_type, &value))
    };
    if answer.json::<Plan>()?.items.is_empty() || keys.values_mut().filter_map(remove_type).count() == 0 {
        return Ok(None);
    }
    let mut body = body.clone();
    body["items"] = build_items(&keys, sources).into();
    let request = Request::new(Method::Post, "/v1/apply").with_json_body(&body).flag("plan_only", true);
    let answer = session.client.send(&args.approval.secrets.mask_unless_set(request)).await.ok();
    Ok(answer.filter(|answer| answer.json::<Plan>().is_ok_and(|plan| plan.items.is_empty())))
}

/// Whether the command may be retried with its idempotency key. The retry must send the same request, so the request cannot
/// contain the revision of the plan.
fn is_repeatable(approval: &Approval) -> bool {
    approval.yes && approval.retry.idempotency_key.is_some()
}

fn needs_fence(error: &CliError) -> bool {
    matches!(error, CliError::Client(error) if error.has_code("fence-required"))
}

/// The keys that expire in their source are named too, so that the member does not delete their twins.
fn build_items(keys: &sources::Keys, sources: &sources::Sources) -> Vec<Value> {
    let expiring = sources.leased_keys.iter().map(|key| with_bytes(json!({ "expires": true }), "key", key));
    let to_item = |(key, entry): (&Vec<u8>, &Entry)| {
        let mut item = build_item(key, entry);
        if sources.promoted_keys.contains(key) {
            item["promoted"] = true.into();
        }
        item
    };
    keys.iter().map(to_item).chain(expiring).collect()
}

fn build_apply(args: &Apply, prefix: &[u8], sources: &sources::Sources) -> Value {
    let body = json!({
        "items": build_items(&sources.keys, sources),
        "exclude": args.exclusions.to_patterns(prefix),
        "keep_extra": args.keep_extra,
        "allow_empty": args.allow_empty || args.keep_extra,
        "unchanged_since": args.unchanged_since,
        "all": args.all,
        // As in Kubernetes, a key that a Secret no longer has is deleted. But that must not ask for promoted secrets.
        "include_secrets": args.inclusion.include_secrets || (sources.has_secret_object && sources.revision.is_none()),
    });
    if args.all { body } else { with_bytes(body, "prefix", prefix) }
}

/// Prints the plan for people. Programs get it only if it is the result: as JSON, or as the number of changes.
fn show_plan(session: &mut Session, mode: Mode, answer: &Answer, is_result: bool) -> Result<Plan, CliError> {
    let plan: Plan = answer.json()?;
    if mode == Mode::Human {
        plan.print_changes(&mut session.out)?;
    } else if is_result {
        print_response(session, mode, answer, |_: Value| Summary::new("", plan.items.len()))?;
        session.out.flush()?;
    }
    Ok(plan)
}

fn print_result(session: &mut Session, mode: Mode, answer: &Answer) -> Result<(), CliError> {
    if answer.header("idempotency-replayed").is_some() {
        print_note(
            "an earlier command already used this idempotency key; showing its result without changing anything",
        );
    }
    Done::print(session, mode, answer)
}

/// Returns the key whose change made a plan fail, and the revision of that change.
fn find_conflict(error: &CliError) -> Option<(String, i64)> {
    let CliError::Client(error) = error else { return None };
    let more = &error.problem()?.more;
    Some((more.get("key")?.as_str()?.to_owned(), more.get("changed_at")?.as_i64()?))
}

fn explain_failed_apply(error: CliError) -> CliError {
    if let Some((key, revision)) = find_conflict(&error) {
        let (shown, look) = (escape_bytes(key.as_bytes()), quote(key.as_bytes()));
        let error = error.with_message(format!(
            "{shown} was changed at revision {revision}, after the plan was made, so nothing was applied"
        ));
        return error.with_hint(format!("`tenure log {look}` shows that change; then make a new plan"));
    }
    if error.message().contains("promoted is not known") {
        let hint =
            "the member is older than this program, and would promote secrets: upgrade it, or add --include-secrets";
        return error.with_hint(hint.to_owned());
    }
    match error.exit_code() {
        COMPACTED => error.with_hint("the plan is too old to be checked; make a new one with --dry-run".to_owned()),
        OUTCOME_UNKNOWN => error.with_hint("either all changes were applied or none: --check shows which".to_owned()),
        _ => explain_refused_mark(error),
    }
}

pub(crate) async fn undo(session: &mut Session, args: &Undo) -> Result<(), CliError> {
    let (mode, approval) = (session.mode.require_one_of(Mode::WITH_VALUE)?, &args.approval);
    let includes_secrets = args.inclusion.includes_secrets().unwrap_or(true);
    reject_skip_of_named_secret(session, args.prefix.as_ref().filter(|_| !includes_secrets)).await?;
    let bare = choose_secrets(Request::new(Method::Post, "/v1/undo"), includes_secrets);
    let bare = approval.fence.add_to_request(bare);
    let mut request = approval.secrets.mask_unless_set(bare.clone()).with_optional_param("revision", args.revision);
    if let Some(prefix) = &args.prefix {
        request = request.with("prefix", &prefix.0);
    }
    if session
        .print_if_curl(&with_idempotency_key(request.clone(), &approval.retry).flag("dry_run", approval.dry_run))?
    {
        return Ok(());
    }
    // A retry with an idempotency key skips the plan, which would conflict with the first attempt's changes.
    let has_plan = approval.dry_run || !is_repeatable(approval);
    if has_plan {
        let trial = request.clone().flag("dry_run", true);
        let mut answer = session.send(&trial).await.map_err(explain_failed_undo)?;
        if args.revision.is_none() {
            // A newer revision may follow the one that the plan has found.
            request = bare.with("revision", answer.json::<Plan>()?.undoes.revision.to_string());
            if !includes_secrets {
                // Without the prefix, the request no longer names a secret, so its plan may differ.
                answer = session.send(&approval.secrets.mask_unless_set(request.clone()).flag("dry_run", true)).await?;
            }
        }
        let omissions = Omissions::from_answer(&answer)?;
        omissions.add_to_answer(&mut answer)?;
        let plan = show_plan(session, mode, &answer, approval.dry_run)?;
        omissions.print(mode, &mut session.out)?;
        if mode == Mode::Human && plan.left_alone > 0 {
            print_note("note: to include keys with a TTL or a lease, use `tenure revert --leased`");
        }
        let mut name = format!("revision {}", plan.undoes.revision);
        name.extend(
            plan.undoes.message.as_ref().and_then(|text| text.lines().next()).map(|line| format!(" ({line:?})")),
        );
        if mode == Mode::Human && (approval.dry_run || plan.items.is_empty()) {
            let changes = if plan.items.is_empty() { "no changes".to_owned() } else { plan.count_changes() };
            return session.out.print_line(format!("Undoing {name} would make {changes}.{}", plan.describe_rest()));
        }
        if approval.dry_run {
            return Ok(());
        }
        plan.require_approval(approval, &format!("Undo {name}? This will make {}.", plan.count_changes()))?;
    }
    let request = with_idempotency_key(request, &approval.retry);
    let mut answer = session.send(&request).await.map_err(explain_failed_undo)?;
    let omissions = Omissions::from_answer(&answer)?;
    omissions.add_to_answer(&mut answer)?;
    if !has_plan {
        omissions.print(mode, &mut session.out)?;
    }
    print_result(session, mode, &answer)
}

fn explain_failed_undo(error: CliError) -> CliError {
    let Some((key, revision)) = find_conflict(&error) else { return explain_refused_mark(error) };
    let message =
        format!("{} was changed again at revision {revision}, so nothing was undone", escape_bytes(key.as_bytes()));
    error
        .with_message(message)
        .with_hint("to go back anyway, and lose the later changes, use `tenure revert KEY --to REVISION`".to_owned())
}
