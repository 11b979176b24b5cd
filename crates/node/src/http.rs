//! The API. It owns the server with its routes, the page, and the client that commands use.
//!
//! May import: `settings`, `api_types`, `host`, `disk`, `net`, `engine`, `archive`, `health`, `outbound`.

pub mod api;
pub mod client;
pub mod page;

pub use api::login;
