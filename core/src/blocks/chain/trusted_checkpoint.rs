//! Catching up to a trusted checkpoint (`docs/protocol.md` §2, §12).
//!
//! A certificate proves only that somebody had the keys of the voters of that time. Voters of long ago have left, and may
//! have sold or lost their keys. Whoever has enough of them can certify another past, and a newcomer that verifies one
//! certificate after another from genesis on would believe it.
//!
//! So the network file can list checkpoints. The newest listed one is the *trusted checkpoint* as long as it is above the seal
//! that we have adopted. Until it is adopted, blocks decide over certificates, and not the other way round:
//!
//! 1. Sync fetches the headers up to the block of the trusted checkpoint. Each header holds the hash of the one before, so this
//!    block proves them all. They are the *trusted path*. No other block below the checkpoint is followed.
//! 2. A certificate below the trusted checkpoint is *unconfirmed* at first. Each block names the newest seal that its forger
//!    knew. When a block on the trusted path names a seal that we hold, this confirms its certificate and all before it. These
//!    seals are adopted one after another.
//! 3. When a block on the path names another seal than the one that we hold for this index, our unconfirmed certificates are
//!    false. All of them are *discarded*: we forget them, ban the peer that sent them, and ask others.
//!
//! Some seals are named by no block, because the next seal came before the next block. The certificates after the last one that
//! is named are accepted when the path has been applied up to the trusted checkpoint. The state there shows whether they were
//! right.
//!
//! The listed checkpoints themselves are taken in by `finality/certificates/listed.rs`.

#[cfg(test)]
mod tests;

use super::finality::Breach;
use super::{Chain, Entry};
use crate::contract::tables::{self, Reader};
use crate::types::checkpoint::Checkpoint;
use crate::types::point::SealRef;

/// Certificates that do not count any more: those of all seals from an index on.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Discarded {
    pub index: u64,
    /// Whether a block on the trusted path contradicts them: then the peer that sent them lies, or is on another chain. Otherwise
    /// we gave them up because we could not go on with them.
    pub is_shown: bool,
}

/// What the blocks on the trusted path have said so far of the certificates below the trusted checkpoint.
#[derive(Debug, Default)]
pub struct UnconfirmedCertificates {
    /// The highest index for which a block on the path has named the seal that we hold. Certificates up to here are confirmed.
    named: u64,
    /// Whether we wait for a certificate: the next block names a seal that we do not hold, and is not applied before we do.
    pub wanting: bool,
    /// The last unconfirmed seals that were discarded, until the node has fetched them with `take_discarded`.
    discarded: Option<Discarded>,
    /// The last unconfirmed seal at whose block our own state was another one.
    differed: Option<Checkpoint>,
}

impl Chain {
    /// The newest listed checkpoint, as long as it is not adopted.
    pub(super) fn trusted_checkpoint(&self) -> Option<&Checkpoint> {
        let last = &self.network.checkpoints.last()?.checkpoint;
        (last.index > self.sealed.checkpoint.index).then_some(last)
    }

    /// Whether we have all headers up to the block of the trusted checkpoint. Also true without such a checkpoint.
    pub fn is_trusted_path_known(&self) -> bool {
        self.trusted_checkpoint().is_none_or(|trusted| self.finality.shown.index >= trusted.index)
    }

    /// Whether a block may be on our chain: below the trusted checkpoint only those that its block proves. A higher one must wait
    /// until that block is here. It may be from before the checkpoint was listed, and only then are those dropped that conflict.
    pub(super) fn is_on_trusted_path(&self, entry: &Entry) -> bool {
        self.trusted_checkpoint().is_none_or(|trusted| {
            entry.proven || self.is_trusted_path_known() && entry.point.height > trusted.height
        })
    }

    /// Whether the certificate of a seal is unconfirmed: the seal is below the trusted checkpoint, not adopted, and not listed
    /// itself.
    pub fn is_unconfirmed(&self, index: u64) -> bool {
        let below = self.trusted_checkpoint().is_some_and(|trusted| index < trusted.index);
        below && index > self.sealed.checkpoint.index && self.network.listed(index).is_none()
    }

