//! Shows a visitor what a monitor does. The devnet runs a small HTTP service that fails now and
//! then, and has its first node watch it.

use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::ops::Range;
use std::path::Path;
use std::thread;
use std::time::{Duration, Instant};

use hypernode_core::types::text::plain;
use hypernode_monitors::definition::PROBE_EVERY_SECONDS;
use hypernode_monitors::document::MonitorDocument;
use serde_json::json;
use smol::channel::{Receiver, Sender};

use super::files::DevnetNode;
use crate::shell::http::client;

/// The name of the monitor.
pub(super) const SAMPLE_MONITOR_NAME: &str = "flaky";
/// The service fails once in this many seconds.
const CYCLE_SECONDS: u64 = 300;
/// The seconds of each cycle in which the service fails. They come early, for a visitor who does
/// not stay long, and span the two probes after which a single home calls a target down.
const FAILING_SECONDS: Range<u64> = 15..80;
/// The most that the service reads of a request.
const REQUEST_BYTES_MAX: u64 = 16 * 1024;
/// The service answers one client at a time, so a silent one may hold it only this long.
const READ_TIMEOUT: Duration = Duration::from_secs(1);
/// The time between two requests for the monitor's state.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Starts the service, which runs until the process ends, and has `node` monitor it. The channel
/// gives the monitor's state in words, once a second.
#[allow(clippy::disallowed_methods, reason = "both threads block, and must not stop the display")]
pub(super) fn start(node: &DevnetNode) -> io::Result<Receiver<String>> {
    let endpoint = node.sample_service();
    let listener = TcpListener::bind((endpoint.ip, endpoint.port))?;
    let started = Instant::now();
    thread::Builder::new().name("sample service".to_owned()).spawn(move || {
        for stream in listener.incoming().flatten() {
            // A client that has gone away needs no answer.
            let _ = answer(&stream, started.elapsed());
        }
    })?;
    let (sender, receiver) = smol::channel::bounded(1);
    let (socket, target) = (node.socket(), format!("http://{endpoint}/"));
    let polling = thread::Builder::new().name("sample monitor".to_owned());
    polling.spawn(move || add_and_poll(&socket, &target, &sender))?;
    Ok(receiver)
}

fn answer(mut stream: &TcpStream, uptime: Duration) -> io::Result<()> {
    stream.set_read_timeout(Some(READ_TIMEOUT))?;
    // Closing with unread bytes makes a reset, which would overtake the answer.
    for line in BufReader::new(stream.take(REQUEST_BYTES_MAX)).lines() {
        if line?.is_empty() {
            break;
        }
    }
    let (status, text) = match FAILING_SECONDS.contains(&(uptime.as_secs() % CYCLE_SECONDS)) {
        true => ("503 Service Unavailable", "The devnet's service fails for a minute.\n"),
        false => ("200 OK", "The devnet's service works. It fails every five minutes.\n"),
    };
    let head = format!("HTTP/1.1 {status}\r\nContent-Type: text/plain\r\nConnection: close");
    stream.write_all(format!("{head}\r\nContent-Length: {}\r\n\r\n{text}", text.len()).as_bytes())
}

/// Adds the monitor as soon as the node takes it, and reports its state until nobody receives that.
#[allow(clippy::disallowed_methods, reason = "it is a thread of its own")]
fn add_and_poll(socket: &Path, target: &str, sender: &Sender<String>) {
    let mut is_added = false;
    loop {
        is_added = is_added || add_monitor(socket, target);
        let state = if is_added { describe_state(socket) } else { "not added yet".to_owned() };
        if sender.send_blocking(state).is_err() {
            return;
        }
        thread::sleep(POLL_INTERVAL);
    }
}

/// Returns whether the monitor exists now. A kept devnet has it already, at the same address, and
/// keeps what its user has changed.
fn add_monitor(socket: &Path, target: &str) -> bool {
    let request = json!({
        "action": "add",
        "name": SAMPLE_MONITOR_NAME,
        "target": target,
        "every_seconds": PROBE_EVERY_SECONDS.start(),
        "home": true,
        "public": true,
    });
    let answer = client::post(socket, "/v1/monitors", None, request.to_string().as_bytes());
    answer.is_ok_and(|answer| matches!(answer.status, 200 | 409))
}

fn describe_state(socket: &Path) -> String {
    let answer = client::get(socket, &format!("/v1/monitors/{SAMPLE_MONITOR_NAME}")).ok();
    if answer.as_ref().is_some_and(|it| it.status == 404) {
        return "removed".to_owned();
    }
    match answer.and_then(|it| serde_json::from_slice(&it.body).ok()) {
        Some(MonitorDocument { summary, reason: Some(reason), .. }) => {
            format!("{}: {}", summary.state.name(), plain(&reason))
        }
        Some(monitor) => monitor.summary.state.name().to_owned(),
        None => "unknown: its node does not answer".to_owned(),
    }
}
