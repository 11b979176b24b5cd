//! `registry colors`: the file `colored.json`, which plugins of a Bismuth node read.

use std::fs::{self, File, Permissions};
use std::io::{self, BufReader, ErrorKind, Write};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use argh::{ArgsInfo, FromArgs};
use hypernode_cli_support::error::{CommandError, CommandResult};
use hypernode_cli_support::exit::Exit;
use hypernode_cli_support::global_options::GlobalOptions;
use hypernode_cli_support::text::output::{Output, print_stderr};
use hypernode_core::contract::ledger_news::LedgerError;
use hypernode_node::disk::draft::Draft;
use hypernode_node::disk::ledger::{HostListsByColor as Lists, LedgerFile};
use serde::Serialize;

use super::replay::retry_while_locked;
use super::{failure, ledger_and_network};

/// The time between two polls of the ledger.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Print the coloured lists that the controller has published on a PoW ledger, as Bismuth's
/// colored.json.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "colors")]
pub(crate) struct Colors {
    /// the PoW ledger; without it that of the node's configuration
    #[argh(option)]
    pub ledger: Option<PathBuf>,

    /// the path of a network file, or main for Bismuth's own ledger; otherwise the node's
    #[argh(option)]
    pub network: Option<String>,

    /// write them to this file instead
    #[argh(option)]
    pub out: Option<PathBuf>,

    /// do it again whenever they change, until Ctrl-C
    #[argh(switch)]
    pub follow: bool,
}

#[derive(Serialize)]
struct ColorsReport<'a> {
    colors: &'a Lists,
}

impl Colors {
    /// Outputs the lists once, or on every change with `--follow`.
    #[allow(clippy::disallowed_methods, reason = "the command does nothing else")]
    pub(crate) fn run(self, global: &GlobalOptions, out: &mut Output) -> CommandResult {
        let (path, network) =
            ledger_and_network(global, self.ledger.as_deref(), self.network.as_deref())?;
        let controller = network.ledger.controller;

        let mut file = LedgerFile::new(&path);
        // The stamp is taken first, so that a change during the read is not missed.
        let mut stamp = file.change_stamp();
        let mut lists = retry_while_locked(|| file.read_host_lists(&controller))
            .map_err(|fault| failure(file.path(), &fault))?;
        self.output(global, &lists, out)?;
        if !self.follow {
            return Ok(Exit::Done);
        }

        let mut last_fault = None;
        loop {
            std::thread::sleep(POLL_INTERVAL);
            let new_stamp = file.change_stamp();
            if new_stamp == stamp && last_fault.is_none() {
                continue;
            }

            // All lists are read again, so a rollback needs no care.
            match file.read_host_lists(&controller) {
                Ok(found) => {
                    stamp = new_stamp;
                    last_fault = None;
                    if found != lists {
                        lists = found;
                        self.output(global, &lists, out)?;
                    }
                }
                Err(LedgerError::Locked) => {}
                // The PoW node may be fetching its ledger anew. The last lists stay until then.
                Err(fault) => {
                    if last_fault.as_ref() != Some(&fault) {
                        print_stderr(format_args!(
                            "{}: {fault}; trying again",
                            file.path().display()
                        ));
                    }
                    last_fault = Some(fault);
                }
            }
        }
    }

    fn output(
        &self,
        global: &GlobalOptions,
        colors: &Lists,
        out: &mut Output,
    ) -> Result<(), CommandError> {
        let text = escape_non_ascii(&serde_json::to_string(colors).expect("they are plain data"));
        if let Some(path) = &self.out {
            write(path, &text)?;
        }
        if global.json {
            out.json("registry.colors", &ColorsReport { colors })?;
        } else if let Some(path) = &self.out {
            out.line(format_args!("wrote {}", path.display()))?;
        } else {
            out.verbatim(text)?;
        }
        out.flush()
    }
}

/// Escapes all non-ASCII characters in JSON, as Python does, so that a plugin reads it in any
/// locale.
fn escape_non_ascii(json: &str) -> String {
    let mut escaped = String::new();
    for unit in json.encode_utf16() {
        match u8::try_from(unit) {
            Ok(byte @ b' '..=b'~') => escaped.push(char::from(byte)),
            Ok(_) | Err(_) => escaped += &format!("\\u{unit:04x}"),
        }
    }
    escaped
}

/// Whether a path is a regular file that is empty or holds coloured lists.
fn is_replaceable(path: &Path) -> io::Result<bool> {
    let metadata = fs::metadata(path)?;
    if !metadata.is_file() {
        return Ok(false);
    }
    if metadata.len() == 0 {
        return Ok(true);
    }
    let reader = BufReader::new(File::open(path)?);
    Ok(serde_json::from_reader::<_, Lists>(reader).is_ok())
}

/// Replaces the file in one step, since the PoW node may read it at any time. A file with other
/// content is refused, so that a mistyped path destroys nothing.
fn write(path: &Path, text: &str) -> Result<(), CommandError> {
    let failed = |error: io::Error| {
        CommandError::new(Exit::Failed, "cannot_write", format!("{}: {error}", path.display()))
            .action("name a file in a directory that this user may write")
    };

    let (target, draft) = match is_replaceable(path) {
        Ok(true) => {
            let target = fs::canonicalize(path).map_err(failed)?;
            let draft = Draft::with_permissions_of(&target, &target);
            (target, draft)
        }
        Ok(false) => {
            let message =
                format!("{} is there already, and holds no coloured lists", path.display());
            return Err(
                CommandError::new(Exit::Failed, "exists", message).action("name another file")
            );
        }
        Err(error) if error.kind() == ErrorKind::NotFound => {
            // The lists are public, and the PoW node is another user.
            let draft = Draft::create_beside(path).and_then(|mut draft| {
                draft.file().set_permissions(Permissions::from_mode(0o644))?;
                Ok(draft)
            });
            (path.to_owned(), draft)
        }
        Err(error) => return Err(failed(error)),
    };

    let mut draft = draft.map_err(failed)?;
    writeln!(draft.file(), "{text}").and_then(|()| draft.persist(&target)).map_err(failed)
}
