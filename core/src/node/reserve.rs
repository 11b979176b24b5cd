//! Keeps the last free space on the disk for ballots and seals (`docs/protocol/20-programs.md`).
//!
//! A node with a full disk signs nothing. So a member that filled the others' disks could not even be voted out. Once the reserve
//! is in use, a node therefore refuses new records of the member that has stored most, and all new records once half of it is used.
//!
//! It is not enough to leave these records out of our own blocks, since the writer forges too. And it would stop all seals if we
//! only voted against such blocks, because the best chain would still go through them. So a refusal has two stages:
//!
//! 1. We forge none of these records, and tell the connected members so.
//! 2. If the other voters cannot seal without those who refuse, the records could not become final anyway. Then every node that
//!    knows this stops forging them, whatever its own disk says. A slot later it also stops following blocks that have them, and so
//!    prepares none (`blocks/chain/declined.rs`). The slot lets honest blocks through that were already on their way.
//!
//! So a minority that is short of space delays no seal, and protects only its own blocks.

use std::collections::{BTreeMap, BTreeSet};

use super::Node;
use crate::contract::event::PeerId;
use crate::contract::event::step::DiskReserve;
use crate::contract::event_context::EventContext;
use crate::monitor::health::{Health, Reason, Verdict};
use crate::records::stored_bytes::StoredBytes;
use crate::rules::quorum::is_two_thirds;
use crate::types::clock::Monotonic;
use crate::types::extension::Extension;
use crate::types::extension::relay::MESH_MAX;
use crate::types::extension::reserve::Refused;
use crate::types::key::PublicKey;
use crate::types::name::title;

/// What this node and its peers refuse.
#[derive(Default)]
pub(super) struct Reserve {
    level: DiskReserve,
    /// Exists only while the reserve is in use.
    stored: Option<StoredBytes>,
    /// What each connected member has told us, and what we have told it. `Refused::Nobody` has no entry.
    heard: BTreeMap<PeerId, Refused>,
    told: BTreeMap<PeerId, Refused>,
    /// The refusals against which no seal can be made, each with the time since when.
    binding: BTreeMap<Refused, Monotonic>,
}

impl Reserve {
    pub(super) fn set_level(&mut self, level: DiskReserve) {
        self.level = level;
    }

    /// What this node refuses because of its own disk.
    fn own(&self) -> Refused {
        let largest = self.stored.as_ref().and_then(StoredBytes::largest_writer);
        match self.level {
            DiskReserve::Untouched => Refused::Nobody,
            DiskReserve::InUse => largest.map_or(Refused::Nobody, Refused::Member),
            DiskReserve::HalfUsed => Refused::Everybody,
        }
    }
}

impl Node {
    /// Adds a reason if this node refuses records, for its own disk or for those of others.
    pub fn explain_reserve(&self, verdict: &mut Verdict) {
        let (own, binding) = (self.reserve.own(), &self.reserve.binding);
        let is_stopped = binding.contains_key(&Refused::Everybody);
        let health = if is_stopped { Health::Degraded } else { Health::Healthy };
        let mut add = |code: &str, text: String| {
            let at = verdict.reasons.partition_point(|it| it.health >= health);
            verdict.reasons.insert(at, Reason { code: code.to_owned(), health, text });
            verdict.health = verdict.health.max(health);
        };
        if self.reserve.level != DiskReserve::Untouched {
            let effect = match own {
                Refused::Nobody => "this node will refuse new records".to_owned(),
                _ if binding.contains_key(&own) => {
                    format!("this node refuses {}", self.describe_refused(own))
                }
                _ => format!(
                    "this node forges no {}, but still has to store those that the others seal",
                    self.describe_refused(own).trim_start_matches("all ")
                ),
            };
            let text = format!(
                "the disk is down to its reserve, so {effect}; make room, or move the database to a larger disk. Ballots and \
                 seals go on, so `hypernode members drop` works"
            );
            add("disk_reserve", text);
        }
        // `Everybody` sorts last, and includes the others.
        if let Some(refused) = binding.keys().next_back().filter(|it| **it != own) {
            let voters = self.refusals().into_iter().filter(|(_, it)| *it != Refused::Nobody);
            let names: Vec<String> = voters.map(|(key, _)| self.title_of_key(&key)).collect();
            let text = format!(
                "the members refuse {}, because disk space is short at {}; ask there for more room",
                self.describe_refused(*refused),
                names.join(", ")
            );
            add("records_refused", text);
        }
    }

    /// Whether the records of this node wait because disk space is short, here or at other members.
    pub fn are_own_records_refused(&self) -> bool {
        self.reserve.binding.keys().any(|it| it.covers(&self.key.public()))
    }

