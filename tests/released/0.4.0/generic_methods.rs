//! The public methods of the release that `paths.rs` cannot name without the types of their arguments, except for those
//! that 0.3.0 had.

#![allow(unused, reason = "it only has to compile")]

fn methods() {
    let _ = hypernode_core::monitor::health::Reason::new("", "");
    let _ = hypernode_core::types::pow::LedgerTip::new(0, std::iter::empty());
}
