//! Rewords the server's errors and hints for the command line. The server names API parameters, and its hints are meant
//! for API users.
//!
//! Invariant: a hint names only options that the typed command has.

use crate::client::Problem;
use std::ffi::OsStr;
use std::sync::OnceLock;

static COMMAND_OPTIONS: OnceLock<Vec<String>> = OnceLock::new();

/// Records the options of the command that this process runs.
pub fn set_command_options(names: Vec<String>) {
    COMMAND_OPTIONS.get_or_init(|| names);
}

fn has_option(name: &str) -> bool {
    COMMAND_OPTIONS.get().is_some_and(|names| names.iter().any(|known| known == name))
}

pub(crate) fn hint_for_unknown_outcome() -> &'static str {
    if has_option("idempotency-key") {
        "check whether it took effect before you retry; a retry is safe if it reuses the --idempotency-key of the \
         first attempt"
    } else {
        "check whether it took effect before you retry"
    }
}

/// Returns the problem's summary, with each API parameter replaced by the flag that the user typed for it.
pub(crate) fn reword_problem(problem: &Problem, typed: &[impl AsRef<OsStr>]) -> String {
    let parameter = problem.more.get("parameter").and_then(serde_json::Value::as_str).unwrap_or_default();
    let summary = problem.summary();
    let mut text = String::with_capacity(summary.len());
    for (at, part) in summary.split('`').enumerate() {
        let name = part.to_ascii_lowercase();
        let flag = if name == "revision" { "--rev".to_owned() } else { format!("--{}", name.replace('_', "-")) };
        match at % 2 {
            0 => text.push_str(part),
            _ if was_flag_typed(&flag, typed) => text.push_str(&flag),
            // The parameter was given as a positional argument.
            _ if name == parameter => text.push_str(&name.replace(['_', '-'], " ")),
            _ => text.extend(["`", part, "`"]),
        }
    }
    text
}

fn was_flag_typed(flag: &str, typed: &[impl AsRef<OsStr>]) -> bool {
    typed
        .iter()
        .filter_map(|word| word.as_ref().to_str()?.strip_prefix(flag))
        .any(|rest| rest.is_empty() || rest.starts_with('='))
}

/// Returns the command-line hint for a problem, falling back to the server's hint.
pub fn hint_for_problem(problem: &Problem) -> Option<String> {
    let hint = match problem.code.as_str() {
        // The message already says what was wrong.
        "revision-in-future" | "precondition-failed" | "invalid-parameter" => return None,
        "empty-key" => "a key cannot be empty; `tenure ls` lists the existing keys",
        "bad-ttl" => "a TTL must be between 1s and 365d",
        "key-exists" if has_option("on-conflict") => "use --on-conflict to choose what happens to existing keys",
        "unauthenticated" => "log in with `tenure login NAME`, or pass --user (TENURE_USER) or --token (TENURE_TOKEN)",
        "fenced" => {
            "you no longer hold it, so stop the work that it protected; a fencing token is valid only in the cluster \
             that issued it"
        }
        "outcome-unknown" => hint_for_unknown_outcome(),
        "fence-required" if has_option("fence") => {
            "hold it while you write, as in `tenure lock NAME -- tenure …`, or pass its token with --fence NAME=TOKEN; \
             for an election, use `tenure elect` or election:NAME=TOKEN"
        }
        "fence-required" => "this command cannot write under a guarded prefix; `tenure guard` lists the guards",
        "idempotency-key-reused" => "use a different --idempotency-key for each new command",
        "would-lose-quorum" if has_option("force") => {
            "bring the unreachable voters back first, or add --force to remove the member anyway"
        }
        "would-lose-quorum" => "bring the unreachable voters back first; `tenure member ls` shows them",
        "no-such-route" if problem.more.contains_key("namespace") => {
            "give a member's own client address in --endpoints"
        }
        "no-such-route" => "the member may be older than this program; `tenure status` shows its version",
        "in-maintenance" => "`tenure discover --absent` says why, and `tenure maintenance NAME/INSTANCE --end` ends it",
        "auth-off" => "turn authentication on with `tenure auth enable`; until then, every request is allowed",
        "namespace-not-found" => "`tenure namespace ls` lists the namespaces",
        "member-not-found" => "`tenure member ls` lists the members",
        "group-not-found" => "`tenure group ls` lists the groups",
        "member-holds-replica" => {
            "move those groups to other members first, with `tenure group set GROUP --on MEMBER,…`, or with \
             `tenure member drain` if autopilot is on"
        }
        "user-not-found" => "`tenure user ls` lists the users",
        "lease-not-found" => "it may have expired; `tenure lease ls` lists the leases",
        "role-not-found" => "`tenure role ls` lists the roles, and `tenure role add` creates one",
        "token-not-found" => "`tenure token ls` lists the tokens",
        "role-exists" => "choose another name; `tenure role set` can change any role that is not built in",
        "user-exists" | "namespace-exists" => "choose another name, or change the existing one",
        "out-of-range" if has_option("min") => {
            "the counter is unchanged, because the result would be below --min or above --max"
        }
        "cost-over-burst" if has_option("burst") => "--cost cannot exceed --burst: raise --burst or lower --cost",
        "limit-mismatch" if has_option("limit") => {
            "the first caller set the limit: omit --limit, or pass the same value"
        }
        "lock-held" | "leader-exists" if has_option("try") => "omit --try to wait for it",
        _ => return problem.hint.clone(),
    };
    Some(hint.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse_problem(document: &str) -> Problem {
        serde_json::from_str(document).unwrap()
    }

    #[test]
    fn error_names_the_flag_that_the_user_typed() {
        let ttl =
            parse_problem(r#"{"code":"invalid-parameter","parameter":"ttl","detail":"`ttl` is missing, or `x`"}"#);
        assert_eq!(reword_problem(&ttl, &["tenure", "put", "--ttl", "5"]), "--ttl is missing, or `x`");
        assert_eq!(reword_problem(&ttl, &["tenure", "put", "--ttl=5"]), "--ttl is missing, or `x`");
        assert_eq!(reword_problem(&ttl, &["tenure", "lease", "grant", "5"]), "ttl is missing, or `x`");
        let revision = parse_problem(r#"{"code":"x","detail":"`revision` is 5"}"#);
        assert_eq!(reword_problem(&revision, &["--rev", "5"]), "--rev is 5");
        let typed = parse_problem(r#"{"code":"x","detail":"`Content-Type` is not"}"#);
        assert_eq!(reword_problem(&typed, &["--content-type=x"]), "--content-type is not");
    }

    #[test]
    fn hints_name_no_option_that_the_command_lacks() {
        // No command's options are recorded in a unit test.
        for code in [
            "key-exists",
            "fenced",
            "outcome-unknown",
            "fence-required",
            "would-lose-quorum",
            "out-of-range",
            "cost-over-burst",
            "limit-mismatch",
            "lock-held",
        ] {
            let hint = hint_for_problem(&parse_problem(&format!(r#"{{"code":"{code}"}}"#))).unwrap_or_default();
            assert!(!hint.contains("--"), "{code}: {hint}");
        }
    }

    #[test]
    fn cli_hint_replaces_server_hint_for_known_codes() {
        let refused = parse_problem(r#"{"code":"auth-off","hint":"PUT /v1/auth turns it on"}"#);
        assert!(hint_for_problem(&refused).unwrap().contains("tenure auth enable"));
        let other = parse_problem(r#"{"code":"new","hint":"as told"}"#);
        assert_eq!(hint_for_problem(&other).as_deref(), Some("as told"));
    }
}
