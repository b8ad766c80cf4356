//! `user` and `passwd`: accounts, their roles and their passwords.
//!
//! Invariants: a missing or empty argument removes nothing; a command that takes roles away says on standard error how
//! to put them back; no output shows a password.

use super::guests::{guest_request, list_namespace_roles};
use super::holdings::{describe_leases, describe_tokens, report_leases};
use super::rules::{describe_roles, format_field, format_names_field, format_permissions_field};
use super::tokens::{USERS, json_request, send_and_print, send_and_report, try_fetch, warn_about_operator_role};
use crate::args::{Passwd, UserAdd, UserCommand, UserPasswd, UserRemove, UserRoles};
use crate::client::{Kind, Method, Request, WHOAMI, quote};
use serde_json::json;
use std::path::Path;
use tenure_messages::access::{Caller, Removal, User};
use tenure_shell::exit::CliError;
use tenure_shell::listing::{fetch_and_print_list, format_optional, join_cells};
use tenure_shell::session::credentials::{Login, ask_current_password, read_new_login};
use tenure_shell::session::{Session, print_note};

const EMPTY_PASSWORD: &str = "the new password is empty: nothing was changed";
const PASSWORD_OPTIONS_HINT: &str = "--new-password-file FILE, or as NAME:PASSWORD";

pub(super) fn user_request(method: Method, name: &str) -> Request {
    Request::for_named_resource(method, USERS, name, "")
}

pub(crate) async fn run_user_command(session: &mut Session, command: &UserCommand) -> Result<(), CliError> {
    match command {
        UserCommand::List => {
            let last_login = if session.out.is_terminal() { "LAST LOGIN" } else { "LAST LOG-IN" };
            fetch_and_print_list(session, USERS, "users", &["NAME", "ROLES", "PASSWORD", last_login], user_table_row)
                .await
        }
        UserCommand::Show(user) => {
            let request = user_request(Method::Get, &user.name).flag("details", true);
            send_and_print(session, &request, describe_user).await.map(drop)
        }
        UserCommand::Add(add) => add_user(session, add).await,
        UserCommand::Passwd(passwd) => set_password(session, passwd).await,
        UserCommand::Roles(user) => replace_roles(session, user).await,
        UserCommand::Remove(user) => remove_user(session, user).await,
    }
}

fn user_table_row(user: &User) -> Vec<String> {
    let password = if user.has_password { "yes" } else { "no" };
    let roles = user.roles.iter().cloned().chain(list_namespace_roles(&user.namespace_roles));
    vec![user.name.clone(), join_cells(roles), password.to_owned(), format_optional(user.last_login_at.as_ref())]
}

fn describe_user(user: &User) -> Vec<String> {
    let password = if user.has_password { "set" } else { "not set" };
    let guest_roles = Some(list_namespace_roles(&user.namespace_roles).join(", ")).filter(|roles| !roles.is_empty());
    [
        format_field("user", [user.name.clone()]),
        format_field("password", [password.to_owned()]),
        format_field("last login", [user.last_login_at.as_deref().unwrap_or("none").to_owned()]),
        format_names_field("roles", &user.roles),
        format_permissions_field(user.rules.as_deref()),
        format_field("guest roles", guest_roles),
        format_field(
            "owns",
            user.holdings.iter().flat_map(|held| [describe_tokens(held), describe_leases(held)].concat()),
        ),
    ]
    .concat()
}

fn describe_new_password(name: &str) -> String {
    format!("changed the password of user {name}, and revoked all of that user's logins and tokens")
}

/// Reads a new password for `user add` or `user passwd`. An empty one usually comes from an unset variable.
fn read_new_password(session: &Session, command: &str, user: &str, file: Option<&Path>) -> Result<Login, CliError> {
    session.check_password_allowed()?;
    let login = read_new_login(user, file, PASSWORD_OPTIONS_HINT)?;
    if login.password.is_empty() {
        let name = quote(login.name.as_bytes());
        let hint = format!("for a user without a password, run `tenure user {command} {name} --no-password`");
        return Err(CliError::Usage(EMPTY_PASSWORD.to_owned()).with_hint(hint));
    }
    Ok(login)
}

async fn set_password(session: &mut Session, args: &UserPasswd) -> Result<(), CliError> {
    if args.no_password {
        let name = &args.login.0;
        let before = try_fetch::<User>(session, &user_request(Method::Get, name)).await;
        let report = if before.is_some_and(|user| !user.has_password) {
            format!("user {name} already has no password")
        } else {
            format!("removed the password of user {name}, and revoked all of that user's logins and tokens")
        };
        let request = user_request(Method::Patch, name).with_json_body(&json!({"no_password": true}));
        return send_and_report(session, &request, &report).await;
    }
    let Login { name, password, .. } =
        read_new_password(session, "passwd", &args.login.0, args.new_password_file.as_deref())?;
    let request = user_request(Method::Patch, &name).with_json_body(&json!({"password": password}));
    send_and_report(session, &request, &describe_new_password(&name)).await
}

