//! `auth`, `login` and `logout`: turning authentication on and off, and storing a login.

use super::accounts::{at, send_and_print, with_json};
use super::listing::{joined, text};
use crate::cli::args::{Global, Login, ResetRoot};
use crate::cli::credentials::{self, read_login, read_new_login};
use crate::cli::exit::CliError;
use crate::cli::logins;
use crate::cli::runtime::block_on;
use crate::cli::session::{Session, note};
use crate::client::{Credentials, Error, Method, Request, duration_text, oidc};
use crate::node::rescue;
use serde_json::{Value, json};
use std::time::Duration;

const AUTH: &str = "/v1/auth";
const LOGIN: &str = "/v1/auth/login";
pub(super) const WHOAMI: &str = "/v1/auth/whoami";
const ROOT: &str = "root";
const INSTEAD: &str = "--password-file FILE, or as NAME:PASSWORD";
/// Lifetime of the login that `auth enable` creates for root.
const FIRST_LOGIN: Duration = Duration::from_secs(12 * 3_600);

pub(in crate::cli) fn reset_root(args: &ResetRoot, global: &Global) -> Result<(), CliError> {
    let password = read_login(ROOT, global.password_file.as_deref(), "--password-file FILE")?.password;
    block_on(async {
        let reset = rescue::reset_root(&args.data_dir, &password).await;
        reset.map_err(|error| {
            let hint = "--data-dir is that of a member that runs on this host, and this is for its owner".to_owned();
            CliError::io(&args.data_dir.display().to_string(), &error).advised(hint)
        })
    })?;
    note("user root has the new password, on all members; tokens from before have ended");
    Ok(())
}

pub(in crate::cli) async fn status(session: &mut Session) -> Result<(), CliError> {
    show(session, &Request::new(Method::Get, AUTH), |auth| {
        let state = if auth["enabled"] == json!(true) { "on" } else { "off" };
        format!("authentication is {state}")
    })
    .await
}

pub(in crate::cli) async fn disable(session: &mut Session) -> Result<(), CliError> {
    show(session, &with_json(Method::Put, AUTH, &json!({"enabled": false})), |_| {
        "authentication is off: every request may do everything".to_owned()
    })
    .await
}

/// Turns authentication on. Also sets root's password and logs in, so that the user is not locked out of the next
/// command.
pub(in crate::cli) fn enable(global: &Global) -> Result<(), CliError> {
    let mut session = Session::open_as(global, Credentials::default())?;
    session.no_curl("turning authentication on")?;
    block_on(async {
        match session.send(&Request::new(Method::Get, AUTH)).await {
            // With authentication on, an anonymous client cannot read this status.
            Err(CliError::Client(Error::Refused(problem))) if problem.status == 401 => {
                return report_already_on(&mut session);
            }
            Ok(answer) if answer.json::<Value>()?["enabled"] == true => {
                return report_already_on(&mut session);
            }
            asked => drop(asked?),
        }
        let root = match session.send(&Request::new(Method::Get, "/v1/users/root")).await {
            Ok(answer) => Some(answer.json::<Value>()?),
            Err(CliError::Client(Error::Refused(problem))) if problem.status == 404 => None,
            Err(error) => return Err(error),
        };
        let comes_by_certificate = root.as_ref().is_some_and(|root| root["has_password"] == json!(false));
        let password = if comes_by_certificate {
            None
        } else {
            let user = global.user.as_ref().map_or(ROOT, |user| &user.0);
            let credentials::Login { name, password, .. } =
                read_new_login(user, global.password_file.as_deref(), INSTEAD)?;
            if name != ROOT {
                return Err(CliError::Usage("the first user is root, who looks after the others".to_owned()));
            }
            Some(password)
        };
        let mut roles = root.as_ref().and_then(|root| root["roles"].as_array().cloned()).unwrap_or_default();
        if !roles.contains(&json!(ROOT)) {
            roles.push(json!(ROOT));
        }
        let mut user = json!({"roles": roles});
        if let Some(password) = &password {
            user["password"] = json!(password);
        }
        let request = if root.is_some() {
            with_json(Method::Patch, at("/v1/users", ROOT), &user)
        } else {
            user["name"] = json!(ROOT);
            with_json(Method::Post, "/v1/users", &user)
        };
        session.send(&request).await?;
        session.send(&with_json(Method::Put, AUTH, &json!({"enabled": true}))).await?;
        session.out.line("authentication is on")?;
        note("whoever shows no user, token or certificate is refused from now on; `tenure auth disable` ends that");
        match password {
            Some(password) => log_in(&mut session, ROOT, &password, FIRST_LOGIN).await,
            None => Ok(()),
        }
    })
}

