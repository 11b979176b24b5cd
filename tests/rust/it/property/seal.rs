//! What a seal changes, against slow sums over the whole chain that are written down as
//! `docs/protocol.md` §6 and §10 have them; and that what is taken back leaves no trace.

use std::collections::{BTreeMap, BTreeSet};

use hypernode_core::rules::sealed::SealedState;
use hypernode_core::rules::state::ChainState;
use hypernode_core::rules::validity::BlockContext;
use hypernode_core::types::address::Address;
use hypernode_core::types::block::Block;
use hypernode_core::types::checkpoint::Voter;
use hypernode_core::types::clock::{Round, SealIndex};
use hypernode_core::types::evidence::Evidence;
use hypernode_core::types::evidence::OffenceKind;
use hypernode_core::types::hash::{Hash, hash};
use hypernode_core::types::key::PublicKey;
use hypernode_core::types::seal::{Step, Vote};
use hypernode_core::types::tx::{Body, Tx, TxKey};
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::Index;

use super::cases;
use crate::harness::sample::Sample;
use crate::history::{History, committed, equivocation, proof};

const SLOTS: u32 = 5;

/// What happens in a round.
#[derive(Debug, Clone)]
struct Events {
    /// The number of empty rounds before this one.
    pause: u64,
    /// Bit i: the juror of slot i forges.
    forged: u8,
    /// The round's messages: the sender, whether it is for the previous round, the slot, and the
    /// content.
    said: Vec<(Index, bool, u32, Content)>,
    sealed: bool,
}

#[derive(Debug, Clone, Copy)]
enum Content {
    Heartbeat,
    Committed,
    /// Evidence of two blocks: the offender, and how many rounds ago.
    Blocks(u8, u64),
    /// Evidence of two votes: the offender, and how many seals ago.
    Votes(u8, u64),
}

fn events() -> impl Strategy<Value = Vec<Events>> {
    let saying = prop_oneof![
        2 => Just(Content::Heartbeat),
        6 => Just(Content::Committed),
        1 => (0_u8..8, 0_u64..30).prop_map(|(who, ago)| Content::Blocks(who, ago)),
        1 => (0_u8..8, 0_u64..4).prop_map(|(who, ago)| Content::Votes(who, ago)),
    ];
    let said = vec((any::<Index>(), any::<bool>(), 0..SLOTS, saying), 0..14);
    let pause = prop_oneof![8 => Just(0_u64), 2 => 1_u64..3, 1 => 20_u64..30];
    // Full rounds, half full ones and nearly empty ones.
    let forged = prop_oneof![3 => Just(31_u8), 1 => 0_u8..32];
    let one = (pause, forged, said, any::<bool>());
    vec(one.prop_map(|(pause, forged, said, sealed)| Events { pause, forged, said, sealed }), 1..16)
}

fn sample() -> Sample {
    Sample::edited(
        &[1, 2, 3, 1, 1, 2],
        &[
            ("activity_rounds = 1", "activity_rounds = 2"),
            ("voting_rounds = 20", "voting_rounds = 4"),
        ],
    )
}

fn two_votes(sample: &Sample, who: usize, index: SealIndex) -> Evidence {
    let key = &sample.keys()[who];
    let vote = |value| {
        let at = (index, 3, Step::Commit);
        Vote::sign(at, value, key, &sample.network, &sample.verifier)
    };
    Evidence::of_votes(&vote(Some(hash("sample", &[]))), &vote(None)).expect("they differ")
}

