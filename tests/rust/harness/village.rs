//! A network of founders whose nodes a test stops and starts as it likes.

use std::collections::BTreeMap;
use std::fs;
use std::io::Write;
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::process::{Child, Command, Output};

use hypernode_core::types::network::Profile;
use rustix::process::Signal;
use serde_json::Value;

use super::folder::{Folder, open_log};
use super::mesh::{Mesh, NAMES};
use super::process::{free_endpoint, hypernode, json, program, text, wait_for};

pub struct RunningFriends {
    pub folder: Folder,
    processes: BTreeMap<String, Child>,
}

impl RunningFriends {
    /// Makes the files of these founders, each with a network file of its own. Rounds take three
    /// seconds.
    pub fn new(names: &[&str]) -> RunningFriends {
        let village = RunningFriends { folder: Folder::new(), processes: BTreeMap::new() };
        let now = std::time::UNIX_EPOCH.elapsed().unwrap().as_secs();
        let mut network = format!(
            "name = \"lab\"\norigin = {now}\nslot_seconds = 1\nslots = 2\nseal_slots = 1\nsource = \"members\"\n[constants]\nclock = \"local\"\n"
        );
        for name in names {
            fs::create_dir(village.path(name)).unwrap();
            let key = village.path(&format!("{name}/key.pem"));
            let key = &json(&hypernode(&["key", "new", "--json", &key]))["public_key"];
            let endpoint = free_endpoint();
            network += &format!(
                "[[founders]]\nname = \"{name}\"\npublic_key = {key}\nendpoint = \"{endpoint}\"\n"
            );
        }
        for name in names {
            let file = village.path(&format!("{name}/network.toml"));
            fs::write(&file, &network).unwrap();
            text(&hypernode(&["init", "--network", &file, "--dir", &village.path(name)]));
        }
        village
    }

    /// Creates and starts these founders, and waits until they are healthy.
    pub fn running(names: &[&str]) -> RunningFriends {
        let mut village = RunningFriends::new(names);
        names.iter().for_each(|name| village.start(name));
        names.iter().for_each(|name| village.wait_until_healthy(name));
        village
    }

    /// Starts founders that have already gone over to the rules of a profile, in virtual time.
    fn upgraded(names: &[&str], profile: Profile) -> RunningFriends {
        const ROUNDS: u64 = 20;
        assert!(NAMES.starts_with(names), "a mesh has these names: {NAMES:?}");
        let mut mesh = Mesh::with_profile(names.len(), 1, 2, ROUNDS, Some(profile));
        mesh.pass(ROUNDS);
        let mut village = RunningFriends { folder: mesh.into_folder(), processes: BTreeMap::new() };
        names.iter().for_each(|name| village.start(name));
        names.iter().for_each(|name| village.wait_until_healthy(name));
        village
    }

    /// Starts a network for friends. Its next beat is half an hour away.
    pub fn of_friends(names: &[&str]) -> RunningFriends {
        RunningFriends::upgraded(names, Profile::Friends)
    }

    /// Starts anna's node alone, after the switch, so that it writes through its journal.
    pub fn with_journal() -> RunningFriends {
        let village = RunningFriends::upgraded(&["anna"], Profile::Programs);
        text(&village.on("anna", &["write", "--wait", "first"]));
        assert!(Path::new(&village.path("anna/data/chain/journal")).exists());
        village
    }

    /// Waits until a node has seen a whole round without a block, and returns its number.
    pub fn wait_for_idle_round(&self, name: &str) -> String {
        let first = self.ask(name, &["status"])["round"].as_u64().unwrap();
        wait_for("a round without a block", || {
            let status = self.ask(name, &["status"]);
            let (round, tip) = (status["round"].as_u64()?, status["tip"]["round"].as_u64()?);
            (round > tip.max(first) + 1 && status["health"] == "healthy")
                .then(|| (round - 1).to_string())
        })
    }

    pub fn path(&self, name: &str) -> String {
        self.folder.path().join(name).display().to_string()
    }

    /// Adds a line to the configuration of a node.
    pub fn configure(&self, name: &str, line: &str) {
        let file = self.path(&format!("{name}/hypernode.toml"));
        fs::write(&file, fs::read_to_string(&file).unwrap() + line + "\n").unwrap();
    }

