//! Checks the machine that a node runs on: its key, directories, disk, memory, limits, clock, port,
//! PoW ledger, temperature and power supply, and how long its system gets security updates.

use std::fs;
use std::io::ErrorKind;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::time::Duration;

use hypernode_cli_support::check::{Finding, Level, MIB, check_disk_space, sensors};
use hypernode_cli_support::error::CommandError;
use hypernode_core::contract::ledger_news::{LedgerError, LedgerNews};
use hypernode_core::report::signing::advice;
use hypernode_core::types::clock::Timestamp;
use hypernode_core::types::endpoint::Endpoint;
use hypernode_core::types::network::{ClockSource, Source};
use hypernode_core::types::sign::ProtectionState;
use hypernode_node::api_types::StatusDocument;
use hypernode_node::disk::key_file::{self, KeyError};
use hypernode_node::disk::ledger::LedgerFile;
use hypernode_node::disk::publishers::{Publishers, PublishersState};
use hypernode_node::disk::sign_state_file::{SignStateError, SignStateFile};
use hypernode_node::disk::{file_permissions, mount};
use hypernode_node::host::clock::SystemClock;
use hypernode_node::host::gauges::{
    LOW_MEMORY_BYTES, LOW_OPEN_FILES_LIMIT, SYSFS_PATH, parse_available_memory,
};
use hypernode_node::host::process;
use hypernode_node::host::system_support::{self, OsSupport};
use hypernode_node::net::tcp;
use hypernode_node::settings::Settings;
use hypernode_node::settings::value::HttpPortConfig;
use hypernode_services::update::settings::how_to_trust_publishers;
use rustix::fs::{Access, access};

/// The time limit for the test read of the PoW ledger.
const LEDGER_READ_TIME: Duration = Duration::from_millis(50);

/// Runs all checks of the machine.
pub(crate) fn check(
    config: &Settings,
    status: &Result<StatusDocument, CommandError>,
) -> Vec<Finding> {
    let user = InvokingUser::detect(config, status);
    let mut findings = vec![check_key_file(&config.key, user)];
    findings.push(match mount::check(&config.sign_dir, &config.data_dir) {
        Ok(()) => check_directory("database", &config.data_dir, user),
        Err(error) => {
            Finding::critical("database", error.to_string(), "mount it, then start the node")
        }
    });
    findings.push(check_sign_state(&config.sign_dir, user));
    findings.push(check_disk_space(&config.data_dir));
    findings.extend(check_memory(config));
    findings.extend(check_open_files_limit(status));
    findings.push(check_clock(config.network.constants.clock));

    // A running node occupies its own port, so the port is tested only when it is stopped.
    if !is_running(status) {
        findings.push(check_port_is_free(config.listen));
        findings.extend(config.http_port().and_then(|port| check_page_port(&port)));
    }
    if config.network.source == Source::Ledger {
        let own_try = check_ledger(config.ledger.as_deref(), config.network.clock.round_ms());
        findings.push(find_ledger_fault_of_node(status).unwrap_or(own_try));
    }

    findings.extend(sensors::check(Path::new(SYSFS_PATH)));
    findings.extend(check_os_support());
    findings.extend(check_publishers());
    findings
}

/// Who runs `check`. This decides whether an unreadable file is a problem.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum InvokingUser {
    /// The node's own user, who must be able to read its files.
    NodeUser,
    /// Another user, while the node runs, which shows that the node can read its files.
    OtherWhileRunning,
    /// Another user, while the node does not answer, so the state of its files is unknown.
    OtherWhileStopped,
}

impl InvokingUser {
    fn detect(config: &Settings, status: &Result<StatusDocument, CommandError>) -> InvokingUser {
        let paths = [&config.key, &config.data_dir, &config.sign_dir];
        if paths.into_iter().any(|path| is_owned_by_us(path)) {
            InvokingUser::NodeUser
        } else if status.is_ok() {
            InvokingUser::OtherWhileRunning
        } else {
            InvokingUser::OtherWhileStopped
        }
    }

