//! Passes the cluster and namespace of this process on to the commands that it starts or suggests.
//!
//! Invariants: a process has one destination, which its first session sets. A child reaches it through variables that
//! both `tenure` and the client libraries read, from any directory. A suggested command repeats only the options that the
//! user typed, and never contains a secret.

use super::context::{self, Context};
use crate::args::Global;
use crate::client::Endpoint;
use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;
use tenure_client::internal::fences::format_scope;
use tenure_dial::ClientFiles;
use tenure_model::namespace::DEFAULT_NAME;
use tenure_model::quote;

/// Every variable that selects a cluster, a namespace or credentials.
const VARIABLES: [&str; 10] = [
    "TENURE_CONTEXT",
    "TENURE_ENDPOINTS",
    "TENURE_NAMESPACE",
    "TENURE_USER",
    "TENURE_PASSWORD_FILE",
    "TENURE_TOKEN",
    "TENURE_TOKEN_FILE",
    "TENURE_CA",
    "TENURE_CERT",
    "TENURE_KEY_FILE",
];
const PROGRAM: &str = "tenure ";
/// The text that comes before a suggested command. Elsewhere, `tenure` is just a word.
const COMMAND_OPENINGS: [&str; 4] = ["`", ": ", "| ", "$ "];
/// Commands that contact no member.
const LOCAL_COMMANDS: [&str; 9] =
    ["serve", "dev", "cert", "context", "completion", "man", "version", "openapi", "recover"];
/// Commands that act on the whole cluster, whatever the namespace.
const CLUSTER_COMMANDS: [&str; 9] =
    ["namespace", "ns", "member", "leader", "group", "doctor", "top", "config", "backup"];

static DESTINATION: OnceLock<Destination> = OnceLock::new();
static IS_COMMAND: OnceLock<fn(&str) -> bool> = OnceLock::new();

/// Says how to tell the name of a command from another word after `tenure`. Only the program knows all of them.
pub fn set_command_names(is_command: fn(&str) -> bool) {
    IS_COMMAND.get_or_init(|| is_command);
}

