//! Why a machine can get no further release by itself, and what its owner can do.

use hypernode_cli_support::error::CommandError;
use hypernode_cli_support::exit::Exit;

use super::publisher_set::PublisherSet;
use super::release::Refusal;
use super::settings::{self, PIN_FILE};

/// A state that the updater does not leave by waiting for the next release.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum StuckUpdateError {
    Refused(Refusal),
    /// The publishers have moved, and the owner has forbidden to follow them.
    Pinned(PublisherSet),
    /// The bridge is for another address or other keys than those in the settings.
    OtherSettings(PublisherSet),
    /// The bridge leads to publishers whom this machine has left.
    LeadsBack(PublisherSet),
    /// The address serves a bridge that this machine has crossed already.
    CrossedBridge,
    /// The address serves a bridge that has no table `[moved]` to say where it leads.
    UnmarkedBridge,
}

/// What frees a stuck update. The model in `next/model.rs` applies each remedy to show that it
/// works.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Remedy {
    Unpin,
    TrustByHand,
    SetChannel,
    TellPublishers,
    NewCard,
}

impl StuckUpdateError {
    pub(super) fn remedy(&self) -> Remedy {
        match self {
            StuckUpdateError::Pinned(_) => Remedy::Unpin,
            StuckUpdateError::OtherSettings(_) => Remedy::TrustByHand,
            StuckUpdateError::CrossedBridge => Remedy::TellPublishers,
            // Settings with the old keys would follow the installed package to here again.
            StuckUpdateError::LeadsBack(_) | StuckUpdateError::UnmarkedBridge => Remedy::NewCard,
            StuckUpdateError::Refused(refusal) => match refusal {
                Refusal::TooNew { .. } | Refusal::Format { .. } => Remedy::NewCard,
                Refusal::OtherChannel { .. } => Remedy::SetChannel,
                Refusal::Unsigned { .. }
                | Refusal::Malformed(_)
                | Refusal::OtherProduct(_)
                | Refusal::Expired(_)
                | Refusal::Older { .. }
                | Refusal::NoPackage(_) => Remedy::TellPublishers,
            },
        }
    }

    pub(crate) fn failure(&self) -> CommandError {
        let message = match self {
            StuckUpdateError::Refused(why) => {
                return CommandError::new(Exit::Failed, why.code(), why.to_string())
                    .action(why.action());
            }
            StuckUpdateError::Pinned(to) => {
                format!("the publishers have moved to {}, and this machine is pinned", to.source)
            }
            StuckUpdateError::OtherSettings(to) => format!(
                "the publishers have moved to {}, but this machine has another address or other \
                 keys than those that they replace",
                to.source
            ),
            StuckUpdateError::LeadsBack(to) => {
                format!("the publishers have moved back to {}, whose keys are retired", to.source)
            }
            StuckUpdateError::CrossedBridge => {
                "the address serves the last release of an earlier one".into()
            }
            StuckUpdateError::UnmarkedBridge => {
                "the publishers have left this address, and its last release does not say where \
                 they are"
                    .to_owned()
            }
        };
        CommandError::new(Exit::Failed, "publishers_moved", message).action(self.remedy().text())
    }
}

impl Remedy {
    /// The advice in words. It quotes neither the settings nor the release, since it is also sent
    /// to the owner's phone.
    pub(super) fn text(self) -> String {
        let file = settings::FILE;
        match self {
            Remedy::Unpin => format!("delete {PIN_FILE}"),
            Remedy::TrustByHand => format!(
                "write the address and keys that the publishers show on their site into {file}, or \
                 restore a backup on their newest card"
            ),
            Remedy::SetChannel => format!("name the publishers' channel in {file}"),
            Remedy::TellPublishers => {
                "tell the publishers. If they can no longer sign, restore a backup on their newest \
                 card"
                    .to_owned()
            }
            Remedy::NewCard => "restore a backup on the publishers' newest card".to_owned(),
        }
    }
}
