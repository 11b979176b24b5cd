//! What is sealed stays, in whatever order blocks and seals arrive.

mod left_forks;
mod listed;
mod two_of_a_slot;

use std::rc::Rc;

use super::Breach;
use crate::blocks::chain::HeaderVerdict;
use crate::contract::note::Ruling;
use crate::contract::tables::{DbView, Table, index_key, main_record, point_key};
use crate::finality::certificates::AddSealResult;
use crate::fixture::single_node::SingleNode;
use crate::fixture::{self, ChainBuilder, Disk, key};
use crate::rules::refusal::Refusal;
use crate::rules::sealed::Anchor;
use crate::types::block::Block;
use crate::types::checkpoint::{MANY_MEMBERS, Voter, voters_digest};
use crate::types::clock::{Height, Round, SealIndex, Slot};
use crate::types::hash::{Hash, hash};
use crate::types::key::SecretKey;
use crate::types::network::{Founder, Listed, Network, Parameters};
use crate::types::point::Point;
use crate::types::rng::Rng;
use crate::types::seal::Seal;

const FOUNDERS: u8 = 5;
const ALL: [u8; 5] = [1, 2, 3, 4, 5];

fn network() -> Rc<Network> {
    network_for_unsealed(fixture::busy_network, 18)
}

/// A network of this kind whose chains can have this many unsealed blocks.
fn network_for_unsealed(make: fixture::MakeNetwork, blocks: u64) -> Rc<Network> {
    make(
        FOUNDERS,
        &[
            ("slots = 19", &fixture::slots_for_unsealed(blocks)),
            fixture::NO_MEMBER_TESTS,
            ("activity_rounds = 3", "activity_rounds = 2"),
            ("voting_rounds = 168", "voting_rounds = 2"),
        ],
    )
}

fn of_table(disk: &Disk, table: Table) -> usize {
    disk.entries.keys().filter(|(of, _)| *of == table).count()
}

fn holds(disk: &Disk, block: &Block) -> bool {
    let key = point_key(&block.header.point());
    disk.get(Table::Headers, &key).is_some() || disk.get(Table::Bodies, &key).is_some()
}

/// Two nodes that share three sealed rounds.
fn two_nodes() -> (SingleNode, SingleNode) {
    two_nodes_on(&network())
}

fn two_nodes_on(network: &Rc<Network>) -> (SingleNode, SingleNode) {
    let (mut one, mut other) = (SingleNode::new(network.clone()), SingleNode::new(network.clone()));
    for round in 1..=3 {
        for block in one.round(round, &[0, 1, 2], &ALL) {
            assert_eq!(other.take(&block), HeaderVerdict::Added);
        }
        let seal = one.seal();
        assert_eq!(other.certify(&seal), AddSealResult::Added);
    }
    assert_eq!(one.chain.sealed(), other.chain.sealed());
    (one, other)
}

#[test]
fn thirty_seals_are_adopted_and_restarts_change_nothing() {
    adopts_thirty_seals(SingleNode::new(network()));
    adopts_thirty_seals(SingleNode::new(network_for_unsealed(fixture::coin_network, 9)));
}

#[test]
fn older_state_drops_three_lists_in_memory_and_stays_whole_on_disk() {
    let mut node = SingleNode::new(network());
    node.round(1, &[0, 1, 2], &ALL);
    node.seal();
    let whole = Anchor::clone(node.chain.sealed());
    assert!(!whole.state.commitments.is_empty() && !whole.state.statements.is_empty());
    assert!(!whole.state.figures.members.is_empty());
    node.round(2, &[0, 1, 2], &ALL);
    node.seal();

    let mut expected = whole.clone();
    expected.state.drop_superseded_lists();
    for _ in 0..2 {
        let older = node.chain.seals().plans().anchor(&whole.seal).unwrap();
        let newest = node.chain.sealed();
        assert_eq!(*older, expected);
        assert_eq!(newest.state.digest(), newest.checkpoint.state);
        assert_eq!(older.state.registry.as_ptr(), newest.state.registry.as_ptr());
        assert_eq!(
            node.disk.get(Table::States, &index_key(SealIndex(1))),
            Some(whole.state.to_bytes())
        );
        node.restart();
    }
}

