//! The log, and the line that each note of the core becomes. Nobody parses these lines.
//!
//! simplelog writes the lines to stderr, with time and level. We add what it lacks: the priorities of
//! systemd's journal, a level for each part of the node, and a writer that never waits for its reader
//! (`nonblocking_writer`).

use std::io::{self, Write};
use std::sync::atomic::{AtomicBool, Ordering};

use hypernode_core::contract::note::{Note, Ruling};
use hypernode_core::rules::names::Names;
use hypernode_core::types::clock::{Monotonic, SealIndex};
use hypernode_core::types::evidence::Offence;
use hypernode_core::types::key::PublicKey;
use hypernode_core::types::name::{Name, title};
use hypernode_core::types::network::Source;
use hypernode_core::types::point::Point;
use hypernode_core::types::sign::{ProtectionState, SignRecord};
use hypernode_core::types::text::plain;
use log::{Level, LevelFilter, Log, Metadata, Record};
use simplelog::{Config, ConfigBuilder, WriteLogger};
use time::macros::format_description;

use super::log_throttle::LogThrottle;
use super::nonblocking_writer::{LineWriter, NonblockingWriter};
use crate::settings::log_levels::{LogLevels, MEMPOOL_TARGET};

static IS_LOSING_LINES: AtomicBool = AtomicBool::new(false);

/// Installs the global logger. Fails if called twice in a process.
pub fn start(level: LevelFilter) -> io::Result<()> {
    let logger = Logger::new(NonblockingWriter::new(io::stderr())?, is_stderr_journal());
    log::set_boxed_logger(Box::new(logger)).map_err(io::Error::other)?;
    set_level(level);
    Ok(())
}

/// Logs how many lines were dropped, if the log is writable again. Call it often, since the next
/// regular line may be hours away.
pub fn catch_up() {
    log::logger().flush();
}

/// Sets the general log level. Parts with a level of their own keep it.
pub fn set_level(level: LevelFilter) {
    let mut levels = LogLevels::current();
    levels.general = level;
    levels.apply();
}

/// Whether the newest lines could not be written.
pub(crate) fn is_losing_lines() -> bool {
    IS_LOSING_LINES.load(Ordering::Relaxed)
}

/// The log's writer. On each flush it publishes whether lines are being dropped.
struct LogWriter(LineWriter);

impl Write for LogWriter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.0.flush()?;
        IS_LOSING_LINES.store(self.0.has_unreported_drops(), Ordering::Relaxed);
        Ok(())
    }
}

/// Whether stderr goes to systemd's journal, whose stream is named in `JOURNAL_STREAM`.
#[allow(
    clippy::disallowed_methods,
    reason = "before the configuration is read there may be errors"
)]
fn is_stderr_journal() -> bool {
    let Ok(named) = std::env::var("JOURNAL_STREAM") else { return false };
    let Ok(stderr) = rustix::fs::fstat(io::stderr()) else { return false };
    named == format!("{}:{}", stderr.st_dev, stderr.st_ino)
}

/// Filters by the levels of the parts, and prepares each text for simplelog.
struct Logger {
    simplelog: Box<WriteLogger<LogWriter>>,
    is_journal: bool,
}

impl Logger {
    fn new(writer: NonblockingWriter, is_journal: bool) -> Logger {
        let drop_notice_prefix = if is_journal { "<4>" } else { "" };
        let writer = LogWriter(LineWriter::new(writer, drop_notice_prefix));
        let simplelog = WriteLogger::new(LevelFilter::Trace, line_config(is_journal), writer);
        Logger { simplelog, is_journal }
    }
}

impl Log for Logger {
    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        metadata.level() <= LogLevels::current().level_for(metadata.target())
            && metadata.target().starts_with("hypernode")
    }

    fn log(&self, record: &Record<'_>) {
        if !self.enabled(record.metadata()) {
            return;
        }

        // A text may hold paths and the output of other programs, with control characters and line ends.
        let mut text = plain(&record.args().to_string()).into_owned();
        if self.is_journal {
            text = journal_line(record.level(), &text);
        }
        let args = format_args!("{text}");
        self.simplelog.log(&Record::builder().level(record.level()).args(args).build());
    }

    fn flush(&self) {
        self.simplelog.flush();
    }
}

/// What simplelog writes before each text. The journal has the time and the level in its own fields.
fn line_config(is_journal: bool) -> Config {
    let mut config = ConfigBuilder::new();
    config.set_thread_level(LevelFilter::Off);
    config.set_target_level(LevelFilter::Off);
    config.set_location_level(LevelFilter::Off);
    if is_journal {
        config.set_time_level(LevelFilter::Off);
        config.set_max_level(LevelFilter::Off);
    } else {
        config.set_time_format_custom(format_description!(
            "[year]-[month]-[day]T[hour]:[minute]:[second].[subsecond digits:3]Z"
        ));
    }
    config.build()
}

