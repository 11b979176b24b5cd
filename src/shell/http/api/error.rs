//! Errors of the API: a status, a code that stays, a sentence, and what to do.

use hyper::StatusCode;
use hypernode_core::contract::event::WriteRefusal;
use hypernode_core::rules::refusal::Refusal;
use hypernode_core::types::decision::BALLOT_MAX;
use hypernode_core::types::record::{
    CONTENT_MAX, LONG_CONTENT_MAX, TOPIC_MAX, is_topic, is_topic_of_rules_2,
};
use serde_json::json;

use crate::shell::http::document::{NewRecord, VoteError};

/// Why a request is not done.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ApiError {
    pub status: StatusCode,
    pub code: &'static str,
    pub message: String,
    pub action: String,
    /// The method that the path is for, when the request has another.
    pub allowed: Option<&'static str>,
    /// In how many seconds the same request may be taken.
    pub retry_after: Option<u64>,
}

impl ApiError {
    pub(super) fn new(
        status: StatusCode,
        code: &'static str,
        message: impl Into<String>,
        action: impl Into<String>,
    ) -> ApiError {
        let (message, action) = (message.into(), action.into());
        ApiError { status, code, message, action, allowed: None, retry_after: None }
    }

    /// The request is wrong.
    pub(super) fn bad(code: &'static str, message: impl Into<String>) -> ApiError {
        ApiError::new(StatusCode::BAD_REQUEST, code, message, "correct the request")
    }

    /// The request is understood, and cannot be done as things are.
    pub(super) fn unprocessable(
        code: &'static str,
        message: impl Into<String>,
        action: &str,
    ) -> ApiError {
        ApiError::new(StatusCode::UNPROCESSABLE_ENTITY, code, message, action)
    }

    pub(super) fn not_found(message: impl Into<String>) -> ApiError {
        ApiError::new(
            StatusCode::NOT_FOUND,
            "not_found",
            message,
            "ask for something that is there",
        )
    }

    pub(super) fn method(allowed: &'static str) -> ApiError {
        let message = format!("this is for {allowed} only");
        let action = format!("use {allowed}");
        let status = StatusCode::METHOD_NOT_ALLOWED;
        let error = ApiError::new(status, "method_not_allowed", message, action);
        ApiError { allowed: Some(allowed), ..error }
    }

    /// The core is not there to ask.
    pub(super) fn storage(cause: impl Into<String>, action: impl Into<String>) -> ApiError {
        ApiError::new(StatusCode::SERVICE_UNAVAILABLE, "storage_failed", cause, action)
    }

    /// The rules refuse a message.
    pub(super) fn refused(why: Refusal) -> ApiError {
        let action = match why {
            Refusal::PoolFull | Refusal::TooEarly => "try again later",
            Refusal::InChain => "nothing: it has done its work",
            _ => "correct the message and sign it again",
        };
        ApiError::new(StatusCode::UNPROCESSABLE_ENTITY, why.code(), why.to_string(), action)
    }

    /// This node can invite nobody.
    pub(super) fn cannot_invite() -> ApiError {
        ApiError::new(
            StatusCode::UNPROCESSABLE_ENTITY,
            "cannot_invite",
            "only members can invite: this node is not admitted yet, or its network takes its members from a PoW ledger",
            "a new member waits for two rounds; see `hypernode members`",
        )
    }

    /// Nobody can vote for this.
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
        let status = StatusCode::UNPROCESSABLE_ENTITY;
        ApiError::new(status, why.code(), why.to_string(), action)
    }

    /// This node cannot vote like that.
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
        ApiError::new(StatusCode::UNPROCESSABLE_ENTITY, why.code(), message, action)
    }

    /// Whether something can be a record under the rules that hold.
    pub(super) fn check_record(new: &NewRecord, has_rules_2: bool) -> Result<(), ApiError> {
        if new.content.is_empty() {
            return Err(ApiError::unprocessable(
                "empty",
                "there is nothing to write",
                "give a text",
            ));
        }
        let (most, marks) = if has_rules_2 { (LONG_CONTENT_MAX, " :") } else { (CONTENT_MAX, "") };
        let bytes = new.content.len();
        if bytes > most {
            let message = format!("the text has {bytes} bytes, at most {most} are possible");
            let action = match bytes <= LONG_CONTENT_MAX {
                true => {
                    "write it in several records, or wait until `hypernode status` shows rules 2"
                }
                false => "write it in several records",
            };
            return Err(ApiError::unprocessable("too_long", message, action));
        }
        if !(is_topic(&new.topic) || has_rules_2 && is_topic_of_rules_2(&new.topic)) {
            let message = format!(
                "a topic has at most {TOPIC_MAX} letters, digits, and the characters . - _ /{marks}"
            );
            let action = match is_topic_of_rules_2(&new.topic) {
                true => "choose another topic, or wait until `hypernode status` shows rules 2",
                false => "choose another topic",
            };
            return Err(ApiError::unprocessable("bad_topic", message, action));
        }
        Ok(())
    }

    /// This node writes nothing at present, or not this.
    ///
    /// `next_round` is in how many seconds the next round begins.
    pub(super) fn refused_record(why: WriteRefusal, next_round: u64) -> ApiError {
        let (status, code, message, action) = match why {
            WriteRefusal::Invalid => (
                StatusCode::UNPROCESSABLE_ENTITY,
                "bad_record",
                "this is no record".to_owned(),
                "give a text of 1 to 1024 bytes",
            ),
            WriteRefusal::NoMember => (
                StatusCode::UNPROCESSABLE_ENTITY,
                "not_a_member",
                "this node is no member, so it cannot write".to_owned(),
                "ask a member to admit it",
            ),
            WriteRefusal::NotReady => (
                StatusCode::SERVICE_UNAVAILABLE,
                "not_ready",
                "this node signs nothing at present, or its chain is old".to_owned(),
                "see `hypernode status`, and try again",
            ),
            WriteRefusal::Share => (
                StatusCode::TOO_MANY_REQUESTS,
                "quota",
                format!(
                    "this node has as many texts waiting as it may; there is room again when some of them are sealed, in about {next_round} s"
                ),
                "try again then",
            ),
            WriteRefusal::KeyUsed => (
                StatusCode::UNPROCESSABLE_ENTITY,
                "key_used",
                "another text was written with this idempotency key".to_owned(),
                "take a new key for each text",
            ),
            WriteRefusal::Gap { next } => (
                StatusCode::UNPROCESSABLE_ENTITY,
                "gap",
                format!("the next record of this node has the number {next}"),
                "write that one first",
            ),
        };
        let retry_after = (code == "quota").then_some(next_round);
        ApiError { retry_after, ..ApiError::new(status, code, message, action) }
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
