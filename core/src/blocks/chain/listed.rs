//! Certificates that lose against a checkpoint which the network file lists (`docs/protocol.md` §2, §12).
//!
//! As long as nothing rests on a certificate, it can be forgotten: when the file contradicts it, or when it is below a listed
//! checkpoint and a peer shows another one. Keys of earlier voters may have signed it.

#[cfg(test)]
mod tests;

use super::Chain;

/// Certificates that do not count any more: those of all seals from an index on.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Discarded {
    pub index: u64,
    /// Whether they are proven to be false. Then the peer that sent them lies, or is on another chain.
    pub is_shown: bool,
}

impl Chain {
    /// Whether we have all headers up to the block of the newest listed checkpoint. Also true without such a checkpoint.
    pub fn is_trusted_path_known(&self) -> bool {
        self.seals.listed().is_none_or(|listed| self.finality.shown.index >= listed.index)
    }

    /// Whether a seal is below the newest listed checkpoint, not adopted, and not listed itself.
    pub fn is_unconfirmed(&self, index: u64) -> bool {
        let below = self.seals.listed().is_some_and(|listed| index < listed.index);
        below && index > self.adopted().index && self.network.listed(index).is_none()
    }

    /// Forgets all certified seals above the adopted one. `is_shown` as in [`Discarded`].
    pub fn discard(&mut self, is_shown: bool) {
        self.seals.forget_certified();
        let adopted = *self.adopted();
        self.finality.shown = adopted;
        self.finality.discarded = Some(Discarded { index: adopted.index + 1, is_shown });
    }

    /// A peer shows another certificate than we hold. If ours have not led to the listed checkpoint yet, they may be the false
    /// ones, and are discarded.
    pub fn distrust_certificates(&mut self) {
        if self.is_unconfirmed(self.certified_index()) {
            self.discard(false);
        }
    }

    /// The seals that were discarded since the last call. The caller forgets them, too, and fetches others.
    pub fn take_discarded(&mut self) -> Option<Discarded> {
        self.finality.discarded.take()
    }
}
