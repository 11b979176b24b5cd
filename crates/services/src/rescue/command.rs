//! The buttons of the page, for `hypernode repair`.
//!
//! The command works on the files, so it needs neither a page nor a login. If a process serves the
//! page, the command offers the same repairs as that process, and has it start again afterwards.

use std::path::Path;

use hypernode_cli_support::error::CommandError;
use hypernode_cli_support::exit::Exit;
use hypernode_cli_support::input::secret;
use hypernode_node::disk::backup_file::Backup;
use hypernode_node::disk::json_file;
use hypernode_node::http::api::ApiError;

use super::board::Board;
use super::next::Next;
use super::question::{Question, RescueDocument};
use super::steps::steps_of_action;
use super::trouble::{Diagnosis, RepairAction};
use super::{backup, is_running, new_key};
use crate::change::last_good::review::Review;
use crate::setup::restore::{BackupSummary, refuse};

/// A node that does not run, and what is wrong with it.
pub struct StoppedNode<'a> {
    board: Board<'a>,
    question: Option<Question>,
}

/// One of the repairs that are offered for a [`StoppedNode`].
pub struct ChosenAction<'a> {
    board: &'a Board<'a>,
    trouble: &'a Diagnosis,
    way: RepairAction,
}

impl<'a> StoppedNode<'a> {
    /// Without a page this reads the whole database, which can take minutes.
    pub fn examine(config: &'a Path) -> Result<Self, CommandError> {
        let review = Review::of(config)?;
        if is_running(&review.layers) {
            return Err(CommandError::new(Exit::Later, "in_use", "this node is running")
                .action("see `hypernode status`, or stop the node to have its files examined"));
        }

        let board = Board::for_command(config, review)?;
        let mark = board.mark.read();
        let on_page = mark.question.and_then(|json| json_file::parse(json.to_string().as_bytes()));
        let question = match on_page {
            Some(question) => Some(question),
            None => find_trouble(&board)?.map(|trouble| board.question(trouble)),
        };
        Ok(StoppedNode { board, question })
    }

    pub fn to_document(&self) -> RescueDocument {
        RescueDocument { trouble: self.question.as_ref().map(Question::to_document) }
    }

    /// The text of a backup file. It needs no trouble, only the key and the network file.
    pub fn make_backup(&self, password: &str) -> Result<String, CommandError> {
        Ok(backup::gather(&self.board)?.encrypt(password, secret::random()?))
    }

    /// Fails unless the page would have this button.
    pub fn choose(&self, way: RepairAction) -> Result<ChosenAction<'_>, CommandError> {
        if let Some(Question { trouble, .. }) = &self.question
            && trouble.ways.contains(&way)
        {
            return Ok(ChosenAction { board: &self.board, trouble, way });
        }
        let message = "this repair does not fit the node's trouble";
        Err(CommandError::new(Exit::Failed, "not_offered", message)
            .action("`hypernode repair` lists those that do"))
    }
}

impl ChosenAction<'_> {
    /// Fails unless the file is a backup of this node.
    pub fn open_backup(
        &self,
        text: &str,
        password: &str,
    ) -> Result<(Backup, BackupSummary), CommandError> {
        let opened = Backup::decrypt(text, password).map_err(refuse).map_err(to_failure)?;
        let summary = backup::check_origin(self.board, self.trouble.part, &opened);
        Ok((opened, summary.map_err(to_failure)?))
    }

    /// Makes the repair. [`RepairAction::Backup`] needs the `opened` file.
    pub fn carry_out(&self, opened: Option<&Backup>) -> Result<(), CommandError> {
        let ChosenAction { board, trouble, way } = *self;
        match (way, opened) {
            (_, Some(opened)) => backup::restore(board, trouble.part, opened)?,
            (RepairAction::NewNetwork | RepairAction::NewKey, None) => {
                smol::block_on(new_key::plan(board, way)).map_err(to_failure)?;
            }
            (_, None) => board.take_steps(steps_of_action(way, trouble))?,
        }

        board.mark.update(|mark| {
            mark.question = None;
            mark.commands = mark.commands.wrapping_add(1);
        });
        Ok(())
    }
}

/// The first trouble, also if a start would repair it without asking.
fn find_trouble(board: &Board<'_>) -> Result<Option<Diagnosis>, CommandError> {
    loop {
        match board.next_step() {
            Next::CheckDatabase => board.check_database(),
            Next::Repair(_, trouble) | Next::Ask(trouble) => return Ok(Some(trouble)),
            Next::Start | Next::StartAndCheck | Next::Restart => return Ok(None),
            Next::Exit(cause) => return Err(board.failure_of(cause)),
        }
    }
}

fn to_failure(error: ApiError) -> CommandError {
    CommandError::new(Exit::Failed, error.code, error.message).action(error.action)
}
