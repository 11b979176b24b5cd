//! Computes the sealed state of a block from scratch, starting at genesis (`docs/protocol.md` §6,
//! §7, §10).

use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;

use hypernode_core::rules::sealed::{Commitment, Penalty, SealedState, SeenMember};
use hypernode_core::types::address::Address;
use hypernode_core::types::checkpoint::{Checkpoint, Registered, Voter};
use hypernode_core::types::clock::{Round, SealIndex};
use hypernode_core::types::codec;
use hypernode_core::types::evidence::{Offence, OffenceKind};
use hypernode_core::types::hash::{Hash, hash};
use hypernode_core::types::key::PublicKey;
use hypernode_core::types::merkle::{self, GrowingTree};
use hypernode_core::types::network::{Network, Source};
use hypernode_core::types::point::Point;
use hypernode_core::types::pow::PowAddress;
use hypernode_core::types::tx::{Statement, TxKey};

use super::beats::rounds_per_beat;
use super::blocks::EVIDENCE_WINDOW;
use super::decisions::{GovernedState, count_ballots};
use super::figures::compute_member_figures;
use super::records::count_records_by_writer;
use super::{CheckedBlock, ValidSeal, blocks_after_seal};

/// The registry entries of the founders.
fn founders(network: &Network) -> BTreeMap<Address, Registered> {
    let mut entries = BTreeMap::new();
    for founder in &network.founders {
        let address = network.address_of(&founder.public_key);
        let registered = Registered {
            address,
            name: founder.name,
            ip: Ipv4Addr::UNSPECIFIED,
            port: 0,
            weight: founder.weight,
            owner: PowAddress([0; 28]),
            reward: PowAddress([0; 28]),
            since: 0,
        };
        entries.insert(address, registered);
    }
    entries
}

fn genesis_round(network: &Network) -> Round {
    Round(network.first_round.0.saturating_sub(1))
}

pub(crate) fn genesis_state(network: &Network) -> SealedState {
    let hns: Vec<Registered> = founders(network).into_values().collect();
    state_after(network, &hns, &[], &[], None)
}

/// Computes the state after the last block of `chain`, which must start at height 1. `registry` is
/// sorted by address. `seals` are the earlier seals, from genesis on. If one of them is a listed
/// checkpoint, `listed` has its round and voters, which take the place of genesis and the founders.
pub(crate) fn state_after(
    network: &Network,
    registry: &[Registered],
    chain: &[&CheckedBlock],
    seals: &[&ValidSeal],
    listed: Option<(Round, &[Voter])>,
) -> SealedState {
    let round = chain.last().map_or(genesis_round(network), |block| block.round);
    let (decided, ballots) = match seals.last() {
        Some(before) => {
            let since = blocks_after_seal(chain, seals, seals.len() - 1);
            count_ballots(
                network,
                GovernedState::from_state(&before.state, registry),
                before,
                &since,
                round,
            )
        }
        None => (GovernedState::at_genesis(registry, network), Vec::new()),
    };
    let (parameters, later_parameters) = decided.parameters();
    let registered = decided.unvoided_members();
    let registry = registered.as_slice();
    // What this seal decides counts from the next one on.
    let values = seals.last().map_or(network.parameters, |before| before.state.parameters);
    let full = full_seal_start_rounds(chain, seals, listed.map(|(round, _)| round));
    let voting_since = window_start(&full, values.voting_rounds);
    let mut heard = members_heard_since(network, chain, listed, voting_since);
    // A key that a seal has dropped from `heard` must appear in a block again after that seal.
    heard.retain(|address, hn| {
        let mut later = seals.iter().filter(|seal| seal.state.round >= hn.last_round);
        later.all(|seal| seal.state.heard.iter().any(|entry| entry.address == *address))
    });
    let voters = next_voters(network, registry, chain, seals, &heard);
    let is_registered = |address: &Address| registry.iter().any(|entry| entry.address == *address);
    // A voter that has left keeps its entry from the newest registry that had one.
    let left = voters.iter().map(|voter| network.address_of(&voter.public_key));
    let left = left.filter(|address| !is_registered(address)).filter_map(|address| {
        let mut newest = seals.iter().rev().filter(|seal| !seal.state.voids.contains(&address));
        newest.find_map(|seal| {
            seal.state.registry.iter().find(|entry| entry.address == address).copied()
        })
    });
    let leaving: Vec<Registered> = left.collect();
    let is_member = |address: &Address| {
        is_registered(address) || leaving.iter().any(|entry| entry.address == *address)
    };
    let not_void = registry.iter().filter(|entry| !decided.voids.contains(&entry.address));
    let members = not_void.chain(&leaving).map(|entry| entry.address).collect();
    let figures = compute_member_figures(network, chain, seals, &members);
    let mut history = GrowingTree::default();
    chain.iter().for_each(|block| history.push(block.point.hash.0));
    let signers = seals.last().map_or(&voters, |before| &before.state.voters);
    SealedState {
        round,
        history,
        signers: hash("voters", &[&codec::encode(signers)]),
        voids: decided.voids.iter().copied().collect(),
        parameters,
        later_parameters,
        heard: heard.values().filter(|hn| is_member(&hn.address)).copied().collect(),
        active_since: window_start(&full, values.activity_rounds),
        full_seals: full,
        beacon: next_beacon(network, chain, seals),
        commitments: commitments(chain, round).into(),
        statements: statements(chain, round).into(),
        offences: unexpired_offences(chain, round),
        penalties: active_penalties(network, chain, seals, round),
        voters: voters.into(),
        leaving,
        ballots,
        registry: decided.registry.into(),
        writers: count_records_by_writer(chain),
        figures,
    }
}

