//! Finds what is wrong with the machine and with its updates. None of it makes the node unhealthy.

use std::path::{Path, PathBuf};

use hypernode_core::report::health::Reason;
use hypernode_core::types::clock::{DAY_MS, Monotonic, Now, Timestamp};
use hypernode_core::types::key::{PublicKey, SecretKey};
use hypernode_units::date::format_day;
use rustix::fs::{Access, access};
use rustix::io::Errno;
use rustix::system::sysinfo;

use super::{debian_updates, payouts};
use crate::disk::file_io::is_shortage;
use crate::disk::file_permissions;
use crate::disk::key_file::{self, KeyError};
use crate::disk::publishers::TRUSTED_FILE;
use crate::disk::update_status::UpdateStatus;
use crate::host::card::runs_card_image;
use crate::host::gauges::{self, Voltage};
use crate::host::process;
use crate::host::system_support::OsSupport;
use crate::settings::Settings;

/// The machine changes slowly, and each check reads a dozen files.
const CHECK_INTERVAL_MS: u64 = 15_000;
/// An updater that has not run for this long has stopped.
const UPDATER_SILENT_MS_MAX: u64 = 2 * DAY_MS;
/// The publishers may need weeks to sign.
const EXPIRY_WARNING_MS: u64 = 30 * DAY_MS;
/// After the machine has started, the updater gets this long to make up for the time it was off.
const UPDATER_START_MS: u64 = 30 * 60_000;

/// The problems that the last check of the machine has found.
pub struct MachineHealth {
    data_dir: PathBuf,
    sign_dir: PathBuf,
    key: PathBuf,
    public_key: PublicKey,
    problems: Vec<Reason>,
    /// What was wrong with the node's files when the key could last be read.
    file_problem: Option<Reason>,
    next_check_at: Monotonic,
}

impl MachineHealth {
    pub(crate) fn new(settings: &Settings, public_key: PublicKey) -> MachineHealth {
        MachineHealth {
            data_dir: settings.data_dir.clone(),
            sign_dir: settings.sign_dir.clone(),
            key: settings.key.clone(),
            public_key,
            problems: Vec::new(),
            file_problem: None,
            next_check_at: Monotonic(0),
        }
    }

    /// Checks the machine, unless that was done lately.
    pub(crate) fn find_problems(&mut self, updater_dir: &Path, now: Now) -> &[Reason] {
        if now.mono >= self.next_check_at {
            self.next_check_at = now.mono.plus(CHECK_INTERVAL_MS);
            self.problems = find_hardware_problems(Some(&self.data_dir));
            self.problems.extend(find_system_problems(updater_dir, now.wall));
            self.note_key(key_file::read_key(&self.key));
            self.problems.extend(self.file_problem.clone());
        }
        &self.problems
    }

    /// Updates `file_problem` from an attempt to read the key. A shortage of resources says nothing
    /// about the files, so the last finding then stands.
    fn note_key(&mut self, key: Result<SecretKey, KeyError>) {
        if matches!(&key, Err(KeyError::Io { error, .. }) if is_shortage(error)) {
            return;
        }
        let dirs = [&*self.data_dir, &self.data_dir.join("chain"), &self.sign_dir];
        self.file_problem = find_file_problem(key, self.public_key, &dirs);
    }
}

/// What is wrong with disk space, memory, temperature and power supply.
pub fn find_hardware_problems(data_dir: Option<&Path>) -> Vec<Reason> {
    let mut problems = Vec::new();
    if let Some(dir) = data_dir
        && let Ok(free) = gauges::read_free_bytes(dir)
        && free < gauges::DISK_FREE_WARNING_BYTES
    {
        let text = format!("the disk has only {} MiB free. Make room", free >> 20);
        problems.push(Reason::new("disk", text));
    }

    let sys = Path::new(gauges::SYSFS_PATH);
    if gauges::read_available_memory(sys).is_some_and(|bytes| bytes < gauges::LOW_MEMORY_BYTES) {
        let text = "the board is short of memory. Stop what else runs on it";
        problems.push(Reason::new("memory", text));
    }
    if gauges::read_millidegrees(sys).is_some_and(|heat| heat >= gauges::HOT_MILLIDEGREES) {
        let text = "the board is too hot. Give it a heat sink and air";
        problems.push(Reason::new("temperature", text));
    }
    if matches!(gauges::read_voltage(sys), Some(Voltage::Low | Voltage::WasLow)) {
        let text = "the power supply is too weak. Use one made for the board";
        problems.push(Reason::new("power", text));
    }
    problems
}

