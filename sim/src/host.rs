//! One simulated machine: its disk, its clocks, and the process on it, when it runs.

use std::rc::Rc;

use hypernode_core::contract::event::Effect;
use hypernode_core::contract::event::step::Output;
use hypernode_core::contract::note::Note;
use hypernode_core::contract::pruned::Floor;
use hypernode_core::contract::tables::{self, Table};
use hypernode_core::node::Node;
use hypernode_core::node::supervisor::Supervisor;
use hypernode_core::retention::policy::Retention;
use hypernode_core::types::checkpoint::Checkpoint;
use hypernode_core::types::endpoint::Endpoint;
use hypernode_core::types::host_port::HostPort;
use hypernode_core::types::key::{PublicKey, SecretKey};
use hypernode_core::types::message::Message;
use hypernode_core::types::network::Network;
use hypernode_core::types::point::{Point, SealRef};
use hypernode_core::types::rng::Rng;
use hypernode_core::types::sign::SignRecord;

use super::byzantine::Byzantine;
use super::clock::HostClock;
use super::disk::{Disk, DiskError};
use super::router::Router;
use super::script::Script;

/// A wall clock set by more than this must stop signatures (§3).
const STEP_MS: u64 = 500;

/// A simulated machine.
pub struct Host {
    pub key: SecretKey,
    /// Where others dial it.
    pub endpoint: Endpoint,
    /// Which of their dials arrive.
    pub router: Router,
    /// Nothing goes between it and the internet.
    pub is_line_dead: bool,
    /// `public` in its configuration.
    pub public_host: Option<HostPort>,
    pub disk: Disk,
    /// Its network file, when that is not the one of all.
    pub network: Option<Rc<Network>>,
    pub clock: HostClock,
    /// For the seeds of its node.
    pub rng: Rng,
    /// The wrapper that bends what the node says, where there is one.
    pub byzantine: Option<Byzantine>,
    /// What it does in a scenario that it is the villain of.
    pub script: Option<Box<dyn Script>>,
    /// It closes a connection as soon as it has sent bodies over it.
    pub drops_after_bodies: bool,
    /// Its owner pays for traffic.
    pub is_metered: bool,
    /// How long a flush of its disk takes, and when the last one ends. What it sends leaves no earlier.
    pub(crate) flush_ms: u64,
    pub(crate) flushed_at: u64,
    /// For how long it keeps blocks.
    pub retention: Retention,
    /// Registered, and never breaks the protocol on purpose.
    pub honest: bool,
    /// The process, while it runs. Its node may have failed.
    pub supervisor: Option<Supervisor<DiskError>>,
    /// Number of the node's run; tasks of an earlier one are void.
    pub life: u32,
    /// A crash to come.
    pub crash: Option<Crash>,
    /// When the wall clock was last set by more than a node must bear, while the process ran.
    pub stepped_at: Option<u64>,
    /// By how much it was set since in steps that a node must bear; a larger one back may come to no more.
    borne_ms: i64,
    /// When it was set last, and by how much since the process last looked: there and back between two events is nothing.
    unseen: Option<(u64, i64)>,
    /// Until when faults may be to blame for what it does late or not at all.
    pub disturbed_until: u64,
    /// Whether it is meant to run: not before it joins, not in the pause after a crash.
    pub wanted: bool,
}

/// A crash that waits for its moment.
#[derive(Debug, Clone, Copy)]
pub struct Crash {
    pub moment: Moment,
    /// Effects still to happen when the moment has come.
    pub effects_left: u64,
    /// Void after this.
    pub until: u64,
    pub down_ms: u64,
    /// Power is lost: what is in flight is too, and nobody is told.
    pub power: bool,
    /// The old database comes back.
    pub restore: bool,
}

/// What a crash waits for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Moment {
    /// Effects are counted from now on.
    Any,
    /// The event in which the host forges.
    Forging,
    /// The event in which it votes or proposes.
    Voting,
    /// The event in which it writes down the prepare quorum that its commit will rest on. The commit comes right after.
    Locking,
}

impl Host {
    /// A machine that does not run yet.
    pub fn new(key: SecretKey, endpoint: Endpoint, clock: HostClock, rng: Rng) -> Host {
        Host {
            key,
            endpoint,
            router: Router::Open,
            is_line_dead: false,
            public_host: None,
            disk: Disk::default(),
            network: None,
            clock,
            rng,
            byzantine: None,
            script: None,
            drops_after_bodies: false,
            is_metered: false,
            flush_ms: 0,
            flushed_at: 0,
            retention: Retention::default(),
            honest: true,
            supervisor: None,
            life: 0,
            crash: None,
            stepped_at: None,
            borne_ms: 0,
            unseen: None,
            disturbed_until: 0,
            wanted: false,
        }
    }

    /// Its node, while that runs.
    pub fn node(&self) -> Option<&Node> {
        self.supervisor.as_ref()?.node().ok()
    }

    /// Its node is opened: of what was before it cannot know.
    pub fn clock_begun(&mut self) {
        (self.stepped_at, self.borne_ms, self.unseen) = (None, 0, None);
    }

    /// Its clock was set by this at the time.
    pub fn clock_set(&mut self, time: u64, ms: i64) {
        let before = self.unseen.map_or(0, |(_, before)| before);
        self.unseen = Some((time, before + ms));
    }

