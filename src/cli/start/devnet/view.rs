//! What a person sees of a running devnet: on a terminal a picture that is drawn anew, elsewhere a line for each block.

use std::io::{self, IsTerminal};
use std::path::Path;

use hypernode_core::types::clock::{Clock, Round, Slot, Timestamp};

use super::files::{DevnetFiles, Member};
use super::node_processes::ProcessState;
use super::record::{News, Record};
use crate::cli::chain::seal;
use crate::cli::text::duration::words;
use crate::cli::text::number::count;
use crate::cli::text::style::Style;
use crate::cli::text::table::Table;
use crate::shell::telemetry::nonblocking_writer::{LineWriter, NonblockingWriter};

mod lines;

use lines::{block_line, row, seal_line, slot_line, wait};

/// Slots in the picture that are over.
const SLOTS_SHOWN: usize = 5;
/// Lines besides nodes and blocks, and the one that the cursor stands on.
const LINES_BESIDES: usize = 14;
/// What the bar of slots means.
const SIGNS: &str = "■ has a block  × missed  ▷ now  · to come  ◆ sealed";
/// Size of a terminal that does not say.
const SIZE: (usize, usize) = (80, 24);

/// The output of a devnet: where it goes, and what stands there.
pub struct DevnetView {
    sink: Sink,
    terminal: bool,
    style: Style,
    /// The picture that stands on the terminal, and its lines.
    picture: String,
    drawn: usize,
    /// For a terminal of this size.
    size: (usize, usize),
    /// What a person can do with a devnet. Each round shows another one.
    ideas: Vec<Idea>,
    title: String,
    /// For whom a seal waited when that was last said, and which.
    missing: Option<(u64, Vec<String>)>,
    abandoned: bool,
}

/// Something to try, with the command for it.
struct Idea {
    what: &'static str,
    command: String,
    /// The command where the whole one has no room.
    short: &'static str,
}

/// The output of the devnet. A reader that stops reading stops neither the devnet nor the miner of its ledger.
enum Sink {
    Terminal(NonblockingWriter),
    Lines(LineWriter),
}

/// What a picture is made of.
pub struct Snapshot<'a> {
    pub now: Timestamp,
    pub clock: Clock,
    pub process_states: &'a [ProcessState],
}

impl DevnetView {
    /// For a devnet; `json` leaves standard output to the summary.
    pub fn new(files: &DevnetFiles, json: bool, has_etcd: bool) -> io::Result<DevnetView> {
        // Data is on standard output; with `--json` that is the summary alone.
        let (writer, terminal) = match json {
            true => (NonblockingWriter::new(io::stderr())?, io::stderr().is_terminal()),
            false => (NonblockingWriter::new(io::stdout())?, io::stdout().is_terminal()),
        };
        let sink = match terminal {
            true => Sink::Terminal(writer),
            false => Sink::Lines(LineWriter::new(writer, "")),
        };
        let clock = files.network.clock;
        let nodes = count(files.nodes.len() as u64, "node");
        let folder = files.nodes.first().and_then(|node| node.dir.parent());
        let etcd = files.nodes.first().filter(|_| has_etcd).map(|node| Idea {
            what: "put a key",
            command: format!("etcdctl --endpoints {} put door open", node.etcd()),
            short: "etcdctl --endpoints ADDRESS:2379 put door open",
        });
        Ok(DevnetView {
            sink,
            terminal,
            style: Style::for_terminal(terminal),
            picture: String::new(),
            drawn: 0,
            size: SIZE,
            ideas: ideas(files).into_iter().chain(etcd).collect(),
            missing: None,
            abandoned: false,
            title: format!(
                "hypernode devnet: {nodes}, {} + {} slots of {}, in {}",
                clock.slots,
                clock.seal_slots,
                words(clock.slot_ms),
                folder.map_or(Path::new(""), shorten).display()
            ),
        })
    }

    /// Says what has been made and what to do with it.
    pub fn open(&mut self) {
        if !self.terminal {
            let mut text = format!("{}\n", self.title);
            self.ideas.iter().for_each(|it| text += &format!("{}: {}\n", it.what, it.command));
            self.write(&text);
        }
    }

    /// Blocks and seals that nobody had before.
    pub fn tell(&mut self, news: &News, record: &Record) {
        if self.terminal {
            return;
        }
        for block in &news.blocks {
            self.write(&format!("{}\n", block_line(block, record)));
        }
        if let Some(seal) = &news.seal {
            self.write(&format!("{}\n", seal_line(seal)));
        }
    }

    /// Says once for whom a seal waits.
    pub fn waiting(&mut self, record: &Record) {
        if self.terminal {
            return;
        }
        let waiting = record.waiting();
        let Some((open, missing)) = waiting.filter(|(_, missing)| !missing.is_empty()) else {
            return;
        };
        let text = format!("{}\n", seal::waiting_for(open, &missing));
        let now = Some((open.index, missing));
        if self.missing != now {
            self.missing = now;
            self.write(&text);
        }
    }

