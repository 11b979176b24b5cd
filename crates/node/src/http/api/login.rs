//! Logging in to the page with a password, and claiming a node by setting one. It needs only a data
//! directory, so it also works on a board that has no node yet.

use std::cell::{Cell, RefCell};
use std::io;
use std::net::IpAddr;
use std::path::Path;
use std::rc::Rc;

use hyper::StatusCode;
use hyper::header::CONTENT_TYPE;
use hyper::http::request::Parts;
use hypernode_core::types::clock::{Monotonic, words};
use hypernode_core::types::hash::Hash;
use hypernode_http::RequestSender;
use serde::{Deserialize, Serialize};

use super::port::is_in_home_network;
use super::{ApiError, client_id};
pub use crate::disk::login_file::LoginFile;
use crate::disk::login_file::LoginRecord;
use crate::disk::restore_file::LastBackup;
use crate::disk::tokens::TokenFile;
use crate::host::clock::SystemClock;
use crate::host::{card, random};
use attempts::AttemptLimiter;
use password::Hasher;
pub(crate) use password::MEMORY_BYTES;

mod attempts;
mod password;

/// The least and the most characters of a password.
pub const PASSWORD_CHARS_MIN: usize = 8;
const PASSWORD_CHARS_MAX: usize = 256;
/// How often the time of an open claim is saved. A restart adds this much to it at most.
const SAVE_INTERVAL_MS: u64 = 30_000;

/// The password of a node, and the attempts to guess it.
pub struct Login {
    file: LoginFile,
    tokens: TokenFile,
    attempts: RefCell<AttemptLimiter>,
    hasher: Hasher,
    clock: Rc<SystemClock>,
    /// The time up to which the file's `claim_ms_left` is counted down.
    counted_until: Cell<Monotonic>,
    next_save: Cell<Monotonic>,
}

/// Who sends a password.
#[derive(Debug, Clone, Copy)]
pub struct Visitor {
    id: u32,
    pub is_at_home: bool,
    /// The digest of the token that came with the request, which may be no valid one.
    token: Option<Hash>,
}

/// The body of `POST /login` and `POST /claim`.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub struct PasswordRequest {
    pub password: String,
}

/// How a visitor can log in (`hypernode.login/1`).
#[derive(Debug, Serialize)]
pub struct LoginDocument {
    pub has_password: bool,
    /// Null unless this is a card that waits for its first visitor, and this visitor is at home.
    pub claim_seconds_left: Option<u64>,
    /// Whether this visitor's token is that of a link which may set the password.
    pub has_claim_link: bool,
    /// Whether the node runs our card image, on which a file can reset the password.
    pub is_card: bool,
}

/// The token of a visitor who has logged in (`hypernode.session/1`).
#[derive(Debug, Serialize)]
pub struct SessionDocument {
    /// A token that may write.
    pub token: String,
}

impl Visitor {
    /// A client of the Unix socket. It is not at home, so it cannot claim: the socket's group must
    /// not get the password, which guards the cold key.
    pub const ON_SOCKET: Visitor =
        Visitor { id: attempts::OWNER_CLIENT, is_at_home: false, token: None };

    /// The sender of a request from the address `client` to our address `own`.
    pub fn new(request: &Parts, client: IpAddr, own: IpAddr) -> Visitor {
        // A proxy in the home network connects for the whole world.
        let sender = RequestSender::new(request);
        let is_at_home = !sender.is_forwarded() && is_in_home_network(client, own);
        let token = sender.bearer_token().map(TokenFile::digest);
        Visitor { id: client_id(client), is_at_home, token }
    }
}

impl Login {
    /// An open claim is counted down from the start of `clock`.
    pub fn new(data_dir: &Path, clock: Rc<SystemClock>) -> Login {
        Login {
            file: LoginFile::in_dir(data_dir),
            tokens: TokenFile::in_dir(data_dir),
            attempts: RefCell::default(),
            hasher: Hasher::default(),
            clock,
            counted_until: Cell::default(),
            next_save: Cell::new(Monotonic(SAVE_INTERVAL_MS)),
        }
    }