/// What would keep the node from starting again. It has its files open, so it runs on for now.
fn find_file_problem(
    key: Result<SecretKey, KeyError>,
    own: PublicKey,
    dirs: &[&Path],
) -> Option<Reason> {
    let text = match key {
        Err(KeyError::Wide { .. }) => "other users have access to the node's key",
        Err(KeyError::Io { error, .. }) if file_permissions::is_denied(&error) => {
            "the node may no longer read its key"
        }
        Err(_) => return Some(key_problem()),
        Ok(found) if found.public() != own => return Some(key_problem()),
        Ok(_) if dirs.iter().any(|dir| is_unusable(dir)) => {
            "some of the node's files have a wrong owner or wrong permissions"
        }
        Ok(_) => return None,
    };
    Some(Reason::new("permissions", format!("{text}; `hypernode check` says more")))
}

fn is_unusable(dir: &Path) -> bool {
    access(dir, Access::READ_OK | Access::WRITE_OK | Access::EXEC_OK) == Err(Errno::ACCESS)
        || file_permissions::stranger(dir).is_some()
}

fn key_problem() -> Reason {
    let text = "the key file no longer holds the node's key. Download a backup, and then restart \
                the board on its page";
    Reason::new("key_damaged", text)
}

fn find_system_problems(updater_dir: &Path, now: Timestamp) -> Vec<Reason> {
    let mut problems = Vec::new();
    if let Some(limit) = process::open_files_max()
        && limit < gauges::LOW_OPEN_FILES_LIMIT
    {
        problems.push(Reason::new("open_files", format!("the node may open only {limit} files")));
    }
    if let Some(support) = OsSupport::of_machine()
        && support.ends_soon(now)
    {
        problems.push(Reason::new("system", support.sentence()));
    }

    let uptime_ms = u64::try_from(sysinfo().uptime).unwrap_or_default() * 1000;
    let status = UpdateStatus::read(updater_dir)
        .unwrap_or_else(|_| UpdateStatus::of_damaged_file(updater_dir));
    let are_updates_wanted = match status.policy.as_deref() {
        Some(policy) => matches!(policy, "auto" | "notify"),
        None => Path::new(TRUSTED_FILE).exists(),
    };
    if are_updates_wanted && let Some(why) = why_updates_stopped(&status, now, uptime_ms) {
        let text = format!("{why}; `hypernode update status` says more");
        problems.push(Reason::new("updates_stopped", text));
    }
    problems.extend(find_expiry(&status, now));

    if runs_card_image() {
        let apt_dir = Path::new(debian_updates::APT_DIR);
        problems.extend(debian_updates::find_problem(apt_dir, now, uptime_ms));
    }
    problems.extend(payouts::find_problem(&payouts::TimerFiles::installed(), now, uptime_ms));
    problems
}

/// The updater's own words are left out, since not every client may see them.
fn why_updates_stopped(status: &UpdateStatus, now: Timestamp, uptime_ms: u64) -> Option<String> {
    if uptime_ms < UPDATER_START_MS {
        return None;
    }
    let silent_ms = status.checked_at.map_or(uptime_ms, |at| now.since(at));
    if silent_ms > UPDATER_SILENT_MS_MAX {
        return Some("the board has not looked for updates for more than two days".to_owned());
    }
    if let Some(remedy) = &status.remedy {
        return Some(format!("the board can get no further release: {remedy}"));
    }

    // A run that rejects a version also fails, but the next version is installed as usual.
    let problem = status.problem.as_ref()?;
    let is_rejection =
        status.rejected.as_ref().is_some_and(|rejected| problem.contains(&rejected.why));
    (!is_rejection).then(|| "the board's last attempt to get updates has failed".to_owned())
}