    /// The finding for a file that this user may not read.
    fn permission_finding(self, subject: &'static str, path: &Path) -> Finding {
        if is_owned_by_us(path) {
            let message = format!("{} may not be read and written by its owner", path.display());
            let action = format!("give the rights back: `chmod -R u+rwX {}`", path.display());
            return Finding::critical(subject, message, &action);
        }
        let message = format!("{} is not for this user to see", path.display());
        match self {
            InvokingUser::NodeUser => Finding::critical(subject, message, file_permissions::ACTION),
            InvokingUser::OtherWhileRunning => {
                Finding::good(subject, format!("{message}; the node uses it"))
            }
            InvokingUser::OtherWhileStopped => {
                Finding::warning(subject, message, file_permissions::ACTION)
            }
        }
    }
}

fn is_owned_by_us(path: &Path) -> bool {
    let own_uid = rustix::process::geteuid().as_raw();
    fs::metadata(path).is_ok_and(|metadata| metadata.uid() == own_uid)
}

fn check_key_file(path: &Path, user: InvokingUser) -> Finding {
    match key_file::read_key(path) {
        Ok(_) => Finding::good("key", path.display().to_string()),
        Err(KeyError::Io { error, .. }) if file_permissions::is_denied(&error) => {
            user.permission_finding("key", path)
        }
        Err(error) => Finding::critical("key", error.to_string(), error.action()),
    }
}

