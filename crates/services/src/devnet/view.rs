//! The live display of a devnet. On a terminal it redraws a frame in place. Elsewhere it prints a
//! line for each block.

use std::io::{self, IsTerminal};
use std::path::Path;

use hypernode_cli_support::text::output::shell_quote;
use hypernode_cli_support::text::style::Style;
use hypernode_cli_support::text::table::Table;
use hypernode_cli_support::text::{seal, wrap};
use hypernode_core::contract::status::Status;
use hypernode_core::report::health::Health;
use hypernode_core::report::holder::Stage;
use hypernode_core::types::clock::{Clock, Round, SealIndex, Slot, Timestamp};
use hypernode_node::api_types::RecentBlock;
use hypernode_node::telemetry::nonblocking_writer::{LineWriter, NonblockingWriter};
use hypernode_units::duration::{format_precise, words};
use hypernode_units::number::format_count;

use super::files::{DevnetFiles, DevnetNode, Kind};
use super::newcomer::STEPS;
use super::node_processes::ProcessState;
use super::observations::{NewBlocksAndSeal, Observations, SeenSeal, SeenSlot};

/// How many past slots the display lists.
const SLOTS_SHOWN: usize = 5;
/// The table lists this many nodes even if that pushes the hints off the screen.
const NODES_SHOWN_MIN: usize = 6;
/// The legend for the bar of slots.
const LEGEND: &str = "■ has a block  × missed  ▷ now  · to come  ◆ sealed";
/// The columns and rows to assume if the terminal does not report its size.
const DEFAULT_TERMINAL_SIZE: (usize, usize) = (80, 24);

/// The live display, with what it has last drawn.
pub(crate) struct DevnetView {
    sink: Sink,
    is_terminal: bool,
    style: Style,
    /// The frame that is on the terminal now. It has `drawn_lines` lines.
    frame: String,
    drawn_lines: usize,
    /// The terminal's columns and rows when the frame was drawn.
    terminal_size: (usize, usize),
    /// The commands to try. They stand above the frame, where a long one can wrap and be pasted.
    hints: String,
    are_hints_printed: bool,
    /// The line that says whether the devnet is ready.
    readiness: &'static str,
    title: String,
    /// The index and the missing voters of the late seal that was reported last.
    reported_missing_voters: Option<(SealIndex, Vec<String>)>,
    /// The steps that the new board of a coin's devnet has taken.
    story: Vec<String>,
    /// The coins for each unit of weight, if the network has a ledger.
    collateral: Option<u64>,
    is_closed: bool,
}

/// The output of the devnet. A reader that stops reading stops neither the devnet nor the miner of
/// its ledger.
enum Sink {
    Terminal(NonblockingWriter),
    Lines(LineWriter),
}

/// The time and the process states for which a frame is drawn.
pub(crate) struct FrameInput<'a> {
    pub now: Timestamp,
    pub clock: Clock,
    pub process_states: &'a [ProcessState],
}

impl DevnetView {
    /// Creates the display. With `json` it writes to standard error, since standard output is for
    /// the summary.
    pub(crate) fn new(files: &DevnetFiles, json: bool, hints: String) -> io::Result<DevnetView> {
        let (writer, is_terminal) = if json {
            (NonblockingWriter::new(io::stderr())?, io::stderr().is_terminal())
        } else {
            (NonblockingWriter::new(io::stdout())?, io::stdout().is_terminal())
        };
        let sink = if is_terminal {
            Sink::Terminal(writer)
        } else {
            Sink::Lines(LineWriter::new(writer, ""))
        };

        let clock = files.network.clock;
        let nodes = format_count(files.nodes.len() as u64, "node");
        let folder = files.nodes.first().and_then(|node| node.dir.parent());
        Ok(DevnetView {
            sink,
            is_terminal,
            style: Style::for_terminal(is_terminal),
            frame: String::new(),
            drawn_lines: 0,
            terminal_size: DEFAULT_TERMINAL_SIZE,
            hints,
            are_hints_printed: false,
            readiness: "starting",
            reported_missing_voters: None,
            story: Vec::new(),
            collateral: (files.kind != Kind::Members).then(|| files.network.collateral()),
            is_closed: false,
            title: format!(
                "hypernode devnet: {nodes}, {} + {} slots of {}, in {}",
                clock.slots,
                clock.seal_slots,
                words(clock.slot_ms),
                folder.map_or(Path::new(""), relative_to_cwd).display()
            ),
        })
    }

