//! Checks a registered service periodically, and tells when its health changes.

use super::command_probe::CommandProbe;
use crate::args::Register;
use crate::health_probe::HealthProbe;
use std::time::Duration;
use tenure_client::internal::register::Health;
use tenure_shell::exit::CliError;
use tokio::sync::watch;

/// Maximum interval between checks until the first one passes.
const STARTUP_INTERVAL_MAX: Duration = Duration::from_millis(500);
const EVERY_MIN: Duration = Duration::from_millis(100);

#[derive(Debug)]
pub(super) struct HealthCheck {
    probe: Probe,
    interval: Duration,
    failure_threshold: u32,
}

#[derive(Debug)]
enum Probe {
    Url(Box<HealthProbe>),
    Command(Box<CommandProbe>),
}

impl HealthCheck {
    /// Returns `None` if the instance has no check.
    pub(super) fn from_args(args: &Register) -> Result<Option<Self>, CliError> {
        if args.every < EVERY_MIN || args.check_timeout < EVERY_MIN {
            return Err(CliError::Usage("--every and --check-timeout must be at least 100ms".to_owned()));
        }
        let probe = match (&args.check, &args.check_command) {
            (Some(at), _) => Probe::Url(Box::new(HealthProbe::new(at, args.check_ca.as_deref(), args.check_timeout)?)),
            (None, Some(script)) => Probe::Command(Box::new(CommandProbe::new(script, args.check_timeout)?)),
            (None, None) => return Ok(None),
        };
        Ok(Some(Self { probe, interval: args.every, failure_threshold: args.failures }))
    }

    /// Ends the processes of a check that was under way when `run_forever` was cancelled.
    pub(super) async fn stop(self) {
        if let Probe::Command(mut probe) = self.probe {
            probe.stop().await;
        }
    }

    /// Runs checks forever, and publishes every change of health.
    pub(super) async fn run_forever(&mut self, health: &watch::Sender<Health>) -> std::convert::Infallible {
        let (mut failed, mut has_passed) = (0_u32, false);
        loop {
            let outcome = match &mut self.probe {
                Probe::Url(probe) => probe.run().await,
                Probe::Command(probe) => probe.run().await,
            };
            failed = if outcome.is_ok() { 0 } else { failed.saturating_add(1) };
            has_passed |= outcome.is_ok();
            let now = match outcome {
                Ok(()) => Some(Health::Passing),
                Err(why) if failed >= self.failure_threshold => Some(Health::Failing(why)),
                Err(_) => None,
            };
            health.send_if_modified(|health| match now {
                Some(now) if *health != Health::Leaving && *health != now => {
                    *health = now;
                    true
                }
                _ => false,
            });
            tokio::time::sleep(if has_passed { self.interval } else { self.interval.min(STARTUP_INTERVAL_MAX) }).await;
        }
    }
}
