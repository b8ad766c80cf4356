//! `user`, `role` and `token`: who there is, and what they may do.

use super::listing::{MODES, joined, list, text};
use crate::cli::account_args::{RoleCommand, RoleSet, TokenAdd, TokenCommand, UserCommand};
use crate::cli::credentials::new_login;
use crate::cli::exit::CliError;
use crate::cli::output::Mode;
use crate::cli::session::{Session, duration_text, note};
use crate::client::{Method, Request, encode_component};
use crate::model::key::COMPACT_KEY;
use serde_json::{Value, json};

const USERS: &str = "/v1/users";
const ROLES: &str = "/v1/roles";
const TOKENS: &str = "/v1/tokens";
const INSTEAD: &str = "--new-password-file FILE, or as NAME:PASSWORD";

pub(super) fn at(root: &str, name: &str) -> String {
    format!("{root}/{}", encode_component(name.as_bytes()))
}

pub(super) fn with_json(method: Method, path: impl Into<String>, body: &Value) -> Request {
    Request::new(method, path).json(body)
}

/// `app/` and `app*` are all keys that begin so, anything else is the key itself.
pub(super) fn keys(text: &str) -> (&'static str, Value) {
    match text.strip_suffix('*') {
        Some("") => ("all", json!(true)),
        Some(prefix) => ("prefix", json!(prefix)),
        None if text.ends_with('/') => ("prefix", json!(text)),
        None => ("key", json!(text)),
    }
}

pub(in crate::cli) async fn user(session: &mut Session, command: &UserCommand) -> Result<(), CliError> {
    match command {
        UserCommand::List => {
            let row = |user: &Value| {
                let password = if user["has_password"] == json!(true) { "yes" } else { "no" };
                vec![text(&user["name"]), joined(&user["roles"]), password.to_owned()]
            };
            list(session, USERS, "users", &["NAME", "ROLES", "PASSWORD"], row).await
        }
        UserCommand::Add(add) => {
            session.no_curl_with_secrets()?;
            let mut user = json!({"roles": add.roles});
            if add.no_password {
                user["name"] = json!(add.login.0);
            } else {
                let (name, password) = new_login(&add.login.0, add.new_password_file.as_deref(), INSTEAD)?;
                user["name"] = json!(name);
                user["password"] = json!(password);
            }
            let said = format!("user {} is there", text(&user["name"]));
            change(session, &with_json(Method::Post, USERS, &user), &said).await
        }
        UserCommand::Passwd(passwd) => {
            session.no_curl_with_secrets()?;
            let (name, password) = new_login(&passwd.login.0, passwd.new_password_file.as_deref(), INSTEAD)?;
            let request = Request::on_name(Method::Patch, USERS, &name, "").json(&json!({"password": password}));
            change(session, &request, &format!("user {name} has the new password; tokens from before have ended")).await
        }
        UserCommand::Roles(user) => {
            let request = Request::on_name(Method::Patch, USERS, &user.name, "").json(&json!({"roles": user.roles}));
            change(session, &request, &format!("user {} has the roles {}", user.name, joined(&json!(user.roles)))).await
        }
        UserCommand::Remove(user) => {
            let request = Request::on_name(Method::Delete, USERS, &user.name, "");
            change(session, &request, &format!("user {} is gone", user.name)).await
        }
    }
}

pub(in crate::cli) async fn role(session: &mut Session, command: &RoleCommand) -> Result<(), CliError> {
    match command {
        RoleCommand::List => {
            let row = |role: &Value| {
                let rules = role["rules"].as_array().into_iter().flatten().map(rule);
                vec![text(&role["name"]), rules.collect::<Vec<_>>().join("; ")]
            };
            list(session, ROLES, "roles", &["NAME", "ALLOWS"], row).await
        }
        RoleCommand::Set(set) => {
            let request = Request::on_name(Method::Put, ROLES, &set.name, "").json(&json!({"rules": rules(set)}));
            change(session, &request, &format!("role {} is as said", set.name)).await
        }
        RoleCommand::Remove(role) => {
            let request = Request::on_name(Method::Delete, ROLES, &role.name, "");
            change(session, &request, &format!("role {} is gone", role.name)).await
        }
    }
}

