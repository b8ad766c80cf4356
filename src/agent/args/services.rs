//! The arguments of `register`, `maintenance`, `discover` and `dns`.

use super::Delivery;
use clap::Args;
use std::ffi::OsString;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;
use tenure_client::internal::instance::{Address, InstanceName};
use tenure_env::parse_duration;
use tenure_shell::session::fence::Fence;

const REGISTER_HELP: &str = "\
The instance is stored in the key services/NAME/INSTANCE, with its address as JSON. The key exists while COMMAND \
runs and the check passes, or without COMMAND until tenure exits. If tenure is killed, the key is deleted \
immediately and COMMAND is stopped.

A running instance keeps its name. A crashed instance does not block its replacement.

Exit codes: that of COMMAND; 5 if another instance has the name; 125 if the cluster rejects the registration; 126 \
or 127 if COMMAND cannot be run. If the cluster is unreachable, COMMAND still runs and is registered once the \
cluster responds.";

#[derive(Debug, Args)]
#[command(after_help = REGISTER_HELP)]
pub struct Register {
    /// Service name and instance name, such as web/1
    #[arg(value_name = "NAME/INSTANCE")]
    pub name: InstanceName,
    /// Address of the instance: [SCHEME://]HOST:PORT[/PATH]. HOST cannot be 0.0.0.0 or [::]
    #[arg(value_name = "ADDRESS")]
    pub address: Option<Address>,
    /// Register the instance only while this health check passes. An http or https URL must return a status from 200 to
    /// 299; grpc://HOST:PORT[/SERVICE] or grpcs://… must report SERVING; tcp://HOST:PORT must accept a connection
    #[arg(long, value_name = "URL", value_parser = parse_check_url, group = "probe")]
    pub check: Option<Address>,
    /// Register the instance only while this shell command exits with 0, such as 'pg_isready -q'. If it fails, everybody
    /// who may read the service sees the last line of its output
    #[arg(long, value_name = "COMMAND", group = "probe")]
    pub check_command: Option<String>,
    /// Time between health checks
    #[arg(long, value_name = "DURATION", default_value = "5s", value_parser = parse_duration, requires = "probe")]
    pub every: Duration,
    /// Timeout for each health check
    #[arg(long, value_name = "DURATION", default_value = "2s", value_parser = parse_duration, requires = "probe")]
    pub check_timeout: Duration,
    /// Number of consecutive failed checks after which the instance is deregistered
    #[arg(long, value_name = "COUNT", default_value = "2", value_parser = clap::value_parser!(u32).range(1..), requires = "probe")]
    pub failures: u32,
    /// CA certificates to trust for an https or grpcs check, in PEM format [default: the system's CA certificates]
    #[arg(long, value_name = "FILE", requires = "check", conflicts_with = "check_command")]
    pub check_ca: Option<PathBuf>,
    /// Metadata for clients that discover the service, such as version=1.4; may be repeated for other keys
    #[arg(long, value_name = "KEY=VALUE", value_parser = parse_meta)]
    pub meta: Vec<(String, String)>,
    /// How long the instance stays registered once it is cut off from a working cluster
    #[arg(long, value_name = "DURATION", default_value = "15s", value_parser = parse_duration)]
    pub ttl: Duration,
    /// Fail immediately if another instance has the same name
    #[arg(short = 'n', long = "try", conflicts_with = "wait")]
    pub only_try: bool,
    /// If another instance is registered under the same name, wait this long for the name to become free [default: only
    /// as long as a crashed instance takes to expire]
    #[arg(short, long, value_name = "DURATION", value_parser = parse_duration)]
    pub wait: Option<Duration>,
    /// On SIGTERM or SIGINT, deregister immediately but wait this long before passing the signal to COMMAND
    #[arg(long, value_name = "DURATION", default_value = "0s", value_parser = parse_duration, requires = "command")]
    pub drain: Duration,
    /// If tenure itself dies, such as by `kill -9`, its warden process sends COMMAND SIGTERM, and SIGKILL after this long
    #[arg(long, value_name = "DURATION", default_value = "10s", value_parser = parse_duration, requires = "command")]
    pub grace: Duration,
    #[command(flatten)]
    pub fence: Fence,
    /// Command that runs the service, without a shell
    #[arg(last = true, value_name = "COMMAND")]
    pub command: Vec<OsString>,
}

fn parse_check_url(text: &str) -> Result<Address, String> {
    let hint = if text.contains("://") { "" } else { "; to check with a command, use --check-command" };
    Address::parse_allowing_wildcard(text).map_err(|why| format!("{why}{hint}"))
}

fn parse_meta(text: &str) -> Result<(String, String), String> {
    match text.split_once('=') {
        Some((name, value)) if !name.is_empty() => Ok((name.to_owned(), value.to_owned())),
        _ => Err("expected KEY=VALUE, such as version=1.4".to_owned()),
    }
}

const MAINTENANCE_HELP: &str = "\
The instance is removed at once, and cannot register again until you end the maintenance, even if it is restarted. Its \
program keeps running. `tenure discover --absent` shows the reason.

When the maintenance ends, the store writes the key of an etcd client again. If a newer schema refuses the old value, \
delete the key first.";

