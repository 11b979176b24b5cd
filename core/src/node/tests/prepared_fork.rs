//! What is shown of the block that voters agree on: a node among peers of which each asks for votes.

use super::*;
use crate::machine::fixture::ChainBuilder;
use crate::machine::limits::Limits;
use crate::machine::tables::Overlay;
use crate::rules::quorum::Electorate;
use crate::types::block::Block;
use crate::types::checkpoint::Checkpoint;
use crate::types::hash::TxId;
use crate::types::seal::{Quorum, Vote};
use crate::types::tx::Tx;

/// Founders 2 to 4 are more than two thirds of the four.
const VOTERS: std::ops::RangeInclusive<u8> = 2..=4;

struct Fixture {
    builder: ChainBuilder,
    node: Node,
    disk: Disk,
    now: Now,
}

impl Fixture {
    /// Founder 1 in the first slot that is another's.
    fn new() -> (Fixture, (Round, Slot)) {
        let builder = ChainBuilder::new(network(4));
        let own = builder.address(&fixture::key(1));
        let plan = builder.plan(Round(0));
        let slot = (0..5).map(Slot).find(|slot| plan.juror(*slot) != Some(&own));
        let at = (Round(0), slot.expect("four draw"));
        let wall = builder.network.clock.start_of(at.0, at.1).plus(SLOT_MS / 2);
        let now = Now { wall, mono: Monotonic(1_000_000), synchronised: true };
        let disk = Disk::default();
        let setup = Setup {
            network: builder.network.clone(),
            key: fixture::key(1),
            seed: hash("agreed", &[]),
            built: Timestamp(0),
            signed: disk.signed,
            seen: disk.signed,
            verifier: builder.verifier.clone(),
            limits: Limits::default(),
            listen: fixture::endpoint(1),
            public: None,
            entry_points: Vec::new(),
            contact: None,
            is_metered: false,
        };
        let node = Node::open(setup, now, &disk).expect("the disk is empty");
        (Fixture { builder, node, disk, now }, at)
    }

    /// What a founder hears upon what it says.
    fn say(&mut self, founder: u8, message: Message) -> Vec<Message> {
        let bytes = u32::try_from(message.to_frame().len()).expect("short");
        let (peer, message) = (PeerId(founder.into()), Rc::new(message));
        self.handle(founder, Event::Received { peer, message, bytes })
    }

    fn handle(&mut self, founder: u8, event: Event) -> Vec<Message> {
        let mut heard = Vec::new();
        for effect in self.node.handle(self.now, event, &self.disk) {
            match effect {
                Effect::Guard(record) => {
                    let admitted = self.disk.signed.admit(record);
                    self.disk.signed = admitted.expect("nothing is signed twice");
                }
                Effect::Persist(batch) => self.disk.write(batch),
                Effect::Send { peers, message } if peers.contains(&PeerId(founder.into())) => {
                    heard.push((*message).clone());
                }
                Effect::Close { .. } | Effect::Stop(_) => panic!("no reason to close: {effect:?}"),
                Effect::Send { .. }
                | Effect::Dial { .. }
                | Effect::Resolve { .. }
                | Effect::Reply { .. }
                | Effect::Note(_) => {}
            }
        }
        heard
    }

    fn connect(&mut self, founder: u8) {
        let (channel, endpoint) = (Hash([founder; 32]), fixture::endpoint(founder));
        let peer = PeerId(founder.into());
        self.handle(founder, Event::Connected { peer, endpoint, dialled: false, channel });
        let hello = self.builder.hello(&fixture::key(founder), channel, false);
        self.say(founder, Message::Hello(hello));
    }

    /// More than two thirds have prepared this block for the first seal, in its first view.
    fn prepared(&self, block: &Block) -> Quorum {
        let header = &block.header.header;
        let checkpoint = Checkpoint {
            index: 1,
            round: header.round,
            height: header.height,
            block: block.header.hash(),
            ..self.builder.anchor.checkpoint
        };
        let electorate = Electorate::new(&self.builder.anchor.state.voters);
        let mut votes: Vec<_> = VOTERS
            .map(|number| {
                let (place, value) = ((1, 0, Step::Prepare), Some(checkpoint.id()));
                let (network, verifier) = (&self.builder.network, &self.builder.verifier);
                let vote = Vote::sign(place, value, &fixture::key(number), network, verifier);
                (electorate.position(&vote.voter).expect("a founder"), vote.signature)
            })
            .collect();
        votes.sort_unstable_by_key(|(position, _)| *position);
        Quorum::new(checkpoint, 0, &votes)
    }

