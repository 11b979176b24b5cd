//! The state that a seal of a block would seal, from the first block on each time (`docs/protocol.md` §6, §7, §10).

use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;

use hypernode_core::rules::sealed::{Commitment, Heard, Penalty, SealedState};
use hypernode_core::types::address::Address;
use hypernode_core::types::checkpoint::{Checkpoint, Registered, Voter};
use hypernode_core::types::clock::Round;
use hypernode_core::types::codec;
use hypernode_core::types::evidence::{Offence, OffenceKind};
use hypernode_core::types::hash::{Hash, hash};
use hypernode_core::types::key::PublicKey;
use hypernode_core::types::merkle::{self, GrowingTree};
use hypernode_core::types::network::{Founder, Network, Source};
use hypernode_core::types::point::Point;
use hypernode_core::types::pow::PowAddress;
use hypernode_core::types::tx::{Statement, TxKey};

use super::beats::beat_rounds;
use super::decisions::{Decided, decided};
use super::figures::figures;
use super::records::writers;
use super::span::span;
use super::{Judged, Sealed};

/// Rounds or seals for which evidence is good, and rounds that its penalty lasts.
const SPAN: u64 = 24;

/// The registry entries of the founders.
fn founders(network: &Network) -> BTreeMap<Address, Registered> {
    let of = |founder: &Founder| {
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
        (address, registered)
    };
    network.founders.iter().map(of).collect()
}

/// Round of genesis.
fn start(network: &Network) -> Round {
    Round(network.first_round.0.saturating_sub(1))
}

/// The state of genesis.
pub fn genesis_state(network: &Network) -> SealedState {
    let hns: Vec<Registered> = founders(network).into_values().collect();
    state_after(network, &hns, &[], &[], None)
}

/// The state after the last block of a chain that begins with its first block, with a registry by address. `seals` are
/// those below, ascending, from genesis on; `listed` is what a listed checkpoint among them brought: its round counts as
/// genesis, its voters as seen.
pub fn state_after(
    network: &Network,
    registry: &[Registered],
    chain: &[&Judged],
    seals: &[&Sealed],
    listed: Option<(Round, &[Voter])>,
) -> SealedState {
    let round = chain.last().map_or(start(network), |block| block.round);
    let (decided, ballots) = match seals.last() {
        Some(before) => {
            let since = span(chain, seals, seals.len() - 1);
            decided(network, Decided::of(&before.state, registry), before, &since, round)
        }
        None => (Decided::at_start(registry, &network.parameters), Vec::new()),
    };
    let (parameters, later_parameters) = decided.parameters();
    let registered = decided.registered();
    let registry = registered.as_slice();
    // What this seal decides counts from the next one on.
    let values = seals.last().map_or(network.parameters, |before| before.state.parameters);
    let full = full_seals(chain, seals, listed.map(|(round, _)| round));
    let since = |count: u32| match full.len() < count as usize {
        true => Round(0),
        false => full[full.len() - count as usize],
    };
    let mut heard = heard(network, chain, listed, since(values.voting_rounds));
    // Whoever was no member at a seal, or was forgotten by it, has to be heard again after it.
    heard.retain(|address, hn| {
        let mut later = seals.iter().filter(|seal| seal.state.round >= hn.last_round);
        later.all(|seal| seal.state.heard.iter().any(|entry| entry.address == *address))
    });
    let voters = voters(network, registry, chain, seals, &heard);
    let is_registered = |address: &Address| registry.iter().any(|entry| entry.address == *address);
    // The entry of who has left: in the newest registry that had one.
    let left = voters.iter().map(|voter| network.address_of(&voter.public_key));
    let left = left.filter(|address| !is_registered(address)).filter_map(|address| {
        let mut newest = seals.iter().rev().filter(|seal| !seal.state.voids.contains(&address));
        newest.find_map(|seal| seal.state.registry.iter().find(|it| it.address == address).copied())
    });
    let leaving: Vec<Registered> = left.collect();
    let is_member = |address: &Address| {
        is_registered(address) || leaving.iter().any(|entry| entry.address == *address)
    };
    let not_void = registry.iter().filter(|entry| !decided.voids.contains(&entry.address));
    let members = not_void.chain(&leaving).map(|entry| entry.address).collect();
    let figures = figures(network, chain, seals, &members);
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
        active_since: since(values.activity_rounds),
        full_seals: full,
        beacon: beacon(network, chain, seals),
        commitments: commitments(chain, round),
        statements: statements(chain, round),
        offences: offences(chain, round),
        penalties: penalties(network, chain, seals, round),
        voters,
        leaving,
        ballots,
        registry: decided.registry,
        writers: writers(chain),
        figures,
    }
}

