//! The block that has a prepare quorum is on a fork that everybody has left. A node that lacks it
//! must get it, and one that has it must give it. Voters are locked on that block, so a voter that
//! never gets it can stop all sealing.

use std::collections::VecDeque;

use super::*;
use crate::contract::tables::Overlay;
use crate::fixture::ChainBuilder;
use crate::rules::quorum::Electorate;
use crate::types::block::Block;
use crate::types::checkpoint::Checkpoint;
use crate::types::clock::SealIndex;
use crate::types::message::{ANCESTORS_MAX, ByeReason};
use crate::types::point::Point;
use crate::types::seal::{Quorum, Vote};

/// Founders 2 to 4 are more than two thirds of the four.
const VOTERS: std::ops::RangeInclusive<u8> = 2..=4;

struct Fixture {
    builder: ChainBuilder,
    node: Node,
    disk: Disk,
    now: Now,
    /// Why the node has closed connections.
    closed: Vec<ByeReason>,
}

impl Fixture {
    /// Starts the node of founder 1 in the first slot, connected to founder 4.
    fn new() -> Fixture {
        let slots = fixture::slots_for_unsealed(2 * ANCESTORS_MAX as u64 + 15);
        let edits = [
            ("slot_seconds = 180", "slot_seconds = 2"),
            ("slots = 19", &slots),
            fixture::NO_MEMBER_TESTS,
        ];
        let builder = ChainBuilder::new(fixture::busy_network(4, &edits));
        let wall = builder.network.clock.origin.plus(SLOT_MS / 2);
        let now = Now { wall, mono: Monotonic(1_000_000), synchronised: true };
        let disk = Disk::default();
        let mut setup = fixture::setup(&builder.network, 1, hash("agreed", &[]), &disk);
        setup.verifier = builder.verifier.clone();
        let node = Node::open(setup, now, &disk).expect("the disk is empty");
        let mut test = Fixture { builder, node, disk, now, closed: Vec::new() };
        test.connect(4);
        test
    }

    /// Delivers a founder's message to the node, and returns what the node sends to that founder.
    fn say(&mut self, founder: u8, message: PeerMessage) -> Vec<PeerMessage> {
        let bytes = u32::try_from(message.to_frame().len()).expect("short");
        let (peer, message) = (PeerId(founder.into()), Rc::new(message));
        self.handle(founder, Input::Received { peer, message, bytes })
    }

    fn handle(&mut self, founder: u8, event: Input) -> Vec<PeerMessage> {
        let mut heard = Vec::new();
        for output in self.node.step(self.now, event, Vec::new(), &self.disk) {
            match output {
                Output::Guard(record) => {
                    let admitted = self.disk.signed.admit(record);
                    self.disk.signed = admitted.expect("nothing is signed twice");
                }
                Output::Persist(batch) => self.disk.write(batch),
                Output::Send { peers, message } if peers.contains(&PeerId(founder.into())) => {
                    heard.push((*message).clone());
                }
                Output::Close { reason, .. } => self.closed.push(reason),
                Output::Stop(why) => panic!("no reason to stop: {why:?}"),
                Output::Send { .. }
                | Output::Dial { .. }
                | Output::DialMember { .. }
                | Output::Punch { .. }
                | Output::OpenRelay { .. }
                | Output::DialRelay { .. }
                | Output::Resolve { .. }
                | Output::Reply { .. }
                | Output::Note(_)
                | Output::Append(_)
                | Output::Flush
                | Output::Intake => {}
            }
        }
        heard
    }

    fn connect(&mut self, founder: u8) {
        let (channel, endpoint) = (Hash([founder; 32]), fixture::endpoint(founder));
        let peer = PeerId(founder.into());
        self.handle(founder, Input::Connected { peer, endpoint, dialled: false, channel });
        let hello = self.builder.hello(&fixture::key(founder), channel, false);
        self.say(founder, PeerMessage::Hello(hello));
    }

    /// Makes a prepare quorum for this block, in the first view of the first seal.
    fn prepared(&self, block: &Block) -> Quorum {
        let header = &block.header.header;
        let checkpoint = Checkpoint {
            index: SealIndex(1),
            round: header.round,
            height: header.height,
            block: block.header.hash(),
            ..self.builder.anchor.checkpoint
        };
        let electorate = Electorate::new(&self.builder.anchor.state.voters);
        let mut votes: Vec<_> = VOTERS
            .map(|number| {
                let place = (SealIndex(1), 0, Step::Prepare);
                let value = Some(checkpoint.id());
                let (network, verifier) = (&self.builder.network, &self.builder.verifier);
                let vote = Vote::sign(place, value, &fixture::key(number), network, verifier);
                (electorate.position(&vote.voter).expect("a founder"), vote.signature)
            })
            .collect();
        votes.sort_unstable_by_key(|(position, _)| *position);
        Quorum::new(checkpoint, 0, &votes)
    }

