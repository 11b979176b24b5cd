//! Checkpoints that the network file lists (`docs/protocol.md` §2).
//!
//! Operators list a checkpoint so that newcomers have something to trust, or because so many voters are gone for good that
//! nothing can be sealed any more. A listed checkpoint counts like a certified seal, and where voters have certified
//! something else, the file is right. So it takes part in three ways: it is taken as the next seal when nobody has a
//! certificate for it (`take_listed`), a certificate against it is refused as a conflict (`outranks`), and a node that
//! already holds seals against it has to stop (`contradiction`).
//!
//! Each invitation lists a checkpoint, too, and a new node may take it before it has a peer to ask. Later newcomers cannot get past that
//! seal without its certificate. So the node fetches the certificate afterwards (`lacking_certificate`).

use super::Certificates;
use crate::contract::tables::{self, Overlay, Reader, Table};
use crate::types::checkpoint::Checkpoint;
use crate::types::network::Listed;
use crate::types::seal::{Quorum, Seal};

impl Certificates {
    /// A listed checkpoint, and a seal that we hold and that contradicts it. The node must stop then, because its chain is
    /// not that of the network. Compares only once after each new seal.
    pub fn contradiction(&mut self, db: &dyn Reader) -> Option<(Checkpoint, Checkpoint)> {
        if std::mem::replace(&mut self.is_compared, true) {
            return None;
        }
        let last = self.last;
        self.network.checkpoints.iter().map(|listed| listed.checkpoint).find_map(|listed| {
            let held = if listed.index <= last.index { self.held(listed.index, db)? } else { last };
            let same = held.index == listed.index && held == listed;
            let below = held.index < listed.index && is_before(&held, &listed);
            (!same && !below).then_some((listed, held))
        })
    }

    /// A listed checkpoint that forbids this one as our next seal: another one for the same index, or one of a later index
    /// whose round or height is not later than this one's.
    pub(super) fn outranks(&self, next: &Checkpoint) -> Option<&Checkpoint> {
        let listed = self.network.checkpoints.iter().map(|listed| &listed.checkpoint);
        listed.filter(|listed| listed.index >= next.index).find(|listed| {
            let same = listed.index == next.index && *listed == next;
            !same && (listed.index == next.index || !is_before(next, listed))
        })
    }

    /// The listed checkpoint for the next index, if it can be taken without a certificate. The file may hold its voters but
    /// never its registry, so the registry must be the present one, and so must the voters if the file does not hold them.
    pub(super) fn listed_next(&self) -> Option<&Listed> {
        let listed = self.network.listed(self.last.index + 1)?;
        let Checkpoint { registry, voters, .. } = listed.checkpoint;
        let has_voters = listed.voters.is_some() || voters == self.last.voters;
        let later = self.last.may_precede(&listed.checkpoint);
        (later && has_voters && registry == self.last.registry).then_some(listed)
    }

    /// Takes the listed checkpoint as the next seal, with an empty certificate.
    pub(super) fn take_listed(&mut self, db: &mut Overlay) {
        let Some(listed) = self.listed_next() else { return };
        let checkpoint = listed.checkpoint;
        let changed = checkpoint.voters != self.last.voters;
        let voters = listed.voters.clone().filter(|_| changed);
        let certificate = Quorum::new(checkpoint, 0, &[]);
        self.store(db, Seal { certificate, registry: None, voters });
    }

    /// The index of the newest listed checkpoint that we hold without a certificate, although there may be one.
    pub(super) fn lacking_certificate(&self, db: &dyn Reader) -> Option<u64> {
        let listed = self.network.checkpoints.iter().filter(|listed| listed.voters.is_none());
        let is_lacking =
            |index: &u64| tables::seal(db, *index).is_some_and(|it| !it.is_certified());
        listed.map(|listed| listed.checkpoint.index).rfind(is_lacking)
    }

    /// Stores the verified certificate of a listed checkpoint that we have taken without one.
    pub(super) fn add_certificate(&mut self, db: &mut Overlay, certificate: Quorum) {
        let index = certificate.checkpoint.index;
        let Some(mut stored) = tables::seal(db, index) else { return };
        stored.seal.certificate = certificate;
        db.put(Table::Seals, tables::index_key(index), &stored);
        self.is_certified |= index == self.last.index;
    }
}

/// Whether there is place for one checkpoint below the other: in an earlier round and at a lower height, unless it is quick.
fn is_before(held: &Checkpoint, listed: &Checkpoint) -> bool {
    held.round < listed.round && held.height < listed.height
        || held.is_quick() && held.may_precede(listed)
}
