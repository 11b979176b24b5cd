//! What users have written against a release keeps working: Rust paths, commands and JSON keys.
//! `tests/released/README.md` says how the lists were made.

#![allow(clippy::unwrap_used, reason = "what fails here fails the test")]

mod json_keys;
mod published;
mod usage;

#[rustfmt::skip]
#[path = "../released/0.1.0/generic_methods.rs"]
mod generic_methods_0_1_0;
#[rustfmt::skip]
#[path = "../released/0.2.0/generic_methods.rs"]
mod generic_methods_0_2_0;
#[rustfmt::skip]
#[path = "../released/0.3.0/generic_methods.rs"]
mod generic_methods_0_3_0;
#[rustfmt::skip]
#[path = "../released/0.4.0/generic_methods.rs"]
mod generic_methods_0_4_0;
#[rustfmt::skip]
#[path = "../released/0.5.0/generic_methods.rs"]
mod generic_methods_0_5_0;
#[rustfmt::skip]
#[path = "../released/0.6.0/generic_methods.rs"]
mod generic_methods_0_6_0;
#[rustfmt::skip]
#[path = "../released/one_node.rs"]
mod one_node;
#[rustfmt::skip]
#[path = "../released/0.1.0/paths.rs"]
mod paths_0_1_0;
#[rustfmt::skip]
#[path = "../released/0.2.0/paths.rs"]
mod paths_0_2_0;
#[rustfmt::skip]
#[path = "../released/0.3.0/paths.rs"]
mod paths_0_3_0;
#[rustfmt::skip]
#[path = "../released/0.4.0/paths.rs"]
mod paths_0_4_0;
#[rustfmt::skip]
#[path = "../released/0.5.0/paths.rs"]
mod paths_0_5_0;
#[rustfmt::skip]
#[path = "../released/0.6.0/paths.rs"]
mod paths_0_6_0;
