//! Finds the way out when nodes follow different restarts (`docs/maintainer/restart.md`).
//!
//! A restart can come late, when the old voters have sealed on. Two can be sent for one seal, and a
//! trust list can void one that some nodes follow. Each time there are two chains, and no node can
//! tell which one the keepers want. So the keepers choose, by the node beside which they run their
//! command:
//!
//! 1. If that node is [divided](Division) from others, they sign a list that names exactly the
//!    restarts on its chain. That voids all others, and ends each halt over them.
//! 2. If seals still do not come, they sign a restart on that chain (`node/restart.rs`).
//! 3. A node on another chain sees the winners seal, and offers its owner to fetch the chain again.
//!
//! A list and a restart are never drafted together. If the keepers abandoned that pair, their next
//! list could revive it.
//!
//! No node gives up its chain by itself. Even nodes that waited for a certificate could all delete
//! the last good chain, one after the other.

use std::collections::{BTreeMap, BTreeSet};

use super::Node;
use crate::coin::restarts::KnownRestart;
use crate::contract::note::Ruling;
use crate::p2p::peers::Peer;
use crate::report::facts::Division;
use crate::types::checkpoint::Checkpoint;
use crate::types::clock::{Now, SealIndex};
use crate::types::hash::Hash;
use crate::types::key::PublicKey;
use crate::types::message::restart::VoidedRestart;
use crate::types::message::trust::TrustSummary;
use crate::types::network::trust_list::{ListRefusal, RestartRisk, SignedList, TrustList};

/// What a keeper has agreed to.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Consent {
    /// `network restart`: the chain of the keeper's node is to win.
    pub is_reunion: bool,
    /// `network restart --force`: the seals of other chains may be undone.
    pub may_undo_seals: bool,
    /// `--may-halt`: the restarts that a list names are wanted, whoever has signed them.
    pub may_halt: bool,
    /// `--alone` or `--force`: the node has the newest list, although no member confirms that.
    pub may_be_alone: bool,
    /// `--without-rival-keys` or `--force`: the nodes that follow other keys may stay apart.
    pub may_leave_rival: bool,
}

impl Node {
    /// The next list of a node, without any change of keys or hosts.
    pub fn next_list(&self, now: Now) -> TrustList {
        let mut list = TrustList::after(self.network());
        if self.needs_list(now) {
            let adopted = self.trust.restarts().all().filter(|restart| restart.is_adopted);
            list.restarts = adopted.map(|restart| restart.checkpoint.id()).collect();
        }
        list
    }

    /// What a keeper's node checks before a list is signed or sent. Peers check only the signatures, or
    /// they could come to different results.
    pub fn check_list(
        &self,
        signed: &SignedList,
        consent: Consent,
        now: Now,
    ) -> Result<(), ListRefusal> {
        signed.check(self.network())?;
        if !consent.may_be_alone {
            self.check_members_confirm_our_list(consent, now)?;
        }
        self.check_trusted_keys(signed, consent)?;

        let named = &signed.list.restarts;
        let needed = self.next_list(now).restarts;
        if !consent.may_undo_seals
            && let Some(omitted) = needed.difference(named).next()
        {
            return Err(ListRefusal::OmitsRestart(*omitted));
        }
        if consent.may_halt {
            return Ok(());
        }

        let counting = self.counting_restarts();
        for id in named.difference(&counting) {
            if let Some(risk) = self.risk_of_naming(id, consent, now) {
                return Err(ListRefusal::AddsRestart(*id, risk));
            }
        }

        let takes_our_side = self.needs_list(now) && *named == needed && !consent.may_undo_seals;
        if takes_our_side && let Some(seals) = self.seals_to_undo(now) {
            return Err(ListRefusal::UndoesSeals(seals));
        }
        Ok(())
    }

    /// Whether the network has other members, and none of them is connected.
    pub fn is_alone(&self) -> bool {
        let own = self.address();
        let mut members = self.sealed_state().members();
        self.replica.member_peers().next().is_none() && members.any(|member| member.address != own)
    }

    /// Whether the network goes on without this node's chain, so that the node must fetch theirs.
    pub fn is_left_behind(&self, now: Now) -> bool {
        let restarts = self.trust.restarts();
        // While two restarts or two lists clash, nobody knows yet which side will win.
        if restarts.has_clash() || self.trust.has_rival_list() {
            return false;
        }

        let mut members = self.members_on_other_chains();
        if let Some(winner) = self.halting_restart()
            && winner.counts()
            && !winner.is_adopted
        {
            return members.any(|peer| self.goes_on_after(peer, &winner.checkpoint, now));
        }

        // Only a certificate shows that the old voters have sealed on. A higher seal alone may be one
        // of our own chain.
        let Some(voided) = restarts.first_followed_void() else { return false };
        let conflicts = self.replica.blocks.conflicts().list();
        let has_certificate = conflicts
            .iter()
            .any(|conflict| conflict.ruling == Ruling::Listed && conflict.held == voided.id());
        has_certificate
            && members.any(|peer| peer.void_restart.is_none() && seal_index(peer) >= voided.index)
    }