    /// Shows whether the devnet is ready: in the frame, or as a line whenever that changes.
    pub(crate) fn show_readiness(&mut self, line: &'static str) {
        let has_changed = self.readiness != line;
        self.readiness = line;
        if has_changed && !self.is_terminal {
            self.write(&format!("{line}\n"));
        }
    }

    /// Shows a step of the new board: in the frame, or as a line.
    pub(crate) fn add_to_story(&mut self, line: String) {
        if !self.is_terminal {
            self.write(&format!("{}\n", line.trim_start()));
        }
        self.story.push(line);
    }

    /// Prints the title, unless the frame has it.
    pub(crate) fn print_title(&mut self) {
        if !self.is_terminal {
            self.write(&format!("{}\n", self.title));
        }
    }

    pub(crate) fn add_hints(&mut self, lines: &str) {
        self.hints += lines;
    }

    pub(crate) fn print_hints_once(&mut self) {
        if !self.are_hints_printed {
            self.erase();
            self.are_hints_printed = self.write(&self.hints.clone());
        }
    }

    /// Prints a line for each new block and seal, unless the output is a terminal.
    pub(crate) fn print_news(&mut self, news: &NewBlocksAndSeal, observed: &Observations) {
        if self.is_terminal {
            return;
        }
        for block in &news.blocks {
            self.write(&format!("{}\n", block_line(block, observed)));
        }
        if let Some(seal) = &news.seal {
            self.write(&format!("{}\n", seal_line(seal)));
        }
    }

    /// Prints which voters a late seal waits for, whenever that changes.
    pub(crate) fn print_missing_voters(&mut self, observed: &Observations) {
        if self.is_terminal {
            return;
        }
        let Some((open, missing)) = observed.late_seal_and_missing_voters() else { return };
        if missing.is_empty() {
            return;
        }
        let text = format!("{}\n", seal::describe_late_with_names(open, &missing));
        let missing_voters = Some((open.index, missing));
        if self.reported_missing_voters != missing_voters {
            self.reported_missing_voters = missing_voters;
            self.write(&text);
        }
    }

    /// Reports that a node's process has exited, been suspended or resumed.
    pub(crate) fn print_state_change(&mut self, member: &DevnetNode, state: ProcessState) {
        let name = &member.name;
        let text = match state {
            ProcessState::Running | ProcessState::Stopped => format!("{name}: {state}"),
            ProcessState::Ended(_) => {
                // Its process id must not be shown again, since another process may get it.
                let lines = self.hints.split_inclusive('\n');
                self.hints = lines.filter(|line| !line.ends_with(&format!("# {name}\n"))).collect();
                let again = pasteable_command("run --config", &member.dir);
                self.hints.insert_str(0, &format!("start it again: {again}  # {name}\n"));
                format!("{name}: {state}; this starts it again: {}", self.style.bold(again))
            }
        };
        self.erase();
        // The frame fills the terminal, so this line would push the hints out of sight.
        let hints = if self.is_terminal && self.are_hints_printed { &self.hints } else { "" };
        self.write(&format!("{text}\n{hints}"));
    }

    /// Whether a write has failed, such as to a closed pipe.
    pub(crate) fn is_closed(&self) -> bool {
        self.is_closed
    }

    /// Draws a new frame over the previous one.
    pub(crate) fn draw(&mut self, snapshot: &FrameInput<'_>, observed: &Observations) {
        if !self.is_terminal {
            return;
        }
        let size @ (width, height) = terminal_size();
        let is_resized = self.terminal_size != size;
        self.terminal_size = size;
        if is_resized && self.drawn_lines > 0 {
            // A resize rewraps the lines, so the position of the old frame is unknown. Clear the
            // screen.
            let hints = if self.are_hints_printed { &self.hints } else { "" };
            self.write(&format!("\x1b[H\x1b[2J{hints}"));
            self.forget_frame();
        }

        let mut lines = self.lines(snapshot, observed, height);
        // A line that has scrolled away cannot be drawn over.
        lines.truncate(height.saturating_sub(1));
        let mut frame = String::new();
        for line in &lines {
            // The escape code erases the rest of the old line.
            frame += &format!("{}\x1b[K\n", truncate(line, width));
        }
        // The frame goes out in one write, to avoid flicker.
        if frame != self.frame {
            let text = format!("{}{frame}\x1b[J", self.cursor_to_top());
            if self.write(&text) {
                self.drawn_lines = lines.len();
                self.frame = frame;
            }
        }
    }

