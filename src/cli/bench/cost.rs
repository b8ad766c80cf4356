//! The resource use of a run: the members' CPU time and memory, from their metrics, and our own CPU time.

use crate::client::{Client, Endpoint, Method, Request};
use futures_util::future::join_all;
use tenure_shell::session::print_note;
use tenure_telemetry::build_info::{INSTALL_COMMAND, IS_OPTIMISED, UNOPTIMISED_LABEL};

/// Ticks per second of `/proc/…/stat`: Linux fixes it at 100 for user space.
const TICKS_PER_S: f64 = 100.0;

#[derive(Debug, Clone, Copy, Default)]
pub(super) struct ResourceUsage {
    /// CPU time summed over the members. `None` if any member did not report it.
    pub(super) server_cpu_s: Option<f64>,
    pub(super) server_rss_bytes: Option<f64>,
    pub(super) own_cpu_s: Option<f64>,
}

pub(super) async fn sample_usage(client: &Client) -> ResourceUsage {
    let (mut cpu, mut rss) = (Some(0.0), Some(0.0));
    for endpoint in client.endpoints() {
        let text = fetch_metrics(client, endpoint).await;
        let add = |sum: Option<f64>, name: &str| Some(sum? + find_metric_value(&text, name)?);
        cpu = add(cpu, "process_cpu_seconds_total");
        rss = add(rss, "process_resident_memory_bytes");
    }
    ResourceUsage { server_cpu_s: cpu, server_rss_bytes: rss, own_cpu_s: own_cpu_seconds() }
}

/// Says so if this program or a member is not optimised, because the figures then mean little.
pub(super) async fn warn_if_unoptimised(client: &Client) {
    let pages = join_all(client.endpoints().iter().map(|endpoint| fetch_metrics(client, endpoint))).await;
    let subject = match (IS_OPTIMISED, pages.iter().any(|page| page.contains(UNOPTIMISED_LABEL))) {
        (true, false) => return,
        (true, true) => "the server is",
        (false, false) => "this program is",
        (false, true) => "this program and the server are",
    };
    print_note(&format!(
        "note: {subject} not optimised, so expect slow figures. For a fast build, run `{INSTALL_COMMAND}`"
    ));
}

/// Returns an empty page if the member does not answer.
async fn fetch_metrics(client: &Client, endpoint: &Endpoint) -> String {
    let answer = client.send_to(endpoint, &Request::new(Method::Get, "/metrics")).await;
    answer.map(|answer| String::from_utf8_lossy(&answer.body).into_owned()).unwrap_or_default()
}

/// Returns the value of an unlabelled metric from Prometheus text.
fn find_metric_value(text: &str, name: &str) -> Option<f64> {
    text.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' ')?.split(' ').next()?.parse().ok())
}

fn own_cpu_seconds() -> Option<f64> {
    parse_cpu_seconds(&std::fs::read_to_string("/proc/self/stat").ok()?)
}

/// Returns user plus system CPU seconds from a `/proc/…/stat` line. The program name, in parentheses, may contain
/// anything, so fields are counted from its end.
fn parse_cpu_seconds(stat: &str) -> Option<f64> {
    let mut fields = stat.rsplit_once(')')?.1.split_ascii_whitespace();
    let user: f64 = fields.nth(11)?.parse().ok()?;
    let system: f64 = fields.next()?.parse().ok()?;
    Some((user + system) / TICKS_PER_S)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn metrics_are_read_by_their_whole_name() {
        let text = "# TYPE process_cpu_seconds counter\nprocess_cpu_seconds_total_x 9\nprocess_cpu_seconds_total 1.25\nprocess_resident_memory_bytes 2048 123\n";
        assert_eq!(find_metric_value(text, "process_cpu_seconds_total"), Some(1.25));
        assert_eq!(find_metric_value(text, "process_resident_memory_bytes"), Some(2048.0));
        assert_eq!(find_metric_value(text, "process_threads"), None);
    }

    #[test]
    fn processor_time_is_fields_14_and_15() {
        let stat = "42 (a) b) S 1 2 3 4 5 6 7 8 9 10 150 50 0 0 20 0 1";
        assert_eq!(parse_cpu_seconds(stat), Some(2.0));
        assert!(own_cpu_seconds().is_some());
    }
}
