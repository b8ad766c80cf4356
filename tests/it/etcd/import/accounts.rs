//! Importing users and roles, and logging in to the source. The source is a Tenure member, or a real etcd if one is
//! installed.

use super::{ImportProcess, TIMEOUT, build_import_command, run_import, start_real_etcd};
use crate::support::grpc::{EtcdClient as Raw, etcd};
use crate::support::{Node, TempDataDir, eventually};
use etcd::auth_client::AuthClient;
use std::collections::BTreeMap;
use std::process::Stdio;
use tenure_commands::client::Endpoint;
use tenure_commands::client::etcd::pb::authpb::Permission;
use tenure_commands::client::etcd::{Etcd, EtcdError, Login, Write};
use tonic::transport::Channel;

const READ: i32 = 0;
const READWRITE: i32 = 2;

/// Returns a client that is logged in as this user.
async fn connect_as_user(address: &str, name: &str, password: &str) -> Result<Etcd, EtcdError> {
    let login = Login::Password { name: name.to_owned(), password: password.to_owned() };
    Etcd::connect(vec![Endpoint::parse(address).unwrap()], login).await.map(|(etcd, _)| etcd)
}

async fn connect_auth_client(address: &str) -> AuthClient<Channel> {
    AuthClient::new(Raw::connect(address).await.0)
}

fn build_permission(perm_type: i32, key: &str, range_end: &str) -> Permission {
    Permission { perm_type, key: key.to_owned().into(), range_end: range_end.to_owned().into() }
}

/// Creates root, turns authentication on, and returns a client logged in as root.
async fn enable_auth(address: &str, password: &str) -> Etcd {
    let (etcd, _) = Etcd::connect(vec![Endpoint::parse(address).unwrap()], Login::Nobody).await.unwrap();
    etcd.add_user("root", password.to_owned()).await.unwrap();
    etcd.add_role("root").await.unwrap();
    etcd.grant_role("root", "root").await.unwrap();
    connect_auth_client(address).await.auth_enable(etcd::AuthEnableRequest {}).await.unwrap();
    connect_as_user(address, "root", password).await.unwrap()
}

/// Creates some keys, and users with rights on them.
async fn create_sample_keys_and_users(root: &Etcd) {
    let put = |key: &str| Write::Put { key: key.to_owned().into(), value: "1".into(), lease: 0 };
    root.write_in_txn(vec![put("app/a"), put("app/b"), put("other")]).await.unwrap();
    root.add_role("app").await.unwrap();
    root.grant_permission("app", build_permission(READWRITE, "app/", "app0")).await.unwrap();
    root.grant_permission("app", build_permission(READ, "other", "")).await.unwrap();
    root.add_role("all").await.unwrap();
    root.grant_permission("all", build_permission(READWRITE, "\0", "\0")).await.unwrap();
    for (name, role) in [("ann", "app"), ("bob", "app"), ("reader", "all")] {
        root.add_user(name, format!("{name}-canary")).await.unwrap();
        root.grant_role(name, role).await.unwrap();
    }
}

type GrantsByName = BTreeMap<String, Vec<String>>;

/// Returns the roles of every user and the permissions of every role.
async fn read_users_and_roles(root: &Etcd) -> (GrantsByName, GrantsByName) {
    let (mut users, mut roles) = (GrantsByName::new(), GrantsByName::new());
    for name in root.users().await.unwrap() {
        users.insert(name.clone(), root.user_roles(&name).await.unwrap().unwrap());
    }
    for name in root.roles().await.unwrap() {
        let permissions = root.role_permissions(&name).await.unwrap().unwrap();
        let permissions = permissions.iter().filter(|_| name != "root").map(|one| format!("{one:?}")).collect();
        roles.insert(name, permissions);
    }
    (users, roles)
}

async fn count_keys(etcd: &Etcd) -> u64 {
    etcd.count_keys().await.unwrap().0
}

