//! Every file that a node reads or writes. It owns the LMDB database, the sign state, the key and the
//! PoW ledger, with their locks and permissions.
//!
//! May import: `host`.

pub(crate) mod backup_file;
pub(crate) mod carried_evidence;
pub(crate) mod cold_key_file;
pub mod directory;
pub(crate) mod draft;
pub(crate) mod file_io;
pub mod file_permissions;
pub(crate) mod json_file;
pub(crate) mod key_copy;
pub mod key_file;
pub(crate) mod last_record_file;
pub mod ledger;
pub mod lmdb;
pub(crate) mod login_file;
pub mod mount;
pub(super) mod path;
pub(crate) mod payout_file;
pub(crate) mod publishers;
pub(crate) mod repair_note;
pub(crate) mod repair_request;
pub(crate) mod restore_file;
pub(crate) mod run_mark;
pub(crate) mod settings;
pub mod sign_state_file;
pub mod sign_state_mirror;
pub(crate) mod small_file;
pub(crate) mod snapshot_file;
pub(crate) mod status_history;
pub(crate) mod stored_text;
pub(crate) mod tokens;
pub(crate) mod toml_error;
pub(crate) mod update_status;
pub(crate) mod way_back;
