//! Checks the machine that a node runs on: its key, directories, disk, memory, limits, clock, port, PoW ledger, temperature and
//! power supply, and how long its system gets security updates.

use std::fs;
use std::io::ErrorKind;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use hypernode_core::contract::ledger_news::{LedgerFault, LedgerNews};
use hypernode_core::monitor::health::advice;
use hypernode_core::types::clock::Timestamp;
use hypernode_core::types::endpoint::Endpoint;
use hypernode_core::types::network::{ClockSource, Source};
use hypernode_core::types::sign::ProtectionState;
use rustix::fs::{Access, access, statvfs};

use super::super::system_support::{self, Support};
use super::{Finding, Level};
use crate::cli::failure::Failure;
use crate::cli::input::config::Config;
use crate::shell::disk::key_file::{self, KeyError};
use crate::shell::disk::ledger::LedgerFile;
use crate::shell::disk::sign_state_file::{SignStateError, SignStateFile};
use crate::shell::disk::{file_permissions, mount};
use crate::shell::host::clock::SystemClock;
use crate::shell::host::process;
use crate::shell::http::document::StatusDocument;
use crate::shell::net::tcp;

mod sensors;

const MIB: u64 = 1 << 20;
/// Below this a database cannot grow for a day; below that not at all.
const DISK_LOW: u64 = 1024 * MIB;
const DISK_OUT: u64 = 128 * MIB;
/// What a node of the smallest class takes.
const MEMORY_LOW: u64 = 64 * MIB;
/// Connections, database, sockets, and as much again.
const FILES_LOW: u64 = 1024;
/// Where sysfs is mounted.
const SYS: &str = "/sys";
/// One look at a ledger.
const LOOK: Duration = Duration::from_millis(50);

/// All of it.
pub fn look(config: &Config, status: &Result<StatusDocument, Failure>) -> Vec<Finding> {
    let user = Onlooker::of(config, status);
    let mut findings = vec![key(&config.key, user)];
    findings.push(match mount::check(&config.sign_dir, &config.data_dir) {
        Ok(()) => directory("database", &config.data_dir, user),
        Err(error) => {
            Finding::critical("database", error.to_string(), "mount it, then start the node")
        }
    });
    findings.push(sign_state(&config.sign_dir, user));
    findings.push(disk(&config.data_dir));
    findings.extend(memory(config));
    findings.extend(files(status));
    findings.push(clock(config.network.constants.clock));
    // Whether a node runs decides what a port in use means.
    if !is_running(status) {
        findings.push(port(config.listen));
    }
    if config.network.source == Source::Ledger {
        findings.push(ledger(config.ledger.as_deref()));
    }
    findings.extend(sensors::look(Path::new(SYS)));
    findings.extend(system());
    findings
}

/// Disk, temperature and power supply: what gets worse by itself while a node runs.
pub fn wear(data_dir: Option<PathBuf>) -> Vec<Finding> {
    let disk = data_dir.map(|path| disk(&path));
    disk.into_iter().chain(sensors::look(Path::new(SYS))).collect()
}

/// The relation of the user who runs `check` to the node: it decides what a file means that this user may not read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Onlooker {
    /// The user of the node: it needs them.
    Node,
    /// Somebody else, while the node runs: it uses them.
    OfRunning,
    /// Somebody else, and nobody knows how they are.
    OfStopped,
}

impl Onlooker {
    fn of(config: &Config, status: &Result<StatusDocument, Failure>) -> Onlooker {
        let own = rustix::process::geteuid().as_raw();
        let is_own = |path: &PathBuf| fs::metadata(path).is_ok_and(|found| found.uid() == own);
        match [&config.key, &config.data_dir, &config.sign_dir].into_iter().any(is_own) {
            true => Onlooker::Node,
            false if status.is_ok() => Onlooker::OfRunning,
            false => Onlooker::OfStopped,
        }
    }

    /// The finding for a file that this user may not read.
    fn denied(self, subject: &'static str, path: &Path) -> Finding {
        let own = rustix::process::geteuid().as_raw();
        if fs::metadata(path).is_ok_and(|found| found.uid() == own) {
            let message = format!("{} may not be read and written by its owner", path.display());
            let action = format!("give the rights back: `chmod -R u+rwX {}`", path.display());
            return Finding::critical(subject, message, &action);
        }
        let message = format!("{} is not for this user to see", path.display());
        match self {
            Onlooker::Node => Finding::critical(subject, message, file_permissions::ACTION),
            Onlooker::OfRunning => Finding::good(subject, format!("{message}; the node uses it")),
            Onlooker::OfStopped => Finding::warning(subject, message, file_permissions::ACTION),
        }
    }
}

fn key(path: &Path, user: Onlooker) -> Finding {
    match key_file::read_key(path) {
        Ok(_) => Finding::good("key", path.display().to_string()),
        Err(KeyError::Io { error, .. }) if file_permissions::is_denied(&error) => {
            user.denied("key", path)
        }
        Err(error) => Finding::critical("key", error.to_string(), error.action()),
    }
}

