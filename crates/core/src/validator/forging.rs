//! Forges a block on our tip: checks that nothing stands against it, fills and signs it, and has
//! the signature recorded before the block leaves (`docs/protocol.md` §8).
//!
//! `slot_schedule.rs` says when to forge, and `rules/validity.rs` what a block may hold.
//!
//! A juror waits for missing bodies and for agreeing tips only in the first half of its slot.
//! Hostile jurors could otherwise stop everybody, by showing headers without bodies, or by giving
//! each node two different blocks. The price is that a late node may forge on an old tip.
//!
//! Two other remedies would not work. Taking a third block of the slot if it is better fails,
//! because a juror can sign a better one every second. Counting all tips of one slot as equal
//! fails, because nodes that were given no bodies stay a slot behind.

use super::evidence::EvidenceKeeper;
use crate::blocks::chain::Chain;
use crate::blocks::mempool::Mempool;
use crate::contract::event_context::EventContext;
use crate::contract::note::{ClockDistrust, MissReason, Note};
use crate::contract::tables::DbView;
use crate::p2p::peers::Peers;
use crate::rules::quorum::exceeds_two_thirds;
use crate::rules::refusal::Refusal;
use crate::rules::sealed::SealedState;
use crate::rules::validity::IdentifiedTx;
use crate::types::block::Block;
use crate::types::clock::{Now, Round, Slot, Timestamp};
use crate::types::hash::TxId;
use crate::types::key::{PublicKey, SecretKey, Verifier};
use crate::types::network::Network;
use crate::types::point::Point;
use crate::types::sign::{BlockRecord, SignRecord, SignState};
use crate::types::tx::{Body, Tx};

/// Up to this part of our slot, and no longer, we wait for the bodies of a better chain, and for
/// peers to share our tip. A hostile juror can see to it that neither ever happens.
pub(super) const SYNC_WAIT_SLOT_PERCENT: u64 = 50;

/// The parts of the node that forging reads.
pub(crate) struct ForgeInputs<'a> {
    pub network: &'a Network,
    pub chain: &'a Chain,
    pub peers: &'a Peers,
    pub mempool: &'a Mempool,
    pub evidence: &'a EvidenceKeeper,
    pub verifier: &'a Verifier,
    pub key: &'a SecretKey,
    pub distrust: Option<ClockDistrust>,
    /// Whether our operator wants a block even without peers.
    pub may_forge_without_peers: bool,
    /// Why nothing of ours may be signed, whatever the slot.
    pub signing_blocked: Option<MissReason>,
    /// Whether the node has run for a slot: by then the first attempts to connect have ended.
    pub has_run_for_a_slot: bool,
    /// Whether the voting on the next seal has begun.
    pub is_voting: bool,
}

/// A block that we forged, and the messages that could not go into it, with the reason.
pub(crate) struct ForgedBlock {
    pub block: Block,
    pub point: Point,
    /// The sign state with this block in it.
    pub signed: SignState,
    pub rejected_txs: Vec<(TxId, Refusal)>,
}

/// Forges the block of a slot of which we are the juror.
pub(super) fn forge(
    ctx: &mut EventContext,
    inputs: &ForgeInputs,
    signed: &SignState,
    round: Round,
    slot: Slot,
) -> Result<ForgedBlock, MissReason> {
    may_forge(ctx.now, inputs, (round, slot), &ctx.db)?;
    // The block before ours may be of this slot, by a proposer whose clock is ahead.
    let parent_time = inputs.chain.store().timestamp_of(&inputs.chain.tip().point, &ctx.db);
    let time = parent_time.map_or(ctx.now.wall, |parent_time| parent_time.max(ctx.now.wall));
    let is_marked = false;
    let (block, rejected_txs) = build_block(time, inputs, round, is_marked)?;
    let point = block.header.point();
    let record = SignRecord::Block(BlockRecord { round, slot, hash: point.hash });
    let Ok(signed) = signed.admit(record) else {
        ctx.out.note(Note::SignatureRefused { asked: record });
        return Err(MissReason::AlreadySigned);
    };
    ctx.out.guard(record);
    Ok(ForgedBlock { block, point, signed, rejected_txs })
}

/// Forges a proposer's block on our tip, which must be final. It is not written to the sign state.
pub(crate) fn forge_as_proposer(
    ctx: &EventContext,
    inputs: &ForgeInputs,
    signed: &SignState,
) -> Option<ForgedBlock> {
    let time = inputs.chain.next_block_time(ctx.now.wall, &ctx.db);
    let (round, _) = inputs.network.clock.at(time)?;
    let is_marked = true;
    let (block, rejected_txs) = build_block(time, inputs, round, is_marked).ok()?;
    Some(ForgedBlock { point: block.header.point(), block, signed: *signed, rejected_txs })
}