    /// Erases the frame, so that a permanent line can be printed in its place.
    fn erase(&mut self) {
        let text = format!("{}\x1b[J", self.cursor_to_top());
        if self.is_terminal && self.write(&text) {
            self.forget_frame();
        }
    }

    /// Notes that the frame is no longer on the terminal.
    fn forget_frame(&mut self) {
        self.drawn_lines = 0;
        self.frame.clear();
    }

    /// The escape code that moves the cursor to the frame's first line.
    fn cursor_to_top(&self) -> String {
        if self.drawn_lines > 0 { format!("\x1b[{}A", self.drawn_lines) } else { String::new() }
    }

    /// Writes without blocking. Returns false if the text was dropped.
    fn write(&mut self, text: &str) -> bool {
        let written = match &mut self.sink {
            Sink::Terminal(writer) => writer.offer(text.as_bytes()),
            Sink::Lines(lines) => lines.put(text.as_bytes()),
        };
        self.is_closed |= written.is_err();
        written.unwrap_or(false)
    }

    fn lines(
        &self,
        snapshot: &FrameInput<'_>,
        observed: &Observations,
        height: usize,
    ) -> Vec<String> {
        let style = self.style;
        let mut lines = vec![style.bold(&self.title)];
        if !self.story.is_empty() {
            let to_come = STEPS.iter().skip(self.story.len());
            lines.extend(self.story.iter().map(|line| style.good(line)));
            lines.extend(to_come.map(|step| style.dim(format!("     ·  {step}"))));
            lines.push(String::new());
        }
        let has_ledger = self.collateral.is_some();
        if has_ledger {
            lines.push(ledger_line(observed));
        }
        lines.push(self.round_line(snapshot, observed));
        lines.push(style.dim(LEGEND));
        lines.push(self.seal_status_line(observed));

        // The nodes and the slots share what the hints, a gap, the last line and the cursor leave.
        let width = self.terminal_size.0;
        let hint_lines: usize =
            self.hints.lines().map(|line| wrap::width(line).div_ceil(width)).sum();
        let room = height.saturating_sub(hint_lines + lines.len() + 3);
        let table = self.table(snapshot, observed, room.saturating_sub(2).max(NODES_SHOWN_MIN));
        let slot_lines = SLOTS_SHOWN.min(room.saturating_sub(table.len()));

        // Blank lines fill in for missing slots, so that the table does not move as slots come.
        let table_starts_at = lines.len() + slot_lines + 1;
        let slots =
            snapshot.clock.at(snapshot.now).map(|now| observed.newest_slots(now, slot_lines));
        lines.extend(slots.iter().flatten().map(|slot| slot_line(slot, observed, style)));
        lines.resize(table_starts_at, String::new());
        lines.extend(table);
        lines.push(format!(
            "{}. {}",
            style.bold(self.readiness),
            style.dim("Ctrl-C ends the devnet")
        ));
        lines
    }

    /// The lines of the table, with at most `most` nodes.
    fn table(
        &self,
        snapshot: &FrameInput<'_>,
        observed: &Observations,
        most: usize,
    ) -> Vec<String> {
        let mut table = Table::new(match self.collateral {
            Some(_) => &["", "address", ">stake", ">forged", ">shares", "next turn", "standing"],
            None => &["", ">height", "tip", ">seal", ">forged", ">missed", ">peers", ""],
        });
        for (node, state) in snapshot.process_states.iter().enumerate().take(most) {
            table.add_row(match self.collateral {
                Some(collateral) => holder_row(node, collateral, snapshot, observed),
                None => node_row(node, *state, snapshot, observed),
            });
        }
        let mut lines: Vec<String> = table.render().lines().map(str::to_owned).collect();
        let more = snapshot.process_states.len().saturating_sub(most);
        if more > 0 {
            lines.push(self.style.dim(format!("… and {more} more")));
        }
        lines
    }

    /// The newest seal, or why the next one is late.
    fn seal_status_line(&self, observed: &Observations) -> String {
        match (observed.late_seal_and_missing_voters(), observed.seals().newest()) {
            (Some((open, missing)), _) => {
                self.style.warn(seal::describe_late_with_names(open, &missing))
            }
            (None, Some(seal)) => seal_line(seal),
            (None, None) => "a seal comes at the end of the round".to_owned(),
        }
    }

