//! The second half of a change, which happens while the node does not run.
//!
//! The package's node cannot write its configuration, which commands of root obey. There
//! `hypernode-change.service` runs [`configuration`] before the node starts, also without
//! privileges. It takes nothing from the node but a valid key, a valid network file and a list of
//! hosts. The node then finds those files in place, and does the rest.
//!
//! Starting over rewrites only the main configuration file, so it is refused if `conf.d` or the
//! environment sets `network`, `peers`, `owner` or `reward`.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use hypernode_cli_support::error::CommandError;
use hypernode_cli_support::exit::Exit;
use hypernode_cli_support::input::config::raw::Raw;
use hypernode_cli_support::input::config::{self, CONFIG_FILE_NAME, Layers};
use hypernode_cli_support::input::{file, network_file, secret, stored_toml};
use hypernode_cli_support::text::output::print_stderr;
use hypernode_core::types::host_port::HostPort;
use hypernode_core::types::key::SecretKey;
use hypernode_node::disk::draft::Draft;
use hypernode_node::disk::file_io::{default_unless_shortage, if_found, read_small};
use hypernode_node::disk::settings::{self, SettingsFile};
use hypernode_node::disk::small_file::{COPY_EXTENSION, SmallFile};
use hypernode_node::disk::{
    carried_evidence, directory, key_copy, last_record_file, recovery_state, sign_state_file,
    toml_error,
};
use hypernode_node::http::api::node_change::MEMBERS_TO_DROP_FILE;
use hypernode_node::settings::SettingKey;
use hypernode_node::settings::value::parse_peers;
use toml::de::DeTable;

use super::last_good::{Change, LastGood};
use super::{
    KEY_FILE, NETWORK_FILE, NextFolder, Plan, copy, free_number, lock, move_if_found, old_folder,
    read_failure, repair, write_private,
};
use crate::first_boot::setup_files::{Progress, SetupFiles};
use crate::new_node::DATA_DIR_NAME;

/// What belongs to one network in the data directory. All else belongs to the owner, and stays.
const NETWORK_DATA: &[&str] = &[
    "chain",
    "monitors",
    "programs",
    "line",
    "backup.json",
    "restore.json",
    "ledger.summary",
    "archive-state.json",
    MEMBERS_TO_DROP_FILE,
    recovery_state::FILE,
    carried_evidence::FILE,
];
/// What belongs to one key in the directory of the sign state.
const KEY_DATA: &[&str] = &[sign_state_file::FILE, last_record_file::FILE, key_copy::FILE];
/// The keys of the configuration that belong to one network.
const NETWORK_KEYS: [&str; 7] =
    ["network", "peers", "readers", "follow", "ledger", "owner", "reward"];
/// Exists once the old node's files are away. Files of those names are the new node's from then on.
const MOVED_MARKER_FILE: &str = "old-files-moved";
const TEXT_BYTES_MAX: u64 = 64 * 1024;
const INSTALL_ADVICE: &str = "the configuration's disk needs room, and a service that may not write \
                              there must run `hypernode run --install-only` before each start";

/// What has become of a prepared change.
pub enum Installed {
    /// It is carried out, or there was none.
    All,
    /// It has failed before it replaced a file, and is dropped.
    GivenUp(CommandError),
}

/// Carries out the change that the node has prepared, if there is one.
///
/// A failure from which the old node can run on drops the plan, and gives [`Installed::GivenUp`].
/// After an `Err` the plan stays, so that the next start finishes it.
pub fn all(layers: &Layers) -> Result<Installed, CommandError> {
    let next = NextFolder::in_dir(&layers.sign_state_dir());
    match find_plan(layers, &next) {
        Ok(None) => Ok(Installed::All),
        Err(failure) => give_up(&next, failure.action("make the change again")),
        Ok(Some(Plan::SignAgain)) => sign_again(layers, &next),
        Ok(Some(Plan::KeepConfiguration)) => {
            // Unlike other plans, this one is deleted after a failure too, since the page can offer
            // it again.
            let kept = keep_configuration(layers);
            let cleared = next.clear();
            kept?;
            cleared?;
            Ok(Installed::All)
        }
        Ok(Some(plan)) => replace_node_files(layers, &next, plan),
    }
}

