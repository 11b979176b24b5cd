//! What an operator and a service manager ask of a running node: SIGHUP, SIGUSR1, SIGTERM, and what
//! it tells systemd.

use std::io::ErrorKind;
use std::os::unix::net::UnixDatagram;
use std::time::Duration;

use hypernode_node::disk::lmdb::Store;
use rustix::process::Signal;

use crate::harness::folder::Folder;
use crate::harness::process::wait_for;
use crate::harness::test_node::{TestNode, founders};

/// Counts the lines of a node's log that contain `words`.
fn count_in_log(node: &TestNode, words: &str) -> usize {
    node.log().lines().filter(|line| line.contains(words)).count()
}

/// Sends a signal, and waits for one more line with these words.
fn signal_and_wait(node: &mut TestNode, signal: Signal, words: &str) {
    let before = count_in_log(node, words);
    node.signal(signal);
    wait_for(words, || {
        assert_eq!(node.has_ended(), None, "{words}");
        (count_in_log(node, words) > before).then_some(())
    });
}

#[test]
fn sighup_applies_valid_configuration_and_ignores_a_bad_one() {
    let dir = Folder::new();
    let (sample, [mut node]) = founders(dir.path());
    node.start();
    node.wait("a block of its own", |status| status.duties.forged > 0);
    let refused = "not reloaded, the node goes on as it was: ";
    let anew = "goes on with the new network file";

    node.edit("hypernode.toml", "log = ", "lgo = ");
    signal_and_wait(&mut node, Signal::HUP, &format!("{refused}hypernode: "));
    assert_eq!(count_in_log(&node, "unknown key \"lgo\""), 1, "{}", node.log());
    node.edit("hypernode.toml", "lgo = ", "log = ");
    node.edit("network.toml", "messages_max = 1000", "messages_max = 999");
    signal_and_wait(&mut node, Signal::HUP, "it is another network; stop the node");
    node.edit("network.toml", "messages_max = 999", "messages_max = 1000");
    node.edit("network.toml", "name = \"sample\"", "name = \"other\"");
    signal_and_wait(&mut node, Signal::HUP, "it is another network; stop the node");
    node.edit("network.toml", "name = \"other\"", "name = \"sample\"");
    signal_and_wait(&mut node, Signal::HUP, "the network is as it was, the log is DEBUG");
    assert_eq!(count_in_log(&node, anew), 0);

    // Change a founder's endpoint, the log level, and a setting that needs a restart.
    let endpoint = sample.network.founders[0].endpoint.unwrap().to_string();
    node.edit("network.toml", &endpoint, &endpoint.replace(":", ":1"));
    node.log_at("info");
    node.edit("hypernode.toml", "map_size = \"1MiB\"", "map_size = \"2MiB\"");
    let before = node.status().unwrap();
    signal_and_wait(&mut node, Signal::HUP, anew);
    assert_eq!(count_in_log(&node, "map_size has changed: it counts from the next start"), 1);
    let height = before.tip.point.height;
    assert!(node.status().unwrap().tip.point.height >= height, "the chain stays");
    // The counter restarts when the core is reopened.
    node.wait("another block of its own", |status| status.duties.forged > 0);
    let status = node.wait("a later seal", |status| status.seal.index > before.seal.index);
    assert!(status.sign_state.proven && status.refused_signature == 0 && status.halt.is_none());
}

#[test]
fn service_manager_is_told_each_step_and_sigusr1_logs_the_status() {
    let dir = Folder::new();
    let (sample, [mut node]) = founders(dir.path());
    let path = dir.path().join("notify");
    let socket = UnixDatagram::bind(&path).unwrap();
    socket.set_read_timeout(Some(Duration::from_secs(60))).unwrap();
    let watchdog = [("NOTIFY_SOCKET", path.to_str().unwrap()), ("WATCHDOG_USEC", "4000000")];
    node.start_watched(&watchdog);
    let mut heard = Vec::new();
    let mut hear = |wanted: &str| {
        let mut bytes = [0; 512];
        // The node notifies the watchdog every second, so this number of lines bounds the wait.
        for _ in 0..200 {
            if heard.iter().any(|line: &String| line.contains(wanted)) {
                return std::mem::take(&mut heard);
            }
            let length = match socket.recv(&mut bytes) {
                Ok(length) => length,
                // A child of another test has ended.
                Err(error) if error.kind() == ErrorKind::Interrupted => continue,
                Err(error) => panic!("no {wanted}: {error}: {heard:?}"),
            };
            heard.push(String::from_utf8_lossy(&bytes[..length]).trim().to_owned());
        }
        panic!("no {wanted}: {heard:?}");
    };
    let begun = hear("READY=1");
    for step in ["STATUS=opening the database", "EXTEND_TIMEOUT_USEC=300000000", "STATUS=reading"] {
        assert!(begun.iter().any(|line| line.contains(step)), "{step}: {begun:?}");
    }
    // The main loop itself notifies the watchdog, so it has run between two notifications.
    hear("WATCHDOG=1");
    hear("WATCHDOG=1");
    hear("STATUS=healthy, height ");
    node.signal(Signal::HUP);
    let reloaded = hear("RELOADING=1");
    assert!(!reloaded.iter().any(|line| line.contains("STOPPING")));
    hear("READY=1");

    signal_and_wait(&mut node, Signal::USR1, " forged, ");
    for words in ["status: height ", "status: round ", "sealed up to height", "clock trusted"] {
        assert!(count_in_log(&node, words) > 0, "{words}: {}", node.log());
    }
    node.stop();
    hear("STOPPING=1");
    assert_eq!(count_in_log(&node, "stopping: SIGTERM"), 1);
    let store = Store::open(&node.data_dir(), sample.network.id(), 1 << 20).unwrap();
    assert!(!node.data_dir().with_file_name("api.sock").exists());
    assert!(store.was_clean(), "its next start need not check anything");
}
