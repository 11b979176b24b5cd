//! One simulated machine: its disk, its clocks, and the process on it, when it runs.

use std::rc::Rc;

use hypernode_core::contract::event::{Input, Output};
use hypernode_core::contract::note::Note;
use hypernode_core::contract::pruned::Floor;
use hypernode_core::contract::tables::{self, Table};
use hypernode_core::node::Node;
use hypernode_core::node::supervisor::Supervisor;
use hypernode_core::retention::policy::Retention;
use hypernode_core::types::checkpoint::{Checkpoint, voters_digest};
use hypernode_core::types::clock::SealIndex;
use hypernode_core::types::contact::Contact;
use hypernode_core::types::endpoint::Endpoint;
use hypernode_core::types::hash::Hash;
use hypernode_core::types::host_port::HostPort;
use hypernode_core::types::key::{PublicKey, SecretKey};
use hypernode_core::types::message::PeerMessage;
use hypernode_core::types::message::compact::{CompactMessage, VotersTag};
use hypernode_core::types::network::Network;
use hypernode_core::types::point::{Point, SealRef};
use hypernode_core::types::rng::Rng;
use hypernode_core::types::seal::Vote;
use hypernode_core::types::sign::SignRecord;

use super::byzantine::Byzantine;
use super::clock::HostClock;
use super::disk::{Disk, DiskError};
use super::ledger::LedgerView;
use super::processor::Processor;
use super::router::Router;
use super::script::Script;

/// A node must pause signing when its wall clock jumps by more than this (§3).
const TOLERATED_CLOCK_STEP_MS: u64 = 500;

/// A simulated machine.
pub(crate) struct Host {
    pub key: SecretKey,
    /// The address at which other hosts dial this one.
    pub endpoint: Endpoint,
    /// The router in front of the host, which decides which incoming dials arrive.
    pub router: Router,
    /// Whether the host's internet connection is down.
    pub is_internet_down: bool,
    /// The setting `public` of the node's configuration.
    pub public_host: Option<HostPort>,
    pub disk: Disk,
    /// The host's network file, if it differs from the common one.
    pub network: Option<Rc<Network>>,
    /// The network with the restarts that the node follows. `None` without restart keys.
    restarted_network: Option<Rc<Network>>,
    pub clock: HostClock,
    pub processor: Processor,
    /// Generates a seed for each start of the node.
    pub rng: Rng,
    /// The wrapper that tampers with the node's messages, if the fault plan makes the host
    /// Byzantine.
    pub byzantine: Option<Byzantine>,
    /// The script with which a scenario changes what the host receives and sends.
    pub script: Option<Box<dyn Script>>,
    /// Whether the host closes a connection as soon as it has sent block bodies over it.
    pub disconnects_after_bodies: bool,
    /// Whether the host's owner pays for traffic.
    pub is_metered: bool,
    /// Where the host's configuration says that alerts go.
    pub contact: Option<Contact>,
    /// How long one flush of the disk takes.
    pub(crate) flush_ms: u64,
    /// When the last flush ends. No frame leaves the host earlier.
    pub(crate) flushed_at: u64,
    /// How many flushes the disk has made.
    pub(crate) flush_count: u64,
    /// How long the node keeps blocks.
    pub retention: Retention,
    /// Whether the host is a member that never breaks the protocol on purpose.
    pub honest: bool,
    /// The process, while it runs. Its node may have failed.
    pub supervisor: Option<Supervisor<DiskError>>,
    /// Grows by one whenever the node ends. Tasks of an earlier incarnation are ignored.
    pub incarnation: u32,
    /// The next scheduled crash.
    pub crash: Option<ScheduledCrash>,
    /// When the running node last saw its wall clock jump by more than `TOLERATED_CLOCK_STEP_MS`.
    pub clock_jump_seen_at: Option<u64>,
    /// The sum of the tolerated clock steps since `clock_jump_seen_at`. They may cancel out a
    /// later, larger step.
    tolerated_steps_ms: i64,
    /// The time of the last clock step, and the sum of all steps since the node last read its
    /// clock.
    unseen_clock_steps: Option<(u64, i64)>,
    /// While the process is frozen, the inputs that wait for it, each with its frame number.
    pub frozen_inputs: Option<Vec<(Input, u64)>>,
    /// Whether the process should run. It is false before a late start and after the host was
    /// switched off.
    pub should_run: bool,
    /// Whether the owner keeps the host switched off, whatever the fault plan says.
    pub is_unplugged: bool,
    pub ledger_view: LedgerView,
    /// The trust lists and restarts of an earlier database, which the node is given at each start.
    pub recovery_state: Vec<Input>,
    /// The seal on which the key had last voted when the owner gave the database up.
    pub last_vote_on_lost_chain: Option<SealIndex>,
}

