//! A command that writes uses each of its options, or refuses it.
//!
//! `tests/rust/options.txt` has a row for each such option, and explains its own format. A new command
//! or option fails here until it has one.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;
use std::process::Output;

use super::coin::{Coin, MAIN, owner};
use crate::harness::mesh::{ANNA, BEN, BY_MEMBERS, DORA, FAY, Mesh, key};
use crate::harness::process::{hypernode, program, text};

/// These mean the same for all commands, and are taken out before a command sees its words.
const GLOBAL_OPTIONS: [&str; 3] = ["--api", "--config", "--json"];

struct Table {
    /// The commands that need no rows. Those below them need none either.
    exempt: Vec<String>,
    rows: Vec<Row>,
}

struct Row {
    place: String,
    /// The command with all that it needs, but without the option.
    base: String,
    /// The option that is tried, with its value, and any that it is combined with.
    added: String,
    verdict: String,
    /// What the verdict looks for.
    text: String,
}

/// The networks on which the commands run.
struct Places {
    friends: Mesh,
    coin: Coin,
    variables: Vec<(&'static str, String)>,
}

/// How a command has ended, and all that it has printed or left in its own folder.
struct Outcome {
    is_success: bool,
    traces: String,
}

fn in_repository(path: &str) -> String {
    fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join(path)).expect(path)
}

fn read_table() -> Table {
    let mut table = Table { exempt: Vec::new(), rows: Vec::new() };
    let (mut place, mut base) = (String::new(), String::new());
    for line in in_repository("tests/rust/options.txt").lines() {
        if line.is_empty() || line.starts_with('#') {
            continue;
        }
        if let Some(commands) = line.strip_prefix("exempt: ") {
            table.exempt.extend(commands.split(", ").map(str::to_owned));
        } else if let Some((added, expected)) = line.split_once(" => ") {
            let (verdict, text) = expected.split_once(' ').expect(line);
            table.rows.push(Row {
                place: place.clone(),
                base: base.clone(),
                added: added.trim().to_owned(),
                verdict: verdict.to_owned(),
                text: text.to_owned(),
            });
        } else {
            let (new_place, new_base) = line.split_once(": ").expect(line);
            place = new_place.to_owned();
            base = new_base.to_owned();
        }
    }
    table
}

/// The options of each command, as its help names them.
fn list_options() -> BTreeMap<String, BTreeSet<String>> {
    let manual = text(&hypernode(&["man"])).replace("\\-", "-");
    let mut commands = BTreeMap::new();
    for heading in manual.lines().filter_map(|line| line.strip_prefix(".SS \"hypernode ")) {
        let command = heading.trim_end_matches('"');
        let help = text(&hypernode(&Vec::from_iter(command.split(' ').chain(["--help"]))));
        let words = help.lines().next().unwrap().split([' ', '[', ']']);
        let options = words.filter(|word| word.len() > 2 && word.starts_with("--"));
        let own = options.filter(|option| !GLOBAL_OPTIONS.contains(option));
        commands.insert(command.to_owned(), own.map(str::to_owned).collect());
    }
    commands
}

fn begins_with_words(line: &str, words: &str) -> bool {
    format!("{line} ").starts_with(&format!("{words} "))
}

impl Row {
    fn option(&self) -> &str {
        self.added.split(' ').next().unwrap()
    }
}

impl Places {
    fn launch() -> Places {
        let mut friends = Mesh::story(4, BY_MEMBERS);
        friends.pass(4);
        friends.close(DORA);

        let lines = format!("readers = [\"{}@127.1.0.1\"]\n[rules]\n", key(ANNA).public());
        let mut coin = Coin::launch_with([Some(MAIN); 6], &lines);
        coin.pass_until("the first registry", |mesh| mesh.status(ANNA).name.is_none());
        coin.pass_seals(4);
        coin.pass_sealed_round();
        let round = (coin.mesh.status(ANNA).seal.round.0 - 1).to_string();
        let words = ["rewards", "--from", &round, "--to", &round, "--amount", "5", "--payout", "p"];
        let payout = coin.mesh.ask(ANNA, &words)["file"].as_str().unwrap().replace(".csv", ".json");

        let variables = vec![
            ("$FRIENDS", friends.dir(ANNA).join("network.toml").display().to_string()),
            ("$COIN", coin.mesh.dir(ANNA).join("network.toml").display().to_string()),
            ("$LEDGER", coin.mesh.folder.path().join(MAIN).display().to_string()),
            ("$PAYOUT", payout),
            ("$ROUND", round),
            ("$NOW", (coin.mesh.now().wall.0 / 1000).to_string()),
            ("$KEY", key(FAY).public().to_string()),
            ("$MEMBER", coin.mesh.address(BEN).to_string()),
            ("$STRANGER", coin.mesh.address(FAY).to_string()),
            ("$OWNER", owner(BEN)),
            ("$ID", "7".repeat(64)),
        ];
        Places { friends, coin, variables }
    }

