//! Tests that a node follows the chain but signs nothing if its sign state is unproven, if it has
//! halted, or if its key is used elsewhere.

use std::collections::BTreeSet;
use std::rc::Rc;

use super::{SLOT_MS, World, network};
use crate::contract::event::{Blame, Input, Output, PeerId, StopReason};
use crate::contract::event_context::EventContext;
use crate::contract::note::MissReason;
use crate::contract::status::SignProtection;
use crate::contract::tables::{Overlay, Table};
use crate::finality::halt::{self, HaltReason};
use crate::fixture::{self, ChainBuilder, Disk};
use crate::types::checkpoint::Checkpoint;
use crate::types::clock::{Height, Monotonic, Now, Round, SealIndex, Slot, Timestamp};
use crate::types::codec;
use crate::types::endpoint::Endpoint;
use crate::types::hash::{BlockHash, Hash};
use crate::types::header::{Header, SignedHeader};
use crate::types::key::{PublicKey, SecretKey, Verifier};
use crate::types::message::{ByeReason, PeerMessage};
use crate::types::point::SealRef;
use crate::types::seal::{Quorum, Step, Vote};
use crate::types::sign::{ProtectionState, SignRecord, SignState, UnprovenReason, VoteRecord};
use crate::types::tx::Tx;

const ROUND_MS: u64 = 6 * SLOT_MS;

/// Starts two nodes, of which node 0 has this protection state.
fn world(protection: ProtectionState) -> World {
    let mut world = World::of(network(2), 2);
    world.disks[0].signed = SignState { protection, ..SignState::default() };
    world.nodes[0] = world.open(0);
    world
}

/// The keys that have signed the blocks and messages on a disk.
fn signers(disk: &Disk) -> BTreeSet<PublicKey> {
    let values = |of| disk.entries.iter().filter(move |((table, _), _)| *table == of);
    let headers = values(Table::Headers).map(|(_, value)| {
        let stored: crate::contract::tables::StoredHeader =
            codec::decode(value, value.len()).expect("a header");
        stored.header.header.forger
    });
    let bodies = values(Table::Bodies).flat_map(|(_, value)| {
        let messages: Vec<Tx> = codec::decode(value, value.len()).expect("a body");
        messages.into_iter().map(|tx| tx.sender)
    });
    headers.chain(bodies).collect()
}

fn missed(world: &World, index: usize) -> BTreeSet<MissReason> {
    let duties = world.nodes[index].status(world.now()).duties;
    duties.recent.iter().filter_map(|duty| duty.missed).collect()
}

#[test]
fn node_with_unproven_sign_state_follows_the_chain_and_signs_nothing() {
    for reason in [
        UnprovenReason::Missing,
        UnprovenReason::Older,
        UnprovenReason::Copied,
        UnprovenReason::Retired,
        UnprovenReason::Elsewhere,
    ] {
        let mut world = world(ProtectionState::Unproven(reason));
        world.run_until(5 * ROUND_MS);
        assert_eq!(signers(&world.disks[1]), [fixture::key(2).public()].into(), "{reason:?}");
        assert_eq!(missed(&world, 0), [MissReason::SignState].into());
        let statuses = [0, 1].map(|index| world.nodes[index].status(world.now()));
        assert_eq!(statuses[0].tip, statuses[1].tip);
        assert!(statuses[0].tip.point.height > Height(3));
        assert_eq!(statuses[0].sign_state.reason, Some(reason));
        assert_eq!(world.disks[0].signed.protection, ProtectionState::Unproven(reason));
        assert_eq!(world.disks[0].signed.vote, None, "nor does it vote");
    }
}

#[test]
fn node_signs_after_listening_and_does_not_listen_again_after_a_restart() {
    for protection in [ProtectionState::New, ProtectionState::Waiting] {
        let mut world = world(protection);
        world.run_until(3 * ROUND_MS);
        assert_eq!(signers(&world.disks[1]), [fixture::key(2).public()].into(), "{protection:?}");
        world.run_until(5 * ROUND_MS);
        assert_eq!(world.disks[0].signed.protection, ProtectionState::Proven);
        let both = [fixture::key(1).public(), fixture::key(2).public()];
        assert_eq!(signers(&world.disks[1]), both.into(), "{protection:?}");
        world.nodes[0] = world.open(0);
        assert!(world.nodes[0].status(world.now()).sign_state.proven);
        // A quorum needs node 0, so a seal shows that it has voted.
        assert!(world.disks[0].signed.vote.is_some(), "it votes in the instance that was open");
        assert!(
            world.nodes[1].status(world.now()).seal.index > SealIndex::GENESIS,
            "{protection:?}"
        );
    }
}