#[test]
fn one_event_adopts_several_seals_unless_there_are_many_voters() {
    for (voters, adopted_at_once) in [(5, 2), (MANY_MEMBERS + 1, 1)] {
        let seeds = (0..voters).map(|number| hash("member", &[&number.to_be_bytes()]));
        let keys = Vec::from_iter(seeds.map(|seed| SecretKey::from_seed(seed.0)));
        let mut network = Network::clone(&network());
        let first = network.founders[0];
        let founders = keys.iter().map(|key| Founder { public_key: key.public(), ..first });
        network.founders = founders.collect();
        let network = Rc::new(network);

        let mut ahead = SingleNode::new(network.clone());
        ahead.builder = ChainBuilder::with_keys(network.clone(), keys.into_iter());
        let slots = network.clock.slots;
        let blocks = ahead.builder.line(ahead.chain.tip(), slots.into(), slots as usize, 2);
        let mut behind = SingleNode::new(network);
        for block in &blocks {
            assert_eq!(ahead.take(block), HeaderVerdict::Added);
            assert_eq!(behind.certify(&ahead.seal()), AddSealResult::Added);
        }

        behind.event(1, |node, db| {
            let headers = blocks.iter().map(|block| block.header.clone()).collect();
            node.chain.add_proven(node.now.mono, headers, db);
            for block in &blocks {
                node.chain.add_body(&block.header.hash(), &block.messages, db).unwrap();
            }
        });
        assert_eq!(behind.change.sealed.len(), adopted_at_once);
        behind.event(1, |_, _| {});
        assert_eq!(behind.chain.sealed(), ahead.chain.sealed());
    }
}

fn adopts_thirty_seals(mut single_node: SingleNode) {
    let mut beacon = single_node.chain.sealed().state.beacon;
    for round in 1..=30 {
        // Somebody is away for some rounds, so that voters change.
        let is_there = |it: &u8| round % 10 < 6 || *it != 2;
        let senders: Vec<u8> = ALL.into_iter().filter(is_there).collect();
        let plan = single_node.chain.plan(Round(round));
        let away = single_node.builder.address(&key(2));
        let forges = |slot: &u32| is_there(&2) || plan.juror(Slot(*slot)) != Some(&away);
        let slots: Vec<u32> = (0..3).filter(forges).collect();
        single_node.round(round, &slots, &senders);
        let seal = single_node.seal();
        let state = &single_node.chain.sealed().state;
        assert_eq!(state.digest(), seal.certificate.checkpoint.state);
        assert!(round < 3 || state.beacon != beacon, "secrets are revealed in each round");
        beacon = state.beacon;
        if round % 3 == 0 {
            let before = single_node.chain.state().clone();
            single_node.restart();
            assert_eq!(*single_node.chain.state(), before);
        }
        assert!(of_table(&single_node.disk, Table::States) <= 3, "older states are forgotten");
    }
    assert_eq!(single_node.chain.sealed().seal.index, SealIndex(30));
    assert_eq!(single_node.change.undone.len(), 0);
    assert_eq!(of_table(&single_node.disk, Table::Seals), 30);
    let brought = (1..=30).filter(|index| {
        let seal = crate::contract::tables::seal(&single_node.disk, SealIndex(*index))
            .expect("it is there");
        seal.seal.voters.is_some()
    });
    assert!(brought.count() >= 4, "voters came and went");
}

#[test]
fn node_follows_the_sealed_chain_although_another_one_is_heavier() {
    let (mut one, mut other) = two_nodes();
    let light = one.round(4, &[0], &ALL);
    let heavy = other.round(4, &[1, 2], &[1, 2]);
    for block in &heavy {
        one.take(block);
    }
    for block in &light {
        other.take(block);
    }
    // Both nodes have both chains, and both follow the heavier one.
    one.change.undone.clear();
    other.change.undone.clear();
    assert_eq!(one.chain.tip(), other.chain.tip());
    let state = SingleNode::on(network(), other.disk.clone()).expect("whole");
    assert_eq!(state.chain.tip(), other.chain.tip());
    // The lighter chain is sealed, by a node that has never seen the heavier one.
    let (mut third, _) = two_nodes();
    light.iter().for_each(|block| assert_eq!(third.take(block), HeaderVerdict::Added));
    let seal = third.seal();
    assert_eq!(other.certify(&seal), AddSealResult::Added);
    assert_eq!(other.chain.tip().point, light[0].header.point());
    assert_eq!(other.chain.sealed(), third.chain.sealed());
    assert_eq!(other.change.undone.len(), 2);
    let messages: usize = other.change.undone.iter().map(|it| it.body.messages.len()).sum();
    assert_eq!(messages, 2, "they come back to who keeps messages");
    assert!(heavy.iter().all(|block| !holds(&other.disk, block)));
    assert!(other.change.refused.is_empty());
    // If blocks of the heavier chain come again, they are not taken.
    let conflicting = HeaderVerdict::Refused(Refusal::ConflictsWithSeal);
    assert_eq!(other.take(&heavy[0]), conflicting);
    assert_eq!(other.take(&heavy[1]), HeaderVerdict::Orphan);
    other.restart();
    assert_eq!(other.take(&heavy[0]), conflicting);
    assert!(other.disk.entries == third.disk.entries, "as if it had never been there");
}