/// A line for systemd's journal, which starts with its priority `<N>`. The journal adds the time.
fn journal_line(level: Level, text: &str) -> String {
    let priority = match level {
        Level::Error => 3,
        Level::Warn => 4,
        Level::Info => 6,
        Level::Debug | Level::Trace => 7,
    };
    format!("<{priority}>{text}")
}

/// Logs a note of the core. Notes that peers can trigger at will are throttled.
pub fn note(note: &Note, names: Names<'_>, log_throttle: &mut LogThrottle, now: Monotonic) {
    let target = log_target(note);
    if comes_with_each_write(note, names) && !log::log_enabled!(target: target, Level::Debug) {
        debug_assert_eq!(note_line(note, names).0, Level::Debug);
        return;
    }

    let (level, line) = note_line(note, names);
    let count = match throttle_key(note) {
        Some(kind) => log_throttle.count(kind, now),
        None => Some(1),
    };
    match count {
        Some(1) => log::log!(target: target, level, "{line}"),
        Some(count) => log::log!(target: target, level, "{line} ({count} of these lately)"),
        None => log::debug!(target: target, "{line}"),
    }
}

/// Whether a note is one of those that each write causes. Their level is `debug`, so it pays to
/// look at the log's level before their text is made.
fn comes_with_each_write(note: &Note, names: Names<'_>) -> bool {
    if let Note::Forged { .. } = note {
        // With a ledger, a node forges only in its turns, and its owner wants to see those.
        return names.network.source != Source::Ledger;
    }
    matches!(
        note,
        Note::MessageAccepted { .. }
            | Note::MessagesMoved { .. }
            | Note::BlockStored { .. }
            | Note::TipChanged { undone: 0, .. }
            | Note::ViewEntered { view: 0 | 1, .. }
            | Note::Sealed { delay_ms: None, .. }
    )
}

/// The key under which a note is throttled, or `None` if peers cannot trigger it at will.
fn throttle_key(note: &Note) -> Option<&'static str> {
    match note {
        Note::PeerBanned { reason, .. } => Some(reason.code()),
        Note::BlockRefused { why, .. } => Some(why.code()),
        Note::Equivocation(_) => Some("equivocation"),
        Note::SyncStarted { .. } => Some("sync_started"),
        Note::SyncFinished => Some("sync_finished"),
        Note::SealDiscarded { .. } => Some("seal_discarded"),
        Note::JumpDisputed { .. } => Some("jump_disputed"),
        Note::JoinRequested { .. } => Some("join_requested"),
        Note::BlockStored { .. }
        | Note::TipChanged { .. }
        | Note::Forged { .. }
        | Note::SlotMissed { .. }
        | Note::SignatureRefused { .. }
        | Note::ViewEntered { .. }
        | Note::SealConflict { .. }
        | Note::Sealed { .. }
        | Note::SignState { .. }
        | Note::KeyElsewhere { .. }
        | Note::Halted { .. }
        | Note::MessageAccepted { .. }
        | Note::MessagesMoved { .. }
        | Note::MemberAway { .. }
        | Note::MemberBack { .. }
        | Note::PeerReady { .. }
        | Note::PeerClosed { .. }
        | Note::ClockStepped { .. }
        | Note::ClockTrust { .. }
        | Note::LedgerState { .. }
        | Note::LedgerRolledBack { .. }
        | Note::Jumped { .. }
        | Note::RecordsFetched { .. }
        | Note::Pruned { .. } => None,
    }
}

