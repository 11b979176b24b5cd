//! Values and their encoding. No decisions, no IO, no clock.
//!
//! May import: nothing.

pub mod address;
pub mod allowance;
pub mod block;
pub mod checkpoint;
pub mod clock;
pub mod codec;
pub mod cold_key;
pub mod contact;
pub mod decision;
pub mod endpoint;
pub mod evidence;
pub mod hash;
pub mod header;
pub mod hex;
pub mod host_port;
pub mod invitation;
pub mod key;
pub(crate) mod layered_set;
pub mod member_test;
pub mod memo;
pub mod merkle;
pub mod message;
pub mod name;
pub mod network;
mod order;
pub(crate) mod peer;
pub mod peer_record;
pub mod point;
pub mod pow;
pub mod record;
pub mod rng;
pub mod seal;
pub mod shared_list;
pub mod sign;
pub mod text;
pub mod toml_size;
pub mod tx;
pub mod version;
pub mod watch;
