//! `auth` and `login`: turning authentication on and off, and storing a login.

use super::rules::describe_roles;
use super::tokens::{json_request, resource_path, send_and_print, send_and_report};
use crate::args::{Global, Login, ResetRoot};
use crate::client::{Credentials, Error, Method, Request, WHOAMI, format_api_duration, oidc};
use serde_json::json;
use std::time::Duration;
use tenure_env::SystemEntropy;
use tenure_messages::access::{AuthStatus, Caller, LoginMethods, LoginToken, OidcSettings, User};
use tenure_node::rescue;
use tenure_service::auth::jwt::device::ProofKey;
use tenure_shell::exit::CliError;
use tenure_shell::runtime::block_on;
use tenure_shell::session::credentials::{self, find_configured_user, read_login, read_new_login};
use tenure_shell::session::{Session, logins, print_note};

const AUTH: &str = "/v1/auth";
const LOGIN: &str = "/v1/auth/login";
const ROOT: &str = "root";
const PASSWORD_OPTIONS_HINT: &str = "--password-file FILE, or as NAME:PASSWORD";
/// Lifetime of the login that `auth enable` creates for root.
const FIRST_LOGIN_TTL: Duration = Duration::from_secs(12 * 3_600);

pub(crate) fn reset_root_password(args: &ResetRoot, global: &Global) -> Result<(), CliError> {
    let password = read_login(ROOT, global.password_file.as_deref(), "--password-file FILE")?.password;
    block_on(async {
        let reset = rescue::reset_root(&args.data_dir, &password).await;
        reset.map_err(|error| {
            let hint = "--data-dir must be the data directory of a member running on this host, and you must run this \
                 command as its owner"
                .to_owned();
            CliError::io(&args.data_dir.display().to_string(), &error).with_hint(hint)
        })
    })?;
    print_note("changed root's password on all members, and revoked all of root's logins and tokens");
    Ok(())
}

pub(crate) async fn show_status(session: &mut Session) -> Result<(), CliError> {
    let describe = |auth: &AuthStatus| vec![format!("authentication is {}", if auth.enabled { "on" } else { "off" })];
    send_and_print(session, &Request::new(Method::Get, AUTH), describe).await.map(drop)
}

pub(crate) async fn disable(session: &mut Session) -> Result<(), CliError> {
    let request = json_request(Method::Put, AUTH, &json!({"enabled": false}));
    send_and_report(session, &request, "authentication is off, so every request is allowed").await
}

/// Turns authentication on. Also sets root's password and logs in, so that the user is not locked out of the next
/// command.
pub(crate) fn enable(global: &Global) -> Result<(), CliError> {
    let mut session = Session::open_with_credentials(global, Credentials::default())?;
    session.reject_curl("turning authentication on")?;
    block_on(async {
        match session.send(&Request::new(Method::Get, AUTH)).await {
            // With authentication on, an anonymous client cannot read this status, nor can most users of a certificate.
            Err(CliError::Client(error)) if error.has_code("forbidden") => return report_already_on(&mut session),
            Err(CliError::Client(Error::Refused(problem))) if problem.status == 401 => {
                return report_already_on(&mut session);
            }
            Ok(answer) if answer.json::<AuthStatus>()?.enabled => return report_already_on(&mut session),
            asked => drop(asked?),
        }
        let root = match session.send(&Request::new(Method::Get, "/v1/users/root")).await {
            Ok(answer) => Some(answer.json::<User>()?),
            Err(CliError::Client(Error::Refused(problem))) if problem.status == 404 => None,
            Err(error) => return Err(error),
        };
        let user = global.user.as_ref().map_or(ROOT, |user| &user.0);
        let is_password_given = user.starts_with("root:") || (user == ROOT && global.password_file.is_some());
        let comes_by_certificate = !is_password_given && root.as_ref().is_some_and(|root| !root.has_password);
        let password = if comes_by_certificate {
            None
        } else {
            session.check_password_allowed()?;
            let credentials::Login { name, password, .. } =
                read_new_login(user, global.password_file.as_deref(), PASSWORD_OPTIONS_HINT)?;
            if name != ROOT {
                return Err(CliError::Usage("the first user must be root, who manages the other users".to_owned()));
            }
            Some(password)
        };
        let mut roles = root.as_ref().map(|root| root.roles.clone()).unwrap_or_default();
        if !roles.iter().any(|role| role == ROOT) {
            roles.push(ROOT.to_owned());
        }
        let mut user = json!({"roles": roles});
        if let Some(password) = &password {
            user["password"] = json!(password);
        }
        let request = if root.is_some() {
            json_request(Method::Patch, resource_path("/v1/users", ROOT), &user)
        } else {
            user["name"] = json!(ROOT);
            json_request(Method::Post, "/v1/users", &user)
        };
        session.send(&request).await?;
        session.send(&json_request(Method::Put, AUTH, &json!({"enabled": true}))).await?;
        session.out.print_line("authentication is on")?;
        session.out.flush()?;
        print_note(
            "requests without a user, token or certificate are now rejected; to undo this, run `tenure auth disable`",
        );
        // Authentication is on even if the login cannot be saved, as in a container without a writable home.
        if let Some(password) = password
            && let Err(error) = log_in_with_password(&mut session, ROOT, &password, FIRST_LOGIN_TTL).await
        {
            print_note(&format!("you are not logged in, so pass --user root to commands: {}", error.message()));
        }
        Ok(())
    })
}