/// Everybody who was heard in a round or later, by address.
fn heard(
    network: &Network,
    chain: &[&Judged],
    listed: Option<(Round, &[Voter])>,
    since: Round,
) -> BTreeMap<Address, Heard> {
    let founders = network.founders.iter().map(|founder| founder.public_key);
    let mut last: BTreeMap<PublicKey, Round> = match listed {
        None => founders.map(|key| (key, start(network))).collect(),
        Some((round, voters)) => voters.iter().map(|voter| (voter.public_key, round)).collect(),
    };
    for block in chain.iter().filter(|block| listed.is_none_or(|(round, _)| block.round > round)) {
        last.insert(block.forger, block.round);
        last.extend(block.senders.iter().map(|sender| (*sender, block.round)));
    }
    last.retain(|_, round| *round >= since);
    let with_address = |(public_key, last_round)| {
        let address = network.address_of(&public_key);
        (address, Heard { address, public_key, last_round })
    };
    last.into_iter().map(with_address).collect()
}

/// Whether somebody forged one of these blocks, or has a message in one.
fn is_in(blocks: &[&Judged], key: &PublicKey) -> bool {
    blocks.iter().any(|block| block.forger == *key || block.senders.contains(key))
}

/// Of each full seal, and of this one, the round of its first block; only of blocks after a round.
fn full_seals(chain: &[&Judged], seals: &[&Sealed], after: Option<Round>) -> Vec<Round> {
    let mut full = Vec::new();
    for (at, before) in seals.iter().enumerate() {
        let mut blocks = span(chain, seals, at);
        blocks.retain(|block| after.is_none_or(|round| block.round > round));
        let voters = &before.state.voters;
        let all: u32 = voters.iter().map(|voter| u32::from(voter.weight)).sum();
        let there = voters.iter().filter(|voter| is_in(&blocks, &voter.public_key));
        let there: u32 = there.map(|voter| u32::from(voter.weight)).sum();
        if there * 3 > all * 2 && blocks.iter().any(|block| block.is_beat) {
            full.push(blocks[0].round);
        }
        // What a seal has forgotten does not come back when `voting_rounds` grows.
        let known = before.state.parameters.voting_rounds as usize;
        full.drain(..full.len().saturating_sub(known));
    }
    full
}

/// Who is registered and was heard, if all but any one of those heard since the last seal are two thirds of them.
fn voters(
    network: &Network,
    registry: &[Registered],
    chain: &[&Judged],
    seals: &[&Sealed],
    heard: &BTreeMap<Address, Heard>,
) -> Vec<Voter> {
    let known = registry.iter().filter_map(|entry| {
        let public_key = heard.get(&entry.address)?.public_key;
        Some(Voter { public_key, weight: entry.weight })
    });
    let next: Vec<Voter> = known.collect();
    let Some(before) = seals.last() else { return next };
    let blocks = span(chain, seals, seals.len() - 1);
    let all: u32 = next.iter().map(|voter| u32::from(voter.weight)).sum();
    let there: Vec<&Voter> = next.iter().filter(|it| is_in(&blocks, &it.public_key)).collect();
    let without = |lost: &&Voter| -> u32 {
        let left = there.iter().filter(|voter| voter.public_key != lost.public_key);
        left.map(|voter| u32::from(voter.weight)).sum()
    };
    let is_safe = !there.is_empty() && there.iter().all(|lost| without(lost) * 3 > all * 2);
    if is_safe {
        return next;
    }
    // Whom the members have dropped goes, if those who stay are there. On a ledger nobody is dropped like that.
    let old = &before.state.voters;
    let may_stay = |voter: &&Voter| {
        let address = network.address_of(&voter.public_key);
        registry.iter().any(|entry| entry.address == address)
    };
    let stay: Vec<Voter> = old.iter().filter(may_stay).copied().collect();
    let sum = |voters: &mut dyn Iterator<Item = &Voter>| -> u32 {
        voters.map(|voter| u32::from(voter.weight)).sum()
    };
    let here = sum(&mut stay.iter().filter(|voter| is_in(&blocks, &voter.public_key)));
    let go_on = network.source == Source::Members && here * 3 > 2 * sum(&mut stay.iter());
    if go_on { stay } else { old.clone() }
}