impl World {
    /// Restarts node 0, and tells node 1 that the connection has ended.
    fn restart(&mut self) {
        self.nodes[0] = self.open(0);
        self.deliver(1, Input::Disconnected { peer: PeerId(1), fault: Blame::None });
    }
}

#[test]
fn sign_state_older_than_own_vote_in_the_newest_seal_is_noticed_at_start() {
    for forget in [(|signed| signed.vote = None) as fn(&mut SignState), |signed| {
        if let Some(vote) = &mut signed.vote {
            vote.index = SealIndex(1);
        }
    }] {
        let mut world = World::new(2);
        world.run_until(3 * ROUND_MS);
        assert!(world.nodes[0].status(world.now()).seal.index > SealIndex(1));
        world.restart();
        world.deliver(0, Input::Wake);
        assert_eq!(world.disks[0].signed.protection, ProtectionState::Proven, "it is up to date");
        let sealed = world.nodes[0].status(world.now()).seal.index;
        forget(&mut world.disks[0].signed);
        world.restart();
        world.deliver(0, Input::Wake);
        let signed = world.disks[0].signed;
        assert_eq!(signed.protection, ProtectionState::Unproven(UnprovenReason::Older));
        let held = signed.vote.map(|vote| vote.index);
        assert!(held >= Some(sealed), "what it showed is held");
    }
}

#[test]
fn node_goes_on_after_waiting_though_a_second_node_had_contradicted_it() {
    let mut world = World::new(2);
    world.run_until(3 * ROUND_MS);
    // Change the sign state, so that the last block and vote on both disks seem to come from a
    // second node with the same key.
    let signed = &mut world.disks[0].signed;
    signed.block.as_mut().expect("it forged").hash = BlockHash(Hash([9; 32]));
    signed.vote.as_mut().expect("it voted").value = Some(Hash([9; 32]));
    // The second node has stopped, and the operator tells node 0 to listen and then sign again.
    *signed = signed.waiting();
    world.restart();
    world.run_until(4 * ROUND_MS);
    assert_eq!(world.disks[0].signed.protection, ProtectionState::Waiting);
    world.run_until(7 * ROUND_MS);
    assert_eq!(world.disks[0].signed.protection, ProtectionState::Proven);
    let status = world.nodes[0].status(world.now());
    assert!(status.duties.forged > 0 && status.seal.index > SealIndex(4), "{status:?}");
    world.restart();
    world.run_until(8 * ROUND_MS);
    assert!(world.nodes[0].status(world.now()).sign_state.proven);
}

#[test]
fn waiting_node_goes_past_a_vote_that_a_second_node_had_cast() {
    let mut world = World::of(network(2), 1);
    world.down = Some(1);
    world.run_until(ROUND_MS);
    let index = world.nodes[0].status(world.now()).seal.index + 1;
    let vote = VoteRecord { index, view: 1, step: Step::Commit, value: None, lock: None };
    let signed = SignState { vote: Some(vote), ..world.disks[0].signed }.waiting();
    world.disks[0].signed = signed;
    world.nodes[0] = world.open(0);
    greet(&mut world, 9, 2);
    let (at, value) = ((index, 2, Step::Prepare), Some(Hash([1; 32])));
    assert_eq!(signed.vote.map(|vote| (vote.view, vote.step)), Some((at.1, at.2)));
    let vote = Vote::sign(at, value, &fixture::key(1), &world.network, &world.verifier);
    let outputs = say(&mut world, 9, PeerMessage::Votes(vec![vote]));
    assert!(!outputs.iter().any(|output| matches!(output, Output::Stop(_))), "{outputs:?}");
    let status = world.nodes[0].status(world.now()).sign_state;
    assert_eq!(status.protection, SignProtection::Waiting);
    assert_eq!(status.vote.map(|vote| vote.view), Some(3));
}

