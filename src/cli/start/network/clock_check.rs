//! Finds out whether a time server sets this machine's clock, before `network new` makes anything.
//! The choice of the clock is part of the network, so it cannot be changed afterwards.

use std::io::{self, IsTerminal};
use std::time::Duration;

use hypernode_cli_support::error::CommandError;
use hypernode_cli_support::text::output::{Output, print_stderr};
use hypernode_core::types::network::ClockSource;
use hypernode_node::host::clock::{SystemClock, sleep};

const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// How many polls a script waits. A machine that has just come online needs a few seconds.
const SCRIPT_POLLS: u32 = 12;

/// Returns the clock of the new network. If none was `given` and no time server has set ours, a
/// person at a terminal is asked. A script only gets a warning.
pub(super) fn choose(
    given: Option<ClockSource>,
    may_ask: bool,
    out: &mut Output,
) -> Result<ClockSource, CommandError> {
    if given == Some(ClockSource::Local) {
        return Ok(ClockSource::Local);
    }
    if given.is_none() && may_ask && io::stdin().is_terminal() && out.is_terminal() {
        return ask(out);
    }
    if !wait_for_time_server(SCRIPT_POLLS) {
        print_stderr(
            "the clock of this machine is not set by a time server yet, and until then the node signs nothing: \
             `sudo timedatectl set-ntp true`. A network for machines without a time server needs --clock local",
        );
    }
    Ok(ClockSource::Synchronised)
}

fn ask(out: &mut Output) -> Result<ClockSource, CommandError> {
    if wait_for_time_server(0) {
        return Ok(ClockSource::Synchronised);
    }

    out.line("No time server has set the clock of this machine. Nothing is made yet. What now?")?;
    out.line("  wait   until one has; `sudo timedatectl set-ntp true` switches it on")?;
    out.line("  local  do without one, and keep the members' clocks right yourself")?;
    loop {
        out.text("[wait] ")?;
        out.flush()?;
        let mut answer = String::new();
        let bytes_read = io::stdin().read_line(&mut answer).unwrap_or(0);
        if bytes_read == 0 {
            return Err(CommandError::usage("give --clock synchronised or --clock local"));
        }
        match answer.trim().to_ascii_lowercase().as_str() {
            "local" => return Ok(ClockSource::Local),
            "wait" | "" => break,
            _ => out.line("Type wait or local.")?,
        }
    }

    print_stderr("waiting for a time server; Ctrl-C ends this, and leaves no files");
    while !wait_for_time_server(u32::MAX) {}
    Ok(ClockSource::Synchronised)
}

/// Whether a time server has set the clock, now or within so many polls.
fn wait_for_time_server(polls: u32) -> bool {
    let clock = SystemClock::start();
    for _ in 0..polls {
        if clock.now().synchronised {
            break;
        }
        sleep(POLL_INTERVAL);
    }
    clock.now().synchronised
}
