//! Keeps up to date what a later start needs after damage: the copy of the key, the way back, and
//! the mark that tells a crash. It also ends a node whose database can be repaired without its owner.

use std::path::PathBuf;

use hypernode_core::internal::trust::{list_number, recent_hosts, stored_lists};
use hypernode_core::node::Node;
use hypernode_core::types::clock::{DAY_MS, Monotonic};
use hypernode_core::types::contact::Contact;

use crate::settings::Settings;
use crate::shell::disk::key_copy::KeyFiles;
use crate::shell::disk::repair_note::Repair;
use crate::shell::disk::repair_request::RepairRequest;
use crate::shell::disk::run_mark::RunMarkFile;
use crate::shell::disk::way_back::WayBack;
use crate::shell::engine::Engine;

const CHECK_INTERVAL_MS: u64 = 15_000;
/// A process that is killed later than this has at least started.
const STARTED_AT: Monotonic = Monotonic(1_000);
/// After a start, the hosts are saved once the node has had this long to find its peers.
const FIRST_HOSTS_MS: u64 = 60_000;
/// Peers come and go all day, and each write wears the card.
const HOSTS_INTERVAL_MS: u64 = DAY_MS / 4;
const HOSTS_MAX: usize = 8;
/// Twice as many as one database holds.
const LISTS_MAX: usize = 256;

/// What `run --rescue` gives to the node that it starts.
pub(crate) struct Rescue {
    pub mark: RunMarkFile,
    /// Whether a start that finds the database damaged would now fetch the chain by itself.
    pub may_fetch_chain: Box<dyn Fn() -> bool>,
    /// What is missing from the configuration, if that may be damage as well as an edit.
    pub doubt: Option<String>,
}

pub(super) struct Safeguards {
    data_dir: PathBuf,
    /// `None` if the key is not to be copied.
    key_files: Option<KeyFiles>,
    /// What is on disk.
    way_back: WayBack,
    rescue: Option<Rescue>,
    /// The numbers of the trust list and of the seal at the last check.
    checked: (u32, u64),
    next_check_at: Monotonic,
    next_hosts_at: Monotonic,
    has_started: bool,
}

impl Safeguards {
    pub(super) fn new(
        settings: &Settings,
        way_back: WayBack,
        rescue: Option<Rescue>,
    ) -> Safeguards {
        Safeguards {
            data_dir: settings.data_dir.clone(),
            key_files: Some(KeyFiles::of(settings)).filter(KeyFiles::may_be_copied),
            way_back,
            rescue,
            checked: (0, 0),
            next_check_at: Monotonic(0),
            next_hosts_at: Monotonic(FIRST_HOSTS_MS),
            has_started: false,
        }
    }

    /// When [`Self::turn`] has to be called although no input has come.
    pub(super) fn next_wake(&self) -> Option<Monotonic> {
        (!self.has_started && self.rescue.is_some()).then_some(STARTED_AT)
    }

    /// Call this after each input. Returns whether the node is to restart for a repair.
    pub(super) fn turn(&mut self, now: Monotonic, engine: &Engine) -> bool {
        if !self.has_started && now >= STARTED_AT {
            self.has_started = true;
            if let Some(rescue) = &self.rescue {
                rescue.mark.update(|it| (it.early_deaths, it.repairs) = (0, 0));
            }
        }
        let is_due = now >= self.next_check_at;
        if let Ok(node) = engine.node() {
            let numbers = (list_number(node.network()), node.newest_seal().index);
            if std::mem::replace(&mut self.checked, numbers) != numbers || is_due {
                self.update_way_back(now, node, engine.contact());
            }
        }
        if !is_due {
            return false;
        }
        self.next_check_at = now.plus(CHECK_INTERVAL_MS);
        self.maintain_key(engine);
        engine.has_found_damage()
            && self.rescue.as_ref().is_some_and(|it| (it.may_fetch_chain)())
            && RepairRequest::Check.leave(&self.data_dir).is_ok()
    }

    /// Ignores a failure, since the node's health reports a bad key file.
    pub(super) fn maintain_key(&self, engine: &Engine) {
        if let Some(Ok(true)) = self.key_files.as_ref().map(|it| it.maintain(engine.secret_key())) {
            log::warn!("the key file was damaged, and is repaired");
            Repair::Key.note(&self.data_dir);
        }
    }

    fn update_way_back(&mut self, now: Monotonic, node: &Node, contact: Option<&Contact>) {
        let mut next = self.way_back.clone();
        next.contact = contact.cloned();
        // Saved lists stay, since a new database has none until it has been given them.
        for signed in stored_lists(node).filter(|it| !self.way_back.lists.contains(it)) {
            let at = next.lists.partition_point(|it| it.list.number <= signed.list.number);
            next.lists.insert(at, signed.clone());
        }
        next.lists.drain(..next.lists.len().saturating_sub(LISTS_MAX));
        if node.newest_seal().index > 0 {
            let has_others = node.connected_members().next().is_some()
                || node.sealed_state().registry.iter().any(|it| it.address != node.address());
            // A node that fetches its chain passes through the time in which the founder was alone.
            let is_past_known = node.knows_own_past() && node.restore_progress().is_none();
            if has_others || is_past_known || next.is_alone.is_none() {
                next.is_alone = Some(!has_others);
            }
        }
        if now >= self.next_hosts_at || next.hosts.is_empty() {
            let known = std::mem::take(&mut next.hosts);
            for host in recent_hosts(node).chain(known) {
                if next.hosts.len() < HOSTS_MAX && !next.hosts.contains(&host) {
                    next.hosts.push(host);
                }
            }
        }
        if now >= self.next_hosts_at {
            self.next_hosts_at = now.plus(HOSTS_INTERVAL_MS);
        }
        // After a failure, the next check tries again.
        if next != self.way_back && next.write(&self.data_dir).is_ok() {
            self.way_back = next;
        }
    }
}
