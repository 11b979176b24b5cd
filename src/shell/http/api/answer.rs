//! What all routes answer with: a document, an error, or what the core says to a request.

use hyper::StatusCode;
use hypernode_core::contract::event::{Answer, Request};
use hypernode_core::monitor::health::Health;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::super::document::Document;
use super::{ApiContext, ApiError, Submission};
use crate::shell::disk::store::StoreError;
use crate::shell::disk::text_encoding;
use crate::shell::engine::Failure;

pub(super) type Answered = Result<(StatusCode, Vec<u8>), ApiError>;

pub(super) fn ok<T: Serialize>(schema: &'static str, body: T) -> Answered {
    Ok((StatusCode::OK, Document::new(schema, body).to_json()))
}

/// The JSON body of a request, also if Windows has saved it. `code` is that of the error.
pub(super) fn parse<T: DeserializeOwned>(body: &[u8], code: &'static str) -> Result<T, ApiError> {
    let bad = |why: &dyn std::fmt::Display| ApiError::bad(code, why.to_string());
    let text = text_encoding::decode(body.to_vec()).map_err(|error| bad(&error))?;
    serde_json::from_str(&text).map_err(|error| bad(&error))
}

pub(super) fn failed(failure: &Failure) -> ApiError {
    ApiError::storage(failure.cause.clone(), failure.action)
}

pub(super) fn unreadable(error: StoreError) -> ApiError {
    ApiError::storage(error.to_string(), error.action())
}

/// Has the core do something, and waits until that is on disk.
pub(super) async fn ask(context: &ApiContext, request: Request) -> Result<Answer, ApiError> {
    let (sender, answer) = smol::channel::bounded(1);
    // Both fail in the same way: nobody is there to take it, or to answer.
    let sent = context.submissions.send(Submission { request, answer: sender }).await;
    let answer = answer.recv().await;
    answer.ok().filter(|_| sent.is_ok()).ok_or_else(no_storage)
}

pub(super) fn no_storage() -> ApiError {
    ApiError::storage("the node lost its storage", "ask /v1/status, then try again")
}

/// The HTTP status code of `/health`. Some programs look at nothing else.
pub(super) fn status_code(health: Health) -> StatusCode {
    match health {
        Health::Healthy => StatusCode::OK,
        Health::Starting | Health::Syncing => StatusCode::PARTIAL_CONTENT,
        Health::Degraded | Health::Halted | Health::StorageFailed => {
            StatusCode::SERVICE_UNAVAILABLE
        }
    }
}