#[test]
fn conflicting_blocks_are_rolled_back_before_the_sealed_body_is_here() {
    let (mut one, mut other) = two_nodes();
    let sealed = one.round(4, &[0, 1], &ALL);
    let seal = one.seal();
    let ours = other.round(4, &[2], &[]);
    let fork = other.chain.sealed().checkpoint.point();
    for block in &sealed {
        assert_eq!(other.header(block), HeaderVerdict::Added);
    }
    assert_eq!(other.certify(&seal), AddSealResult::Added);
    assert_eq!(
        other.chain.tip().point,
        fork,
        "nobody follows a chain that conflicts with the seal"
    );
    assert!(other.chain.awaits_seal());
    other.restart();
    for block in &sealed {
        assert_eq!(other.take(block), HeaderVerdict::Added, "headers without bodies are forgotten");
    }
    assert_eq!(other.chain.sealed(), one.chain.sealed());
    assert!(!holds(&other.disk, &ours[0]));
}

#[test]
fn only_blocks_from_the_height_of_an_unknown_sealed_block_on_are_rolled_back() {
    let (mut one, mut other) = two_nodes();
    let sealed = one.round(4, &[0, 2], &ALL);
    let seal = one.seal();
    let ours = other.round(4, &[0, 1], &[]);
    assert_eq!(other.certify(&seal), AddSealResult::Added);
    // The second block of ours stands at the height of the sealed one and must go. The first may be
    // its parent, and stays.
    assert_eq!(other.chain.tip().point, ours[0].header.point());
    assert_eq!(other.take(&ours[1]), HeaderVerdict::Known);
    assert_eq!(other.chain.tip().point, ours[0].header.point(), "it does not come back");
    other.restart();
    for block in &sealed {
        assert_eq!(other.take(block), HeaderVerdict::Added);
    }
    assert_eq!(other.chain.sealed(), one.chain.sealed());
    assert!(other.disk.entries == one.disk.entries, "both of ours are gone");
}

#[test]
fn block_after_the_sealed_one_in_the_same_round_is_removed_and_refused() {
    let (mut one, mut other) = two_nodes();
    let sealed = one.round(4, &[0, 1], &ALL);
    let late = one.forge((Round(4), Slot(2)), Vec::new(), 1);
    for block in sealed.iter().chain([&late]) {
        assert_eq!(other.take(block), HeaderVerdict::Added);
    }
    let seal = one.seal();
    assert_eq!(other.certify(&seal), AddSealResult::Added);
    assert_eq!(other.chain.tip().point, sealed[1].header.point(), "one block back");
    assert!(!holds(&other.disk, &late));
    for single_node in [&mut one, &mut other] {
        assert_eq!(single_node.take(&late), HeaderVerdict::Refused(Refusal::RoundSealed));
    }
    // The round is closed as soon as the seal is certified, also for a node that lacks the body of
    // the sealed block.
    let (_, mut third) = two_nodes();
    assert_eq!(third.take(&sealed[0]), HeaderVerdict::Added);
    assert_eq!(third.header(&sealed[1]), HeaderVerdict::Added);
    assert_eq!(third.certify(&seal), AddSealResult::Added);
    assert_eq!(third.header(&late), HeaderVerdict::Refused(Refusal::RoundSealed));
}

