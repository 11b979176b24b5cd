//! A node of a small network: its directory, and its process while it runs.

#![cfg(debug_assertions)]

use std::fs::{self, File};
use std::io::Write;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Output, Stdio};

use hypernode_core::contract::status::{Duty, Status};
use hypernode_core::types::clock::{Round, Slot};
use hypernode_core::types::key::SecretKey;
use hypernode_core::types::network::Network;
use hypernode_core::types::sign::BlockRecord;
use hypernode_core::types::tx::Tx;
use hypernode_core::types::{codec, hex};
use hypernode_node::api_types::{PeersDocument, RecentBlock, RecentDocument};
use hypernode_node::disk::sign_state_file::SignStateFile;
use hypernode_node::host::crash;
use hypernode_node::http::client;
use rustix::process::Signal;

use super::folder::{copy, open_log};
use super::process::{free_endpoint, send, wait_for};
use super::sample::Sample;

/// A node, running or not.
pub struct TestNode {
    dir: PathBuf,
    process: Option<Child>,
}

impl TestNode {
    /// Makes the directory of a founder. It does not run yet.
    pub fn new(dir: PathBuf, network: &Network, key: &SecretKey) -> TestNode {
        let public = key.public();
        let founder = network.founders.iter().find(|founder| founder.public_key == public);
        let listen = founder.unwrap().endpoint.unwrap();
        fs::create_dir_all(&dir).unwrap();
        let mut key_file = File::options();
        let key_file = key_file.create_new(true).write(true).mode(0o600).open(dir.join("key.pem"));
        key_file.unwrap().write_all(key.to_pem().as_bytes()).unwrap();
        fs::write(dir.join("network.toml"), network.to_toml()).unwrap();
        let config = format!(
            "network = \"network.toml\"\nkey = \"key.pem\"\nlisten = \"{listen}\"\ndata_dir = \"data\"\n\
             sign_dir = \"sign\"\napi_socket = \"api.sock\"\nmemory = \"1GB\"\nmap_size = \"1MiB\"\nlog = \"debug\"\n"
        );
        fs::write(dir.join("hypernode.toml"), config).unwrap();
        // As `init` does for a key that it makes.
        SignStateFile::begin(&dir.join("sign"), network.id(), public).unwrap();
        TestNode { dir, process: None }
    }

    /// The directory of the database.
    pub fn data_dir(&self) -> PathBuf {
        self.dir.join("data")
    }

    /// The path of the node's sign state.
    pub fn sign_state(&self) -> PathBuf {
        self.dir.join("sign/sign-state")
    }

    /// Creates a node with copies of this one's key, network and sign state, which listens at
    /// `listen`.
    pub fn copied_to(&self, dir: PathBuf, listen: &str) -> TestNode {
        fs::create_dir_all(&dir).unwrap();
        copy(&self.dir.join("sign"), &dir.join("sign"));
        for name in ["key.pem", "network.toml"] {
            fs::copy(self.dir.join(name), dir.join(name)).unwrap();
        }
        let config = fs::read_to_string(self.dir.join("hypernode.toml")).unwrap();
        let lines = config.lines().map(|line| match line.starts_with("listen") {
            true => format!("listen = \"{listen}\"\n"),
            false => format!("{line}\n"),
        });
        fs::write(dir.join("hypernode.toml"), lines.collect::<String>()).unwrap();
        TestNode { dir, process: None }
    }

    /// Sets the log level in the node's configuration.
    pub fn log_at(&self, level: &str) {
        self.edit("hypernode.toml", "log = \"debug\"", &format!("log = \"{level}\""));
    }

    /// Replaces `before` with `after` in one of the node's files.
    pub fn edit(&self, file: &str, before: &str, after: &str) {
        let path = self.dir.join(file);
        let text = fs::read_to_string(&path).unwrap();
        assert!(text.contains(before), "{before:?} is not in {file}");
        fs::write(path, text.replace(before, after)).unwrap();
    }

    /// The node's process id.
    pub fn process(&self) -> u32 {
        self.process.as_ref().unwrap().id()
    }

    /// Whether its process has ended, and how.
    pub fn has_ended(&mut self) -> Option<ExitStatus> {
        self.process.as_mut().and_then(|process| process.try_wait().unwrap())
    }

    /// Starts the process.
    pub fn start(&mut self) {
        self.start_with(&[]);
    }