    /// Whether a certified seal may be adopted when its block is on the best chain: its certificate needs no confirmation, or
    /// has it, or the path is applied up to the trusted checkpoint. No block will name the last seals any more, but the state at
    /// the trusted checkpoint shows whether they were right.
    pub(super) fn may_be_adopted(&self, index: u64) -> bool {
        let arrived =
            self.trusted_checkpoint().is_none_or(|trusted| self.tip.point.height >= trusted.height);
        arrived || !self.is_unconfirmed(index) || index <= self.unconfirmed.named
    }

    /// The next block on the path names a seal that is not adopted: compares this seal with what we hold. The block itself is
    /// applied when the seal is adopted.
    pub(super) fn check_unconfirmed(&mut self, named: &SealRef, db: &dyn Reader) {
        let height = self.tip.point.height;
        match tables::seal(db, named.index).map(|stored| *stored.checkpoint()) {
            None => self.unconfirmed.wanting = true,
            // A block names a seal of a block below itself. So the sealed block must be on our chain already.
            Some(held) => match held.seal() == *named && held.height <= height {
                true => self.unconfirmed.named = named.index,
                false => self.discard(true),
            },
        }
    }

    /// Forgets all certified seals above the adopted one: one of them is false, or seems to be, and nobody can tell which.
    /// `is_shown` as in [`Discarded`].
    pub fn discard(&mut self, is_shown: bool) {
        let sealed = self.sealed.checkpoint;
        self.finality.forget_certified(&sealed);
        let unconfirmed = &mut self.unconfirmed;
        (unconfirmed.named, unconfirmed.wanting) = (sealed.index, true);
        unconfirmed.discarded = Some(Discarded { index: sealed.index + 1, is_shown });
    }

    /// A peer shows another certificate than we hold for an index. If we wait for one that should follow ours and does not
    /// come, ours may be the false ones: forget them, and start again from the adopted seal.
    pub fn distrust_certificates(&mut self) {
        if self.unconfirmed.wanting && self.finality.next.is_some() {
            self.discard(false);
        }
    }

    /// At the block of a seal our state is not the one that was signed. If its certificate is unconfirmed, the seal is probably
    /// false and is fetched anew. If it comes back the same, or was confirmed, our own state is wrong, and the node must
    /// stop.
    pub(super) fn differ(&mut self, seal: &Checkpoint, ours: Checkpoint) {
        let named = seal.index <= self.unconfirmed.named;
        let again = self.unconfirmed.differed.replace(*seal) == Some(*seal);
        if !self.is_unconfirmed(seal.index) || named || again {
            self.finality.record_breach(Breach::State { index: seal.index, ours: ours.state });
        } else {
            self.discard(true);
        }
    }

    /// The seals that were discarded since the last call. The caller forgets them, too, and fetches others.
    pub fn take_discarded(&mut self) -> Option<Discarded> {
        self.unconfirmed.discarded.take()
    }

    /// If the block of the trusted checkpoint is here now, marks all blocks below it as proven, and drops those that conflict
    /// with it.
    pub(super) fn follow_trusted_checkpoint(&mut self, db: &dyn Reader) {
        let Some(trusted) = self.trusted_checkpoint().copied() else { return };
        if !self.knows(&trusted.point(), db) {
            return;
        }
        self.enforce(&trusted, db);
        let Some(path) = self.path_to(&trusted.point(), db) else { return };
        for point in &path.blocks {
            self.tree.prove(&point.hash);
        }
        if !self.is_rolling_back() {
            self.consider_all(db);
        }
    }

    /// At start: as long as the trusted path is unknown, the blocks above our adopted seal may be on it or not. They are taken
    /// off the best chain, and stay in the database in case they are.
    pub(super) fn seek_trusted_checkpoint(&mut self, db: &dyn Reader) {
        self.follow_trusted_checkpoint(db);
        let sealed = self.sealed.checkpoint.point();
        if !self.is_trusted_path_known() && self.tip.point != sealed {
            self.finality.roll_back_to(sealed);
        }
    }
}