#[test]
fn long_rollback_is_done_in_steps_and_continues_after_a_restart() {
    let network = network_for_unsealed(fixture::busy_network, 201);
    let (mut one, mut other) = two_nodes_on(&network);
    // While nothing is sealed, two halves go on for two hundred rounds.
    for round in 4..204 {
        let blocks = one.round(round, &[0], &[]);
        assert_eq!(other.take(&blocks[0]), HeaderVerdict::Added);
    }
    let (mut third, _) = two_nodes_on(&network);
    let mut lighter = Vec::new();
    for round in 4..200 {
        lighter.extend(third.round(round, &[1], &[]));
    }
    for block in &lighter {
        assert_eq!(other.take(block), HeaderVerdict::Added);
    }
    assert_eq!(other.chain.tip(), one.chain.tip());
    third.restart();
    while third.chain.state_at(&third.chain.tip().point, &third.disk).is_none() {}
    let seal = third.seal();
    assert_eq!(other.certify_within(1, &seal), AddSealResult::Added);
    assert!(other.chain.is_rolling_back() && other.chain.has_work());
    assert_eq!(other.chain.tip().point.height, Height(9 + 200 - 128));
    other.restart();
    // A new block of the chain that is being rolled back does not stop the rollback.
    let more = one.round(204, &[0], &[]);
    assert_eq!(other.take(&more[0]), HeaderVerdict::Orphan);
    assert_eq!(other.chain.sealed(), third.chain.sealed());
    assert_eq!(other.chain.tip(), third.chain.tip());
    assert!(other.disk.entries == third.disk.entries);
}

#[test]
fn seal_of_another_state_or_of_an_invalid_block_is_a_breach() {
    let (mut one, mut other) = two_nodes();
    one.round(4, &[0], &ALL)
        .iter()
        .for_each(|block| assert_eq!(other.take(block), HeaderVerdict::Added));
    let point = one.chain.tip().point;
    let mut state = one.chain.state_at(&point, &one.disk).expect("on the chain");
    let ours = state.checkpoint(SealIndex(4), point.height, point.hash);
    state.beacon = Hash([9; 32]);
    let theirs = state.checkpoint(SealIndex(4), point.height, point.hash);
    let seal =
        one.builder.seal(one.certificates.last(), one.certificates.electorate(), theirs, &[], &[]);
    assert_eq!(one.certify(&seal), AddSealResult::Added);
    assert_eq!(one.chain.breach(), Some(&Breach::State { index: SealIndex(4), ours: ours.state }));
    assert_eq!((one.chain.sealed().seal.index, one.chain.has_work()), (SealIndex(3), false));
    one.restart();
    assert_eq!(one.certify(&seal), AddSealResult::Known);
    assert!(one.chain.breach().is_some(), "it is found again");
    // The second block repeats a message of the first. So it would be valid without the first one,
    // and is refused after it.
    let (mut maker, _) = two_nodes();
    let again = maker.heartbeat(&key(1), Round(4));
    let first = maker.forge((Round(4), Slot(1)), vec![again.clone()], 1);
    let second = {
        let bad = maker.forge((Round(4), Slot(2)), vec![again], 1);
        assert_eq!(maker.take(&first), HeaderVerdict::Added);
        let mut header = bad.header.header.clone();
        header.previous = first.header.hash();
        header.height = header.height.next();
        let forger = ALL.map(key).into_iter().find(|key| key.public() == header.forger);
        let forger = forger.expect("a founder");
        let header = header.sign(&forger, &maker.builder.network, &maker.builder.verifier);
        Block { header, messages: bad.messages }
    };
    let (_, mut other) = two_nodes();
    assert_eq!(other.take(&first), HeaderVerdict::Added);
    assert_eq!(other.take(&second), HeaderVerdict::Added);
    assert_eq!(other.change.refused, [(second.header.point(), Refusal::DuplicateKey)]);
    let point = second.header.point();
    let index = SealIndex(4);
    let checkpoint = crate::types::checkpoint::Checkpoint {
        index,
        round: Round(4),
        height: point.height,
        block: point.hash,
        ..*other.certificates.last()
    };
    let electorate = other.certificates.electorate().clone();
    let seal = other.builder.seal(other.certificates.last(), &electorate, checkpoint, &[], &[]);
    assert_eq!(other.certify(&seal), AddSealResult::Added);
    let why = Refusal::DuplicateKey;
    assert_eq!(other.chain.breach(), Some(&Breach::Refused { index, why }));
    // The breach is also found when the invalid body comes after the seal.
    let (_, mut late) = two_nodes();
    assert_eq!(late.take(&first), HeaderVerdict::Added);
    assert_eq!(late.header(&second), HeaderVerdict::Added);
    assert_eq!(late.certify(&seal), AddSealResult::Added);
    late.body(&second).expect("the root fits");
    assert_eq!(late.chain.breach(), Some(&Breach::Refused { index, why }));
}

