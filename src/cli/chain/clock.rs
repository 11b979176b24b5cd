//! `clock`: round and slot of a network at a moment.

use argh::{ArgsInfo, FromArgs};
use hypernode_cli_support::error::{CommandError, CommandResult};
use hypernode_cli_support::exit::Exit;
use hypernode_cli_support::global_options::GlobalOptions;
use hypernode_cli_support::input::period;
use hypernode_cli_support::text::output::Output;
use hypernode_core::types::clock::Timestamp;
use hypernode_node::host::clock::SystemClock;
use hypernode_units::date::format_to_second;
use hypernode_units::duration::words;
use serde::Serialize;

/// Print the round and slot of a network, now or at another time.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "clock")]
pub(crate) struct Clock {
    /// the path of a network file; otherwise the node's
    #[argh(option)]
    pub network: Option<String>,

    /// instead of now: a day or time in UTC, Unix seconds, 6h for six hours ago, or "in 6h"
    #[argh(option, from_str_fn(period::parse_time_or_seconds))]
    pub at: Option<u64>,
}

#[derive(Serialize)]
struct ClockReport {
    network: String,
    round: u64,
    slot: u32,
    seal_slot: bool,
    /// The start of the slot, in Unix seconds.
    starts_at: u64,
    ends_at: u64,
}

impl Clock {
    /// Prints round and slot. Fails for a time before the network's origin.
    pub(crate) fn run(self, global: &GlobalOptions, out: &mut Output) -> CommandResult {
        let network = global.network(self.network.as_deref())?;
        let clock = network.clock;
        let time = self.at.map_or_else(|| SystemClock::start().now().wall, Timestamp);
        let (round, slot) = clock.at(time).ok_or_else(|| {
            let wait = words(clock.origin.since(time));
            let origin = format_to_second(clock.origin);
            let message =
                format!("network {} starts at {origin}, {wait} after this time", network.name);
            CommandError::new(Exit::Failed, "before_origin", message)
                .action("ask for a later time with --at")
        })?;

        let ends = clock.end_of(round, slot);
        let report = ClockReport {
            network: network.name,
            round: round.0,
            slot: slot.0,
            seal_slot: !clock.is_forging(slot),
            starts_at: clock.start_of(round, slot).0 / 1000,
            ends_at: ends.0 / 1000,
        };

        let kind = if report.seal_slot { "seal" } else { "forging" };
        let left = words(ends.since(time));
        let text = format!(
            "{}: round {round}, slot {slot} of {} ({kind}), ends in {left}",
            report.network,
            clock.slots + clock.seal_slots,
        );
        out.report(global.json, "clock", &report, &text)
    }
}
