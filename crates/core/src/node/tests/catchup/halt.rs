//! Tests each conflict that must halt a node, and those that it must only record.

use super::*;
use crate::contract::event_context::EventContext;
use crate::contract::tables::{self, DbView, Overlay, Table};
use crate::finality::conflicting_certificates::ConflictingCertificate;
use crate::finality::halt::{self, HaltReason};
use crate::rules::refusal::Refusal;
use crate::types::checkpoint::Checkpoint;
use crate::types::clock::SealIndex;
use crate::types::evidence::OffenceKind;
use crate::types::network::Listed;
use crate::types::seal::Seal;

impl World {
    /// Runs `act` on the node as if it were an event, and carries out the outputs.
    fn act<T>(&mut self, act: impl FnOnce(&mut Node, &mut EventContext) -> T) -> T {
        let before = self.disk.clone();
        let now = at(&self.builder.network, self.ms);
        let mut ctx = EventContext {
            now,
            db: Overlay::new(&before),
            out: Default::default(),
            budget: Default::default(),
        };
        let done = act(&mut self.node, &mut ctx);
        let outputs = ctx.out.take(ctx.db.into_batch());
        self.perform(outputs);
        done
    }

    /// Runs until the node halts, asserts that it still reports the halt after a restart, and
    /// returns the reason.
    fn halts(&mut self, code: &str, index: SealIndex) -> HaltReason {
        assert!(self.run(20_000, |world| world.node.halted().is_some()), "{code}");
        assert_eq!(self.blamed(), []);
        let record = self.node.halted().cloned().expect("it has");
        assert_eq!(halt::read(&self.disk).as_ref(), Some(&record), "on disk");
        self.restart();
        let status = self.node.status(at(&self.builder.network, self.ms));
        let halt = status.halt.expect("after a restart too");
        assert_eq!((halt.code.as_str(), halt.index), (code, index));
        let founders = ALL.map(|number| key(number).public());
        assert_eq!(record.voters.len(), ALL.len(), "who signed what can be checked");
        assert!(record.voters.iter().all(|voter| founders.contains(&voter.public_key)));
        record.reason
    }

    /// Asserts that a conflicting certificate was stored and reported once, that the status shows
    /// it also after a restart, and that the node has not halted.
    fn keeps(&mut self, held: Checkpoint, other: &Seal, ruling: Ruling) {
        let certificate = other.certificate.clone();
        let index = certificate.checkpoint.index;
        assert_eq!(self.conflicts, [(index, ruling)]);
        let kept = self.disk.get(Table::Evidence, &tables::conflict_key(index));
        let kept: ConflictingCertificate =
            kept.as_deref().and_then(tables::parse).expect("on disk");
        assert_eq!(kept, ConflictingCertificate { at: kept.at, held, ruling, certificate });
        for _ in 0..2 {
            let status = self.node.status(at(&self.builder.network, self.ms));
            assert_eq!(status.halt, None);
            let [shown] = status.seal_conflicts[..] else { panic!("{:?}", status.seal_conflicts) };
            assert_eq!((shown.index, shown.ruling, shown.at), (index, ruling, kept.at));
            assert_eq!((shown.held, shown.other), (held.id(), kept.certificate.checkpoint.id()));
            self.restart();
        }
    }
}

/// Two nodes that share five seals and the blocks of a round after them.
fn two_on_one_chain() -> (SingleNode, SingleNode) {
    let (mut one, mut other) = (single_node(5, 0), single_node(5, 0));
    for block in one.round(6, &[0, 1, 2], &ALL) {
        other.take(&block);
    }
    (one, other)
}

/// Makes a seal that all voters have signed, for any checkpoint, valid or not.
fn sealed(single_node: &SingleNode, checkpoint: Checkpoint) -> Seal {
    let electorate = single_node.certificates.electorate();
    single_node.builder.seal(single_node.certificates.last(), electorate, checkpoint, &[], &[])
}

/// The test network, with this checkpoint listed in its network file.
fn listing(checkpoint: Checkpoint) -> Rc<Network> {
    let mut network = Network::clone(&network());
    network.checkpoints = vec![Listed::new(checkpoint)];
    Rc::new(network)
}

#[test]
fn second_certificate_for_the_newest_seal_halts_the_node() {
    let (mut one, mut other, blocks) = parted();
    let theirs = *one.certificates.last();
    let ours = other.seal();
    // The other side of the split has sealed one more round.
    one.round(100_000, &[0], &ALL);
    one.seal();
    let mut world = World::new(other.disk);
    world.join(1, Server::honest(one));
    let reason = world.halts("certificates", SealIndex(6));
    let HaltReason::Certificates { held, other } = reason else { panic!("{reason:?}") };
    assert_eq!((&*held, other.checkpoint), (&ours.certificate, theirs));
    // The conflicting seal does not replace ours.
    assert_eq!(world.node.replica.chain().sealed().checkpoint, ours.certificate.checkpoint);
    assert!(!world.node.replica.chain().knows(&blocks[0].header.point(), &world.disk));
    let mut again = SingleNode::on(network(), world.disk.clone()).expect("whole");
    assert_eq!(again.certify(&ours), AddSealResult::Known);
    // The node has evidence against all who signed both seals, and reports the conflict only once.
    world.run(60_000, |_| false);
    let status = world.node.status(at(&network(), world.ms));
    assert!(status.evidence.iter().all(|it| it.kind == OffenceKind::Votes { index: SealIndex(6) }));
    assert_eq!(status.evidence.len(), ALL.len());
    assert_eq!(world.conflicts, [(SealIndex(6), Ruling::Halts)]);
}