    pub fn command(&self, name: &str, words: &[&str]) -> Command {
        let mut command = program();
        command.args(["--config", &self.path(name)]).args(words).current_dir(self.folder.path());
        command
    }

    pub fn on(&self, name: &str, words: &[&str]) -> Output {
        self.command(name, words).output().unwrap()
    }

    pub fn ask(&self, name: &str, words: &[&str]) -> Value {
        json(&self.on(name, &[&["--json"], words].concat()))
    }

    /// The answer of a node's API to a request such as `GET /v1/status`, as the page would get it.
    pub fn request(&self, name: &str, line: &str, body: &str) -> Value {
        let mut stream = UnixStream::connect(self.path(&format!("{name}/api.sock"))).unwrap();
        write!(stream, "{line} HTTP/1.0\r\nContent-Length: {}\r\n\r\n{body}", body.len()).unwrap();
        let answer = std::io::read_to_string(stream).unwrap();
        serde_json::from_str(answer.split_once("\r\n\r\n").unwrap().1).unwrap()
    }

    /// Runs a command until the village ends. What it says goes into the file `LABEL.log`.
    pub fn spawn(&mut self, label: &str, name: &str, words: &[&str]) {
        self.spawn_command(label, &mut self.command(name, words));
    }

    fn spawn_command(&mut self, label: &str, command: &mut Command) {
        let log = open_log(self.path(&format!("{label}.log")).as_ref());
        let process = command.stdout(log.try_clone().unwrap()).stderr(log).spawn();
        assert!(self.processes.insert(label.to_owned(), process.unwrap()).is_none());
    }

    pub fn start(&mut self, name: &str) {
        self.spawn(name, name, &["run"]);
    }

    /// Starts a node that aborts at this crash point, counted from when the file `armed` exists.
    #[cfg(debug_assertions)]
    pub fn start_to_crash_at(&mut self, name: &str, point: u64, armed: &str) {
        let mut command = self.command(name, &["run"]);
        command.env(hypernode_node::host::crash::VARIABLE, point.to_string());
        self.spawn_command(name, command.env("HYPERNODE_CRASH_AFTER", armed));
    }

    /// Whether a node has reached its crash point. It can then be started again.
    #[cfg(debug_assertions)]
    pub fn has_aborted(&mut self, name: &str) -> bool {
        use std::os::unix::process::ExitStatusExt;
        let end = self.processes.get_mut(name).unwrap().try_wait().unwrap();
        let Some(end) = end else { return false };
        assert_eq!(end.signal(), Some(Signal::ABORT.as_raw()), "{end}");
        self.processes.remove(name).is_some()
    }

    /// Stops a process with SIGTERM, and waits for it.
    pub fn stop(&mut self, label: &str) {
        let mut process = self.processes.remove(label).unwrap();
        rustix::process::kill_process(rustix::process::Pid::from_child(&process), Signal::TERM)
            .unwrap();
        process.wait().unwrap();
    }

    pub fn kill(&mut self, label: &str) {
        let mut process = self.processes.remove(label).unwrap();
        process.kill().unwrap();
        process.wait().unwrap();
    }

    /// Waits until a file holds these words, and returns its text.
    pub fn wait_for_words(&self, file: &str, words: &str) -> String {
        let read = || fs::read_to_string(self.path(file)).ok();
        wait_for(&format!("{words:?} in {file}"), || read().filter(|text| text.contains(words)))
    }

    pub fn wait_until_healthy(&self, name: &str) {
        wait_for("health", || (self.ask(name, &["status"])["health"] == "healthy").then_some(()));
    }

    /// Waits until a node gives this reason for its health, and returns that.
    pub fn wait_for_reason(&self, name: &str, code: &str) -> Value {
        wait_for(code, || {
            let status = self.ask(name, &["status"]);
            status["reasons"].as_array()?.iter().find(|it| it["code"] == code).cloned()
        })
    }
}

impl Drop for RunningFriends {
    fn drop(&mut self) {
        for process in self.processes.values_mut() {
            let _ = process.kill();
            let _ = process.wait();
        }
    }
}
