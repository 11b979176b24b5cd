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

use hypernode_base::failure::Failure;
use hypernode_base::input::config::raw::drop_in_files;
use hypernode_base::input::config::{self, Layers};
use hypernode_base::input::parent;
use hypernode_base::text::output::print_stderr;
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
pub use trouble::Way;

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
    let installed = Path::new(config::FILE);
    config::main_file(named).or_else(|| has_lost_configuration(installed).then(|| installed.into()))
}

/// Whether a node's configuration has vanished, while its key or its sign state is still there.
pub fn has_lost_configuration(config: &Path) -> bool {
    let has_remains = |Review { layers, .. }| {
        layers.key().exists() || layers.sign_state_dir().join(sign_state_file::FILE).exists()
    };
    !config.exists() && Review::of(config).is_ok_and(has_remains)
}

/// Where a node with a damaged configuration would answer. The package's watcher may not read the
/// copy, and takes the usual place.
pub fn find_socket(named: Option<&Path>) -> Option<PathBuf> {
    let config = main_file(named)?;
    let usual = || (config == Path::new(config::FILE)).then(|| API_SOCKET.into());
    Review::of(&config).and_then(|it| it.layers.api_socket()).ok().or_else(usual)
}

/// Whether the node of this configuration cannot start, and has said so for its page.
pub fn waits_on_its_page(named: &Path) -> bool {
    find_socket(Some(named)).is_some_and(|it| RunMarkFile::beside(&it).read().trouble.is_some())
}

/// The package's first step of a start, which alone may write beside the configuration.
pub fn install_only(config: &Path) -> Result<(), Failure> {
    install::configuration(&review(config)?.layers)?;
    save_good_files(config);
    Ok(())
}

/// Repairs what it can, and then calls `run_node`. Returns a failure only if there is no page, or if
/// the page would not help.
pub fn supervise(
    config: &Path,
    run_node: impl FnOnce(Layers, Option<Rescue>) -> Result<AfterStop, Failure>,
) -> Result<AfterStop, Failure> {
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
            Next::Start => {
                let run_node = run_node.take().expect("a process starts its node once");
                save_good_files(config);
                match run_node(Review::of(config)?.layers, Some(board.begin_run())) {
                    Ok(after) => {
                        board.mark.delete();
                        return Ok(after);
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
pub fn reload(config: &Path) -> Result<Layers, Failure> {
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
    let is_network_file_intact =
        || examine::network_file(&layers, &copy).is_intact(examine::sign_state(&layers));
    let is_intact = layers.settings().is_ok()
        && review.finding.is_none()
        && (install::is_starting_over(&layers) || is_network_file_intact());

    if let Some(Err(failure)) = is_intact.then(|| LastGood::save(config, &layers)) {
        print_stderr(failure.after("the configuration has no up-to-date copy").message());
    }
}

/// Reads the configuration. First it gives the node's user access to the node's own files again,
/// since a wrong mode is damage too.
fn review(config: &Path) -> Result<Review, Failure> {
    const READ: u32 = 0o400;
    restore_owner_bits(&config.with_file_name("conf.d"), READ);
    let files = [vec![config.to_owned()], drop_in_files(config).unwrap_or_default()].concat();
    files.iter().chain(&LastGood::paths(config)).for_each(|it| restore_owner_bits(it, READ));
    let review = Review::of(config)?;
    let (layers, data_dir) = (&review.layers, review.layers.data_dir());
    layers.network_file().iter().chain([&layers.key()]).for_each(|it| restore_owner_bits(it, READ));
    // The files in the data directory itself are replaced whole, and need not be writable.
    let written = ["chain", "line", "monitors"].map(|it| data_dir.join(it));
    let written = written.into_iter().chain([layers.sign_state_dir()]).map(|it| (it, 0o600));
    for (dir, bits) in [(data_dir, READ)].into_iter().chain(written) {
        restore_owner_bits(&dir, bits);
        let files = fs::read_dir(dir).into_iter().flatten().flatten().map(|it| it.path());
        files.filter(|it| it.is_file()).for_each(|it| restore_owner_bits(&it, bits));
    }
    Ok(review)
}
