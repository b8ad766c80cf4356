//! The state of a client command: the client, the output, and the options that apply to both.

pub mod context;
pub mod credentials;
pub mod destination;
pub mod fence;
pub mod logins;
pub mod precedence;

use super::args::{Global, ReadFrom, Retry};
use super::exit::{CliError, DENIED};
use super::output::{Mode, Printer, escape_multiline};
use crate::client::{
    Answer, Client, Credentials, Endpoint, Options, Request, Stream, check_credentials_allowed, curl_line,
};
use destination::{Destination, qualify_commands};
use serde::de::DeserializeOwned;
use std::path::PathBuf;
use std::time::Duration;
use tenure_dial::ClientFiles;
use tenure_dial::internal::Backoff;
use tenure_env::parse_duration;
use tenure_telemetry::stderr::{self, Priority};

const DEFAULT_ENDPOINT: &str = "127.0.0.1:2379";
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(5);
const THROTTLED_BACKOFF: Backoff = Backoff::new(Duration::from_millis(100), Duration::from_secs(1));

#[derive(Debug)]
pub struct Session {
    pub client: Client,
    pub out: Printer,
    pub mode: Mode,
    /// Whether the user has given `--yes`.
    pub(crate) has_consent: bool,
    timeout: Duration,
    curl: bool,
    verbose: bool,
    /// The TLS files, for printing curl lines.
    tls_files: ClientFiles,
    /// The file that the password or token came from.
    credentials_file: Option<PathBuf>,
    /// The context whose login was not sent, because it is for other endpoints.
    bypassed_context: Option<String>,
}

impl Session {
    /// Opens a session. Flags take precedence, then the environment, then the context, then the defaults.
    /// `precedence::override_environment` has already removed the variables that `--context` overrides.
    pub fn open(global: &Global) -> Result<Self, CliError> {
        Self::build(global, None)
    }

    /// Opens a session with these credentials, ignoring any that the options give.
    pub fn open_with_credentials(global: &Global, credentials: Credentials) -> Result<Self, CliError> {
        Self::build(global, Some(credentials))
    }

    fn build(global: &Global, credentials: Option<Credentials>) -> Result<Self, CliError> {
        let context = context::load_for(global)?;
        let timeout = match (global.timeout, &context.timeout) {
            (Some(timeout), _) => Some(timeout),
            (None, Some(text)) => {
                Some(parse_duration(text).map_err(|problem| CliError::Usage(format!("timeout {text:?}: {problem}")))?)
            }
            (None, None) => None,
        };
        let named = global.endpoints.clone().or(context.endpoints.clone()).filter(|named| !named.is_empty());
        let named = named.unwrap_or_else(|| vec![DEFAULT_ENDPOINT.to_owned()]);
        let files = context.choose_tls_files(global);
        let endpoints = Endpoint::parse_all(named.iter().map(|endpoint| endpoint.trim()), &files)?;
        let namespace = global.namespace.clone().or(context.namespace.clone()).filter(|name| !name.is_empty());
        Destination::new(global, &context, &endpoints, &files, namespace.as_deref()).install();
        // The client would refuse too, but only after the prompt for the password.
        if credentials.is_none() && (global.user.is_some() || context.user.is_some()) {
            check_credentials_allowed(&endpoints, "--ca")?;
        }
        let credentials_file = global.token_file.clone().or(global.password_file.clone());
        let credentials_file = credentials_file.filter(|_| credentials.is_none());
        let credentials = match credentials {
            Some(credentials) => credentials,
            None => match credentials::resolve_credentials(global, context.user.as_deref(), context.password_file)? {
                nobody if nobody.is_anonymous() => logins::load_credentials(logins::LoginScope {
                    endpoints: &endpoints,
                    namespace: namespace.as_deref(),
                })?,
                somebody => somebody,
            },
        };
        let credentials = credentials.with_namespace(namespace.clone());
        let options = Options {
            endpoints,
            timeout: timeout.unwrap_or(DEFAULT_TIMEOUT),
            send_timeout: timeout.is_some(),
            credentials,
            namespace,
        };
        let client = Client::new(options)?.follow_tls_files(&files).with_message(global.message.as_deref());
        Ok(Self {
            client: client.redirect_warnings(print_warning),
            out: Printer::new(global.color),
            mode: global.output.or(context.output).unwrap_or_default(),
            timeout: timeout.unwrap_or(DEFAULT_TIMEOUT),
            has_consent: global.yes,
            curl: global.curl,
            verbose: global.verbose,
            tls_files: files,
            credentials_file,
            bypassed_context: context.name.filter(|_| context.is_login_withheld),
        })
    }