/// Plays what happens; everything said goes into the first block that can hold it, at least in its
/// slot.
fn play<'a>(sample: &'a Sample, all: &[Events]) -> History<'a> {
    let mut history = History::new(sample);
    let mut round = 1;
    for events in all {
        round += events.pause;
        for slot in (0..SLOTS).filter(|slot| events.forged >> slot & 1 == 1) {
            let mut messages: Vec<Tx> = Vec::new();
            for (who, late, of, saying) in &events.said {
                let sender = &sample.keys()[who.index(6)];
                let for_round = round - u64::from(*late);
                let newest = history.seals.last().expect("genesis").0.seal;
                let tx = match saying {
                    Content::Heartbeat => sample.heartbeat(who.index(6), for_round),
                    Content::Committed => committed(sample, sender, for_round),
                    Content::Blocks(who, ago) => {
                        let key = &sample.keys()[usize::from(*who) % 6];
                        let then = round.saturating_sub(*ago);
                        proof(sample, sender, for_round, equivocation(sample, key, then))
                    }
                    Content::Votes(who, ago) => {
                        let index = (newest.index + 1).minus(*ago);
                        let votes = two_votes(sample, usize::from(*who) % 6, index);
                        proof(sample, sender, for_round, votes)
                    }
                };
                let block = BlockContext { round: Round(round), seal: newest };
                let rules = sample.rules();
                let good = rules.check_message(&tx, &block, &history.state).is_ok();
                let twice = messages.iter().any(|other| other.key() == tx.key());
                if *of <= slot && good && !twice && !history.state.holds(&tx.key()) {
                    messages.push(tx);
                }
            }
            history.forge(round, slot, &messages);
        }
        if events.sealed && history.seals.last().is_some_and(|(_, at)| *at < history.steps.len()) {
            history.seal();
        }
        // A seal closes its round.
        round += 1;
    }
    history
}

/// The sealed states of a chain, each as a sum over all blocks below it.
struct Slow<'a> {
    sample: &'a Sample,
    blocks: Vec<&'a Block>,
    /// The number of blocks below each seal, genesis first.
    seals: Vec<usize>,
    /// The voters after each seal. Those of earlier seals are checked already.
    voters: Vec<Vec<Voter>>,
}