fn directory(subject: &'static str, path: &Path, user: Onlooker) -> Finding {
    let shown = path.display();
    let all = Access::READ_OK | Access::WRITE_OK | Access::EXEC_OK;
    let found = fs::metadata(path).and_then(|found| match found.is_dir() {
        true => Ok(access(path, all)?),
        false => Err(ErrorKind::NotADirectory.into()),
    });
    match found {
        Ok(()) => match file_permissions::stranger(path)
            .or_else(|| file_permissions::stranger(&path.join("chain")))
        {
            None => Finding::good(subject, shown.to_string()),
            Some(file) => {
                let message =
                    format!("{} does not belong to the owner of its directory", file.display());
                let action = format!("give it back: `sudo chown -R --reference={shown} {shown}`");
                Finding::critical(subject, message, &action)
            }
        },
        Err(error) if file_permissions::is_denied(&error) => user.denied(subject, path),
        Err(error) if error.kind() == ErrorKind::NotADirectory => {
            let action = "move it away, or name another directory";
            Finding::critical(subject, format!("{shown} is no directory"), action)
        }
        Err(error) if error.kind() == ErrorKind::NotFound => {
            let action = "the node makes it when it starts, if its user may";
            Finding::warning(subject, format!("{shown} is not there yet"), action)
        }
        Err(error) => {
            let action = "look at the disk, and at what the kernel says (`dmesg`)";
            Finding::critical(subject, format!("{shown}: {error}"), action)
        }
    }
}

/// Its directory, and whether the node may sign with what is in it.
fn sign_state(dir: &Path, user: Onlooker) -> Finding {
    let found = directory("sign_state", dir, user);
    if found.level != Level::Good {
        return found;
    }
    match SignStateFile::look(dir).map(|look| look.state.protection) {
        Ok(ProtectionState::Unproven(reason)) => {
            Finding::critical("sign_state", reason.to_string(), advice(reason))
        }
        Ok(ProtectionState::Proven | ProtectionState::New | ProtectionState::Waiting) => found,
        Err(SignStateError::Io { source, .. }) if file_permissions::is_denied(&source) => {
            user.denied("sign_state", dir)
        }
        // A key that was never used here has none: the node makes it.
        Err(error @ SignStateError::Missing { .. }) => {
            Finding::warning("sign_state", error.to_string(), error.action())
        }
        Err(error) => Finding::critical("sign_state", error.to_string(), error.action()),
    }
}

fn disk(path: &Path) -> Finding {
    // What is not there yet will be made where its parent is.
    let there = path.ancestors().find(|path| path.exists()).unwrap_or(Path::new("/"));
    let free = match statvfs(there) {
        Ok(found) => found.f_bavail.saturating_mul(found.f_frsize),
        Err(error) => {
            let message = format!("{}: {error}", there.display());
            return Finding::warning("disk", message, "look at it with `df`");
        }
    };
    let message = format!("{} MiB free at {}", free / MIB, there.display());
    match free {
        ..DISK_OUT => {
            Finding::critical("disk", message, "make room: with a full disk the node signs nothing")
        }
        DISK_OUT..DISK_LOW => Finding::warning("disk", message, "make room soon"),
        _ => Finding::good("disk", message),
    }
}

fn memory(config: &Config) -> Option<Finding> {
    let text = fs::read_to_string("/proc/meminfo").ok()?;
    let available = available(&text)?;
    let (class, most) = (config.memory.name(), config.bounds.bytes() / MIB);
    let free = available / MIB;
    let message = format!("{free} MiB available; class {class}: {most} MiB at most");
    Some(match available {
        ..MEMORY_LOW => {
            Finding::warning("memory", message, "stop what else runs here, or add swap")
        }
        _ => Finding::good("memory", message),
    })
}

/// Bytes that /proc/meminfo says can be had.
fn available(text: &str) -> Option<u64> {
    let line = text.lines().find_map(|line| line.strip_prefix("MemAvailable:"))?;
    line.split_whitespace().next()?.parse::<u64>().ok()?.checked_mul(1024)
}

fn is_running(status: &Result<StatusDocument, Failure>) -> bool {
    !status.as_ref().is_err_and(Failure::is_not_running)
}

/// A service has a limit of its own, not that of this command. Nothing of a node that does not say.
fn files(status: &Result<StatusDocument, Failure>) -> Option<Finding> {
    let limit = match status {
        Ok(status) => status.open_files_max?,
        Err(_) if is_running(status) => return None,
        Err(_) => process::open_files_max()?,
    };
    let message = format!("{limit} at most");
    Some(match limit {
        ..FILES_LOW => {
            Finding::warning("open_files", message, "set LimitNOFILE=4096 in the service")
        }
        _ => Finding::good("open_files", message),
    })
}

fn clock(source: ClockSource) -> Finding {
    let now = SystemClock::start().now();
    let built = env!("HYPERNODE_BUILT").parse().expect("build.rs writes a number");
    if now.wall < Timestamp::from_secs(built) {
        let message = "it is before the day on which this program was built";
        return Finding::critical("clock", message, "set it: `timedatectl set-ntp true`");
    }
    match (now.synchronised, source) {
        (true, _) => Finding::good("clock", "synchronised"),
        (false, ClockSource::Local) => {
            Finding::good("clock", "not set by a time server, which this network does not ask for")
        }
        (false, ClockSource::Synchronised) => {
            let action = "`timedatectl set-ntp true`, or wait for a time server";
            Finding::warning("clock", "the kernel does not call it synchronised", action)
        }
    }
}

