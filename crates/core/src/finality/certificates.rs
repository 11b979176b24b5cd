//! Certificates: which seals more than two thirds of the voters have signed
//! (`docs/protocol.md` §2, §10).
//!
//! A certificate proves a seal only to somebody who knows the voters, and these change. So each
//! seal says who votes on the next one, and seals are verified one after another: the founders sign
//! seal 1, which names the voters of seal 2, and so on. For this no block is needed. A newcomer has
//! the newest seal after a few pages of certificates, and only then fetches the blocks that they
//! are about.
//!
//! The next seal comes from our own consensus (`add`), from a peer (`fetch.rs`), or from the
//! network file. Once stored it stays: another certified checkpoint for its index is a
//! [`Conflict`]. Only seals that are not adopted and lose against a listed checkpoint are
//! discarded.
//!
//! Operators list a checkpoint in the network file so that newcomers have something to trust, or
//! because too many voters are gone for good. It counts like a certified seal, and wins against any
//! certificate. A node that already holds a seal against it has to stop.
//!
//! Each invitation lists a checkpoint, too, and a new node may store it before it has a peer. Later
//! newcomers cannot get past that seal without its certificate, so the node fetches it later.
//!
//! Not here: what a seal means for the blocks, which is `chain/finality.rs`; and how voters come to
//! agree, which is `consensus.rs`.

mod fetch;
#[cfg(test)]
mod tests;

use std::rc::Rc;

use crate::contract::event_context::EventContext;
use crate::contract::note::Ruling;
use crate::contract::tables::{self, DbView, Overlay, StoredSeal, Table};
use crate::rules::quorum::{Electorate, QuorumError};
use crate::rules::sealed::Anchor;
use crate::types::block::genesis;
use crate::types::checkpoint::{Checkpoint, Voter, registry_digest, voters_digest};
use crate::types::clock::SealIndex;
use crate::types::key::Verifier;
use crate::types::network::{Listed, Network};
use crate::types::seal::{Quorum, Seal, Step};

pub use fetch::CheckedPage;
use fetch::SealFetcher;

/// Requests for old seals, below the floor to which the database was pruned, are numbered from
/// here, so that they differ from requests for new seals.
const BACKFILL_REQUEST_NUMBER_BASE: u32 = 1 << 30;

/// What `add` did with a seal.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum AddSealResult {
    /// The seal was the next one, and is now stored.
    Added,
    /// We hold the same checkpoint already.
    Known,
    /// Earlier seals are missing, so the seal cannot be verified.
    Gap,
    Refused(SealError),
    /// The seal is certified, but contradicts a checkpoint that we hold or the network file lists.
    Conflict(Box<Conflict>),
}

/// Why a seal is refused.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub(crate) enum SealError {
    /// Index 0, or a round or height not later than that of the seal before.
    #[error("it is not later than the seal before it")]
    Order,
    /// The attached registry or voter list is missing, superfluous, or does not match its digest.
    #[error("registry or voters are not those of its digests")]
    Contents,
    /// The certificate is not a valid quorum of the voters for its index.
    #[error("{0}")]
    Quorum(QuorumError),
}

/// Two checkpoints for one index.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Conflict {
    /// The checkpoint that we accept, because we held it first or the network file lists it.
    pub held: Checkpoint,
    /// The seal that contradicts `held`. It proves that more than a third of the voters' weight
    /// signed twice, or that the voters contradict the network file.
    pub other: Seal,
    /// Whether the conflict halts this node or is only recorded.
    pub ruling: Ruling,
}

/// Verifies seals one after another: the last one, and who has to sign the next.
pub(crate) struct Certificates {
    network: Rc<Network>,
    verifier: Verifier,
    last: Checkpoint,
    /// Whether `last` is genesis or has a certificate. A listed checkpoint may have none.
    is_last_certified: bool,
    /// The index of the newest seal that brought a registry, or 0. At most `last.index`.
    registry_seal_index: SealIndex,
    voters_seal_index: SealIndex,
    /// The voters on the next seal.
    electorate: Rc<Electorate>,
    fetch: SealFetcher,
    /// Whether `find_contradiction` has compared what we hold now with the network file.
    has_checked_network_file: bool,
    /// The index of the last seal to fetch. Set only while fetching seals below the floor.
    backfill_end_index: Option<SealIndex>,
}

