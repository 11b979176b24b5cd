//! Tests that a permission error is never reported as damage or as a failing disk. Under root these
//! tests switch to high user ids. Otherwise they use files that nobody may open.

use std::fs::{self, Permissions};
use std::os::unix::fs::{MetadataExt, PermissionsExt, chown};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};

use serde_json::Value;

use crate::harness::cli::stderr;
use crate::harness::folder::{Folder, open_log};
use crate::harness::test_node::founders;

/// The user of the node, and a member of its group.
const NODE: u32 = 64_001;
const MEMBER: u32 = 64_002;

fn is_root() -> bool {
    rustix::process::geteuid().is_root()
}

/// A node that has run, in a directory that belongs to its user.
struct Home {
    dir: PathBuf,
    binary: PathBuf,
    _folder: Folder,
}

impl Home {
    fn new() -> Home {
        let folder = Folder::new();
        let (_, [mut node]) = founders(folder.path());
        node.start();
        node.wait("an answer", |_| true);
        node.stop();
        // Other users must be able to reach the binary.
        let binary = folder.path().join("hypernode");
        // Not by this process: while another test starts a program, that holds the new file open
        // for writing for a moment, and a file that somebody writes cannot be run.
        let copied = Command::new("cp").arg(env!("CARGO_BIN_EXE_hypernode")).arg(&binary).status();
        assert!(copied.unwrap().success());
        fs::set_permissions(folder.path(), Permissions::from_mode(0o755)).unwrap();
        let home = Home { dir: folder.path().join("0"), binary, _folder: folder };
        if is_root() {
            for path in home.files() {
                chown(path, Some(NODE), Some(NODE)).unwrap();
            }
        }
        home
    }

    /// All paths in the node's directory, including the directory itself.
    fn files(&self) -> Vec<PathBuf> {
        let mut found = vec![self.dir.clone()];
        let mut at = 0;
        while let Some(path) = found.get(at) {
            if path.is_dir() {
                let entries = fs::read_dir(path).unwrap();
                found.extend(entries.map(|entry| entry.unwrap().path()).collect::<Vec<_>>());
            }
            at += 1;
        }
        found
    }

    /// Runs a command as a user, where that is possible.
    fn command(&self, user: u32, arguments: &[&str]) -> Command {
        let mut command = Command::new(&self.binary);
        command.args(arguments).arg("--config").arg(self.dir.join("hypernode.toml"));
        command.env_clear().stdin(Stdio::null());
        if is_root() && user != 0 {
            command.uid(user).gid(NODE);
        }
        command
    }

    fn run(&self, user: u32, arguments: &[&str]) -> Output {
        self.command(user, arguments).output().unwrap()
    }
}

/// Denies the node's user access to a file while `work` runs.
fn without(file: &Path, work: impl FnOnce()) {
    let before = fs::metadata(file).unwrap();
    match is_root() {
        true => chown(file, Some(0), Some(0)).unwrap(),
        false => fs::set_permissions(file, Permissions::from_mode(0o000)).unwrap(),
    }
    work();
    match is_root() {
        true => chown(file, Some(before.uid()), Some(before.gid())).unwrap(),
        false => fs::set_permissions(file, before.permissions()).unwrap(),
    }
}

#[test]
fn node_without_access_to_its_files_exits_with_77_and_says_what_to_do() {
    let home = Home::new();
    for file in ["key.pem", "sign/sign-state", "sign/sign-state.lock", "data/chain/data.mdb"] {
        without(&home.dir.join(file), || {
            let output = home.run(NODE, &["run"]);
            let said = stderr(&output);
            assert_eq!(output.status.code(), Some(77), "{file}: {said}");
            assert!(said.contains("sudo chown -R hypernode: "), "{file}: {said}");
        });
    }
    let data = home.dir.join("data/chain/data.mdb");
    without(&data, || {
        assert_eq!(home.run(NODE, &["db", "check"]).status.code(), Some(77));
        let checked = home.run(NODE, &["check", "--json"]);
        let checked: Value = serde_json::from_slice(&checked.stdout).unwrap();
        let found = checked["findings"].as_array().unwrap().iter();
        let database = found.clone().find(|finding| finding["subject"] == "database").unwrap();
        // Only another owner can be seen without opening it.
        assert_eq!(database["level"] == "critical", is_root(), "{database}");
    });
}

#[test]
fn files_made_by_root_belong_to_owner_of_directory() {
    let home = Home::new();
    let owner = fs::metadata(&home.dir).unwrap().uid();
    for dir in ["sign", "data"] {
        for entry in fs::read_dir(home.dir.join(dir)).unwrap() {
            let path = entry.unwrap().path();
            let removed =
                if path.is_dir() { fs::remove_dir_all(path) } else { fs::remove_file(path) };
            removed.unwrap();
        }
    }
    let output = home.run(0, &["sign-state", "wait"]);
    assert_eq!(output.status.code(), Some(0), "{}", stderr(&output));
    // The database exists by the time the socket does.
    let mut node =
        home.command(0, &["run"]).stderr(open_log(&home.dir.join("../log"))).spawn().unwrap();
    let socket = home.dir.join("api.sock");
    crate::harness::process::wait_for("its socket", || socket.exists().then_some(()));
    node.kill().unwrap();
    node.wait().unwrap();
    let files = home.files();
    assert!(files.len() > 10, "{files:?}");
    // A draft gets its owner just after it is created.
    for path in files.iter().filter(|it| !it.to_string_lossy().contains(".hypernode-draft-")) {
        assert_eq!(fs::metadata(path).unwrap().uid(), owner, "{}", path.display());
    }
}

#[test]
fn member_of_the_group_is_not_told_that_a_healthy_node_is_broken() {
    let home = Home::new();
    let levels = |is_running: bool| {
        let checked = home.run(MEMBER, &["check", "--json"]);
        let checked: Value = serde_json::from_slice(&checked.stdout).unwrap();
        let found = checked["findings"].as_array().unwrap().clone();
        let files = ["key", "database", "sign_state"];
        let is_file = |finding: &&Value| files.iter().any(|file| finding["subject"] == *file);
        for finding in found.iter().filter(is_file) {
            // Whoever runs the tests without being root is the user of the node, who may see all.
            let level = if is_running || !is_root() { "good" } else { "warning" };
            assert_eq!(finding["level"], level, "{finding}");
            assert!(!finding["action"].to_string().contains("hypernode init"), "{finding}");
        }
    };
    levels(false);
    let mut node =
        home.command(NODE, &["run"]).stderr(open_log(&home.dir.join("../log"))).spawn().unwrap();
    crate::harness::process::wait_for("an answer", || {
        home.run(MEMBER, &["peers"]).status.success().then_some(())
    });
    levels(true);
    node.kill().unwrap();
    node.wait().unwrap();
}