    /// The round as a bar of slots: filled, empty, now, to come; then the seal slots.
    fn round_line(&self, snapshot: &FrameInput<'_>, observed: &Observations) -> String {
        let clock = snapshot.clock;
        let style = self.style;
        let Some((round, now)) = clock.at(snapshot.now) else {
            return format!("round 0 starts in {}", countdown(clock.origin.since(snapshot.now)));
        };
        let mut bar = String::new();
        for slot in (0..clock.slots).map(Slot) {
            bar += &match slot.cmp(&now) {
                _ if observed.slot_has_block(round, slot) => style.good("■"),
                // No node ran in this slot, so it is from before a kept devnet was resumed.
                std::cmp::Ordering::Less if observed.juror(round, slot).is_none() => style.dim("-"),
                std::cmp::Ordering::Less => style.bad("×"),
                std::cmp::Ordering::Equal => style.warn("▷"),
                std::cmp::Ordering::Greater => style.dim("·"),
            };
        }
        bar.push(' ');
        for slot in (clock.slots..clock.slots + clock.seal_slots).map(Slot) {
            bar += &if observed.seals().is_sealed(round) {
                style.good("◆")
            } else if slot == now {
                style.warn("▷")
            } else {
                style.dim("·")
            };
        }
        let left = countdown(clock.end_of(round, now).since(snapshot.now));
        let slot_activity = slot_activity(round, now, clock, observed);
        format!("round {round}  {bar}  slot {now}: {slot_activity}, {left} left")
    }
}

fn slot_activity(round: Round, slot: Slot, clock: Clock, observed: &Observations) -> String {
    if !clock.is_forging(slot) {
        return "seal slot".to_owned();
    }
    match observed.juror(round, slot).or_else(|| observed.expected_juror(round, slot)) {
        Some(node) if observed.slot_has_block(round, slot) => {
            format!("{} has forged", observed.name(node))
        }
        Some(node) => format!("{} forges", observed.name(node)),
        None => "waiting for its juror".to_owned(),
    }
}

/// A command that a person can paste.
pub(super) fn pasteable_command(words: &str, path: &Path) -> String {
    let binary = std::env::current_exe().unwrap_or("hypernode".into());
    // Without `./`, a shell would not find a program in the working directory.
    let binary = Path::new(".").join(relative_to_cwd(&binary));
    format!("{} {words} {}", shell_quote(binary), shell_quote(relative_to_cwd(path)))
}

/// Makes a path relative to the working directory, if it lies below it.
fn relative_to_cwd(path: &Path) -> &Path {
    std::path::absolute(".").ok().and_then(|here| path.strip_prefix(here).ok()).unwrap_or(path)
}

fn terminal_size() -> (usize, usize) {
    let size = [rustix::stdio::stdout(), rustix::stdio::stderr()]
        .into_iter()
        .find_map(|handle| rustix::termios::tcgetwinsize(handle).ok());
    match size {
        Some(size) if size.ws_col > 0 && size.ws_row > 0 => {
            (usize::from(size.ws_col), usize::from(size.ws_row))
        }
        _ => DEFAULT_TERMINAL_SIZE,
    }
}

/// Truncates a line to `width` visible characters. Colour codes do not count.
fn truncate(line: &str, width: usize) -> String {
    let mut text = String::new();
    let mut visible = 0;
    let mut has_colour = false;
    let mut is_in_escape = false;
    for character in line.chars() {
        if character == '\x1b' {
            is_in_escape = true;
            has_colour = true;
        } else if is_in_escape {
            is_in_escape = character != 'm';
        } else if visible == width {
            break;
        } else {
            visible += 1;
        }
        text.push(character);
    }
    if has_colour {
        text.push_str("\x1b[0m");
    }
    text
}

/// A node's row in the table.
fn node_row(
    node: usize,
    state: ProcessState,
    snapshot: &FrameInput<'_>,
    observed: &Observations,
) -> Vec<String> {
    let name = observed.name(node).to_owned();
    let Some((status, health)) = observed.status(node).zip(observed.health[node]) else {
        return [vec![name], vec![String::new(); 6], vec![state.to_string()]].concat();
    };
    let peers = status.peers.dialled + status.peers.accepted;
    let state = match state {
        ProcessState::Running if health > Health::Starting => health.name().to_owned(),
        // An exited node that still answers was restarted by hand.
        ProcessState::Running | ProcessState::Ended(_) => describe_next_duty(status, snapshot.now),
        ProcessState::Stopped => state.to_string(),
    };
    vec![
        name,
        status.tip.point.height.to_string(),
        status.tip.point.hash.0.short(),
        status.seal.index.to_string(),
        status.duties.forged.to_string(),
        status.duties.missed.to_string(),
        peers.to_string(),
        state,
    ]
}