fn report_already_on(session: &mut Session) -> Result<(), CliError> {
    session.out.print_line("authentication is already on")?;
    session.out.flush()?;
    print_note("root's password was not changed. To change it, run `tenure user passwd root`");
    Ok(())
}

pub(crate) fn run_login(args: &Login, global: &Global) -> Result<(), CliError> {
    let mut session = Session::open_with_credentials(global, Credentials::default())?;
    session.check_password_allowed()?;
    if args.oidc {
        block_on(log_in_with_oidc(&mut session, global))?;
        return note_overriding_credentials(global, None);
    }
    let user = args.login.as_ref().or(global.user.as_ref());
    let Some(user) = user else { return Err(CliError::Usage("specify the user: tenure login NAME".to_owned())) };
    let credentials::Login { name, password } =
        read_login(&user.0, global.password_file.as_deref(), PASSWORD_OPTIONS_HINT)?;
    block_on(log_in_with_password(&mut session, &name, &password, args.ttl.unwrap_or(args.lasts)))?;
    note_overriding_credentials(global, Some(&name))
}

/// Says if commands will not run as the user who has just logged in, because other credentials take precedence.
fn note_overriding_credentials(global: &Global, logged_in: Option<&str>) -> Result<(), CliError> {
    if global.token.is_some() || global.token_file.is_some() {
        print_note("commands use TENURE_TOKEN or TENURE_TOKEN_FILE instead of this login, until you unset it");
    } else if let Some(user) = find_configured_user(global)?.filter(|user| Some(user.as_str()) != logged_in) {
        print_note(&format!("commands run as {user} instead, as long as TENURE_USER or your context names that user"));
    }
    Ok(())
}

/// Logs in through the OIDC device flow. The user confirms a code in a browser, which need not be on this host.
async fn log_in_with_oidc(session: &mut Session, global: &Global) -> Result<(), CliError> {
    let methods: LoginMethods = session.send(&Request::new(Method::Get, LOGIN)).await?.json()?;
    let Some(OidcSettings { issuer, client_id, scopes }) = methods.oidc else {
        let hint = "start the members with --oidc-issuer, or log in with a password: tenure login NAME".to_owned();
        return Err(CliError::other("this cluster has no identity provider".to_owned()).with_hint(hint));
    };
    let provider = oidc::Provider::discover(&issuer, &client_id).await?;
    let proof = ProofKey::generate(provider.list_pkce_methods(), &SystemEntropy);
    let challenge: Vec<_> = proof.iter().flat_map(ProofKey::to_form_fields).collect();
    let mut device = provider.start_device_flow(&scopes, &challenge).await?;
    device.code_verifier = proof.map(|proof| proof.verifier);
    match &device.verification_uri_complete {
        Some(uri) => print_note(&format!("open {uri} and confirm the code {}", device.user_code)),
        None => print_note(&format!("open {} and enter the code {}", device.verification_uri, device.user_code)),
    }
    let oidc::Tokens { id_token: token, refresh_token } = provider.wait_for_confirmation(&device).await?;
    // Store the token only if the cluster accepts it.
    let mut known = Session::open_with_credentials(global, Credentials::from_token(&token)?)?;
    let found: Caller = known.send(&Request::new(Method::Get, WHOAMI)).await?.json()?;
    let login = logins::Login::Issued { token, refresh_token, issuer, client_id };
    logins::replace(session.login_scope(), &login)?;
    match found.user.as_deref() {
        Some(user) => print_note(&format!("logged in as {user}, with {}", describe_roles(&found.roles))),
        None => print_note("logged in; authentication is off, so every request is allowed"),
    }
    Ok(())
}

async fn log_in_with_password(
    session: &mut Session,
    name: &str,
    password: &str,
    lasts: Duration,
) -> Result<(), CliError> {
    let body = json!({"user": name, "password": password, "ttl": format_api_duration(lasts)});
    let LoginToken { token, expires_at } = session.send(&json_request(Method::Post, LOGIN, &body)).await?.json()?;
    logins::replace(session.login_scope(), &logins::Login::Token(token))?;
    print_note(&format!("logged in as {name} until {expires_at}; to log out, run `tenure logout`"));
    Ok(())
}
