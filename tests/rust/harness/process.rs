//! Starts the program, reads its answers, and waits for it in real time.

use std::fs;
use std::io::{Read, Write};
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::process::{Child, Command, Output, Stdio};
use std::sync::atomic::{AtomicU16, Ordering};
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;

use super::folder::open_log;

/// Far longer than anything here takes, also on a busy machine.
pub const PATIENCE: Duration = Duration::from_secs(120);

/// The pause between two looks grows up to this, since most looks start a process.
const PAUSE_MAX: Duration = Duration::from_millis(200);

/// A process that is killed when it is dropped.
pub struct NodeProcess(pub Child);

impl NodeProcess {
    pub fn start(arguments: &[&str], log: &Path) -> NodeProcess {
        let mut command = program();
        command.args(arguments).stdout(open_log(log)).stderr(open_log(log));
        NodeProcess(command.spawn().expect("the binary starts"))
    }
}

impl Drop for NodeProcess {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// The program under test. Its nodes leave the router and the local network alone.
pub fn program() -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_hypernode"));
    command.env("HYPERNODE_PORT_MAPPING", "off").env("HYPERNODE_LOCAL_DISCOVERY", "off");
    command.stdin(Stdio::null());
    command
}

pub fn hypernode(arguments: &[&str]) -> Output {
    program().args(arguments).output().expect("the binary starts")
}

/// A place to listen that no other test has, also if the tests run twice at once.
pub fn free_endpoint() -> String {
    static PORT: AtomicU16 = AtomicU16::new(7_100);
    let [_, high, middle, low] = std::process::id().to_be_bytes();
    format!("127.{}.{middle}.{low}:{}", 50 + high % 50, PORT.fetch_add(1, Ordering::Relaxed))
}

pub fn json(output: &Output) -> Value {
    let error = String::from_utf8_lossy(&output.stderr);
    serde_json::from_slice(&output.stdout).unwrap_or_else(|_| panic!("no JSON: {error}"))
}

#[track_caller]
pub fn text(output: &Output) -> String {
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout.clone()).expect("output is text")
}

/// The code of the JSON error, and the exit code, of a command that has failed.
pub fn failure(output: &Output) -> (String, i32) {
    let error = &json(output)["error"];
    for field in ["message", "action"] {
        assert!(error[field].as_str().is_some_and(|it| !it.is_empty()), "{output:?}");
    }
    (error["code"].as_str().unwrap().to_owned(), output.status.code().unwrap())
}

/// Sends a signal to a process that runs.
pub fn send(process: u32, signal: Signal) {
    let pid = i32::try_from(process).ok().and_then(Pid::from_raw).expect("a process");
    kill_process(pid, signal).expect("it runs");
}

/// Polls `look` until it returns a value. Panics after `PATIENCE`.
#[track_caller]
pub fn wait_for<T>(what: &str, mut look: impl FnMut() -> Option<T>) -> T {
    let start = Instant::now();
    while start.elapsed() < PATIENCE {
        if let Some(found) = look() {
            return found;
        }
        std::thread::sleep((start.elapsed() / 4).clamp(Duration::from_millis(10), PAUSE_MAX));
    }
    panic!("{what}: not within {PATIENCE:?}");
}

/// All processes that run and their command lines.
pub fn processes() -> Vec<(u32, String)> {
    let entries = fs::read_dir("/proc").expect("there is a /proc").flatten();
    let pids = entries.filter_map(|entry| entry.file_name().to_str()?.parse::<u32>().ok());
    let line = |pid: u32| {
        // A zombie has no command line.
        let bytes =
            fs::read(format!("/proc/{pid}/cmdline")).ok().filter(|line| !line.is_empty())?;
        Some((pid, String::from_utf8_lossy(&bytes).replace('\0', " ")))
    };
    pids.filter_map(line).collect()
}

/// Posts a record with an idempotency key. Returns the status code and the answer.
pub fn post(socket: &Path, key: &str, body: &str) -> (u16, Value) {
    let mut stream = UnixStream::connect(socket).expect("the node listens");
    let length = body.len();
    write!(
        stream,
        "POST /v1/records HTTP/1.1\r\nHost: x\r\nIdempotency-Key: {key}\r\nContent-Length: {length}\r\n\r\n{body}"
    )
    .expect("it reads");
    let mut answer = String::new();
    stream.read_to_string(&mut answer).expect("it answers in text");
    let status = answer.get(9..12).and_then(|code| code.parse().ok()).expect("a status");
    let (_, json) = answer.split_once("\r\n\r\n").expect("a body");
    (status, serde_json::from_str(json).expect("JSON"))
}
