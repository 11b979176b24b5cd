//! Reads a node's files and their copies, and says what each was found to be. It decides nothing.

use std::path::Path;

use hypernode_cli_support::exit::Exit;
use hypernode_cli_support::input::config::Layers;
use hypernode_core::retention::policy::Keep;
use hypernode_core::types::clock::DAY_MS;
use hypernode_core::types::hash::Hash;
use hypernode_core::types::network::trust_list::ListMark;
use hypernode_core::types::network::{Network, Source};
use hypernode_core::types::sign::{ProtectionState, UnprovenReason};
use hypernode_node::disk::file_io::{DiskState, default_unless_shortage, is_shortage};
use hypernode_node::disk::key_copy::KeyFiles;
use hypernode_node::disk::key_file::{self, KeyError};
use hypernode_node::disk::recovery_state::RecoveryState;
use hypernode_node::disk::restore_file::PendingRestore;
use hypernode_node::disk::sign_state_file::{SignStateError, SignStateFile};
use hypernode_node::disk::update_status::{self, UpdateStatus};
use hypernode_node::disk::{file_permissions, mount};
use hypernode_node::host::clock::SystemClock;

use super::database;
use super::facts::{
    Attempts, Check, Configuration, ConfigurationState, Database, Facts, KeyFile, LostEnd,
    NetworkContents, NetworkFile, Requests, Role, SignState,
};
use crate::change::last_good::review::{Review, would_lose_page};
use crate::change::last_good::{Change, LastGood};
use crate::change::repair::find_automatic_set_asides;

/// More frequent damage may come from a bad release, and a new chain would not end it.
const SET_ASIDE_INTERVAL_MS: u64 = 7 * DAY_MS;

/// What only the running process knows.
pub(super) struct ProcessFacts {
    pub requests: Requests,
    pub attempts: Attempts,
    pub check: Option<Check>,
}

pub(super) fn gather_facts(config: &Path, review: &Review, known: ProcessFacts) -> Facts {
    let layers = &review.layers;
    let data_dir = layers.data_dir();
    let sign_dir = layers.sign_state_dir();
    let copy = LastGood::read(config);
    let pending = default_unless_shortage(PendingRestore::read(&data_dir));
    let key_copy = key_files(layers).read_copy();
    let has_met_shortage = copy.is_err() || pending.is_err() || key_copy.is_err();
    let copy = copy.unwrap_or_default();
    let pending = pending.unwrap_or_default();

    let database = Database {
        file: database::find_file(&data_dir),
        voter: database::find_voter(&data_dir),
        check: known.check,
    };
    Facts {
        disk: DiskState::probe(&data_dir).max(DiskState::probe(&sign_dir)),
        configuration: configuration(config, review, &copy),
        network_file: network_file(layers, &copy),
        key_file: key_file(layers),
        key_copy: key_copy.unwrap_or_default().map(|(key, state)| (key.public(), state)),
        is_database_in_reach: layers.settings().is_ok()
            && mount::check(&sign_dir, &data_dir).is_ok(),
        database,
        sign_state: sign_state(layers),
        is_waiting: pending.wait.is_some(),
        has_kept_chain: pending.has_kept_chain,
        role: role(layers),
        requests: known.requests,
        attempts: known.attempts,
        has_met_shortage,
    }
}

fn configuration(config: &Path, review: &Review, copy: &LastGood) -> Configuration {
    let changed = copy.changed_files(config);
    let as_they_are = Layers::read(Some(config)).ok();
    Configuration {
        state: ConfigurationState::of(review.finding.as_ref()),
        differs_from_copy: !changed.is_empty(),
        is_cut: changed.iter().any(|file| file.change == Change::Cut),
        lacks_page: as_they_are
            .as_ref()
            .is_some_and(|layers| would_lose_page(&review.layers, layers)),
        usable_for: as_they_are.and_then(|layers| usable_network(&layers, copy)),
    }
}

/// The network of this configuration, if a node could start with it.
fn usable_network(layers: &Layers, copy: &LastGood) -> Option<Hash> {
    let id = layers.settings().ok()?.network.id();
    let is_damaged = copy.network_change(layers) == Some(Change::Damaged);
    (!is_damaged && layers.key().exists()).then_some(id)
}