    /// The ids of the restarts that this node follows, although its trust list has voided them.
    pub fn voided_restarts(&self) -> Vec<Hash> {
        let followed =
            self.trust.restarts().all().filter(|restart| restart.is_adopted && restart.is_void());
        followed.map(|restart| restart.checkpoint.id()).collect()
    }

    /// The connected members that show another last seal than this node has, each with its index.
    pub fn last_seals_of_others(&self) -> BTreeMap<PublicKey, SealIndex> {
        let members = self.members_on_other_chains();
        members.filter_map(|peer| Some((peer.key?, seal_index(peer)))).collect()
    }

    /// How restarts keep this node apart from others, if they do.
    pub(super) fn division(&self, now: Now) -> Option<Division> {
        if self.is_left_behind(now) {
            Some(Division::LeftBehind)
        } else if self.halting_restart().is_some() {
            Some(Division::Halted)
        } else if self.trust.restarts().first_followed_void().is_some() {
            Some(Division::FollowsVoided)
        } else if self.restart_awaited_in_vain(now).is_some() {
            Some(Division::LacksRestartedChain)
        } else if self.voided_restarts_of_members().next().is_some() {
            Some(Division::OthersFollowVoided)
        } else {
            None
        }
    }

    /// Whether the keepers must send a list before a restart from this node could help.
    pub fn needs_list(&self, now: Now) -> bool {
        let is_own_chain_in_dispute =
            self.division(now).is_some_and(|division| division != Division::OthersFollowVoided);
        is_own_chain_in_dispute || self.trust.has_rival_list()
    }

    /// How many seals members would lose if our chain won. `None` unless they have more seals than
    /// we do, or are the side that goes on.
    pub(super) fn seals_to_undo(&self, now: Now) -> Option<u64> {
        let ours = self.replica.chain().seals().adopted().index;
        // Members that show this seal wait for its blocks, as we do.
        let awaited = self.restart_awaited_in_vain(now).map(Checkpoint::seal);
        let theirs = self
            .members_on_other_chains()
            .filter(|peer| peer.tip.map(|tip| tip.seal) != awaited)
            .map(seal_index)
            .max()?;
        if theirs <= ours && !self.is_left_behind(now) {
            return None;
        }

        // The chains part at a restart that is void, has halted us, or has had no seal after it.
        // Without one, they part at our end.
        let restarts = self.trust.restarts();
        let unconfirmed =
            restarts.all().filter(|restart| restart.is_adopted && restart.checkpoint.index == ours);
        let disputed = unconfirmed.chain(self.halting_restart()).map(|restart| &restart.checkpoint);
        let disputed = disputed.chain(restarts.first_followed_void());
        let shared = disputed.map(|checkpoint| checkpoint.index - 1).fold(ours, SealIndex::min);
        Some(theirs.since(shared))
    }

    /// Whether the voters of our own restart have sealed on without it, so that our chain cannot win.
    pub(super) fn is_restart_ignored(&self) -> bool {
        self.halting_restart().is_some_and(|restart| restart.is_adopted)
    }

    /// Checks that the connected members know no other trust list than ours. A list that is drafted
    /// from an outdated one would undo the changes that this node has missed.
    fn check_members_confirm_our_list(
        &self,
        consent: Consent,
        now: Now,
    ) -> Result<(), ListRefusal> {
        if self.is_alone() {
            return Err(ListRefusal::Alone);
        }

        // A node that has begun with the file of its list cannot verify a rival of that list.
        let ours = TrustSummary::of(self.network());
        let mut summaries = self.replica.member_peers().filter_map(|peer| peer.trust);
        let has_other = summaries.any(|other| other.number >= ours.number.max(1) && other != ours);
        let reunites = consent.is_reunion || self.needs_list(now);
        if has_other && reunites && !self.trust.has_rival_list() {
            return Err(ListRefusal::UnknownList);
        }
        Ok(())
    }

    /// Checks that a list which reunites the nodes brings no removed reader or key back.
    fn check_trusted_keys(&self, signed: &SignedList, consent: Consent) -> Result<(), ListRefusal> {
        // The nodes of the other side take each list that their keys have signed.
        let rival = self.rival_list();
        let reaches_rival =
            rival.is_some_and(|list| signed.missing_signatures(&list.restart_keys) == 0);
        let may_leave_rival = consent.may_leave_rival && !reaches_rival;
        if let Some(key) = self.rival_changes().find_removed(&signed.list, may_leave_rival) {
            return Err(ListRefusal::BringsBack(key));
        }

        // A file from another keeper may hold any list. One that has all its signatures is only
        // being repeated.
        if !consent.is_reunion || signed.is_signed_for(self.network()) {
            return Ok(());
        }
        let network = self.network();
        let changes = self.rival_changes();
        for reader in &signed.list.readers {
            if !network.readers().contains(reader) && !changes.added_readers.contains(reader) {
                return Err(ListRefusal::AddsKey(reader.key));
            }
        }
        for key in &signed.list.restart_keys {
            if !network.restart_keys().contains(key) && !changes.added_keys.contains(key) {
                return Err(ListRefusal::AddsKey(*key));
            }
        }
        Ok(())
    }

