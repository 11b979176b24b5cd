//! Errors of the API. Each has an HTTP status, a stable code, a message, and advice on what to do.

use hyper::StatusCode;
use hypernode_core::contract::event::WriteRefusal;
use hypernode_core::rules::refusal::Refusal;
use hypernode_core::search::record::NewRecord;
use hypernode_core::types::decision::BALLOT_MAX;
use hypernode_core::types::record::{
    CONTENT_MAX, LONG_CONTENT_MAX, TOPIC_MAX, is_topic, is_topic_of_rules_2,
};
use hypernode_units::short_form::AmbiguousPrefixError;
use serde_json::json;

use crate::api_types::VoteError;
use crate::disk::lmdb::StoreError;
use crate::disk::tokens::TokenError;
use crate::engine::CoreError;

/// Why the API has refused a request, or failed to carry it out.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ApiError {
    pub status: StatusCode,
    pub code: &'static str,
    pub message: String,
    pub action: String,
    /// The methods that the path accepts, if the request has used another.
    pub allowed: Option<&'static str>,
    /// In how many seconds the client should try again.
    pub retry_after: Option<u64>,
}

impl ApiError {
    pub fn new(
        status: StatusCode,
        code: &'static str,
        message: impl Into<String>,
        action: impl Into<String>,
    ) -> ApiError {
        ApiError {
            status,
            code,
            message: message.into(),
            action: action.into(),
            allowed: None,
            retry_after: None,
        }
    }

    pub fn with_advice(self, action: &str) -> ApiError {
        ApiError { action: action.to_owned(), ..self }
    }

    /// A 400 error: the request is malformed.
    pub fn bad_request(code: &'static str, message: impl Into<String>) -> ApiError {
        ApiError::new(StatusCode::BAD_REQUEST, code, message, "correct the request")
    }

    pub fn bad_query(message: impl Into<String>) -> ApiError {
        ApiError::bad_request("bad_query", message)
    }

    /// A 403 error: this client may not do that.
    pub fn forbidden(code: &'static str, message: &str, action: &str) -> ApiError {
        ApiError::new(StatusCode::FORBIDDEN, code, message, action)
    }

    /// A 409 error: the request contradicts what is there.
    pub fn conflict(code: &'static str, message: &str, action: &str) -> ApiError {
        ApiError::new(StatusCode::CONFLICT, code, message, action)
    }

    /// A 503 error: the same request may succeed later.
    pub fn unavailable(code: &'static str, why: impl Into<String>, action: &str) -> ApiError {
        ApiError::new(StatusCode::SERVICE_UNAVAILABLE, code, why, action)
    }

    /// A 422 error: the request is well-formed, but cannot be carried out in the present state.
    pub fn unprocessable(code: &'static str, message: impl Into<String>, action: &str) -> ApiError {
        ApiError::new(StatusCode::UNPROCESSABLE_ENTITY, code, message, action)
    }

    pub fn not_found(message: impl Into<String>) -> ApiError {
        let action = "ask for something that is there";
        ApiError::new(StatusCode::NOT_FOUND, "not_found", message, action)
    }

    pub(super) fn method_not_allowed(allowed: &'static str) -> ApiError {
        let message = format!("this is for {allowed} only");
        let action = format!("use {allowed}");
        let status = StatusCode::METHOD_NOT_ALLOWED;
        let error = ApiError::new(status, "method_not_allowed", message, action);
        ApiError { allowed: Some(allowed), ..error }
    }

    /// A 503 error: the node's storage has failed.
    pub fn storage_failed(cause: impl Into<String>, action: &str) -> ApiError {
        ApiError::unavailable("storage_failed", cause, action)
    }

    /// The error for a submitted message that the rules refuse.
    pub(super) fn refused_message(why: Refusal) -> ApiError {
        let action = match why {
            Refusal::PoolFull | Refusal::TooEarly => "try again later",
            Refusal::InChain => "nothing: it has done its work",
            _ => "correct the message and sign it again",
        };
        ApiError::unprocessable(why.code(), why.to_string(), action)
    }

    pub(crate) fn no_address(action: &str) -> ApiError {
        let message = "this node does not know where others can reach it";
        ApiError::unprocessable("no_address", message, action)
    }

    pub(super) fn cannot_invite() -> ApiError {
        ApiError::unprocessable(
            "cannot_invite",
            "only members can invite: this node is not admitted yet, or its network takes its members from a PoW ledger",
            "a new member waits for two rounds; see `hypernode members`",
        )
    }

    /// The error for a vote on a decision that is not possible.
    pub(super) fn bad_vote(why: &VoteError) -> ApiError {
        let action = match why {
            VoteError::NoMember(_) => "see who there is with `hypernode members`",
            VoteError::NameTaken(_) => "choose another name",
            VoteError::IsSo | VoteError::HasRules2 => "see `hypernode members`",
            VoteError::LastVoter => {
                "have others admitted who can decide: all that run, from four members on"
            }
            VoteError::NoParameter(_) => {
                "look at the names, or update hypernode if it is a new one"
            }
            VoteError::OutOfBounds { .. } => "choose a value in between",
            VoteError::LeftBehind(_) => "wait until they are updated and run, or give --force",
            VoteError::NeedsRules2 => "see `hypernode members upgrade --help`",
        };
        ApiError::unprocessable(why.code(), why.to_string(), action)
    }

