//! Which seals hold. It owns the certificates, checked one after another from genesis, and the halt
//! when two of them conflict. How voters come to a certificate is in `consensus`.
//!
//! May import: `types`, `rules`, `contract`, `p2p`.

pub mod certificates;
pub mod conflicting_certificates;
pub mod halt;
