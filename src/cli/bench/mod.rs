//! `bench`: measures running members with a closed loop of clients, with many watch streams (`watch`), or with
//! coordination (`cas`, `lock`, `lease`, `replay`), and reports the server's resource use. It speaks REST, or etcd's APIs to a
//! member or an etcd.
//!
//! The load generator usually shares a machine with the server, so it must be cheap: one task per client with one
//! request in flight, on one thread by default. For HTTP/1.1 it has its own minimal client, which does not allocate per
//! request. Over gRPC many clients share a connection, so that frames are batched. It also reports its own CPU time.

mod cas;
mod coordination;
mod cost;
mod grpc;
mod http;
mod keys;
mod load;
mod report;
mod request;
mod scratch;
mod tally;
mod transport;
mod watch;

use super::args::{Bench, BenchCommand, BenchLoop};
use crate::client::{Client, Error, Method, Request};
use futures_util::future::join_all;
use keys::FILL_TXN_KEYS;
use load::{Phase, Plan, StopCondition, Workload};
use report::Report;
use std::time::Duration;
use tenure_env::{Entropy as _, SystemEntropy};
use tenure_shell::exit::{CliError, DENIED};
use tenure_shell::output::Mode;
use tenure_shell::session::Session;
use transport::ConnectionPlan;

const WARM_UP_DEFAULT: Duration = Duration::from_secs(1);

fn has_no_fill(command: &BenchLoop) -> bool {
    match command {
        BenchLoop::Put(_) => false,
        BenchLoop::Get(get) | BenchLoop::Count(get) => get.read.no_fill,
        BenchLoop::Mixed(mixed) => mixed.read.no_fill,
        BenchLoop::Range(range) => range.read.no_fill,
    }
}

pub(crate) fn run(Bench { in_place, command }: &Bench, mut session: Session) -> Result<(), CliError> {
    session.reject_curl("bench")?;
    session.mode.require_one_of(Mode::BASIC)?;
    if !*in_place && matches!(command, BenchCommand::Loop(command) if has_no_fill(command)) {
        return Err(CliError::Usage("--no-fill reads the keys of an earlier run, so add --in-place".to_owned()));
    }
    let threads = match command {
        BenchCommand::Loop(command) => command.load_args().threads,
        BenchCommand::Watch(args) => args.threads,
        BenchCommand::Cas(_) | BenchCommand::Lock(_) | BenchCommand::Lease(_) | BenchCommand::Replay(_) => 1,
    };
    let threads = usize::try_from(threads).unwrap_or(1);
    let runtime = match threads {
        1 => tokio::runtime::Builder::new_current_thread().enable_all().build(),
        _ => tokio::runtime::Builder::new_multi_thread().worker_threads(threads).enable_all().build(),
    };
    let runtime = runtime.map_err(|error| CliError::io("async runtime", &error))?;
    runtime.block_on(Box::pin(reject_redirects(&session.client)))?;
    runtime.block_on(Box::pin(cost::warn_if_unoptimised(&session.client)));
    let outcome = runtime.block_on(Box::pin(async {
        if !*in_place {
            return scratch::run_in_new_namespace(&mut session, async |session| measure(command, session).await).await;
        }
        // The load generator would only count the refusals.
        match session.send(&Request::new(Method::Get, "/v1/auth/whoami")).await {
            Err(error) if error.exit_code() == DENIED => Err(error),
            _ => measure(command, &mut session).await,
        }
    }));
    session.close(outcome)
}

async fn measure(command: &BenchCommand, session: &mut Session) -> Result<(), CliError> {
    match command {
        BenchCommand::Loop(command) => Box::pin(measure_closed_loop(command, session)).await,
        BenchCommand::Watch(args) => Box::pin(watch::measure_delivery(args, session)).await,
        BenchCommand::Cas(args) => Box::pin(cas::measure_swaps(args, session)).await,
        BenchCommand::Lock(args) => Box::pin(coordination::measure_lock_handover(args, session)).await,
        BenchCommand::Lease(args) => Box::pin(coordination::run_lease_bench(args, session)).await,
        BenchCommand::Replay(args) => Box::pin(coordination::measure_replay(args, session)).await,
    }
}

/// Fails if an endpoint redirects. The load generator would only count the statuses, and not say where they point.
async fn reject_redirects(client: &Client) -> Result<(), CliError> {
    let request = Request::new(Method::Get, "/version");
    let answers = join_all(client.endpoints().iter().map(|endpoint| client.send_to(endpoint, &request))).await;
    let redirect = answers.into_iter().filter_map(Result::err).find(|error| matches!(error, Error::Redirected { .. }));
    redirect.map_or(Ok(()), |error| Err(error.into()))
}

async fn measure_closed_loop(command: &BenchLoop, session: &mut Session) -> Result<(), CliError> {
    let load = command.load_args();
    let mix = Workload::from(command);
    if let Workload::Range { keys, .. } = mix
        && keys >= load.key_space
    {
        let problem = format!("--limit {keys} must be less than --key-space, which is {}", load.key_space);
        return Err(CliError::Usage(problem));
    }
    let plan = Plan::new(load, &session.client, load.seed.unwrap_or_else(|| SystemEntropy.next_u64()))?;
    let needs_keys = !matches!(command, BenchLoop::Put(_)) && !has_no_fill(command);
    if needs_keys {
        plan.run_phase(&Phase::for_prefill(load.key_space, FILL_TXN_KEYS), "filling")
            .await?
            .require_no_errors("filling the key space")?;
    }
    let warm_up = load.warm_up.unwrap_or(if load.count.is_some() { Duration::ZERO } else { WARM_UP_DEFAULT });
    if !warm_up.is_zero() {
        plan.run_phase(
            &Phase { workload: mix, until: StopCondition::Elapsed(warm_up), rate: load.rate, order: load.keys },
            "warming up",
        )
        .await?;
    }
    let until = load.count.map_or(StopCondition::Elapsed(load.duration), StopCondition::Count);
    let before = cost::sample_usage(&session.client).await;
    let tally = plan.run_phase(&Phase { workload: mix, until, rate: load.rate, order: load.keys }, "measuring").await?;
    let after = cost::sample_usage(&session.client).await;
    let reach = ConnectionPlan::from_args(load, session.client.endpoints().len());
    let report = Report::new(command, reach, &tally, &before, &after);
    match session.mode {
        Mode::Human => report.print_table(&mut session.out)?,
        _ => session.out.print_json(&report)?,
    }
    // The numbers are meaningless if no request succeeded.
    tally.require_any_success()
}