    /// Counts down the time of an open claim. Call this every few seconds.
    pub fn tick(&self, now: Monotonic) {
        if now < self.next_save.get() {
            return;
        }
        self.next_save.set(now.plus(SAVE_INTERVAL_MS));
        let Ok(record) = self.file.read() else { return };
        let updated =
            LoginRecord { claim_ms_left: self.claim_ms_left(&record, now), ..record.clone() };
        // Time that cannot be saved keeps counting in memory, so a full disk ends the claim too.
        let is_saved = updated == record || self.file.write(&updated).is_ok();
        if is_saved {
            self.counted_until.set(now);
        }
    }

    pub fn state(&self, visitor: Visitor, now: Monotonic) -> Result<LoginDocument, ApiError> {
        let record = self.file.read().map_err(file_error)?;
        let seconds = self.claim_ms_left(&record, now).div_ceil(1_000);
        let has_claim_link = match record.claim_token {
            Some(token) if visitor.token == Some(token) => self.tokens.find(token)?.is_some(),
            _ => false,
        };
        Ok(LoginDocument {
            has_claim_link,
            has_password: record.password_hash.is_some(),
            claim_seconds_left: (seconds > 0 && visitor.is_at_home).then_some(seconds),
            is_card: card::runs_card_image(),
        })
    }

    /// Sets the password for whoever has the link for that, or for the first visitor from the home
    /// network while a card's claim is open.
    pub async fn claim(
        &self,
        visitor: Visitor,
        password: &str,
    ) -> Result<SessionDocument, ApiError> {
        self.require_right_to_claim(visitor)?;
        check_new_password(password)?;

        self.count_attempt(visitor)?;
        let hash = self.hasher.hash(password, random::bytes()?).await;
        self.attempts.borrow_mut().refund(visitor.id);

        // Another visitor may have been faster.
        self.require_right_to_claim(visitor)?;
        log::info!("a visitor has claimed this node, and set the page's password");
        self.replace_password(hash)
    }

    pub async fn log_in(
        &self,
        visitor: Visitor,
        password: &str,
    ) -> Result<SessionDocument, ApiError> {
        self.check_password(visitor, password).await?;
        Ok(SessionDocument { token: self.tokens.add_login(self.clock.now().wall)? })
    }

    /// Replaces the password `old`, and ends all logins.
    pub(crate) async fn change_password(
        &self,
        visitor: Visitor,
        old: &str,
        new: &str,
    ) -> Result<SessionDocument, ApiError> {
        check_new_password(new)?;
        let old_hash = self.check_password(visitor, old).await?;
        let hash = self.hasher.hash(new, random::bytes()?).await;
        if self.stored_hash()? != old_hash {
            return Err(wrong_password_error());
        }
        self.replace_password(hash)
    }

    /// Whether the node has a password, or has lost the file with it. A damaged file must not open
    /// up what the password guards.
    pub fn requires_password(&self) -> Result<bool, ApiError> {
        let record = self.file.read().map_err(file_error)?;
        Ok(record.password_hash.is_some() || self.file.was_lost())
    }

    /// Whether this backup is locked with another password than the current one, because ours has
    /// changed since, or because the backup came from another board.
    pub(crate) fn has_changed_since(&self, backup: &LastBackup) -> Result<bool, ApiError> {
        let earlier = self.file.read().map_err(file_error)?.earlier_backup;
        Ok(backup.has_other_password || (earlier.is_some() && earlier == backup.made_at))
    }

    /// Fails unless this is the node's password. Returns its hash.
    pub async fn check_password(
        &self,
        visitor: Visitor,
        password: &str,
    ) -> Result<String, ApiError> {
        let hash = self.stored_hash()?;
        self.count_attempt(visitor)?;
        let is_correct = self.hasher.matches(password, &hash).await;
        // The password may have been replaced while we computed.
        if !is_correct || self.stored_hash()? != hash {
            return Err(wrong_password_error());
        }
        self.attempts.borrow_mut().refund(visitor.id);
        Ok(hash)
    }

