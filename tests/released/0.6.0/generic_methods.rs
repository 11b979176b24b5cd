//! `paths.rs` lists no generic method that 0.5.0 lacked, so the files of the earlier releases call all of them.
