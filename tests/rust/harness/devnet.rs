//! The real nodes of `hypernode devnet`.

use std::path::{Path, PathBuf};
use std::process::{Child, Command, Output, Stdio};

use rustix::process::Signal;
use serde_json::Value;

use super::folder::Folder;
use super::process::{NodeProcess, hypernode, json, processes, send, wait_for};

/// A devnet that runs below a directory of its own.
pub struct Devnet {
    pub dir: PathBuf,
    pub process: Child,
    _folder: Folder,
}

impl Devnet {
    pub fn start(arguments: &[&str]) -> Devnet {
        let folder = Folder::new();
        let dir = folder.path().join("net");
        let process = devnet(&dir, arguments);
        Devnet { dir, process, _folder: folder }
    }

    /// Resumes the devnet whose files are in `folder`.
    pub fn kept_in(folder: Folder) -> Devnet {
        let dir = folder.path().to_owned();
        Devnet { process: devnet(&dir, &["--keep"]), dir, _folder: folder }
    }

    /// The status of a node as soon as it has a seal of a round or a later one, whose block it
    /// holds.
    pub fn wait_for_seal(&mut self, node: usize, round: u64) -> Value {
        let is_sealed = |status: &Value| {
            let seal = &status["seal"];
            seal["index"] != 0
                && seal["round"].as_u64() >= Some(round)
                && seal["adopted"] == seal["index"]
        };
        self.wait("a seal", |net| net.ask(node).filter(is_sealed))
    }

    /// Starts a node that was killed, as its owner would.
    pub fn restart_node(&self, node: usize) -> NodeProcess {
        let log = self.dir.join(format!("node-{node}/node.log"));
        NodeProcess::start(&["run", "--config", &self.config(node)], &log)
    }

    /// Starts a new devnet process in the same directory.
    pub fn again(&mut self, arguments: &[&str]) {
        self.process = devnet(&self.dir, arguments);
    }

    pub fn config(&self, node: usize) -> String {
        self.dir.join(format!("node-{node}/hypernode.toml")).display().to_string()
    }

    /// Waits until `look` returns a value. Panics if the devnet ends first.
    pub fn wait<T>(&mut self, what: &str, look: impl Fn(&Devnet) -> Option<T>) -> T {
        wait_for(what, || {
            let found = look(self);
            if found.is_none() && self.process.try_wait().expect("it is our child").is_some() {
                panic!("{what}: the devnet has ended: {:?}", self.finish());
            }
            found
        })
    }

    /// The process of a node, as soon as there is one.
    pub fn node(&mut self, node: usize) -> u32 {
        let config = self.config(node);
        self.wait("a node's process", |_| {
            processes().into_iter().find(|(_, line)| line.contains(&config)).map(|(pid, _)| pid)
        })
    }

    pub fn wait_until_answering(&mut self, node: usize) -> Value {
        self.wait("an answer", |net| net.ask(node))
    }

    /// Waits until a node's tip has reached `height`, and returns its status.
    pub fn wait_for_height(&mut self, node: usize, height: u64) -> Value {
        let is_high = |status: &Value| status["tip"]["height"].as_u64() >= Some(height);
        self.wait("a block", |net| net.ask(node).filter(is_high))
    }

    /// The status of a node, if it answers. An unhealthy node answers with exit code 1.
    pub fn ask(&self, node: usize) -> Option<Value> {
        let output = hypernode(&["status", "--json", "--config", &self.config(node)]);
        matches!(output.status.code(), Some(0 | 1)).then(|| json(&output))
    }

    /// Nodes that still run.
    pub fn left(&self) -> Vec<String> {
        let dir = self.dir.display().to_string();
        let is_ours = |line: &String| line.contains("run") && line.contains(&dir);
        processes().into_iter().map(|(_, line)| line).filter(is_ours).collect()
    }

    pub fn wait_until_gone(&self) {
        wait_for("the end of all nodes", || self.left().is_empty().then_some(()));
    }

    /// Waits until the devnet has exited, and returns its output.
    pub fn finish(&mut self) -> Output {
        let finished = |child: &mut Child| child.try_wait().expect("it is our child").is_some();
        wait_for("the end of the devnet", || finished(&mut self.process).then_some(()));
        let mut output = Output {
            status: self.process.wait().expect("it has ended"),
            stdout: Vec::new(),
            stderr: Vec::new(),
        };
        let read =
            |from: &mut dyn std::io::Read, to: &mut Vec<u8>| from.read_to_end(to).map(|_| ());
        read(self.process.stdout.as_mut().expect("a pipe"), &mut output.stdout).expect("it ends");
        read(self.process.stderr.as_mut().expect("a pipe"), &mut output.stderr).expect("it ends");
        output
    }

    pub fn signal(&self, signal: Signal) {
        send(self.process.id(), signal);
    }
}

impl Drop for Devnet {
    fn drop(&mut self) {
        // A test that failed leaves nothing behind either: the nodes die with it.
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

fn devnet(dir: &Path, arguments: &[&str]) -> Child {
    Command::new(env!("CARGO_BIN_EXE_hypernode"))
        .args(["devnet", "--dir"])
        .arg(dir)
        .args(arguments)
        // A devnet must ignore settings that are meant for the machine's own node.
        .env("HYPERNODE_DATA_DIR", "/proc/nowhere")
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .expect("the binary starts")
}
