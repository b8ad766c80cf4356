//! `dev`: starts a throwaway cluster with one command, and offers a prompt to kill, pause and partition its members.
//!
//! Invariants: every member is a separate process, started as an operator would start it. Its peer addresses lead
//! through `links`, which can be cut. All members exit with this process, whether it is asked to stop or killed. A
//! temporary data directory is deleted when it is asked to stop.

mod links;
mod members;
mod sockets;

use crate::args::Dev;
use links::PeerProxy;
use members::Members;
use parking_lot::Mutex;
use rustix::process::getpgrp;
use rustix::termios::tcgetpgrp;
use std::io::{BufRead, IsTerminal};
use std::sync::Arc;
use std::time::Duration;
use tenure_env::TaskSet;
use tenure_shell::exit::CliError;
use tenure_shell::output::Printer;
use tenure_shell::session::print_note;
use tenure_telemetry::build_info::{INSTALL_COMMAND, IS_OPTIMISED};
use tenure_telemetry::stderr;
use tokio::signal::unix::{SignalKind, signal};

const FOREGROUND_POLL_INTERVAL: Duration = Duration::from_millis(200);

const HELP: &str = "\
kill N       kill member N (SIGKILL)               restart N    start it again
pause N      pause it (SIGSTOP)                    resume N     resume it
partition N  cut it off from the others            heal N       reconnect it
leader       show the leader        status   show all members        quit (or Ctrl-D)";

/// A command typed at the prompt.
#[derive(Debug, PartialEq, Eq)]
enum PromptCommand {
    Kill(usize),
    Restart(usize),
    Pause(usize),
    Resume(usize),
    Partition(usize),
    Heal(usize),
    Leader,
    Status,
    Help,
    Quit,
    Empty,
}

fn parse_prompt_command(line: &str, members: usize) -> Result<PromptCommand, String> {
    let words: Vec<&str> = line.split_whitespace().collect();
    let number = |text: &str| {
        let number = text.trim_start_matches('n').parse::<usize>().ok();
        let number = number.filter(|number| (1..=members).contains(number));
        number
            .map(|number| number - 1)
            .ok_or_else(|| format!("{text} is not a member's number; use a number from 1 to {members}"))
    };
    match words.as_slice() {
        [] => Ok(PromptCommand::Empty),
        ["kill", n] => number(n).map(PromptCommand::Kill),
        ["restart", n] => number(n).map(PromptCommand::Restart),
        ["pause", n] => number(n).map(PromptCommand::Pause),
        ["resume", n] => number(n).map(PromptCommand::Resume),
        ["partition", n] => number(n).map(PromptCommand::Partition),
        ["heal", n] => number(n).map(PromptCommand::Heal),
        ["leader"] => Ok(PromptCommand::Leader),
        ["status"] => Ok(PromptCommand::Status),
        ["help" | "?"] => Ok(PromptCommand::Help),
        ["quit" | "exit"] => Ok(PromptCommand::Quit),
        [verb @ ("kill" | "restart" | "pause" | "resume" | "partition" | "heal"), ..] => {
            Err(format!("which member? for example: {verb} 1"))
        }
        [other, ..] => Err(format!("unknown command {other:?}; type `help` to list the commands")),
    }
}

pub(crate) fn run(args: &Dev, out: &mut Printer) -> Result<(), CliError> {
    // Worker threads forward peer traffic while this thread blocks on user input.
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build();
    let runtime = runtime.map_err(|error| CliError::io("async runtime", &error))?;
    let _inside = runtime.enter();
    let (links, tasks) = (PeerProxy::default(), TaskSet::new());
    let members = Arc::new(Mutex::new(Members::from_args(args, &links)?));
    members.lock().start_peer_proxies(&tasks)?;
    stop_members_on_signal(&members, &tasks)?;
    let result = start_cluster_and_prompt(args, out, &members, &links);
    members.lock().stop_all();
    tasks.stopping().cancel();
    result
}