    /// The first slots whose jurors are other founders.
    fn slots(&self, count: usize) -> Vec<(Round, Slot)> {
        let own = self.builder.address(&fixture::key(1));
        let slots = (0..).flat_map(|round| (0..5).map(move |slot| (Round(round), Slot(slot))));
        let is_others = |at: &(Round, Slot)| self.builder.plan(at.0).juror(at.1) != Some(&own);
        slots.filter(is_others).take(count).collect()
    }

    /// Empty blocks for these slots, on top of each other from genesis on. Each `variant` gives
    /// another chain.
    fn chain(&self, slots: &[(Round, Slot)], variant: u64) -> Vec<Block> {
        let (genesis, state) = (*self.builder.chain(&Disk::default()).tip(), self.builder.state());
        let mut blocks: Vec<Block> = Vec::new();
        for at in slots {
            let parent = blocks.last().map_or(genesis, fixture::end_of);
            blocks.push(self.builder.block(&parent, &state, *at, Vec::new(), variant));
        }
        blocks
    }

    /// Founder 4 announces the blocks of these chains, each in its slot. The first chain must be
    /// the longest.
    fn announce(&mut self, chains: &[&[Block]]) {
        for (number, first) in chains[0].iter().enumerate() {
            let header = &first.header.header;
            let start = self.builder.network.clock.start_of(header.round, header.slot);
            self.now.wall = start.plus(SLOT_MS / 2);
            self.now.mono = self.now.mono.plus(100);
            for block in chains.iter().filter_map(|chain| chain.get(number)) {
                self.say(
                    4,
                    PeerMessage::NewBlock { header: block.header.clone(), ids: Vec::new() },
                );
            }
        }
    }

    /// Returns a fork of `length` blocks that the node has never seen, and lets the node follow a
    /// better chain.
    fn miss_a_fork(&mut self, length: usize) -> Vec<Block> {
        let slots = self.slots(length + 10);
        let better = self.chain(&slots, 1);
        self.announce(&[&better]);
        assert_eq!(self.node.replica.chain().tip().point, end(&better));
        self.chain(&slots[..length], 2)
    }

    /// Gives the node the headers of other blocks for these slots, as a hostile juror would. Each
    /// stands on the node's best chain.
    fn add_decoys(&mut self, slots: &[(Round, Slot)], for_each_slot: u64) {
        let (db, state) = (Overlay::new(&self.disk), self.builder.state());
        let genesis = *self.builder.chain(&Disk::default()).tip();
        for at in slots {
            let parent = self.node.replica.chain().last_before(at.0, &db).unwrap_or(genesis);
            for variant in 10..10 + for_each_slot {
                let decoy = self.builder.block(&parent, &state, *at, Vec::new(), variant).header;
                self.node.replica.blocks.chain_mut().add_header(
                    self.now,
                    Rc::new(decoy),
                    true,
                    &db,
                );
            }
        }
    }

    /// Founder 4 shows the prepare quorum of the fork's last block, and answers the node's
    /// questions about the fork for half a minute. `twist` may change each answer. Returns whether
    /// the node has the whole fork then.
    fn offer(
        &mut self,
        fork: &[Block],
        mut twist: impl FnMut(PeerMessage) -> Option<PeerMessage>,
    ) -> bool {
        let quorum = self.prepared(fork.last().expect("a fork has blocks"));
        let mut heard = VecDeque::from(self.say(4, PeerMessage::Prepared(Box::new(quorum))));
        for _ in 0..300 {
            if let Some(answer) = heard.pop_front().and_then(|it| twist(answer(fork, &it)?)) {
                heard.extend(self.say(4, answer));
            }
            self.now.mono = self.now.mono.plus(100);
            heard.extend(self.handle(4, Input::Wake));
        }
        self.node.replica.chain().round_of_full(&end(fork), &self.disk).is_some()
    }
}

fn end(blocks: &[Block]) -> Point {
    blocks.last().expect("a chain has blocks").header.point()
}

