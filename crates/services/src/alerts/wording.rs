//! The sentences about boards that are away or back. They are for readers who know what a power cut
//! is, and nothing about nodes.

use hypernode_core::homes::line::VerdictKind;
use hypernode_core::types::clock::Timestamp;
use hypernode_node::api_types::OwnerDocument;
use hypernode_units::local_time::LocalTime;
use hypernode_units::time_zone;
use jiff::tz::TimeZone;

/// A board, as the reader of a message knows it.
#[derive(Clone, Copy)]
pub(crate) enum Board<'a> {
    Own(&'a str),
    Other(&'a str),
}

/// Why a board is away, as far as we can tell.
#[derive(Clone, Copy)]
pub(crate) enum AbsenceCause {
    Outage,
    /// We reach no friend. Without a common mailbox, a closed port looks like an outage then.
    OutageOrPort,
    SwitchedOff,
    /// Among strangers a goodbye is passed on, but only connected members hear of a start over.
    SwitchedOffOrStartedOver,
    StartedOver,
    /// We have refused the member, because its release is too old.
    Outdated,
}

/// An outage that has ended.
#[derive(Debug, Clone, Copy)]
pub(crate) struct PastOutage {
    pub kind: VerdictKind,
    pub from: Timestamp,
    pub to: Timestamp,
}

/// Writes sentences in the time zone of one owner.
pub(crate) struct Wording(TimeZone);

impl Wording {
    pub(crate) fn for_owner(owner: &OwnerDocument) -> Wording {
        Wording(time_zone::find_or_utc(owner.time_zone.as_deref()))
    }

    pub(crate) fn alarm(&self, board: Board, since: Timestamp, cause: AbsenceCause) -> String {
        let board = board.title();
        let since = self.time(since);
        let silence = format!(
            "{board} has not answered since {since}. The power or the internet may be off there."
        );
        match cause {
            AbsenceCause::Outage => silence,
            AbsenceCause::OutageOrPort => {
                format!("{silence} If both work, check the port forwarding in the routers.")
            }
            AbsenceCause::SwitchedOff => format!("{board} was switched off at {since}."),
            AbsenceCause::SwitchedOffOrStartedOver => {
                format!("{board} was switched off at {since}, or has started over.")
            }
            AbsenceCause::StartedOver => {
                format!("{board} started over at {since}, and gave up its place in the network.")
            }
            AbsenceCause::Outdated => format!(
                "{board} has been left out since {since}, because its version of hypernode is too \
                 old. It needs an update."
            ),
        }
    }

    pub(crate) fn all_clear(&self, board: Board, outage: Option<PastOutage>) -> String {
        let cause =
            outage.map(|outage| format!(" {}", self.cause(board, outage))).unwrap_or_default();
        format!("{} is back.{cause}", board.title())
    }

    /// The one message about an outage for which there was no alarm.
    pub(crate) fn report(&self, board: Board, outage: PastOutage) -> String {
        format!("{} {}", self.cause(board, outage), self.all_clear(board, None))
    }

    /// Such as `14:02 on 31 December`. UTC is named, since it also stands in for an unknown zone.
    pub(crate) fn time(&self, at: Timestamp) -> String {
        let local = LocalTime::new(at, &self.0);
        let zone = if local.zone == "UTC" { " UTC" } else { "" };
        format!("{}{zone} on {}", local.time, local.day)
    }

    /// Such as `from 14:02 to 14:09 on 31 December`.
    pub(crate) fn span(&self, from: Timestamp, to: Timestamp) -> String {
        let start = LocalTime::new(from, &self.0);
        let end = LocalTime::new(to, &self.0);
        let is_same_day = start.year == end.year && start.day == end.day;
        let from = if is_same_day { start.time } else { self.time(from) };
        format!("from {from} to {}", self.time(to))
    }

    fn cause(&self, board: Board, outage: PastOutage) -> String {
        let what = match (outage.kind, board) {
            (VerdictKind::PowerOff, Board::Own(_)) => "The power was off",
            (VerdictKind::PowerOff, Board::Other(_)) => "The power was off there",
            (VerdictKind::LineDown, Board::Own(_)) => "Your internet was down",
            (VerdictKind::LineDown, Board::Other(_)) => "The internet was down there",
            (VerdictKind::Stopped, _) => "It was not running",
            _ => "It could not be reached",
        };
        format!("{what} {}.", self.span(outage.from, outage.to))
    }
}

impl Board<'_> {
    fn title(self) -> String {
        match self {
            Board::Own(name) => format!("Your board {name}"),
            Board::Other(name) if name.ends_with('s') => format!("{name}' board"),
            Board::Other(name) => format!("{name}'s board"),
        }
    }
}

/// A test proves only that messages arrive, and so says nothing about the board.
pub(crate) fn test_text(member: &str) -> String {
    format!("This is a test that was asked for on {member}. Alerts reach you here.")
}

/// The second test, which takes the way of the board's own alerts.
pub(crate) fn own_test_text(member: &str) -> String {
    format!(
        "This is the second test. The alerts that your board {member} raises itself reach you too."
    )
}

/// Cuts a text that was written for a terminal before its first clause with a command, a path, a
/// setting or a slot. Returns `None` if there is no such clause.
pub(crate) fn cut_technical_details(text: &str) -> Option<&str> {
    if text.starts_with('/') {
        return Some("");
    }

    let marks = ["`", " /", "sudo ", ".toml", " = ", " slot"];
    let first = marks.into_iter().filter_map(|mark| text.find(mark)).min()?;
    let before = text.get(..first)?;
    let end = ["; ", ". ", ": "].into_iter().filter_map(|separator| before.rfind(separator)).max();
    before.get(..end.unwrap_or(0))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_local_and_only_utc_is_named() {
        for (zone, text) in [
            (TimeZone::posix("CET-1").unwrap(), "from 23:00 on 1 January to 00:00 on 2 January"),
            (TimeZone::posix("IST-5:30").unwrap(), "from 03:30 to 04:30 on 2 January"),
            (time_zone::find_or_utc(Some("../unknown")), "from 22:00 to 23:00 UTC on 1 January"),
        ] {
            let wording = Wording(zone);
            assert_eq!(wording.span(Timestamp(22 * 3_600_000), Timestamp(23 * 3_600_000)), text);
        }
    }
}