/// The round in which the last `count` full seals begin, or round 0 if there are fewer. A seal is
/// full if more than two thirds of the voters' weight appear in its blocks.
fn window_start(full_seals: &[Round], count: u32) -> Round {
    match full_seals.len().checked_sub(count as usize) {
        Some(first) => full_seals[first],
        None => Round(0),
    }
}

/// The members that forged a block or had a message that counts in one, in round `since` or later.
fn members_heard_since(
    network: &Network,
    chain: &[&CheckedBlock],
    listed: Option<(Round, &[Voter])>,
    since: Round,
) -> BTreeMap<Address, SeenMember> {
    let founders = network.founders.iter().map(|founder| founder.public_key);
    let mut last_rounds: BTreeMap<PublicKey, Round> = match listed {
        None => founders.map(|key| (key, genesis_round(network))).collect(),
        Some((round, voters)) => voters.iter().map(|voter| (voter.public_key, round)).collect(),
    };
    for block in chain.iter().filter(|block| listed.is_none_or(|(round, _)| block.round > round)) {
        last_rounds.insert(block.forger, block.round);
        last_rounds.extend(block.senders.iter().map(|sender| (*sender, block.round)));
    }
    last_rounds.retain(|_, round| *round >= since);
    let heard = last_rounds.into_iter().map(|(public_key, last_round)| {
        let address = network.address_of(&public_key);
        (address, SeenMember { address, public_key, last_round })
    });
    heard.collect()
}

/// Whether `key` forged one of these blocks, or has a message that counts in one.
fn appears_in(blocks: &[&CheckedBlock], key: &PublicKey) -> bool {
    blocks.iter().any(|block| block.forger == *key || block.senders.contains(key))
}

fn total_weight<'a>(voters: impl IntoIterator<Item = &'a Voter>) -> u32 {
    voters.into_iter().map(|voter| u32::from(voter.weight)).sum()
}

/// Whether more than two thirds of the voters' weight appear in these blocks.
fn quorum_appears_in(blocks: &[&CheckedBlock], voters: &[Voter]) -> bool {
    let appearing = voters.iter().filter(|voter| appears_in(blocks, &voter.public_key));
    3 * total_weight(appearing) > 2 * total_weight(voters)
}

/// The first round of each full seal, including the one being computed. A seal is full if more than
/// two thirds of the weight appear in its blocks. Blocks up to round `after` are ignored.
fn full_seal_start_rounds(
    chain: &[&CheckedBlock],
    seals: &[&ValidSeal],
    after: Option<Round>,
) -> Vec<Round> {
    let mut full = Vec::new();
    for (at, before) in seals.iter().enumerate() {
        let mut blocks = blocks_after_seal(chain, seals, at);
        blocks.retain(|block| after.is_none_or(|round| block.round > round));
        if quorum_appears_in(&blocks, &before.state.voters)
            && blocks.iter().any(|block| block.is_in_beat_round)
        {
            full.push(blocks[0].round);
        }
        // What a seal has forgotten does not come back when `voting_rounds` grows.
        let known = before.state.parameters.voting_rounds as usize;
        full.drain(..full.len().saturating_sub(known));
    }
    full
}

/// The next voters. They are the registered members that were heard, provided that those heard
/// since the last seal form a quorum even without any one of them. Otherwise the old voters stay.
fn next_voters(
    network: &Network,
    registry: &[Registered],
    chain: &[&CheckedBlock],
    seals: &[&ValidSeal],
    heard: &BTreeMap<Address, SeenMember>,
) -> Vec<Voter> {
    let known = registry.iter().filter_map(|entry| {
        let public_key = heard.get(&entry.address)?.public_key;
        Some(Voter { public_key, weight: entry.weight })
    });
    let candidates: Vec<Voter> = known.collect();
    let Some(before) = seals.last() else { return candidates };
    let blocks = blocks_after_seal(chain, seals, seals.len() - 1);
    let candidates_weight = total_weight(&candidates);
    let present: Vec<&Voter> =
        candidates.iter().filter(|voter| appears_in(&blocks, &voter.public_key)).collect();
    let is_safe = !present.is_empty()
        && present.iter().all(|lost| {
            let others =
                present.iter().copied().filter(|voter| voter.public_key != lost.public_key);
            3 * total_weight(others) > 2 * candidates_weight
        });
    if is_safe {
        return candidates;
    }

    let old = &before.state.voters;
    if network.source == Source::Ledger {
        // From revision 1 on, four voters are enough to release those who are no candidates.
        let stay = old.iter().filter(|voter| {
            candidates.iter().any(|candidate| candidate.public_key == voter.public_key)
        });
        let stay: Vec<Voter> = stay.copied().collect();
        let releases =
            network.genesis_rules().is_some_and(|rules| rules.revision() > 0) && *old != stay;
        if releases {
            for voters in [stay, candidates] {
                if voters.len() > 3 && quorum_appears_in(&blocks, &voters) {
                    return voters;
                }
            }
        }
        return old.to_vec();
    }
    // A member that was voted out still loses its vote if a quorum of the others was heard.
    let stay = old.iter().filter(|voter| {
        let address = network.address_of(&voter.public_key);
        registry.iter().any(|entry| entry.address == address)
    });
    let stay: Vec<Voter> = stay.copied().collect();
    if quorum_appears_in(&blocks, &stay) { stay } else { old.to_vec() }
}

