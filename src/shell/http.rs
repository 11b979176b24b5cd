//! The API. It owns the server with its routes, the JSON documents that they answer with, and the
//! client that commands use.
//!
//! May import: `host`, `disk`, `net`, `engine`.

pub mod api;
pub mod client;
pub mod document;