/// Plays an honest peer that has the blocks in `fork`: returns its reply to a request for their
/// headers or bodies. Returns `None` for other messages, and for blocks that are not in `fork`.
fn answer(fork: &[Block], question: &PeerMessage) -> Option<PeerMessage> {
    let position = |point: &Point| fork.iter().position(|block| block.header.point() == *point);
    if let PeerMessage::WantAncestors { request, of } = question {
        let branch = fork[..=position(of)?].rchunks(ANCESTORS_MAX).next()?;
        let headers = branch.iter().map(|block| block.header.clone()).collect();
        return Some(PeerMessage::Headers { request: *request, headers });
    }
    let PeerMessage::WantBodies { request, points } = question else { return None };
    position(points.first()?)?;
    Some(PeerMessage::Bodies { request: *request, bodies: vec![Vec::new(); points.len()] })
}

/// If two voters are locked on the last block of a long fork, sealing stops unless the third can
/// fetch that block.
#[test]
fn prepared_block_is_fetched_with_a_fork_of_any_length() {
    for length in [1, ANCESTORS_MAX, 2 * ANCESTORS_MAX + 5] {
        let mut test = Fixture::new();
        let fork = test.miss_a_fork(length);
        assert!(test.offer(&fork, Some), "{length} blocks");
    }
}

#[test]
fn prepared_block_is_fetched_although_the_slot_of_an_ancestor_is_full() {
    let mut test = Fixture::new();
    let fork = test.miss_a_fork(20);
    test.add_decoys(&test.slots(3)[2..], 4);
    assert!(test.node.replica.chain().is_surplus(&fork[2].header));
    assert!(test.offer(&fork, Some));
}

#[test]
fn prepared_block_is_fetched_although_heavier_forks_fill_the_tree() {
    let mut test = Fixture::new();
    let fork = test.miss_a_fork(ANCESTORS_MAX + 5);
    test.add_decoys(&test.slots(45)[10..], 2);
    assert_eq!(test.node.replica.chain().tip_count(), 64);
    assert!(test.offer(&fork, Some));
}

#[test]
fn prepared_block_is_asked_for_again_after_silence_and_after_gone() {
    let mut test = Fixture::new();
    let fork = test.miss_a_fork(3);
    let mut answers = 0;
    assert!(test.offer(&fork, |answer| {
        let PeerMessage::Headers { request, .. } = answer else { return Some(answer) };
        answers += 1;
        match answers {
            1 => None,
            2 => Some(PeerMessage::Gone { request }),
            _ => Some(answer),
        }
    }));
    assert_eq!(answers, 3);
}

/// The limit of two blocks for a slot does not apply to answers to `WantAncestors`. If we accepted
/// any header in them, a hostile juror could fill our disk with its blocks.
#[test]
fn headers_that_do_not_lead_to_the_prepared_block_are_refused() {
    for lie in 0..4 {
        let mut test = Fixture::new();
        let fork = test.miss_a_fork(ANCESTORS_MAX + 1);
        let other = test.chain(&test.slots(1), 3);
        let blocks = match lie {
            0 => Vec::new(),
            1 => other.clone(),
            2 => vec![other[0].clone(), fork[ANCESTORS_MAX].clone()],
            _ => fork.clone(),
        };
        assert!(!test.offer(&fork, |answer| {
            let PeerMessage::Headers { request, .. } = answer else { return Some(answer) };
            let headers = blocks.iter().map(|block| block.header.clone()).collect();
            Some(PeerMessage::Headers { request, headers })
        }));
        assert_eq!(test.closed, [ByeReason::Invalid], "lie {lie}");
        assert!(!test.node.replica.chain().knows(&end(&other), &test.disk));
    }
}

#[test]
fn fork_that_we_have_left_is_given_to_members_that_ask_for_it() {
    let mut test = Fixture::new();
    let slots = test.slots(ANCESTORS_MAX + 15);
    let (better, fork) = (test.chain(&slots, 1), test.chain(&slots[..ANCESTORS_MAX + 5], 2));
    test.announce(&[&better, &fork]);
    assert_eq!(test.node.replica.chain().tip().point, end(&better));

    let question = PeerMessage::WantAncestors { request: 7, of: end(&fork) };
    let expected = answer(&fork, &question).expect("the fork has that block");
    assert!(test.say(4, question.clone()).contains(&expected));
    let stranger = 9;
    test.connect(stranger);
    assert!(!test.say(stranger, question).contains(&expected));

    let of = end(&test.chain(&slots[..1], 3));
    let heard = test.say(4, PeerMessage::WantAncestors { request: 8, of });
    assert!(heard.contains(&PeerMessage::Gone { request: 8 }), "{heard:?}");
}