/// The log level and the text for a note of the core.
#[allow(clippy::too_many_lines, reason = "one table with a row for each kind of note")]
#[warn(clippy::wildcard_enum_match_arm, reason = "a new kind must be considered here")]
pub fn note_line(note: &Note, names: Names<'_>) -> (Level, String) {
    match note {
        Note::BlockStored { point, round, slot, forger, messages } => {
            let what = format!("of round {round} slot {slot} by {forger:?}");
            (Level::Debug, format!("block {} {what} with {messages} messages", block_label(point)))
        }
        Note::TipChanged { tip, round, slot, undone } => {
            let line = format!("tip {}, round {round} slot {slot}", block_label(tip));
            match undone {
                0 => (Level::Debug, line),
                1.. => (Level::Warn, format!("{line}, blocks taken back: {undone}")),
            }
        }
        Note::Forged { point, round, slot, messages } => {
            let what = format!("for round {round} slot {slot} with {messages} messages");
            let level = if comes_with_each_write(note, names) { Level::Debug } else { Level::Info };
            (level, format!("forged block {} {what}", block_label(point)))
        }
        Note::SlotMissed { round, slot, why } => {
            (Level::Warn, format!("missed our slot {slot} of round {round}: {why}"))
        }
        Note::SignatureRefused { asked } => {
            (Level::Warn, format!("no second signature for {asked}"))
        }
        Note::ViewEntered { index, view } => {
            // While a member is away, each seal that it should have proposed takes a second view.
            let level = if *view > 1 { Level::Info } else { Level::Debug };
            (level, format!("sealing: view {view} of seal {index}"))
        }
        Note::JoinRequested { name, inviter } => (Level::Info, join_request_line(*name, *inviter)),
        Note::SealConflict { index, ruling } => (Level::Error, seal_conflict_line(*index, *ruling)),
        Note::SealDiscarded { seal } => (Level::Warn, discarded_seals_line(seal.index)),
        Note::Sealed { seal, point, round, delay_ms } => {
            let line =
                format!("seal {} of round {round}: block {}", seal.index, block_label(point));
            match delay_ms {
                Some(ms) => (Level::Info, format!("{line}, {ms} ms after its last slot")),
                // A new node fetches all old seals, which would flood the log at a higher level.
                None => (Level::Debug, line),
            }
        }
        Note::SignState { protection, record } => sign_state_line(*protection, record.as_ref()),
        Note::KeyElsewhere { signature } => {
            (Level::Error, format!("somebody else signs with our key: {signature}"))
        }
        Note::Halted { code: _, index } => {
            (Level::Error, format!("halted at seal {index}: see `hypernode halt show`"))
        }
        Note::BlockRefused { point, why } => {
            (Level::Warn, format!("block {} refused: {why}", block_label(point)))
        }
        Note::Equivocation(Offence { kind, offender }) => {
            (Level::Warn, format!("{offender:?} signed {kind}"))
        }
        Note::MessageAccepted { id } => (Level::Debug, format!("accepted message {id}")),
        Note::MemberAway { member, is_leaving, .. } => {
            let why = if *is_leaving { "was switched off" } else { "has vanished" };
            (Level::Warn, format!("{} {why}", display_name(names, member)))
        }
        Note::MemberBack { member, .. } => {
            (Level::Info, format!("{} is back", display_name(names, member)))
        }
        Note::PeerReady { peer, key, endpoint } => {
            (Level::Debug, format!("connection {} with {endpoint} is {key:?}", peer.0))
        }
        Note::PeerClosed { peer, key, reason } => {
            (Level::Debug, format!("connection {}{} closed: {reason}", peer.0, key_suffix(*key)))
        }
        Note::PeerBanned { key, endpoint, reason, for_ms } => {
            let fate = match key {
                Some(_) => format!("banned for {} s", for_ms.div_ceil(1000)),
                // The peer had not identified itself, so there is no key to ban.
                None => "dropped".to_owned(),
            };
            (Level::Warn, format!("{endpoint}{} {fate}: {reason}", key_suffix(*key)))
        }
        Note::ClockStepped { ms } => (Level::Warn, format!("the clock was set by {ms} ms")),
        Note::ClockTrust { distrust: None } => {
            (Level::Info, "the clock is trusted: we may sign".to_owned())
        }
        Note::ClockTrust { distrust: Some(why) } => {
            (Level::Warn, format!("we sign nothing: {why}"))
        }
        Note::SyncStarted { target } => (Level::Info, format!("fetching blocks up to {target}")),
        Note::SyncFinished => (Level::Info, "no blocks are being fetched any more".to_owned()),
        Note::LedgerState { height, readable: true } => {
            (Level::Info, format!("the PoW ledger is read again, block {height}"))
        }
        Note::LedgerState { height, readable: false } => (
            Level::Warn,
            format!("the PoW ledger cannot be read after block {height}; see `hypernode status`"),
        ),
        Note::LedgerRolledBack { height, blocks } => {
            (Level::Info, format!("the PoW ledger rolled back {blocks} blocks, now block {height}"))
        }
        Note::Jumped { from, seal, point } => {
            let index = seal.index;
            let block = block_label(point);
            (Level::Info, format!("jumped from seal {from} to seal {index}, block {block}"))
        }
        Note::JumpDisputed { seal } => {
            let why = "peers prove seals that do not follow from each other";
            (Level::Warn, format!("no jump to seal {}: {why}; see `hypernode status`", seal.index))
        }
        Note::RecordsFetched { count } => {
            (Level::Info, format!("all {count} older records are here"))
        }
        Note::Pruned { below } => {
            (Level::Info, format!("pruned the blocks without records below height {}", below.0))
        }
        Note::MessagesMoved { point, ids, is_undone } => {
            let what = if *is_undone { "left" } else { "joined" };
            let block = block_label(point);
            let count = ids.len();
            (Level::Debug, format!("block {block} has {what} the best chain; messages: {count}"))
        }
    }
}