#[test]
fn halves_with_different_newest_seals_both_halt_although_neither_can_seal() {
    let (one, mut other, _) = parted();
    other.seal();
    let mut world = World::new(other.disk);
    world.join(1, Server::honest(one));
    world.run(5_000, |_| false);
    let status = world.node.status(at(&network(), world.ms));
    assert!(status.halt.is_some(), "it has asked for the seal that the tip shows");
    assert!(world.disk.entries.keys().any(|(table, _)| *table == Table::Halt));
    assert_eq!(world.blamed(), []);
}

#[test]
fn sealed_state_that_differs_from_ours_halts_the_node() {
    let (mut one, other) = two_on_one_chain();
    let point = one.chain.tip().point;
    let mut state = one.chain.state_at(&point, &one.disk).expect("on the chain");
    let ours = state.checkpoint(SealIndex(6), point.height, point.hash);
    state.beacon = Hash([9; 32]);
    let seal = sealed(&one, state.checkpoint(SealIndex(6), point.height, point.hash));
    assert_eq!(one.certify(&seal), AddSealResult::Added);
    let mut world = World::new(other.disk);
    world.join(1, Server::honest(one));
    let reason = world.halts("state_differs", SealIndex(6));
    let certificate = Box::new(seal.certificate);
    assert_eq!(reason, HaltReason::State { certificate, ours: ours.state });
}

#[test]
fn sealed_block_that_our_rules_refuse_halts_the_node() {
    let (mut one, other) = two_on_one_chain();
    // The bad block repeats a message that its parent holds already.
    let again = one.heartbeat(&key(1), Round(7));
    let first = one.forge((Round(7), Slot(1)), vec![again.clone()], 1);
    let bad = one.forge((Round(7), Slot(2)), vec![again], 1);
    one.take(&first);
    let mut header = bad.header.header.clone();
    (header.previous, header.height) = (first.header.hash(), header.height.next());
    let forger = ALL.map(key).into_iter().find(|key| key.public() == header.forger);
    let (network, verifier) = (&one.builder.network, &one.builder.verifier);
    let header = header.sign(&forger.expect("a founder"), network, verifier);
    let bad = Block { header, messages: bad.messages };
    let point = bad.header.point();
    let checkpoint = Checkpoint {
        index: SealIndex(6),
        round: Round(7),
        height: point.height,
        block: point.hash,
        ..*one.certificates.last()
    };
    let seal = sealed(&one, checkpoint);

    let mut world = World::new(other.disk);
    for block in [&first, &bad] {
        world.act(|node, ctx| {
            let header = Rc::new(block.header.clone());
            node.replica.blocks.chain_mut().add_header(ctx.now, header, true, &ctx.db);
            let stored = node.replica.blocks.chain_mut().add_body(
                &block.header.hash(),
                &block.messages,
                &mut ctx.db,
            );
            stored.expect("the root fits");
        });
        world.handle(Input::Wake);
    }
    one.certify(&seal);
    world.join(1, Server::honest(one));
    let reason = world.halts("sealed_refused", SealIndex(6));
    let (certificate, why) = (Box::new(seal.certificate), Refusal::DuplicateKey);
    assert_eq!(reason, HaltReason::Refused { certificate, why });
}

#[test]
fn listed_checkpoint_that_contradicts_our_seal_halts_the_node() {
    let (one, mut other, _) = parted();
    let (held, listed) = (other.seal(), *one.certificates.last());
    let mut world = World::on(listing(listed), other.disk);
    let reason = world.halts("listed_checkpoint", SealIndex(6));
    assert_eq!(reason, HaltReason::Listed { held: Box::new(held.certificate), listed });
}

#[test]
fn seal_whose_block_is_lost_gives_way_to_a_listed_checkpoint() {
    let (one, mut other, _) = parted();
    let listed = *one.certificates.last();
    other.seal();
    // Take an older database, and add the certificate of the lost block to it.
    let mut disk = single_node(5, 0).disk;
    let lost = (Table::Seals, tables::index_key(listed.index));
    disk.entries.insert(lost.clone(), other.disk.entries[&lost].clone());
    let mut world = World::on(listing(listed), disk);
    world.join(1, Server::honest(one));
    let is_adopted = |world: &World| world.node.replica.chain().sealed().checkpoint == listed;
    assert!(world.run(60_000, is_adopted), "{:?}", world.node.halted());
}

#[test]
fn certificate_that_contradicts_a_listed_checkpoint_halts_nobody() {
    let (one, mut other, _) = parted();
    let (theirs, listed) = (other.seal(), *one.certificates.last());
    let mut world = World::on(listing(listed), single_node(4, 0).disk);
    world.join(2, Server::honest(other));
    world.run(60_000, |_| false);
    world.keeps(listed, &theirs, Ruling::Listed);
}

#[test]
fn second_certificate_for_an_older_seal_halts_nobody() {
    let (mut one, mut other, _) = parted();
    let (held, theirs) = (*one.certificates.last(), other.seal());
    one.round(100_001, &[0], &ALL);
    one.seal();
    let mut world = World::new(one.disk);
    for _ in 0..3 {
        world.act(|node, ctx| {
            let AddSealResult::Conflict(conflict) =
                node.replica.blocks.certificates_mut().add(ctx, theirs.clone())
            else {
                panic!("it is well certified")
            };
            node.replica.blocks.on_conflict(ctx, &conflict);
        });
    }
    world.keeps(held, &theirs, Ruling::Older);
}
