//! Connects the machine of the monitors with a node: its chain, its members and its files.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::ops::Range;

use hypernode_core::contract::event::PeerId;
use hypernode_core::contract::pruned;
use hypernode_core::node::Node;
use hypernode_core::records::filter::Filter;
use hypernode_core::search::record_search::RecordSearch;
use hypernode_core::types::clock::{Height, Monotonic, Now, Timestamp};
use hypernode_core::types::endpoint::is_public;
use hypernode_core::types::key::PublicKey;
use hypernode_core::types::name::title;
use hypernode_core::types::record::MONITORS_TOPIC;
use hypernode_core::types::watch::WatcherAssignment;
use hypernode_monitors::definition::{MonitorId, Secrets};
use hypernode_monitors::{HISTORY_SAVE_INTERVAL_MS, Monitors, OwnLine, SavedState, Surroundings};
use hypernode_node::engine::Engine;
use hypernode_units::time_zone;
use jiff::tz::TimeZone;

use super::files::{MonitorFiles, SavedSecrets};
use super::worker_link::WorkerLink;

/// The most blocks that are read before other work gets its turn.
const BLOCKS_PER_SLICE: usize = 16;
/// The pause after a file could not be written.
const SAVE_RETRY_MS: u64 = 60_000;

/// The monitors of a running node.
pub(crate) struct MonitorHost {
    pub machine: Monitors,
    pub worker: WorkerLink,
    /// The first block whose records the machine has not had.
    next_height: Height,
    /// The owners whose monitors the machine has dropped, because they are no longer members.
    former_owners: BTreeSet<PublicKey>,
    files: MonitorFiles,
    secrets: Vec<SavedSecrets>,
    saved_state: SavedState,
    next_state_save: Monotonic,
    next_history_save: Monotonic,
}

/// How far the machine has come with the sealed records.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ReadProgress {
    Done,
    More,
    /// The next records cannot be read at present, for example since they are still being fetched.
    Blocked,
}

impl MonitorHost {
    /// Begins without monitors. Call [`Self::read_chain`] until it is done, then [`Self::restore`].
    pub(crate) fn new(own_key: PublicKey, now: Now, files: MonitorFiles) -> MonitorHost {
        MonitorHost {
            machine: Monitors::new(own_key, now.wall),
            worker: WorkerLink::new(now.mono),
            next_height: Height(1),
            former_owners: BTreeSet::new(),
            files,
            secrets: Vec::new(),
            saved_state: SavedState::default(),
            next_state_save: now.mono,
            next_history_save: now.mono.plus(HISTORY_SAVE_INTERVAL_MS),
        }
    }

    /// Gives the machine the records of a few more sealed blocks.
    pub(crate) fn read_chain(&mut self, engine: &Engine) -> ReadProgress {
        read_records(engine, &mut self.next_height, &mut |sender, number, text| {
            self.machine.on_sealed_record(sender, number, text);
        })
    }

    /// Gives the machine our records that are not sealed yet, and what an earlier run has saved.
    pub(crate) fn restore(&mut self, now: Now, node: &Node, last_run: &Range<Timestamp>) {
        for (number, _, text) in
            node.unsealed_records().filter(|(_, topic, _)| *topic == MONITORS_TOPIC)
        {
            self.machine.on_own_record(now.wall, number, text);
        }
        self.secrets = self.files.read_secrets();
        self.saved_state = self.files.read_state();
        self.machine.restore(
            now.wall,
            self.saved_state.clone(),
            self.files.read_history(),
            last_run,
        );
        // The next checkpoint replaces the one whose sums the history has just taken over.
        self.save_history(now.mono);
        self.worker = WorkerLink::new(now.mono);
    }

    /// Whether a former member is back, whose monitors only the chain still has.
    pub(crate) fn needs_reload(&self, node: &Node) -> bool {
        self.former_owners.iter().any(|owner| member_name(node, owner).is_some())
    }

