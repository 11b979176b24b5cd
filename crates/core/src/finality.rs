//! Which seals are final. It owns the certificates, the newest certified and adopted seals, and the
//! halt when two seals conflict. How voters produce a certificate is in `consensus`.
//!
//! May import: `types`, `rules`, `contract`, `p2p`.

pub(crate) mod backoff;
pub mod certificates;
pub mod conflicting_certificates;
pub mod halt;
pub(crate) mod links;
pub(crate) mod newest;