    /// A peer says whose records it refuses.
    pub(super) fn receive_refused(&mut self, from: PeerId, refused: Refused) {
        match refused {
            Refused::Nobody => self.reserve.heard.remove(&from),
            _ => self.reserve.heard.insert(from, refused),
        };
    }

    pub(super) fn has_writers_to_count(&self) -> bool {
        self.reserve.stored.as_ref().is_some_and(|it| it.has_work(self.sealed_height()))
    }

    /// Tells the peers, the mempool and the chain what is refused now.
    pub(super) fn settle_reserve(&mut self, ctx: &mut EventContext) {
        let (height, reserve) = (self.sealed_height(), &mut self.reserve);
        if reserve.level == DiskReserve::Untouched {
            reserve.stored = None;
        } else {
            let stored = reserve.stored.get_or_insert_with(|| StoredBytes::new(height));
            stored.step(&ctx.db, &self.record_index, height);
        }
        reserve.heard.retain(|peer, _| self.peers.get(*peer).is_some());
        reserve.told.retain(|peer, _| self.peers.get(*peer).is_some());
        let (own, now) = (reserve.own(), ctx.now.mono);
        self.tell_refused(ctx, own);
        let since = |it: Refused| (it, self.reserve.binding.get(&it).copied().unwrap_or(now));
        self.reserve.binding = self.binding_refusals(own).into_iter().map(since).collect();
        let binding = &self.reserve.binding;
        let unforged = binding.keys().copied().chain([own]).filter(|it| *it != Refused::Nobody);
        self.mempool.refuse(unforged.collect());
        // Without the late views of rules 2, voters on different chains would never seal again.
        let has_waited = |since: &Monotonic| {
            self.chain.has_rules_2() && now.since(*since) >= self.network.clock.slot_ms
        };
        let declined = binding.iter().filter(|(_, since)| has_waited(since)).map(|(it, _)| *it);
        self.chain.decline(declined.collect(), &ctx.db);
    }

    fn tell_refused(&mut self, ctx: &mut EventContext, own: Refused) {
        let told = &mut self.reserve.told;
        if own == Refused::Nobody && told.is_empty() {
            return;
        }
        let members = self.peers.ready().filter(|it| it.masternode && it.knows_extensions());
        let untold = |peer: &PeerId| told.get(peer).copied().unwrap_or_default() != own;
        let peers: Vec<PeerId> = members.map(|it| it.id).filter(untold).collect();
        told.extend(peers.iter().map(|peer| (*peer, own)));
        told.retain(|_, it| *it != Refused::Nobody);
        ctx.out.send_extension(peers, Extension::Reserve(own));
    }

    /// What we and each connected voter refuse.
    fn refusals(&self) -> BTreeMap<PublicKey, Refused> {
        let heard = |peer| self.reserve.heard.get(peer).copied().unwrap_or_default();
        let peers = self.peers.ready().filter_map(|peer| Some((peer.key?, heard(&peer.id))));
        let all = peers.chain([(self.key.public(), self.reserve.own())]);
        all.filter(|(key, _)| self.certificates.electorate().position(key).is_some()).collect()
    }

    /// The refusals that leave too few voters for a seal.
    fn binding_refusals(&self, own: Refused) -> BTreeSet<Refused> {
        if own == Refused::Nobody && self.reserve.heard.is_empty() {
            return BTreeSet::new();
        }
        let (voters, refusals) = (self.certificates.electorate(), self.refusals());
        let weight = |key: &PublicKey| voters.position(key).map_or(0, |at| voters.weight(at));
        // In a large network we are connected with only some voters, who stand for all.
        let total = match voters.voters().len() <= MESH_MAX {
            true => voters.total(),
            false => refusals.keys().map(weight).sum(),
        };
        let is_binding = |refused: &Refused| {
            let willing =
                refusals.iter().filter(|(_, it)| ![*refused, Refused::Everybody].contains(it));
            !is_two_thirds(willing.map(|(key, _)| weight(key)).sum(), total)
        };
        refusals.values().copied().filter(|it| *it != Refused::Nobody).filter(is_binding).collect()
    }

    fn describe_refused(&self, refused: Refused) -> String {
        match refused {
            Refused::Member(key) => {
                format!("new records of {}, who has stored most", self.title_of_key(&key))
            }
            Refused::Nobody | Refused::Everybody => "all new records".to_owned(),
        }
    }

    fn title_of_key(&self, key: &PublicKey) -> String {
        let (address, name) = self.names().of(key);
        title(name, &address)
    }
}
