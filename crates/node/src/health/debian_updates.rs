//! Finds out whether a card still gets Debian's security updates.
//!
//! Debian's daily job reports success even if it has failed, so we check the dates of its files.

use std::os::unix::fs::MetadataExt;
use std::path::Path;

use hypernode_core::report::health::Reason;
use hypernode_core::types::clock::{DAY_MS, Timestamp};

pub(super) const APT_DIR: &str = "/var/lib/apt";
/// The job runs each day. A board that was off gets this long too.
const INSTALLED_MS_MAX: u64 = 3 * DAY_MS;
/// The list of security updates bears the date on which Debian has signed it, which is each week.
const LIST_MS_MAX: u64 = 14 * DAY_MS;

pub(super) fn find_problem(apt_dir: &Path, now: Timestamp, uptime_ms: u64) -> Option<Reason> {
    if uptime_ms < INSTALLED_MS_MAX {
        return None;
    }

    let lists = std::fs::read_dir(apt_dir.join("lists")).into_iter().flatten().flatten();
    let lists = lists.filter(|list| is_security_list(&list.file_name().to_string_lossy()));
    let list_ms = lists.filter_map(|list| read_age_ms(&list.path(), now)).min();
    let installed_ms = read_age_ms(&apt_dir.join("periodic/upgrade-stamp"), now);

    let why = if list_ms.is_none_or(|age_ms| age_ms > LIST_MS_MAX) {
        "the board cannot fetch Debian's security updates"
    } else if installed_ms.is_none_or(|age_ms| age_ms > INSTALLED_MS_MAX) {
        "Debian's security updates have failed for three days"
    } else {
        return None;
    };

    let text = format!("{why}; `journalctl -u 'apt-daily*'` says more");
    Some(Reason::new("system_updates_stopped", text))
}

fn is_security_list(file_name: &str) -> bool {
    file_name.contains("security") && file_name.ends_with("Release")
}

fn read_age_ms(path: &Path, now: Timestamp) -> Option<u64> {
    let seconds = path.metadata().ok()?.mtime().try_into().ok()?;
    Some(now.since(Timestamp::from_secs(seconds)))
}

#[cfg(test)]
mod tests {
    use std::fs::{self, File};
    use std::time::{Duration, UNIX_EPOCH};

    use super::*;

    #[test]
    fn old_or_missing_files_are_a_problem_once_the_board_has_had_its_time() {
        let dir = tempfile::tempdir().unwrap();
        let write = |name: &str, day: u64| {
            let path = dir.path().join(name);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            let date = UNIX_EPOCH + Duration::from_millis(day * DAY_MS);
            File::create(path).unwrap().set_modified(date).unwrap();
        };
        let found = |uptime_days| {
            find_problem(dir.path(), Timestamp(100 * DAY_MS), uptime_days * DAY_MS)
                .map(|it| it.text)
        };
        assert_eq!(found(1), None);
        assert!(found(4).unwrap().contains("cannot fetch"));
        write("lists/security.debian.org_dists_trixie-security_InRelease", 95);
        write("periodic/upgrade-stamp", 96);
        assert!(found(4).unwrap().contains("have failed"));
        write("periodic/upgrade-stamp", 99);
        assert_eq!(found(4), None);
    }
}
