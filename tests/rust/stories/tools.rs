//! Tests that need other programs or data, from Debian's packages apt, bsdutils, curl, python3 and
//! tzdata.

mod archive_server;
mod download;
mod proofs;
mod terminal;
mod time_zones;
