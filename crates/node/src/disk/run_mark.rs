//! A file, the *mark*, by which `run --rescue` learns that its last process has died, since systemd
//! does not say so. It also tells the watcher why a node cannot start.
//!
//! A power cut must not count as a death, or each one would cost a long check. So the mark lies
//! beside the API's socket, in a directory that the package keeps in memory. Without the package
//! the mark may outlast a power cut, and is then recognised by its boot id. The package cannot rely
//! on that id, because its sandbox hides it.

use std::fs::{self, Permissions};
use std::io::{self, Write};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use super::file_io::read_with_metadata;
use super::{directory, json_file};
use crate::host::process::{boot_id, uptime_ms};

const EARLY_PANIC_MS: u64 = 60_000;

/// What has happened since the node last stopped in order.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct RunMark {
    boot: Option<Vec<u8>>,
    /// Whether the next start has to check the database. Set while a node runs.
    pub needs_check: bool,
    /// How many starts in a row have died, or may still die, at their beginning or during their check.
    pub early_deaths: u32,
    /// How many repairs the board has begun by itself since the node last started, or served its page.
    pub repairs: u32,
    /// What is wrong, in words for the owner. Set while the page with the repairs is served.
    pub trouble: Option<String>,
    /// What that page offers, for `hypernode repair`. Only the rescue service knows its form.
    pub question: Option<serde_json::Value>,
    /// How many repairs `hypernode repair` has made. The page's process starts again after each.
    pub commands: u32,
}

impl RunMark {
    /// Forgets the deaths and the repairs, once the node has run or its owner is asked.
    pub fn reset_counts(&mut self) {
        self.early_deaths = 0;
        self.repairs = 0;
    }

    /// A mark counts as one of this boot unless both ids are known, and differ.
    fn is_of_this_boot(&self) -> bool {
        match (&self.boot, boot_id()) {
            (Some(then), Some(now)) => *then == now,
            _ => true,
        }
    }
}

/// The file with a [`RunMark`]. Most errors are ignored, since a node must start without it too.
#[derive(Debug, Clone)]
pub struct RunMarkFile(PathBuf);

impl RunMarkFile {
    pub fn beside(socket: &Path) -> RunMarkFile {
        let mut path = socket.to_owned();
        path.as_mut_os_string().push(".mark");
        RunMarkFile(path)
    }

    /// A mark of an earlier boot counts as none.
    pub fn read(&self) -> RunMark {
        let Ok(Some((bytes, _))) = read_with_metadata(&self.0) else { return RunMark::default() };
        json_file::parse(&bytes).filter(RunMark::is_of_this_boot).unwrap_or_default()
    }

    pub fn folder(&self) -> &Path {
        directory::folder_of(&self.0)
    }

    pub fn update(&self, change: impl FnOnce(&mut RunMark)) {
        let _ = self.try_update(change);
    }

    /// Fails unless the next process can read the new count.
    pub fn count_repair(&self) -> io::Result<()> {
        let count = self.read().repairs.saturating_add(1);
        self.try_update(|mark| mark.repairs = count)?;
        if self.read().repairs == count { Ok(()) } else { Err(io::Error::other("it is not kept")) }
    }

    fn try_update(&self, change: impl FnOnce(&mut RunMark)) -> io::Result<()> {
        let mut mark = RunMark { boot: boot_id(), ..self.read() };
        change(&mut mark);
        directory::replace(&self.0, |file| {
            // The watcher is in the node's group.
            file.set_permissions(Permissions::from_mode(0o640))?;
            file.write_all(&serde_json::to_vec(&mark)?)
        })
    }

    /// Lets a panic in the first minute count as an early death. A signal counts only in the first
    /// second, since a crash cannot be told from an owner's `kill`.
    pub fn count_early_panic(&self) {
        let file = self.clone();
        let deaths = self.read().early_deaths;
        let started_at = uptime_ms();
        let next_hook = std::panic::take_hook();
        std::panic::set_hook(Box::new(move |panic| {
            if uptime_ms() < started_at + EARLY_PANIC_MS {
                file.update(|mark| mark.early_deaths = deaths);
            }
            next_hook(panic);
        }));
    }

    pub fn delete(&self) {
        let _ = fs::remove_file(&self.0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mark_from_before_a_power_cut_asks_for_no_check() {
        let dir = tempfile::tempdir().unwrap();
        let file = RunMarkFile::beside(&dir.path().join("api.sock"));
        file.update(|it| it.needs_check = true);
        assert!(file.read().needs_check);
        file.update(|it| it.boot = Some(b"another".to_vec()));
        assert!(!file.read().needs_check);
    }
}
