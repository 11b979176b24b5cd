//! Checks that a registered board which ran and was connected has its shares while the chain grew.
//!
//! The world notes from time to time which hosts have no trouble. If such a host forged a block of
//! the sealed chain late in a round, then the round's blocks must show a block or a message of
//! every other host without trouble.

use std::collections::BTreeMap;
use std::ops::Range;

use hypernode_core::types::hash::Hash;

use crate::oracle::CheckedBlock;
use crate::world::World;

/// How long a node may need to connect and catch up after a trouble.
const RECOVERY_MS: u64 = 75_000;
/// A heartbeat may miss the blocks of a round's first slots.
const FIRST_CERTAIN_SLOT: u32 = 2;

/// A time in which a host had no trouble.
struct Stretch {
    time: Range<u64>,
    incarnation: u32,
    /// The restarts that the host followed.
    restarts: Vec<Hash>,
}

/// When each host had no trouble.
#[derive(Default)]
pub(crate) struct Attendance {
    stretches: BTreeMap<usize, Vec<Stretch>>,
    taken_at: u64,
}

impl Attendance {
    /// Notes who has had no trouble since the last call.
    pub(crate) fn take(&mut self, world: &World) {
        let time = self.taken_at..world.now;
        self.taken_at = world.now;
        for index in world.honest_hosts().filter(|host| is_well(world, *host, time.start)) {
            let incarnation = world.hosts[index].incarnation;
            let restarts = restarts_of(world, index);
            let stretches = self.stretches.entry(index).or_default();
            if let Some(last) = stretches.last_mut()
                && last.time.end == time.start
                && last.incarnation == incarnation
                && last.restarts == restarts
            {
                last.time.end = time.end;
            } else {
                stretches.push(Stretch { time: time.end..time.end, incarnation, restarts });
            }
        }
    }

    /// Whether a host has had no trouble in all this time, and has followed the same restarts.
    pub(crate) fn has_been_well(&self, host: usize, time: Range<u64>) -> bool {
        let last = self.stretches.get(&host).and_then(|stretches| stretches.last());
        last.is_some_and(|stretch| stretch.time.start <= time.start && time.end <= stretch.time.end)
    }

    /// Checks the sealed chain, and returns how many rounds were owed to all hosts together.
    pub(crate) fn check_shares(&self, world: &mut World) -> u64 {
        let oracle = &world.checks.oracle;
        let Some(newest) = world.newest_honest_seal() else { return 0 };
        let chain = oracle.chain(&newest.checkpoint.block);
        let seals = oracle.round_seals(&newest.checkpoint.id());

        let mut owed = 0;
        let mut lost = Vec::new();
        for blocks in chain.chunk_by(|a, b| a.round == b.round) {
            let round = blocks[0].round;
            let anchor = oracle.seal_by_id(&oracle.anchor(&blocks[0].point.hash, round).checkpoint);
            // Blocks take the messages of the anchor's members, and the newest seal says who earns.
            let counting =
                [anchor, seals.iter().copied().rfind(|seal| seal.checkpoint.round < round)];
            for host in 0..world.participants.nodes {
                let key = world.hosts[host].public_key();
                let address = world.participants.address(host);
                let is_registered = counting
                    .iter()
                    .all(|seal| seal.is_some_and(|seal| seal.state.registered(&address).is_some()));
                if is_registered && blocks.iter().any(|block| self.could_reach(world, host, block))
                {
                    owed += 1;
                    let is_heard = blocks
                        .iter()
                        .any(|block| block.forger == key || block.senders.contains(&key));
                    if !is_heard {
                        lost.push((host, round));
                    }
                }
            }
        }

        for (host, round) in lost.into_iter().take(3) {
            world.checks.blame(
                world.now,
                host,
                format!("ran in round {round}, and has no shares for it"),
            );
        }
        owed
    }

    /// Whether a host and the forger of a block were well from before its round until the block.
    fn could_reach(&self, world: &World, host: usize, block: &CheckedBlock) -> bool {
        let start = world.round_start_time(block.round.0);
        let Some(&forged_at) = world.checks.forged.get(&block.point.hash) else { return false };
        if forged_at <= start || block.slot.0 < FIRST_CERTAIN_SLOT {
            return false;
        }
        let Some(forger) = world.participants.host_of(&block.forger) else { return false };
        let forger_restarts = self.restarts_while_well(forger, start..forged_at);
        forger_restarts.is_some()
            && forger_restarts == self.restarts_while_well(host, start..forged_at)
    }

    /// The restarts that a host followed, if it was well in all this time and had recovered before.
    fn restarts_while_well(&self, host: usize, time: Range<u64>) -> Option<&[Hash]> {
        let stretch = self.stretches.get(&host)?.iter().find(|stretch| {
            stretch.time.start + RECOVERY_MS <= time.start && time.end <= stretch.time.end
        })?;
        Some(&stretch.restarts)
    }
}

/// Whether a host runs, has a member as its peer, and has met no fault since a time.
fn is_well(world: &World, index: usize, since: u64) -> bool {
    let host = &world.hosts[index];
    let link = &world.net.impairments[index];
    let is_connected = host.node().is_some_and(|node| {
        let mut peers =
            node.connected_members().map(|(peer, _)| &world.hosts[world.net.remote_host(peer)]);
        node.halted().is_none() && peers.any(|peer| peer.honest && peer.node().is_some())
    });
    let is_impaired = link.loss_per_mille + link.delay_ms + link.rate > 0;
    let is_cut = (0..world.hosts.len()).any(|other| world.net.is_partitioned(index, other));
    let has_clock = !host.clock.is_wall_clock_wrong()
        && host.clock_jump_seen_at.is_none_or(|at| at < since)
        && world.silence_excused_until(index, since).is_none();
    // A host that has voted for a later seal than the open one rightly sends no heartbeats.
    let open = world.checks.seals.next_seal_index(index);
    let has_voted_ahead = host.disk.signed.vote.is_some_and(|vote| vote.index > open);
    !has_voted_ahead && is_connected && !is_impaired && !is_cut && has_clock && !host.disk.full
}

fn restarts_of(world: &World, host: usize) -> Vec<Hash> {
    let listed = world.hosts[host].node().into_iter().flat_map(|node| &node.network().checkpoints);
    listed.map(|listed| listed.checkpoint.id()).collect()
}