/// The plan, also if its file was lost in the middle of starting over. The old node cannot run on
/// then, since it has the new key already. After any other change that was cut short, it can.
fn find_plan(layers: &Layers, next: &NextFolder) -> Result<Option<Plan>, CommandError> {
    let failure = match next.read_plan() {
        Ok(plan) => return Ok(plan),
        Err(failure) => failure,
    };

    let has_new_key = next.join(CONFIG_FILE_NAME).exists()
        && read_new_key(next).is_ok_and(|key| has_text(&(layers.key(), key)));
    if !has_new_key {
        return Err(failure);
    }
    // The newest folder for old files was made together with the plan.
    let number = (free_number(layers) - 1).max(1);
    Ok(Some(Plan::StartOver(number)))
}

/// Lets the key wait for the members' answers. Opening the sign state takes the node's lock.
fn sign_again(layers: &Layers, next: &NextFolder) -> Result<Installed, CommandError> {
    let has_kept_chain = true;
    let marked = repair::begin_wait(layers, has_kept_chain)
        .and_then(|()| repair::mark_sign_state_incomplete(layers));
    match marked {
        Ok(()) => finish(next),
        // Another process has the lock, and the plan can wait for it.
        Err(failure) if failure.exit() == Exit::Later => Err(failure),
        // The plan would block the repair of the file that it has failed on.
        Err(failure) => give_up(next, failure),
    }
}

/// Replaces the configuration, and then the data, as far as the plan asks for that.
fn replace_node_files(
    layers: &Layers,
    next: &NextFolder,
    plan: Plan,
) -> Result<Installed, CommandError> {
    let lock_file = layers.sign_state_dir().join(sign_state_file::LOCK_FILE);
    let _lock = lock(&lock_file, "this node runs already")?;

    let files = match new_configuration(layers, next, plan) {
        Ok(files) => files,
        // An earlier start may have done half of this, so the old node cannot run on.
        Err(failure) if matches!(plan, Plan::StartOver(_)) => return Err(failure),
        Err(failure) => return give_up(next, failure),
    };
    if let Err(failure) = replace_files(&files) {
        let is_nothing_replaced = files.first().is_some_and(|first| !has_text(first));
        if is_nothing_replaced {
            return give_up(next, failure.action(INSTALL_ADVICE));
        }
        return Err(failure);
    }

    if plan == Plan::FetchChain {
        let is_automatic = false;
        repair::set_chain_aside(layers, is_automatic)?;
    }
    if let Plan::StartOver(number) = plan {
        replace_data(layers, next, number)?;
    }
    copy_new_data(&next.join(DATA_DIR_NAME), &layers.data_dir())?;
    finish(next)
}

/// Installs only the key, the network file and the configuration of a prepared change.
pub fn configuration(layers: &Layers) -> Result<(), CommandError> {
    let next = NextFolder::in_dir(&layers.sign_state_dir());
    // The node's own start reports a damaged plan.
    match find_plan(layers, &next).unwrap_or_default() {
        None | Some(Plan::SignAgain | Plan::FetchChain) => Ok(()),
        Some(Plan::KeepConfiguration) => keep_configuration(layers),
        Some(plan) => replace_files(&new_configuration(layers, &next, plan)?),
    }
}

/// Whether the sign state is still that of a node which is being replaced.
pub(crate) fn is_starting_over(layers: &Layers) -> bool {
    let next = NextFolder::in_dir(&layers.sign_state_dir());
    matches!(find_plan(layers, &next), Ok(Some(Plan::StartOver(_))))
}

fn finish(next: &NextFolder) -> Result<Installed, CommandError> {
    next.clear()?;
    Ok(Installed::All)
}