/// Of the seal before and the reveals since.
fn beacon(network: &Network, chain: &[&Judged], seals: &[&Sealed]) -> Hash {
    let Some(before) = seals.last() else { return hash("beacon", &[&network.id().0]) };
    let since =
        chain.iter().filter(|block| block.is_beat && block.point.height > before.checkpoint.height);
    if since.clone().next().is_none() {
        return before.state.beacon;
    }
    let mut bytes = before.state.beacon.0.to_vec();
    since.filter_map(|block| block.reveal).for_each(|secret| bytes.extend(secret.0));
    hash("beacon", &[&bytes])
}

/// Those for the rounds after this one. Of two for one round the later counts.
fn commitments(chain: &[&Judged], round: Round) -> Vec<Commitment> {
    let all = chain.iter().flat_map(|block| &block.commitments).filter(|(due, ..)| *due > round);
    let last: BTreeMap<_, _> =
        all.map(|(due, key, commitment)| ((*due, *key), *commitment)).collect();
    last.into_iter()
        .map(|((round, public_key), commitment)| Commitment { round, public_key, commitment })
        .collect()
}

/// What was said for this round.
fn statements(chain: &[&Judged], round: Round) -> Vec<Statement> {
    let all = chain.iter().flat_map(|block| &block.keys);
    let of_round: BTreeSet<Statement> = all
        .filter_map(|key| match key {
            TxKey::Statement(statement) => (statement.round == round).then_some(*statement),
            TxKey::Offence(_) | TxKey::Record { .. } => None,
        })
        .collect();
    of_round.into_iter().collect()
}

/// What blocks have proven.
fn proven(block: &Judged) -> impl Iterator<Item = &Offence> {
    block.keys.iter().filter_map(|key| match key {
        TxKey::Offence(offence) => Some(offence),
        TxKey::Statement(_) | TxKey::Record { .. } => None,
    })
}

/// What the next block might prove again.
fn offences(chain: &[&Judged], round: Round) -> Vec<Offence> {
    let named = chain.last().map_or(0, |block| block.seal.index);
    let all: BTreeSet<Offence> = chain.iter().flat_map(|block| proven(block)).copied().collect();
    let again = |offence: &Offence| match offence.kind {
        OffenceKind::Blocks { round: of } => round.0 < of.0 + SPAN,
        OffenceKind::Votes { index } => named < index + SPAN,
    };
    all.into_iter().filter(again).collect()
}

/// Counted from the round of the seal that took the evidence in; the last one wins.
fn penalties(
    network: &Network,
    chain: &[&Judged],
    seals: &[&Sealed],
    round: Round,
) -> Vec<Penalty> {
    let mut last: BTreeMap<Address, Round> = BTreeMap::new();
    for block in chain {
        let taken_in = seals.iter().find(|seal| seal.checkpoint.height >= block.point.height);
        let of = taken_in.map_or(round, |seal| seal.checkpoint.round);
        for offence in proven(block) {
            let before = seals.iter().rfind(|seal| seal.checkpoint.height < block.point.height);
            let beat_rounds = before.map_or(1, |seal| beat_rounds(network, &seal.state));
            last.insert(network.address_of(&offence.offender), Round(of.0 + SPAN * beat_rounds));
        }
    }
    last.retain(|_, last_round| *last_round > round);
    last.into_iter().map(|(address, last_round)| Penalty { address, last_round }).collect()
}

/// The checkpoint of a state after a block.
pub(super) fn checkpoint_of(state: &SealedState, index: u64, point: Point) -> Checkpoint {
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
