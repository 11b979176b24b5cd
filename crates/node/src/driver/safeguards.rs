//! Keeps up to date what a later start needs after damage: the copy of the key, the recovery state,
//! and the mark that tells a crash. It also ends a node whose database can be repaired without its
//! owner, or has failed the check after a crash.

use std::cell::Cell;
use std::path::PathBuf;
use std::rc::Rc;

use hypernode_core::coin::restarts::stored_restarts;
use hypernode_core::node::Node;
use hypernode_core::types::clock::{DAY_MS, Monotonic, SealIndex};

use crate::disk::key_copy::KeyFiles;
use crate::disk::lmdb::CheckState;
use crate::disk::recovery_state::RecoveryState;
use crate::disk::repair_note::Repair;
use crate::disk::repair_request::RepairRequest;
use crate::disk::run_mark::{RunMark, RunMarkFile};
use crate::engine::Engine;
use crate::host::idle_pace::IdlePace;
use crate::host::ticker::period_end;
use crate::settings::Settings;

/// A process that is killed after this time does not count as having died at its start, unless its
/// database is still being checked. That check may not have reached the page that has crashed it.
const STARTED_AT: Monotonic = Monotonic(1_000);
/// The time between two looks for the result of that check, if no input comes.
const CHECK_POLL_MS: u64 = 1_000;
/// After a start, the hosts are saved once the node has had this long to find its peers.
const FIRST_HOSTS_MS: u64 = 60_000;
/// Peers come and go all day, and each write wears the card.
const HOSTS_INTERVAL_MS: u64 = DAY_MS / 4;

/// What `run --rescue` gives to the node that it starts.
pub struct Rescue {
    pub mark: RunMarkFile,
    /// `Running` asks the node to check its database beside its work. The node keeps it up to date.
    pub database_check: Rc<Cell<CheckState>>,
    /// Whether a start that finds the database damaged would now fetch the chain by itself.
    pub may_fetch_chain: Box<dyn Fn() -> bool>,
    /// What is missing from the configuration, if that may be damage as well as an edit.
    pub doubt: Option<String>,
}

pub(super) struct Safeguards {
    data_dir: PathBuf,
    /// `None` if the key is not to be copied.
    key_files: Option<KeyFiles>,
    recovery_state: RecoveryState,
    /// Whether `recovery_state` has changes that are not on disk.
    is_unsaved: bool,
    rescue: Option<Rescue>,
    /// The numbers of the trust list and of the seal at the last check.
    checked: (u32, SealIndex),
    next_check_at: Monotonic,
    next_hosts_at: Monotonic,
    /// When to look again whether the start has succeeded. `None` once it has.
    starting_until: Option<Monotonic>,
}

impl Safeguards {
    pub(super) fn new(
        settings: &Settings,
        recovery_state: RecoveryState,
        rescue: Option<Rescue>,
    ) -> Safeguards {
        let key_files = KeyFiles::of(settings);
        Safeguards {
            data_dir: settings.data_dir.clone(),
            key_files: key_files.may_be_copied().then_some(key_files),
            recovery_state,
            is_unsaved: false,
            starting_until: rescue.is_some().then_some(STARTED_AT),
            rescue,
            checked: (0, SealIndex::GENESIS),
            next_check_at: Monotonic(0),
            next_hosts_at: Monotonic(FIRST_HOSTS_MS),
        }
    }

    /// When [`Self::turn`] has to be called although no input has come.
    pub(super) fn next_wake(&self) -> Option<Monotonic> {
        self.starting_until
    }