/// Checks that keys, users and roles are all imported from `source`, which may be Tenure or etcd.
async fn check_keys_users_and_roles_are_imported(source: &str) {
    let root = enable_auth(source, "root-canary").await;
    create_sample_keys_and_users(&root).await;
    let target = Node::start().await;
    let (code, out, err) =
        run_import(source, &target.url(), &["--until-synced", "--etcd-user", "root:root-canary", "-o", "json"]).await;
    assert_eq!(code, 0, "{err}");
    let told: serde_json::Value = serde_json::from_str(&out).unwrap();
    let outcomes: BTreeMap<&str, &str> = told["users"]
        .as_array()
        .unwrap()
        .iter()
        .map(|user| (user["name"].as_str().unwrap(), user["outcome"].as_str().unwrap()))
        .collect();
    let needs = "needs-password";
    assert_eq!(outcomes, [("ann", needs), ("bob", needs), ("reader", needs), ("root", "copied")].into());
    assert!(!format!("{out}{err}").contains("canary"), "{out}{err}");
    assert_eq!(told["roles"].as_array().unwrap().len(), 3, "{out}");
    connect_auth_client(target.address()).await.auth_enable(etcd::AuthEnableRequest {}).await.unwrap();
    // Root's password was copied because the import used it. The other passwords were not.
    let here = connect_as_user(target.address(), "root", "root-canary").await.unwrap();
    assert_eq!(read_users_and_roles(&here).await, read_users_and_roles(&root).await);
    assert_eq!(count_keys(&here).await, count_keys(&root).await);
    for (name, password) in [("ann", "ann-canary"), ("ann", ""), ("bob", "bob-canary")] {
        assert!(matches!(connect_as_user(target.address(), name, password).await, Err(EtcdError::Denied { .. })));
    }
    let mut changing = tonic::Request::new(etcd::AuthUserChangePasswordRequest {
        name: "ann".into(),
        password: "new".into(),
        ..Default::default()
    });
    let basic = tenure_commands::client::Credentials::from_password("root", "root-canary").unwrap();
    changing.metadata_mut().insert("authorization", basic.authorization().unwrap().parse().unwrap());
    connect_auth_client(target.address()).await.user_change_password(changing).await.unwrap();
    let ann = connect_as_user(target.address(), "ann", "new").await.unwrap();
    assert!(ann.write_in_txn(vec![Write::Delete { key: "app/a".into() }]).await.is_ok());
    assert!(matches!(
        ann.write_in_txn(vec![Write::Delete { key: "other".into() }]).await,
        Err(EtcdError::Denied { .. })
    ));
}

#[tokio::test]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn users_and_roles_are_imported_without_passwords() {
    let source = Node::start().await;
    check_keys_users_and_roles_are_imported(source.address()).await;
}

#[tokio::test]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn users_and_roles_are_imported_from_a_real_etcd() {
    let Some((_etcd, _data, address)) = start_real_etcd().await else { return };
    check_keys_users_and_roles_are_imported(&address).await;
}

#[tokio::test]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn source_and_target_credentials_come_from_flags_env_or_url() {
    let (source, target) = (Node::start().await, Node::start().await);
    let root = enable_auth(source.address(), "p:w").await;
    create_sample_keys_and_users(&root).await;
    let own = enable_auth(target.address(), "own").await;
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("password");
    std::fs::write(&file, "p:w\n").unwrap();
    let file = file.display().to_string();
    let url = |user: &str| format!("http://{user}@{}", source.address());
    let run = async |source: &str, env: &[(&str, &str)], args: &[&str]| {
        let mut command = build_import_command(source, &target.url(), args);
        command.envs(env.iter().copied()).arg("--until-synced");
        let output = tokio::time::timeout(TIMEOUT, command.stderr(Stdio::piped()).output()).await.unwrap().unwrap();
        let said = [output.stdout, output.stderr].map(|bytes| String::from_utf8(bytes).unwrap()).concat();
        (output.status.code().unwrap(), said)
    };
    let here = ("TENURE_USER", "root:own");
    for (source, env, args, text) in [
        (source.url(), &[here][..], &[][..], "user name is empty"),
        (source.url(), &[here], &["--etcd-user", "root:canary"], "authentication failed"),
        (url("root:canary"), &[here], &[], "authentication failed"),
        (source.url(), &[], &["--etcd-user", "root:p:w"], "user name is empty"),
        (source.url(), &[("TENURE_USER", "root:canary")], &["--etcd-user", "root:p:w"], "authentication failed"),
        // This user may read only some of the keys.
        (source.url(), &[here], &["--etcd-user", "ann:ann-canary"], "permission denied"),
    ] {
        let (code, said) = run(&source, env, args).await;
        assert!(code == 6 && said.contains(text) && said.contains("--etcd-user"), "{args:?}: {code} {said}");
        assert!(!said.contains("canary"), "{said}");
    }
    let usage = run(&source.url(), &[], &["--etcd-user", "root:canary", "--etcd-password-file", &file]).await;
    assert!(usage.0 == 2 && usage.1.contains("use only one") && !usage.1.contains("canary"), "{usage:?}");
    let several = format!("{},{}", url("a:canary"), url("b:canary"));
    let usage = run(&several, &[], &[]).await;
    assert!(usage.0 == 2 && usage.1.contains("different users") && !usage.1.contains("canary"), "{usage:?}");
    for (source, env, args) in [
        (url("root:p%3Aw"), &[here][..], &["--replace"][..]),
        (source.url(), &[here, ("TENURE_ETCD_USER", "root:p:w")], &["--replace"]),
        (url("nobody:x"), &[here], &["--replace", "--etcd-user", "root", "--etcd-password-file", &file]),
    ] {
        let (code, said) = run(&source, env, args).await;
        assert!(code == 0 && !said.contains("p:w"), "{args:?}: {said}");
        assert!(said.contains("was here already"), "root stays who it was: {said}");
        assert_eq!(read_users_and_roles(&own).await, read_users_and_roles(&root).await);
        assert_eq!(count_keys(&own).await, 3);
    }
    // A user that already exists on the target keeps its rights there, and the import reports that.
    own.revoke_role("bob", "app").await.unwrap();
    let (code, said) = run(&source.url(), &[here], &["--replace", "--etcd-user", "root:p:w"]).await;
    assert!(code == 0 && said.contains("with other rights: left as it was"), "{said}");
    assert_eq!(own.user_roles("bob").await.unwrap(), Some(vec![]));
    // A user other than root can read the keys, but not the users.
    let (code, said) = run(&source.url(), &[here], &["--replace", "--etcd-user", "reader:reader-canary"]).await;
    assert!(code == 0 && said.contains("users and roles were not copied"), "{said}");
    let fresh = Node::start().await;
    let (code, _, err) = run_import(&url("root:p%3Aw"), &fresh.url(), &["--until-synced", "--without-users"]).await;
    assert_eq!(code, 0, "{err}");
    let fresh = Etcd::connect(vec![Endpoint::parse(fresh.address()).unwrap()], Login::Nobody).await.unwrap().0;
    assert_eq!((fresh.users().await.unwrap(), count_keys(&fresh).await), (vec![], 3));
}