/// Lets the old node run on, with the reason on its page.
fn give_up(next: &NextFolder, failure: CommandError) -> Result<Installed, CommandError> {
    let message = format!("nothing was changed: {}", failure.message_and_advice());
    print_stderr(&message);
    next.clear()?;

    // The node runs on without the reason if there is no room for it.
    let progress = Progress::Failed { code: "not_installed".into(), message };
    if directory::make(&next.0).is_ok() {
        let _ = SetupFiles::in_dir(&next.0).report(&progress);
    }
    Ok(Installed::GivenUp(failure))
}

fn keep_configuration(layers: &Layers) -> Result<(), CommandError> {
    let config = layers.file.clone().unwrap_or_else(|| config::FILE.into());
    LastGood::save(&config, &Layers::read(Some(&config))?)
}

/// The files to replace, with their new texts. The first always changes, so it shows whether the
/// replacing has begun.
fn new_configuration(
    layers: &Layers,
    next: &NextFolder,
    plan: Plan,
) -> Result<Vec<(PathBuf, String)>, CommandError> {
    let config = layers.file.clone().unwrap_or_else(|| config::FILE.into());
    match plan {
        Plan::ReplaceKey => return Ok(vec![(layers.key(), read_new_key(next)?)]),
        Plan::RestoreConfiguration | Plan::RevertConfiguration => {
            let mut files = LastGood::read(&config)?.changed_files(&config);
            files
                .retain(|file| file.change == Change::Damaged || plan == Plan::RevertConfiguration);
            return Ok(files.into_iter().map(|file| (file.path, file.good_text)).collect());
        }
        Plan::SignAgain | Plan::FetchChain | Plan::KeepConfiguration => return Ok(Vec::new()),
        Plan::StartOver(_) | Plan::ReplaceNetworkFile => {}
    }

    network_file::load_file(&next.join(NETWORK_FILE))?;
    let network = network_file::read(&next.join(NETWORK_FILE))?;
    // A network file in another place may serve other nodes too, so a new network gets its own.
    let file_beside_config = config.with_file_name(NETWORK_FILE);
    if plan == Plan::ReplaceNetworkFile {
        return Ok(vec![(layers.network_file().unwrap_or(file_beside_config), network)]);
    }

    let key = read_new_key(next)?;
    let prepared = Raw::read(&next.join(CONFIG_FILE_NAME))?;
    let peers = prepared.get(SettingKey::Peers).and_then(|setting| parse_peers(&setting.text).ok());
    let old_text = stored_toml::read(&config, TEXT_BYTES_MAX, "configuration")?;
    let text = with_new_network(&old_text, &peers.unwrap_or_default());
    Ok(vec![(layers.key(), key), (file_beside_config, network), (config, text)])
}

fn read_new_key(next: &NextFolder) -> Result<String, CommandError> {
    let key = file::read(&next.join(KEY_FILE), TEXT_BYTES_MAX, "key")?;
    secret::parse(&key, "the new key")?;
    Ok(key)
}

/// Rewrites a configuration for a new network. The owner's other lines stay as they are.
fn with_new_network(text: &str, peers: &[HostPort]) -> String {
    let (table, _) = DeTable::parse_recoverable(text);
    let is_replaced = |line: usize| {
        table.get_ref().iter().any(|(name, value)| {
            if !NETWORK_KEYS.contains(&name.get_ref().as_ref()) {
                return false;
            }
            let first_line = toml_error::line_of(text, name.span().start);
            let last_line = toml_error::line_of(text, value.span().end - 1);
            (first_line..=last_line).contains(&line)
        })
    };
    let kept = (1..).zip(text.lines()).filter(|(number, _)| !is_replaced(*number));

    let mut text: String = kept.flat_map(|(_, line)| [line, "\n"]).collect();
    text += &format!("network = \"{NETWORK_FILE}\"\n");
    if !peers.is_empty() {
        let peers: Vec<String> = peers.iter().map(HostPort::to_string).collect();
        text += &format!("peers = {}\n", toml::Value::String(peers.join(", ")));
    }
    text
}

