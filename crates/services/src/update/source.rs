//! Where releases are: a web server or a directory. Nothing that comes from there is trusted here.
//!
//! Downloads are left to apt, which every board has, and which knows about proxies and
//! certificates. It has no limits of its own, so `prlimit` and `timeout` keep a server from filling
//! the disk or from sending a byte an hour.
//!
//! The server could compromise the downloading process, which could then change the file after we
//! have verified it. So downloads go into a directory of their own, and callers get an open file from
//! which they must copy the bytes that they verify.

use std::fmt;
use std::fs::{File, Metadata, OpenOptions};
use std::io::{self, Read};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::str::FromStr;

use hypernode_cli_support::error::CommandError;
use hypernode_cli_support::exit::Exit;
use hypernode_cli_support::input::file::io_failure;
use rustix::fs::OFlags;
use serde::Deserialize;

/// The directory of the last fetched release (`systemd/hypernode-update-fetch.service`).
pub(super) const FETCH_DIR: &str = "/var/lib/hypernode-update-fetch";
/// The name that a download gets in its directory.
pub(super) const DOWNLOADED_FILE: &str = "file";
const APT_HELPER: &str = "/usr/lib/apt/apt-helper";
/// The base time limit of a download. It grows by a second for every `DOWNLOAD_BYTES_PER_SEC_MIN`
/// bytes.
const TIMEOUT_SECONDS: u64 = 60;
const DOWNLOAD_BYTES_PER_SEC_MIN: u64 = 8 * 1024;

/// A place that holds a release.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(try_from = "String")]
pub enum Source {
    /// A base URL without a trailing slash.
    Web(String),
    Directory(PathBuf),
}

impl FromStr for Source {
    type Err = String;

    fn from_str(text: &str) -> Result<Source, String> {
        if text.starts_with("https://") || text.starts_with("http://") {
            return Ok(Source::Web(text.trim_end_matches('/').to_owned()));
        }
        if text.is_empty() {
            return Err("the place is empty".to_owned());
        }
        if text.contains("://") {
            return Err(format!("{text:?} begins neither with https:// nor with http://"));
        }
        std::path::absolute(text).map(Source::Directory).map_err(|error| error.to_string())
    }
}

impl TryFrom<String> for Source {
    type Error = String;

    fn try_from(text: String) -> Result<Source, String> {
        text.parse()
    }
}

impl fmt::Display for Source {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Source::Web(address) => f.write_str(address),
            Source::Directory(directory) => directory.display().fmt(f),
        }
    }
}

impl Source {
    /// Reads a text file of the release, of at most `most` bytes.
    pub(crate) fn text(&self, name: &str, most: u64) -> Result<String, CommandError> {
        let mut text = String::new();
        let file = self.open(name, most)?;
        file.take(most).read_to_string(&mut text).map_err(|error| self.failure(name, &error))?;
        Ok(text)
    }

    /// Opens a file of the release. An attacker may still be writing to it, so read it only once,
    /// and no more than `most` bytes.
    pub(crate) fn open(&self, name: &str, most: u64) -> Result<File, CommandError> {
        self.open_through(None, name, most)
    }

    /// Like [`Source::open`]. A download goes into `folder`, and goes on from what an earlier one has
    /// left there. Without a folder it goes into a temporary one.
    pub(super) fn open_through(
        &self,
        folder: Option<&Path>,
        name: &str,
        most: u64,
    ) -> Result<File, CommandError> {
        let address = format!("{self}/{name}");
        let opened = match (self, folder) {
            (Source::Directory(directory), _) => open(&directory.join(name)),
            (Source::Web(_), Some(folder)) => download(&address, most + 1, folder),
            (Source::Web(_), None) => {
                tempfile::tempdir().and_then(|folder| download(&address, most + 1, folder.path()))
            }
        };
        opened.and_then(|file| check_size(file, most)).map_err(|error| self.failure(name, &error))
    }

