//! Signing in with the identity provider: `/v1/auth/oidc`.
//!
//! Invariant: a token is returned only if it is valid in the namespace that the request names.

use super::accounts::members;
use super::auth::set_cookie;
use crate::api::call::{Call, IN_NAMESPACE, Outcome};
use crate::api::json::Writer;
use crate::api::problem::Problem;
use crate::api::receive;
use crate::api::status::Code;
use crate::env::moment;
use crate::model::{AuthRefusal, Failure, Need};
use crate::service::Shown;
use crate::service::audit::Came;
use crate::service::auth::jwt::device::{Challenge, Progress};
use hyper::StatusCode;

/// The default polling interval of RFC 8628.
const INTERVAL_S: u64 = 5;

pub(crate) async fn post(call: &mut Call) -> Outcome {
    call.query(&IN_NAMESPACE)?;
    call.body_is(&["application/json"])?;
    let body = receive::whole(call).await?;
    let mut fields = members(&body)?;
    let (device_code, is_for_browser) = (fields.text("device_code")?, fields.bool("cookie")?.unwrap_or(false));
    fields.finish()?;
    let Some(provider) = call.service.auth().identity_provider().filter(|_| call.service.auth().is_enabled()).cloned()
    else {
        let problem = Problem::new(Code::AuthOff, "signing in with an identity provider is not set up");
        return Err(problem.hint("turn authentication on, and start the members with `oidc-issuer`"));
    };
    let failed = |why| {
        Problem::new(Code::NotReady, format!("the identity provider cannot be used: {why}"))
            .hint("retry, or log in with a password")
    };
    let Some(device_code) = device_code else {
        return answer_unfinished(call, "pending", Some(provider.begin_sign_in().await.map_err(failed)?));
    };
    match provider.poll_sign_in(&device_code).await.map_err(failed)? {
        Progress::Pending => answer_unfinished(call, "pending", None),
        Progress::SlowDown => answer_unfinished(call, "slow-down", None),
        Progress::Denied { reason } => Err(Failure::from(AuthRefusal::Unacceptable(reason)).into()),
        Progress::Confirmed { token } => answer_token(call, &token, is_for_browser).await,
    }
}

fn answer_unfinished(call: &mut Call, state: &str, challenge: Option<Challenge>) -> Outcome {
    // The audit log gets one line for the login, not one for each poll.
    call.trail.iter().for_each(|trail| trail.is_told_in_parts());
    let mut json = Writer::with_capacity(256);
    json.open();
    json.text("state", state);
    if let Some(challenge) = challenge {
        json.text("device_code", &challenge.device_code);
        json.text("user_code", &challenge.user_code);
        json.text("verification_uri", &challenge.verification_uri_complete.unwrap_or(challenge.verification_uri));
        json.count("interval_ms", challenge.interval.unwrap_or(INTERVAL_S).saturating_mul(1_000));
    }
    json.close();
    call.json(StatusCode::ACCEPTED, None, json)
}

async fn answer_token(call: &mut Call, token: &str, is_for_browser: bool) -> Outcome {
    let (bearer, _) = call.service.login().enter(None, Shown::Token(token), None).await?;
    if let Some(trail) = &call.trail {
        trail.came(Came::Token, None);
        call.service.login().audit_caller(trail, &bearer.caller, Shown::Token(token));
        call.service.namespace().into_iter().for_each(|namespace| trail.within(namespace));
    }
    call.service.auth().authorize(&bearer.caller, &Need::Grant)?;
    let ends_ms = bearer.ends_ms.ok_or(Failure::from(AuthRefusal::InvalidToken))?;
    let mut json = Writer::with_capacity(token.len() + 64);
    json.open();
    json.text("token", token);
    json.text("expires_at", &moment(ends_ms));
    json.close();
    let mut reply = call.json(StatusCode::OK, None, json)?;
    if is_for_browser {
        set_cookie(&mut reply, token, ends_ms.saturating_sub(call.state.clock.wall_ms()) / 1_000);
    }
    Ok(reply)
}
