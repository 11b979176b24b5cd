//! Starts a node whose files may be damaged (`docs/operate/repair.md`).
//!
//! The owner of a board may have only a phone, and may be away. So with `run --rescue`, a start that
//! fails or dies does not end in an exit code. `examine` gathers the `facts` about each file, and
//! `next` decides from them. If a repair loses nothing, `board` takes its `steps` at once. Otherwise
//! `page` serves the buttons at the node's address, behind the node's login. After a repair the
//! process starts again, which shows whether another part is damaged too. `command` offers the same
//! buttons to an owner with a shell. Read `next` first.
//!
//! The node's socket stays closed meanwhile. So commands, the watcher and the updater see a node
//! that is down, and a release that cannot start is still rolled back.
//!
//! May import: `change`, `setup`.

use std::fs;
use std::path::{Path, PathBuf};

use hypernode_cli_support::error::CommandError;
use hypernode_cli_support::input::config::raw::drop_in_files;
use hypernode_cli_support::input::config::{self, Layers};
use hypernode_cli_support::input::parent;
use hypernode_cli_support::text::output::print_stderr;
use hypernode_node::disk::directory::{Lock, LockError};
use hypernode_node::disk::file_permissions::restore_owner_bits;
use hypernode_node::disk::run_mark::RunMarkFile;
use hypernode_node::disk::sign_state_file;
use hypernode_node::driver::{AfterStop, Rescue};
use hypernode_node::settings::API_SOCKET;

use super::change::install::{self, Installed};
use super::change::last_good::LastGood;
use super::change::last_good::review::{Finding, Review};
use board::Board;
use next::Next;
pub use trouble::RepairAction;

mod backup;
mod board;
pub mod command;
mod database;
mod examine;
mod facts;
mod new_key;
mod next;
mod page;
mod question;
mod routes;
mod steps;
mod trouble;

/// The main configuration file, also if the installed one has vanished.
pub fn main_file(named: Option<&Path>) -> Option<PathBuf> {
    if let Some(file) = config::main_file(named) {
        return Some(file);
    }
    let installed = Path::new(config::FILE);
    has_lost_configuration(installed).then(|| installed.into())
}

/// Whether a node's configuration has vanished, while its key or its sign state is still there.
pub fn has_lost_configuration(config: &Path) -> bool {
    if config.exists() {
        return false;
    }
    let Ok(Review { layers, .. }) = Review::of(config) else { return false };
    layers.key().exists() || layers.sign_state_dir().join(sign_state_file::FILE).exists()
}

/// The socket at which a node with a damaged configuration would answer. The package's watcher may
/// not read the configuration's last good copy, so it gets the default socket.
pub fn find_socket(named: Option<&Path>) -> Option<PathBuf> {
    let config = main_file(named)?;
    if let Ok(review) = Review::of(&config)
        && let Ok(socket) = review.layers.api_socket()
    {
        return Some(socket);
    }
    (config == Path::new(config::FILE)).then(|| API_SOCKET.into())
}

/// Whether the node of this configuration cannot start, and has said so for its page.
pub fn waits_on_its_page(named: &Path) -> bool {
    find_socket(Some(named))
        .is_some_and(|socket| RunMarkFile::beside(&socket).read().trouble.is_some())
}

/// The package's first step of a start, which alone may write beside the configuration.
pub fn install_only(config: &Path) -> Result<(), CommandError> {
    install::configuration(&review(config)?.layers)?;
    save_good_files(config);
    Ok(())
}

