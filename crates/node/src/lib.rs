//! A node on a real machine. It owns the thin IO around the core: disk, network, clock, the HTTP
//! server and the page. It makes no decision that a test would miss.
//!
//! Start at `driver`. Side products plug in at `http::api::app`.

#![warn(unreachable_pub)]

pub mod api_types;
pub mod apps;
pub mod archive;
pub mod disk;
pub mod driver;
pub mod engine;
pub mod health;
pub mod host;
pub mod http;
pub mod memory;
pub mod net;
pub mod outbound;
pub mod settings;
pub mod telemetry;
pub mod virtual_node;
