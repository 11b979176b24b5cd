//! Runs a command, and checks the form that every result and every error must have.

use std::process::{Command, Output, Stdio};

use serde_json::Value;

/// A command that runs the binary with an empty environment.
pub fn command(arguments: &[&str]) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_hypernode"));
    command.args(arguments).env_clear().stdin(Stdio::null());
    command
}

pub fn run(arguments: &[&str]) -> Output {
    command(arguments).output().expect("the binary starts")
}

pub fn stdout(output: &Output) -> String {
    String::from_utf8(output.stdout.clone()).expect("output is text")
}

pub fn stderr(output: &Output) -> String {
    String::from_utf8(output.stderr.clone()).expect("messages are text")
}

/// Runs a command that must succeed, and returns its output.
pub fn good(arguments: &[&str]) -> String {
    let output = run(arguments);
    assert_eq!(output.status.code(), Some(0), "{arguments:?}: {}", stderr(&output));
    stdout(&output)
}

/// The one line on standard error of a command that ends with `code`; standard output stays empty.
pub fn bad(code: i32, arguments: &[&str]) -> String {
    let output = run(arguments);
    assert_eq!(output.status.code(), Some(code), "{arguments:?}: {}", stderr(&output));
    assert_eq!(stdout(&output), "", "{arguments:?}");
    let text = stderr(&output);
    assert_eq!(text.lines().count(), 1, "{arguments:?}: {text}");
    // The message must say what is wrong, and what to do about it.
    assert!(text.contains("; "), "{arguments:?}: {text}");
    text
}

/// The JSON error of a command that ends with `code`; standard error stays empty.
pub fn bad_json(code: i32, arguments: &[&str]) -> Value {
    let output = run(arguments);
    assert_eq!(output.status.code(), Some(code), "{arguments:?}: {}", stderr(&output));
    assert_eq!(stderr(&output), "", "{arguments:?}");
    let value: Value = serde_json::from_slice(&output.stdout).expect("one JSON object");
    let error = value["error"].as_object().expect("an error");
    let keys: Vec<&str> = error.keys().map(String::as_str).collect();
    assert_eq!(keys, ["action", "code", "message"]);
    assert!(error["action"].is_string(), "{arguments:?}: {error:?}");
    value["error"].clone()
}

pub fn json(text: &str) -> Value {
    assert_eq!(text.lines().count(), 1, "one object on one line: {text}");
    serde_json::from_str(text).expect("JSON")
}