/// How a seal relates to those that we hold, if its signatures are good.
enum SealRelation {
    /// The seal directly follows our newest one.
    Next,
    /// We hold the same checkpoint.
    Known,
    /// We hold the same checkpoint from the network file, but no certificate of it. These voters
    /// have to have signed it.
    Uncertified(Rc<Electorate>),
    /// Earlier seals are missing, or we do not know the seal's voters.
    Gap,
    /// In conflict with this checkpoint, which counts for its index. These voters have to have
    /// signed it.
    Conflict(Box<Checkpoint>, Rc<Electorate>),
}

impl Certificates {
    /// Resumes from the newest seal in the database.
    pub(crate) fn open(
        network: Rc<Network>,
        verifier: Verifier,
        db: &dyn DbView,
    ) -> Result<Certificates, &'static str> {
        let fetch = SealFetcher::new(network.clock.slot_ms, 0);
        let mut certificates = Certificates::at_genesis(network, verifier, fetch);
        certificates.load(db)?;
        Ok(certificates)
    }

    fn load(&mut self, db: &dyn DbView) -> Result<(), &'static str> {
        match tables::last_seal(db)? {
            Some(stored) => self.load_at(db, &stored),
            None => Ok(()),
        }
    }

    fn load_at(&mut self, db: &dyn DbView, stored: &StoredSeal) -> Result<(), &'static str> {
        let voters = voters_after(db, &self.network, stored.checkpoint().index)
            .ok_or("the voters of the last seal")?;
        let electorate = Rc::new(Electorate::new(&voters));
        if electorate.digest() != stored.checkpoint().voters {
            return Err("the voters of the last seal");
        }
        self.set_last(stored, electorate);
        Ok(())
    }

    /// Goes on from the newest seal in the database, after later ones have been deleted.
    fn reload(&mut self, db: &dyn DbView) {
        let fetch =
            std::mem::replace(&mut self.fetch, SealFetcher::new(self.network.clock.slot_ms, 0));
        *self = Certificates::at_genesis(self.network.clone(), self.verifier.clone(), fetch);
        // If a record cannot be read, we are at genesis now, and fetch the seals anew.
        let _ = self.load(db);
        self.fetch.wake();
    }

    fn at_genesis(network: Rc<Network>, verifier: Verifier, fetch: SealFetcher) -> Certificates {
        let state = Anchor::genesis(&network).state;
        let point = genesis(&network);
        Certificates {
            last: state.checkpoint(SealIndex::GENESIS, point.height, point.hash),
            is_last_certified: true,
            registry_seal_index: SealIndex::GENESIS,
            voters_seal_index: SealIndex::GENESIS,
            electorate: Rc::new(Electorate::new(&state.voters)),
            fetch,
            has_checked_network_file: false,
            backfill_end_index: None,
            network,
            verifier,
        }
    }

    /// Goes on with a network that lists another checkpoint.
    pub(crate) fn set_network(&mut self, network: Rc<Network>) {
        self.network = network;
        self.has_checked_network_file = false;
        self.fetch.wake();
    }

    /// The last seal that was stored, certified or listed; genesis at first.
    pub(crate) fn last(&self) -> &Checkpoint {
        &self.last
    }

    /// The voters on the next seal, that of index `last().index + 1`.
    pub(crate) fn electorate(&self) -> &Rc<Electorate> {
        &self.electorate
    }

    /// The voters who have signed one of our seals. They are usually the present ones.
    pub(crate) fn signers_of(&self, seal: &Checkpoint, db: &dyn DbView) -> Option<Rc<Electorate>> {
        if seal.signers == self.last.voters {
            return Some(self.electorate.clone());
        }
        self.electorate_of(seal.index, db)
    }

    /// The voters on the seal of an index. Empty if we lack the seal before it.
    pub(crate) fn voters(&self, index: SealIndex, db: &dyn DbView) -> Vec<Voter> {
        let electorate = self.electorate_of(index, db);
        electorate.map(|electorate| electorate.voters().to_vec()).unwrap_or_default()
    }

    /// Takes a seal and verifies all its signatures at once. For seals that were decided here;
    /// those of peers come through `fetch.rs`, which verifies some in each event.
    pub(crate) fn add(&mut self, ctx: &mut EventContext, seal: Seal) -> AddSealResult {
        let relation = match self.classify(&seal, &ctx.db) {
            Ok(relation) => relation,
            Err(why) => return AddSealResult::Refused(why),
        };
        let electorate = match &relation {
            SealRelation::Next => &self.electorate,
            SealRelation::Conflict(_, electorate) | SealRelation::Uncertified(electorate) => {
                electorate
            }
            SealRelation::Known => return AddSealResult::Known,
            SealRelation::Gap => return AddSealResult::Gap,
        };

        match electorate.check(&seal.certificate, Step::Commit, &self.network, &self.verifier) {
            Ok(()) => self.accept_verified(&mut ctx.db, relation, seal),
            Err(why) => AddSealResult::Refused(SealError::Quorum(why)),
        }
    }

    /// Checks everything of a seal but its signatures, and says how it relates to those that we
    /// hold.
    fn classify(&self, seal: &Seal, db: &dyn DbView) -> Result<SealRelation, SealError> {
        let checkpoint = &seal.certificate.checkpoint;
        let next_index = self.last.index + 1;
        if checkpoint.index == SealIndex::GENESIS {
            return Err(SealError::Order);
        }
        let highest_index = self.backfill_end_index.map_or(next_index, |end| next_index.min(end));
        if checkpoint.index > highest_index {
            return Ok(SealRelation::Gap);
        }

        // `binding` is the checkpoint that we are already bound to, if any: the one that we hold
        // for this index, or a listed one that forbids this seal.
        let (binding, electorate) = if checkpoint.index < next_index {
            let Some(held) = self.stored_checkpoint(checkpoint.index, db) else {
                return Ok(SealRelation::Gap);
            };
            if held == *checkpoint && self.newest_uncertified_index(db) != Some(held.index) {
                return Ok(SealRelation::Known);
            }
            let Some(electorate) = self.electorate_of(checkpoint.index, db) else {
                return Ok(SealRelation::Gap);
            };
            (Some(held), electorate)
        } else {
            (self.conflicting_listed_seal(checkpoint).copied(), self.electorate.clone())
        };
        electorate.check_weight(&seal.certificate).map_err(SealError::Quorum)?;

        if binding == Some(*checkpoint) {
            return Ok(SealRelation::Uncertified(electorate));
        }
        if let Some(binding) = binding {
            return Ok(SealRelation::Conflict(Box::new(binding), electorate));
        }

        if !self.last.may_precede(checkpoint) {
            return Err(SealError::Order);
        }
        self.check_registry_and_voters(seal)?;
        if !self.matches_stored_history(checkpoint, db) {
            return Err(SealError::Order);
        }
        Ok(SealRelation::Next)
    }

    /// Whether the seal brings registry and voters exactly when their digests have changed, and the
    /// right ones.
    fn check_registry_and_voters(&self, seal: &Seal) -> Result<(), SealError> {
        let checkpoint = &seal.certificate.checkpoint;
        let is_registry_right = match &seal.registry {
            Some(registry) => {
                registry_digest(registry) == checkpoint.registry
                    && checkpoint.registry != self.last.registry
            }
            None => checkpoint.registry == self.last.registry,
        };
        let are_voters_right = match &seal.voters {
            Some(voters) => {
                voters_digest(voters) == checkpoint.voters && checkpoint.voters != self.last.voters
            }
            None => checkpoint.voters == self.last.voters,
        };
        let are_signers_right = checkpoint.signers == self.last.voters;

        if is_registry_right && are_voters_right && are_signers_right {
            Ok(())
        } else {
            Err(SealError::Contents)
        }
    }

    /// Stores a seal whose signatures are verified, or reports why it is not stored.
    fn accept_verified(
        &mut self,
        db: &mut Overlay,
        relation: SealRelation,
        seal: Seal,
    ) -> AddSealResult {
        match relation {
            SealRelation::Known => AddSealResult::Known,
            SealRelation::Uncertified(_) => {
                self.add_certificate(db, seal.certificate);
                AddSealResult::Known
            }
            SealRelation::Gap => AddSealResult::Gap,
            SealRelation::Next => {
                self.store(db, seal);
                AddSealResult::Added
            }
            SealRelation::Conflict(held, _) => {
                // Only a conflict from our newest round seal on stops this node. Keys of older
                // voters may be in anybody's hands, and they must not be able to stop a network:
                // such a conflict is only recorded.
                let ruling = match self.network.listed(held.index) {
                    Some(_) => Ruling::Listed,
                    None if held.index >= tables::round_seal_up_to(db, self.last.index) => {
                        Ruling::Halts
                    }
                    None => Ruling::Older,
                };
                AddSealResult::Conflict(Box::new(Conflict { held: *held, other: seal, ruling }))
            }
        }
    }

    fn store(&mut self, db: &mut Overlay, seal: Seal) {
        let index = seal.certificate.checkpoint.index;
        debug_assert_eq!(index, self.last.index + 1, "seals are stored without gaps");
        let registry_at = if seal.registry.is_some() { index } else { self.registry_seal_index };
        let voters_at = if seal.voters.is_some() { index } else { self.voters_seal_index };
        let electorate = match &seal.voters {
            Some(voters) => Rc::new(Electorate::new(voters)),
            None => self.electorate.clone(),
        };

        // Later seals may refer to the lists of a row that exists, so only its certificate is set.
        let existing =
            if self.backfill_end_index.is_some() { tables::seal(db, index) } else { None };
        let stored = match existing {
            Some(held) if held.is_certified() => held,
            Some(held) => {
                StoredSeal { seal: Seal { certificate: seal.certificate, ..held.seal }, ..held }
            }
            None => StoredSeal { seal, registry_at, voters_at },
        };
        db.put(Table::Seals, tables::index_key(index), &stored);
        self.set_last(&stored, electorate);
    }

    fn set_last(&mut self, stored: &StoredSeal, electorate: Rc<Electorate>) {
        self.has_checked_network_file = false;
        self.last = *stored.checkpoint();
        self.is_last_certified = stored.is_certified();
        self.registry_seal_index = stored.registry_at;
        self.voters_seal_index = stored.voters_at;
        self.electorate = electorate;
        self.fetch.wake();
    }

    /// The checkpoint that we hold for an index.
    fn stored_checkpoint(&self, index: SealIndex, db: &dyn DbView) -> Option<Checkpoint> {
        if index == self.last.index {
            return Some(self.last);
        }
        tables::checkpoint(db, index)
    }

    /// The voters on the seal of an index, up to the next one.
    fn electorate_of(&self, index: SealIndex, db: &dyn DbView) -> Option<Rc<Electorate>> {
        let before = index.checked_sub(1)?;
        if before == self.last.index {
            return Some(self.electorate.clone());
        }
        let voters = voters_after(db, &self.network, before)?;
        Some(Rc::new(Electorate::new(&voters)))
    }

    /// A listed checkpoint, and a seal that we hold and that contradicts it. The node must stop
    /// then, because its chain is not that of the network. Compares only once after each new seal.
    pub(crate) fn find_contradiction(
        &mut self,
        db: &dyn DbView,
    ) -> Option<(Checkpoint, Checkpoint)> {
        if self.has_checked_network_file {
            return None;
        }
        self.has_checked_network_file = true;

        for listed in self.network.checkpoints.iter().map(|listed| listed.checkpoint) {
            let held_index = listed.index.min(self.last.index);
            let Some(held) = self.stored_checkpoint(held_index, db) else { continue };
            let leads_to_listed = held.index < listed.index && can_precede(&held, &listed);
            if held != listed && !leads_to_listed {
                return Some((listed, held));
            }
        }
        None
    }

    /// A listed checkpoint that forbids this one as our next seal: another one for the same index,
    /// or one of a later index whose round or height is not later than this one's.
    fn conflicting_listed_seal(&self, next: &Checkpoint) -> Option<&Checkpoint> {
        let listed = self.network.checkpoints.iter().map(|listed| &listed.checkpoint);
        listed.filter(|listed| listed.index >= next.index).find(|listed| {
            if listed.index == next.index { *listed != next } else { !can_precede(next, listed) }
        })
    }

    /// The listed checkpoint for the next index, if it can be taken without a certificate. The file
    /// may hold its voters but never its registry, so the registry must be the present one, and so
    /// must the voters if the file does not hold them.
    fn next_listed_checkpoint(&self) -> Option<&Listed> {
        let listed = self.network.listed(self.last.index + 1)?;
        let Checkpoint { registry, voters, .. } = listed.checkpoint;
        let has_voters = listed.voters.is_some() || voters == self.last.voters;
        let is_later = self.last.may_precede(&listed.checkpoint);
        (is_later && has_voters && registry == self.last.registry).then_some(listed)
    }

    /// Takes the listed checkpoint as the next seal, with an empty certificate.
    fn store_listed_checkpoint(&mut self, db: &mut Overlay) {
        let Some(listed) = self.next_listed_checkpoint() else { return };
        let checkpoint = listed.checkpoint;
        let changes_voters = checkpoint.voters != self.last.voters;
        let voters = if changes_voters { listed.voters.clone() } else { None };
        let certificate = Quorum::new(checkpoint, 0, &[]);
        self.store(db, Seal { certificate, registry: None, voters });
    }

    /// The index of the newest listed checkpoint that we hold without a certificate, although there
    /// may be one.
    fn newest_uncertified_index(&self, db: &dyn DbView) -> Option<SealIndex> {
        self.network
            .checkpoints
            .iter()
            .filter(|listed| listed.voters.is_none())
            .map(|listed| listed.checkpoint.index)
            .rfind(|index| tables::seal(db, *index).is_some_and(|stored| !stored.is_certified()))
    }

    /// Stores the verified certificate of a listed checkpoint that we have taken without one.
    fn add_certificate(&mut self, db: &mut Overlay, certificate: Quorum) {
        let index = certificate.checkpoint.index;
        let Some(mut stored) = tables::seal(db, index) else { return };
        stored.seal.certificate = certificate;
        db.put(Table::Seals, tables::index_key(index), &stored);
        if index == self.last.index {
            self.is_last_certified = true;
        }
    }

    /// A second verifier, with which an archive node fetches the old seals `after + 1..=end`.
    pub(crate) fn for_old_seals(
        network: Rc<Network>,
        verifier: Verifier,
        db: &dyn DbView,
        after: SealIndex,
        end: SealIndex,
    ) -> Certificates {
        let fetch = SealFetcher::new(network.clock.slot_ms, BACKFILL_REQUEST_NUMBER_BASE);
        let mut older = Certificates::at_genesis(network, verifier, fetch);
        // If the seal `after` cannot be read, fetching starts at genesis.
        if let Some(stored) = tables::seal(db, after) {
            let _ = older.load_at(db, &stored);
        }
        older.backfill_end_index = Some(end);
        older
    }

    /// Whether a fetched old seal agrees with our stored blocks and seals. True for new seals.
    fn matches_stored_history(&self, seal: &Checkpoint, db: &dyn DbView) -> bool {
        if self.backfill_end_index.is_none() {
            return true;
        }
        tables::main_hash(db, seal.height) == Some(seal.block)
            && tables::seal(db, seal.index).is_none_or(|held| held.checkpoint() == seal)
    }
}

/// Whether `held` can come before `listed` on one chain, judging by their rounds and heights.
fn can_precede(held: &Checkpoint, listed: &Checkpoint) -> bool {
    (held.round < listed.round && held.height < listed.height)
        || (held.is_quick() && held.may_precede(listed))
}

/// The voters that the seal of an index names for the next one; those of genesis are the founders.
/// Seals bring voters only when these change, so they are read from the seal that brought them
/// last. `None` for a seal that is not here.
pub fn voters_after(db: &dyn DbView, network: &Network, index: SealIndex) -> Option<Vec<Voter>> {
    let brought_at = match index {
        SealIndex::GENESIS => SealIndex::GENESIS,
        _ => tables::seal(db, index)?.voters_at,
    };
    match brought_at {
        SealIndex::GENESIS => Some(Anchor::genesis(network).state.voters.to_vec()),
        at => tables::seal(db, at)?.seal.voters,
    }
}