/// A scheduled crash, which waits for a trigger.
#[derive(Debug, Clone, Copy)]
pub(crate) struct ScheduledCrash {
    pub trigger: CrashTrigger,
    /// How many outputs are still carried out after the trigger.
    pub outputs_left: u64,
    /// The crash is cancelled if it has not happened by this time.
    pub until: u64,
    pub down_ms: u64,
    /// Whether the crash is a power cut, so that frames in flight are lost and peers must time out.
    pub power: bool,
    /// Whether the host restarts from its backup.
    pub restore: bool,
}

/// What a crash waits for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum CrashTrigger {
    /// Outputs are counted from now on.
    Any,
    /// The event in which the host forges.
    Forging,
    /// The event in which the host votes or proposes.
    Voting,
    /// The event in which the host stores a prepare quorum, right before it commits.
    Locking,
}

impl Host {
    /// A machine that does not run yet.
    pub(crate) fn new(key: SecretKey, endpoint: Endpoint, clock: HostClock, rng: Rng) -> Host {
        Host {
            key,
            endpoint,
            router: Router::Open,
            is_internet_down: false,
            public_host: None,
            disk: Disk::default(),
            network: None,
            restarted_network: None,
            clock,
            processor: Processor::default(),
            rng,
            byzantine: None,
            script: None,
            disconnects_after_bodies: false,
            is_metered: false,
            contact: Contact::parse("mailto:owner@example.org").ok(),
            flush_ms: 0,
            flushed_at: 0,
            flush_count: 0,
            retention: Retention::default(),
            honest: true,
            supervisor: None,
            incarnation: 0,
            crash: None,
            clock_jump_seen_at: None,
            tolerated_steps_ms: 0,
            unseen_clock_steps: None,
            frozen_inputs: None,
            should_run: false,
            is_unplugged: false,
            ledger_view: LedgerView::Frozen,
            recovery_state: Vec::new(),
            last_vote_on_lost_chain: None,
        }
    }

    /// The host's node, if it is running.
    pub(crate) fn node(&self) -> Option<&Node> {
        self.supervisor.as_ref()?.node().ok()
    }

    /// Keeps the disk busy with `count` flushes, from `time` or from the end of earlier ones.
    pub(crate) fn spend_flushes(&mut self, time: u64, count: u64) {
        self.flushed_at = self.flushed_at.max(time) + count * self.flush_ms;
        self.flush_count += count;
    }

    /// Forgets all clock steps, because a node that has just started cannot know of them.
    pub(crate) fn forget_clock_steps(&mut self) {
        self.clock_jump_seen_at = None;
        self.tolerated_steps_ms = 0;
        self.unseen_clock_steps = None;
    }

    /// Records that the wall clock was stepped by `ms` at `time`.
    pub(crate) fn record_clock_step(&mut self, time: u64, ms: i64) {
        let before = self.unseen_clock_steps.map_or(0, |(_, before)| before);
        self.unseen_clock_steps = Some((time, before + ms));
    }

    /// Records that the node reads its clock, and so can notice the steps since its last reading.
    pub(crate) fn on_clock_read(&mut self) {
        let Some((time, ms)) = self.unseen_clock_steps.take() else { return };
        let moved = self.tolerated_steps_ms + ms;
        if ms.unsigned_abs() > TOLERATED_CLOCK_STEP_MS
            && moved.unsigned_abs() > TOLERATED_CLOCK_STEP_MS
        {
            self.clock_jump_seen_at = Some(time);
            self.tolerated_steps_ms = 0;
        } else {
            self.tolerated_steps_ms = moved;
        }
    }

    pub(crate) fn public_key(&self) -> PublicKey {
        self.key.public()
    }

    /// Notes which restarts the node follows. The checks treat them as part of its network file.
    pub(crate) fn note_restarts(&mut self) {
        let network = self.node().map(Node::network);
        self.restarted_network =
            network.filter(|network| !network.restart_keys().is_empty()).cloned();
    }

    fn own_network(&self) -> Option<&Network> {
        self.restarted_network.as_deref().or(self.network.as_deref())
    }

