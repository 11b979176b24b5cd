//! Every command, flag and exit code of the newest release still exists, and no command needs more than it did.

use std::collections::{BTreeMap, BTreeSet};
use std::process::Command;

use crate::harness::released::{NEWEST, listed, program};

fn output(words: &[&str]) -> String {
    String::from_utf8(Command::new(program()).args(words).output().unwrap().stdout).unwrap()
}

/// A line for each command, with its options and the number of its arguments, and one for each exit code.
fn interface() -> Vec<String> {
    let manual = output(&["man"]).replace("\\-", "-");
    let commands = manual.lines().filter_map(|line| line.strip_prefix(".SS \"hypernode "));
    let mut lines: Vec<String> = commands.map(|it| usage(it.trim_end_matches('"'))).collect();
    let exits = manual.split(".SH EXIT STATUS\n").nth(1).unwrap().split(".SH").next().unwrap();
    let codes = exits.lines().filter_map(|line| line.strip_prefix("\\fB")?.strip_suffix("\\fR"));
    lines.extend(codes.filter(|it| it.parse::<u8>().is_ok()).map(|code| format!("exit {code}:")));
    lines
}

/// Such as `block: --config=? --json? argument-1`. A `?` marks what may be left out.
fn usage(command: &str) -> String {
    let words: Vec<&str> = command.split(' ').chain(["--help"]).collect();
    let help = output(&words);
    let usage = help.lines().next().unwrap().split_once(command).unwrap().1;
    let (mut parts, mut arguments) = (Vec::<String>::new(), 0);
    let mut awaits_value = false;
    // A name of a value may have spaces in it.
    for (at, piece) in usage.split(['<', '>']).enumerate() {
        if at % 2 == 1 && awaits_value {
            let flag = parts.pop().unwrap();
            parts.push(flag.strip_suffix('?').map_or(format!("{flag}="), |it| format!("{it}=?")));
        } else if at % 2 == 1 && !matches!(piece, "command" | "args") {
            arguments += 1;
            let optional = if usage.contains(&format!("[<{piece}>")) { "?" } else { "" };
            parts.push(format!("argument-{arguments}{optional}"));
        }
        awaits_value = false;
        for word in piece.split_whitespace().filter(|_| at % 2 == 0) {
            let flag = word.trim_matches(['[', ']']);
            let is_flag = flag.len() > 2 && flag.starts_with("--");
            awaits_value = is_flag && !word.ends_with(']');
            if is_flag {
                parts.push(format!("{flag}{}", if word.starts_with('[') { "?" } else { "" }));
            }
        }
    }
    format!("{command}: {}", parts.join(" ")).trim_end().to_owned()
}

fn parsed(lines: &[String]) -> BTreeMap<&str, BTreeSet<&str>> {
    let lines = lines.iter().map(|line| line.split_once(':').unwrap());
    lines.map(|(name, parts)| (name, parts.split_whitespace().collect())).collect()
}

fn assert_is_kept(released: &[String], today: &[String]) {
    assert!(released.len() > 90, "{released:?}");
    let today = parsed(today);
    for (name, old) in parsed(released) {
        assert!(today.contains_key(name), "`{name}` is gone");
        let new = &today[name];
        for part in &old {
            let is_there = new.contains(part) || new.contains(&*format!("{part}?"));
            assert!(is_there, "`{name}` no longer takes {part}");
        }
        let needed: Vec<_> = new.difference(&old).filter(|part| !part.ends_with('?')).collect();
        assert!(needed.is_empty(), "`{name}` now needs {needed:?}");
    }
}

#[test]
fn commands_flags_and_exit_codes_of_the_newest_release_exist() {
    let today = interface();
    assert_is_kept(&listed(NEWEST, "usage.txt", &today), &today);
}