#[test]
fn node_whose_key_signs_elsewhere_stops_after_all_is_on_disk() {
    let mut world = World::new(1);
    world.run_until(ROUND_MS + SLOT_MS * 3 / 2);
    let (round, slot) = (Round(1), Slot(1));
    let height = Height(world.nodes[0].status(world.now()).tip.point.height.0 + 1);
    let header = Header {
        height,
        round,
        slot,
        timestamp: world.now().wall,
        previous: BlockHash(Hash([1; 32])),
        messages_root: crate::types::block::messages_root(&[]),
        seal: SealRef { index: SealIndex(0), checkpoint: Hash::default() },
        reveal: None,
        forger: fixture::key(1).public(),
    };
    let header = header.sign(&fixture::key(1), &world.network, &world.verifier);
    let outputs = hear(&mut world, header);
    let Some(Output::Guard(SignRecord::Correction(state))) = outputs.first() else {
        panic!("on disk before all else: {outputs:?}")
    };
    assert_eq!(state.protection, ProtectionState::Unproven(UnprovenReason::Elsewhere));
    assert!(matches!(outputs.last(), Some(Output::Stop(StopReason::KeyElsewhere))), "{outputs:?}");
    assert!(!world.nodes[0].status(world.now()).sign_state.proven);
    // Even if the driver ignores `Stop`, the node signs nothing in the following slots.
    let forged = world.nodes[0].status(world.now()).duties.forged;
    for _ in 0..30 {
        world.now_ms += SLOT_MS / 2;
        let now = world.now();
        let outputs = world.nodes[0].step(now, Input::Wake, Vec::new(), &world.disks[0]);
        let signs = |output: &Output| {
            matches!(
                output,
                Output::Guard(
                    SignRecord::Block(_) | SignRecord::Vote(_) | SignRecord::Heartbeat(_)
                )
            )
        };
        assert!(!outputs.iter().any(signs), "{outputs:?}");
    }
    assert_eq!(world.nodes[0].status(world.now()).duties.forged, forged);
}

/// Connects a new peer that announces this block, and returns the outputs of node 0.
fn hear(world: &mut World, header: SignedHeader) -> Vec<Output> {
    greet(world, 9, 3);
    say(world, 9, PeerMessage::NewBlock { header, ids: vec![] })
}

/// Connects a peer with the fixture's key `number` to node 0. A key that is no founder's makes it
/// an observer.
fn greet(world: &mut World, peer: u64, number: u8) {
    let (peer, dialled, channel) = (PeerId(peer), false, Hash([7; 32]));
    let endpoint = Endpoint { port: 9, ..fixture::endpoint(2) };
    let connected = Input::Connected { peer, endpoint, dialled, channel };
    let hello =
        ChainBuilder::new(world.network.clone()).hello(&fixture::key(number), channel, dialled);
    let now = world.now();
    let _ = world.nodes[0].step(now, connected, Vec::new(), &world.disks[0]);
    let _ = say(world, peer.0, PeerMessage::Hello(hello));
}

/// Delivers a peer's message to node 0, and returns the outputs.
fn say(world: &mut World, peer: u64, message: PeerMessage) -> Vec<Output> {
    let bytes = u32::try_from(message.to_frame().len()).expect("short");
    let event = Input::Received { peer: PeerId(peer), message: Rc::new(message), bytes };
    let now = world.now();
    world.nodes[0].step(now, event, Vec::new(), &world.disks[0])
}

/// The connections that these outputs close, each with the reason.
fn closed(outputs: &[Output]) -> Vec<(PeerId, ByeReason)> {
    let closed = outputs.iter().filter_map(|output| {
        if let Output::Close { peer, reason } = output { Some((*peer, *reason)) } else { None }
    });
    closed.collect()
}

