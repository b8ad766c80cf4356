//! The arguments of `register` and `discover`.

use super::shared::parse_signal_name;
use crate::cli::fence::Fence;
use crate::node::config::parse;
use clap::Args;
use rustix::process::Signal;
use std::ffi::OsString;
use std::path::PathBuf;
use std::time::Duration;
use tenure_client::internal::instance::{Address, InstanceName};

const REGISTER_HELP: &str = "\
The instance is the key services/NAME/INSTANCE, with its address as JSON. It is there while COMMAND runs and the check passes, \
or without COMMAND until this command ends. If this command is killed, it goes at once, and COMMAND is stopped.

An instance that lives keeps its name; one that has crashed does not hinder its successor.

Exit codes: that of COMMAND; 5 if another instance has the name, 125 if the members refuse this one, 126 and 127 if COMMAND \
cannot be run. Members that cannot be reached do not keep COMMAND from running: it is registered once they answer.";

#[derive(Debug, Args)]
#[command(after_help = REGISTER_HELP)]
pub(in crate::cli) struct Register {
    /// The service, and which of its instances this is, such as web/1
    #[arg(value_name = "NAME/INSTANCE")]
    pub(in crate::cli) name: InstanceName,
    /// Where it is: [SCHEME://]HOST:PORT[/PATH]
    #[arg(value_name = "ADDRESS")]
    pub(in crate::cli) address: Option<Address>,
    /// Registered only while this answers: an http or https URL with a status from 200 to 299, tcp://HOST:PORT by accepting
    /// a connection
    #[arg(long, value_name = "URL")]
    pub(in crate::cli) check: Option<Address>,
    /// Time between two checks
    #[arg(long, value_name = "DURATION", default_value = "5s", value_parser = parse::duration, requires = "check")]
    pub(in crate::cli) every: Duration,
    /// How long a check may take
    #[arg(long, value_name = "DURATION", default_value = "2s", value_parser = parse::duration, requires = "check")]
    pub(in crate::cli) check_timeout: Duration,
    /// How many checks in a row must fail until it counts
    #[arg(long, value_name = "COUNT", default_value = "2", value_parser = clap::value_parser!(u32).range(1..), requires = "check")]
    pub(in crate::cli) failures: u32,
    /// Authorities to trust for an https check, as PEM [default: those of this system]
    #[arg(long, value_name = "FILE", requires = "check")]
    pub(in crate::cli) check_ca: Option<PathBuf>,
    /// Told to who looks for the service, such as version=1.4; may be given again
    #[arg(long, value_name = "KEY=VALUE", value_parser = parse_meta)]
    pub(in crate::cli) meta: Vec<(String, String)>,
    /// How long it stays registered while no member can be reached
    #[arg(long, value_name = "DURATION", default_value = "15s", value_parser = parse::duration)]
    pub(in crate::cli) ttl: Duration,
    /// Do not wait if another instance has the name
    #[arg(short = 'n', long = "try", conflicts_with = "wait")]
    pub(in crate::cli) only_try: bool,
    /// Wait this long for the name, also while another instance lives [default: as long as a crashed one can have it]
    #[arg(short, long, value_name = "DURATION", value_parser = parse::duration)]
    pub(in crate::cli) wait: Option<Duration>,
    /// Told to end by a signal, leave the register at once, but pass the signal on only after this time
    #[arg(long, value_name = "DURATION", default_value = "0s", value_parser = parse::duration, requires = "command")]
    pub(in crate::cli) drain: Duration,
    /// Between SIGTERM and SIGKILL for COMMAND if this command is killed
    #[arg(long, value_name = "DURATION", default_value = "10s", value_parser = parse::duration, requires = "command")]
    pub(in crate::cli) grace: Duration,
    #[command(flatten)]
    pub(in crate::cli) fence: Fence,
    /// Run this, without a shell
    #[arg(last = true, value_name = "COMMAND")]
    pub(in crate::cli) command: Vec<OsString>,
}

fn parse_meta(text: &str) -> Result<(String, String), String> {
    match text.split_once('=') {
        Some((name, value)) if !name.is_empty() => Ok((name.to_owned(), value.to_owned())),
        _ => Err("expected KEY=VALUE, such as version=1.4".to_owned()),
    }
}

const DISCOVER_HELP: &str = "\
A template is one of Jinja's. `services` has the instances by their service's name, and each of them `name`, `instance`, `address`, \
`host`, `port`, `node` and `meta`; who has no address is left out:

  upstream web {
    {% for i in services.web %}
    server {{ i.host }}:{{ i.port }};
    {% endfor %}
  }

The file is replaced as a whole, only if it changes, and keeps what it has while the members cannot be reached. After that COMMAND \
is run or the program signalled, again and again until that succeeds.";

#[derive(Debug, Args)]
#[command(after_help = DISCOVER_HELP)]
pub(in crate::cli) struct Discover {
    /// Whose instances, such as web; without any, those of all services
    #[arg(value_name = "NAME", value_parser = InstanceName::parse_service)]
    pub(in crate::cli) services: Vec<String>,
    /// Also tell who comes and goes
    #[arg(long, conflicts_with = "template")]
    pub(in crate::cli) watch: bool,
    /// Fill this template: to standard output, or with --to to a file whenever the instances change
    #[arg(long, value_name = "FILE", requires = "services")]
    pub(in crate::cli) template: Option<PathBuf>,
    /// The file that is kept filled
    #[arg(long, value_name = "FILE", requires = "template")]
    pub(in crate::cli) to: Option<PathBuf>,
    /// Fill it once, and end
    #[arg(long, requires = "to")]
    pub(in crate::cli) once: bool,
    /// Leave the file as it is while a service has fewer instances
    #[arg(long, value_name = "COUNT", default_value = "0", requires = "to")]
    pub(in crate::cli) at_least: usize,
    /// Wait until nothing has changed for this long, at most ten times as long
    #[arg(long, value_name = "DURATION", default_value = "500ms", value_parser = parse::duration, requires = "to")]
    pub(in crate::cli) debounce: Duration,
    /// Send this signal after each change of the file, such as HUP
    #[arg(long, value_name = "NAME", value_parser = parse_signal_name, requires_all = ["pid_file", "to"])]
    pub(in crate::cli) signal: Option<Signal>,
    /// A file with the number of the process to signal
    #[arg(long, value_name = "FILE", requires = "signal")]
    pub(in crate::cli) pid_file: Option<PathBuf>,
    /// Run this after each change of the file, without a shell
    #[arg(last = true, value_name = "COMMAND", requires = "to", conflicts_with = "signal")]
    pub(in crate::cli) command: Vec<OsString>,
}