pub(super) fn network_file(layers: &Layers, copy: &LastGood) -> NetworkFile {
    let found = layers.network();
    let change = copy.network_change(layers);
    let good = copy.network.as_deref().and_then(|text| Network::parse(text).ok());

    let contents = match &found {
        Ok(network) => NetworkContents::Valid(network.id()),
        Err(failure) if matches!(failure.exit(), Exit::Permission | Exit::Later) => {
            NetworkContents::Unknown
        }
        Err(_) => NetworkContents::Unusable,
    };
    let lost_end = match (&found, &good) {
        (Ok(found), Some(good)) if change == Some(Change::Cut) => find_lost_end(found, good),
        _ => None,
    };
    NetworkFile { contents, change, lost_end, copy: good.map(|network| network.id()) }
}

/// `None` if the end meant nothing, or if the file describes another network without it.
fn find_lost_end(found: &Network, good: &Network) -> Option<LostEnd> {
    if found == good || found.id() != good.id() {
        return None;
    }
    let has_same_trust = found.readers() == good.readers()
        && found.restart_keys() == good.restart_keys()
        && ListMark::of(found) == ListMark::of(good);
    Some(if has_same_trust { LostEnd::Other } else { LostEnd::Trust })
}

fn key_file(layers: &Layers) -> KeyFile {
    let files = key_files(layers);
    match key_file::read_key(&layers.key()) {
        Ok(key) => KeyFile::Holds(key.public()),
        Err(KeyError::Io { error, .. })
            if file_permissions::is_denied(&error) || is_shortage(&error) =>
        {
            KeyFile::Unknown
        }
        // A repair would copy the key from the disk on which its owner keeps it.
        Err(KeyError::Wide { .. }) if !files.may_be_copied() => KeyFile::Unknown,
        Err(KeyError::Wide { .. }) => match files.read_original() {
            Some(key) => KeyFile::Exposes(key.public()),
            None => KeyFile::Unusable,
        },
        Err(KeyError::Missing { .. } | KeyError::Format { .. } | KeyError::Io { .. }) => {
            KeyFile::Unusable
        }
    }
}

pub(super) fn key_files(layers: &Layers) -> KeyFiles {
    KeyFiles::new(&layers.key(), &layers.sign_state_dir())
}

pub(super) fn sign_state(layers: &Layers) -> SignState {
    match SignStateFile::look(&layers.sign_state_dir()) {
        Ok(look) => SignState::Intact {
            key: look.public_key,
            network: look.network_id,
            has_voted: look.state.vote.is_some(),
            is_incomplete: look.state.protection
                == ProtectionState::Unproven(UnprovenReason::Missing),
            has_twin: look.state.protection == ProtectionState::Unproven(UnprovenReason::Elsewhere),
        },
        Err(SignStateError::Damaged { .. }) => SignState::Damaged,
        Err(SignStateError::Missing { .. }) => SignState::Missing,
        Err(_) => SignState::Foreign,
    }
}

/// The node's place in its network. A file that cannot be read counts against an automatic repair.
pub(super) fn role(layers: &Layers) -> Role {
    let Ok(network) = layers.network() else { return Role::default() };
    let data_dir = layers.data_dir();
    let recovery_state = RecoveryState::read(&data_dir, &network).unwrap_or_default();
    let network = recovery_state.network_in_force(network);

    let has_rare_chain = match (layers.settings(), key_file(layers).key()) {
        (Ok(settings), Some(key)) => {
            settings.ledger.is_some() || settings.keep == Keep::All || network.is_reader(&key)
        }
        _ => true,
    };
    let now = SystemClock::start().now().wall;
    let set_asides = find_automatic_set_asides(&data_dir);
    let updater = UpdateStatus::read(Path::new(update_status::DIRECTORY));

    Role {
        is_on_a_coin: network.source == Source::Ledger,
        is_alone: recovery_state.is_alone,
        only_founder: match &network.founders[..] {
            [founder] => Some(founder.public_key),
            _ => None,
        },
        has_rare_chain,
        has_fetched_lately: set_asides
            .iter()
            .any(|(_, at)| at.0.abs_diff(now.0) < SET_ASIDE_INTERVAL_MS),
        is_update_on_trial: !updater.is_ok_and(|status| status.installing.is_none()),
    }
}