/// Checks that a running import survives the end of its login, and picks up changed rights.
async fn check_relogin_and_permission_sync(source: &str) {
    let root = enable_auth(source, "root-canary").await;
    create_sample_keys_and_users(&root).await;
    let target = Node::start().await;
    let here = Etcd::connect(vec![Endpoint::parse(target.address()).unwrap()], Login::Nobody).await.unwrap().0;
    let mut following = ImportProcess::start_with_args(source, &target.url(), &["--etcd-user", "root:root-canary"]);
    following.wait_for_stderr_line("synced at etcd revision").await;
    // Setting root's password invalidates all of root's tokens, including the import's.
    let mut changing = connect_password_client(source).await;
    changing.set_password("root", "root-canary").await;
    let root = connect_as_user(source, "root", "root-canary").await.unwrap();
    root.revoke_role("ann", "app").await.unwrap();
    root.delete_user("bob").await.unwrap();
    root.revoke_permission("app", build_permission(READ, "other", "")).await.unwrap();
    root.add_user("eve", "eve-canary".into()).await.unwrap();
    let put = |n: u32| Write::Put { key: format!("later/{n}").into(), value: "1".into(), lease: 0 };
    for n in 0..20 {
        root.write_in_txn(vec![put(n)]).await.unwrap();
    }
    eventually("it goes on after another login", TIMEOUT, async || count_keys(&here).await == 23).await;
    let said = following.cut_over().await;
    assert!(said.contains("eve") && !said.contains("bob"), "{said}");
    assert_eq!(read_users_and_roles(&here).await, read_users_and_roles(&root).await);
    assert_eq!(count_keys(&here).await, count_keys(&root).await);
}

struct PasswordClient {
    client: AuthClient<Channel>,
    token: String,
}

/// Logs in as root separately, for calls that the import's client does not offer.
async fn connect_password_client(address: &str) -> PasswordClient {
    let mut client = connect_auth_client(address).await;
    let request = etcd::AuthenticateRequest { name: "root".into(), password: "root-canary".into() };
    let token = client.authenticate(request).await.unwrap().into_inner().token;
    PasswordClient { client, token }
}

impl PasswordClient {
    async fn set_password(&mut self, name: &str, password: &str) {
        let mut request = tonic::Request::new(etcd::AuthUserChangePasswordRequest {
            name: name.into(),
            password: password.into(),
            ..Default::default()
        });
        request.metadata_mut().insert("authorization", self.token.parse().unwrap());
        self.client.user_change_password(request).await.unwrap();
    }
}

#[tokio::test]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn import_logs_in_again_and_copies_permissions_at_cutover() {
    let source = Node::start_with(&TempDataDir::new(), &[]).await;
    check_relogin_and_permission_sync(source.address()).await;
}

#[tokio::test]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn real_etcd_import_logs_in_again_and_copies_permissions_at_cutover() {
    let Some((_etcd, _data, address)) = start_real_etcd().await else { return };
    check_relogin_and_permission_sync(&address).await;
}

#[tokio::test]
async fn protected_data_is_not_imported_into_a_cluster_that_is_open_to_other_hosts() {
    let source = Node::start().await;
    let root = enable_auth(source.address(), "pw").await;
    root.write_in_txn(vec![Write::Put { key: "password".into(), value: "1".into(), lease: 0 }]).await.unwrap();
    let target = Node::start_with(&TempDataDir::new(), &["--allow-open-access"]).await;
    let options = ["--until-synced", "--etcd-user", "root:pw", "--user", "root:other"];
    let (code, _, said) = run_import(source.address(), &target.url(), &options[..3]).await;
    assert!(code == 4 && said.contains("auth enable"), "{code} {said}");

    let here = enable_auth(target.address(), "other").await;
    assert_eq!(count_keys(&here).await, 0);
    let (code, _, said) = run_import(source.address(), &target.url(), &options).await;
    assert_eq!((code, count_keys(&here).await), (0, 1), "{said}");
}
