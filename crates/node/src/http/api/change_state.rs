//! The change of a node that is under way, such as a start in another network. `node_change.rs` has
//! its routes and steps.

use std::cell::{Cell, RefCell, RefMut};
use std::path::Path;

use serde::Serialize;
use serde_json::Value;
use smol::channel::{Receiver, Sender};

use super::error::ApiError;
use crate::api_types::{Invitation, ListingDocument};

/// Opens the backup file in a request. Returns its summary, and the setup request that restores it.
pub type BackupOpener = fn(&Value) -> Result<(Value, Value), ApiError>;

/// Prepares the files of a change. This is a trait because the work needs the configuration, which
/// the API does not know.
///
/// After one of the `plan_` methods has succeeded, the next start carries the change out.
pub trait ChangeFiles {
    /// The invitation in a pasted text, or else the summary of the public network that it names.
    fn preview(&self, text: &str) -> Result<(Option<Invitation>, Value), ApiError>;
    /// The function that opens a backup file. It is not a method, since it takes seconds and so
    /// runs on another thread.
    fn backup_opener(&self) -> BackupOpener;
    /// Validates and stores what a new node is to join or found. It replaces an earlier setup
    /// request.
    fn save_request(&mut self, setup_request: &Value) -> Result<(), ApiError>;
    /// Begins or continues an attempt to make that node. Returns `None` while the attempt runs,
    /// and `Restarting` once the node is made.
    fn make_node(&mut self) -> Result<Option<ChangeProgress>, ApiError>;
    /// The folder whose files the change adds to the data directory.
    fn next_data_dir(&self) -> &Path;
    fn plan_start_over(&mut self) -> Result<(), ApiError>;
    fn plan_checkpoint(&mut self, listing: &ListingDocument) -> Result<(), ApiError>;
    /// Takes a newer join line or file of the present network.
    fn plan_newer_line(&mut self, text: &str) -> Result<(), ApiError>;
    fn plan_signing_again(&mut self) -> Result<(), ApiError>;
    /// The next start sets the database aside. Key, sign state and `way-back.json` stay.
    fn plan_fetching_chain(&mut self) -> Result<(), ApiError>;
    /// Deletes all that was prepared.
    fn cancel(&mut self) -> Result<(), ApiError>;
}

/// The change that is under way. There is one at most.
pub struct NodeChange {
    /// `None` in a node that another program has embedded.
    pub files: RefCell<Option<Box<dyn ChangeFiles>>>,
    /// Tells the driver to stop, so that the node starts again.
    pub is_restart_due: Cell<bool>,
    /// Whether another node takes our place at that restart.
    pub is_starting_over: Cell<bool>,
    /// Whether a start that fails leads to the page with the repairs.
    pub offers_repair: Cell<bool>,
    /// What is missing from the configuration, if that may be damage as well as an edit.
    pub doubt: RefCell<Option<String>>,
    pub(super) progress: RefCell<ChangeProgress>,
    /// The members to go on without. Empty for any other change.
    pub(super) gone: RefCell<Vec<String>>,
    pub(super) may_skip_monitors: Cell<bool>,
    /// A request puts a value into this channel, and `node_change::work` takes it out.
    pub(super) wake: (Sender<()>, Receiver<()>),
}

/// How far a change of the node is (`hypernode.node_change/1`).
#[derive(Debug, Clone, Serialize)]
pub struct ChangeProgress {
    pub(super) state: ChangeState,
    /// Why the change waits or has failed; otherwise null.
    code: Option<String>,
    pub message: Option<String>,
}

/// The stages of a change.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum ChangeState {
    Idle,
    Working,
    /// An attempt has failed, and another follows.
    Waiting,
    /// The node goes on as it was.
    Failed,
    /// The change can no longer be cancelled.
    Restarting,
}

impl ChangeProgress {
    pub fn with_reason(state: ChangeState, code: String, message: String) -> Self {
        ChangeProgress { state, code: Some(code), message: Some(message) }
    }
}

impl From<ChangeState> for ChangeProgress {
    fn from(state: ChangeState) -> Self {
        ChangeProgress { state, code: None, message: None }
    }
}

impl NodeChange {
    pub(super) fn new() -> NodeChange {
        NodeChange {
            files: RefCell::default(),
            is_restart_due: Cell::default(),
            is_starting_over: Cell::default(),
            offers_repair: Cell::default(),
            doubt: RefCell::default(),
            progress: RefCell::new(ChangeState::Idle.into()),
            gone: RefCell::default(),
            may_skip_monitors: Cell::default(),
            wake: smol::channel::bounded(1),
        }
    }

    pub(super) fn state(&self) -> ChangeState {
        self.progress.borrow().state
    }

    /// Whether a request has come during the present step, whose result then no longer counts.
    pub(super) fn has_new_order(&self) -> bool {
        !self.wake.1.is_empty()
    }

    /// The files, unless it is too late to change them.
    pub(super) fn files(&self) -> Result<RefMut<'_, Box<dyn ChangeFiles>>, ApiError> {
        if self.state() == ChangeState::Restarting {
            return Err(ApiError::conflict("restarting", "the node is restarting", "wait for it"));
        }
        RefMut::filter_map(self.files.borrow_mut(), Option::as_mut)
            .map_err(|_| ApiError::not_found("this API cannot change its node"))
    }
}
