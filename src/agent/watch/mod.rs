//! `watch`: follows changes across reconnects, and prints them or runs a command on them.

mod checkpoint;
mod child;
mod run;
mod show;

use crate::args::{BARE_PREFIX, RawBytes, RunMode, Watch};
use crate::feed::Feed;
use checkpoint::Checkpoint;
pub use show::format_event;
use tenure_client::internal::follow::Follower;
use tenure_shell::client::{Method, Request};
use tenure_shell::exit::{COMPACTED, CliError};
use tenure_shell::folders::{note_folder_hint, reject_stored_neighbours};
use tenure_shell::output::Mode;
use tenure_shell::parse_time::RevisionOrTime;
use tenure_shell::session::Session;
use tenure_shell::signals::Signals;

pub async fn watch(session: &mut Session, args: &Watch) -> Result<(), CliError> {
    if has_bare_prefix(args) && args.keys.is_empty() {
        return Err(CliError::Usage("--prefix needs a prefix; to watch all keys, leave it out".to_owned()));
    }
    let mode = session.mode.require_one_of(Mode::WITH_VALUE)?;
    let mut checkpoint = args.checkpoint.as_deref().map(Checkpoint::open).transpose()?;
    // A saved checkpoint takes precedence over `--after`.
    let reached = checkpoint.as_ref().and_then(Checkpoint::position);
    let after =
        reached.as_ref().map(|reached| reached.revision).or(args.after.as_ref().and_then(RevisionOrTime::revision));
    let request =
        build_watch_request(args).with_optional_param("after", args.after.as_ref().filter(|_| after.is_none()));
    if session.print_if_curl(&request.clone().with_optional_param("after", after).streaming())? {
        return Ok(());
    }
    if !has_bare_prefix(args) {
        for key in &args.keys {
            note_folder_hint(&key.0, "watch --prefix", "follows");
        }
    }
    let bare_prefixes = args.keys.iter().filter(|_| has_bare_prefix(args));
    for prefix in bare_prefixes.chain(&args.prefixes).filter(|_| !args.command.is_empty()) {
        match reject_stored_neighbours(session, &prefix.0).await {
            // The watch itself waits out an outage, or reports the error.
            Err(CliError::Client(_)) => break,
            checked => checked?,
        }
    }
    let target = args.keys.iter().chain(&args.prefixes).next().map_or(&[][..], |target| &target.0);
    let mut follower = match reached {
        Some(position) => Follower::from_position(session.client.clone(), request, target, position),
        None => Follower::from_request(session.client.clone(), request, target, after),
    };
    if !needs_values(args, mode) {
        follower.allow_masked();
    }
    let mut follow = Feed::new("watch", follower);
    if args.initial && (args.types.is_empty() || args.types.iter().any(|kind| kind.name() == "delete")) {
        follow.report_vanished_keys();
    }
    let ended = if args.command.is_empty() {
        show::print_events(&mut follow, &mut session.out, mode, &mut checkpoint, &mut Signals::listen_for_stop()?).await
    } else {
        run::run(&mut follow, args, &mut checkpoint, &mut Signals::listen()?).await
    };
    let saved = checkpoint.map_or(Ok(()), |mut checkpoint| checkpoint.flush());
    ended.and(saved).map_err(|error| match (&error, args.checkpoint.as_deref().filter(|path| path.exists())) {
        (CliError::Client(_), Some(path)) if error.exit_code() == COMPACTED => error.with_hint(format!(
            "the position is saved in {}: add --initial to continue with the current keys, or delete the file to skip \
             the missed changes",
            path.display()
        )),
        _ => error,
    })
}

/// Whether values are passed on in a form that cannot say that one is masked.
fn needs_values(args: &Watch, mode: Mode) -> bool {
    if args.command.is_empty() { mode == Mode::Value } else { !matches!(args.mode, RunMode::Signal(_)) }
}

/// Whether the keys are prefixes: `watch a/ --prefix` is `watch --prefix a/`, as with the other commands.
fn has_bare_prefix(args: &Watch) -> bool {
    args.prefixes.iter().any(|prefix| prefix.0 == BARE_PREFIX.as_bytes())
}

fn build_watch_request(args: &Watch) -> Request {
    let mut request = Request::new(Method::Get, "/v1/watch");
    let bare = has_bare_prefix(args);
    let add = |request: Request, name, items: &[RawBytes]| {
        items
            .iter()
            .filter(|item| item.0 != BARE_PREFIX.as_bytes())
            .fold(request, |request, item| request.append_param(name, &item.0))
    };
    request = add(request, if bare { "prefix" } else { "key" }, &args.keys);
    request = add(request, "prefix", &args.prefixes);
    if !args.types.is_empty() {
        let names: Vec<&str> = args.types.iter().map(|kind| kind.name()).collect();
        request = request.with("types", names.join(","));
    }
    // A command also gets the previous value.
    request.flag("initial", args.initial).flag("prev", args.prev || !args.command.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::args::parse_for_test;

    fn request_target(args: &[&str]) -> String {
        build_watch_request(&parse_for_test(args.iter().copied())).path_and_query()
    }

    #[test]
    fn arguments_map_to_watch_query_parameters() {
        assert_eq!(request_target(&[]), "/v1/watch");
        assert_eq!(request_target(&["a", "b c", "--prefix", "p/"]), "/v1/watch?key=a&key=b%20c&prefix=p/");
        assert_eq!(request_target(&["a/", "b/", "--prefix"]), "/v1/watch?prefix=a/&prefix=b/");
        assert_eq!(
            request_target(&["a", "--initial", "--types", "delete,put"]),
            "/v1/watch?key=a&types=delete,put&initial"
        );
        assert_eq!(request_target(&["a", "--", "true"]), "/v1/watch?key=a&prev");
    }
}
