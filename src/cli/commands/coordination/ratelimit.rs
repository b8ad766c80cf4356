//! `tenure ratelimit`: takes permits, or peeks at or resets a limit. A refusal exits with 5, like a lock that is held.

use crate::args::Ratelimit;
use crate::client::{Method, Request, format_api_duration};
use crate::commands::keys::write::{Summary, print_response};
use tenure_messages::coordination::RateDecision;
use tenure_messages::data::Deleted;
use tenure_shell::exit::CliError;
use tenure_shell::listing::format_count;
use tenure_shell::output::units::format_duration_ms;
use tenure_shell::output::{Mode, escape_bytes};
use tenure_shell::session::{Session, with_idempotency_key};

pub(crate) async fn ratelimit(session: &mut Session, args: &Ratelimit) -> Result<(), CliError> {
    let mode = session.mode.require_one_of(Mode::WITH_VALUE)?;
    let method = match (args.peek, args.reset) {
        (true, _) => Method::Get,
        (_, true) => Method::Delete,
        _ => Method::Post,
    };
    let takes = method == Method::Post;
    let request = Request::for_key(method, "/v1/ratelimits/", &args.key.0)
        .with_optional_param("limit", args.limit)
        .with_optional_param("per", args.per.map(format_api_duration))
        .with_optional_param("burst", args.burst)
        .with_optional_param("cost", (takes && args.cost != 1).then_some(args.cost))
        .flag("strict", takes);
    let request = with_idempotency_key(request, &args.retry);
    let request = if args.peek { request } else { args.fence.add_to_request(request) };
    let Some(answer) = session.send_or_print_curl(&request).await? else { return Ok(()) };
    if args.reset {
        let key = escape_bytes(&args.key.0);
        let say = |reset: Deleted| match reset.deleted {
            0 => format!("nothing to reset: rate limit {key} has all its permits"),
            _ => format!("reset rate limit {key}"),
        };
        return print_response(session, mode, &answer, |reset: Deleted| Summary::new(say(reset), ""));
    }
    print_response(session, mode, &answer, |state: RateDecision| {
        let verdict = if state.allowed { "allowed" } else { "not allowed" };
        let wait = if state.allowed { String::new() } else { format!(", again in {} ms", state.retry_after_ms) };
        let mut text = format!("{verdict}, {} left", format_count(state.remaining, "permit", "permits"));
        if !state.allowed {
            text += &format!("; try again in {}", format_duration_ms(state.retry_after_ms));
        }
        Summary::new(format!("{verdict}, {} left{wait}", state.remaining), state.remaining).on_terminal(text)
    })
}