fn report_already_on(session: &mut Session) -> Result<(), CliError> {
    note("root's password has not changed; `tenure user passwd root` sets a new one");
    session.out.line("authentication is on already")
}

pub(in crate::cli) fn login(args: &Login, global: &Global) -> Result<(), CliError> {
    let mut session = Session::open_as(global, Credentials::default())?;
    session.no_curl_with_secrets()?;
    if args.oidc {
        return block_on(by_provider(&mut session, global));
    }
    let user = args.login.as_ref().or(global.user.as_ref());
    let Some(user) = user else { return Err(CliError::Usage("say who logs in: tenure login NAME".to_owned())) };
    let credentials::Login { name, password, untrimmed } =
        read_login(&user.0, global.password_file.as_deref(), INSTEAD)?;
    block_on(async {
        match (log_in(&mut session, &name, &password, args.lasts).await, untrimmed) {
            (Err(CliError::Client(Error::Refused(problem))), Some(untrimmed)) if problem.status == 401 => {
                log_in(&mut session, &name, &untrimmed, args.lasts).await
            }
            (outcome, _) => outcome,
        }
    })
}

/// Logs in through the OIDC device flow. The user confirms a code in a browser, which need not be on this host.
async fn by_provider(session: &mut Session, global: &Global) -> Result<(), CliError> {
    let ways: Value = session.send(&Request::new(Method::Get, LOGIN)).await?.json()?;
    let (Some(issuer), Some(client_id)) = (ways["oidc"]["issuer"].as_str(), ways["oidc"]["client_id"].as_str()) else {
        let hint = "its members have one by --oidc-issuer; without one: tenure login NAME".to_owned();
        return Err(CliError::other("this cluster has no identity provider".to_owned()).advised(hint));
    };
    let provider = oidc::Provider::find(issuer, client_id).await?;
    let device = provider.device().await?;
    match &device.verification_uri_complete {
        Some(uri) => note(&format!("open {uri} and confirm the code {}", device.user_code)),
        None => note(&format!("open {} and enter the code {}", device.verification_uri, device.user_code)),
    }
    let oidc::Tokens { id_token: token, refresh_token } = provider.confirmed(&device).await?;
    // Store the token only if the cluster accepts it.
    let mut known = Session::open_as(global, Credentials::token(&token)?)?;
    let found: Value = known.send(&Request::new(Method::Get, WHOAMI)).await?.json()?;
    let login =
        logins::Login::Issued { token, refresh_token, issuer: issuer.to_owned(), client_id: client_id.to_owned() };
    logins::keep(session.login_place(), Some(&login))?;
    match found["user"].as_str() {
        Some(user) => note(&format!("logged in as {user}, with the roles {}", joined(&found["roles"]))),
        None => note("logged in; authentication is off, and every request may do everything"),
    }
    Ok(())
}

async fn log_in(session: &mut Session, name: &str, password: &str, lasts: Duration) -> Result<(), CliError> {
    let body = json!({"user": name, "password": password, "ttl": duration_text(lasts)});
    let answer: Value = session.send(&with_json(Method::Post, LOGIN, &body)).await?.json()?;
    let login = answer["token"].as_str().map(|token| logins::Login::Token(token.to_owned()));
    logins::keep(session.login_place(), login.as_ref())?;
    note(&format!("logged in as {name} until {}; `tenure logout` ends it", text(&answer["expires_at"])));
    Ok(())
}

pub(in crate::cli) async fn logout(session: &mut Session) -> Result<(), CliError> {
    let request = Request::new(Method::Post, "/v1/auth/logout");
    if session.prints_curl(&request)? {
        return Ok(());
    }
    match session.send(&request).await {
        // The token was already invalid.
        Err(CliError::Client(Error::Refused(problem))) if problem.status == 401 => {}
        sent => drop(sent?),
    }
    logins::keep(session.login_place(), None)?;
    session.out.line("logged out")
}

async fn show(session: &mut Session, request: &Request, say: impl FnOnce(&Value) -> String) -> Result<(), CliError> {
    send_and_print(session, request, |found| vec![say(found)]).await.map(drop)
}