    /// Lets the machine do what is due, and returns the frames to send.
    pub(crate) fn step(
        &mut self,
        now: Now,
        node: &Node,
        line: OwnLine,
        zone_of: &dyn Fn(&PublicKey) -> TimeZone,
        probes_for_others: bool,
    ) -> Vec<(PeerId, Vec<u8>)> {
        if self.machine.is_idle() {
            return Vec::new();
        }
        let owners = self.machine.owners();
        self.former_owners.extend(owners.iter().filter(|owner| member_name(node, owner).is_none()));
        let own = node.sealed_state().member(&node.address());
        let mut own_ips = own.map(|member| node.ips_of(member)).unwrap_or_default();
        own_ips.extend(node.own_hosts().iter().filter_map(|host| Some(host.endpoint()?.ip)));
        own_ips.retain(|ip| is_public(*ip));
        let surroundings = Surroundings {
            member_count: node.sealed_state().members().count(),
            connected: node.connected_members().map(|(peer, key)| (key, peer)).collect(),
            has_worker: self.worker.is_present(now.mono),
            probes_for_others,
            recipients: recipients(node, &owners),
            own_ips,
            line,
            name_of: &|key| member_name(node, key),
            zone_of,
            find_zone: &time_zone::find,
        };
        // The secrets of a definition that the chain has just brought count from its first probe.
        self.machine.match_trackers_with_catalog(now.wall);
        let secrets =
            self.secrets_in_force().map(|saved| (saved.id, saved.secrets.clone())).collect();
        let effects = self.machine.step(now.wall, &surroundings, &secrets);
        self.save_if_due(now.mono);
        self.worker.queue(now.mono, effects.work);
        effects.frames
    }

    /// The secrets of one of our monitors, as it is defined now.
    pub(crate) fn secrets_of(&self, id: &MonitorId) -> Option<&Secrets> {
        self.secrets_in_force().find(|saved| saved.id == *id).map(|saved| &saved.secrets)
    }

    /// Writes the secrets of our monitors, with those for definitions that are about to be written.
    /// Those of earlier definitions are deleted.
    pub(crate) fn save_secrets(
        &mut self,
        coming: impl IntoIterator<Item = SavedSecrets>,
    ) -> io::Result<()> {
        let coming: Vec<SavedSecrets> = coming.into_iter().collect();
        let kept = self.secrets_in_force().filter(|old| {
            !coming.iter().any(|new| new.id == old.id && new.check.shares_secrets_with(&old.check))
        });
        let all = kept.chain(&coming).filter(|saved| saved.secrets != Secrets::default());
        let all: Vec<SavedSecrets> = all.cloned().collect();
        if all != self.secrets {
            self.files.write_secrets(&all)?;
            self.secrets = all;
        }
        Ok(())
    }

    /// All secrets as they are saved now, for [`Self::restore_secrets`].
    pub(crate) fn saved_secrets(&self) -> Vec<SavedSecrets> {
        self.secrets.clone()
    }

    /// Goes back to the secrets from before a change that the node has refused.
    pub(crate) fn restore_secrets(&mut self, earlier: Vec<SavedSecrets>) {
        if earlier == self.secrets {
            return;
        }
        self.secrets = earlier;
        if let Err(error) = self.files.write_secrets(&self.secrets) {
            log::warn!("the secrets of a refused change of a monitor stay on disk: {error}");
        }
    }

    /// Takes in a record that the node has accepted.
    pub(crate) fn on_own_record(&mut self, now: Timestamp, number: u64, text: &str) {
        self.machine.on_own_record(now, number, text);
        if let Err(error) = self.save_secrets(None) {
            log::warn!("the old secrets of a monitor cannot be deleted: {error}");
        }
    }

    /// Writes all that has changed, before the machine ends.
    pub(crate) fn save_all(&mut self, now: Monotonic) {
        self.next_state_save = now;
        self.next_history_save = now;
        if !self.machine.is_idle() {
            self.machine.take_checkpoint();
        }
        self.save_if_due(now);
    }