    /// Starts a process that dies at crash point number `point` of [`crash`], counted from when the
    /// file `after` exists.
    pub fn start_to_crash_at(&mut self, point: u64, after: &Path) {
        let after = after.to_str().expect("a temporary directory has a plain name");
        self.start_with(&[(crash::VARIABLE, &point.to_string()), ("HYPERNODE_CRASH_AFTER", after)]);
    }

    /// Starts the process with more in its environment.
    pub fn start_with(&mut self, environment: &[(&str, &str)]) {
        self.spawn(Command::new(env!("CARGO_BIN_EXE_hypernode")), environment);
    }

    /// Starts the process with `WATCHDOG_PID` set, as systemd does.
    pub fn start_watched(&mut self, environment: &[(&str, &str)]) {
        let mut shell = Command::new("sh");
        shell.args(["-c", "WATCHDOG_PID=$$ exec \"$0\" \"$@\"", env!("CARGO_BIN_EXE_hypernode")]);
        self.spawn(shell, environment);
    }

    /// Starts the process with its log going elsewhere.
    pub fn start_logging_to(&mut self, log: Stdio) {
        let mut command = Command::new(env!("CARGO_BIN_EXE_hypernode"));
        self.prepare(&mut command, &[]).args(["run", "--config", "hypernode.toml"]).stderr(log);
        self.process = Some(command.spawn().unwrap());
    }

    /// Starts the process in a terminal of its own, which [`TestNode::type_in`] types into.
    pub fn start_in_terminal(&mut self) {
        let mut command = Command::new("script");
        let run = format!("exec {} run --config hypernode.toml", env!("CARGO_BIN_EXE_hypernode"));
        command.args(["--quiet", "--flush", "--command", &run, "/dev/null"]);
        let path = std::env::var_os("PATH").unwrap();
        // It is the child of `script`: the environment ties a node to its parent only, the
        // configuration to any process.
        self.edit(
            "hypernode.toml",
            "log = ",
            &format!("lives_with = {}\nlog = ", std::process::id()),
        );
        self.prepare(&mut command, &[]).env("PATH", path).env_remove("HYPERNODE_LIVES_WITH");
        self.process = Some(command.stdin(Stdio::piped()).spawn().unwrap());
    }

    /// Presses keys in its terminal.
    pub fn type_in(&mut self, keys: &[u8]) {
        let terminal = self.process.as_mut().and_then(|process| process.stdin.as_mut()).unwrap();
        terminal.write_all(keys).and_then(|()| terminal.flush()).unwrap();
    }

    fn spawn(&mut self, mut command: Command, environment: &[(&str, &str)]) {
        self.prepare(&mut command, environment).args(["run", "--config", "hypernode.toml"]);
        self.process = Some(command.spawn().unwrap());
    }

