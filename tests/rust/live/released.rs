//! What users have stored with a release opens whole in today's node.
//! `tests/system/test_upgrade.py` runs the released programs themselves.

#![cfg(target_pointer_width = "64")]

mod answers;
mod notices;
mod old_node;
mod stored;