    fn require_right_to_claim(&self, visitor: Visitor) -> Result<(), ApiError> {
        let state = self.state(visitor, self.clock.now().mono)?;
        if state.has_claim_link || state.claim_seconds_left.is_some() {
            return Ok(());
        }

        if !visitor.is_at_home {
            let message =
                "without a link, only a visitor from the home network can set a card's password";
            let action = "connect to the same wifi or router as the board, without a proxy, or open \
                          the link that `hypernode page --reset-password` prints";
            return Err(ApiError::forbidden("foreign_client", message, action));
        }
        let message = "only a new card lets its first visitor set the password, within an hour";
        Err(ApiError::forbidden("claim_closed", message, NEW_CLAIM_ADVICE))
    }

    fn claim_ms_left(&self, record: &LoginRecord, now: Monotonic) -> u64 {
        record.claim_ms_left.saturating_sub(now.since(self.counted_until.get()))
    }

    fn stored_hash(&self) -> Result<String, ApiError> {
        self.file.read().map_err(file_error)?.password_hash.ok_or_else(|| {
            ApiError::conflict("no_password", "this node has no password", NEW_CLAIM_ADVICE)
        })
    }

    fn count_attempt(&self, visitor: Visitor) -> Result<(), ApiError> {
        self.attempts.borrow_mut().count(visitor.id, self.clock.now().mono).map_err(|wait_ms| {
            let seconds = wait_ms.div_ceil(1_000);
            let action = format!("try again in {}", words(seconds * 1_000));
            let message = "too many wrong passwords";
            let error =
                ApiError::new(StatusCode::TOO_MANY_REQUESTS, "too_many_attempts", message, action);
            ApiError { retry_after: Some(seconds), ..error }
        })
    }

    fn replace_password(&self, hash: String) -> Result<SessionDocument, ApiError> {
        // The logins end first, so that none outlives its password after a crash.
        self.tokens.revoke_logins()?;
        self.file.write(&self.file.new_record(hash)).map_err(file_error)?;
        Ok(SessionDocument { token: self.tokens.add_login(self.clock.now().wall)? })
    }
}

const NEW_CLAIM_ADVICE: &str = "to set one, open the link that `hypernode page --reset-password` prints, or see \"Log in\" in the manual";

/// Refuses a body that a form of another site could have sent. Old browsers name no `Origin` for
/// forms, but no form can send JSON's media type.
pub fn require_json(request: &Parts) -> Result<(), ApiError> {
    let named = request.headers.get(CONTENT_TYPE).and_then(|header| header.to_str().ok());
    let media_type = named.and_then(|text| text.split(';').next()).unwrap_or_default();
    if media_type.trim().eq_ignore_ascii_case("application/json") {
        return Ok(());
    }
    let action = "send the header `Content-Type: application/json`";
    Err(ApiError::forbidden("foreign_origin", "a form may not send a password", action))
}

fn check_new_password(password: &str) -> Result<(), ApiError> {
    if (PASSWORD_CHARS_MIN..=PASSWORD_CHARS_MAX).contains(&password.chars().count()) {
        return Ok(());
    }
    let message = format!("a password has {PASSWORD_CHARS_MIN} to {PASSWORD_CHARS_MAX} characters");
    Err(ApiError::bad_request("bad_password", message).with_advice("choose another"))
}

fn wrong_password_error() -> ApiError {
    ApiError::forbidden("wrong_password", "the password is wrong", "try again")
}

/// The error names no path, since clients without a token see it.
fn file_error(error: io::Error) -> ApiError {
    let message = format!("the node cannot use its file login.json: {}", error.kind());
    ApiError::storage_failed(message, "check whether its disk is full or read-only")
}
