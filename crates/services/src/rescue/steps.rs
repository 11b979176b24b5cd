//! The writes of each repair, in their order.
//!
//! The power may fail after any of them. The next start then decides anew from what it finds, so
//! each order leaves only states that are safe, and from which the repair can be made again.

use hypernode_node::disk::repair_note::Repair;

use super::trouble::{DamagedPart, Diagnosis, RepairAction};

/// One change on the disk, which is made whole or not at all.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Step {
    /// Counts an automatic repair towards their limit.
    CountRepair,
    /// Plans to put back the copies of the configuration files that are damaged for certain.
    RestoreConfiguration,
    /// Plans to put back the copy of each configuration file that differs from it.
    RevertConfiguration,
    /// Plans to renew the copy from the configuration and the network file as they are.
    KeepConfiguration,
    RestoreNetworkFile,
    RestoreKey,
    /// Writes the journal anew, without the pages that cannot be read.
    SalvageJournal,
    SetChainAside {
        is_automatic: bool,
    },
    /// Lets the next start use the database as it is.
    SkipCheck,
    /// Makes the key wait for the other members, as one from a backup file does. An owner who has
    /// chosen that can choose again after a restart.
    BeginWait {
        is_chosen: bool,
    },
    /// Makes the sign state say that it lacks signatures. A damaged one is put aside.
    MarkIncomplete,
    /// Lets the next start wait, although it knows of no other member.
    AllowWait,
    EndWait,
    /// Empties the database's mirror, which would hand lost votes back to a new sign state.
    ForgetVotes,
    PutSignStateAside,
    /// Makes an empty sign state, from which the key signs after the usual listening.
    BeginSignState,
}

/// What the board does by itself. The count comes first, since without it a repair that does not
/// last would be repeated for ever.
pub(super) fn steps_of_repair(repair: Repair) -> Vec<Step> {
    let steps: &[Step] = match repair {
        Repair::Configuration => &[Step::RestoreConfiguration],
        Repair::NetworkFile => &[Step::RestoreNetworkFile],
        Repair::Key | Repair::KeyPermissions => &[Step::RestoreKey],
        Repair::Journal => &[Step::SalvageJournal],
        Repair::Database => &[Step::SetChainAside { is_automatic: true }],
        Repair::SignState => &[Step::BeginWait { is_chosen: false }, Step::MarkIncomplete],
    };
    [&[Step::CountRepair], steps].concat()
}

/// The steps of a button. Repairs that need more input from the owner have no steps here: the
/// modules `backup` and `new_key` carry them out.
pub(super) fn steps_of_action(way: RepairAction, trouble: &Diagnosis) -> &'static [Step] {
    match way {
        RepairAction::LastGood if trouble.part == DamagedPart::Key => &[Step::RestoreKey],
        RepairAction::LastGood if trouble.part == DamagedPart::NetworkFile => {
            &[Step::RestoreNetworkFile]
        }
        RepairAction::LastGood => &[Step::RevertConfiguration],
        RepairAction::Keep => &[Step::KeepConfiguration],
        RepairAction::FetchChain => &[Step::SetChainAside { is_automatic: false }],
        RepairAction::Listen => {
            &[Step::BeginWait { is_chosen: true }, Step::MarkIncomplete, Step::AllowWait]
        }
        RepairAction::SignAgain => &[Step::BeginWait { is_chosen: true }, Step::MarkIncomplete],
        // Until the votes are forgotten, a start that was cut short leads to this question again.
        RepairAction::SignAlone => {
            &[Step::PutSignStateAside, Step::EndWait, Step::BeginSignState, Step::ForgetVotes]
        }
        RepairAction::Retry if trouble.damage() == DamagedPart::Database => &[Step::SkipCheck],
        RepairAction::Retry
        | RepairAction::Backup
        | RepairAction::Download
        | RepairAction::NewNetwork
        | RepairAction::NewKey => &[],
    }
}
