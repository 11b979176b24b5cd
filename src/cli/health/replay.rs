//! `replay`: feeds the events that `run --record` has recorded to the core again.

use std::io::ErrorKind;
use std::path::PathBuf;

use argh::{ArgsInfo, FromArgs};
use hypernode_cli_support::error::{CommandError, CommandResult};
use hypernode_cli_support::exit::Exit;
use hypernode_cli_support::global_options::GlobalOptions;
use hypernode_cli_support::input::period;
use hypernode_cli_support::text::output::{Output, escape_path, print_stderr};
use hypernode_cli_support::text::progress::Progress;
use hypernode_core::report::judge::judge;
use hypernode_core::types::clock::Timestamp;
use hypernode_core::types::text::plain;
use hypernode_node::api_types::StatusDocument;
use hypernode_node::engine::recording::{self, Difference, ReplayError};
use hypernode_units::date::format_to_millisecond;
use hypernode_units::duration::format_precise;
use hypernode_units::number::{format_count, parse_positive};
use serde_json::json;

use super::status::{Lines, add_status};

/// Run a recording through the core again, check its effects, and show the status at its end.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "replay")]
pub(crate) struct Replay {
    /// stop after the event with this number
    #[argh(option, from_str_fn(parse_positive))]
    pub until_event: Option<u64>,

    /// stop at this time in UTC, as the log writes it or in Unix milliseconds, or 6h ago
    #[argh(option, from_str_fn(period::parse_time))]
    pub until: Option<Timestamp>,

    /// the directory that `run --record` was given, or one file of it
    #[argh(positional)]
    pub recording: PathBuf,
}

impl Replay {
    /// Fails at the first event whose effects differ.
    pub(crate) fn run(self, global: &GlobalOptions, out: &mut Output) -> CommandResult {
        let mut replay = recording::Replay::default();
        let mut progress = Progress::new();
        let mut has_stopped = false;
        let ran = replay.run(&self.recording, |number, at| {
            if number % 1_000 == 0 {
                progress.show(format_args!("event {number}, of {}", format_to_millisecond(at)));
            }
            has_stopped = self.until_event.is_some_and(|last_event| number > last_event)
                || self.until.is_some_and(|until| at > until);
            !has_stopped
        });
        drop(progress);
        ran.map_err(|error| unreadable(&error, replay.events))?;

        for file in &replay.cut_off {
            print_stderr(format_args!(
                "{} is cut off; what came after is missing",
                escape_path(file)
            ));
        }

        let (facts, at) = replay.facts().ok_or_else(|| {
            let message =
                format!("there is no whole recording in {}", escape_path(&self.recording));
            CommandError::new(Exit::Missing, "recording", message)
                .action("`hypernode run --record DIRECTORY` makes files such as 000001.recording")
        })?;

        let end = format_to_millisecond(at);
        // The core's first start is always replayed, even if it came after --until.
        if self.until.is_some_and(|until| until < at) {
            return Err(CommandError::usage(format!("the recording begins later, at {end}")));
        }
        let was_to_stop = self.until.is_some() || self.until_event.is_some();
        if was_to_stop && !has_stopped && replay.difference.is_none() {
            print_stderr(format_args!("the recording ends before that, at {end}"));
        }

        let status = StatusDocument::of_core(judge(&facts), Some(facts.status));
        let recording::Replay {
            events,
            unchecked_events,
            core_starts,
            recorded_ms,
            difference,
            ..
        } = replay;

        if global.json {
            let answer = json!({
                "events": events, "unchecked": unchecked_events, "starts": core_starts, "recorded_ms": recorded_ms,
                "at": at, "difference": difference, "status": status,
            });
            out.json("replay", &answer)?;
        } else {
            let mut lines = Lines::new(out.style());
            add_status(&mut lines, &status);
            out.line(lines.render())?;

            let event_count = format_count(events, "event");
            let time = format_precise(recorded_ms);
            let starts = format_count(core_starts, "start");
            out.line(format_args!("\nreplayed {event_count} ({time}, {starts}), up to {end}"))?;
            out.line(match &difference {
                Some(difference) => describe_difference(difference),
                None => describe_match(unchecked_events),
            })?;
        }

        Ok(if difference.is_some() { Exit::Failed } else { Exit::Done })
    }
}

fn describe_match(unchecked: u64) -> String {
    match unchecked {
        0 => "all effects are the same".to_owned(),
        _ => format!(
            "all effects are the same; those of {} were not recorded",
            format_count(unchecked, "event")
        ),
    }
}

fn describe_difference(
    Difference { event, input, recorded, replayed, output, .. }: &Difference,
) -> String {
    let recorded = recorded.join(", ");
    let replayed = replayed.join(", ");
    format!(
        "event {event} differs, first in effect {output}\n  event:    {}\n  recorded: {}\n  now:      {replayed}",
        plain(input),
        plain(&recorded)
    )
}

fn unreadable(ReplayError(path, error): &ReplayError, events: u64) -> CommandError {
    let (exit, action) = match error.kind() {
        ErrorKind::NotFound => (Exit::Missing, "name the directory of `run --record`".to_owned()),
        ErrorKind::PermissionDenied => {
            (Exit::Permission, "only the node's user may read it".to_owned())
        }
        _ if events > 1 => {
            (Exit::Damaged, format!("--until-event {} stops before that", events - 1))
        }
        _ => (Exit::Damaged, "copy it again, or use the version that has made it".to_owned()),
    };
    CommandError::new(exit, "recording", format!("cannot replay {}", escape_path(path)))
        .with_cause(error)
        .action(action)
}
