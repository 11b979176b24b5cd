//! Which seals hold. It owns the certificates, which seal is the newest certified and the newest
//! adopted one, and the halt when two of them conflict. How voters come to a certificate is in `consensus`.
//!
//! May import: `types`, `rules`, `contract`, `p2p`.

pub mod certificates;
pub mod conflicting_certificates;
pub mod halt;
pub(crate) mod links;
pub(crate) mod newest;
