//! `logout`: ends the saved login, and a login token that the options give.
//!
//! Invariants: a saved login is deleted only after a member has answered for its token, and that token goes only to the
//! endpoints that it was saved for. It prints `logged out` only if no password or token in use is left valid.

use crate::args::Global;
use crate::client::{Credentials, Endpoint, Method, Request, quote};
use tenure_messages::access::Logout;
use tenure_shell::exit::CliError;
use tenure_shell::runtime::block_on;
use tenure_shell::session::credentials::find_configured_user;
use tenure_shell::session::logins::{self, SavedLogin};
use tenure_shell::session::{Session, print_note};

const LOGOUT: &str = "/v1/auth/logout";

pub(crate) fn logout(global: &Global) -> Result<(), CliError> {
    if global.curl {
        let mut session = Session::open(global)?;
        let outcome = session.print_if_curl(&Request::new(Method::Post, LOGOUT)).map(drop);
        return session.close(outcome);
    }
    // A logout neither asks for a password, nor renews the login that it is about to end.
    let mut session = Session::open_with_credentials(global, Credentials::default())?;
    let outcome = end_logins(&mut session, global);
    session.close(outcome)
}

fn end_logins(session: &mut Session, global: &Global) -> Result<(), CliError> {
    let has_token = global.token.is_some() || global.token_file.is_some();
    if has_token && !end_token(Session::open(global)?)? {
        let hint = "to revoke a named token for everybody who uses it, pass it to `tenure token revoke -`. To end \
                    your saved login, leave out --token and --token-file, and unset TENURE_TOKEN and TENURE_TOKEN_FILE";
        let problem = "nothing was ended: the token that you gave is a named or signed token, which stays valid";
        return Err(CliError::other(problem).with_hint(hint.to_owned()));
    }
    let saved = logins::list_saved(session.login_scope())?;
    // A mistyped endpoint has no saved login either. It must fail, because the login that was meant is still valid.
    if saved.is_empty() && !has_token {
        end_token(Session::open_with_credentials(global, Credentials::default())?)?;
    }
    // One login may be for an endpoint that is gone, which must not keep the others valid.
    let results: Vec<_> = saved.iter().map(|login| end_saved_login(global, login)).collect();
    let is_revoked = !results.into_iter().collect::<Result<Vec<_>, _>>()?.contains(&false);
    let user = find_configured_user(global)?.filter(|_| !has_token);
    let is_cluster_login_left = !logins::list_saved(session.login_scope())?.is_empty();
    let report = if saved.is_empty() && !has_token {
        "there is no saved login to end"
    } else if !is_revoked {
        "deleted the saved login. Its token is signed, so copies stay valid until it expires"
    } else if user.is_some() || is_cluster_login_left {
        "ended the saved login"
    } else {
        "logged out"
    };
    session.out.print_line(report)?;
    session.out.flush()?;
    if let Some(user) = user {
        print_note(&format!("commands still run as {user}, whom --user, TENURE_USER or your context names"));
    }
    if is_cluster_login_left {
        print_note("your login to the cluster is still saved. To end it: tenure --ns default logout");
    }
    for name in logins::list_namespaces(session.client.endpoints()) {
        let name = quote(name.as_bytes());
        print_note(&format!("your login to the namespace {name} is still saved. To end it: tenure --ns {name} logout"));
    }
    Ok(())
}

/// Deletes a saved login, and returns whether its token is now invalid.
fn end_saved_login(global: &Global, saved: &SavedLogin) -> Result<bool, CliError> {
    let global = Global {
        endpoints: Some(saved.endpoints.iter().map(Endpoint::as_argument).map(str::to_owned).collect()),
        // An empty name turns off the context's namespace, in which the user may have no rights.
        namespace: Some(saved.namespace.clone().unwrap_or_default()),
        ..global.clone()
    };
    let is_invalid =
        end_token(Session::open_with_credentials(&global, Credentials::from_token(saved.login.token())?)?)?;
    logins::remove(&saved.login)?;
    Ok(is_invalid)
}

/// Asks a member to end the session's token, and returns whether it is now invalid.
fn end_token(session: Session) -> Result<bool, CliError> {
    let mut is_invalid = true;
    let outcome = block_on(async {
        match session.client.send(&Request::new(Method::Post, LOGOUT)).await {
            // The token was invalid already.
            Err(error) if error.has_code("unauthenticated") => {}
            answer => is_invalid = answer?.json::<Logout>()?.ended,
        }
        Ok(())
    });
    session.close(outcome).map(|()| is_invalid)
}
