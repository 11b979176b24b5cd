//! What the handlers of all routes share: asking the core, and building answers.

use hyper::StatusCode;
use hyper::body::Bytes;
use hypernode_core::contract::event::{Answer, Request};
use hypernode_core::report::health::Health;
use serde::Serialize;

use super::{ApiContext, ApiError, Submission};
use crate::api_types::Document;

/// The result of a route's handler: the status and body of its answer, or an error.
pub type ApiResult = Result<(StatusCode, Vec<u8>), ApiError>;
/// Like [`ApiResult`], with the media type that the handler has chosen.
pub type RawResult = Result<(StatusCode, &'static str, Bytes), ApiError>;

pub fn ok<T: Serialize>(schema: &'static str, body: T) -> ApiResult {
    Ok((StatusCode::OK, Document::new(schema, body).to_json()))
}

/// Submits a request to the core, and waits for the answer, which comes once its effects are on
/// disk.
pub async fn ask_core(context: &ApiContext, request: Request) -> Result<Answer, ApiError> {
    let (sender, answer) = smol::channel::bounded(1);
    // Sending and receiving fail for the same reason: the core is gone.
    let submission = Submission { request, answer: sender };
    context.submissions.send(submission).await.map_err(|_| no_storage_error())?;
    answer.recv().await.map_err(|_| no_storage_error())
}

pub(super) fn no_storage_error() -> ApiError {
    ApiError::storage_failed("the node lost its storage", "ask /v1/status, then try again")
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