/// Stops the members and exits on Ctrl-C or SIGTERM.
#[expect(clippy::disallowed_methods, reason = "the main thread waits for a line, which may never come")]
fn stop_members_on_signal(members: &Arc<Mutex<Members>>, tasks: &TaskSet) -> Result<(), CliError> {
    let listen = |kind| signal(kind).map_err(|error| CliError::io("signal handlers", &error));
    let (mut interrupt, mut terminate) = (listen(SignalKind::interrupt())?, listen(SignalKind::terminate())?);
    let members = members.clone();
    tasks.spawn_until_stop("end with signals", async move {
        tokio::select! {
            _ = interrupt.recv() => {}
            _ = terminate.recv() => {}
        }
        members.lock().stop_all();
        stderr::flush();
        std::process::exit(0);
    });
    Ok(())
}

fn start_cluster_and_prompt(
    args: &Dev,
    out: &mut Printer,
    members: &Mutex<Members>,
    links: &PeerProxy,
) -> Result<(), CliError> {
    members::note_ignored_variables();
    members.lock().start_all()?;
    members.lock().wait_until_ready()?;
    out.print_lines(members.lock().startup_banner())?;
    if !IS_OPTIMISED {
        out.print_line(format!("this build is not optimised. For a fast one, run `{INSTALL_COMMAND}`"))?;
    }
    out.print_lines(HELP)?;
    out.flush()?;
    let asks = std::io::stdin().is_terminal();
    let mut lines = std::io::stdin().lock().lines();
    loop {
        // Reading the terminal from the background would stop this process, and with it the members' links.
        while tcgetpgrp(std::io::stdin()).is_ok_and(|group| group != getpgrp()) {
            std::thread::sleep(FOREGROUND_POLL_INTERVAL);
        }
        if asks {
            out.write_raw(b"> ")?;
            out.flush()?;
        }
        let Some(line) = lines.next() else { break };
        let line = line.map_err(|error| CliError::io("standard input", &error))?;
        match parse_prompt_command(&line, args.members) {
            Ok(PromptCommand::Quit) => return Ok(()),
            Ok(order) => match execute_prompt_command(&order, &mut members.lock(), links) {
                Ok(said) if said.is_empty() => {}
                Ok(said) => out.print_lines(said)?,
                Err(problem) => print_note(&problem),
            },
            Err(problem) => print_note(&problem),
        }
        out.flush()?;
    }
    // In the background of a script, the input is empty from the start. Only a signal ends the cluster then.
    if !asks {
        loop {
            std::thread::park();
        }
    }
    Ok(())
}

/// Executes a prompt command and returns the text to print.
fn execute_prompt_command(order: &PromptCommand, members: &mut Members, links: &PeerProxy) -> Result<String, String> {
    let name = |n: &usize| format!("n{}", n + 1);
    match order {
        PromptCommand::Kill(n) => members.kill(*n).map(|()| format!("killed {}", name(n))),
        PromptCommand::Restart(n) => members.restart(*n).map(|()| format!("started {}", name(n))),
        PromptCommand::Pause(n) => members.set_paused(*n, true).map(|()| format!("paused {}", name(n))),
        PromptCommand::Resume(n) => members.set_paused(*n, false).map(|()| format!("resumed {}", name(n))),
        PromptCommand::Partition(n) => {
            links.set_partitioned(*n, true);
            Ok(format!("disconnected {} from the other members; clients can still reach it", name(n)))
        }
        PromptCommand::Heal(n) => {
            links.set_partitioned(*n, false);
            Ok(format!("reconnected {} to the other members", name(n)))
        }
        PromptCommand::Leader => members.run_cli_command(&["leader"]),
        PromptCommand::Status => Ok(members.describe_status()),
        PromptCommand::Help => Ok(HELP.to_owned()),
        PromptCommand::Quit | PromptCommand::Empty => Ok(String::new()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn prompt_commands_are_parsed_and_mistakes_reported() {
        assert_eq!(parse_prompt_command("kill 2", 3), Ok(PromptCommand::Kill(1)));
        assert_eq!(parse_prompt_command("  partition  n3 ", 3), Ok(PromptCommand::Partition(2)));
        assert_eq!(parse_prompt_command("", 3), Ok(PromptCommand::Empty));
        assert_eq!(parse_prompt_command("quit", 3), Ok(PromptCommand::Quit));
        for (line, part) in [("kill", "which member"), ("kill 4", "1 to 3"), ("kill 0", "1 to 3"), ("boom", "unknown")]
        {
            let problem = parse_prompt_command(line, 3).unwrap_err();
            assert!(problem.contains(part), "{line}: {problem}");
        }
    }
}
