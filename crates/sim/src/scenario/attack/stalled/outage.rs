//! Sealing must resume after a long outage, in which each honest member has forged alone. Two of
//! the seven members are hostile: they never vote, announce a new heavy chain in each slot, and
//! deliver none of its bodies. So a seal needs all five honest members, each on a fork of its own.

use hypernode_core::types::hash::hash;

use super::*;
use crate::honest_network::{all_sealed_round, honest_network, small_spec};
use crate::participants::NetworkSpec;

const NODES: usize = 7;
const HOSTILE_NODES: usize = 2;
/// The round in which the outage begins.
const OUTAGE_START_ROUND: u64 = 6;
const OUTAGE_END_ROUND: u64 = 46;
const RESUME_ROUNDS_MAX: u64 = 12;

/// Announces each new private chain, and withholds its bodies.
struct Flooder {
    server: ChainServer,
    announced_tip: Option<BlockHash>,
}

impl Script for Flooder {
    fn hides(&mut self, from: PeerId, message: &PeerMessage, context: &ScriptContext) -> bool {
        self.server.hides(from, message, context)
    }

    fn tamper(&mut self, outputs: &mut Vec<Output>, context: &ScriptContext) {
        let newest = self.server.chain.borrow().last().map(SignedHeader::hash);
        if self.announced_tip != newest {
            self.announced_tip = newest;
            self.server.tip_announced_to.clear();
        }
        self.server.tamper(outputs, context);
        drop_sends(outputs, |message| matches!(message, PeerMessage::Bodies { .. }));
    }
}

/// Returns `below`, followed by the headers of `forged` signed again with other message roots.
fn chain_with_other_roots(
    world: &World,
    below: &[SignedHeader],
    forged: &[SignedHeader],
) -> Vec<SignedHeader> {
    let Participants { network, verifier, keys, .. } = &*world.participants;
    let mut chain = below.to_vec();
    for header in forged.iter().map(|signed| signed.header.clone()) {
        let key = keys.iter().find(|key| key.public() == header.forger).unwrap();
        let previous = chain.last().unwrap().hash();
        let messages_root = hash("nothing", &[&world.now.to_be_bytes()]);
        chain.push(Header { previous, messages_root, ..header }.sign(key, network, verifier));
    }
    chain
}

/// The rounds after the outage until all honest members have sealed its last round.
fn rounds_to_resume(seed: &str, kind: NetworkKind) -> Option<u64> {
    let spec = NetworkSpec { kind, slots: 5, slot_seconds: 10, ..small_spec(NODES) };
    let mut world = honest_network(seed, &spec);
    world.run_until(world.round_start_time(OUTAGE_START_ROUND));
    let root = world.checks.tips[0];
    let shown = PublishedChain::default();
    let disk = &world.hosts[0].disk;
    let below: Vec<_> = world
        .checks
        .oracle
        .chain(&root.hash)
        .iter()
        .map(|block| tables::header(disk, &block.point).unwrap().header)
        .collect();
    for host in 0..HOSTILE_NODES {
        let vote_withholder = VoteWithholder { from: world.now, until: u64::MAX };
        let server = ChainServer {
            vote_withholder,
            chain: shown.clone(),
            tip_announced_to: BTreeSet::new(),
        };
        world.make_attacker(host, Box::new(Flooder { server, announced_tip: None }));
    }
    let alone: Vec<usize> = (0..NODES).collect();
    world.partition(&alone, true);
    world.run_until(world.round_start_time(OUTAGE_END_ROUND));
    let tips: BTreeSet<_> =
        (HOSTILE_NODES..NODES).map(|host| world.checks.tips[host].hash).collect();
    assert_eq!(tips.len(), NODES - HOSTILE_NODES, "each has a fork of its own");
    world.heal_partition(&alone);
    let keys = world.participants.keys[..HOSTILE_NODES].to_vec();
    let forged = forge_private_chain(&mut world, &keys, root, OUTAGE_START_ROUND..OUTAGE_END_ROUND);
    let resumed = (0..6 * RESUME_ROUNDS_MAX).find(|_| {
        *shown.borrow_mut() = chain_with_other_roots(&world, &below, &forged);
        world.run_until(world.now + 10_000);
        all_sealed_round(&world, HOSTILE_NODES..NODES, OUTAGE_END_ROUND)
    });
    assert_eq!(world.checks.violations, []);
    resumed.map(|slots| slots / 6 + 1)
}

fn assert_resumes(kinds: [NetworkKind; 2]) {
    let rounds =
        [("1", kinds[0]), ("2", kinds[1])].map(|(seed, kind)| rounds_to_resume(seed, kind));
    println!("rounds until sealing has caught up: {rounds:?}");
    assert!(rounds.iter().all(Option::is_some));
}

#[test]
fn seals_resume_beside_hostile_jurors_under_rules_1() {
    assert_resumes([NetworkKind::Rules1; 2]);
}

/// This test also passes with `tests/mutants/no-special-cases-for-long-forks.patch`.
#[test]
fn seals_resume_beside_hostile_jurors_under_todays_rules() {
    assert_resumes(NetworkKind::BOTH);
}