    fn save_if_due(&mut self, now: Monotonic) {
        let state = self.machine.state_to_save();
        if now >= self.next_state_save && state != self.saved_state {
            match self.files.write_state(&state) {
                Ok(()) => self.saved_state = state,
                Err(error) => {
                    log::warn!("the state of the monitors cannot be saved: {error}");
                    self.next_state_save = now.plus(SAVE_RETRY_MS);
                }
            }
        }
        if now >= self.next_history_save {
            self.save_history(now);
        }
    }

    fn save_history(&mut self, now: Monotonic) {
        if !self.machine.owners().is_empty() {
            self.next_history_save = now.plus(HISTORY_SAVE_INTERVAL_MS);
            if let Err(error) = self.files.write_history(&self.machine.history_to_save()) {
                log::warn!("the history of the monitors cannot be saved: {error}");
            }
        }
    }

    fn secrets_in_force(&self) -> impl Iterator<Item = &SavedSecrets> {
        self.secrets.iter().filter(|saved| {
            let definition = self.machine.definition(&saved.id);
            definition.is_some_and(|definition| definition.check.shares_secrets_with(&saved.check))
        })
    }
}

/// Passes the writer, number and text of the monitors' records in a few more sealed blocks to `take`.
pub(super) fn read_records(
    engine: &Engine,
    next_height: &mut Height,
    take: &mut dyn FnMut(PublicKey, u64, &str),
) -> ReadProgress {
    let Ok(node) = engine.node() else { return ReadProgress::Blocked };
    let end = node.sealed_height().next();
    let mut next = *next_height;
    if next >= end {
        return ReadProgress::Done;
    }
    let filter = Filter { topic: Some(MONITORS_TOPIC.to_owned()), ..Filter::default() };
    let read = engine.read(|db| {
        if pruned::missing_records(db).is_some_and(|(until, _)| next <= until) {
            return None;
        }
        let search = RecordSearch::new(db, node, &filter);
        let mut records = Vec::new();
        for _ in 0..BLOCKS_PER_SLICE {
            next = search.next_candidate_height(next).min(end);
            if next == end {
                break;
            }
            records.extend(search.records_at(next));
            next = next.next();
        }
        Some(records)
    });
    let Ok(Some(records)) = read else { return ReadProgress::Blocked };
    for record in records {
        take(record.sender, record.number, &record.content);
    }
    *next_height = next;
    if next == end { ReadProgress::Done } else { ReadProgress::More }
}

/// The name of a member, or else its address. `None` if the key is not a member's. A member that is
/// void counts, since it may be let in again.
pub(crate) fn member_name(node: &Node, key: &PublicKey) -> Option<String> {
    let state = node.sealed_state();
    let address = node.names().network.address_of(key);
    let is_listed = state.registry.binary_search_by(|member| member.address.cmp(&address)).is_ok();
    let is_member = is_listed || state.member(&address).is_some();
    is_member.then(|| title(state.name_of(&address), &address.to_string()))
}

/// The owners that this board may alert, with their watchers: its own owner, and the owners for
/// whom it is a watcher.
fn recipients(node: &Node, owners: &BTreeSet<PublicKey>) -> BTreeMap<PublicKey, WatcherAssignment> {
    owners.iter().filter_map(|owner| Some((*owner, request_of(node, owner)?))).collect()
}

fn request_of(node: &Node, owner: &PublicKey) -> Option<WatcherAssignment> {
    let watchers = node.watchers();
    if *owner == node.public_key() {
        // Our own contact may be in the home network, and then the others are not told of it.
        let contact = watchers.contact().cloned();
        return Some(WatcherAssignment { contact, ..watchers.own_request().clone() });
    }
    watchers.request_of(owner).filter(|request| request.contact.is_some()).cloned()
}
