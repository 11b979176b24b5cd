//! What the keepers of the restart keys do: they follow the manual, and the advice of their nodes
//! (`docs/operate/restart.md`, `docs/operate/trust.md`).
//!
//! They talk to each other, so they never send two lists with one number. They take their time, and
//! now and then a keeper's node loses its power just when it should pass a restart on.

use hypernode_core::internal::trust::{Objection, SignedList, TrustList, list_number};
use hypernode_core::node::RestartRefusal;
use hypernode_core::types::extension::restart::Restart;
use hypernode_core::types::hash::Hash;
use hypernode_core::types::network::Network;
use hypernode_core::types::rng::Rng;

use super::commands::{
    hosts_sealed_against, running_hosts, send_list, send_restart, sign_list, sign_restart,
};
use super::{Counts, ROUND_MS};
use crate::honest_network::adopted_seal_index;
use crate::world::World;

const KEEPERS: usize = 3;
/// The reasons with which a node says that seals have stopped.
const STANDSTILLS: [&str; 3] = ["no_blocks", "no_seal", "votes_missing"];
/// If seals stay away for this many rounds although enough voters seem to run, the keepers force.
const FORCE_AFTER_ROUNDS: u64 = 10;

pub(super) struct Keepers {
    /// Until when nobody looks.
    away_until: u64,
    /// A restart with one signature, on its way to the second keeper.
    half_signed: Option<Restart>,
    /// The last restart that was sent, and the number of the list under which it was signed.
    sent: Option<(Restart, u32)>,
    /// All lists that were sent, oldest first.
    lists: Vec<SignedList>,
    wanted_reader: Option<usize>,
    /// The keepers' nodes that have lost their power, each with the time at which it comes back.
    power_cuts: Vec<(usize, u64)>,
    rng: Rng,
}

impl Keepers {
    pub(super) fn new(rng: Rng) -> Keepers {
        let (half_signed, sent, lists, wanted_reader, power_cuts) = Default::default();
        Keepers { away_until: 0, half_signed, sent, lists, wanted_reader, power_cuts, rng }
    }

    /// Lets the keepers replace the first reader by this host.
    pub(super) fn want_reader(&mut self, host: usize) {
        self.wanted_reader = Some(host);
    }

    /// Whether a node of theirs is still off.
    pub(super) fn is_busy(&self) -> bool {
        !self.power_cuts.is_empty()
    }

    /// Lets one keeper look at its node, and run at most one command.
    pub(super) fn act(&mut self, world: &mut World, counts: &mut Counts) {
        let now = world.now;
        self.power_cuts
            .iter()
            .filter(|(_, at)| *at <= now)
            .for_each(|(host, _)| world.plug_in(*host));
        self.power_cuts.retain(|(_, at)| *at > now);
        let nodes = Vec::from_iter(running_hosts(world).take(KEEPERS));
        if now < self.away_until || nodes.is_empty() {
            return;
        }
        self.away_until = now + self.rng.below(ROUND_MS / 2);
        let host = nodes[self.rng.index(nodes.len())];
        let done = if let Some(list) = self.lists.get(list_number(network_of(world, host)) as usize)
        {
            send_list(world, host, list, false).ok().map(|()| "lists_repeated")
        } else if reason_text(world, host, &["trust_divided"]).is_some() {
            self.reunite(world, host)
        } else if self.has_lost_restart(world, &nodes) {
            self.send_next_list(world, host, false, |_| {}).then_some("restarts_voided")
        } else if let Some(reader) = self.wanted_reader.take() {
            let reader = world.participants.reader(reader);
            self.send_next_list(world, host, false, |list| list.readers[0] = reader)
                .then_some("reader_lists")
        } else {
            self.restart_if_stalled(world, host, &nodes)
        };
        done.into_iter().for_each(|name| *counts.entry(name).or_default() += 1);
    }

    /// Returns whether the node has sent the list.
    fn send_next_list(
        &mut self,
        world: &mut World,
        host: usize,
        may_halt: bool,
        change: impl FnOnce(&mut TrustList),
    ) -> bool {
        let signed = sign_list(world, host, change);
        let is_next = signed.list.number as usize == self.lists.len() + 1;
        let is_sent = is_next && send_list(world, host, &signed, may_halt).is_ok();
        if is_sent {
            self.lists.push(signed);
            self.half_signed = None;
        }
        is_sent
    }

