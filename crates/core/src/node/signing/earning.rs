//! Decides when to hold our heartbeat back, on a network where it earns shares (`rules/heard.rs`).
//!
//! - A node that cannot vote sends none, so that the others stop counting on its vote.
//! - A node that is behind waits. It has one heartbeat for the round, and the tag of an old seal
//!   would waste it.
//! - A node does not begin to work for a reward address that its owner does not want. Anybody can
//!   copy a pending registration with another address, and would then earn on this board.
//!   A block would earn too, so the node forges only if the chain would otherwise stand still.

use crate::contract::event::IntendedRegistration;
use crate::contract::event_context::EventContext;
use crate::contract::pruned;
use crate::contract::tables::{DbView, RowKind};
use crate::node::replica::Replica;
use crate::types::checkpoint::Registered;
use crate::types::clock::{Monotonic, Round};
use crate::types::hash::hash;
use crate::validator::forging::has_quorum_alone;

/// What a node remembers about the heartbeats with which it earns.
pub(in crate::node) struct Earning {
    /// A digest of the reward address for which we last sent a heartbeat. Mirrors a database row.
    worked_for: Option<u64>,
    /// When we stop waiting to catch up, and the round whose heartbeat waits.
    wait: Option<(Monotonic, Round)>,
    /// The rounds of our last heartbeats since the start, newest first.
    sent_in: [Option<Round>; 4],
}

impl Earning {
    pub(super) fn open(replica: &Replica, db: &dyn DbView) -> Earning {
        let worked_for = pruned::get(db, RowKind::WorkedFor, &replica.key.public().0);
        Earning { worked_for, wait: None, sent_in: [None; 4] }
    }

    /// When a heartbeat that waits is sent at the latest.
    pub(super) fn due(&self, now: Monotonic) -> Option<Monotonic> {
        self.wait.map(|(until, _)| until).filter(|until| *until > now)
    }

    /// Whether the heartbeat of this round may be sent now.
    pub(super) fn allows_heartbeat(
        &mut self,
        replica: &Replica,
        intended: &IntendedRegistration,
        round: Round,
        now: Monotonic,
    ) -> bool {
        let wait = self.wait.take();
        let entry = replica.sealed_state().registered(&replica.own_address);
        if replica.blocks.halt().is_halted()
            || replica.chain().needs_update()
            || entry.is_some_and(|entry| self.refuses(entry, intended, replica))
            || is_cut_off(replica)
        {
            return false;
        }

        if has_caught_up(replica, round, now) {
            return true;
        }

        // A peer can always claim to be ahead, so the wait must end in time for a block.
        let clock = &replica.network.clock;
        let wait_ms_max = clock.slot_ms * u64::from(clock.slots) / 2;
        let until = match wait {
            Some((until, waiting_round)) if waiting_round == round => until,
            _ => now.plus(wait_ms_max),
        };
        self.wait = Some((until, round));
        now >= until
    }

    /// Whether we leave our slots empty, because a block would earn for an unwanted address.
    pub(super) fn holds_blocks_back(
        &self,
        replica: &Replica,
        intended: &IntendedRegistration,
    ) -> bool {
        let round_after_tip = replica.chain().tip().at.map(|(round, _)| round.next());
        let entry = replica.sealed_state().registered(&replica.own_address);
        round_after_tip >= replica.blocks.round()
            && entry.is_some_and(|entry| self.refuses(entry, intended, replica))
    }

    pub(super) fn on_heartbeat_sent(
        &mut self,
        ctx: &mut EventContext,
        replica: &Replica,
        round: Round,
    ) {
        self.sent_in.rotate_right(1);
        self.sent_in[0] = Some(round);
        let Some(entry) = replica.sealed_state().registered(&replica.own_address) else { return };
        let digest = reward_digest(entry);
        if self.worked_for != Some(digest) {
            self.worked_for = Some(digest);
            pruned::put(&mut ctx.db, RowKind::WorkedFor, &replica.key.public().0, &digest);
        }
    }

    /// Whether we refuse to send heartbeats under this registration of ours, because it pays an
    /// address that our owner does not want. A node that earns already goes on, even if its owner
    /// changes the settings.
    pub(in crate::node) fn refuses(
        &self,
        entry: &Registered,
        intended: &IntendedRegistration,
        replica: &Replica,
    ) -> bool {
        let network = &replica.network;
        let is_founders = entry.since == 0;
        if !network.has_strict_shares() || is_founders || self.has_worked_for(entry, replica) {
            return false;
        }

        if let Some(text) = &intended.reward
            && let Some(reward) = network.read_given_address(text)
        {
            return reward != entry.reward;
        }

        // A program that sends registrations chooses the owner itself.
        if network.registers_by_operation()
            && let Some(text) = &intended.owner
            && let Some(owner) = network.read_given_address(text)
        {
            return owner != entry.owner && owner != entry.reward;
        }
        false
    }

    /// Whether we have earned for the reward address of this entry before.
    fn has_worked_for(&self, entry: &Registered, replica: &Replica) -> bool {
        match self.worked_for {
            Some(digest) => digest == reward_digest(entry),
            // The database may be new, and then only the seal tells whether we have earned.
            None => {
                let figures = replica.sealed_state().figures.of(&entry.address);
                figures.is_some_and(|figures| figures.shares > 0)
            }
        }
    }

    /// Whether two of our heartbeats in a row have not counted, although their rounds are sealed.
    pub(in crate::node) fn are_heartbeats_lost(&self, replica: &Replica) -> bool {
        let state = replica.sealed_state();
        let heard_in = state.active_at(&replica.own_address).map(|member| member.last_round);
        // A seal forgets that it has heard a member who leaves, even if that one comes back.
        let Some(figures) = state.figures.of(&replica.own_address) else { return false };
        let sealed = self
            .sent_in
            .iter()
            .flatten()
            .filter(|round| (figures.since.next()..=state.round).contains(round));
        sealed.filter(|round| heard_in < Some(**round)).count() >= 2
    }
}

fn reward_digest(entry: &Registered) -> u64 {
    hash("worked-for", &[&entry.reward.0]).leading_u64()
}

/// Whether no peer has told us its tip, although others could seal without us.
fn is_cut_off(replica: &Replica) -> bool {
    replica.peers.ready().all(|peer| peer.tip.is_none())
        && !has_quorum_alone(replica.sealed_state(), &replica.key.public())
}

/// Whether the others will accept the tag of our anchor for this round, as far as we can tell.
fn has_caught_up(replica: &Replica, round: Round, now: Monotonic) -> bool {
    let chain = replica.chain();
    if chain.is_behind() {
        return false;
    }
    if chain.sealed().checkpoint.round.next() >= round {
        return true;
    }

    // After a power cut, our first peers may be just as far behind as we are.
    if now.since(replica.started_at) < replica.network.clock.slot_ms {
        let (_, sharing) = replica.peers.count_sharing_tip(&chain.tip().point);
        if 2 * sharing < replica.peers.dial_list_len() {
            return false;
        }
    }

    let peers = replica.peers.ready().filter(|peer| peer.masternode || peer.dialled);
    peers.filter_map(|peer| peer.tip).all(|tip| tip.seal.index <= chain.certified_index())
}