fn join_request_line(name: Name, inviter: PublicKey) -> String {
    format!("{name} would like to join, with an invitation of {inviter:?}: see `hypernode members`")
}

fn seal_conflict_line(index: SealIndex, ruling: Ruling) -> String {
    let certified = format!("two checkpoints are certified for seal {index}");
    match ruling {
        Ruling::Halts => format!("{certified}: we halt"),
        Ruling::Older => format!("{certified}: it is an older one, and kept as evidence"),
        Ruling::Listed => format!(
            "voters have certified seal {index} against a listed checkpoint, which counts: kept as evidence"
        ),
    }
}

fn discarded_seals_line(index: SealIndex) -> String {
    format!(
        "seal {index} and those after it are not of the listed checkpoint's chain: asking others"
    )
}

fn sign_state_line(protection: ProtectionState, record: Option<&SignRecord>) -> (Level, String) {
    match (protection, record) {
        (ProtectionState::Proven, _) => (Level::Info, format!("{protection}: we may sign")),
        (ProtectionState::New | ProtectionState::Waiting, _) => {
            (Level::Warn, format!("we sign nothing yet: {protection}"))
        }
        (ProtectionState::Unproven(_), Some(record)) => {
            (Level::Error, format!("we sign nothing: {protection} ({record} is ours)"))
        }
        (ProtectionState::Unproven(_), None) => {
            (Level::Error, format!("we sign nothing: {protection}"))
        }
    }
}

fn block_label(point: &Point) -> String {
    format!("{} {}", point.height, point.hash.0.short())
}

fn display_name(names: Names<'_>, key: &PublicKey) -> String {
    let (address, name) = names.of(key);
    title(name, &address)
}

fn key_suffix(key: Option<PublicKey>) -> String {
    key.map(|key| format!(" ({key:?})")).unwrap_or_default()
}

/// The log target for a note of the core.
fn log_target(note: &Note) -> &'static str {
    match note {
        Note::MessageAccepted { .. } | Note::MessagesMoved { .. } => MEMPOOL_TARGET,
        Note::BlockStored { .. }
        | Note::TipChanged { .. }
        | Note::Forged { .. }
        | Note::SlotMissed { .. }
        | Note::BlockRefused { .. } => "hypernode/chain",
        Note::ViewEntered { .. }
        | Note::SealConflict { .. }
        | Note::SealDiscarded { .. }
        | Note::Sealed { .. }
        | Note::Halted { .. } => "hypernode/seals",
        Note::SyncStarted { .. }
        | Note::SyncFinished
        | Note::Jumped { .. }
        | Note::JumpDisputed { .. }
        | Note::RecordsFetched { .. } => "hypernode/sync",
        Note::SignatureRefused { .. }
        | Note::SignState { .. }
        | Note::KeyElsewhere { .. }
        | Note::ClockStepped { .. }
        | Note::ClockTrust { .. } => "hypernode/signing",
        Note::Equivocation(_)
        | Note::JoinRequested { .. }
        | Note::MemberAway { .. }
        | Note::MemberBack { .. } => "hypernode/members",
        Note::PeerReady { .. } | Note::PeerClosed { .. } | Note::PeerBanned { .. } => {
            "hypernode/peers"
        }
        Note::LedgerState { .. } | Note::LedgerRolledBack { .. } => "hypernode/ledger",
        Note::Pruned { .. } => "hypernode/disk",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// What the log gets for one warning.
    fn log_warning(text: &str, is_journal: bool) -> String {
        let (reader, writer) = io::pipe().unwrap();
        let logger = Logger::new(NonblockingWriter::new(writer).unwrap(), is_journal);
        let args = format_args!("{text}");
        logger.log(&Record::builder().level(Level::Warn).target("hypernode").args(args).build());
        drop(logger);
        io::read_to_string(reader).unwrap()
    }

    #[test]
    fn journal_entry_is_one_line_with_priority() {
        assert_eq!(log_warning("two\nlines", true), "<4>two\\nlines\n");
        assert_eq!(journal_line(Level::Info, "a fact"), "<6>a fact");
    }

    #[test]
    fn line_has_the_time_in_milliseconds_the_level_and_no_control_characters() {
        let line = log_warning("a \x1b[2J fact", false);
        let (time, rest) = line.split_once(' ').unwrap();
        assert_eq!(time, format!("{:.3}", time.parse::<jiff::Timestamp>().unwrap()));
        assert_eq!(rest, format!("[WARN] {}\n", plain("a \x1b[2J fact")));
        assert!(!rest.contains('\x1b'));
    }
}