    /// Looks for a node whose status names a restart, and takes its advice.
    fn reunite(&mut self, world: &mut World, own: usize) -> Option<&'static str> {
        let says = |host: usize| Some((host, reason_text(world, host, &["trust_divided"])?));
        let texts = Vec::from_iter(running_hosts(world).filter_map(says));
        let id_after = |words: &str| {
            texts.iter().find_map(|(host, text)| {
                Some((*host, text.split_once(words)?.1.get(..64)?.parse::<Hash>().ok()?))
            })
        };
        let name = |id: Hash| move |list: &mut TrustList| list.restarts.extend([id]);
        if let Some((host, id)) = id_after("network trust --restart ") {
            return self.send_next_list(world, host, false, name(id)).then_some("restarts_named");
        }
        // The flag is advised after a look from another place, or if all nodes follow the restart.
        let is_unopposed = |id: &Hash| {
            let restart = world.checks.oracle.seal_by_id(id);
            restart.is_some_and(|it| hosts_sealed_against(world, &it.checkpoint) == 0)
        };
        let followers = texts.iter().filter(|(_, text)| text.starts_with("this node follows"));
        let is_sent = match id_after("Its id is ").filter(|(_, id)| is_unopposed(id)) {
            Some((host, id)) => self.send_next_list(world, host, true, name(id)),
            None if followers.count() == running_hosts(world).count() => {
                self.send_next_list(world, own, true, |_| {})
            }
            None => false,
        };
        is_sent.then_some("restarts_named_by_flag")
    }

    /// Whether a restart has all its signatures and is not void, and no node of the keepers follows it.
    fn has_lost_restart(&self, world: &World, nodes: &[usize]) -> bool {
        self.sent.as_ref().is_some_and(|(restart, number)| {
            let follows =
                |host: &usize| network_of(world, *host).checkpoints.contains(&restart.to_listed());
            *number as usize == self.lists.len() && !nodes.iter().any(follows)
        })
    }

    /// Signs a restart, as the first keeper or as the second, who also sends it.
    fn restart_if_stalled(
        &mut self,
        world: &mut World,
        host: usize,
        nodes: &[usize],
    ) -> Option<&'static str> {
        let half_signed = self.half_signed.take();
        reason_text(world, host, &STANDSTILLS)?;
        let is_ahead =
            |other: &usize| adopted_seal_index(world, *other) > adopted_seal_index(world, host);
        if nodes.iter().any(is_ahead) {
            return None;
        }
        let (given, keeper) = (half_signed.as_ref(), 1 + usize::from(half_signed.is_some()));
        let is_sealing_elsewhere = running_hosts(world).any(|it| is_ahead(&it));
        let stalled_rounds = world.round()?.0.saturating_sub(world.newest_sealed_round().0);
        let signed = match sign_restart(world, (host, keeper), given, false) {
            Err(Objection::Refused(refusal)) if !is_sealing_elsewhere => match refusal {
                RestartRefusal::MayBeCutOff => sign_restart(world, (host, keeper), given, true),
                RestartRefusal::VotersPresent if stalled_rounds > FORCE_AFTER_ROUNDS => {
                    sign_restart(world, (host, keeper), given, true)
                }
                _ => return None,
            },
            other => other,
        };
        let restart = signed.ok()?;
        if half_signed.is_none() {
            self.half_signed = Some(restart);
            return None;
        }
        send_restart(world, host, &restart);
        self.sent = Some((restart, self.lists.len().try_into().ok()?));
        self.away_until = world.now + ROUND_MS / 2 + self.rng.below(2 * ROUND_MS);
        if self.rng.one_in(3) && world.hosts[host].disk.flush().is_ok() {
            world.unplug(host);
            self.power_cuts.push((host, world.now + self.rng.below(12 * ROUND_MS)));
        }
        Some("restarts")
    }
}

fn network_of(world: &World, host: usize) -> &Network {
    world.hosts[host].node().expect("the keepers use running nodes").network()
}

/// The text of the first reason with one of these codes in the status of a host.
fn reason_text(world: &World, host: usize, codes: &[&str]) -> Option<String> {
    let reasons = world.verdict(host)?.reasons;
    reasons.into_iter().find(|it| codes.contains(&&*it.code)).map(|it| it.text)
}