fn find_expiry(status: &UpdateStatus, now: Timestamp) -> Option<Reason> {
    let expires_at = status.expires_at?;
    if now >= expires_at || expires_at.since(now) > EXPIRY_WARNING_MS {
        return None;
    }
    let text = format!(
        "the release expires on {}, and boards then refuse it. Renew it, and have it signed again",
        format_day(expires_at)
    );
    Some(Reason::new("release_expiring", text))
}

#[cfg(test)]
mod tests {
    use std::fs::{self, Permissions};
    use std::os::unix::fs::PermissionsExt;

    use hypernode_core::types::key::SecretKey;

    use super::*;

    #[test]
    fn key_that_would_stop_the_next_start_is_reported() {
        let dir = tempfile::tempdir().unwrap();
        let [own, other] = [5, 6].map(|it| SecretKey::from_seed([it; 32]));
        let (path, pem) = (dir.path().join("key.pem"), own.to_pem());
        for (text, mode, code) in [
            (&*pem, 0o600, None),
            (&*pem, 0o644, Some("permissions")),
            ("", 0o600, Some("key_damaged")),
            (&other.to_pem(), 0o600, Some("key_damaged")),
        ] {
            fs::write(&path, text).unwrap();
            fs::set_permissions(&path, Permissions::from_mode(mode)).unwrap();
            assert_eq!(
                find_file_problem(key_file::read_key(&path), own.public(), &[dir.path()])
                    .map(|it| it.code)
                    .as_deref(),
                code
            );
        }
    }

    #[test]
    fn updates_have_stopped_when_the_updater_fails_or_stays_silent() {
        let have_stopped = |day: Option<u64>, problem: Option<&str>, uptime_ms| {
            let status = UpdateStatus {
                checked_at: day.map(|it| Timestamp(it * DAY_MS)),
                problem: problem.map(str::to_owned),
                ..UpdateStatus::default()
            };
            why_updates_stopped(&status, Timestamp(10 * DAY_MS), uptime_ms).is_some()
        };
        assert!(!have_stopped(Some(9), None, DAY_MS));
        assert!(have_stopped(Some(9), Some("the release has expired"), DAY_MS));
        assert!(have_stopped(Some(7), None, DAY_MS));
        assert!(!have_stopped(Some(7), None, 60_000), "the board was off");
        assert!(have_stopped(None, None, 3 * DAY_MS), "the updater has never run");
    }

    #[test]
    fn dead_end_comes_with_its_remedy() {
        let status = UpdateStatus {
            checked_at: Some(Timestamp(DAY_MS)),
            remedy: Some("tell the publishers".to_owned()),
            ..UpdateStatus::default()
        };
        let why = why_updates_stopped(&status, Timestamp(DAY_MS), DAY_MS).unwrap();
        assert_eq!(why, "the board can get no further release: tell the publishers");
    }

    #[test]
    fn release_is_expiring_in_its_last_thirty_days() {
        let status =
            UpdateStatus { expires_at: Some(Timestamp(100 * DAY_MS)), ..UpdateStatus::default() };
        let is_expiring = |day: u64| find_expiry(&status, Timestamp(day * DAY_MS)).is_some();
        assert!(!is_expiring(69));
        assert!(is_expiring(70) && is_expiring(99));
        assert!(!is_expiring(100), "the updater then reports a dead end");
    }

    #[test]
    fn shortage_neither_blames_the_key_nor_clears_it() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("key.pem");
        let mut health = MachineHealth {
            data_dir: dir.path().to_owned(),
            sign_dir: dir.path().to_owned(),
            key: path.clone(),
            public_key: PublicKey([1; 32]),
            problems: Vec::new(),
            file_problem: None,
            next_check_at: Monotonic(0),
        };
        let failed = |errno: Errno| Err(KeyError::Io { path: path.clone(), error: errno.into() });

        for errno in [Errno::MFILE, Errno::NFILE, Errno::NOMEM] {
            health.note_key(failed(errno));
            assert!(health.file_problem.is_none(), "{errno}");
        }
        health.note_key(failed(Errno::IO));
        health.note_key(failed(Errno::MFILE));
        assert_eq!(health.file_problem.unwrap().code, "key_damaged");
    }
}
