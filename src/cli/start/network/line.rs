//! `network line`: the line with which anybody joins a public network.

use argh::{ArgsInfo, FromArgs};
use hypernode_cli_support::error::CommandResult;
use hypernode_cli_support::exit::Exit;
use hypernode_cli_support::global_options::GlobalOptions;
use hypernode_cli_support::input::join_target::line_failure;
use hypernode_cli_support::text::output::{Output, print_stderr};
use hypernode_core::types::host_port::HostPort;
use hypernode_node::api_types::join_line::JoinLineDocument;

/// Print the line with which anybody joins a public network. It has no secret, and never expires.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "line")]
pub(crate) struct Line {
    /// the network file; otherwise the node's
    #[argh(positional)]
    pub file: Option<String>,
}

impl Line {
    pub(super) fn run(self, global: &GlobalOptions, out: &mut Output) -> CommandResult {
        if self.file.is_none() {
            // Fail here if the node has no network file. The error of the next step would advise
            // `--network`, which this command lacks.
            global.network_file()?;
        }
        let network = global.network_in_force(self.file.as_deref())?;
        print(&JoinLineDocument::new(&network).map_err(line_failure)?, global.json, out)
    }
}

/// Prints a join line. It is alone on standard output, so that it can be piped.
pub(crate) fn print(document: &JoinLineDocument, is_json: bool, out: &mut Output) -> CommandResult {
    if is_json {
        return out.json("join_line", document).map(|()| Exit::Done);
    }
    print_stderr("you can publish this line; it has no secret, and never expires:");
    out.line(&document.line)?;
    out.flush()?;
    print_stderr("a holder pastes it into the page of a new board, or types: hypernode join LINE");
    let hosts: Vec<String> = document.hosts.iter().map(HostPort::to_string).collect();
    if !hosts.is_empty() {
        print_stderr(format_args!("new nodes look for the network at {}", hosts.join(", ")));
    }
    if document.hosts.iter().all(HostPort::is_private) {
        print_stderr(
            "warning: the line names no host that can be reached from the internet; add one to \
             `peers` in the network file",
        );
    }
    Ok(Exit::Done)
}