#[test]
fn peer_with_a_forged_vote_of_ours_is_banned_and_its_forged_quorums_are_ignored() {
    let mut world = World::of(network(2), 1);
    world.down = Some(1);
    world.run_until(ROUND_MS);
    let (key, network, verifier) = (fixture::key(1), world.network.clone(), Verifier::default());
    let index = world.nodes[0].status(world.now()).seal.index + 1;
    let hash = Hash([1; 32]);
    let checkpoint =
        Checkpoint { round: Round(1), height: Height(9), ..fixture::checkpoint(index, 1) };
    let sign = |view, value, key: &SecretKey| {
        Vote::sign((index, view, Step::Prepare), value, key, &network, &verifier)
    };
    let mut forged = sign(90, Some(hash), &key);
    forged.signature.0[5] ^= 1;
    // Both an observer and a masternode are banned, although votes of observers are otherwise
    // ignored.
    for (peer, number) in [(9, 77), (10, 2)] {
        greet(&mut world, peer, number);
        let outputs = say(&mut world, peer, PeerMessage::Votes(vec![forged; 256]));
        assert_eq!(closed(&outputs), [(PeerId(peer), ByeReason::Invalid)]);
    }
    // A bad signature in a quorum is not punished, because the peer may have a different list of
    // voters.
    greet(&mut world, 11, 78);
    let electorate = world.nodes[0].replica.blocks.certificates().electorate().clone();
    let prepared = |world: &mut World, view: u32, is_good: bool| {
        let votes: Vec<_> = [1, 2]
            .map(|number| {
                let key = fixture::key(number);
                let mut signature = sign(view, Some(checkpoint.id()), &key).signature;
                signature.0[5] ^= u8::from(!is_good);
                (electorate.position(&key.public()).expect("a voter"), signature)
            })
            .into_iter()
            .collect::<std::collections::BTreeMap<_, _>>()
            .into_iter()
            .collect();
        say(world, 11, PeerMessage::Prepared(Box::new(Quorum::new(checkpoint, view, &votes))))
    };
    assert_eq!(closed(&prepared(&mut world, 50, false)), []);
    assert_eq!(closed(&prepared(&mut world, 51, true)), []);
    let seen = |world: &World| world.nodes[0].status(world.now()).sign_state;
    assert!(seen(&world).proven, "{:?}", seen(&world));
    world.nodes[0].replica.peers.peer_mut(PeerId(11)).expect("still there").shows_invalid_quorums =
        false;
    prepared(&mut world, 51, true);
    assert!(!seen(&world).proven, "from others it would be heard");
}

/// Halts node 0 with a made-up reason.
fn halt_first(world: &mut World) {
    let checkpoint = Checkpoint { round: Round(0), ..fixture::checkpoint(SealIndex(1), 1) };
    let certificate = Box::new(Quorum::new(checkpoint, 0, &[]));
    let reason = HaltReason::State { certificate, ours: Hash([2; 32]) };
    let before = world.disks[0].clone();
    let mut ctx = EventContext {
        now: world.now(),
        db: Overlay::new(&before),
        out: Default::default(),
        budget: Default::default(),
    };
    world.nodes[0].replica.blocks.halt_mut().halt(&mut ctx, reason, &[]);
    world.disks[0].write(ctx.db.into_batch());
}

#[test]
fn halted_node_does_not_vote() {
    let mut world = World::new(2);
    world.run_until(ROUND_MS + 2 * SLOT_MS);
    let signed = world.disks[0].signed;
    assert!(signed.vote.is_some(), "it voted in the round before");
    assert_eq!(world.nodes[1].status(world.now()).seal.index, SealIndex(1));
    halt_first(&mut world);
    world.run_until(3 * ROUND_MS);
    let after = world.disks[0].signed;
    assert_eq!(
        (after.vote, after.block),
        (signed.vote, signed.block),
        "neither a vote nor a block"
    );
    let status = world.nodes[1].status(world.now());
    assert_eq!(status.seal.index, SealIndex(1), "without it there is no quorum");
    let open = status.seal.open.expect("the other one waits");
    assert_eq!((open.index, open.late, open.missing_count), (SealIndex(2), true, 1));
    // Once the halt is cleared, the node votes again.
    world.disks[0].write(halt::clear());
    world.restart();
    world.run_until(5 * ROUND_MS);
    assert!(world.nodes[1].status(world.now()).seal.index > SealIndex(1));
    let index = |signed: &SignState| signed.vote.map(|vote| vote.index);
    assert!(index(&world.disks[0].signed) > index(&signed));
}

