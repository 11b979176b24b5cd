//! `sign-state confirm`: answers what a running node asks before a restored key signs again.

use std::path::PathBuf;

use argh::{ArgsInfo, FromArgs};
use hypernode_cli_support::error::{CommandError, CommandResult};
use hypernode_cli_support::exit::Exit;
use hypernode_cli_support::input::api::ApiClient;
use hypernode_cli_support::text::output::Output;
use hypernode_core::contract::event::RestoreStage;
use hypernode_node::api_types::restore::{RestoreConfirmation, RestoreDocument};

/// Let a running node go on that has lost its sign state, and waits for members or for a seal. You
/// say with it that no other node has this key, and that no absent member has a newer seal.
#[derive(FromArgs, ArgsInfo, Debug)]
#[argh(subcommand, name = "confirm")]
pub struct Confirm {
    /// among friends: a member that the node waits for, and that will never come back; may be repeated
    #[argh(option)]
    pub gone: Vec<String>,

    /// configuration of the node
    #[argh(option)]
    pub config: Option<PathBuf>,

    /// print one JSON object
    #[argh(switch)]
    pub json: bool,
}

impl Confirm {
    pub(super) fn run(self, out: &mut Output) -> CommandResult {
        let api = ApiClient::from_options(None, self.config.as_deref())?;
        let asked: RestoreDocument = api.fetch_json("/v1/restore")?;
        require_question(&asked, &self.gone, api.status()?.ledger.is_some())?;

        let text = api.post("/v1/restore", &RestoreConfirmation { gone: asked.missing })?;
        let done = "The node signs again as soon as it has listened for two rounds, which may be now. \
            `hypernode status` shows when it does.";
        out.line(if self.json { &text } else { done })?;
        Ok(Exit::Done)
    }
}

/// Fails unless the node asks its owner, and waits for just the members that are `gone`.
fn require_question(
    asked: &RestoreDocument,
    gone: &[String],
    is_coin: bool,
) -> Result<(), CommandError> {
    if !asked.stage.is_some_and(RestoreStage::asks_owner) {
        return Err(not_asked("the node has no question for you")
            .action("`hypernode status` says what it waits for"));
    }

    // Among strangers, nobody can say who is gone for good.
    if is_coin && asked.stage == Some(RestoreStage::MembersMissing) {
        return Err(not_asked("the node waits for a new seal")
            .action("it asks you only if two rounds end without one"));
    }

    let missing = &asked.missing;
    if missing.len() == gone.len() && missing.iter().all(|member| gone.contains(member)) {
        return Ok(());
    }
    if missing.is_empty() {
        return Err(not_asked("the node waits for no member").action("leave out --gone"));
    }
    Err(not_asked(format!("the node waits for {}", missing.join(", ")))
        .action("have them switch their boards on, or name each with --gone"))
}

fn not_asked(message: impl Into<String>) -> CommandError {
    CommandError::new(Exit::Failed, "not_asked", message)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn answer(stage: RestoreStage, missing: &[&str], gone: &[&str]) -> Result<(), String> {
        let texts = |all: &[&str]| Vec::from_iter(all.iter().map(|it| it.to_string()));
        let asked =
            RestoreDocument { stage: Some(stage), answered: Vec::new(), missing: texts(missing) };
        require_question(&asked, &texts(gone), false).map_err(|it| format!("{it:?}"))
    }

    #[test]
    fn owner_must_name_just_the_members_that_are_missing() {
        let stage = RestoreStage::MembersMissing;
        assert_eq!(answer(stage, &["ben", "cleo"], &["cleo", "ben"]), Ok(()));
        assert!(answer(stage, &["ben", "cleo"], &["ben"]).unwrap_err().contains("ben, cleo"));
    }

    #[test]
    fn holder_is_not_asked_to_write_other_holders_off() {
        let (stage, missing) = (Some(RestoreStage::MembersMissing), vec!["ben".to_owned()]);
        let asked = RestoreDocument { stage, answered: Vec::new(), missing: missing.clone() };
        assert!(require_question(&asked, &missing, true).is_err());
    }

    #[test]
    fn needed_voter_takes_no_names_and_a_node_that_only_listens_takes_no_answer() {
        assert_eq!(answer(RestoreStage::VoteNeeded, &[], &[]), Ok(()));
        assert!(answer(RestoreStage::VoteNeeded, &[], &["ben"]).is_err());
        assert!(answer(RestoreStage::Listening, &[], &[]).unwrap_err().contains("no question"));
    }
}
