//! Signing in with the identity provider: `/v1/auth/oidc`.
//!
//! Invariant: a token is returned only if it is valid in the namespace that the request names.

use super::accounts::parse_body_fields;
use super::auth::set_session_cookie;
use crate::call::{Call, NAMESPACED_PARAMS, Outcome};
use crate::errors::problem::Problem;
use crate::errors::status::Code;
use crate::json::Writer;
use crate::receive;
use hyper::StatusCode;
use tenure_env::format_timestamp;
use tenure_messages::access::LoginToken;
use tenure_model::{AuthRefusal, Failure, Need};
use tenure_service::PresentedCredentials;
use tenure_service::audit::AuthMethod;
use tenure_service::auth::jwt::device::{Challenge, SignInStatus};

/// The default polling interval of RFC 8628.
const POLL_INTERVAL_S: u64 = 5;

pub(crate) async fn start_or_poll_sign_in(call: &mut Call) -> Outcome {
    call.parse_query(&NAMESPACED_PARAMS)?;
    let body = receive::read_json_body(call).await?;
    let mut fields = parse_body_fields(&body)?;
    let (device_code, is_for_browser) =
        (fields.take_string("device_code")?, fields.take_bool("cookie")?.unwrap_or(false));
    fields.reject_unknown_fields()?;
    let is_enabled = call.service.auth().wait_and_check_enabled().await?;
    let Some(provider) = call.service.auth().identity_provider().filter(|_| is_enabled).cloned() else {
        let problem = Problem::new(Code::AuthOff, "login with an identity provider is not configured");
        return Err(problem.with_hint("enable authentication, and start the members with `oidc-issuer`"));
    };
    let failed = |why| {
        Problem::new(Code::NotReady, format!("the identity provider cannot be used: {why}"))
            .with_hint("retry, or log in with a password")
    };
    let Some(device_code) = device_code else {
        let challenge = provider.begin_sign_in(&*call.state.entropy).await.map_err(failed)?;
        return respond_sign_in_pending(call, "pending", Some(challenge));
    };
    match provider.poll_sign_in(&device_code).await.map_err(failed)? {
        SignInStatus::Pending => respond_sign_in_pending(call, "pending", None),
        SignInStatus::SlowDown => respond_sign_in_pending(call, "slow-down", None),
        SignInStatus::Denied { reason } => Err(Failure::from(AuthRefusal::Unacceptable(reason)).into()),
        SignInStatus::Confirmed { token } => respond_with_token(call, &token, is_for_browser).await,
    }
}

fn respond_sign_in_pending(call: &mut Call, state: &str, challenge: Option<Challenge>) -> Outcome {
    // The audit log gets one line for the login, not one for each poll.
    call.trail.iter().for_each(|trail| trail.suppress_line());
    let mut json = Writer::with_capacity(256);
    json.begin_object();
    json.write_string("state", state);
    if let Some(challenge) = challenge {
        json.write_string("device_code", &challenge.device_code);
        json.write_string("user_code", &challenge.user_code);
        json.write_string(
            "verification_uri",
            &challenge.verification_uri_complete.unwrap_or(challenge.verification_uri),
        );
        json.write_u64("interval_ms", challenge.interval.unwrap_or(POLL_INTERVAL_S).saturating_mul(1_000));
    }
    json.end_object();
    call.json_response(StatusCode::ACCEPTED, None, json)
}

async fn respond_with_token(call: &mut Call, token: &str, is_for_browser: bool) -> Outcome {
    let (bearer, _) = call.service.login().enter(None, PresentedCredentials::Token(token), None).await?;
    if let Some(trail) = &call.trail {
        trail.record_auth_method(AuthMethod::Token, None);
        call.service.login().audit_caller(trail, &bearer.caller, PresentedCredentials::Token(token));
        call.service.namespace().into_iter().for_each(|namespace| trail.record_namespace(namespace));
    }
    call.service.auth().authorize(&bearer.caller, &Need::Grant)?;
    let ends_ms = bearer.ends_ms.ok_or(Failure::from(AuthRefusal::InvalidToken))?;
    let login = LoginToken { token: token.to_owned(), expires_at: format_timestamp(ends_ms) };
    let mut reply = call.respond(StatusCode::OK, None, &login)?;
    if is_for_browser {
        set_session_cookie(call, &mut reply, token, ends_ms.saturating_sub(call.state.clock.wall_ms()) / 1_000);
    }
    Ok(reply)
}
