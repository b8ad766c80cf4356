//! The arguments of `run` and `render`, which get configuration into a program. `discover` shares some of them.

use clap::Args;
use rustix::process::Signal;
use std::ffi::OsString;
use std::path::PathBuf;
use std::time::Duration;
use tenure_client::internal::instance::{Address, InstanceName};
use tenure_env::parse_duration;
use tenure_shell::args::{RawBytes, parse_signal_name, raw_bytes_parser};
use tenure_shell::completion::key_completer;

const RUN_HELP: &str = "\
Variables are named as in `tenure get -o env`: with --prefix app/, the key app/db/host becomes DB_HOST. They \
replace inherited variables of the same name. COMMAND is not started if a prefix has no keys, if a key would set a \
variable such as PATH or LD_PRELOAD, if two keys under one prefix map to the same name, if a value is not text or is \
longer than 100 kB, or if the total exceeds 1 MB. With --restart, such a change or an outage is reported, and COMMAND \
keeps running with its current environment.

With --rolling, instances restart in turns. If COMMAND exits or stays unhealthy, it is started again with the last \
variables that worked, and the other instances do not take that change.

Signals are passed on to COMMAND, and tenure exits when COMMAND does.

Exit codes: that of COMMAND; 125 if the keys cannot be read or converted to variables; 126 or 127 if COMMAND cannot \
be run.";

#[derive(Debug, Args)]
#[command(after_help = RUN_HELP)]
#[command(mut_arg("rolling", |arg| arg.requires("restart")), mut_arg("health", |arg| arg.visible_alias("check")))]
pub struct RunArgs {
    /// Turn the keys with this prefix into environment variables; may be repeated, and later prefixes override earlier
    /// ones
    #[arg(long = "prefix", value_parser = raw_bytes_parser(), add = key_completer(), value_name = "PREFIX")]
    #[arg(required_unless_present = "all", default_value_if("all", "true", ""))]
    pub prefixes: Vec<RawBytes>,
    /// Take all keys of the namespace, instead of a prefix
    // No code reads this field: the flag makes `prefixes` default to the empty prefix.
    #[arg(long, conflicts_with = "prefixes")]
    all: bool,
    /// Keep the case of the keys' names, as TF_VAR_region and http_proxy need
    #[arg(long)]
    pub keep_case: bool,
    /// Name the variables as Spring does: without dashes, and with one for each item of a list, such as HOSTS_0
    #[arg(long)]
    pub indexed_lists: bool,
    /// Pass the keys to Spring Boot in SPRING_APPLICATION_JSON, which keeps their names exactly. A key such as JAVA_OPTS
    /// stays a variable
    #[arg(long, conflicts_with_all = ["indexed_lists", "keep_case"])]
    pub spring_json: bool,
    /// Run COMMAND even if this prefix has no keys, as an optional overlay may; may be repeated. Without PREFIX, any
    /// prefix may be empty
    #[arg(long, value_parser = raw_bytes_parser(), value_name = "PREFIX", num_args = 0..=1)]
    pub allow_empty: Option<Vec<RawBytes>>,
    /// If a prefix has no keys at the start, fail instead of starting COMMAND from --cache
    #[arg(long)]
    pub fail_if_empty: bool,
    /// Let a key set this variable although it decides which code runs, such as PATH, LD_PRELOAD or NODE_OPTIONS; may be
    /// repeated
    #[arg(long = "allow-variable", value_name = "NAME", value_delimiter = ',')]
    pub allowed_variables: Vec<String>,
    /// Save the variables in this file, and start COMMAND from it if no member responds, if the keys have vanished, or
    /// with --rolling if a change is bad and the history is gone. Only you can read a new file
    #[arg(long, value_name = "FILE")]
    pub cache: Option<PathBuf>,
    /// Restart COMMAND whenever its environment changes
    #[arg(long)]
    pub restart: bool,
    /// With --restart: restart COMMAND once the keys have not changed for this long, or after ten times as long if
    /// changes keep coming
    #[arg(long, value_name = "DURATION", default_value = "200ms", value_parser = parse_duration, requires = "restart")]
    pub debounce: Duration,
    /// How long COMMAND has to exit after SIGTERM before it gets SIGKILL, on a restart or if tenure itself dies
    #[arg(long, value_name = "DURATION", default_value = "5s", value_parser = parse_duration)]
    pub grace: Duration,
    /// Command to run, without a shell
    #[arg(last = true, value_name = "COMMAND", required = true)]
    pub command: Vec<OsString>,
    #[command(flatten)]
    pub rollout: Rollout,
}