fn rules(set: &RoleSet) -> Vec<Value> {
    let on_keys = [("read", &set.read), ("write", &set.write)].into_iter().flat_map(|(action, all)| {
        all.iter().map(move |text| {
            let (name, value) = keys(text);
            json!({"actions": [action], name: value})
        })
    });
    let claims = [("locks", &set.lock), ("semaphores", &set.semaphore), ("elections", &set.election)];
    let on_claims =
        claims.into_iter().flat_map(|(kind, all)| all.iter().map(move |name| json!({"actions": ["lock"], kind: name})));
    let compact = set.compact.then(|| json!({"actions": ["write"], "key": COMPACT_KEY}));
    on_keys.chain(on_claims).chain(compact).collect()
}

/// In a few words: `read app/*`.
fn rule(rule: &Value) -> String {
    let mut said = joined(&rule["actions"]);
    for (name, value) in rule.as_object().into_iter().flatten().filter(|(name, _)| *name != "actions") {
        said += &match (&**name, value.as_str()) {
            ("all", _) => " *".to_owned(),
            ("key", Some(key)) => format!(" {key}"),
            ("prefix", Some(prefix)) => format!(" {prefix}*"),
            ("locks", Some(name)) => format!(" {name}"),
            (other, Some(value)) => format!(" {other} {value}"),
            (other, None) => format!(" {other} {value}"),
        };
    }
    said
}

pub(in crate::cli) async fn token(session: &mut Session, command: &TokenCommand) -> Result<(), CliError> {
    match command {
        TokenCommand::List => {
            let names = ["id", "name", "user", "created_at", "expires_at", "last_used_at"];
            let row = |token: &Value| names.map(|name| text(&token[name])).to_vec();
            list(session, TOKENS, "tokens", &["ID", "NAME", "USER", "CREATED", "ENDS", "LAST USED"], row).await
        }
        TokenCommand::Add(add) => add_token(session, add).await,
        TokenCommand::Revoke(revoke) => {
            let request = Request::new(Method::Delete, at(TOKENS, &revoke.id));
            change(session, &request, &format!("token {} has ended", revoke.id)).await
        }
    }
}

async fn add_token(session: &mut Session, add: &TokenAdd) -> Result<(), CliError> {
    let mode = session.mode.among(MODES)?;
    let mut token = json!({"name": add.name});
    match &add.holder {
        Some(user) => token["user"] = json!(user),
        None if add.roles.is_empty() => {
            return Err(CliError::Usage("say for whom: --as USER, or --role NAME".to_owned()));
        }
        None => token["roles"] = json!(add.roles),
    }
    if let Some(lasts) = add.lasts {
        token["ttl"] = json!(duration_text(lasts));
    }
    let request = with_json(Method::Post, TOKENS, &token);
    if session.prints_curl(&request)? {
        return Ok(());
    }
    let answer = session.send(&request).await?;
    if mode != Mode::Human {
        return session.out.json_as_sent(&answer.body);
    }
    let made: Value = answer.json()?;
    session.out.line(text(&made["token"]))?;
    note(&format!("keep it: it is not shown again; `tenure token revoke {}` ends it", text(&made["id"])));
    Ok(())
}

/// Sends a change, and says what it came to.
pub(super) async fn change(session: &mut Session, request: &Request, said: &str) -> Result<(), CliError> {
    let mode = session.mode.among(MODES)?;
    if session.prints_curl(request)? {
        return Ok(());
    }
    let answer = session.send(request).await?;
    if mode == Mode::Human { session.out.line(said) } else { session.out.json_as_sent(&answer.body) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rules_are_told_as_they_are_typed() {
        let set = RoleSet {
            name: "app".to_owned(),
            read: vec!["app/".to_owned(), "*".to_owned(), "db/host".to_owned()],
            write: vec!["app*".to_owned()],
            lock: vec!["deploy*".to_owned()],
            semaphore: Vec::new(),
            election: Vec::new(),
            compact: false,
        };
        let told: Vec<String> = rules(&set).iter().map(rule).collect();
        assert_eq!(told, ["read app/*", "read *", "read db/host", "write app*", "lock deploy*"]);
    }
}