/// Repairs what it can, and then calls `run_node`. Returns a failure only if there is no page, or if
/// the page would not help.
pub fn supervise(
    config: &Path,
    run_node: impl FnOnce(Layers, Option<Rescue>) -> Result<AfterStop, CommandError>,
) -> Result<AfterStop, CommandError> {
    let Review { layers, .. } = review(config)?;
    parent::exit_with_parent(&layers)?;
    if is_running(&layers) {
        // This fails with the usual error, and leaves the files of the running node alone.
        return run_node(layers, None);
    }

    // Installing a prepared change may replace the configuration, so that is read again.
    let installed = install::all(&layers);
    let board = Board::new(config, review(config)?)?;
    match installed {
        Ok(Installed::All) => {}
        Ok(Installed::GivenUp(failure)) => board.note_failed_repair(failure),
        Err(failure) => {
            board.note_failed_repair(failure.clone());
            board.note_failed_start(failure);
        }
    }

    // `run_node` can be called only once. After a failed start, `next_step` never asks for another.
    let mut run_node = Some(run_node);
    loop {
        match board.next_step() {
            next @ (Next::Start | Next::StartAndCheck) => {
                let run_node = run_node.take().expect("a process starts its node once");
                save_good_files(config);
                let layers = Review::of(config)?.layers;
                let rescue = board.begin_run(next == Next::StartAndCheck);
                match run_node(layers, Some(rescue)) {
                    Ok(after) => {
                        board.end_run();
                        return Ok(after);
                    }
                    // This counts as an early death, so the next process checks first, and decides.
                    Err(failure) if board.is_unchecked() && failure.has_code("database") => {
                        print_stderr(failure.message());
                        return Ok(AfterStop::Restart);
                    }
                    Err(failure) => board.note_failed_start(failure),
                }
            }
            Next::CheckDatabase => board.check_database(),
            Next::Repair(repair, trouble) => {
                if board.repair_by_itself(repair, &trouble) {
                    return Ok(AfterStop::Restart);
                }
            }
            Next::Restart => return Ok(AfterStop::Restart),
            Next::Ask(trouble) => return page::serve(&board, trouble),
            Next::Exit(cause) => return Err(board.failure_of(cause)),
        }
    }
}

fn is_running(layers: &Layers) -> bool {
    let lock = layers.sign_state_dir().join(sign_state_file::LOCK_FILE);
    matches!(Lock::acquire_to_read(&lock), Err(LockError::Held { .. }))
}

/// The configuration for a running node that reloads it. Lost settings keep their values, as they did
/// at its start.
pub fn reload(config: &Path) -> Result<Layers, CommandError> {
    let Review { layers, finding } = Review::of(config)?;
    match finding {
        Some(Finding::Unusable(failure)) => Err(failure),
        Some(Finding::Damaged(_) | Finding::Doubt(_)) | None => Ok(layers),
    }
}

/// Renews the copy of the configuration and the network file, if nothing speaks against either.
pub fn save_good_files(config: &Path) {
    let (Ok(layers), Ok(review)) = (Layers::read(Some(config)), Review::of(config)) else { return };
    let Ok(copy) = LastGood::read(config) else { return };
    if layers.settings().is_err() || review.finding.is_some() {
        return;
    }
    if !install::is_starting_over(&layers)
        && !examine::network_file(&layers, &copy).is_intact(examine::sign_state(&layers))
    {
        return;
    }

    if let Err(failure) = LastGood::save(config, &layers) {
        print_stderr(failure.after("the configuration has no up-to-date copy").message());
    }
}

/// Reads the configuration. First it gives the node's user access to the node's own files again,
/// since a wrong mode is damage too.
fn review(config: &Path) -> Result<Review, CommandError> {
    const READ: u32 = 0o400;
    const READ_WRITE: u32 = 0o600;

    restore_owner_bits(&config.with_file_name("conf.d"), READ);
    let files = [vec![config.to_owned()], drop_in_files(config).unwrap_or_default()].concat();
    for file in files.iter().chain(&LastGood::paths(config)) {
        restore_owner_bits(file, READ);
    }

    let review = Review::of(config)?;
    let layers = &review.layers;
    if let Some(network_file) = layers.network_file() {
        restore_owner_bits(&network_file, READ);
    }
    restore_owner_bits(&layers.key(), READ);

    // The files in the data directory itself are replaced whole, and need not be writable.
    let data_dir = layers.data_dir();
    restore_access_in(&data_dir, READ);
    for name in ["chain", "line", "monitors"] {
        restore_access_in(&data_dir.join(name), READ_WRITE);
    }
    restore_access_in(&layers.sign_state_dir(), READ_WRITE);
    Ok(review)
}

/// Restores the owner's `bits` of a directory, and of the files directly in it.
fn restore_access_in(dir: &Path, bits: u32) {
    restore_owner_bits(dir, bits);
    let Ok(entries) = fs::read_dir(dir) else { return };
    for entry in entries.flatten() {
        let path = entry.path();
        if path.is_file() {
            restore_owner_bits(&path, bits);
        }
    }
}
