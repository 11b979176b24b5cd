//! Internal to hypernode: this package promises nothing, and may change with any version.
//!
//! The node's API, the store, the gateway and the EVM all answer through [`server`], each with its
//! own limits, and check with [`RequestSender`] where a request comes from. Commands and programs ask through
//! [`client`]. [`json`] is the JSON form of protobuf messages, and [`text`] decodes bodies and files.
//! Tasks wake each other with [`signal`].

#![warn(unreachable_pub)]

pub mod client;
pub mod json;
pub mod server;
pub mod signal;
mod source;
pub mod text;

use std::time::Duration;

use http_body_util::{BodyExt, LengthLimitError, Limited};
use hyper::body::{Bytes, Incoming};
use smol::future::FutureExt;
use smol::{Timer, io};
pub use source::RequestSender;

/// Reads a whole body. A body longer than `bytes_max` fails with [`io::ErrorKind::FileTooLarge`].
pub async fn read_body(body: Incoming, bytes_max: usize) -> io::Result<Bytes> {
    match Limited::new(body, bytes_max).collect().await {
        Ok(whole) => Ok(whole.to_bytes()),
        Err(error) if error.is::<LengthLimitError>() => {
            Err(io::Error::new(io::ErrorKind::FileTooLarge, error))
        }
        Err(error) => Err(io::Error::other(error)),
    }
}

/// Runs `work`, and returns `None` if it takes longer than `time`.
pub async fn timeout<T>(time: Duration, work: impl Future<Output = T>) -> Option<T> {
    let expired = async {
        Timer::after(time).await;
        None
    };
    async { Some(work.await) }.or(expired).await
}