    /// The checkpoints with new voters that the host's network file lists.
    fn listed_checkpoints(&self) -> impl Iterator<Item = &Checkpoint> {
        let listed = self.own_network().into_iter().flat_map(|network| &network.checkpoints);
        listed.filter(|listed| listed.voters.is_some()).map(|listed| &listed.checkpoint)
    }

    /// Whether the host's network file lists a checkpoint after seal `adopted`. Until it reaches
    /// that one, the host may discard certificates.
    pub(crate) fn has_trusted_checkpoint_after(&self, adopted: SealIndex) -> bool {
        let network = self.own_network();
        let last = network.and_then(|network| network.checkpoints.last());
        last.is_some_and(|last| last.checkpoint.index > adopted)
    }

    pub(crate) fn has_trust_list(&self) -> bool {
        self.own_network().is_some_and(|network| network.list_number() > 0)
    }

    /// Whether the host's network file lists a checkpoint with new voters at this index.
    pub(crate) fn lists_checkpoint(&self, index: SealIndex) -> bool {
        self.listed_checkpoints().any(|listed| listed.index == index)
    }

    /// The listed checkpoint with new voters whose block is `block`, if there is one.
    pub(crate) fn listed_checkpoint_at(&self, block: &Point) -> Option<SealRef> {
        let mut listed_checkpoints = self.listed_checkpoints();
        listed_checkpoints.find(|listed| listed.point() == *block).map(Checkpoint::seal)
    }

    /// The newest listed checkpoint with new voters that the host's seal `index` is or follows.
    pub(crate) fn followed_checkpoint(&self, index: SealIndex) -> Option<(SealIndex, Hash)> {
        let below = self.listed_checkpoints().filter(|listed| listed.index <= index);
        let followed = below.filter(|listed| match tables::seal(&self.disk, listed.index) {
            Some(held) => held.checkpoint() == *listed,
            None => Floor::of(&self.disk).seal > listed.index,
        });
        followed.map(|listed| (listed.index, listed.id())).max()
    }

    /// Starts the countdown of the scheduled crash if `outputs` contain its trigger.
    pub(crate) fn trigger_crash(&mut self, outputs: &[Output], time: u64) {
        let own = self.public_key();
        let Some(crash) = &mut self.crash else { return };
        if time > crash.until {
            self.crash = None;
            return;
        }
        let is_triggered = outputs.iter().any(|output| match crash.trigger {
            CrashTrigger::Any => true,
            CrashTrigger::Forging => is_forging(output, &own),
            CrashTrigger::Voting => is_voting(output, &own),
            CrashTrigger::Locking => is_locking(output),
        });
        if is_triggered {
            crash.trigger = CrashTrigger::Any;
        }
    }

    /// Counts down one output. Returns the crash if it happens before that output.
    pub(crate) fn count_down_crash(&mut self) -> Option<ScheduledCrash> {
        let crash = self.crash.as_mut()?;
        if crash.trigger != CrashTrigger::Any {
            return None;
        }
        if crash.outputs_left > 0 {
            crash.outputs_left -= 1;
            return None;
        }
        self.crash.take()
    }
}

/// The votes in a frame that a host sends, if they are packed and of its present voters.
pub(crate) fn unpack_votes(sender: &Host, message: &PeerMessage) -> Option<Vec<Vote>> {
    let PeerMessage::Compact(CompactMessage::Votes(packed)) = message else { return None };
    let voters = &sender.node()?.sealed_state().voters;
    if packed.voters != VotersTag::of(&voters_digest(voters)) {
        return None;
    }
    Some(packed.unpack(|position: u16| Some(voters.get(usize::from(position))?.public_key)))
}

fn is_forging(output: &Output, own: &PublicKey) -> bool {
    if let Output::Send { message, .. } = output {
        return matches!(&**message, PeerMessage::NewBlock { header, .. } if header.header.forger == *own);
    }
    matches!(output, Output::Guard(SignRecord::Block(_)) | Output::Note(Note::Forged { .. }))
}

fn is_voting(output: &Output, own: &PublicKey) -> bool {
    if let Output::Send { message, .. } = output {
        return message.votes().iter().any(|vote| vote.voter == *own);
    }
    matches!(output, Output::Guard(SignRecord::Vote(_)))
}

fn is_locking(output: &Output) -> bool {
    let Output::Persist(batch) = output else { return false };
    batch.0.iter().any(|((table, _), value)| *table == Table::Prepared && value.is_some())
}
