//! Calls to servers outside the network: which addresses we may call, curl, time limits, and the
//! services that take alerts or help members to find each other.
//!
//! May import: `host`, `net`.

use std::fs::File;
use std::io::{self, Seek, Write};
use std::time::Instant;

use rustix::fs::{MemfdFlags, memfd_create};
use smol::Timer;
use smol::future::FutureExt;

pub use crate::net::token_bucket::now as instant;

pub mod curl;
pub mod guard;
pub(crate) mod mailbox;
pub mod race;
pub(crate) mod stun;

/// Waits for `work`. Returns `None` if the deadline comes first.
pub async fn until<T>(deadline: Instant, work: impl Future<Output = T>) -> Option<T> {
    let expiry = async {
        Timer::at(deadline).await;
        None
    };
    // The timer is asked first, so that a target that never stops sending cannot outlast it.
    expiry.or(async { Some(work.await) }).await
}

/// A file for the input or output of a child. It never blocks like a pipe, and needs no disk.
pub fn memory_file(content: &str) -> io::Result<File> {
    let mut file = File::from(memfd_create("outbound", MemfdFlags::CLOEXEC)?);
    file.write_all(content.as_bytes())?;
    file.rewind()?;
    Ok(file)
}
