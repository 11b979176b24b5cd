//! What the core must not touch.

use super::source::{Source, has_word};

/// What the core must not touch, and why (contract 5). Crates for IO, logs or tasks need no word
/// here: the core does not depend on them.
const CORE_WORDS: [(&str, &str); 20] = [
    ("HashMap", "its order differs from run to run"),
    ("HashSet", "its order differs from run to run"),
    ("Instant", "time comes in with every event"),
    ("SystemTime", "time comes in with every event"),
    ("Duration", "milliseconds as integers: one unit, exact in records and on the wire"),
    ("f32", "floats differ between machines"),
    ("f64", "floats differ between machines"),
    ("std::fs", "the shell does IO"),
    ("std::io", "the shell does IO"),
    ("std::env", "parameters come in with Setup"),
    ("std::process", "a node does not end the process"),
    ("std::thread", "one thread"),
    ("std::sync", "one thread, no global state"),
    ("thread_local", "no global state"),
    ("static", "no global state"),
    ("async", "events come in one by one"),
    ("await", "events come in one by one"),
    ("TcpStream", "the shell does IO"),
    ("TcpListener", "the shell does IO"),
    ("UdpSocket", "the shell does IO"),
];

/// Rewards and polls are computed alike by all nodes, too.
const WITHOUT_IO: [&str; 3] = ["crates/core/src/", "crates/notices/src/", "crates/rewards/src/"];

pub fn core_words(files: &[Source]) -> Vec<String> {
    let mut complaints = Vec::new();
    for file in files.iter().filter(|file| WITHOUT_IO.iter().any(|it| file.path.starts_with(it))) {
        for (number, line) in (1..).zip(file.code.lines()) {
            for (word, why) in CORE_WORDS.iter().filter(|(word, _)| has_word(line, word)) {
                let path = &file.path;
                complaints.push(format!("{path}:{number}: {word} in the core: {why}"));
            }
        }
    }
    complaints
}
