//! What only this repository's tests need. It is not offered, and may change with any version.
//!
//! May import: `shell`.

mod virtual_node;

pub use virtual_node::VirtualNode;