    /// A process has ended, was stopped or goes on.
    pub fn state_changed(&mut self, member: &Member, state: ProcessState) {
        let name = &member.name;
        let text = match state {
            ProcessState::Running | ProcessState::Stopped => format!("{name}: {state}"),
            ProcessState::Ended(_) => {
                let again = command("run --config", &member.config());
                format!("{name}: {state}; this starts it again: {}", self.style.bold(again))
            }
        };
        if self.terminal {
            self.erase();
        }
        self.write(&format!("{text}\n"));
    }

    /// Whether nobody can read any more what is written.
    pub fn is_abandoned(&self) -> bool {
        self.abandoned
    }

    /// Draws the picture anew, over the one before.
    pub fn draw(&mut self, snapshot: &Snapshot<'_>, record: &mut Record) {
        if !self.terminal {
            return;
        }
        let size @ (width, height) = size();
        if std::mem::replace(&mut self.size, size) != size && self.drawn > 0 {
            // The terminal has broken the lines anew: nobody knows where the picture is now.
            self.write("\x1b[H\x1b[2J");
            (self.drawn, self.picture) = (0, String::new());
        }
        let mut lines = self.lines(snapshot, record, height);
        // A line that has scrolled away cannot be drawn over.
        lines.truncate(height.saturating_sub(1));
        let mut picture = String::new();
        for line in &lines {
            // What stood further right in this line goes.
            picture += &format!("{}\x1b[K\n", cut(line, width));
        }
        // All in one piece, or it flickers.
        if picture != self.picture {
            let text = format!("{}{picture}\x1b[J", self.up());
            if self.write(&text) {
                (self.drawn, self.picture) = (lines.len(), picture);
            }
        }
    }

    /// Takes the picture away, for what is to stay above the next one.
    fn erase(&mut self) {
        let text = format!("{}\x1b[J", self.up());
        if self.write(&text) {
            (self.drawn, self.picture) = (0, String::new());
        }
    }

    /// To the first line of the picture.
    fn up(&self) -> String {
        if self.drawn > 0 { format!("\x1b[{}A", self.drawn) } else { String::new() }
    }

    /// Whether there was room for it.
    fn write(&mut self, text: &str) -> bool {
        let written = match &mut self.sink {
            Sink::Terminal(writer) => writer.offer(text.as_bytes()),
            Sink::Lines(lines) => lines.put(text.as_bytes()),
        };
        self.abandoned |= written.is_err();
        written.unwrap_or(false)
    }

    fn lines(&self, snapshot: &Snapshot<'_>, record: &mut Record, height: usize) -> Vec<String> {
        let style = self.style;
        let mut lines = vec![
            style.bold(&self.title),
            self.moment(snapshot, record),
            style.dim(SIGNS),
            self.sealing(record),
            String::new(),
        ];
        let room = height.saturating_sub(LINES_BESIDES).max(3);
        let mut table =
            Table::new(&["", ">height", "tip", ">seal", ">forged", ">missed", ">peers", ""]);
        for (node, state) in snapshot.process_states.iter().enumerate().take(room) {
            table.row(row(node, *state, snapshot, record));
        }
        lines.extend(table.text().lines().map(str::to_owned));
        if snapshot.process_states.len() > room {
            lines.push(style.dim(format!("… and {} more", snapshot.process_states.len() - room)));
        }
        lines.push(String::new());
        let room = SLOTS_SHOWN.min(height.saturating_sub(lines.len() + 4));
        let slots = snapshot.clock.at(snapshot.now).map(|now| record.newest(now, room));
        let slots = slots.iter().flatten().map(|slot| slot_line(slot, record, style));
        lines.extend(slots);
        lines.push(String::new());
        let round = snapshot.clock.at(snapshot.now).map_or(0, |(round, _)| round.0);
        let idea =
            &self.ideas[usize::try_from(round % self.ideas.len() as u64).expect("there are few")];
        // Cut off, it would be of no use.
        let fits = idea.what.len() + 2 + idea.command.chars().count() <= self.size.0;
        let command = if fits { &idea.command } else { idea.short };
        lines.push(format!("{}: {}", idea.what, style.bold(command)));
        lines.push(style.dim("Ctrl-C ends the devnet"));
        lines
    }

    /// The newest seal, or why the next one is late.
    fn sealing(&self, record: &Record) -> String {
        match (record.waiting(), record.seals().newest()) {
            (Some((open, missing)), _) => self.style.warn(seal::waiting_for(open, &missing)),
            (None, Some(seal)) => seal_line(seal),
            (None, None) => "no seal yet".to_owned(),
        }
    }