    /// The restart over which this node has halted. The halt may name an ordinary seal of that
    /// restart's chain, and may be older than the restart's arrival.
    fn halting_restart(&self) -> Option<&KnownRestart> {
        let named = self.halted()?.reason.disputed_checkpoint();
        let restarts = self.trust.restarts();
        let unadopted = restarts.all().filter(|restart| restart.counts() && !restart.is_adopted);
        restarts
            .get(&named.id())
            .or_else(|| unadopted.min_by_key(|restart| restart.checkpoint.index))
    }

    /// The restart that binds us to blocks which have not come for a round. The only node that had
    /// them may be gone.
    fn restart_awaited_in_vain(&self, now: Now) -> Option<&Checkpoint> {
        let awaited = self.replica.chain().seals().unadopted_listed_seal()?;
        let restart = self.trust.restarts().get(&awaited.id())?;
        let stalled_ms = now.mono.since(self.availability.progress().last_progress_at);
        let is_in_vain = !self.network().restart_keys().is_empty()
            && stalled_ms >= self.network().clock.round_ms()
            && self.replica.member_peers().next().is_some();
        is_in_vain.then_some(&restart.checkpoint)
    }

    /// The connected members whose newest seal is not the last that we have adopted. Comparing with
    /// our newest certificate would be wrong, since we also store the certificates that follow a
    /// restart of another chain.
    fn members_on_other_chains(&self) -> impl Iterator<Item = &Peer> {
        let ours = self.replica.chain().seals().adopted().seal();
        self.replica.member_peers().filter(move |peer| peer.tip.is_some_and(|tip| tip.seal != ours))
    }

    /// Whether a member shows a seal after a restart, and a block from after our halt. The latter
    /// tells the winners from nodes on a third chain, which have halted like us and forge nothing.
    fn goes_on_after(&self, peer: &Peer, restart: &Checkpoint, now: Now) -> bool {
        let (Some(tip), Some(halt)) = (peer.tip, self.halted()) else { return false };
        let forged_at = self.network().clock.start_of(tip.round, tip.slot);
        let was_clock_ahead = halt.at > now.wall;
        tip.seal.index > restart.index && (forged_at > halt.at || was_clock_ahead)
    }

    /// The ids of the restarts that hold under the list in force, also those that we lack.
    fn counting_restarts(&self) -> BTreeSet<Hash> {
        let restarts = self.trust.restarts();
        let mut ids = TrustList::after(self.network()).restarts;
        ids.retain(|id| restarts.get(id).is_none_or(|restart| !restart.is_void()));
        let counting = restarts.all().filter(|restart| restart.counts());
        ids.extend(counting.map(|restart| restart.checkpoint.id()));
        ids
    }

    /// The voided restarts that connected members follow.
    fn voided_restarts_of_members(&self) -> impl Iterator<Item = VoidedRestart> {
        self.replica.member_peers().filter_map(|peer| peer.void_restart.as_deref().copied())
    }

    /// What speaks against a list that makes a restart count again.
    fn risk_of_naming(&self, id: &Hash, consent: Consent, now: Now) -> Option<RestartRisk> {
        let known = self.trust.restarts().get(id);
        let voided = known.and_then(|restart| restart.to_voided()).or_else(|| {
            self.voided_restarts_of_members().find(|shown| shown.checkpoint.id() == *id)
        });
        let Some(voided) = voided else { return Some(RestartRisk::Unknown) };
        if !voided.is_by_present_keys {
            return Some(RestartRisk::ReplacedKeys);
        }

        if known.is_some_and(|restart| restart.is_adopted) {
            // A keeper who only replaces a reader must not revive this chain unawares.
            return (!consent.is_reunion).then_some(RestartRisk::Followed);
        }

        let has_own_seal = self.replica.chain().certified_index() >= voided.checkpoint.index;
        let would_halt = has_own_seal || !self.replica.have_seals_stalled(now);
        (would_halt && !consent.may_undo_seals).then_some(RestartRisk::SealedOn)
    }
}

/// The index of the newest seal that a peer shows.
fn seal_index(peer: &Peer) -> SealIndex {
    peer.tip.map_or(SealIndex::GENESIS, |tip| tip.seal.index)
}
