//! `user` and `passwd`: accounts, their roles and their passwords.
//!
//! Invariants: a command that takes roles away says on standard error how to put them back; no output shows a password.

use super::accounts::{USERS, change, look_up, send_and_print, warn_about_operator, with_json};
use super::auth::WHOAMI;
use super::listing::{items, joined, list, text};
use super::rules::describe_rights;
use crate::cli::args::{Passwd, UserAdd, UserCommand, UserRemove, UserRoles};
use crate::cli::credentials::{Login, ask_current_password, read_new_login};
use crate::cli::exit::CliError;
use crate::cli::session::{Session, note};
use crate::client::{Kind, Method, Request, quote};
use serde_json::{Value, json};

const INSTEAD: &str = "--new-password-file FILE, or as NAME:PASSWORD";

pub(super) fn on_user(method: Method, name: &str) -> Request {
    Request::on_name(method, USERS, name, "")
}

pub(in crate::cli) async fn user(session: &mut Session, command: &UserCommand) -> Result<(), CliError> {
    match command {
        UserCommand::List => {
            list(session, USERS, "users", &["NAME", "ROLES", "PASSWORD", "LAST LOG-IN"], |user| {
                describe_user(user).to_vec()
            })
            .await
        }
        UserCommand::Show(user) => {
            let describe = |user: &Value| {
                let [name, roles, password, login] = describe_user(user);
                let head = vec![
                    format!("{name}, with the roles {roles}"),
                    format!("password: {password}; last log-in: {login}"),
                ];
                let holdings = [describe_tokens(&user["holdings"]), describe_leases(&user["holdings"])].concat();
                [head, describe_rights(&user["rules"]), holdings.iter().map(|held| format!("has {held}")).collect()]
                    .concat()
            };
            send_and_print(session, &on_user(Method::Get, &user.name).flag("details", true), describe).await.map(drop)
        }
        UserCommand::Add(add) => add_user(session, add).await,
        UserCommand::Passwd(passwd) => {
            session.no_curl_with_secrets()?;
            let Login { name, password, .. } =
                read_new_login(&passwd.login.0, passwd.new_password_file.as_deref(), INSTEAD)?;
            let request = on_user(Method::Patch, &name).json(&json!({"password": password}));
            change(session, &request, &describe_new_password(&name)).await?;
            warn_if_empty(&name, &password);
            Ok(())
        }
        UserCommand::Roles(user) => replace_roles(session, user).await,
        UserCommand::Remove(user) => remove_user(session, user).await,
    }
}

fn describe_user(user: &Value) -> [String; 4] {
    let password = if user["has_password"] == true { "yes" } else { "no" };
    [text(&user["name"]), joined(&user["roles"]), password.to_owned(), text(&user["last_login_at"])]
}

fn describe_tokens(holdings: &Value) -> Vec<String> {
    items(&holdings["tokens"])
        .iter()
        .map(|token| format!("token {} ({})", text(&token["name"]), text(&token["id"])))
        .collect()
}

fn describe_leases(holdings: &Value) -> Vec<String> {
    let leases = items(&holdings["leases"]).iter().map(|id| format!("lease {}", text(id)));
    let claims = items(&holdings["claims"])
        .iter()
        .map(|claim| format!("a claim on the {} {}", text(&claim["kind"]), text(&claim["name"])));
    let more = holdings["more"].as_u64().filter(|more| *more > 0).map(|more| format!("{more} more leases and claims"));
    leases.chain(claims).chain(more).collect()
}

fn describe_new_password(name: &str) -> String {
    format!("user {name} has the new password; tokens from before have ended")
}

fn warn_if_empty(name: &str, password: &str) {
    if password.is_empty() {
        note(&format!("warning: the password was empty, so {name} has none and cannot log in with one"));
    }
}