impl Slow<'_> {
    /// Everybody who forged a block that a seal took in, or has a message in one.
    fn heard_at(&self, seal: usize) -> BTreeSet<PublicKey> {
        let blocks = &self.blocks[self.seals[seal - 1]..self.seals[seal]];
        let forgers = blocks.iter().map(|block| block.header.header.forger);
        let senders = blocks.iter().flat_map(|block| &block.messages).map(|tx| tx.sender);
        forgers.chain(senders).collect()
    }

    /// Of each full seal, the round of its first block.
    fn full_seals(&self, seal: usize) -> Vec<u64> {
        let is_full = |at: &usize| {
            let (heard, voters) = (self.heard_at(*at), &self.voters[at - 1]);
            let all: u32 = voters.iter().map(|it| u32::from(it.weight)).sum();
            let there = voters.iter().filter(|it| heard.contains(&it.public_key));
            3 * there.map(|it| u32::from(it.weight)).sum::<u32>() > 2 * all
        };
        let first = |at: usize| self.blocks[self.seals[at - 1]].header.header.round.0;
        (1..=seal).filter(is_full).map(first).collect()
    }

    /// The first round of the last so many full seals; genesis while there are fewer.
    fn since(&self, seal: usize, count: usize) -> u64 {
        let full = self.full_seals(seal);
        if full.len() < count { 0 } else { full[full.len() - count] }
    }

    fn address(&self, key: &PublicKey) -> Address {
        self.sample.network.address_of(key)
    }

    /// By address: the round of the last block in which somebody was seen.
    fn seen(&self, blocks: &[&Block]) -> BTreeMap<Address, u64> {
        let founders = self.sample.anchor.state.heard.iter();
        let mut seen: BTreeMap<Address, u64> =
            founders.map(|hn| (hn.address, hn.last_round.0)).collect();
        for block in blocks {
            let round = block.header.header.round.0;
            seen.insert(self.address(&block.header.header.forger), round);
            for message in &block.messages {
                seen.insert(self.address(&message.sender), round);
            }
        }
        seen
    }

    fn beacon(&self, seal: usize) -> Hash {
        let mut beacon = hash("beacon", &[&self.sample.network.id().0]);
        for pair in self.seals[..=seal].windows(2) {
            let mut bytes = beacon.0.to_vec();
            for block in &self.blocks[pair[0]..pair[1]] {
                bytes.extend(block.header.header.reveal.iter().flat_map(|secret| secret.0));
            }
            beacon = hash("beacon", &[&bytes]);
        }
        beacon
    }

    /// All who were heard at the last four full seals, if the network could lose any one of them;
    /// or the voters before.
    fn voters_after(&self, seal: usize) -> Vec<Voter> {
        let heard = self.heard(seal);
        let registry = &self.sample.anchor.state.registry;
        let key_of = |address| self.sample.key_of(address).public();
        let next: Vec<Voter> = registry
            .iter()
            .filter(|hn| heard.contains_key(&hn.address))
            .map(|hn| Voter { public_key: key_of(&hn.address), weight: hn.weight })
            .collect();
        let all: u32 = next.iter().map(|it| u32::from(it.weight)).sum();
        let now = self.heard_at(seal);
        let there: Vec<&Voter> = next.iter().filter(|it| now.contains(&it.public_key)).collect();
        let without = |lost: &&Voter| -> u32 {
            let left = there.iter().filter(|it| it.public_key != lost.public_key);
            left.map(|it| u32::from(it.weight)).sum()
        };
        let is_safe = !there.is_empty() && there.iter().all(|lost| 3 * without(lost) > 2 * all);
        if is_safe { next } else { self.voters[seal - 1].clone() }
    }

    fn heard(&self, seal: usize) -> BTreeMap<Address, u64> {
        let (blocks, since) = (&self.blocks[..self.seals[seal]], self.since(seal, 4));
        self.seen(blocks).into_iter().filter(|(_, round)| *round >= since).collect()
    }

    fn penalties(&self, seal: usize) -> BTreeMap<Address, u64> {
        let mut penalties = BTreeMap::new();
        for pair in self.seals[..=seal].windows(2) {
            let taken = &self.blocks[pair[0]..pair[1]];
            let round = taken.last().expect("a seal has blocks").header.header.round.0;
            for message in taken.iter().flat_map(|block| &block.messages) {
                if let TxKey::Offence(offence) = message.key() {
                    penalties.insert(self.address(&offence.offender), round + 24);
                }
            }
            penalties.retain(|_, last| *last > round);
        }
        penalties
    }

    fn check(&self, seal: usize, state: &SealedState) {
        let blocks = &self.blocks[..self.seals[seal]];
        let last = &blocks.last().expect("a seal has blocks").header.header;
        let round = last.round.0;
        assert_eq!(state.round, last.round);
        let heard: BTreeMap<_, _> =
            state.heard.iter().map(|hn| (hn.address, hn.last_round.0)).collect();
        assert_eq!(heard, self.heard(seal));
        assert!(state.heard.iter().all(|hn| self.address(&hn.public_key) == hn.address));
        assert_eq!(state.active_since.0, self.since(seal, 2));
        let full = self.full_seals(seal);
        let kept: Vec<u64> = state.full_seals.iter().map(|round| round.0).collect();
        assert_eq!(kept, full[full.len().saturating_sub(4)..]);
        assert_eq!(state.beacon, self.beacon(seal));
        assert_eq!(state.voters, self.voters_after(seal));
        let penalties: BTreeMap<_, _> =
            state.penalties.iter().map(|it| (it.address, it.last_round.0)).collect();
        assert_eq!(penalties, self.penalties(seal));
        let messages = || blocks.iter().flat_map(|block| &block.messages);
        let committed: BTreeSet<_> = messages()
            .filter_map(|tx| match tx.body {
                Body::Heartbeat { commitment, .. } if commitment.0 != [0; 32] => {
                    Some((tx.round.0 + 2, tx.sender, commitment)).filter(|(due, ..)| *due > round)
                }
                _ => None,
            })
            .collect();
        let kept: BTreeSet<_> =
            state.commitments.iter().map(|it| (it.round.0, it.public_key, it.commitment)).collect();
        assert_eq!(kept, committed);
        assert!(kept.iter().all(|(due, ..)| (round + 1..=round + 2).contains(due)));
        let said: BTreeSet<_> = messages()
            .filter_map(|tx| tx.key().statement())
            .filter(|it| it.round.0 == round)
            .collect();
        assert_eq!(state.statements.iter().copied().collect::<BTreeSet<_>>(), said);
        let proven: BTreeSet<_> = messages()
            .filter_map(|tx| match tx.key() {
                TxKey::Offence(offence) => Some(offence),
                TxKey::Statement(_) | TxKey::Record { .. } => None,
            })
            .filter(|offence| match offence.kind {
                OffenceKind::Blocks { round: of } => of.0 + 24 > round,
                OffenceKind::Votes { index } => last.seal.index < index + 24,
            })
            .collect();
        assert_eq!(state.offences.iter().copied().collect::<BTreeSet<_>>(), proven);
    }
}