    /// Returns the endpoints and namespace under which this session's login is stored.
    pub fn login_scope(&self) -> logins::LoginScope<'_> {
        logins::LoginScope { endpoints: self.client.endpoints(), namespace: self.client.namespace() }
    }

    /// With `--curl`, prints the request as a curl line and returns true. The caller then has nothing left to do.
    pub fn print_if_curl(&mut self, request: &Request) -> Result<bool, CliError> {
        if self.curl {
            let base = self.client.endpoints()[0].base_url();
            let line =
                curl_line(base, &self.tls_files, &self.client.prepare_request(request), self.client.credentials());
            self.out.print_value_line(line)?;
        }
        Ok(self.curl)
    }

    pub fn is_curl_mode(&self) -> bool {
        self.curl
    }

    /// Rejects `--curl` for a command that needs more than one request.
    pub fn reject_curl(&self, what: &str) -> Result<(), CliError> {
        if self.curl {
            Err(CliError::Usage(format!("{what} needs more than one request; --curl cannot print it")))
        } else {
            Ok(())
        }
    }

    /// Checks that a password may be put into a request's body. Call it before asking for the password.
    pub fn check_password_allowed(&self) -> Result<(), CliError> {
        if self.curl {
            return Err(CliError::Usage("the curl command would show the password; --curl cannot print it".to_owned()));
        }
        Ok(check_credentials_allowed(self.client.endpoints(), "--ca")?)
    }

    pub async fn send(&mut self, request: &Request) -> Result<Answer, CliError> {
        Ok(self.client.send(request).await?)
    }

    /// Sends the request. With `--curl`, prints it instead and returns `None`.
    pub async fn send_or_print_curl(&mut self, request: &Request) -> Result<Option<Answer>, CliError> {
        if self.print_if_curl(request)? { Ok(None) } else { self.send(request).await.map(Some) }
    }

    /// Sends the request and returns its answer, for the caller to show to a person. Returns `None` if everything is
    /// printed already: the curl line, or the answer as JSON.
    pub async fn fetch_or_print_json<T: DeserializeOwned>(&mut self, request: &Request) -> Result<Option<T>, CliError> {
        let mode = self.mode.require_one_of(Mode::BASIC)?;
        match self.send_or_print_curl(request).await? {
            Some(answer) if mode == Mode::Human => Ok(Some(answer.json()?)),
            Some(answer) => self.out.print_raw_json(&answer.body).map(|()| None),
            None => Ok(None),
        }
    }

    /// A busy member refuses downloads first, so they are repeated until the command's timeout.
    pub async fn open_stream(&mut self, request: &Request) -> Result<Stream, CliError> {
        let (mut backoff, mut waited) = (THROTTLED_BACKOFF, Duration::ZERO);
        loop {
            match self.client.open_stream(request).await {
                Err(error) if request.read_only && error.has_code("throttled") && waited < self.timeout => {}
                settled => return Ok(settled?),
            }
            let pause = backoff.next_pause().min(self.timeout - waited);
            tokio::time::sleep(pause).await;
            waited += pause;
        }
    }

    /// Finishes the command: flushes the output and, with `--verbose`, lists the attempts.
    pub fn close(mut self, outcome: Result<(), CliError>) -> Result<(), CliError> {
        let outcome = outcome.and_then(|()| self.out.flush());
        if self.verbose {
            for attempt in self.client.take_attempts() {
                let id = attempt.request_id.map(|id| format!(", request id {id}")).unwrap_or_default();
                print_note(&format!("{}: {}{id}", attempt.endpoint, attempt.outcome));
            }
        }
        outcome.map_err(|error| match (&error, &self.credentials_file) {
            // The usual hint is to log in, but the file would take precedence.
            (CliError::Client(cause), Some(file)) if cause.has_code("unauthenticated") => {
                error.with_hint(format!("check the credentials in {}", file.display()))
            }
            _ => self.add_login_hint(error),
        })
    }

    /// Adds a hint to a denial if the user has a login that does not apply to these endpoints or this namespace.
    fn add_login_hint(&self, error: CliError) -> CliError {
        if error.exit_code() != DENIED || !self.client.credentials().is_anonymous() {
            return error;
        }
        if let Some(name) = &self.bypassed_context {
            return error.with_hint(format!(
                "the context {name} logs in only at its own endpoints: add these to it, or give --user and \
                 --password-file"
            ));
        }
        match logins::list_namespaces(self.client.endpoints()).first() {
            Some(name) => error.with_hint(format!(
                "you are logged in to the namespace {name}: add --ns {name}, or set TENURE_NAMESPACE"
            )),
            None => error,
        }
    }
}

/// Prints a line on stderr, ignoring write errors. Commands that it suggests get the typed cluster and namespace.
pub fn print_note(text: &str) {
    stderr::write(format!("{}\n", escape_multiline(&qualify_commands(text))).as_bytes(), Priority::Normal);
}

pub fn print_warning(text: &str) {
    print_note(&format!("warning: {text}"));
}

/// Adds the options that all reads share to the request.
pub fn with_read_options(request: Request, read: &ReadFrom) -> Request {
    // Without a leader, a member cannot tell how long it was down, so it would count an age from too early.
    let point = read.rev.as_ref().map(|point| if read.stale { point.to_string() } else { point.to_parameter() });
    let request = request.with_optional_param("revision", point);
    if read.stale { request.with("consistency", "stale") } else { request }
}

pub fn with_idempotency_key(request: Request, retry: &Retry) -> Request {
    match &retry.idempotency_key {
        Some(key) => request.header("Idempotency-Key", key.clone()),
        None => request,
    }
}