/// Blocks of some rounds, with forks in each, and the seals of each round.
fn random_history(rng: &mut Rng, rounds: u64) -> (SingleNode, Vec<Block>, Vec<Seal>) {
    let mut single_node = SingleNode::new(network());
    let (mut blocks, mut seals) = (Vec::new(), Vec::new());
    for round in 1..=rounds {
        for slot in 0..3 {
            // The juror forges one block or two for its slot, with different messages.
            let count = 1 + rng.below(2);
            let siblings: Vec<Block> = (0..count)
                .map(|it| {
                    let senders = ALL.iter().filter(|_| it == 0 || rng.one_in(2));
                    let messages: Vec<_> = senders
                        .map(|sender| single_node.heartbeat(&key(*sender), Round(round)))
                        .filter(|tx| !single_node.chain.state().holds(&tx.key()))
                        .collect();
                    single_node.forge((Round(round), Slot(slot)), messages, 1 + it)
                })
                .collect();
            for block in siblings {
                single_node.take(&block);
                blocks.push(block);
            }
        }
        if rng.below(4) > 0 {
            let last = single_node.chain.tip().point;
            let before = single_node.chain.sealed().checkpoint;
            // Sometimes the block before the last one is sealed, as if the last had come too late.
            let below = single_node.chain.main_at(Height(last.height.0 - 1), &single_node.disk);
            let point = below.filter(|it| rng.one_in(3) && it.height > before.height);
            let in_round = point.filter(|it| {
                let entry = single_node.chain.entry(&it.hash).expect("recent");
                entry.header.header.round == Round(round)
            });
            let seal = single_node.seal_of(&in_round.unwrap_or(last));
            assert_eq!(single_node.certify(&seal), AddSealResult::Added);
            seals.push(seal);
        }
    }
    (single_node, blocks, seals)
}

#[test]
fn blocks_and_seals_in_any_order_lead_to_the_same_chain() {
    for seed in hypernode_seeds::seeds(0..12) {
        let mut rng = Rng::from_text(&format!("seals {seed}"));
        let (single_node, blocks, seals) = random_history(&mut rng, 8);
        for _ in 0..4 {
            let mut other = SingleNode::new(network());
            let mut waiting: Vec<&Block> = blocks.iter().collect();
            let mut to_come = seals.iter();
            let mut left = 4_000;
            while other.chain.sealed() != single_node.chain.sealed()
                || other.chain.tip() != single_node.chain.tip()
            {
                left -= 1;
                assert!(left > 0, "seed {seed} ends");
                if rng.one_in(12) {
                    if let Some(seal) = to_come.next() {
                        assert_eq!(other.certify(seal), AddSealResult::Added);
                    }
                } else if !waiting.is_empty() {
                    // Blocks arrive roughly in order.
                    let at = rng.index(waiting.len().min(6));
                    let block = waiting.remove(at);
                    match other.take(block) {
                        HeaderVerdict::Orphan | HeaderVerdict::Refused(Refusal::UnknownSeal) => {
                            waiting.push(block)
                        }
                        HeaderVerdict::Added | HeaderVerdict::Known => {}
                        HeaderVerdict::Refused(why) => assert!(
                            matches!(why, Refusal::ConflictsWithSeal | Refusal::RoundSealed),
                            "seed {seed}: {why:?}"
                        ),
                        verdict => panic!("seed {seed}: {verdict:?}"),
                    }
                }
                assert_eq!(other.chain.breach(), None);
                if rng.one_in(15) {
                    other.restart();
                }
            }
            for seal in to_come {
                other.certify(seal);
            }
            for table in [Table::Main, Table::Headers, Table::Bodies, Table::States, Table::Seals] {
                let of = |disk: &Disk| -> Vec<Vec<u8>> {
                    let of_table = disk.entries.keys().filter(|(of, _)| *of == table);
                    // Above the last seal, forks come and go.
                    let last = single_node.chain.sealed().checkpoint.height;
                    let keys = of_table.map(|(_, key)| key.clone());
                    keys.filter(|key| key[..8] <= last.0.to_be_bytes()[..]).collect()
                };
                assert_eq!(of(&other.disk), of(&single_node.disk), "seed {seed}, {table:?}");
            }
        }
    }
}

