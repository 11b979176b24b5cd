//! Advice that several commands give.

/// What to do about a node without an HTTP port.
pub const NO_HTTP_PORT_ADVICE: &str =
    "set http in the configuration, such as http = \"home:8080\", and restart the node";
/// The command that enables alerts on a board.
pub const START_WATCH_COMMAND: &str = "`sudo systemctl enable --now hypernode-watch`";