    /// Its process looks at the clock.
    pub fn clock_seen(&mut self) {
        let Some((time, ms)) = self.unseen.take() else { return };
        let moved = self.borne_ms + ms;
        if ms.unsigned_abs() > STEP_MS && moved.unsigned_abs() > STEP_MS {
            (self.stepped_at, self.borne_ms) = (Some(time), 0);
        } else {
            self.borne_ms = moved;
        }
    }

    /// Its public key.
    pub fn public(&self) -> PublicKey {
        self.key.public()
    }

    /// The checkpoints with new voters that its network file lists.
    fn listings(&self) -> impl Iterator<Item = &Checkpoint> {
        let listed = self.network.iter().flat_map(|network| &network.checkpoints);
        listed.filter(|listed| listed.voters.is_some()).map(|listed| &listed.checkpoint)
    }

    /// Whether its network file lists a checkpoint after a seal: until it is there, certificates may be discarded.
    pub fn has_trusted_checkpoint_after(&self, adopted: u64) -> bool {
        let network = self.network.as_deref();
        let last = network.and_then(|network| network.checkpoints.last());
        last.is_some_and(|last| last.checkpoint.index > adopted)
    }

    /// Whether its network file lists a checkpoint of this index that brings voters.
    pub fn lists(&self, index: u64) -> bool {
        self.listings().any(|listed| listed.index == index)
    }

    /// The seal that a block counts as naming because it is listed so.
    pub fn listed_at(&self, block: &Point) -> Option<SealRef> {
        let mut listings = self.listings();
        listings.find(|listed| listed.point() == *block).map(Checkpoint::seal)
    }

    /// Whether its seal of an index rests on a listed checkpoint that brings voters, or is one.
    pub fn rests_on_listed(&self, index: u64) -> bool {
        let mut below = self.listings().filter(|listed| listed.index <= index);
        below.any(|listed| {
            let held = tables::seal(&self.disk, listed.index);
            held.map_or(Floor::of(&self.disk).seal > listed.index, |held| {
                held.checkpoint() == listed
            })
        })
    }

    /// Looks whether the moment that a crash waits for is in these outputs.
    pub fn foresee_crash(&mut self, outputs: &[Output], time: u64) {
        let own = self.public();
        let Some(crash) = &mut self.crash else { return };
        if time > crash.until {
            self.crash = None;
            return;
        }
        let comes = |effect: &Effect| match crash.moment {
            Moment::Any => true,
            Moment::Forging => is_forging(effect, &own),
            Moment::Voting => is_voting(effect, &own),
            Moment::Locking => is_locking(effect),
        };
        if effects_of(outputs).any(comes) {
            crash.moment = Moment::Any;
        }
    }

    /// Whether a crash comes before the next effect. Counts it off.
    pub fn crashes(&mut self) -> Option<Crash> {
        let crash = self.crash.as_mut().filter(|crash| crash.moment == Moment::Any)?;
        if crash.effects_left > 0 {
            crash.effects_left -= 1;
            return None;
        }
        self.crash.take()
    }
}

/// Those of these outputs that are effects.
pub fn effects_of(outputs: &[Output]) -> impl Iterator<Item = &Effect> + Clone {
    outputs.iter().filter_map(|output| {
        let Output::Effect(effect) = output else { return None };
        Some(effect)
    })
}

fn is_forging(effect: &Effect, own: &PublicKey) -> bool {
    match effect {
        Effect::Guard(SignRecord::Block(_)) | Effect::Note(Note::Forged { .. }) => true,
        Effect::Send { message, .. } => {
            matches!(&**message, Message::NewBlock { header, .. } if header.header.forger == *own)
        }
        Effect::Guard(
            SignRecord::Vote(_) | SignRecord::Heartbeat(_) | SignRecord::Correction(_),
        )
        | Effect::Persist(_)
        | Effect::Dial { .. }
        | Effect::Resolve { .. }
        | Effect::Close { .. }
        | Effect::Reply { .. }
        | Effect::Stop(_)
        | Effect::Note(_) => false,
    }
}

fn is_voting(effect: &Effect, own: &PublicKey) -> bool {
    match effect {
        Effect::Guard(SignRecord::Vote(_)) => true,
        Effect::Send { message, .. } => message.votes().iter().any(|vote| vote.voter == *own),
        Effect::Guard(
            SignRecord::Block(_) | SignRecord::Heartbeat(_) | SignRecord::Correction(_),
        )
        | Effect::Persist(_)
        | Effect::Dial { .. }
        | Effect::Resolve { .. }
        | Effect::Close { .. }
        | Effect::Reply { .. }
        | Effect::Stop(_)
        | Effect::Note(_) => false,
    }
}

fn is_locking(effect: &Effect) -> bool {
    match effect {
        Effect::Persist(batch) => {
            let written = batch.0.iter().filter(|(_, value)| value.is_some());
            written.into_iter().any(|((table, _), _)| *table == Table::Prepared)
        }
        Effect::Guard(_)
        | Effect::Send { .. }
        | Effect::Dial { .. }
        | Effect::Resolve { .. }
        | Effect::Close { .. }
        | Effect::Reply { .. }
        | Effect::Stop(_)
        | Effect::Note(_) => false,
    }
}
