//! What `init`, `join` and `network new` tell the owner about the node that they have made.

use std::path::Path;

use hypernode_cli_support::error::CommandError;
use hypernode_cli_support::input::config;
use hypernode_cli_support::text::output::{Output, escape_path, print_stderr, shell_quote};
use hypernode_core::types::contact::Contact;
use hypernode_node::settings::value::parse_http_port;
use hypernode_services::new_node::{NewNode, PagePort, contact_warning};

/// Warns if alerts would not reach the owner, and says how to open the page of a new node.
pub(super) fn print_contact_and_page(
    node: &NewNode,
    contact: Option<&Contact>,
    out: &mut Output,
) -> Result<(), CommandError> {
    if let Some(warning) = contact.and_then(contact_warning) {
        out.line(warning)?;
    }
    if node.config_existed {
        return Ok(());
    }

    if contact.is_none() {
        let config = escape_path(&node.config);
        out.line(format_args!(
            "Nobody will tell you when this node fails until you set up alerts on its page, or `contact` in {config}."
        ))?;
    }

    let is_page_off = matches!(
        &node.options.page,
        PagePort::Http(address) if parse_http_port(address) == Ok(None)
    );
    if is_page_off {
        return Ok(());
    }
    let config = config_option(node);
    out.line(format_args!("To open the node's page in a browser: hypernode page{config}"))
}

/// Warns if the ledger is not a file. That is no error, since the coin's node may come later.
pub(super) fn warn_about_ledger(node: &NewNode) {
    let Some(ledger) = node.options.ledger.as_deref() else { return };
    if ledger.is_file() {
        return;
    }

    let ledger = escape_path(ledger);
    let config = escape_path(&node.config);
    print_stderr(format_args!(
        "warning: no ledger file is found at {ledger}; if the path is wrong, correct `ledger` in {config}"
    ));
}

/// What a printed command needs to find this node. It is empty for the installed node.
pub(super) fn config_option(node: &NewNode) -> String {
    if node.config == Path::new(config::FILE) {
        return String::new();
    }
    format!(" --config {}", shell_quote(&node.config))
}
