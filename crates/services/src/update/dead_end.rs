//! Why a machine can get no further release by itself, and what its owner can do.

use hypernode_base::exit::Exit;
use hypernode_base::failure::Failure;

use super::publisher_set::PublisherSet;
use super::release::Refusal;
use super::settings::{self, PIN_FILE};

/// A state that the updater does not leave by waiting for the next release.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum DeadEnd {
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

/// What ends a dead end. The model in `next/model.rs` does it, and so shows that it works.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Remedy {
    Unpin,
    TrustByHand,
    SetChannel,
    TellPublishers,
    NewCard,
}

impl DeadEnd {
    pub(super) fn remedy(&self) -> Remedy {
        match self {
            DeadEnd::Pinned(_) => Remedy::Unpin,
            DeadEnd::OtherSettings(_) => Remedy::TrustByHand,
            DeadEnd::CrossedBridge => Remedy::TellPublishers,
            // Settings with the old keys would follow the installed package to here again.
            DeadEnd::LeadsBack(_) | DeadEnd::UnmarkedBridge => Remedy::NewCard,
            DeadEnd::Refused(refusal) => match refusal {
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

    pub(crate) fn failure(&self) -> Failure {
        let message = match self {
            DeadEnd::Refused(why) => {
                return Failure::new(Exit::Failed, why.code(), why.to_string())
                    .action(why.action());
            }
            DeadEnd::Pinned(to) => {
                format!("the publishers have moved to {}, and this machine is pinned", to.source)
            }
            DeadEnd::OtherSettings(to) => format!(
                "the publishers have moved to {}, but this machine has another address or other \
                 keys than those that they replace",
                to.source
            ),
            DeadEnd::LeadsBack(to) => {
                format!("the publishers have moved back to {}, whose keys are retired", to.source)
            }
            DeadEnd::CrossedBridge => {
                "the address serves the last release of an earlier one".into()
            }
            DeadEnd::UnmarkedBridge => {
                "the publishers have left this address, and its last release does not say where \
                 they are"
                    .to_owned()
            }
        };
        Failure::new(Exit::Failed, "publishers_moved", message).action(self.remedy().text())
    }
}

impl Remedy {
    /// It has nothing from the settings or the release, since it also goes to the phone.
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