    fn failure(&self, name: &str, error: &io::Error) -> CommandError {
        let place = format!("{self}/{name}");
        if error.kind() == io::ErrorKind::StorageFull {
            return io_failure("storage", format!("{place} cannot be kept"), error);
        }
        CommandError::new(Exit::Unreachable, "release_unreachable", format!("{place}: {error}"))
            .action(
                "check the connection, and that the source is the directory of a signed release",
            )
    }
}

/// Checks a source that publishers give to other machines. A web address without its scheme would
/// pass as a directory, and no card would ever update.
pub(super) fn check_absolute(source: &str) -> Result<(), String> {
    if !source.starts_with('/') && !source.contains("://") {
        return Err("source must begin with https:// or /".to_owned());
    }
    Ok(())
}

fn check_size(file: File, most: u64) -> io::Result<File> {
    match file.metadata()?.len() {
        // apt gets nothing from a server that does not say how long a file is, and calls that a
        // success.
        0 => Err(io::Error::other("it is empty")),
        size if size > most => Err(io::Error::other(format!("it is larger than {most} bytes"))),
        _ => Ok(file),
    }
}

/// Opens a plain file. A pipe would make us wait for ever, and to open a device can do anything.
fn open(path: &Path) -> io::Result<File> {
    check_plain_file(&path.symlink_metadata()?)?;
    let flags = OFlags::NOFOLLOW | OFlags::NONBLOCK;
    let flags = i32::try_from(flags.bits()).map_err(io::Error::other)?;
    let file = OpenOptions::new().read(true).custom_flags(flags).open(path)?;
    check_plain_file(&file.metadata()?)?;
    Ok(file)
}

fn check_plain_file(metadata: &Metadata) -> io::Result<()> {
    if !metadata.is_file() {
        return Err(io::Error::other("it is no plain file"));
    }
    Ok(())
}

/// Downloads `address` into `folder` with apt. If the folder has the beginning of the file, with
/// the date of the server's file, apt asks only for the rest.
fn download(address: &str, most: u64, folder: &Path) -> io::Result<File> {
    if !Path::new(APT_HELPER).exists() {
        let message =
            format!("there is no {APT_HELPER} here: copy the directory, and name it with --source");
        return Err(io::Error::other(message));
    }

    if rustix::process::geteuid().is_root() {
        // apt then downloads as the unprivileged user `_apt`. If that user is missing, apt warns
        // and stays root.
        let _ = Command::new("chown").arg("_apt").arg(folder).output();
    }

    let seconds = TIMEOUT_SECONDS + most / DOWNLOAD_BYTES_PER_SEC_MIN;
    let output = Command::new("timeout")
        .args([&seconds.to_string(), "prlimit", &format!("--fsize={most}"), APT_HELPER])
        // Retries are off, because the time limit covers one attempt.
        .args(["-o", "Acquire::Retries=0", "download-file", address])
        // `_apt` may be unable to pass through the folders above, and apt would then stay root.
        .arg(DOWNLOADED_FILE)
        .current_dir(folder)
        .env("LC_ALL", "C")
        .stdin(Stdio::null())
        .output()?;

    let file = open(&folder.join(DOWNLOADED_FILE));
    // apt does not say that a file has reached its limit, and calls it an error of the disk.
    let has_reached_limit = file
        .as_ref()
        .is_ok_and(|file| file.metadata().is_ok_and(|metadata| metadata.len() >= most));
    if output.status.success() || has_reached_limit {
        return file;
    }

    if output.status.code() == Some(TIMEOUT_EXIT_CODE) {
        return Err(io::Error::other(format!("it did not come in {seconds} seconds")));
    }
    let stderr = String::from_utf8_lossy(&output.stderr).into_owned();
    let error = stderr.lines().find_map(|line| line.strip_prefix("E: "));
    Err(io::Error::other(error.unwrap_or("apt could not download it").to_owned()))
}

/// The exit code of `timeout` when the time limit was reached.
const TIMEOUT_EXIT_CODE: i32 = 124;
