//! Certificates: which seals more than two thirds of the voters have signed (`docs/protocol.md` §2, §10).
//!
//! A certificate proves a seal only to somebody who knows the voters, and these change. So each seal says who votes on the
//! next one, and seals are verified one after another: the founders sign seal 1, which names the voters of seal 2, and so
//! on. For this no block is needed. A newcomer has the newest seal after a few pages of certificates, and only then fetches
//! the blocks that they are about.
//!
//! The next seal comes from the agreement in which this node takes part (`add`), from a peer (`fetch.rs`), or from the
//! network file (`listed.rs`). It is stored, and stays: another checkpoint that is certified for the same index is a
//! [`Conflict`], and never takes its place. There is one exception. Seals that are not adopted are forgotten when
//! they lose against a listed checkpoint (`discard`, called for `chain/listed.rs`).
//!
//! Not here: what a seal means for the blocks, which is `chain/finality.rs`; and how voters come to agree, which is
//! `consensus.rs`.

mod fetch;
mod listed;
mod older;
#[cfg(test)]
mod tests;

use std::fmt;
use std::rc::Rc;

use crate::contract::event_context::EventContext;
use crate::contract::note::Ruling;
use crate::contract::tables::{self, Overlay, Reader, StoredSeal, Table};
use crate::rules::quorum::{Electorate, QuorumError};
use crate::rules::sealed::Anchor;
use crate::types::block::genesis;
use crate::types::checkpoint::{Checkpoint, Voter, registry_digest, voters_digest};
use crate::types::key::Verifier;
use crate::types::network::Network;
use crate::types::seal::{Seal, Step};

pub use fetch::Checked;
use fetch::Fetch;

/// What `add` did with a seal.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum SealVerdict {
    /// It was the next one, and is stored.
    Added,
    /// We hold the same checkpoint already.
    Known,
    /// Seals before it are missing.
    Gap,
    Refused(SealError),
    /// It is certified, but we hold another checkpoint for its index, or the network file lists another one.
    Conflict(Box<Conflict>),
}

/// Why a seal is refused.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum SealError {
    /// Index 0, or a round or height not later than that of the seal before.
    Order,
    /// A seal brings the registry and the voters when their digests have changed since the seal before, and only then. This
    /// one does not, or brings others than those of its digests.
    Contents,
    /// The voters of its index have not certified it.
    Quorum(QuorumError),
}

/// Two checkpoints for one index.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Conflict {
    /// The one that counts for us: held, or listed in the network file.
    pub held: Checkpoint,
    /// The one that does not. It proves that more than a third of the voters' weight signed twice, or that the voters have
    /// certified something else than the network file lists.
    pub other: Seal,
    /// What becomes of it. This node must stop when it is about our last seal, and no listed checkpoint decides.
    pub ruling: Ruling,
}

/// Verifies seals one after another: the last one, and who has to sign the next.
pub(crate) struct Certificates {
    network: Rc<Network>,
    verifier: Verifier,
    last: Checkpoint,
    /// Whether we hold its certificate. A listed one may come without, and genesis needs none.
    is_certified: bool,
    /// The newest seal that brought a registry, and the newest that brought voters: 0 for genesis.
    registry_at: u64,
    voters_at: u64,
    /// The voters on the next seal.
    electorate: Rc<Electorate>,
    fetch: Fetch,
    /// Whether `contradiction` has compared what we hold now with the network file.
    is_compared: bool,
    /// The last seal to fetch, if these are the older ones (`older.rs`).
    end: Option<u64>,
}

/// How a seal relates to those that we hold, if its signatures are good.
enum SealClass {
    /// It follows on our newest one.
    Next,
    /// We hold the same checkpoint.
    Known,
    /// We hold the same checkpoint from the network file, but no certificate of it. These voters have to have signed it.
    Uncertified(Rc<Electorate>),
    /// Seals before it are missing, or the voters on it are not known here.
    Gap,
    /// In conflict with this checkpoint, which counts for its index. These voters have to have signed it.
    Conflict(Box<Checkpoint>, Rc<Electorate>),
}