/// The new beacon: the hash of the previous seal's beacon and the secrets revealed since.
fn next_beacon(network: &Network, chain: &[&CheckedBlock], seals: &[&ValidSeal]) -> Hash {
    let Some(before) = seals.last() else { return hash("beacon", &[&network.id().0]) };
    let since = chain
        .iter()
        .filter(|block| block.is_in_beat_round && block.point.height > before.checkpoint.height);
    if since.clone().next().is_none() {
        return before.state.beacon;
    }
    let mut bytes = before.state.beacon.0.to_vec();
    since.filter_map(|block| block.reveal).for_each(|secret| bytes.extend(secret.0));
    hash("beacon", &[&bytes])
}

/// The commitments for rounds after `round`. If a member has two for one round, the later counts.
fn commitments(chain: &[&CheckedBlock], round: Round) -> Vec<Commitment> {
    let all = chain.iter().flat_map(|block| &block.commitments).filter(|(due, ..)| *due > round);
    let last: BTreeMap<_, _> =
        all.map(|(due, key, commitment)| ((*due, *key), *commitment)).collect();
    last.into_iter()
        .map(|((round, public_key), commitment)| Commitment { round, public_key, commitment })
        .collect()
}

/// The statements for `round` that the chain includes.
fn statements(chain: &[&CheckedBlock], round: Round) -> Vec<Statement> {
    let all = chain.iter().flat_map(|block| &block.keys).filter_map(TxKey::statement);
    let of_round: BTreeSet<Statement> = all.filter(|statement| statement.round == round).collect();
    of_round.into_iter().collect()
}

/// The offences that a block has evidence of.
fn proven_offences(block: &CheckedBlock) -> impl Iterator<Item = &Offence> {
    block.keys.iter().filter_map(|key| match key {
        TxKey::Offence(offence) => Some(offence),
        TxKey::Statement(_) | TxKey::Record { .. } => None,
    })
}

/// The proven offences whose evidence has not expired, so that a later block could repeat it.
fn unexpired_offences(chain: &[&CheckedBlock], round: Round) -> Vec<Offence> {
    let named = chain.last().map_or(SealIndex::GENESIS, |block| block.seal.index);
    let all: BTreeSet<Offence> =
        chain.iter().flat_map(|block| proven_offences(block)).copied().collect();
    let unexpired = all.into_iter().filter(|offence| match offence.kind {
        OffenceKind::Blocks { round: of } => round.0 < of.0 + EVIDENCE_WINDOW,
        OffenceKind::Votes { index } => named < index + EVIDENCE_WINDOW,
    });
    unexpired.collect()
}

/// The penalties that last beyond `round`. Each starts at the seal that covers its evidence, and
/// replaces the member's earlier one.
fn active_penalties(
    network: &Network,
    chain: &[&CheckedBlock],
    seals: &[&ValidSeal],
    round: Round,
) -> Vec<Penalty> {
    let mut last_rounds: BTreeMap<Address, Round> = BTreeMap::new();
    for block in chain {
        let covering_seal = seals.iter().find(|seal| seal.checkpoint.height >= block.point.height);
        let start_round = covering_seal.map_or(round, |seal| seal.checkpoint.round);
        for offence in proven_offences(block) {
            let before = seals.iter().rfind(|seal| seal.checkpoint.height < block.point.height);
            let beat_rounds = before.map_or(1, |seal| rounds_per_beat(network, &seal.state));
            last_rounds.insert(
                network.address_of(&offence.offender),
                Round(start_round.0 + EVIDENCE_WINDOW * beat_rounds),
            );
        }
    }
    last_rounds.retain(|_, last_round| *last_round > round);
    last_rounds.into_iter().map(|(address, last_round)| Penalty { address, last_round }).collect()
}

/// The checkpoint of a state after a block.
pub(super) fn checkpoint_of(state: &SealedState, index: SealIndex, point: Point) -> Checkpoint {
    Checkpoint {
        index,
        round: state.round,
        height: point.height,
        block: point.hash,
        history: state.history.root(),
        state: hash("state", &[&codec::encode(state)]),
        registry: merkle::root(state.registry.iter().map(Registered::leaf)),
        signers: state.signers,
        voters: hash("voters", &[&codec::encode(&state.voters)]),
    }
}
