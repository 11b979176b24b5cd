//! What only the packages of this repository use. It is not offered, and may change with any
//! version.

#[cfg(feature = "scenarios")]
pub use crate::coin::search::{Outcome, SEQUENCES, try_sequence};
pub use crate::coin::{COIN_NODES_MIN, CoinReport, draw_coin_options, run_coin, shrink_coin};