    /// The blocks shown to a founder that asks for the votes of a view.
    fn shown(&mut self, founder: u8, view: u32) -> Vec<(BlockHash, Vec<TxId>)> {
        let (prepares, commits) = (Vec::new(), Vec::new());
        let heard = self.say(founder, Message::WantVotes { index: 1, view, prepares, commits });
        assert!(heard.iter().any(|it| matches!(it, Message::Prepared(_))), "{heard:?}");
        let shown = heard.into_iter().filter_map(|message| {
            let Message::NewBlock { header, ids } = message else { return None };
            Some((header.hash(), ids))
        });
        shown.collect()
    }
}

#[test]
fn block_with_prepare_quorum_is_sent_to_a_peer_once_its_body_is_here() {
    let (mut test, at) = Fixture::new();
    test.connect(4);
    let message: Tx = test.builder.heartbeat(&fixture::key(4), at.0, 7);
    let chain = &test.node.chain;
    let block = test.builder.block(chain.tip(), chain.state(), at, vec![message.clone()], 1);
    let (header, ids) = (block.header.clone(), vec![message.id()]);
    test.say(4, Message::NewBlock { header, ids: ids.clone() });
    test.say(4, Message::Prepared(Box::new(test.prepared(&block))));

    test.connect(3);
    assert_eq!(test.shown(3, 1), [], "a header alone would be one with wrong messages");
    test.say(4, Message::Messages(vec![message]));
    test.connect(2);
    assert_eq!(test.shown(2, 1), [(block.header.hash(), ids)]);
}

/// The others are locked on this block, so a voter that never gets it can stop all sealing.
#[test]
fn prepared_block_is_fetched_although_the_slot_of_an_ancestor_is_full() {
    let (mut test, (round, slot)) = Fixture::new();
    let slots = [0, 1, 2].map(|later| (round, Slot(slot.0 + later)));
    test.now.wall = test.builder.network.clock.end_of_forging(round);
    let (genesis, state) = (*test.node.chain.tip(), test.builder.state());
    let mut fork: Vec<Block> = Vec::new();
    for at in slots {
        let parent = fork.last().map_or(genesis, fixture::end_of);
        fork.push(test.builder.block(&parent, &state, at, Vec::new(), 1));
    }
    test.connect(4);
    test.say(4, Message::Prepared(Box::new(test.prepared(&fork[2]))));
    for ms in 2..6 {
        let decoy = test.builder.block(&genesis, &state, slots[0], Vec::new(), ms).header;
        test.node.chain.add_header(test.now, Rc::new(decoy), true, &Overlay::new(&test.disk));
    }
    for block in &fork {
        test.say(4, Message::NewBlock { header: block.header.clone(), ids: Vec::new() });
    }
    let target = test.node.chain.sync_target(|_| None, &test.disk);
    assert_eq!(target.map(|entry| entry.point), Some(fork[2].header.point()));
}

/// The campaign found this with seed 79408: two voters were locked on such a block, the third never got it, and sealing stopped.
#[test]
fn long_fork_that_we_have_left_is_shown_in_parts() {
    let (mut test, _) = Fixture::new();
    let own = test.builder.address(&fixture::key(1));
    let slots = (0..).flat_map(|round| (0..5).map(move |slot| (Round(round), Slot(slot))));
    let slots = slots.filter(|(round, slot)| test.builder.plan(*round).juror(*slot) != Some(&own));
    let slots: Vec<(Round, Slot)> = slots.take(28).collect();
    let (genesis, state) = (*test.node.chain.tip(), test.builder.state());
    let (mut fork, mut better): (Vec<Block>, Vec<Block>) = (Vec::new(), Vec::new());
    test.connect(4);
    for (at, number) in slots.into_iter().zip(0..) {
        test.now.wall = test.builder.network.clock.start_of(at.0, at.1).plus(SLOT_MS / 2);
        test.now.mono = test.now.mono.plus(100);
        let chains = [(&mut better, 1), (&mut fork, 2)];
        for (chain, ms) in chains.into_iter().take(if number < 20 { 2 } else { 1 }) {
            let parent = chain.last().map_or(genesis, fixture::end_of);
            let block = test.builder.block(&parent, &state, at, Vec::new(), ms);
            test.say(4, Message::NewBlock { header: block.header.clone(), ids: Vec::new() });
            chain.push(block);
        }
    }
    assert_eq!(test.node.chain.tip().point, better[27].header.point());
    test.say(4, Message::Prepared(Box::new(test.prepared(&fork[19]))));

    let hashes: Vec<BlockHash> = fork.iter().map(|block| block.header.hash()).collect();
    for (founder, view, part) in [(2, 2, 0..8), (3, 3, 8..12)] {
        test.connect(founder);
        let shown: Vec<BlockHash> = test.shown(founder, view).iter().map(|it| it.0).collect();
        assert_eq!(shown, [&hashes[part], &hashes[12..]].concat(), "view {view}");
    }
}