#[derive(Debug, Default)]
pub(crate) struct Destination {
    /// The typed options that select the cluster.
    cluster_options: Vec<(&'static str, String)>,
    /// The value for `--ns` in a suggested command.
    namespace: Option<String>,
    /// Whether an option, a variable or the context selects a namespace.
    has_namespace: bool,
    variables: ChildVariables,
    /// Says where the claims of this process are taken.
    fence_scope: String,
}

/// The values of `VARIABLES` for a child. `Debug` does not show them.
#[derive(Default)]
struct ChildVariables(Vec<(&'static str, OsString)>);

impl std::fmt::Debug for ChildVariables {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_list().entries(self.0.iter().map(|(name, _)| name)).finish()
    }
}

impl ChildVariables {
    fn add(&mut self, name: &'static str, value: Option<impl Into<OsString>>) {
        self.0.extend(value.map(|value| (name, value.into())));
    }

    fn add_credentials(&mut self, global: &Global, context: &Context) {
        if let Some(token) = &global.token {
            return self.add("TENURE_TOKEN", Some(&token.0));
        }
        if let Some(file) = &global.token_file {
            return self.add("TENURE_TOKEN_FILE", file.is_file().then(|| make_absolute(file)));
        }
        let (user, file) = match &global.user {
            Some(user) => (Some(&user.0), global.password_file.as_ref()),
            None => (context.user.as_ref(), global.password_file.as_ref().or(context.password_file.as_ref())),
        };
        let Some(user) = user else { return };
        // A password from a prompt or a pipe cannot be read again, so the child has to find its own credentials.
        let has_password = user.contains(':') || file.is_some_and(|file| file.is_file());
        if has_password || std::env::var("TENURE_USER").is_ok_and(|inherited| inherited == *user) {
            self.add("TENURE_USER", Some(user));
            self.add("TENURE_PASSWORD_FILE", file.map(|file| make_absolute(file)));
        }
    }
}

impl Destination {
    /// Describes a session's settings. The paths in `files` must be absolute.
    pub(crate) fn new(
        global: &Global,
        context: &Context,
        endpoints: &[Endpoint],
        files: &ClientFiles,
        namespace: Option<&str>,
    ) -> Self {
        let is_named = global.endpoints.is_some() || context.endpoints.is_some();
        let urls = is_named.then(|| endpoints.iter().map(Endpoint::as_argument).collect::<Vec<_>>().join(","));

        let typed_path = |field, path: &Option<PathBuf>| {
            path.as_deref()
                .filter(|_| global.is_typed(field))
                .map(|path| make_absolute(path).to_string_lossy().into_owned())
        };
        // An option without effect would make the suggested command a usage error.
        let may_use_tls = !urls.as_ref().is_some_and(|urls| urls.split(',').all(|url| url.starts_with("http://")));
        let tls_path = |field, path| typed_path(field, path).filter(|_| may_use_tls);
        let readable_path = |field, path| typed_path(field, path).filter(|file| Path::new(file).is_file());
        let user = global.user.as_ref().filter(|_| global.is_typed("user")).map(|user| user.0.clone());
        let options = [
            ("context", context.name.clone().filter(|_| global.is_typed("context"))),
            ("endpoints", urls.clone().filter(|_| global.is_typed("endpoints"))),
            ("ca", tls_path("ca", &global.ca)),
            ("cert", tls_path("client_cert", &global.client_cert)),
            ("key", tls_path("client_key", &global.client_key)),
            // In NAME:PASSWORD, the two may have been swapped, so neither is repeated.
            ("user", user.filter(|user| !user.contains(':'))),
            ("password-file", readable_path("password_file", &global.password_file)),
            ("token-file", readable_path("token_file", &global.token_file)),
        ];
        let cluster_options = options.into_iter().filter_map(|(name, value)| Some((name, value?))).collect();

        let fence_scope = format_scope(namespace, urls.as_deref().unwrap_or(super::DEFAULT_ENDPOINT));
        let mut variables = ChildVariables::default();
        // Without this, a child would fill the unset variables from the `current` context.
        if context.name.is_some() {
            variables.add("TENURE_CONTEXT", context.name.as_ref());
            variables.add(context::FILE_VARIABLE, context::config_file_path().map(|path| make_absolute(&path)));
        }
        variables.add("TENURE_ENDPOINTS", urls);
        variables.add("TENURE_NAMESPACE", namespace.or(context.namespace.as_ref().map(|_| DEFAULT_NAME)));
        variables.add("TENURE_CA", files.authorities.as_ref());
        variables.add("TENURE_CERT", files.certificate.as_ref());
        variables.add("TENURE_KEY_FILE", files.key.as_ref());
        variables.add_credentials(global, context);
        let has_namespace = global.namespace.is_some() || context.namespace.is_some();
        let namespace = match namespace {
            Some(name) => global.is_typed("namespace").then_some(name),
            // This command has ignored the selected namespace, so what it suggests must do so too.
            None => has_namespace.then_some(DEFAULT_NAME),
        };
        Self { cluster_options, namespace: namespace.map(str::to_owned), has_namespace, variables, fence_scope }
    }

    /// Makes this the destination of the process, unless it already has one.
    pub(crate) fn install(self) {
        DESTINATION.get_or_init(|| self);
    }

    fn qualify_commands(&self, text: &str, namespace: Option<&str>) -> String {
        let (mut qualified, mut copied) = (String::new(), 0);
        for (at, _) in text.match_indices(PROGRAM) {
            if COMMAND_OPENINGS.iter().any(|opening| text[..at].ends_with(opening)) {
                let end = at + PROGRAM.len();
                qualified.push_str(&text[copied..end]);
                qualified.push_str(&self.format_missing_options(&text[end..], namespace));
                copied = end;
            }
        }
        qualified + &text[copied..]
    }

    /// Returns the options to insert before `rest`, which starts with the arguments of a suggested command.
    fn format_missing_options(&self, rest: &str, namespace: Option<&str>) -> String {
        let words: Vec<&str> = rest.split(['`', '|', '\n']).next().unwrap_or_default().split(' ').collect();
        // Every option that comes before the command's name in a suggestion takes one value.
        let name = words.iter().step_by(2).find(|word| !word.starts_with('-')).copied().unwrap_or_default();
        let is_local = LOCAL_COMMANDS.contains(&name)
            || words.starts_with(&["snapshot", "inspect"])
            || words.starts_with(&["backup", "status", "--from"])
            || words.contains(&"--data-dir");
        let is_about_cluster = CLUSTER_COMMANDS.contains(&name);
        if is_local
            || words.contains(&"--endpoints")
            || words.contains(&"--user")
            || !(is_about_cluster || IS_COMMAND.get().is_some_and(|is_command| is_command(name)))
        {
            return String::new();
        }
        let replaced_credentials: &[&str] = match words[..] {
            ["login", ..] => &["user", "password-file", "token-file"],
            ["auth", "enable", ..] => &["token-file"],
            _ => &[],
        };
        let kept = self.cluster_options.iter().filter(|(name, _)| !replaced_credentials.contains(name));
        let namespace = namespace.filter(|_| !is_about_cluster && !words.contains(&"--ns")).map(|name| ("ns", name));
        let options = kept.map(|(name, value)| (*name, value.as_str())).chain(namespace);
        options.map(|(name, value)| format_option(name, value)).collect()
    }
}

fn format_option(name: &str, value: &str) -> String {
    let separator = if value.starts_with('-') { '=' } else { ' ' };
    format!("--{name}{separator}{} ", quote(value.as_bytes()))
}

/// Returns a path that means the same file in any directory. Symbolic links are kept, because secrets rotate that way.
pub fn make_absolute(path: &Path) -> PathBuf {
    std::path::absolute(path).unwrap_or_else(|_| path.to_owned())
}

/// Adds the typed options that select this cluster and namespace to each `tenure` command that `text` suggests.
pub fn qualify_commands(text: &str) -> String {
    DESTINATION.get().map_or_else(|| text.to_owned(), |to| to.qualify_commands(text, to.namespace.as_deref()))
}

/// Like `qualify_commands`, for advice about the whole cluster. If a namespace is selected, it adds `--ns default`.
pub fn qualify_cluster_commands(text: &str) -> String {
    DESTINATION
        .get()
        .map_or_else(|| text.to_owned(), |to| to.qualify_commands(text, to.has_namespace.then_some(DEFAULT_NAME)))
}

pub fn fence_scope() -> &'static str {
    DESTINATION.get().map_or("", |to| &to.fence_scope)
}

/// Gives a child this cluster, namespace and credentials, in place of any that it would inherit.
pub fn pass_to_child(child: &mut std::process::Command) {
    if let Some(destination) = DESTINATION.get() {
        remove_variables(child);
        child.envs(destination.variables.0.iter().map(|(name, value)| (name, value)));
    }
}

/// Keeps the user's variables and contexts from a `tenure` command that is meant for another cluster.
pub fn isolate_child(child: &mut std::process::Command) {
    remove_variables(child);
    child.env(context::FILE_VARIABLE, "/dev/null");
}

fn remove_variables(child: &mut std::process::Command) {
    for name in VARIABLES {
        child.env_remove(name);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn know_commands() {
        set_command_names(|name| {
            "auth export import lock login ls snapshot user".split(' ').any(|known| known == name)
        });
    }

    fn qualify(text: &str) -> String {
        know_commands();
        let destination = Destination { cluster_options: vec![("context", "c".to_owned())], ..Destination::default() };
        destination.qualify_commands(text, Some("team"))
    }

    #[test]
    fn suggested_commands_get_the_options_that_they_lack() {
        for (text, expected) in [
            ("to undo this: tenure user roles a", "to undo this: tenure --context c --ns team user roles a"),
            ("`tenure member ls` lists them", "`tenure --context c member ls` lists them"),
            ("`tenure -o json ns ls`", "`tenure --context c -o json ns ls`"),
            ("$ tenure --ns NAME snapshot restore F", "$ tenure --context c --ns NAME snapshot restore F"),
            ("`tenure lock NAME -- tenure …`", "`tenure --context c --ns team lock NAME -- tenure …`"),
            (
                "`tenure export a | jq . | tenure import`",
                "`tenure --context c --ns team export a | jq . | tenure --context c --ns team import`",
            ),
        ] {
            assert_eq!(qualify(text), expected);
        }
    }

    #[test]
    fn other_text_is_left_alone() {
        for text in [
            "start one with `tenure serve`",
            "`tenure snapshot inspect FILE` or `tenure snapshot restore --data-dir`",
            "$ tenure config show --endpoints URL",
            "error: tenure was killed",
            "not like a tenure member",
        ] {
            assert_eq!(qualify(text), text);
        }
    }

    #[test]
    fn suggested_login_leaves_out_the_credentials_that_it_replaces() {
        know_commands();
        let cluster_options = [("context", "c"), ("user", "ann")].map(|(name, value)| (name, value.to_owned())).into();
        let destination = Destination { cluster_options, ..Destination::default() };
        assert_eq!(destination.qualify_commands("`tenure login NAME`", None), "`tenure --context c login NAME`");
        assert_eq!(destination.qualify_commands("`tenure ls`", None), "`tenure --context c --user ann ls`");
    }
}