async fn add_user(session: &mut Session, add: &UserAdd) -> Result<(), CliError> {
    session.no_curl_with_secrets()?;
    let mut user = json!({"name": add.login.0, "roles": add.roles});
    if !add.no_password {
        let Login { name, password, .. } = read_new_login(&add.login.0, add.new_password_file.as_deref(), INSTEAD)?;
        (user["name"], user["password"]) = (json!(name), json!(password));
    }
    let name = text(&user["name"]);
    change(session, &with_json(Method::Post, USERS, &user), &format!("user {name} is there")).await?;
    user["password"].as_str().into_iter().for_each(|password| warn_if_empty(&name, password));
    warn_about_operator(session, &add.roles).await;
    Ok(())
}

async fn replace_roles(session: &mut Session, UserRoles { name, roles }: &UserRoles) -> Result<(), CliError> {
    let before: Vec<String> =
        items(&look_up(session, &on_user(Method::Get, name)).await["roles"]).iter().map(text).collect();
    let request = on_user(Method::Patch, name).json(&json!({"roles": roles}));
    change(session, &request, &format!("user {name} has the roles {}", joined(&json!(roles)))).await?;
    let removed: Vec<&String> = before.iter().filter(|role| !roles.contains(role)).collect();
    if !removed.is_empty() {
        note(&format!("removed the roles {}", joined(&json!(removed))));
        let words: Vec<String> =
            [name].into_iter().chain(roles).chain(removed).map(|word| quote(word.as_bytes())).collect();
        note(&format!("to put that back: {} user roles {}", session.command_prefix(), words.join(" ")));
    }
    if roles.is_empty() {
        note("to look at a user without changing anything, use `tenure user show`");
    }
    warn_about_operator(session, roles).await;
    Ok(())
}

async fn remove_user(session: &mut Session, UserRemove { name, all }: &UserRemove) -> Result<(), CliError> {
    let request = on_user(Method::Delete, name).flag("all", *all);
    let answer = send_and_print(session, &request, |_| vec![format!("user {name} is gone")]).await?.unwrap_or_default();
    describe_tokens(&answer["holdings"]).iter().for_each(|token| note(&format!("ended: {token}")));
    let leases = describe_leases(&answer["holdings"]);
    leases.iter().for_each(|lease| note(&format!("{}: {lease}", if *all { "ended" } else { "left behind" })));
    if !all && !leases.is_empty() {
        note(&format!(
            "they last until they expire; to end them now: {} user rm --all {}",
            session.command_prefix(),
            quote(name.as_bytes())
        ));
    }
    Ok(())
}

pub(in crate::cli) async fn passwd(session: &mut Session, args: &Passwd) -> Result<(), CliError> {
    session.no_curl_with_secrets()?;
    let me: Value = session.send(&Request::new(Method::Get, WHOAMI)).await?.json()?;
    let Some(name) = me["user"].as_str() else {
        return Err(CliError::Usage("authentication is off: name the user with `tenure user passwd NAME`".to_owned()));
    };
    let on_account = |method| on_user(method, name).maybe("ns", me["user_namespace"].as_str());
    let account = session.client.send(&on_account(Method::Get)).await.and_then(|answer| answer.json::<Value>());
    match account {
        Ok(account) if account["has_password"] == true && !name.contains(':') => {}
        Err(error) if error.kind() != Kind::NotFound => return Err(error.into()),
        _ => {
            return Err(CliError::other(format!(
                "{name} does not log in with a password here: ask root, or your identity provider"
            )));
        }
    }
    let mut body = json!({});
    if me["via"] != "password" {
        body["current_password"] = json!(ask_current_password(name)?);
    }
    let Login { password, .. } = read_new_login(name, args.new_password_file.as_deref(), "--new-password-file FILE")?;
    if password.is_empty() {
        return Err(CliError::Usage("the new password is empty: nothing was changed".to_owned()));
    }
    body["password"] = json!(password);
    change(session, &on_account(Method::Patch).json(&body), &describe_new_password(name)).await?;
    if me["via"] == "token" {
        note(&format!("log in again: {} login {}", session.command_prefix(), quote(name.as_bytes())));
    }
    Ok(())
}
