//! The node processes of a devnet. They are our direct children, each in its own process group.
//!
//! No node may outlive the devnet, and three things ensure that:
//!
//! - The kernel kills a child when the thread that started it ends. So nodes must be started from
//!   the main thread.
//! - A node that a person has restarted by hand watches our process.
//! - `Drop` stops all nodes.

use std::fs::File;
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::path::Path;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::Duration;

use hypernode_cli_support::error::CommandError;
use hypernode_cli_support::exit::Exit;
use hypernode_cli_support::input::config::Layers;
use hypernode_cli_support::input::config::error::Source;
use hypernode_cli_support::input::config::raw::ENVIRONMENT;
use hypernode_cli_support::input::parent;
use hypernode_node::disk::directory::{Lock, LockError};
use hypernode_node::host::clock::sleep;
use hypernode_node::settings::SettingKey;
use rustix::process::{Pid, Signal, kill_process};

use super::files::DevnetNode;

/// How often a node is polled after SIGTERM before it is killed. The polls take 3 seconds in all.
const STOP_POLLS: usize = 300;
const STOP_POLL_INTERVAL: Duration = Duration::from_millis(10);

/// The processes, in the order of the members.
#[derive(Debug)]
pub(crate) struct NodeProcesses {
    nodes: Vec<Node>,
}

#[derive(Debug)]
struct Node {
    member: DevnetNode,
    child: Child,
    exit_status: Option<ExitStatus>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ProcessState {
    Running,
    /// The process was suspended by SIGSTOP or a debugger.
    Stopped,
    Ended(ExitStatus),
}

impl NodeProcesses {
    /// Starts `run` for each member. Their output goes to their logs.
    pub(crate) fn start(
        members: &[DevnetNode],
        has_etcd: bool,
    ) -> Result<NodeProcesses, CommandError> {
        let binary = std::env::current_exe().map_err(|error| {
            CommandError::new(Exit::Failed, "binary", "our own binary has gone")
                .with_cause(&error)
                .action("start it anew, from where it is now")
        })?;
        let mut processes = NodeProcesses { nodes: Vec::with_capacity(members.len()) };
        for member in members {
            let child = spawn(&binary, member, has_etcd).map_err(|error| {
                let message = format!("{} cannot be started", member.name);
                CommandError::new(Exit::Failed, "spawn", message)
                    .with_cause(&error)
                    .action("the system is out of memory or processes: ask for fewer --nodes")
            })?;
            processes.nodes.push(Node { member: member.clone(), child, exit_status: None });
        }
        Ok(processes)
    }

    /// The process id with which a node was started.
    pub(crate) fn id(&self, number: usize) -> u32 {
        self.nodes[number].child.id()
    }

    /// Checks whether a node's process is running, suspended or has exited.
    pub(crate) fn state(&mut self, number: usize) -> ProcessState {
        let node = &mut self.nodes[number];
        if node.exit_status.is_none() {
            // `try_wait` fails only if something else has already reaped the child.
            node.exit_status = node.child.try_wait().ok().flatten();
        }
        match node.exit_status {
            Some(status) => ProcessState::Ended(status),
            None if is_suspended(node.child.id()) => ProcessState::Stopped,
            None => ProcessState::Running,
        }
    }

    /// Sends SIGTERM to all nodes, and kills those that do not exit in time.
    pub(crate) fn stop(&mut self) {
        for node in self.nodes.iter().filter(|node| node.exit_status.is_none()) {
            terminate(node.child.id());
        }
        for _ in 0..STOP_POLLS {
            if self.all_ended() {
                break;
            }
            sleep(STOP_POLL_INTERVAL);
        }
        for node in self.nodes.iter_mut().filter(|node| node.exit_status.is_none()) {
            // The child has not been reaped, so its process id cannot have been reused.
            let _ = node.child.kill();
            node.exit_status = node.child.wait().ok();
        }
        for node in &self.nodes {
            stop_restarted_node(&node.member);
        }
    }

    fn all_ended(&mut self) -> bool {
        (0..self.nodes.len()).all(|number| matches!(self.state(number), ProcessState::Ended(_)))
    }
}

impl Drop for NodeProcesses {
    fn drop(&mut self) {
        self.stop();
    }
}

impl std::fmt::Display for ProcessState {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            ProcessState::Running => f.write_str("running"),
            ProcessState::Stopped => f.write_str("stopped"),
            ProcessState::Ended(status) => match (status.code(), status.signal()) {
                (Some(code), _) => write!(f, "ended with {code}"),
                (None, Some(signal)) => write!(f, "killed by signal {signal}"),
                (None, None) => f.write_str("ended"),
            },
        }
    }
}

fn spawn(binary: &Path, member: &DevnetNode, has_etcd: bool) -> std::io::Result<Child> {
    let log = File::options().append(true).create(true).open(member.log())?;
    let mut command = Command::new(binary);
    command.arg("run").arg("--config").arg(member.config());
    // Variables meant for this machine's real node, such as its data directory, must not reach
    // devnet nodes.
    for (name, _) in std::env::vars_os() {
        if name.as_encoded_bytes().starts_with(ENVIRONMENT.as_bytes()) {
            command.env_remove(name);
        }
    }
    // The child exits with us, even if we die while it is still starting.
    parent::make_child_exit_with_us(&mut command);
    // A devnet's files name no HTTP port, unless their user has added one.
    let layers = Layers::read(Some(&member.config())).ok();
    let http_setting = layers.as_ref().and_then(|layers| layers.raw.get(SettingKey::Http));
    if !http_setting.is_some_and(|setting| matches!(setting.source, Source::Line(..))) {
        command.env("HYPERNODE_HTTP", member.http().to_string());
    }
    if has_etcd {
        command.env("HYPERNODE_ETCD", member.etcd().to_string());
    }
    // The node gets its own process group, so that Ctrl-C in the terminal reaches only the devnet,
    // which then stops its nodes in order.
    command.process_group(0);
    command.stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log);
    command.spawn()
}

fn terminate(process: u32) {
    if let Some(pid) = pid(process) {
        // A suspended process handles SIGTERM only after SIGCONT.
        let _ = kill_process(pid, Signal::TERM).and_then(|()| kill_process(pid, Signal::CONT));
    }
}

fn pid(process: u32) -> Option<Pid> {
    i32::try_from(process).ok().and_then(Pid::from_raw)
}

/// Ends the node that a person started in place of one of ours. Whoever holds the lock of its
/// database is that node.
fn stop_restarted_node(member: &DevnetNode) {
    let lock = member.database().join("lock");
    let mut terminated = None;
    for _ in 0..STOP_POLLS {
        // No lock file: there has been no database.
        if !lock.exists() {
            return;
        }
        let Err(LockError::Held { by: Some(holder) }) = Lock::acquire(&lock) else { return };
        if terminated != Some(holder) {
            terminate(holder);
            terminated = Some(holder);
        }
        sleep(STOP_POLL_INTERVAL);
    }
    if let Some(pid) = terminated.and_then(pid) {
        let _ = kill_process(pid, Signal::KILL);
    }
}

/// Whether a process is stopped, as /proc says: the letter after the name in parentheses.
fn is_suspended(process: u32) -> bool {
    let text = std::fs::read_to_string(format!("/proc/{process}/stat")).unwrap_or_default();
    let state = text.rsplit_once(')').and_then(|(_, rest)| rest.trim_start().chars().next());
    matches!(state, Some('T' | 't'))
}