#[test]
fn halted_node_does_not_forge_until_the_halt_is_cleared() {
    let mut world = World::new(1);
    world.run_until(ROUND_MS);
    halt_first(&mut world);
    let height = world.nodes[0].status(world.now()).tip.point.height;

    for restart in [false, true] {
        if restart {
            world.nodes[0] = world.open(0);
        }
        let now_ms = world.now_ms - world.network.clock.origin.0;
        world.run_until(now_ms + ROUND_MS);
        let status = world.nodes[0].status(world.now());
        assert_eq!(status.tip.point.height, height, "after a restart: {restart}");
        assert_eq!(status.halt.map(|halt| halt.code).as_deref(), Some("state_differs"));
        assert!(missed(&world, 0).contains(&MissReason::Halted));
        assert!(world.nodes[0].halted().is_some());
    }
    world.disks[0].write(halt::clear());
    world.nodes[0] = world.open(0);
    let now_ms = world.now_ms - world.network.clock.origin.0;
    world.run_until(now_ms + ROUND_MS);
    assert!(world.nodes[0].status(world.now()).tip.point.height > height);
}

/// Runs node 0 alone, with a wall clock that the test can set.
struct Clocked {
    world: World,
    wall: Timestamp,
    mono: Monotonic,
}

impl Clocked {
    fn handle(&mut self, event: Input) -> Vec<Output> {
        let now = Now { wall: self.wall, mono: self.mono, synchronised: true };
        let outputs = self.world.nodes[0].step(now, event, Vec::new(), &self.world.disks[0]);
        for output in &outputs {
            if let Output::Persist(batch) = output {
                self.world.disks[0].write(batch.clone());
            }
            if let Output::Guard(record) = output {
                let admitted = self.world.disks[0].signed.admit(*record);
                self.world.disks[0].signed = admitted.expect("nothing is signed twice");
            }
        }
        outputs
    }

    /// Runs the node until just before `round` begins.
    fn run_until(&mut self, round: u64) {
        let end = self.world.network.clock.start_of(Round(round), Slot(0));
        while self.wall.plus(200) < end {
            (self.wall, self.mono) = (self.wall.plus(100), self.mono.plus(100));
            self.handle(Input::Wake);
        }
    }
}

#[test]
fn heartbeat_that_we_sent_with_the_clock_ahead_is_not_taken_for_that_of_a_second_node() {
    for (restarts, loses_database) in [(false, false), (true, false), (true, true)] {
        // Without peers the node forges nothing, so its sign state gets no block of a future round.
        let (slot, slots) =
            (("slot_seconds = 180", "slot_seconds = 2"), ("slots = 19", "slots = 5"));
        let alone = ("forge_peers_min = 0", "forge_peers_min = 4");
        let network = fixture::busy_network(2, &[slot, slots, alone]);
        let mut world = World::of(network.clone(), 1);
        world.now_ms += 10 * ROUND_MS;
        world.nodes[0] = world.open(0);
        let (wall, mono) = (world.now().wall, world.now().mono);
        let mut it = Clocked { world, wall, mono };
        // Run with a clock that is ahead, and then set it back by about three rounds.
        it.run_until(14);
        let sent: Vec<Tx> =
            it.world.nodes[0].replica.blocks.mempool().candidates().map(|it| it.tx).collect();
        let last = sent.into_iter().find(|tx| tx.round == Round(13)).expect("it was sent");
        it.wall = network.clock.start_of(Round(11), Slot(1));
        if restarts {
            if loses_database {
                it.world.disks[0].entries.clear();
            }
            it.world.now_ms = it.wall.0;
            it.world.nodes[0] = it.world.open(0);
            it.mono = it.world.now().mono;
        }
        it.run_until(13);
        let (peer, channel) = (PeerId(9), Hash([7; 32]));
        let endpoint = fixture::endpoint(2);
        it.handle(Input::Connected { peer, endpoint, dialled: false, channel });
        let hello = ChainBuilder::new(network).hello(&fixture::key(2), channel, false);
        for message in [PeerMessage::Hello(hello), PeerMessage::Messages(vec![last])] {
            let outputs =
                it.handle(Input::Received { peer, message: Rc::new(message), bytes: 200 });
            let stops = outputs.iter().any(|output| matches!(output, Output::Stop(_)));
            assert!(
                !stops,
                "after a restart: {restarts}, without its database: {loses_database}: {outputs:?}"
            );
        }
        assert!(it.world.nodes[0].status(it.world.now()).sign_state.proven);
    }
}