    fn expand(&self, text: &str) -> String {
        let variables = self.variables.iter();
        variables.fold(text.to_owned(), |text, (name, value)| text.replace(name, value))
    }

    /// Runs commands that are separated by `;`, and returns the outcome of the last.
    fn run(&mut self, place: &str, commands: &str) -> Outcome {
        let folder = tempfile::tempdir().unwrap();
        let mut last: Option<Output> = None;
        for command in self.expand(commands).split("; ") {
            let words = Vec::from_iter(command.split(' '));
            last = Some(match place {
                "folder" => program().current_dir(&folder).args(&words).output().unwrap(),
                "friends" => self.friends.on(ANNA, &words),
                "stopped" => self.friends.run(DORA, &words),
                "coin" => self.coin.mesh.on(ANNA, &words),
                _ => panic!("there is no place {place}"),
            });
        }

        let Output { status, stdout, stderr } = last.unwrap();
        let mut bytes = [stdout, stderr].concat();
        append_files(folder.path(), &mut bytes);
        Outcome { is_success: status.success(), traces: String::from_utf8_lossy(&bytes).into() }
    }

    /// Says how a row is wrong, if it is.
    fn find_fault(&mut self, row: &Row) -> Option<String> {
        let wanted = self.expand(&row.text);
        match row.verdict.as_str() {
            "see" if in_repository(&row.text).contains(row.option()) => return None,
            "see" => return Some("that file does not use the option".to_owned()),
            "untested" => return None,
            "shows" | "refused" => {}
            other => panic!("there is no verdict {other}"),
        }

        let without = self.run(&row.place, &row.base);
        if without.traces.contains(&wanted) {
            return Some(format!("it is the same without the option: {:.600}", without.traces));
        }
        let with = self.run(&row.place, &format!("{} {}", row.base, row.added));
        let is_right = with.is_success == (row.verdict == "shows") && with.traces.contains(&wanted);
        (!is_right).then(|| format!("{:.600}", with.traces))
    }
}

fn append_files(folder: &Path, bytes: &mut Vec<u8>) {
    for entry in fs::read_dir(folder).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            append_files(&path, bytes);
        } else {
            bytes.extend(fs::read(path).unwrap());
        }
    }
}

#[test]
fn each_option_of_a_command_that_writes_has_a_row() {
    let (table, commands) = (read_table(), list_options());
    assert!(commands["rewards"].contains("--withdraw"), "{commands:?}");

    let mut covered = BTreeSet::new();
    for row in &table.rows {
        let last = row.base.rsplit("; ").next().unwrap();
        // `members admit` is sorted after `members`.
        let command = commands.keys().rfind(|command| begins_with_words(last, command));
        covered.insert((command.expect(last).as_str(), row.option()));
    }

    let mut lacking = Vec::new();
    for (command, options) in &commands {
        if table.exempt.iter().any(|exempt| begins_with_words(command, exempt)) {
            continue;
        }
        let uncovered = options.iter().filter(|option| !covered.contains(&(command, option)));
        lacking.extend(uncovered.map(|option| format!("{command} {option}")));
    }
    assert!(lacking.is_empty(), "tests/rust/options.txt has no row for {lacking:#?}");
}

#[test]
fn each_option_changes_the_result_or_is_refused() {
    let mut places = Places::launch();
    let mut faults = Vec::new();
    for row in read_table().rows {
        if let Some(fault) = places.find_fault(&row) {
            let Row { place, base, added, verdict, text } = row;
            faults.push(format!("{place}: {base} {added} => {verdict} {text}\n{fault}"));
        }
    }
    assert!(faults.is_empty(), "{}", faults.join("\n\n"));
}