    /// The error for a vote that the core refuses to cast.
    pub(super) fn refused_vote(why: Refusal) -> ApiError {
        let (message, action) = match why {
            Refusal::Unregistered => {
                ("this node is no member, so it has no vote".to_owned(), "ask a member to admit it")
            }
            Refusal::Ballot => (
                format!(
                    "a node votes for {BALLOT_MAX} decisions at a time at most, and where a PoW ledger says who is registered, only on parameters, void and unvoid"
                ),
                "wait until a vote is over, or take one back with --no",
            ),
            _ => (why.to_string(), "try again later"),
        };
        ApiError::unprocessable(why.code(), message, action)
    }

    /// Checks a record's length and topic against the rules in force.
    pub(super) fn check_record(new: &NewRecord, has_rules_2: bool) -> Result<(), ApiError> {
        if new.content.is_empty() {
            return Err(ApiError::unprocessable(
                "empty",
                "there is nothing to write",
                "give a text",
            ));
        }

        let bytes_max = if has_rules_2 { LONG_CONTENT_MAX } else { CONTENT_MAX };
        let bytes = new.content.len();
        if bytes > bytes_max {
            let message = format!("the text has {bytes} bytes, at most {bytes_max} are possible");
            let action = if bytes <= LONG_CONTENT_MAX {
                "write it in several records, or wait until `hypernode status` shows rules 2"
            } else {
                "write it in several records"
            };
            return Err(ApiError::unprocessable("too_long", message, action));
        }

        let is_allowed = is_topic(&new.topic) || (has_rules_2 && is_topic_of_rules_2(&new.topic));
        if !is_allowed {
            let colon = if has_rules_2 { " :" } else { "" };
            let message = format!(
                "a topic has at most {TOPIC_MAX} letters, digits, and the characters . - _ /{colon}"
            );
            let action = if is_topic_of_rules_2(&new.topic) {
                "choose another topic, or wait until `hypernode status` shows rules 2"
            } else {
                "choose another topic"
            };
            return Err(ApiError::unprocessable("bad_topic", message, action));
        }
        Ok(())
    }

    /// The error for a record that the core refuses to write.
    pub(super) fn refused_record(why: WriteRefusal, seconds_to_next_round: u64) -> ApiError {
        match why {
            WriteRefusal::Invalid => ApiError::unprocessable(
                "bad_record",
                "this is no record",
                "give a text that is not empty, of at most 60 KiB, or 1024 bytes under rules 1",
            ),
            WriteRefusal::NoMember => ApiError::unprocessable(
                "not_a_member",
                "this node is no member, so it cannot write",
                "ask a member to admit it",
            ),
            WriteRefusal::NotReady => ApiError::unavailable(
                "not_ready",
                "this node signs nothing at present, or its chain is old",
                "see `hypernode status`, and try again",
            ),
            WriteRefusal::Share => {
                let message = format!(
                    "this node has as many texts waiting as it may; there is room again when some of them are sealed, in about {seconds_to_next_round} s"
                );
                let error = ApiError::new(
                    StatusCode::TOO_MANY_REQUESTS,
                    "quota",
                    message,
                    "try again then",
                );
                ApiError { retry_after: Some(seconds_to_next_round), ..error }
            }
            WriteRefusal::KeyUsed => ApiError::unprocessable(
                "key_used",
                "another text was written with this idempotency key",
                "take a new key for each text",
            ),
            WriteRefusal::Gap { next } => ApiError::unprocessable(
                "gap",
                format!("the next record of this node has the number {next}"),
                "write that one first",
            ),
        }
    }

    pub(super) fn to_json(&self) -> Vec<u8> {
        let mut error = json!({"code": self.code, "message": self.message, "action": self.action});
        if let Some(seconds) = self.retry_after {
            error["retry_after"] = seconds.into();
        }
        let error = json!({ "error": error });
        format!("{error}\n").into_bytes()
    }
}

impl From<&CoreError> for ApiError {
    fn from(failure: &CoreError) -> ApiError {
        ApiError::storage_failed(failure.cause.clone(), failure.action)
    }
}

impl From<StoreError> for ApiError {
    fn from(error: StoreError) -> ApiError {
        ApiError::storage_failed(error.to_string(), error.action())
    }
}

impl From<TokenError> for ApiError {
    fn from(error: TokenError) -> ApiError {
        match error {
            TokenError::Io(..) => ApiError::storage_failed(error.to_string(), error.advice()),
            TokenError::BadName | TokenError::BadHash => {
                ApiError::bad_request(error.code(), error.to_string()).with_advice(error.advice())
            }
            _ => ApiError::unprocessable(error.code(), error.to_string(), error.advice()),
        }
    }
}

impl From<getrandom::Error> for ApiError {
    fn from(error: getrandom::Error) -> ApiError {
        ApiError::storage_failed(error.to_string(), "try again")
    }
}

impl From<AmbiguousPrefixError> for ApiError {
    fn from(error: AmbiguousPrefixError) -> ApiError {
        ApiError::bad_request(AmbiguousPrefixError::CODE, error.0)
            .with_advice(AmbiguousPrefixError::ADVICE)
    }
}

/// Replaces the message of a storage error, which may name a path, for a client without a token.
pub(super) fn redact_storage_error(error: impl Into<ApiError>) -> ApiError {
    ApiError { message: "the node cannot read its database".to_owned(), ..error.into() }
}
