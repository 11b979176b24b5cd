//! Plays the owner of the new board in a coin's devnet: reads the transaction that the board shows,
//! and sends it to the ledger. The nodes do everything else. The display lists the board's steps up
//! to its first block, as the nodes report them. That list is called the story.

use std::path::Path;

use hypernode_cli_support::error::CommandError;
use hypernode_core::report::holder::Stage;
use hypernode_core::types::clock::Timestamp;
use hypernode_core::types::key::PublicKey;
use hypernode_core::types::pow::RegistryRequestKind;
use hypernode_node::api_types::{MasternodeDocument, RecentBlock};
use hypernode_node::disk::ledger::DummyLedger;

use super::files::{DevnetFiles, NEWCOMER};
use super::ledger::{ledger_failure, owner_address, registry_transaction};

/// The steps of the story, as they are shown before they have happened.
pub(super) const STEPS: [&str; 4] = [
    "node-1, a new board without a ledger, asks the readers",
    "its owner sends the registration to the ledger",
    "a seal makes it a member",
    "it is drawn as a juror, and forges its first block",
];
/// The owner waits this long, so that a person can see that the board is not registered.
const OWNER_DELAY_MS: u64 = 4_000;

/// The board's owner, who follows it up to its first block.
pub(super) struct Newcomer {
    ledger: DummyLedger,
    key: PublicKey,
    /// The story counts its times from here.
    started_at: Timestamp,
    progress: Progress,
}

/// The last step that has happened.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Progress {
    Started,
    NotRegistered { since: Timestamp },
    Sent,
    Member,
    Forged,
}

impl Newcomer {
    pub(super) fn open(
        ledger: &Path,
        files: &DevnetFiles,
        now: Timestamp,
    ) -> Result<Newcomer, CommandError> {
        Ok(Newcomer {
            ledger: DummyLedger::open(ledger).map_err(|error| ledger_failure(ledger, &error))?,
            key: files.nodes[NEWCOMER].public_key,
            started_at: now,
            progress: Progress::Started,
        })
    }

    /// Goes on by one step if the board's answer or a new block allows it, and returns the line that
    /// tells it. A board that has registered in an earlier run has no story.
    pub(super) fn advance(
        &mut self,
        now: Timestamp,
        board: Option<&MasternodeDocument>,
        new_blocks: &[RecentBlock],
    ) -> Option<String> {
        let registration = board.map(|board| &board.status.registration);
        let stage = registration.map(|registration| registration.stage);
        let (progress, text) = match (self.progress, stage) {
            (Progress::Started, Some(Stage::NotSent)) => {
                (Progress::NotRegistered { since: now }, format!("{}: not registered", STEPS[0]))
            }
            (Progress::NotRegistered { since }, Some(stage))
                if now.since(since) >= OWNER_DELAY_MS =>
            {
                match stage {
                    Stage::NotSent => self.send_registration(board?)?,
                    // The user has been faster.
                    Stage::Seen | Stage::Counted | Stage::Active => {}
                    _ => return None,
                }
                (Progress::Sent, STEPS[1].to_owned())
            }
            (Progress::Sent, Some(Stage::Counted | Stage::Active)) => {
                let height = registration?.height?;
                (
                    Progress::Member,
                    format!("{}: it is registered in ledger block {height}", STEPS[2]),
                )
            }
            (Progress::Member, _) => {
                let block = new_blocks.iter().find(|block| block.forger == self.key)?;
                (Progress::Forged, format!("{}: block {}", STEPS[3], block.point.height))
            }
            _ => return None,
        };

        self.progress = progress;
        Some(format!("{:>4} s  {text}", now.since(self.started_at) / 1000))
    }

    /// Sends the transaction that the board shows. `None` means that it must be tried again.
    fn send_registration(&self, board: &MasternodeDocument) -> Option<()> {
        let data = board.status.transaction.as_ref()?.data.clone()?;
        // A transaction that is not mined yet may be the registration of an earlier run.
        if self.ledger.waiting().ok()? != 0 {
            return None;
        }
        let owner = owner_address(&self.key).to_string();
        self.ledger.send(&registry_transaction(owner, RegistryRequestKind::Register, data)).ok()
    }
}
