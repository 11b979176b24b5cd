//! What a space needs of a node.

use crate::error::Error;

/// The agreed order of records. [`Node`](crate::Node) is the real one.
#[allow(async_fn_in_trait, reason = "its futures stay on the thread that has made them")]
pub trait Log: Send + 'static {
    /// Has these texts written in their order. With the same key they are written once, however often this is called.
    async fn write(&self, topic: &str, key: &str, texts: &[String]) -> Result<(), Error>;

    /// Hands over each sealed record of a topic after the one with this id, or from the first on. Ends only when it fails.
    async fn follow(
        &self,
        topic: &str,
        after: Option<&str>,
        take: impl AsyncFnMut(Sealed),
    ) -> Error;
}

/// A record that is final.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Sealed {
    /// Its place in the order, the same at each member.
    pub id: String,
    /// The public key of its writer, in hex.
    pub sender: String,
    /// Whether this member has written it.
    pub is_own: bool,
    /// The time of its block, in Unix milliseconds.
    pub time_ms: u64,
    pub text: String,
}