/// A node's row in the table of a network with a ledger.
fn holder_row(
    node: usize,
    collateral: u64,
    snapshot: &FrameInput<'_>,
    observed: &Observations,
) -> Vec<String> {
    let name = observed.name(node).to_owned();
    let state = snapshot.process_states[node];
    let address = observed.short_address(node);
    let (status, holder) = match (observed.status(node), observed.holder(node)) {
        (Some(status), Some(holder)) if state != ProcessState::Stopped => (status, holder),
        _ => {
            return [vec![name, address], vec![String::new(); 4], vec![state.to_string()]].concat();
        }
    };

    let registration = &holder.status.registration;
    let week = holder.shares.week.as_ref();
    let entry = if registration.stage == Stage::Ended { None } else { registration.entry.as_ref() };
    let stake = entry.map_or(0, |entry| collateral.saturating_mul(u64::from(entry.weight)));
    let standing = match observed.health[node].filter(|health| *health > Health::Starting) {
        Some(health) => format!("{}, {}", registration.title, health.name()),
        // A founder does not know of its registration until it has read the ledger.
        None if registration.stage == Stage::Founder && status.round.is_none() => String::new(),
        None => registration.title.clone(),
    };

    vec![
        name,
        address,
        stake.to_string(),
        // The node's own counters begin again when it is restarted.
        week.map_or(String::new(), |week| {
            format!("{} of {}", week.blocks, week.blocks + week.missed_slots)
        }),
        week.map_or(String::new(), |week| week.shares.to_string()),
        status
            .duties
            .next
            .map_or(String::new(), |turn| describe_wait(turn.starts_at, snapshot.now)),
        standing,
    ]
}

fn ledger_line(observed: &Observations) -> String {
    match observed.ledger_height_and_registered() {
        Some((height, registered)) => {
            let nodes = format_count(u64::from(registered), "node");
            format!("ledger of a make-believe coin: block {height}, {nodes} registered")
        }
        None => "ledger of a make-believe coin: not read yet".to_owned(),
    }
}

fn describe_wait(until: Timestamp, now: Timestamp) -> String {
    match until.since(now) {
        0 => "now".to_owned(),
        ms => format!("in {}", countdown(ms)),
    }
}

/// Describes when a node forges next.
fn describe_next_duty(status: &Status, now: Timestamp) -> String {
    let Some(next) = status.duties.next else { return String::new() };
    let when = describe_wait(next.starts_at, now);
    if status.round == Some(next.round) {
        format!("forges slot {} {when}", next.slot)
    } else {
        format!("forges round {} {when}", next.round)
    }
}

/// Formats a countdown in whole seconds, since milliseconds would flicker.
fn countdown(ms: u64) -> String {
    words(ms.div_ceil(1000).saturating_mul(1000).max(1000))
}

/// Formats a slot's block, or the reason why it has none.
fn slot_line(slot: &SeenSlot<'_>, observed: &Observations, style: Style) -> String {
    match slot {
        SeenSlot::Block(block) => block_line(block, observed),
        SeenSlot::Missed { round, slot, juror, why } => {
            let text =
                format!("missed  round {round} slot {slot}  {}  {why}", observed.name(*juror));
            style.bad(text)
        }
    }
}

fn block_line(block: &RecentBlock, observed: &Observations) -> String {
    let RecentBlock { point, round, slot, .. } = block;
    let hash = point.hash.0.short();
    let forger = observed.forger(block);
    let messages = format_count(u64::from(block.messages), "message");
    format!("block {} {hash}  round {round} slot {slot}  {forger}  {messages}", point.height)
}

fn seal_line(seal: &SeenSeal) -> String {
    let SeenSeal { index, round, height, delay_ms } = seal;
    format!(
        "seal {index}  round {round}, block {height}, {} after its last slot",
        format_precise(*delay_ms)
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn line_is_cut_to_visible_width_without_counting_colour_codes() {
        assert_eq!(truncate("abcdef", 4), "abcd");
        assert_eq!(truncate("ab", 4), "ab");
        assert_eq!(truncate("\x1b[31mabc\x1b[0mdef", 4), "\x1b[31mabc\x1b[0md\x1b[0m");
        assert_eq!(truncate("■■■", 2), "■■");
    }
}
