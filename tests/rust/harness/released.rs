//! The files that releases have written (`tests/released/README.md`).

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use serde_json::Value;

use super::folder::{Folder, copy};

/// The release whose commands, flags and JSON keys must keep working.
pub const NEWEST: &str = "0.8.0";
/// The files of a public network whose network file has the older form, without `[rules]`.
pub const PUBLIC_0_4_0: &str = "0.4.0/public";
/// The files of a public network with `[rules]` and a trust list.
pub const PUBLIC_0_5_0: &str = "0.5.0/public";
/// The files of a public network with `revision = 1`, a trust list, and the report of a payout.
pub const PUBLIC_0_6_0: &str = "0.6.0/public";
/// The same with a plan for payouts. Its node has a book of payouts, and has begun a change.
pub const PUBLIC_0_7_0: &str = "0.7.0/public";
/// The same with dates in the plan, a corrected and a withdrawn report, notices, and a poll.
pub const PUBLIC_0_8_0: &str = "0.8.0/public";

/// A file or directory below `tests/released`.
pub fn kept(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/released").join(name)
}

/// A copy of such a directory to work in. git does not keep the mode that keys must have.
pub fn copy_of(name: &str, nodes: &[&str]) -> Folder {
    let folder = Folder::new();
    copy(&kept(name), folder.path());
    for node in nodes {
        let key = folder.path().join(node).join("key.pem");
        fs::set_permissions(key, fs::Permissions::from_mode(0o600)).unwrap();
    }
    folder
}

/// The checkout of the newest release, if its lists are to be written.
#[allow(clippy::disallowed_methods, reason = "the environment says whether to write")]
pub fn checkout() -> Option<PathBuf> {
    std::env::var_os("RELEASED").map(PathBuf::from)
}

/// The program under test, or that of the newest release if its lists are to be written.
pub fn program() -> PathBuf {
    let of_release = checkout().map(|checkout| checkout.join("target/debug/hypernode"));
    of_release.unwrap_or_else(|| env!("CARGO_BIN_EXE_hypernode").into())
}

pub fn command_in(dir: &Path) -> Command {
    let mut command = Command::new(program());
    command.current_dir(dir).env_clear().stdin(Stdio::null());
    command
}

/// The JSON of a command that has to succeed.
pub fn json_in(dir: &Path, line: &str) -> Value {
    let output = command_in(dir).args(line.split(' ')).arg("--json").output().unwrap();
    assert!(output.status.success(), "{line}: {output:?}");
    serde_json::from_slice(&output.stdout).unwrap()
}

pub fn read_json(path: &Path) -> Value {
    serde_json::from_slice(&fs::read(path).unwrap()).unwrap()
}

/// The lines that a release has given, where today's code gives `found`.
pub fn listed(release: &str, name: &str, found: &[String]) -> Vec<String> {
    let path = kept(release).join(name);
    if checkout().is_some() && release.starts_with(NEWEST) {
        fs::write(&path, found.join("\n") + "\n").unwrap();
    }
    fs::read_to_string(path).unwrap().lines().map(str::to_owned).collect()
}
