//! Says when an answer comes from a node that may lack the newest blocks.
//!
//! Such a node knows no payout, member or record that is in those blocks. An answer that something
//! does not exist would mislead, so every command that shows the chain gets a caveat from here.
//!
//! May import: nothing else of the commands.

use hypernode_cli_support::error::CommandResult;
use hypernode_cli_support::global_options::GlobalOptions;
use hypernode_cli_support::input::api::ApiClient;
use hypernode_cli_support::text::output::{Output, print_stderr};
use hypernode_core::report::health::Health;
use hypernode_node::api_types::StatusDocument;

/// The codes of the failures which say that something does not exist.
const ABSENCE_CODES: [&str; 5] = ["not_found", "no_member", "no_request", "no_seal", "nobody"];

/// Why a node may lack what the others have.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Lag {
    CatchingUp,
    Alone,
}

impl Lag {
    /// `None` if the node knows of nothing that it lacks, or does not answer.
    pub(crate) fn of(api: &ApiClient) -> Option<Lag> {
        let StatusDocument { verdict, status, .. } = api.fetch_json("/v1/status").ok()?;
        let mut reasons = verdict.reasons.iter();
        if reasons.any(|reason| reason.health == Health::Syncing || reason.code == "sync_stuck") {
            return Some(Lag::CatchingUp);
        }

        let peers = status?.peers;
        (peers.masternodes == 0 && peers.to_dial > 0).then_some(Lag::Alone)
    }

    pub(crate) fn describe(self) -> &'static str {
        match self {
            Lag::CatchingUp => "this node is still catching up",
            Lag::Alone => "this node reaches no other member",
        }
    }
}

/// Adds the caveat to the outcome of a command, if the command shows the chain and its node lags.
pub(super) fn add_caveat(
    outcome: CommandResult,
    command: &[&str],
    global: &GlobalOptions,
    out: &mut Output,
) -> CommandResult {
    // After any other failure, the node may not answer a second request either.
    let is_answered = match &outcome {
        Ok(_) => true,
        Err(failure) => ABSENCE_CODES.contains(&failure.code()),
    };
    if !is_answered || !shows_chain(command) {
        return outcome;
    }
    let Some(lag) = global.client().ok().and_then(|api| Lag::of(&api)) else { return outcome };

    let cause = lag.describe();
    match outcome {
        Ok(exit) => {
            out.flush()?;
            print_stderr(format_args!("{cause}, so this may be out of date"));
            Ok(exit)
        }
        Err(failure) => {
            let advice = failure.advice().map(|advice| format!(". Otherwise {advice}"));
            let advice = advice.unwrap_or_default();
            Err(failure.action(format!("{cause}, so it may not know that yet{advice}")))
        }
    }
}

fn shows_chain(command: &[&str]) -> bool {
    matches!(
        command,
        ["address" | "block" | "blocks" | "headers" | "seal" | "tx" | "read"]
            | ["duties" | "members" | "outages" | "payouts" | "rewards"]
    )
}
