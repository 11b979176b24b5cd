//! Where releases are: a web server or a directory. Nothing that comes from there is trusted here.
//!
//! Downloads are left to apt, which every board has, and which knows about proxies and certificates. It has no limits of its own,
//! so `prlimit` and `timeout` keep a server from filling the disk or from sending a byte an hour.
//!
//! The process that downloads may be taken over by the server, and could change its file after we have verified it. So it writes
//! into a directory that is thrown away, and whoever asks for a file gets it open: he has to copy the bytes that he verifies.

use std::fmt;
use std::fs::{File, OpenOptions};
use std::io::{self, Read};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::str::FromStr;

use rustix::fs::OFlags;
use serde::Deserialize;

use crate::cli::exit::Exit;
use crate::cli::failure::Failure;
use crate::cli::input::file::refused;

const APT_HELPER: &str = "/usr/lib/apt/apt-helper";
/// Seconds for each download, and one more for each so many bytes: slower servers are given up.
const SECONDS: u64 = 60;
const BYTES_PER_SECOND: u64 = 8 * 1024;

/// A place that holds a release.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(try_from = "String")]
pub enum Source {
    /// Without the last `/`.
    Web(String),
    Directory(PathBuf),
}

impl FromStr for Source {
    type Err = String;

    fn from_str(text: &str) -> Result<Source, String> {
        let is_web = text.starts_with("https://") || text.starts_with("http://");
        match text {
            _ if is_web => Ok(Source::Web(text.trim_end_matches('/').to_owned())),
            "" => Err("the place is empty".to_owned()),
            _ if text.contains("://") => {
                Err(format!("{text:?} begins neither with https:// nor with http://"))
            }
            _ => std::path::absolute(text).map(Source::Directory).map_err(|it| it.to_string()),
        }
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
    /// A text of the release, of at most `most` bytes.
    pub fn text(&self, name: &str, most: u64) -> Result<String, Failure> {
        let mut text = String::new();
        let read = self.open(name, most)?.take(most).read_to_string(&mut text);
        read.map(|_| text).map_err(|error| self.failure(name, &error))
    }

    /// A file of the release, of at most `most` bytes. Whoever has made it may still write to it: read it once, and no further
    /// than that.
    pub fn open(&self, name: &str, most: u64) -> Result<File, Failure> {
        let opened = match self {
            Source::Directory(directory) => open(&directory.join(name)),
            Source::Web(address) => download(&format!("{address}/{name}"), most + 1),
        };
        let checked = opened.and_then(|file| match file.metadata()?.len() {
            // apt gets nothing from a server that does not say how long a file is, and calls that a success.
            0 => Err(io::Error::other("it is empty")),
            size if size > most => Err(io::Error::other(format!("it is larger than {most} bytes"))),
            _ => Ok(file),
        });
        checked.map_err(|error| self.failure(name, &error))
    }

    fn failure(&self, name: &str, error: &io::Error) -> Failure {
        let place = format!("{self}/{name}");
        if error.kind() == io::ErrorKind::StorageFull {
            return refused("storage", format!("{place} cannot be kept"), error);
        }
        Failure::new(Exit::Unreachable, "release_unreachable", format!("{place}: {error}"))
            .action("look at the place, and at the connection")
    }
}

/// Opens a plain file. A pipe would make us wait for ever, and to open a device can do anything.
fn open(path: &Path) -> io::Result<File> {
    let is_file = |it: std::fs::Metadata| match it.is_file() {
        true => Ok(()),
        false => Err(io::Error::other("it is no plain file")),
    };
    path.symlink_metadata().and_then(is_file)?;
    let flags = OFlags::NOFOLLOW | OFlags::NONBLOCK;
    let flags = i32::try_from(flags.bits()).map_err(io::Error::other)?;
    let file = OpenOptions::new().read(true).custom_flags(flags).open(path)?;
    file.metadata().and_then(is_file)?;
    Ok(file)
}

fn download(address: &str, most: u64) -> io::Result<File> {
    if !Path::new(APT_HELPER).exists() {
        let message =
            format!("there is no {APT_HELPER} here: copy the directory, and name it with --source");
        return Err(io::Error::other(message));
    }
    let directory = tempfile::tempdir()?;
    let path = directory.path().join("file");
    if rustix::process::geteuid().is_root() {
        // Then apt downloads as this user, who has no other rights. Without him it says so, and goes on as root.
        let _ = Command::new("chown").arg("_apt").arg(directory.path()).output();
    }
    let seconds = SECONDS + most / BYTES_PER_SECOND;
    let output = Command::new("timeout")
        .args([&seconds.to_string(), "prlimit", &format!("--fsize={most}"), APT_HELPER])
        // Nothing is to be asked twice: the time is for one answer.
        .args(["-o", "Acquire::Retries=0", "download-file", address])
        .arg(&path)
        .env("LC_ALL", "C")
        .stdin(Stdio::null())
        .output()?;
    let file = open(&path);
    // apt does not say that a file has reached its limit, and calls it an error of the disk.
    let is_full = file.as_ref().is_ok_and(|file| file.metadata().is_ok_and(|it| it.len() >= most));
    if output.status.success() || is_full {
        return file;
    }
    if output.status.code() == Some(TIMED_OUT) {
        return Err(io::Error::other(format!("it did not come in {seconds} seconds")));
    }
    let said = String::from_utf8_lossy(&output.stderr).into_owned();
    let error = said.lines().find_map(|line| line.strip_prefix("E: "));
    Err(io::Error::other(error.unwrap_or("apt could not download it").to_owned()))
}

/// What `timeout` ends with when it has ended a command.
const TIMED_OUT: i32 = 124;
