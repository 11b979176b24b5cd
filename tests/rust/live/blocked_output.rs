//! What only watches a node must never hold it up: a reader of its log that stands still, or a
//! service manager that hangs. The same for a devnet and for `follow`.

use std::io::{PipeReader, Read, pipe};
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixDatagram;
use std::process::{Command, Stdio};

use rustix::fs::{OFlags, fcntl_setfl};
use rustix::process::Signal;

use crate::harness::devnet::Devnet;
use crate::harness::folder::Folder;
use crate::harness::process::{send, wait_for};
use crate::harness::test_node::founders;

/// A pipe that nobody reads and that is full: its reading and its writing end.
fn full_pipe() -> (PipeReader, OwnedFd) {
    let (reader, writer) = pipe().unwrap();
    fcntl_setfl(&writer, OFlags::NONBLOCK).unwrap();
    for size in [4096, 1] {
        while rustix::io::write(&writer, &vec![b'x'; size]).is_ok() {}
    }
    fcntl_setfl(&writer, OFlags::empty()).unwrap();
    (reader, writer.into())
}

#[test]
fn node_whose_log_is_not_read_goes_on_and_stops_when_asked() {
    let dir = Folder::new();
    let (_, [mut node]) = founders(dir.path());
    let (mut reader, writer) = full_pipe();
    node.start_logging_to(writer.into());
    node.wait_for_more_blocks();
    // Somebody reads again: the log says how much of it is missing.
    let mut said = String::new();
    let mut piece = vec![0; 16 * 1024];
    while !said.contains(" lines are missing here") {
        let count = reader.read(&mut piece).unwrap();
        said += &String::from_utf8_lossy(&piece[..count]);
    }
    node.signal(Signal::TERM);
    assert_eq!(node.end().code(), Some(0));
}

#[test]
fn service_manager_that_hangs_does_not_stop_a_node() {
    let dir = Folder::new();
    let (_, [mut node]) = founders(dir.path());
    let path = dir.path().join("notify");
    let _deaf = UnixDatagram::bind(&path).unwrap();
    let sender = UnixDatagram::unbound().unwrap();
    sender.set_nonblocking(true).unwrap();
    while sender.send_to(b"x", &path).is_ok() {}
    node.start_watched(&[("NOTIFY_SOCKET", path.to_str().unwrap()), ("WATCHDOG_USEC", "400000")]);
    node.wait_for_more_blocks();
    node.stop();
}

#[test]
fn deleted_api_socket_is_made_again() {
    let dir = Folder::new();
    let (_, [mut node]) = founders(dir.path());
    node.start();
    node.wait("an answer", |_| true);
    std::fs::remove_file(dir.path().join("0/api.sock")).unwrap();
    assert!(node.status().is_none());
    node.wait("an answer on a new socket", |_| true);
    node.stop();
}

#[test]
fn devnet_and_follow_whose_output_nobody_reads_end_when_asked() {
    let mut net = Devnet::start(&["--nodes", "1", "--slot", "1s", "--slots", "2"]);
    net.wait_for_height(1, 2);
    let other = net.dir.with_file_name("other").display().to_string();
    let config = net.config(1);
    for arguments in [
        &["follow", "--from", "1", "--config", &config][..],
        &["devnet", "--nodes", "1", "--slot", "1s", "--slots", "2", "--dir", &other],
    ] {
        let (_reader, writer) = full_pipe();
        let mut process = Command::new(env!("CARGO_BIN_EXE_hypernode"))
            .args(arguments)
            .stdin(Stdio::null())
            .stdout(writer)
            .stderr(Stdio::null())
            .spawn()
            .unwrap();
        // Both have something to print by then.
        let height = net.wait_for_height(1, 1)["tip"]["height"].as_u64().unwrap();
        net.wait_for_height(1, height + 4);
        send(process.id(), Signal::TERM);
        wait_for("its end", || process.try_wait().unwrap());
    }
}
