//! The commands of the group "Tools": the simulator, a PoW ledger to play with, and what describes
//! the program itself.
//!
//! May import: `taken_options`, `maintain`.

pub(super) mod completions;
pub(super) mod help;
pub(super) mod man;
pub(super) mod pow_ledger;
#[cfg(test)]
mod reference;
pub(crate) mod suggest;
pub(super) mod tree;
pub(super) mod version;