proptest! {
    #![proptest_config(cases(60))]

    #[test]
    fn sealed_state_equals_slow_sum_over_the_chain(all in events()) {
        let sample = sample();
        let history = play(&sample, &all);
        let slow = Slow {
            sample: &sample,
            blocks: history.steps.iter().map(|step| &step.block).collect(),
            seals: history.seals.iter().map(|(_, blocks)| *blocks).collect(),
            voters: history.seals.iter().map(|(anchor, _)| anchor.state.voters.to_vec()).collect(),
        };
        for (at, (anchor, _)) in history.seals.iter().enumerate().skip(1) {
            slow.check(at, &anchor.state);
            let bytes = anchor.state.to_bytes();
            prop_assert_eq!(SealedState::from_bytes(&bytes), Ok(anchor.state.clone()));
        }
    }

    #[test]
    fn undone_chain_leaves_no_trace_in_sealed_state(all in events()) {
        let sample = sample();
        let mut history = play(&sample, &all);
        let mut state = history.state.clone();
        for step in history.steps.drain(..).rev() {
            state.undo(&step.block.header.header, &step.block.messages, step.undo);
            prop_assert_eq!(&state, &step.before);
        }
        prop_assert_eq!(state, ChainState::genesis(&sample.anchor));
    }

    #[test]
    fn node_that_starts_at_a_seal_continues_like_one_that_followed_all(all in events()) {
        let sample = sample();
        let history = play(&sample, &all);
        for (anchor, blocks) in history.seals.iter().skip(1) {
            let Some(next) = history.steps.get(*blocks) else { continue };
            let there = &next.before;
            let (named, present) = (there.named(), there.anchor_of(there.round()));
            let mut joined = ChainState::from_sealed(&anchor.state, named, present);
            for step in &history.steps[*blocks..] {
                let (header, messages) = (&step.block.header.header, &step.block.messages);
                prop_assert_eq!(sample.rules().check_body(header, &messages.to_vec().into(), &joined), Ok(()));
                joined.apply(header, messages);
            }
            prop_assert_eq!(&joined, &history.state);
        }
    }

    #[test]
    fn anchor_of_a_round_is_named_by_last_block_before_it(all in events(), ahead in 0_u64..3) {
        let sample = sample();
        let history = play(&sample, &all);
        let last = history.state.round().0;
        for round in last.saturating_sub(1)..=last + ahead {
            // The seal named by the last block before the round.
            let before = history.headers().filter(|header| header.round.0 < round).last();
            let expected = before.map_or(sample.anchor.seal, |header| header.seal);
            prop_assert_eq!(history.state.anchor_of(Round(round)), expected);
            if round >= last {
                prop_assert_eq!(history.parent.anchor_of(Round(round)), expected);
            }
        }
    }
}