/// Whether the node that does not run could listen.
fn port(listen: Endpoint) -> Finding {
    match tcp::bind(listen) {
        Ok(_) => Finding::good("port", format!("{listen} is free")),
        Err(error) if error.kind() == ErrorKind::AddrNotAvailable => {
            let message = format!("{listen}: this machine has no such address");
            let action = format!("set `listen` to [::]:{}, which means all it has", listen.port);
            Finding::critical("port", message, &action)
        }
        Err(error) => {
            let action = "stop what listens there, or set `listen` to another port";
            Finding::critical("port", format!("{listen}: {error}"), action)
        }
    }
}

fn ledger(path: Option<&Path>) -> Finding {
    let Some(path) = path else {
        let message = "none is configured: registrations come by the seals of others";
        return Finding::good("ledger", message);
    };
    match LedgerFile::new(path).read(None, LOOK) {
        LedgerNews::Fault(LedgerFault::Locked) => Finding::good("ledger", "it is being written"),
        LedgerNews::Fault(fault) => {
            let message = format!("{}: {fault}", path.display());
            Finding::warning("ledger", message, fault.action())
        }
        LedgerNews::Blocks { .. } | LedgerNews::Gone { .. } | LedgerNews::Anew => {
            Finding::good("ledger", path.display().to_string())
        }
    }
}

/// How long the system gets security updates.
fn system() -> Option<Finding> {
    let support = Support::of_machine()?;
    Some(match support.ends_soon(SystemClock::start().now().wall) {
        true => Finding::warning("system", support.sentence(), system_support::ACTION),
        false => Finding::good("system", support.sentence()),
    })
}

#[cfg(test)]
mod tests {
    use hypernode_core::types::hash::Hash;
    use hypernode_core::types::key::PublicKey;

    use super::*;

    #[test]
    fn available_memory_is_read_from_the_kernel_text() {
        let text = "MemTotal:  1000 kB\nMemAvailable:     70000 kB\n";
        assert_eq!(available(text), Some(70_000 * 1024));
        assert_eq!((available(""), available("MemAvailable: x kB")), (None, None));
    }

    #[test]
    fn key_that_others_may_read_and_a_port_in_use_are_critical() {
        let dir = tempfile::tempdir().expect("a folder");
        let path = dir.path().join("key.pem");
        assert_eq!(key(&path, Onlooker::Node).level, Level::Critical);
        fs::write(&path, "x").expect("it is ours");
        let wide = key(&path, Onlooker::Node);
        assert!(wide.level == Level::Critical && wide.action.is_some(), "{wide:?}");
        let taken = std::net::TcpListener::bind("127.0.0.1:0").expect("a free port");
        let port_of = taken.local_addr().expect("it has one").port();
        let listen = Endpoint { ip: [127, 0, 0, 1].into(), port: port_of };
        assert_eq!(port(listen).level, Level::Critical);
        drop(taken);
        assert_eq!(port(listen).level, Level::Good);
        assert_eq!(directory("database", &path, Onlooker::Node).level, Level::Critical);
        assert_eq!(
            directory("database", &dir.path().join("x"), Onlooker::Node).level,
            Level::Warning
        );
        assert_eq!(directory("database", dir.path(), Onlooker::Node).level, Level::Good);
        assert_eq!(ledger(Some(&path)).level, Level::Warning);
        assert_eq!(ledger(None).level, Level::Good);
    }

    #[test]
    fn sign_state_that_keeps_the_node_from_signing_is_not_called_good() {
        let dir = tempfile::tempdir().expect("a folder");
        let look = || sign_state(dir.path(), Onlooker::Node);
        assert_eq!(look().level, Level::Warning, "there is none");
        let open = || SignStateFile::open(dir.path(), Hash([1; 32]), PublicKey([2; 32])).map(drop);
        open().expect("a new one");
        assert_eq!(look().level, Level::Good);
        let file = dir.path().join("sign-state");
        fs::remove_file(&file).expect("it is ours");
        open().expect("another one");
        let gone = look();
        assert!(gone.level == Level::Critical && gone.message.contains("was gone"), "{gone:?}");
        fs::write(&file, "x").expect("it is ours");
        let damaged = look();
        assert!(damaged.message.contains("is damaged"), "{damaged:?}");
    }

    #[test]
    fn missing_permissions_and_foreign_address_are_reported_with_an_action() {
        let dir = tempfile::tempdir().expect("a folder");
        let action = |finding: Finding| finding.action.expect("there is something to do");
        let denied = action(Onlooker::Node.denied("database", dir.path()));
        assert!(denied.contains("chmod -R u+rwX"), "{denied}");
        let listen = Endpoint { ip: [192, 0, 2, 1].into(), port: 4000 };
        let elsewhere = action(port(listen));
        assert!(elsewhere.contains("[::]:4000"), "{elsewhere}");
    }
}