const RENDER_HELP: &str = "\
The template is Jinja. It reads keys and services, all at one revision:

  {{ key(\"shop/db/pool\") }}          a key's value; a missing key is an error
  {{ key(\"shop/db/pool\", 10) }}      the same, with a default
  {{ config(\"shop/\").db.pool }}      the keys under a prefix as nested data, with their types
  {% for i in services.web %}        the registered instances of a service

A value that is more than a plain word needs a filter: `| quote`, `| tojson`, or `| safe` to insert it unchanged. \
`| quote` escapes for the --to file's extension: .sh, .env, .json, .yaml or .toml. Otherwise name it, as in quote(\"sh\").

The --to file is replaced atomically, and only if its contents change. On any error, or if the store comes back \
empty, the last good file stays. After each update, COMMAND is run or the signal is sent, with retries until that succeeds. With --rolling, a failure puts the \
last good file back instead.

With --prefix, --to is a directory, and all its files change at once. They have --mode, by default 644, but only you can \
read secret ones unless you add --secret-mode. Other files in the directory stay. For --check, {} is the new directory, and --at-least counts keys.";

#[derive(Debug, Args)]
#[command(after_help = RENDER_HELP)]
#[command(mut_arg("rolling", |arg| arg.requires("to")))]
pub struct Render {
    /// The Jinja template
    #[arg(value_name = "TEMPLATE", required_unless_present_any = ["prefix", "all"])]
    pub template: Option<PathBuf>,
    /// Use no template, and keep the directory --to equal to this prefix, with one file for each key
    #[arg(long, value_name = "PREFIX", add = key_completer(), requires = "to", conflicts_with_all = ["template", "in_place"])]
    pub prefix: Option<String>,
    /// Like --prefix, for all keys of the namespace
    // With neither a template nor a prefix, `render` takes the empty prefix.
    #[arg(long, requires = "to", conflicts_with_all = ["template", "in_place", "prefix"])]
    all: bool,
    /// With --prefix: permissions of the files of secret keys, such as 640 for a program in the files' group [default:
    /// 600]
    #[arg(long, value_name = "MODE", conflicts_with = "template", value_parser = parse_file_mode)]
    pub secret_mode: Option<u32>,
    #[command(flatten)]
    pub delivery: Delivery,
}

#[derive(Debug, Args)]
pub struct Delivery {
    /// Write the result to this file, and keep it up to date [default: print the result and exit]
    #[arg(long, value_name = "FILE")]
    pub to: Option<PathBuf>,
    /// Write the --to file once and exit
    #[arg(long, requires = "to", conflicts_with = "rolling")]
    pub once: bool,
    /// Permissions of the --to file if it is new, such as 644. An existing file keeps its own. With `render --prefix`,
    /// every file gets them unless its key is secret [default: 600, or 644 with --prefix]
    #[arg(long, value_name = "MODE", requires = "to", value_parser = parse_file_mode)]
    pub mode: Option<u32>,
    /// Overwrite the --to file instead of replacing it, as a file that is mounted into a container needs. This is not atomic
    #[arg(long, requires = "to")]
    pub in_place: bool,
    /// Shell command that must accept the new contents before they replace the --to file, such as 'nginx -t -c {}'.
    /// {} stands for the path of the new file
    #[arg(long, value_name = "COMMAND", requires = "to", value_parser = parse_check_command)]
    pub check: Option<String>,
    /// Do not update the --to file while a service has fewer than COUNT instances. If a loss of contact causes that,
    /// the instances that lost it together stay in the file. Instances in maintenance and deleted ones still leave it
    #[arg(long, value_name = "COUNT", default_value = "0", requires = "to")]
    pub at_least: usize,
    /// Write the result even if the store has no keys for it, or was replaced by one that lacks a service
    #[arg(long)]
    pub allow_empty: bool,
    /// Update the --to file once nothing has changed for this long, or after ten times as long if changes keep coming
    #[arg(long, value_name = "DURATION", default_value = "200ms", value_parser = parse_duration, requires = "to")]
    pub debounce: Duration,
    /// Signal, such as HUP, to send to the --pid-file process after each update of the --to file
    #[arg(long, value_name = "NAME", value_parser = parse_signal_name, requires_all = ["pid_file", "to"])]
    pub signal: Option<Signal>,
    /// File that contains the id of the process to send --signal to
    #[arg(long, value_name = "FILE", requires = "signal")]
    pub pid_file: Option<PathBuf>,
    /// Stop COMMAND or --check after this long, and count that as a failure
    #[arg(long, value_name = "DURATION", default_value = "5m", value_parser = parse_duration, requires = "to")]
    pub command_timeout: Duration,
    /// Command to run, without a shell, after each update of the --to file
    #[arg(last = true, value_name = "COMMAND", requires = "to", conflicts_with = "signal")]
    pub command: Vec<OsString>,
    #[command(flatten)]
    pub rollout: Rollout,
}

#[derive(Debug, Args)]
pub struct Rollout {
    /// Take turns with the other instances that use this name, and fall back if a change leaves this one unhealthy.
    /// `tenure discover rolling.NAME` shows them all
    #[arg(long, value_name = "NAME", value_parser = InstanceName::parse_service)]
    pub rolling: Option<String>,
    /// With --rolling: how many instances may take a change at the same time
    #[arg(long, value_name = "COUNT", default_value = "1", value_parser = clap::value_parser!(u64).range(1..=100), requires = "rolling")]
    pub at_once: u64,
    /// With --rolling: health check that must pass after a change, and then runs every second. An http or https URL must
    /// return a status from 200 to 299; grpc://HOST:PORT[/SERVICE] or grpcs://… must report SERVING; tcp://HOST:PORT must
    /// accept a connection
    #[arg(long, value_name = "URL", value_parser = Address::parse_allowing_wildcard, requires = "rolling")]
    pub health: Option<Address>,
    /// CA certificates to trust for an https or grpcs health check, in PEM format [default: the system's CA certificates]
    #[arg(long, value_name = "FILE", requires = "health")]
    pub health_ca: Option<PathBuf>,
    /// Fall back if the health check still fails this long after a change
    #[arg(long, value_name = "DURATION", default_value = "60s", value_parser = parse_duration, requires = "health")]
    pub healthy_within: Duration,
    /// With --rolling: how long the program must keep running and passing its health check before the next one's turn
    #[arg(long, value_name = "DURATION", default_value = "5s", value_parser = parse_duration, requires = "rolling")]
    pub settle: Duration,
    /// With --rolling: how long an instance that has died keeps its turn
    #[arg(long, value_name = "DURATION", default_value = "15s", value_parser = parse_duration, requires = "rolling")]
    pub ttl: Duration,
}

fn parse_check_command(command: &str) -> Result<String, &'static str> {
    match command {
        _ if command.contains("{}") => Ok(command.to_owned()),
        _ if Address::parse_allowing_wildcard(command).is_ok() => {
            Err("this takes a shell command; give a URL to --health")
        }
        _ => Err("put {} where the command takes the file, or it would check the old one"),
    }
}

fn parse_file_mode(text: &str) -> Result<u32, &'static str> {
    u32::from_str_radix(text, 8).ok().filter(|mode| *mode <= 0o777).ok_or("expected octal permissions, such as 644")
}