async fn add_user(session: &mut Session, add: &UserAdd) -> Result<(), CliError> {
    let (name, password) = if add.no_password {
        (add.login.0.clone(), None)
    } else {
        let login = read_new_password(session, "add", &add.login.0, add.new_password_file.as_deref())?;
        (login.name, Some(login.password))
    };
    let mut user = json!({"name": name, "roles": add.roles});
    if let Some(password) = &password {
        user["password"] = json!(password);
    }
    send_and_report(session, &json_request(Method::Post, USERS, &user), &format!("created user {name}")).await?;
    warn_about_operator_role(session, &add.roles).await;
    Ok(())
}

async fn replace_roles(session: &mut Session, UserRoles { name, roles, none }: &UserRoles) -> Result<(), CliError> {
    if roles.is_empty() && !none {
        let name = quote(name.as_bytes());
        let hint = format!(
            "to remove all roles, run `tenure user roles {name} --none`. To see them, run `tenure user show {name}`"
        );
        return Err(CliError::Usage("you named no roles: nothing was changed".to_owned()).with_hint(hint));
    }
    let before = try_fetch::<User>(session, &user_request(Method::Get, name)).await;
    let request = user_request(Method::Patch, name).with_json_body(&json!({"roles": roles}));
    send_and_report(session, &request, &format!("user {name} now has {}", describe_roles(roles))).await?;
    let removed: Vec<_> = before.into_iter().flat_map(|user| user.roles).filter(|role| !roles.contains(role)).collect();
    if !removed.is_empty() {
        print_note(&format!("removed {}", describe_roles(&removed)));
        let words: Vec<String> =
            [name].into_iter().chain(roles).chain(&removed).map(|word| quote(word.as_bytes())).collect();
        print_note(&format!("to undo this: tenure user roles {}", words.join(" ")));
    }
    warn_about_operator_role(session, roles).await;
    Ok(())
}

async fn remove_user(session: &mut Session, UserRemove { name, all }: &UserRemove) -> Result<(), CliError> {
    let account = try_fetch::<User>(session, &user_request(Method::Get, name)).await;
    let request = user_request(Method::Delete, name).flag("all", *all);
    let answer: Removal =
        send_and_print(session, &request, |_| vec![format!("deleted user {name}")]).await?.unwrap_or_default();
    let holdings = answer.holdings.unwrap_or_default();
    describe_tokens(&holdings).iter().for_each(|token| print_note(&format!("revoked {token}")));
    report_leases(&holdings, *all, "user", name);
    for namespace in account.iter().flat_map(|account| account.namespace_roles.keys()) {
        if *all {
            end_leases_as_guest(session, namespace, name).await?;
        } else {
            let name = quote(name.as_bytes());
            print_note(&format!(
                "the user's leases in namespace {namespace}, if any, were not revoked. To revoke them before they \
                 expire: tenure --ns {namespace} guest remove --all {name}"
            ));
        }
    }
    Ok(())
}

async fn end_leases_as_guest(session: &mut Session, namespace: &str, name: &str) -> Result<(), CliError> {
    match session.send(&guest_request(Method::Delete, name).with("ns", namespace).flag("all", true)).await {
        Ok(answer) => {
            let leases = describe_leases(&answer.json::<Removal>()?.holdings.unwrap_or_default());
            leases.iter().for_each(|lease| print_note(&format!("revoked {lease} in namespace {namespace}")));
            Ok(())
        }
        // The user held nothing there.
        Err(CliError::Client(error)) if error.kind() == Kind::NotFound => Ok(()),
        Err(error) => {
            let name = quote(name.as_bytes());
            Err(error.with_hint(format!(
                "the user was deleted. To revoke their leases: tenure --ns {namespace} guest remove --all {name}"
            )))
        }
    }
}

pub(crate) async fn change_own_password(session: &mut Session, args: &Passwd) -> Result<(), CliError> {
    session.check_password_allowed()?;
    let me: Caller = session.send(&Request::new(Method::Get, WHOAMI)).await?.json()?;
    let Some(name) = me.user.as_deref() else {
        return Err(CliError::Usage("authentication is off: name the user with `tenure user passwd NAME`".to_owned()));
    };
    let on_account = |method| user_request(method, name).with_optional_param("ns", me.user_namespace.as_deref());
    let account = session.client.send(&on_account(Method::Get)).await.and_then(|answer| answer.json::<User>());
    match account {
        Ok(account) if account.has_password && !name.contains(':') => {}
        Err(error) if error.kind() != Kind::NotFound => return Err(error.into()),
        _ => {
            return Err(CliError::other(format!(
                "{name} does not log in with a password in this cluster: contact root or your identity provider"
            )));
        }
    }
    let mut body = json!({});
    if me.via.as_deref() != Some("password") {
        body["current_password"] = json!(ask_current_password(name)?);
    }
    let Login { password, .. } = read_new_login(name, args.new_password_file.as_deref(), "--new-password-file FILE")?;
    if password.is_empty() {
        return Err(CliError::Usage(EMPTY_PASSWORD.to_owned()));
    }
    body["password"] = json!(password);
    send_and_report(session, &on_account(Method::Patch).with_json_body(&body), &describe_new_password(name)).await?;
    if me.via.as_deref() == Some("token") {
        print_note(&format!("log in again: tenure login {}", quote(name.as_bytes())));
    }
    Ok(())
}
