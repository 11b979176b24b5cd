//! Every file that a node reads or writes. It owns the LMDB database, the sign state, the key and the
//! PoW ledger, with their locks and permissions.
//!
//! May import: `settings`, `api_types`, `host`.

pub mod backup_file;
pub mod carried_evidence;
pub mod cold_key_file;
pub mod directory;
pub mod draft;
pub mod file_io;
pub mod file_permissions;
pub mod json_file;
pub mod key_copy;
pub mod key_file;
pub mod last_record_file;
pub mod ledger;
pub mod lmdb;
pub(crate) mod login_file;
pub mod mount;
pub(super) mod path;
pub mod payout_file;
pub mod publishers;
pub mod recovery_state;
pub mod repair_note;
pub mod repair_request;
pub mod restore_file;
pub mod run_mark;
pub mod settings;
pub mod sign_state_file;
pub mod sign_state_mirror;
pub mod small_file;
pub mod snapshot_file;
pub mod status_history;
pub mod stored_text;
pub mod tokens;
pub mod toml_error;
pub mod update_status;