    /// The round as a bar of slots: filled, empty, now, to come; then the seal slots.
    fn moment(&self, snapshot: &Snapshot<'_>, record: &mut Record) -> String {
        let (clock, style) = (snapshot.clock, self.style);
        let Some((round, now)) = clock.at(snapshot.now) else {
            return format!("round 0 starts in {}", wait(clock.origin.since(snapshot.now)));
        };
        let mut bar = String::new();
        for slot in (0..clock.slots).map(Slot) {
            let filled = record.is_filled(round, slot);
            bar += &match (filled, slot.cmp(&now)) {
                (true, _) => style.good("■"),
                (false, std::cmp::Ordering::Less) => style.bad("×"),
                (false, std::cmp::Ordering::Equal) => style.warn("▷"),
                (false, std::cmp::Ordering::Greater) => style.dim("·"),
            };
        }
        bar.push(' ');
        for slot in (clock.slots..clock.slots + clock.seal_slots).map(Slot) {
            bar += &match record.seals().closes(round) {
                true => style.good("◆"),
                false if slot == now => style.warn("▷"),
                false => style.dim("·"),
            };
        }
        let left = wait(clock.end_of(round, now).since(snapshot.now));
        let doing = doing(round, now, clock, record);
        format!("round {round}  {bar}  slot {now}: {doing}, {left} left")
    }
}

fn doing(round: Round, slot: Slot, clock: Clock, record: &Record) -> String {
    if !clock.is_forging(slot) {
        return "seal slot".to_owned();
    }
    match record.juror(round, slot) {
        Some(node) if record.is_filled(round, slot) => format!("{} has forged", record.name(node)),
        Some(node) => format!("{} forges", record.name(node)),
        None => "nobody's".to_owned(),
    }
}

fn ideas(files: &DevnetFiles) -> [Idea; 6] {
    let socket = files.nodes.first().map(|node| node.socket()).unwrap_or_default();
    let other = files.nodes.last().map(|node| node.config()).unwrap_or_default();
    let page =
        files.nodes.first().map(|node| format!("http://{}/", node.http())).unwrap_or_default();
    [
        Idea {
            what: "the page",
            command: page,
            short: "hypernode page --api FOLDER/node-1/api.sock",
        },
        Idea {
            what: "log in there",
            command: command("page --api", &socket),
            short: "hypernode page --api FOLDER/node-1/api.sock",
        },
        Idea {
            what: "ask a node",
            command: command("status --api", &socket),
            short: "hypernode status --config FOLDER/node-1/hypernode.toml",
        },
        Idea {
            what: "read what members write",
            command: command("read --follow --api", &socket),
            short: "hypernode read --follow --api FOLDER/node-1/api.sock",
        },
        Idea {
            what: "write something",
            command: format!("{} hello", command("write --api", &socket)),
            short: "hypernode write --api FOLDER/node-1/api.sock hello",
        },
        Idea {
            what: "end a node",
            command: format!("pkill -f {}", shorten(&other).display()),
            short: "pkill -f node-2/hypernode.toml",
        },
    ]
}

/// A command that a person can paste.
fn command(words: &str, path: &Path) -> String {
    let binary = std::env::current_exe().unwrap_or("hypernode".into());
    format!("{} {words} {}", shorten(&binary).display(), shorten(path).display())
}

/// A path from here, where that is shorter.
fn shorten(path: &Path) -> &Path {
    std::path::absolute(".").ok().and_then(|here| path.strip_prefix(here).ok()).unwrap_or(path)
}

fn size() -> (usize, usize) {
    let size = [rustix::stdio::stdout(), rustix::stdio::stderr()]
        .into_iter()
        .find_map(|handle| rustix::termios::tcgetwinsize(handle).ok());
    match size {
        Some(size) if size.ws_col > 0 && size.ws_row > 0 => {
            (usize::from(size.ws_col), usize::from(size.ws_row))
        }
        _ => SIZE,
    }
}

/// A line no wider than the terminal: a longer one would break the picture. Colours have no width.
fn cut(line: &str, width: usize) -> String {
    let (mut text, mut used, mut coloured, mut escape) = (String::new(), 0, false, false);
    for character in line.chars() {
        match (character, escape) {
            ('\x1b', _) => (escape, coloured) = (true, true),
            (_, true) => escape = character != 'm',
            (_, false) if used == width => break,
            (_, false) => used += 1,
        }
        text.push(character);
    }
    if coloured {
        text.push_str("\x1b[0m");
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn line_is_cut_to_visible_width_without_counting_colour_codes() {
        assert_eq!(cut("abcdef", 4), "abcd");
        assert_eq!(cut("ab", 4), "ab");
        assert_eq!(cut("\x1b[31mabc\x1b[0mdef", 4), "\x1b[31mabc\x1b[0md\x1b[0m");
        assert_eq!(cut("■■■", 2), "■■");
    }
}