    /// Call this after each input. Returns whether the node is to restart for a repair.
    pub(super) fn turn(&mut self, now: Monotonic, engine: &mut Engine) -> bool {
        if self.follow_start(now, engine) == CheckState::Failed {
            // The mark still counts this start as a death, so the next one checks first.
            return true;
        }

        let is_check_due = now >= self.next_check_at;
        if let Ok(node) = engine.node() {
            let numbers = (node.network().list_number(), node.newest_seal().index);
            let is_first_seal = !self.recovery_state.has_had_chain() && node.sealed_height().0 > 0;
            let has_changed = numbers != self.checked;
            self.checked = numbers;
            if (has_changed || is_first_seal) && !is_check_due {
                self.note_chain(node);
                self.save_recovery_state();
            }
        }
        if !is_check_due {
            return false;
        }

        self.next_check_at = now.plus(IdlePace::of(engine.network()).safeguards_ms);
        self.bring_up_to_date(now, engine);

        let can_repair = engine.has_found_damage()
            && self.rescue.as_ref().is_some_and(|rescue| (rescue.may_fetch_chain)());
        if !can_repair {
            return false;
        }
        // Without the request, the next start would not check the database.
        RepairRequest::Check.leave(&self.data_dir).is_ok()
    }

    /// Advances the check of the database, and notes in the mark when the start has succeeded.
    fn follow_start(&mut self, now: Monotonic, engine: &mut Engine) -> CheckState {
        let (Some(rescue), Some(_)) = (&self.rescue, self.starting_until) else {
            return CheckState::Done;
        };
        let check = engine.poll_database_check();
        rescue.database_check.set(check);

        if check == CheckState::Done && now >= STARTED_AT {
            self.starting_until = None;
            rescue.mark.update(RunMark::reset_counts);
        } else {
            self.starting_until = Some(period_end(now, CHECK_POLL_MS));
        }
        check
    }

    /// Saves all that has changed. Call it also before the node stops.
    pub(super) fn bring_up_to_date(&mut self, now: Monotonic, engine: &Engine) {
        self.maintain_key(engine);
        let Ok(node) = engine.node() else { return };

        self.note_chain(node);
        let contact = engine.contact().cloned();
        self.is_unsaved |= contact != self.recovery_state.contact;
        self.recovery_state.contact = contact;
        if let Ok(restarts) = engine.read(stored_restarts) {
            self.is_unsaved |= self.recovery_state.add_restarts(restarts);
        }
        if now >= self.next_hosts_at {
            self.next_hosts_at = now.plus(HOSTS_INTERVAL_MS);
            self.is_unsaved |= self.recovery_state.add_hosts(&Vec::from_iter(node.recent_hosts()));
        }
        self.save_recovery_state();
    }

    /// Ignores a failure, since the node's health reports a bad key file.
    fn maintain_key(&self, engine: &Engine) {
        let Some(key_files) = &self.key_files else { return };
        let is_repaired = key_files.maintain(engine.secret_key()).unwrap_or(false);
        if is_repaired {
            log::warn!("the key file was damaged, and is repaired");
            Repair::Key.note(&self.data_dir);
        }
    }

    /// Notes the trust lists, whether the node is alone, and hosts that cannot wait.
    fn note_chain(&mut self, node: &Node) {
        self.is_unsaved |= self.recovery_state.add_lists(node.stored_lists());

        let hosts = Vec::from_iter(node.recent_hosts());
        if self.recovery_state.has_stale_hosts(&hosts) {
            self.is_unsaved |= self.recovery_state.add_hosts(&hosts);
        }

        // Records can be final before the first round is sealed.
        if node.sealed_height().0 == 0 {
            return;
        }
        let has_others = node.connected_members().next().is_some()
            || node.sealed_state().registry.iter().any(|member| member.address != node.address());
        // A node that fetches its chain passes through the time in which the founder was alone.
        let is_past_known = node.knows_own_past() && node.restore_progress().is_none();
        if has_others || is_past_known || self.recovery_state.is_alone.is_none() {
            let is_alone = Some(!has_others);
            self.is_unsaved |= is_alone != self.recovery_state.is_alone;
            self.recovery_state.is_alone = is_alone;
        }
    }

    /// After a failure, the next check tries again.
    fn save_recovery_state(&mut self) {
        if self.is_unsaved {
            self.is_unsaved = self.recovery_state.write(&self.data_dir).is_err();
        }
    }
}
