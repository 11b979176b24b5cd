//! Tells the owner which files were damaged, and what that has cost.
//!
//! The code that finds a damaged file keeps the damaged copy, its *remains*, beside it. This module
//! looks for those remains, so the warning outlasts a restart, and covers the files of the watcher
//! and the updater too.

use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use hypernode_core::report::health::Reason;
use hypernode_core::types::clock::{DAY_MS, Monotonic, Now};

use crate::disk::login_file::LoginFile;
use crate::disk::repair_note::Repair;
use crate::disk::restore_file::LastBackup;
use crate::disk::settings::SettingsFile;
use crate::disk::small_file::DamageOutcome;
use crate::disk::tokens::TokenFile;
use crate::disk::{payout_file, recovery_state};

/// How long the warning about a damaged file lasts.
const WARNING_MS: u64 = DAY_MS;
/// How often the files that are seldom needed are read, so that damage is found early.
const READ_INTERVAL_MS: u64 = 60_000;
const NOTHING_LOST: &str = "It was repaired, and nothing is lost";
const WATCHER_FILE: &str = "watch.json";
/// The files of the data directory, and what the loss of each means for the owner. Caches that are
/// made again in full, such as `ledger.summary`, are not listed.
const FILES: [(&str, &str); 17] = [
    ("settings.json", "Your settings are lost, so check them on the page, above all your contact"),
    ("login.json", "The password is lost, and \"Log in\" in the manual says how to set a new one"),
    ("tokens.json", "Logins from before that have ended, so give your programs new tokens"),
    ("backup.json", "The board has forgotten your last backup, so keep that file and make another"),
    ("restore.json", "The restore cannot be finished, so restore your backup again"),
    ("members-to-drop.json", "Vote again to remove the members that are gone"),
    (payout_file::FILE, "The amounts of your older payouts may be lost, so keep your last backup"),
    ("watched.json", NOTHING_LOST),
    (recovery_state::FILE, NOTHING_LOST),
    (WATCHER_FILE, "You may miss some alerts, or get them a second time"),
    ("status.history", "Some of the board's figures from past hours are lost"),
    ("archive-state.json", "The time of the last push to the archive is lost"),
    ("line/verdicts.json", "The causes of past outages are lost"),
    ("line/mark", "The cause of the last outage may be lost"),
    ("monitors/secrets.json", "The headers and ping addresses of your monitors must be set again"),
    ("monitors/state", "The latest results of the monitors are lost"),
    ("monitors/history", "The history of the monitors is lost"),
];
const UPDATER_FILE: (&str, &str) = ("memory.toml", "The board has forgotten its past updates");
/// The warning about the loss of these lasts until the owner has made them again.
const MADE_BY_OWNER: [&str; 2] = ["settings.json", "login.json"];

/// The damage that this process has noticed.
#[derive(Default)]
pub(crate) struct DamagedFiles {
    next_read: Monotonic,
    /// The remains that were recent when we first saw them, and when their warnings end. Their
    /// dates alone would not do, since a board's clock jumps soon after its start.
    seen: Vec<(PathBuf, Monotonic)>,
    /// When the warning ends about a loss that the watcher has reported.
    watcher_warning_end: Monotonic,
}

impl DamagedFiles {
    /// The package's watcher keeps its memory where the node cannot look, so it reports a loss.
    pub(crate) fn note_watcher_loss(&mut self, now: Monotonic) {
        self.watcher_warning_end = now.plus(WARNING_MS);
    }

    /// Sums up all recent damage in one warning. The node still counts as healthy, so that the updater
    /// does not roll a new version back because of it.
    pub(crate) fn find_problem(
        &mut self,
        data_dir: &Path,
        updater_dir: &Path,
        now: Now,
    ) -> Option<Reason> {
        if now.mono >= self.next_read {
            self.next_read = now.mono.plus(READ_INTERVAL_MS);
            // Reading a file repairs it, or leaves its remains for the search below. Other errors are
            // reported when the file is needed.
            let _ = LoginFile::in_dir(data_dir).read();
            let _ = TokenFile::in_dir(data_dir).list();
            let _ = SettingsFile::in_dir(data_dir).read();
            let _ = LastBackup::read(data_dir);
        }

        self.seen.retain(|(_, until)| now.mono < *until);

        let mut losses = Vec::new();
        let mut is_any_damaged = false;
        let files = FILES.iter().map(|file| (data_dir, file)).chain([(updater_dir, &UPDATER_FILE)]);
        for (dir, (name, loss)) in files {
            let path = dir.join(name);
            let remains = DamageOutcome::Lost.remains_of(&path);
            let awaits_owner = MADE_BY_OWNER.contains(name) && remains.exists() && !path.exists();
            let is_reported = *name == WATCHER_FILE && now.mono < self.watcher_warning_end;
            let is_lost = self.is_recent(remains, now) || awaits_owner || is_reported;

            if is_lost && *loss != NOTHING_LOST {
                losses.push(*loss);
            }
            let is_repaired = self.is_recent(DamageOutcome::Repaired.remains_of(&path), now);
            is_any_damaged |= is_repaired || is_lost;
        }

        let repairs =
            Repair::ALL.into_iter().filter(|repair| self.is_recent(repair.path(data_dir), now));
        losses.extend(repairs.map(Repair::describe));

        if !is_any_damaged && losses.is_empty() {
            return None;
        }
        let result = if losses.is_empty() { NOTHING_LOST.to_owned() } else { losses.join(". ") };
        let text = format!(
            "a file on this board's card or disk was damaged. {result}. Keep a backup, and \
             replace the card if this happens again"
        );
        Some(Reason::new("file_damaged", text))
    }

    fn is_recent(&mut self, remains: PathBuf, now: Now) -> bool {
        let Ok(metadata) = remains.symlink_metadata() else { return false };
        if self.seen.iter().any(|(path, _)| *path == remains) {
            return true;
        }
        let found_ms = u64::try_from(metadata.mtime()).unwrap_or(0).saturating_mul(1_000);
        let left_ms = WARNING_MS.saturating_sub(now.wall.0.abs_diff(found_ms));
        if left_ms == 0 {
            return false;
        }
        self.seen.push((remains, now.mono.plus(left_ms)));
        true
    }
}

#[cfg(test)]
mod tests {
    use hypernode_core::report::health::Health;
    use hypernode_core::types::clock::Timestamp;

    use super::*;
    use crate::host::clock::SystemClock;

    #[test]
    fn damage_alerts_the_owner_and_gives_the_updater_no_cause_to_roll_back() {
        for has_copy in [true, false] {
            let (dir, mut files) = (tempfile::tempdir().unwrap(), DamagedFiles::default());
            let (dir, start) = (dir.path(), SystemClock::start().now());
            let mut find = |running_ms, days: u64| {
                let mut now = start;
                now.mono = Monotonic(running_ms);
                now.wall = Timestamp(start.wall.0 + days * DAY_MS);
                files.find_problem(dir, dir, now)
            };
            if has_copy {
                SettingsFile::in_dir(dir).write(&Default::default()).unwrap();
            }
            assert!(find(0, 0).is_none());
            std::fs::write(dir.join("settings.json"), [0; 9]).unwrap();
            let reason = find(READ_INTERVAL_MS, 0).unwrap();
            assert_eq!(reason.health, Health::Healthy);
            assert!(reason.raises_alert(true) && reason.raises_alert(false));
            assert_eq!(reason.text.contains(NOTHING_LOST), has_copy);
            assert!(find(READ_INTERVAL_MS, 7).is_some(), "the clock was set");
            assert_eq!(find(2 * DAY_MS, 9).is_none(), has_copy);
        }
    }
}