/// Builds and signs a block on our tip. `is_marked` gives its header the mark that further blocks
/// and proposers' blocks carry.
pub(super) fn build_block(
    time: Timestamp,
    inputs: &ForgeInputs,
    round: Round,
    is_marked: bool,
) -> Result<(Block, Vec<(TxId, Refusal)>), MissReason> {
    let state = inputs.chain.state();
    // Evidence that somebody signed twice goes in before ordinary messages.
    let due_evidence = inputs.evidence.due(state, round, inputs.chain.sealed().seal);
    let evidence_txs = due_evidence.map(|evidence| {
        let body = Body::Equivocation(Box::new(evidence.clone()));
        let tx = Tx::sign(round, body, inputs.key, inputs.network, inputs.verifier);
        IdentifiedTx { id: tx.id(), tx }
    });

    let built = inputs.chain.rules().build_block_with_mark(
        &inputs.chain.tip().as_parent(),
        state,
        evidence_txs.chain(inputs.mempool.candidates()),
        time,
        inputs.key,
        is_marked,
    );
    built.map_err(|why| match why {
        Refusal::TooFew => MissReason::Messages,
        _ => MissReason::Refused,
    })
}

/// Whether we may forge now, or what stands against it.
fn may_forge(
    now: Now,
    inputs: &ForgeInputs,
    at: (Round, Slot),
    db: &dyn DbView,
) -> Result<(), MissReason> {
    if let Some(why) = inputs.signing_blocked {
        return Err(why);
    }
    if let Some(distrust) = inputs.distrust {
        return Err(MissReason::Clock(distrust));
    }

    if is_slot_taken(inputs, at, db) {
        return Err(MissReason::SlotTaken);
    }

    // We wait for the bodies of a better chain in the first half of the slot only. A seal that is
    // not adopted yet holds us up in both halves.
    let chain = inputs.chain;
    let clock = &inputs.network.clock;
    let (round, slot) = at;
    let wait_ms = clock.slot_ms * SYNC_WAIT_SLOT_PERCENT / 100;
    let is_first_half = now.wall < clock.start_of(round, slot).plus(wait_ms);
    if chain.is_behind() || chain.is_full() || (is_first_half && chain.expects_bodies(now.mono)) {
        return Err(MissReason::Behind);
    }

    check_peers(inputs, at, is_first_half, db)
}

/// Whether our chain has a juror's block of this slot already, or any block of a later one.
fn is_slot_taken(inputs: &ForgeInputs, at: (Round, Slot), db: &dyn DbView) -> bool {
    let tip = inputs.chain.tip();
    let is_tip_proposed = inputs.chain.is_proposers_block(&tip.point, db);
    let Some(tip_at) = tip.at else { return false };
    tip_at > at || (tip_at == at && !is_tip_proposed)
}

/// Whether enough members are connected and have our tip, so that our block will be no fork.
fn check_peers(
    inputs: &ForgeInputs,
    at: (Round, Slot),
    is_first_half: bool,
    db: &dyn DbView,
) -> Result<(), MissReason> {
    let (connected, sharing) = inputs.peers.count_sharing_tip(&inputs.chain.tip().point);
    let dial_targets = inputs.peers.dial_list_len();

    // A node that has just started and is not connected yet knows only the chain that it had when
    // it stopped. Others have gone on since, so its block would be a fork.
    let is_still_connecting = connected == 0 && !inputs.has_run_for_a_slot && dial_targets > 0;
    if is_still_connecting {
        return Err(MissReason::Peers);
    }

    // With more than two thirds of the votes our seal decides which chain counts, so we need not
    // ask peers for theirs. If we waited for peers, the network would stop when the only other
    // member goes offline.
    if inputs.may_forge_without_peers
        || has_quorum_alone(&inputs.chain.sealed().state, &inputs.key.public())
    {
        return Ok(());
    }

    // A node that has nobody to dial is the only one on the network, and forges alone.
    let needed = inputs.network.constants.forge_peers_min.min(dial_targets);
    if connected < needed {
        return Err(MissReason::Peers);
    }

    // With half of the others on our tip we are a majority, since we are on it, too. In the second
    // half of the slot we forge all the same: tips can differ for good, and then only a new block
    // brings the nodes together. The voters that wait for our block announce their tips too late.
    let is_tip_shared = sharing >= needed && sharing * 2 >= connected;
    if is_first_half && !is_awaited(inputs, at, db) && !is_tip_shared {
        return Err(MissReason::TipsDiffer);
    }
    Ok(())
}

/// Whether the voters pause for the block of this slot.
pub(super) fn is_awaited(inputs: &ForgeInputs, at: (Round, Slot), db: &dyn DbView) -> bool {
    inputs.chain.awaited_juror(db).is_some_and(|(_, slot)| slot == at)
}

/// Whether this key has more than two thirds of the votes on seals.
pub(crate) fn has_quorum_alone(state: &SealedState, key: &PublicKey) -> bool {
    // A weight is a `u8`, so one voter cannot outweigh more than 255 others.
    if state.voters.len() > u8::MAX.into() {
        return false;
    }

    let own = state.voters.iter().filter(|voter| voter.public_key == *key);
    let own_weight = own.map(|voter| u64::from(voter.weight)).sum();
    let total_weight = state.voters.iter().map(|voter| u64::from(voter.weight)).sum();
    exceeds_two_thirds(own_weight, total_weight)
}