    fn prepare<'a>(
        &self,
        command: &'a mut Command,
        environment: &[(&str, &str)],
    ) -> &'a mut Command {
        assert!(self.process.is_none(), "it runs");
        let log = open_log(&self.dir.join("log"));
        command
            .current_dir(&self.dir)
            .env_clear()
            // A test that fails leaves nothing behind.
            .env("HYPERNODE_LIVES_WITH", std::process::id().to_string())
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(log);
        command.envs(environment.iter().copied())
    }

    pub fn signal(&self, signal: Signal) {
        send(self.process.as_ref().unwrap().id(), signal);
    }

    /// Waits for the end of the process.
    pub fn end(&mut self) -> ExitStatus {
        let mut process = self.process.take().unwrap();
        wait_for("its end", || process.try_wait().unwrap())
    }

    /// Stops the node with SIGTERM, and asserts that it exits successfully.
    pub fn stop(&mut self) {
        self.signal(Signal::TERM);
        let end = self.end();
        assert!(end.success(), "{end}: {}", self.log());
    }

    /// Waits until the node's status satisfies `is_so`, and returns it. Panics if the node exits
    /// first.
    pub fn wait(&mut self, what: &str, is_so: impl Fn(&Status) -> bool) -> Status {
        wait_for(&format!("{what} at {}", self.dir.display()), || {
            let process = self.process.as_mut().unwrap();
            if let Some(end) = process.try_wait().unwrap() {
                panic!("{what}: it has ended, {end}: {}", self.log());
            }
            self.status().filter(&is_so)
        })
    }

    /// Waits until the node forges two more blocks.
    pub fn wait_for_more_blocks(&mut self) {
        let forged = self.wait("an answer", |_| true).duties.forged;
        self.wait("more blocks", |status| status.duties.forged >= forged + 2);
    }

    /// Waits until the node has forged or missed its block of `slot`.
    pub fn wait_for_duty(&mut self, slot: Slot) -> (Duty, Status) {
        let status = self.wait("a slot's end", |status| duty(status, slot).is_some());
        (duty(&status, slot).unwrap(), status)
    }

    /// The valid blocks that it has ever received in this process.
    pub fn recent(&self) -> Vec<RecentBlock> {
        let answer = client::get(&self.socket(), "/v1/blocks/recent").unwrap();
        serde_json::from_slice::<RecentDocument>(&answer.body).unwrap().blocks
    }

    /// The node's open and recently closed connections.
    pub fn peers(&self) -> PeersDocument {
        let answer = client::get(&self.socket(), "/v1/peers").unwrap();
        serde_json::from_slice(&answer.body).unwrap()
    }

    /// Runs a command against the node's API socket.
    pub fn command(&self, name: &str) -> Output {
        let mut command = Command::new(env!("CARGO_BIN_EXE_hypernode"));
        command.args([name, "--api"]).arg(self.socket()).output().unwrap()
    }

    /// Submits messages in order. Returns false if the node dies meanwhile.
    pub fn submit(&self, messages: &[Tx]) -> bool {
        messages.iter().all(|tx| {
            let text = hex::encode(&codec::encode(tx));
            client::post(&self.socket(), "/v1/txs", None, text.as_bytes()).is_ok()
        })
    }

    /// The last block in the node's sign state. Reading does not change the file.
    pub fn signed(&self) -> Option<BlockRecord> {
        SignStateFile::look(&self.dir.join("sign")).unwrap().state.block
    }

    pub fn log(&self) -> String {
        fs::read_to_string(self.dir.join("log")).unwrap()
    }

    /// Prints its status and its peers. It must not panic, because it runs during a panic.
    #[allow(clippy::print_stdout, reason = "the test harness shows it with the failure")]
    fn print_last_state(&self) {
        println!("--- {}", self.dir.display());
        for path in ["/v1/status", "/v1/peers"] {
            if let Ok(answer) = client::get(&self.socket(), path) {
                println!("{}", String::from_utf8_lossy(&answer.body));
            }
        }
    }

    fn socket(&self) -> PathBuf {
        self.dir.join("api.sock")
    }

    /// The node's status, if it answers.
    pub fn status(&self) -> Option<Status> {
        let answer = client::get(&self.socket(), "/v1/status").ok()?;
        let json: serde_json::Value = serde_json::from_slice(&answer.body).unwrap();
        // While the storage has failed, the answer has none of the core's keys.
        json.get("tip").is_some().then(|| serde_json::from_value(json).unwrap())
    }
}

/// Makes the founders of a network whose round 0 has begun, with 3 slots of 1 s.
pub fn founders<const N: usize>(dir: &Path) -> (Sample, [TestNode; N]) {
    let origin = format!("origin = {}", std::time::UNIX_EPOCH.elapsed().unwrap().as_secs());
    let endpoints: Vec<_> =
        (1..=N).map(|it| (format!("127.1.0.{it}:6969"), free_endpoint())).collect();
    let mut edits = vec![
        ("origin = 1700000000", &*origin),
        ("slot_seconds = 2", "slot_seconds = 1"),
        ("slots = 5", "slots = 3"),
    ];
    edits.extend(endpoints.iter().map(|(old, new)| (old.as_str(), new.as_str())));
    let sample = Sample::edited(&[1; N], &edits);
    let nodes = std::array::from_fn(|it| {
        TestNode::new(dir.join(it.to_string()), &sample.network, &sample.keys()[it])
    });
    (sample, nodes)
}

/// What became of a slot of round 0, if it is done.
pub fn duty(status: &Status, slot: Slot) -> Option<Duty> {
    let at = |duty: &&Duty| (duty.round, duty.slot) == (Round(0), slot);
    status.duties.recent.iter().find(at).copied()
}

impl Drop for TestNode {
    fn drop(&mut self) {
        if std::thread::panicking() {
            self.print_last_state();
        }
        if let Some(mut process) = self.process.take() {
            let _ = process.kill();
            let _ = process.wait();
        }
    }
}