/// Whether a file is in place with this text. A key must also be one that the node would accept.
fn has_text((path, text): &(PathBuf, String)) -> bool {
    read_small(path).is_ok_and(|found| found == text.as_bytes())
        && (!is_key(text) || secret::read(path).is_ok())
}

fn is_key(text: &str) -> bool {
    SecretKey::from_pem(text).is_ok()
}

/// Replaces the files that differ, and none of them if one is in a folder that we cannot write.
fn replace_files(files: &[(PathBuf, String)]) -> Result<(), CommandError> {
    let differing = files.iter().filter(|file| !has_text(file));
    for (path, _) in differing.clone() {
        // `conf.d` may have vanished with its files, and the watcher has to read it.
        let folder = directory::folder_of(path);
        if fs::create_dir(folder).is_ok() {
            let _ = fs::set_permissions(folder, Permissions::from_mode(0o750));
        }
        Draft::create_beside(&resolve_links(path))
            .map_err(|error| file::write_failure(path, &error))?;
    }

    for (path, text) in differing {
        if is_key(text) {
            write_private(&resolve_links(path), text.as_bytes())?;
        } else if path.exists() {
            file::replace_keeping_mode(path, text)?;
        } else {
            file::replace(path, text.as_bytes(), 0o640)?;
        }
    }
    Ok(())
}

/// The real path of a file, or `path` itself if that cannot be found.
fn resolve_links(path: &Path) -> PathBuf {
    fs::canonicalize(path).unwrap_or_else(|_| path.to_owned())
}

/// Moves the old node's data away, and puts the new sign state and settings in place.
fn replace_data(layers: &Layers, next: &NextFolder, number: u32) -> Result<(), CommandError> {
    let data_dir = layers.data_dir();
    let sign_dir = layers.sign_state_dir();
    if !file::exists(&next.join(MOVED_MARKER_FILE))? {
        for (names, dir) in [(NETWORK_DATA, &data_dir), (KEY_DATA, &sign_dir)] {
            let old = old_folder(dir, number);
            move_all(names, dir, &old)?;
            print_stderr(format_args!("starting over: old files are kept in {}", old.display()));
        }
        write_private(&next.join(MOVED_MARKER_FILE), b"")?;
    }
    move_all(KEY_DATA, &next.join("sign"), &sign_dir)?;

    let [old, chosen] = [&data_dir, &next.join(DATA_DIR_NAME)].map(|dir| {
        let settings = default_unless_shortage(SettingsFile::in_dir(dir).read());
        settings.map_err(|error| read_failure(dir, &error))
    });
    let merged = old?.for_new_network(chosen?);
    let written = SettingsFile::in_dir(&data_dir).write(&merged);
    written.map_err(|error| file::write_failure(&data_dir, &error))
}

/// Moves the files with these names from one folder to another, each with its second copy.
fn move_all(names: &[&str], from_dir: &Path, to_dir: &Path) -> Result<(), CommandError> {
    for name in names {
        let from = from_dir.join(name);
        let to = to_dir.join(name);
        // A second copy that stayed behind would show its original as lost.
        move_if_found(&SmallFile::at(&from).copy_path(), &SmallFile::at(&to).copy_path())
            .and_then(|()| move_if_found(&from, &to))
            .map_err(|error| file::write_failure(to_dir, &error))?;
    }
    Ok(())
}