#[test]
fn damaged_state_or_chain_is_an_error_at_open() {
    let (one, _) = two_nodes();
    let open = |disk: Disk| SingleNode::on(network(), disk).map(|_| ());
    assert_eq!(open(one.disk.clone()), Ok(()));
    let mut disk = one.disk.clone();
    disk.entries.remove(&(Table::Seals, index_key(SealIndex(3))));
    assert!(open(disk).is_err(), "a state without its seal");
    let mut disk = one.disk.clone();
    disk.entries.get_mut(&(Table::States, index_key(SealIndex(3)))).expect("there")[5] ^= 1;
    assert!(open(disk).is_err(), "another state");
    let mut disk = one.disk.clone();
    let record = main_record(&disk, Height(9)).expect("there");
    assert_eq!(Point { height: Height(9), hash: record.hash }, one.chain.tip().point);
    disk.entries.remove(&(Table::Main, 9_u64.to_be_bytes().to_vec()));
    assert!(open(disk).is_err(), "a chain that ends below the seal");
}

#[test]
fn block_that_conflicts_with_a_listed_checkpoint_is_refused() {
    let (mut one, _) = two_nodes();
    let listed = one.round(4, &[0, 1], &[]);
    let checkpoint = one.seal_of(&listed[1].header.point()).certificate.checkpoint;
    let mut listing = Network::clone(&network());
    listing.checkpoints = vec![Listed::new(checkpoint)];
    let (_, before) = two_nodes();
    let mut new = SingleNode::on(Rc::new(listing), before.disk.clone()).expect("whole");
    let mut other = before;
    let conflicting = other.round(4, &[0, 2], &[1]);
    assert_eq!(new.take(&conflicting[0]), HeaderVerdict::Added, "it may still lead there");
    assert_eq!(new.take(&conflicting[1]), HeaderVerdict::Refused(Refusal::ConflictsWithSeal));
    new.take_listed();
    new.prove(&listed);
    assert_eq!(new.take(&conflicting[0]), HeaderVerdict::Refused(Refusal::ConflictsWithSeal));
    // A certificate for another block of this index does not count here.
    let seal = other.seal();
    assert!(
        matches!(new.certify(&seal), AddSealResult::Conflict(it) if it.ruling == Ruling::Listed)
    );
    assert_eq!(new.chain.tip().point, checkpoint.point());
}

#[test]
fn chain_goes_on_with_the_voters_of_a_listed_checkpoint() {
    let (mut one, _) = two_nodes();
    let old = one.round(4, &[0, 1, 2], &ALL);
    let cut = old[1].header.point();
    // All members but two are gone for good. The operators of these two agree on a block and list
    // it.
    let network = network();
    let mut brought: Vec<Voter> =
        [1, 2].map(|it| Voter { public_key: key(it).public(), weight: 1 }).to_vec();
    brought.sort_by_key(|voter| network.address_of(&voter.public_key));
    let mut state = one.chain.state_at(&cut, &one.disk).expect("on the chain");
    let before = state.clone();
    let parameters = Parameters { messages_max: 900, ..network.parameters };
    state.bring((&brought, Some(parameters)), &before, &network);
    let checkpoint = state.checkpoint(SealIndex(4), cut.height, cut.hash);
    assert_eq!(checkpoint.voters, voters_digest(&brought));
    let mut listing = Network::clone(&network);
    let (voters, parameters) = (Some(brought), Some(parameters));
    listing.checkpoints = vec![Listed { checkpoint, voters, parameters }];
    // The checkpoint goes through the text of a network file.
    let listing = Network::parse(&listing.to_toml()).expect("it is right");
    let mut new = SingleNode::on(Rc::new(listing), one.disk.clone()).expect("whole");
    // The listed checkpoint is adopted as soon as the node runs.
    new.take_listed();
    assert_eq!(new.chain.sealed().checkpoint, checkpoint);
    assert_eq!(new.chain.tip().point, cut);
    assert_eq!(new.chain.tip().seal, checkpoint.seal(), "its own block counts as naming it");
    new.restart();
    // These two are the whole network now, and seal what they forge.
    for round in 10..13 {
        for block in new.round(round, &[0, 1, 2], &[1, 2]) {
            assert!([1, 2].iter().any(|it| key(*it).public() == block.header.header.forger));
        }
        new.seal();
    }
    assert_eq!(new.chain.sealed().state.voters.len(), 2);
    assert_eq!(new.chain.sealed().state.parameters.messages_max, 900);
    // The old chain is refused from here on. And a node without the list cannot follow the new one.
    assert_eq!(new.take(&old[2]), HeaderVerdict::Refused(Refusal::ConflictsWithSeal));
    let block = new.round(13, &[0], &[]);
    assert_eq!(one.take(&block[0]), HeaderVerdict::Orphan);
}