impl Certificates {
    /// At start: goes on from the newest seal in the database.
    pub fn open(
        network: Rc<Network>,
        verifier: Verifier,
        db: &dyn Reader,
    ) -> Result<Certificates, &'static str> {
        let fetch = Fetch::new(network.clock.slot_ms);
        let mut certificates = Certificates::at_genesis(network, verifier, fetch);
        certificates.load(db)?;
        Ok(certificates)
    }

    fn load(&mut self, db: &dyn Reader) -> Result<(), &'static str> {
        tables::last_seal(db)?.map_or(Ok(()), |stored| self.load_at(db, &stored))
    }

    fn load_at(&mut self, db: &dyn Reader, stored: &StoredSeal) -> Result<(), &'static str> {
        let voters = voters_after(db, &self.network, stored.checkpoint().index)
            .ok_or("the voters of the last seal")?;
        let electorate = Rc::new(Electorate::new(&voters));
        if electorate.digest() != stored.checkpoint().voters {
            return Err("the voters of the last seal");
        }
        self.move_to(stored, electorate);
        Ok(())
    }

    /// Goes on from the newest seal in the database, after later ones have been deleted.
    fn go_back(&mut self, db: &dyn Reader) {
        let fetch = std::mem::replace(&mut self.fetch, Fetch::new(self.network.clock.slot_ms));
        *self = Certificates::at_genesis(self.network.clone(), self.verifier.clone(), fetch);
        // If a record cannot be read, we are at genesis now, and fetch the seals anew.
        let _ = self.load(db);
        self.fetch.wake();
    }

    fn at_genesis(network: Rc<Network>, verifier: Verifier, fetch: Fetch) -> Certificates {
        let state = Anchor::genesis(&network).state;
        let point = genesis(&network);
        Certificates {
            last: state.checkpoint(0, point.height, point.hash),
            is_certified: true,
            registry_at: 0,
            voters_at: 0,
            electorate: Rc::new(Electorate::new(&state.voters)),
            fetch,
            is_compared: false,
            end: None,
            network,
            verifier,
        }
    }

    /// The last seal that was stored, certified or listed; genesis at first.
    pub fn last(&self) -> &Checkpoint {
        &self.last
    }

    /// The voters on the next seal, that of index `last().index + 1`.
    pub fn electorate(&self) -> &Rc<Electorate> {
        &self.electorate
    }

    /// The voters on the seal of an index. Nobody when the seal before it is not here.
    pub fn voters(&self, index: u64, db: &dyn Reader) -> Vec<Voter> {
        let electorate = self.electorate_of(index, db);
        electorate.map(|it| it.voters().to_vec()).unwrap_or_default()
    }

    /// Takes a seal and verifies all its signatures at once. For seals that were decided here; those of peers come through
    /// `fetch.rs`, which verifies some in each event.
    pub fn add(&mut self, ctx: &mut EventContext, seal: Seal) -> SealVerdict {
        let class = match self.classify(&seal, &ctx.db) {
            Ok(class) => class,
            Err(why) => return SealVerdict::Refused(why),
        };
        let electorate = match &class {
            SealClass::Next => &self.electorate,
            SealClass::Conflict(_, electorate) | SealClass::Uncertified(electorate) => electorate,
            SealClass::Known => return SealVerdict::Known,
            SealClass::Gap => return SealVerdict::Gap,
        };
        let (network, verifier) = (&self.network, &self.verifier);
        match electorate.check(&seal.certificate, Step::Commit, network, verifier) {
            Ok(()) => self.take(&mut ctx.db, class, seal),
            Err(why) => SealVerdict::Refused(SealError::Quorum(why)),
        }
    }

    /// Checks everything of a seal but its signatures, and says how it relates to those that we hold.
    fn classify(&self, seal: &Seal, db: &dyn Reader) -> Result<SealClass, SealError> {
        let checkpoint = &seal.certificate.checkpoint;
        let next = self.last.index + 1;
        if checkpoint.index == 0 {
            return Err(SealError::Order);
        }
        if checkpoint.index > self.end.map_or(next, |end| next.min(end)) {
            return Ok(SealClass::Gap);
        }
        let (counts, electorate) = if checkpoint.index < next {
            let Some(held) = self.held(checkpoint.index, db) else { return Ok(SealClass::Gap) };
            if held == *checkpoint && self.lacking_certificate(db) != Some(held.index) {
                return Ok(SealClass::Known);
            }
            let Some(electorate) = self.electorate_of(checkpoint.index, db) else {
                return Ok(SealClass::Gap);
            };
            (Some(held), electorate)
        } else {
            (self.outranks(checkpoint).copied(), self.electorate.clone())
        };
        electorate.check_weight(&seal.certificate).map_err(SealError::Quorum)?;
        if counts == Some(*checkpoint) {
            return Ok(SealClass::Uncertified(electorate));
        }
        if let Some(counts) = counts {
            return Ok(SealClass::Conflict(Box::new(counts), electorate));
        }
        if !self.last.may_precede(checkpoint) {
            return Err(SealError::Order);
        }
        self.check_contents(seal)?;
        if !self.fits_older(checkpoint, db) {
            return Err(SealError::Order);
        }
        Ok(SealClass::Next)
    }

    /// Whether the seal brings registry and voters exactly when their digests have changed, and the right ones.
    fn check_contents(&self, seal: &Seal) -> Result<(), SealError> {
        let checkpoint = &seal.certificate.checkpoint;
        let registry = match &seal.registry {
            Some(registry) => registry_digest(registry) == checkpoint.registry,
            None => true,
        };
        let voters = match &seal.voters {
            Some(voters) => voters_digest(voters) == checkpoint.voters,
            None => true,
        };
        let its_signers = checkpoint.signers == self.last.voters;
        let same_registry = checkpoint.registry == self.last.registry;
        let same_voters = checkpoint.voters == self.last.voters;
        let fits = registry && voters && its_signers;
        if fits && same_registry == seal.registry.is_none() && same_voters == seal.voters.is_none()
        {
            Ok(())
        } else {
            Err(SealError::Contents)
        }
    }

    /// Takes a seal whose signatures are good.
    fn take(&mut self, db: &mut Overlay, class: SealClass, seal: Seal) -> SealVerdict {
        match class {
            SealClass::Known => SealVerdict::Known,
            SealClass::Uncertified(_) => {
                self.add_certificate(db, seal.certificate);
                SealVerdict::Known
            }
            SealClass::Gap => SealVerdict::Gap,
            SealClass::Next => {
                self.store(db, seal);
                SealVerdict::Added
            }
            SealClass::Conflict(held, _) => {
                // Only a conflict from our newest round seal on stops this node. Keys of older voters may be in anybody's hands, and
                // they must not be able to stop a network: such a conflict is only recorded.
                let ruling = match self.network.listed(held.index) {
                    Some(_) => Ruling::Listed,
                    None if held.index >= tables::round_seal_up_to(db, self.last.index) => {
                        Ruling::Halts
                    }
                    None => Ruling::Older,
                };
                SealVerdict::Conflict(Box::new(Conflict { held: *held, other: seal, ruling }))
            }
        }
    }

    fn store(&mut self, db: &mut Overlay, seal: Seal) {
        let index = seal.certificate.checkpoint.index;
        let registry_at = if seal.registry.is_some() { index } else { self.registry_at };
        let voters_at = if seal.voters.is_some() { index } else { self.voters_at };
        let electorate = match &seal.voters {
            Some(voters) => Rc::new(Electorate::new(voters)),
            None => self.electorate.clone(),
        };
        // Later rows may take their lists from an older seal that is here already, so that gets only the certificate.
        let stored = match self.end.and_then(|_| tables::seal(db, index)) {
            Some(held) if held.is_certified() => held,
            Some(held) => {
                StoredSeal { seal: Seal { certificate: seal.certificate, ..held.seal }, ..held }
            }
            None => StoredSeal { seal, registry_at, voters_at },
        };
        db.put(Table::Seals, tables::index_key(index), &stored);
        self.move_to(&stored, electorate);
    }

    fn move_to(&mut self, stored: &StoredSeal, electorate: Rc<Electorate>) {
        self.is_compared = false;
        self.last = *stored.checkpoint();
        self.is_certified = stored.is_certified();
        self.registry_at = stored.registry_at;
        self.voters_at = stored.voters_at;
        self.electorate = electorate;
        self.fetch.wake();
    }

    /// The checkpoint that we hold for an index.
    fn held(&self, index: u64, db: &dyn Reader) -> Option<Checkpoint> {
        if index == self.last.index {
            return Some(self.last);
        }
        tables::seal(db, index).map(|stored| *stored.checkpoint())
    }

    /// The voters on the seal of an index, up to the next one.
    fn electorate_of(&self, index: u64, db: &dyn Reader) -> Option<Rc<Electorate>> {
        match index.checked_sub(1)? {
            before if before == self.last.index => Some(self.electorate.clone()),
            before => Some(Rc::new(Electorate::new(&voters_after(db, &self.network, before)?))),
        }
    }
}

/// The voters that the seal of an index names for the next one; those of genesis are the founders. Seals bring voters only
/// when these change, so they are read from the seal that brought them last. Nothing for a seal that is not here.
pub fn voters_after(db: &dyn Reader, network: &Network, index: u64) -> Option<Vec<Voter>> {
    let brought_at = if index == 0 { 0 } else { tables::seal(db, index)?.voters_at };
    match brought_at {
        0 => Some(Anchor::genesis(network).state.voters),
        at => tables::seal(db, at)?.seal.voters,
    }
}

impl fmt::Display for SealError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            SealError::Order => f.write_str("it is not later than the seal before it"),
            SealError::Contents => f.write_str("registry or voters are not those of its digests"),
            SealError::Quorum(why) => why.fmt(f),
        }
    }
}

impl std::error::Error for SealError {}
