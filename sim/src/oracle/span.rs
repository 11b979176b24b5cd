//! Which blocks of a chain lie between two seals.

use super::{Judged, Sealed};

/// The blocks after a seal, up to the next one.
pub fn span<'a>(chain: &[&'a Judged], seals: &[&Sealed], at: usize) -> Vec<&'a Judged> {
    let from = seals[at].checkpoint.height;
    let to = seals.get(at + 1).map(|next| next.checkpoint.height);
    let of = |block: &&&Judged| {
        block.point.height > from && to.is_none_or(|to| block.point.height <= to)
    };
    chain.iter().filter(of).copied().collect()
}