fn check_directory(subject: &'static str, path: &Path, user: InvokingUser) -> Finding {
    let shown = path.display();
    let full_access = Access::READ_OK | Access::WRITE_OK | Access::EXEC_OK;
    let usable = fs::metadata(path).and_then(|metadata| {
        if !metadata.is_dir() {
            return Err(ErrorKind::NotADirectory.into());
        }
        Ok(access(path, full_access)?)
    });

    match usable {
        Ok(()) => {
            // The node may be unable to open a file that belongs to another user.
            let foreign_file = file_permissions::stranger(path)
                .or_else(|| file_permissions::stranger(&path.join("chain")));
            let Some(file) = foreign_file else { return Finding::good(subject, shown.to_string()) };

            let message =
                format!("{} does not belong to the owner of its directory", file.display());
            let action = format!("give it back: `sudo chown -R --reference={shown} {shown}`");
            Finding::critical(subject, message, &action)
        }
        Err(error) if file_permissions::is_denied(&error) => user.permission_finding(subject, path),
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

/// Checks the sign state's directory, and whether the state allows the node to sign.
fn check_sign_state(dir: &Path, user: InvokingUser) -> Finding {
    let found = check_directory("sign_state", dir, user);
    if found.level != Level::Good {
        return found;
    }
    match SignStateFile::look(dir).map(|look| look.state.protection) {
        Ok(ProtectionState::Unproven(reason)) => {
            Finding::critical("sign_state", reason.to_string(), advice(reason))
        }
        Ok(ProtectionState::Proven | ProtectionState::New | ProtectionState::Waiting) => found,
        Err(SignStateError::Io { source, .. }) if file_permissions::is_denied(&source) => {
            user.permission_finding("sign_state", dir)
        }
        // A key that was never used here has no sign state yet. The node creates it.
        Err(error @ SignStateError::Missing { .. }) => {
            Finding::warning("sign_state", error.to_string(), error.action())
        }
        Err(error) => Finding::critical("sign_state", error.to_string(), error.action()),
    }
}

fn check_memory(config: &Settings) -> Option<Finding> {
    let text = fs::read_to_string("/proc/meminfo").ok()?;
    let available = parse_available_memory(&text)?;
    let class = config.memory.name();
    let budget_mib = config.bounds().bytes() / MIB;
    let available_mib = available / MIB;
    let message = format!("{available_mib} MiB available; class {class}: {budget_mib} MiB at most");
    if available < LOW_MEMORY_BYTES {
        return Some(Finding::warning("memory", message, "stop what else runs here, or add swap"));
    }
    Some(Finding::good("memory", message))
}

fn is_running(status: &Result<StatusDocument, CommandError>) -> bool {
    !status.as_ref().is_err_and(CommandError::is_not_running)
}

/// Checks the limit on open files: the running node's if it reports one, or ours if the node is
/// stopped.
fn check_open_files_limit(status: &Result<StatusDocument, CommandError>) -> Option<Finding> {
    let limit = match status {
        Ok(status) => status.open_files_max?,
        Err(_) if is_running(status) => return None,
        Err(_) => process::open_files_max()?,
    };
    let message = format!("{limit} at most");
    if limit < LOW_OPEN_FILES_LIMIT {
        let action = "set LimitNOFILE=8192 in the service";
        return Some(Finding::warning("open_files", message, action));
    }
    Some(Finding::good("open_files", message))
}

fn check_clock(source: ClockSource) -> Finding {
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

/// Checks that the stopped node's port can be bound.
fn check_port_is_free(listen: Endpoint) -> Finding {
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

/// Checks that the page's port can be bound. A failure is only a warning if the port is optional,
/// or only for the home network.
fn check_page_port(port: &HttpPortConfig) -> Option<Finding> {
    let error = tcp::bind(port.at).err()?;
    // The service may have a right to low ports that this user lacks.
    if error.kind() == ErrorKind::PermissionDenied {
        return None;
    }

    let message = format!("{} for the page: {error}", port.at);
    let key = if port.is_optional { "local_page" } else { "http" };
    let action = format!("stop what listens there, or set `{key}` to another address");
    if port.is_optional || port.is_home_network_only {
        return Some(Finding::warning("port", message, &action));
    }
    Some(Finding::critical("port", message, &action))
}

/// The node reads the ledger as its own user and in its sandbox, so it may fail where we do not.
fn find_ledger_fault_of_node(status: &Result<StatusDocument, CommandError>) -> Option<Finding> {
    let ledger = status.as_ref().ok()?.status.as_ref()?.ledger.as_ref()?;
    if ledger.code.as_deref() == Some("locked") {
        return None;
    }
    let message = format!("the node cannot read it: {}", ledger.message.as_ref()?);
    Some(Finding::warning("ledger", message, ledger.action.as_ref()?))
}

fn check_ledger(path: Option<&Path>, round_ms: u64) -> Finding {
    let Some(path) = path else {
        return Finding::note("ledger", "none is configured: the node relies on readers and seals");
    };

    let mut file = LedgerFile::new(path);
    let shown = path.display();
    let newest = match file.read(None, LEDGER_READ_TIME) {
        LedgerNews::Fault(fault) => Err(fault),
        LedgerNews::Blocks { .. } | LedgerNews::Gone { .. } | LedgerNews::Anew => {
            file.newest_block()
        }
    };

    let action = "check that the PoW node runs and is in sync";
    match newest {
        Err(LedgerError::Locked) => {
            Finding::note("ledger", "it is being written, so its age is not known; check again")
        }
        Err(fault) => Finding::warning("ledger", format!("{shown}: {fault}"), fault.action()),
        Ok(None) => Finding::warning("ledger", format!("{shown} has no mined blocks"), action),
        Ok(Some(tip)) => {
            let now = SystemClock::start().now().wall;
            let message = format!("{shown}: {}", tip.describe_age(now));
            if tip.is_fresh(now, round_ms) {
                Finding::good("ledger", message)
            } else {
                Finding::warning("ledger", message, action)
            }
        }
    }
}

/// Reports a package that does not update itself. A program that is not from a package gets no
/// finding: whoever has installed it updates it.
fn check_publishers() -> Option<Finding> {
    let nobody = "this package names no publishers, so the node never updates itself";
    match Publishers::of_this_machine().state {
        PublishersState::Unnamed => {
            Some(Finding::warning("updates", nobody, how_to_trust_publishers()))
        }
        PublishersState::Offered => {
            let finding = Finding::note("updates", "the node does not update itself");
            Some(finding.with_action(how_to_trust_publishers()))
        }
        PublishersState::Trusted | PublishersState::NoPackage => None,
    }
}

/// How long the system gets security updates.
fn check_os_support() -> Option<Finding> {
    let support = OsSupport::of_machine()?;
    if support.ends_soon(SystemClock::start().now().wall) {
        let advice = system_support::OS_UPGRADE_ADVICE;
        return Some(Finding::warning("system", support.sentence(), advice));
    }
    Some(Finding::good("system", support.sentence()))
}

#[cfg(test)]
mod tests {
    use hypernode_core::types::hash::Hash;
    use hypernode_core::types::key::PublicKey;

    use super::*;

    #[test]
    fn available_memory_is_read_from_the_kernel_text() {
        let text = "MemTotal:  1000 kB\nMemAvailable:     70000 kB\n";
        assert_eq!(parse_available_memory(text), Some(70_000 * 1024));
        assert_eq!(
            (parse_available_memory(""), parse_available_memory("MemAvailable: x kB")),
            (None, None)
        );
    }

    #[test]
    fn key_that_others_may_read_and_a_port_in_use_are_critical() {
        let dir = tempfile::tempdir().expect("a folder");
        let path = dir.path().join("key.pem");
        assert_eq!(check_key_file(&path, InvokingUser::NodeUser).level, Level::Critical);
        fs::write(&path, "x").expect("it is ours");
        let wide = check_key_file(&path, InvokingUser::NodeUser);
        assert!(wide.level == Level::Critical && wide.action.is_some(), "{wide:?}");
        let taken = std::net::TcpListener::bind("127.0.0.1:0").expect("a free port");
        let port_of = taken.local_addr().expect("it has one").port();
        let listen = Endpoint { ip: [127, 0, 0, 1].into(), port: port_of };
        assert_eq!(check_port_is_free(listen).level, Level::Critical);
        drop(taken);
        assert_eq!(check_port_is_free(listen).level, Level::Good);
        assert_eq!(
            check_directory("database", &path, InvokingUser::NodeUser).level,
            Level::Critical
        );
        assert_eq!(
            check_directory("database", &dir.path().join("x"), InvokingUser::NodeUser).level,
            Level::Warning
        );
        assert_eq!(
            check_directory("database", dir.path(), InvokingUser::NodeUser).level,
            Level::Good
        );
        assert_eq!(check_ledger(Some(&path), 60_000).level, Level::Warning);
        assert_eq!(check_ledger(None, 60_000).level, Level::Note);
    }

    #[test]
    fn taken_port_of_the_page_is_critical_only_if_it_stops_the_start() {
        let taken = std::net::TcpListener::bind("127.0.0.1:0").expect("a free port");
        let port = taken.local_addr().expect("it has one").port();
        let required = HttpPortConfig {
            at: Endpoint { ip: [127, 0, 0, 1].into(), port },
            is_home_network_only: false,
            is_optional: false,
            requires_token: false,
            names: Vec::new(),
        };
        let optional = HttpPortConfig { is_optional: true, ..required.clone() };

        assert_eq!(check_page_port(&required).map(|found| found.level), Some(Level::Critical));
        assert_eq!(check_page_port(&optional).map(|found| found.level), Some(Level::Warning));
        drop(taken);
        assert!(check_page_port(&required).is_none());
    }

    #[test]
    fn sign_state_that_keeps_the_node_from_signing_is_not_called_good() {
        let dir = tempfile::tempdir().expect("a folder");
        let look = || check_sign_state(dir.path(), InvokingUser::NodeUser);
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
        let denied = action(InvokingUser::NodeUser.permission_finding("database", dir.path()));
        assert!(denied.contains("chmod -R u+rwX"), "{denied}");
        let listen = Endpoint { ip: [192, 0, 2, 1].into(), port: 4000 };
        let elsewhere = action(check_port_is_free(listen));
        assert!(elsewhere.contains("[::]:4000"), "{elsewhere}");
    }
}