/// Copies what was prepared for the data directory, which may be on another disk.
fn copy_new_data(from: &Path, to: &Path) -> Result<(), CommandError> {
    let entries = if_found(fs::read_dir(from)).map_err(|error| read_failure(from, &error))?;
    let Some(entries) = entries else { return Ok(()) };

    for entry in entries {
        let name = entry.map_err(|error| read_failure(from, &error))?.file_name();
        let source = from.join(&name);
        let target = to.join(&name);
        // `replace_data` has merged the settings, and a small file gets a new second copy when it
        // is first read.
        if name == settings::FILE || source.extension() == Some(COPY_EXTENSION.as_ref()) {
            continue;
        }

        if source.is_dir() {
            copy_new_data(&source, &target)?;
        } else {
            copy(&source, &target)?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn new_network_keeps_the_owners_lines_and_a_second_rewrite_changes_nothing() {
        let old = "# mine\nnetwork = '/x.toml'\npeers = [\n 'a.example',\n] # anna\nlog = 'warn'";
        let peers = parse_peers("192.0.2.1:6969").unwrap();
        let new = "# mine\nlog = 'warn'\nnetwork = \"network.toml\"\npeers = \"192.0.2.1:6969\"\n";
        assert_eq!(with_new_network(old, &peers), new);
        assert_eq!(with_new_network(new, &peers), new);
    }

    /// A node that has prepared to start over, and whose plan the card has damaged.
    fn prepare_with_damaged_plan(dir: &Path, plan: &[u8]) -> Layers {
        let config = "key = 'key.pem'\ndata_dir = 'data'\nsign_dir = 'sign'\n";
        let [old_key, new_key] = [1, 2].map(|it| SecretKey::from_seed([it; 32]).to_pem());
        for (name, text) in [
            ("hypernode.toml", config),
            ("key.pem", &old_key),
            ("sign/sign-state", "old"),
            ("sign/old/1/key.pem", &old_key),
            ("sign/next/hypernode.toml", config),
            ("sign/next/key.pem", &new_key),
            ("sign/next/network.toml", include_str!("../../../../config/coin.toml")),
            ("sign/next/sign/sign-state", "new"),
        ] {
            write_private(&dir.join(name), text.as_bytes()).unwrap();
        }
        write_private(&dir.join("sign/next/plan"), plan).unwrap();
        Layers::read(Some(&dir.join("hypernode.toml"))).unwrap()
    }

    const DAMAGED_PLANS: [&[u8]; 4] = [b"", b"start ov", &[0; 12], &[0xff; 12]];

    #[test]
    fn change_whose_plan_is_damaged_is_given_up_and_the_page_says_so() {
        for plan in DAMAGED_PLANS {
            let dir = tempfile::tempdir().unwrap();
            let layers = prepare_with_damaged_plan(dir.path(), plan);

            assert!(matches!(all(&layers), Ok(Installed::GivenUp(_))));

            let progress = SetupFiles::in_dir(&dir.path().join("sign/next")).progress();
            assert!(matches!(progress, Progress::Failed { .. }));
            assert_eq!(fs::read(dir.path().join("sign/sign-state")).unwrap(), b"old");
            assert!(matches!(all(&layers), Ok(Installed::All)));
        }
    }

    #[test]
    fn starting_over_that_has_replaced_the_key_is_finished_without_its_plan() {
        for plan in DAMAGED_PLANS {
            let dir = tempfile::tempdir().unwrap();
            let layers = prepare_with_damaged_plan(dir.path(), plan);
            fs::copy(dir.path().join("sign/next/key.pem"), layers.key()).unwrap();

            assert!(matches!(all(&layers), Ok(Installed::All)));

            assert_eq!(fs::read(dir.path().join("sign/sign-state")).unwrap(), b"new");
            assert_eq!(fs::read(dir.path().join("sign/old/1/sign-state")).unwrap(), b"old");
        }
    }

    #[test]
    fn prepared_data_may_be_absent_but_not_unreadable() {
        let dir = tempfile::tempdir().unwrap();
        let (from, to) = (dir.path().join("prepared"), dir.path().join("data"));
        assert!(copy_new_data(&from, &to).is_ok());

        fs::write(&from, "a file cannot be listed").unwrap();
        assert!(copy_new_data(&from, &to).is_err());
    }
}