#[derive(Debug, Args)]
#[command(after_help = MAINTENANCE_HELP)]
pub struct Maintenance {
    /// Service name and instance name, such as web/1
    #[arg(value_name = "NAME/INSTANCE")]
    pub name: InstanceName,
    /// Why you take it out, such as 'replacing a disk'. Leave it out only with --end
    #[arg(value_name = "REASON", required_unless_present = "end", conflicts_with = "end")]
    pub reason: Option<String>,
    /// End the maintenance, so that the instance can register again
    #[arg(long)]
    pub end: bool,
    /// Accept a name that is neither registered nor listed by `tenure discover --absent`, such as that of a new instance
    #[arg(long, conflicts_with = "end")]
    pub allow_unknown: bool,
    #[command(flatten)]
    pub fence: Fence,
}

const DISCOVER_HELP: &str = "\
Templates use Jinja syntax. `services` maps each service name to its instances. Each instance has `name`, \
`instance`, `address`, `host`, `port`, `node` and `meta`. Instances without an address are left out:

  upstream web {
    {% for i in services.web %}
    server {{ i.host }}:{{ i.port }};
    {% endfor %}
  }

If a label makes the template fail for some instances, they are left out with a warning, and --once exits with 0. \
Without --to, that is an error. In all other respects, --template works like `tenure render`.";

#[derive(Debug, Args)]
#[command(after_help = DISCOVER_HELP)]
#[command(mut_arg("to", |arg| arg.requires("template")), mut_arg("rolling", |arg| arg.requires("to")))]
#[command(mut_arg("debounce", |arg| arg.default_value("500ms")))]
pub struct Discover {
    /// Services whose instances to list, such as web [default: all services]
    #[arg(value_name = "NAME", value_parser = InstanceName::parse_service)]
    pub services: Vec<String>,
    /// List the instances that are absent instead, with the reason: deregistered, check-failed, maintenance or
    /// lost-contact. Those that have left are listed for a day
    #[arg(long, conflicts_with_all = ["watch", "template", "awaited_change"])]
    pub absent: bool,
    /// Keep running and print instances as they are added and removed
    #[arg(long, conflicts_with = "template")]
    pub watch: bool,
    /// Render the instances with this Jinja template, print the result and exit. With --to, keep running and update
    /// that file whenever the instances change
    #[arg(long, value_name = "FILE", requires = "services")]
    pub template: Option<PathBuf>,
    /// Wait until all instances of rolling.NAME have this revision, or the last change to this prefix. Exits with code 10
    /// if it fails on one. It must have changed a key that every instance reads. After a restore, give the prefix
    #[arg(long = "rollout", value_name = "REVISION|PREFIX", requires = "services", conflicts_with_all = ["watch", "template"])]
    pub awaited_change: Option<String>,
    /// With --rollout: give up after this long, with exit code 8
    #[arg(long, value_name = "DURATION", default_value = "10m", value_parser = parse_duration, requires = "awaited_change")]
    pub wait: Duration,
    #[command(flatten)]
    pub delivery: Delivery,
}

const DNS_HELP: &str = "\
Each service that you may read gets A, AAAA and SRV records:

  dig @127.0.0.1 -p 8600 web.service.tenure
  dig @127.0.0.1 -p 8600 TAG.web.service.tenure
  dig @127.0.0.1 -p 8600 _web._tcp.service.tenure SRV

An instance's label `weight`, from 0 to 65535 and 1 by default, is the weight of its SRV record.

Anybody who can reach the port can query it. Other domains are refused. While the cluster is down, the answers stay as \
they were.";

#[derive(Debug, Args)]
#[command(after_help = DNS_HELP)]
pub struct Dns {
    /// IP address and port to listen on, for UDP and TCP
    #[arg(long, value_name = "HOST:PORT", default_value = "127.0.0.1:8600", value_parser = parse_listen)]
    pub listen: SocketAddr,
    /// Domains to answer for, separated by commas. With `consul`, the names of Consul's services keep working
    #[arg(long = "domain", value_name = "DOMAIN", default_value = "tenure", value_delimiter = ',')]
    pub domains: Vec<String>,
    /// How long clients may cache an answer, in whole seconds up to 24h
    #[arg(long, value_name = "DURATION", default_value = "0s", value_parser = parse_duration)]
    pub ttl: Duration,
    /// Answer with at most this many A or AAAA records, chosen at random. Some resolvers fail above 29 [default: all]
    #[arg(long, value_name = "COUNT", value_parser = clap::value_parser!(u16).range(1..))]
    pub max_addresses: Option<u16>,
    /// Multiply the weights in SRV records by this, because HAProxy divides them by 256. Results are capped at 65535
    #[arg(long, value_name = "COUNT", default_value = "1", value_parser = clap::value_parser!(u16).range(1..))]
    pub weight_factor: u16,
    /// If a new store lacks a service, keep its last instances only for five minutes, and not until one registers
    #[arg(long)]
    pub allow_empty: bool,
    /// Save the instances in this file, and answer from it if the cluster is unreachable at the start, or was replaced
    #[arg(long, value_name = "FILE")]
    pub cache: Option<PathBuf>,
}

fn parse_listen(text: &str) -> Result<SocketAddr, String> {
    text.parse().map_err(|_| "expected an IP address and a port, such as 127.0.0.1:8600 or [::1]:8600".to_owned())
}
