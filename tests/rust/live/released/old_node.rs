//! Today's program in a copy of the files that a release has written.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Child, Command};

use hypernode_core::node::{Node, Setup};
use hypernode_core::types::clock::{Monotonic, Now, Timestamp};
use hypernode_core::types::network::Network;
use hypernode_node::disk::key_file;
use hypernode_node::disk::lmdb::Store;
use hypernode_node::http::client;
use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;

use crate::harness::folder::Folder;
use crate::harness::process::{free_endpoint, wait_for};
use crate::harness::released::{command_in, copy_of, json_in};

/// The processes end with this value.
pub struct OldNode {
    /// The copy. The node's own directory is `node` in it.
    pub dir: PathBuf,
    running: Vec<Child>,
    _folder: Folder,
}

/// Today's core on the database of a release, shortly after the recording.
pub struct OldCore {
    pub node: Node,
    pub store: Store,
    pub now: Now,
}

/// The JSON of a route, if the node answers it with 200.
pub fn get(socket: &Path, path: &str) -> Option<Value> {
    let answer = client::get(socket, path).ok().filter(|answer| answer.status == 200)?;
    Some(serde_json::from_slice(&answer.body).unwrap())
}

impl OldNode {
    pub fn of(release: &str) -> OldNode {
        let folder = copy_of(release, &["node"]);
        OldNode { dir: folder.path().canonicalize().unwrap(), running: Vec::new(), _folder: folder }
    }

    pub fn socket(&self) -> PathBuf {
        self.dir.join("node/api.sock")
    }

    pub fn command(&self) -> Command {
        command_in(&self.dir)
    }

    /// The JSON of a command that has to succeed.
    pub fn json(&self, line: &str) -> Value {
        json_in(&self.dir, line)
    }

    /// The text of a file in the copy.
    pub fn read(&self, name: &str) -> String {
        fs::read_to_string(self.dir.join(name)).unwrap()
    }

    /// Opens the core ten minutes after the network has begun, which is after each recording. A
    /// running node would have forgotten what ends with time.
    pub fn open_core(&self) -> OldCore {
        let network = Network::parse(&self.read("network.toml")).unwrap();
        let store = Store::open(&self.dir.join("node/data"), network.id(), 64 << 20).unwrap();
        let now = Now {
            wall: network.clock.origin.plus(600_000),
            mono: Monotonic(0),
            synchronised: true,
        };
        let setup = Setup {
            listen: network.founders[0].endpoint.unwrap(),
            network: network.into(),
            key: key_file::read_key(&self.dir.join("node/key.pem")).unwrap(),
            seed: Default::default(),
            built: Timestamp(0),
            signed: Default::default(),
            seen: Default::default(),
            verifier: Default::default(),
            limits: Default::default(),
            public: None,
            entry_points: Vec::new(),
            contact: None,
            is_metered: false,
        };
        let node = Node::open(setup, now, &store.reader()).unwrap();
        OldCore { node, store, now }
    }

    /// Runs a command in the background, with these variables in its environment. It logs to the file `log`.
    pub fn spawn(&mut self, line: &str, environment: &[(&str, &str)]) {
        let log = File::options().create(true).append(true).open(self.dir.join("log")).unwrap();
        let mut command = self.command();
        command.args(line.split(' ')).envs(environment.iter().copied()).stderr(log);
        self.running.push(command.spawn().unwrap());
    }

    pub fn start(&mut self) {
        self.start_with(&[]);
    }

    /// Returns when the node answers, and has read its store, monitors and ledger if it has them.
    pub fn start_with(&mut self, environment: &[(&str, &str)]) {
        let listen = free_endpoint();
        let own = [("HYPERNODE_LISTEN", &listen[..]), ("HYPERNODE_LIVES_WITH", "")];
        self.spawn("run --config node", &[&own, environment].concat());
        let has_store = self.dir.join("node/data/programs/kv1-default").exists();
        wait_for("an answer", || {
            let ended = self.running.last_mut().unwrap().try_wait().unwrap();
            assert_eq!(ended, None, "the node does not run on the released files");
            let spaces = client::get(&self.socket(), "/v1/spaces").ok()?;
            let spaces: Value = serde_json::from_slice(&spaces.body).unwrap();
            (!has_store || spaces["spaces"][0]["phase"] == "running").then_some(())
        });
        if self.dir.join("node/data/monitors").exists() {
            wait_for("the monitors", || get(&self.socket(), "/v1/monitors/closed"));
        }
        if self.read("node/hypernode.toml").contains("\nledger = ") {
            wait_for("the ledger", || get(&self.socket(), "/v1/ledger"));
        }
    }

    /// Stops the process that was started last, and lets it save its files.
    pub fn stop(&mut self) {
        let child = self.running.last_mut().unwrap();
        kill_process(Pid::from_child(child), Signal::TERM).unwrap();
        assert!(wait_for("the end of the node", || child.try_wait().unwrap()).success());
    }
}

impl Drop for OldNode {
    fn drop(&mut self) {
        for child in &mut self.running {
            let _ = child.kill();
            let _ = child.wait();
        }
    }
}
