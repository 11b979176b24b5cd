//! The sentences that tell a holder whom the node believes about the registry, and why the list of
//! members may be stuck or disputed.

use crate::contract::registry_status::{ReaderState, RegistrySource, RegistryStatus, StuckCause};

impl RegistryStatus {
    /// Whom the node believes, and what those could do.
    pub fn trust_text(&self) -> String {
        let needed = self.readers_needed;
        let all = self.readers.len();
        let mut text = match self.source {
            RegistrySource::Ledger => {
                "Its own ledger tells this node who is registered.".to_owned()
            }
            _ if all == 0 => {
                "This node has neither a recent ledger nor readers, so it cannot vote for a \
                 change of the members."
                    .to_owned()
            }
            RegistrySource::None => format!(
                "Where no ledger of its own says who is registered, this node believes {needed} of \
                 {all} readers. Together they could replace all voters."
            ),
            RegistrySource::Readers => format!(
                "This node believes {needed} of {all} readers about who is registered. \
                 Together they could replace all voters."
            ),
        };
        if self.restart_keys > 0 {
            let all_keys = self.restart_keys;
            let needed_keys = all_keys / 2 + 1;
            text += &format!(" {needed_keys} of {all_keys} restart keys can name new voters.");
        }
        text
    }

    /// A sentence for each reader that does not agree with the others.
    pub fn reader_troubles(&self) -> impl Iterator<Item = String> {
        self.readers.iter().filter_map(|reader| {
            let trouble = match reader.state {
                ReaderState::Agrees | ReaderState::Unconfirmed => return None,
                ReaderState::Differs => "names other members than most readers",
                ReaderState::Behind => "has no recent ledger",
                ReaderState::Silent => "has not answered",
            };
            Some(format!("The reader {} {trouble}.", reader.host))
        })
    }

    /// Why nobody can join or leave, if that is so.
    pub fn stuck_text(&self) -> Option<String> {
        let cause = match self.stuck? {
            StuckCause::ReadersSilent => "too few readers answer",
            StuckCause::ReadersBehind => "too few readers have a recent ledger",
            StuckCause::ReadersDisagree => "the readers disagree",
            StuckCause::VotersUnaware => {
                "the ledger has changed, but too few voters learn that from a ledger or from \
                 readers"
            }
        };
        Some(format!(
            "The list of members is stuck: {cause}. Nodes without a ledger cannot let \
                 anybody join or leave. Blocks and rewards do not depend on this."
        ))
    }

    /// What it means that others name another registry than ours, if they do.
    pub(super) fn difference_text(&self) -> Option<&'static str> {
        if !self.differs {
            return None;
        }
        Some(match self.source {
            RegistrySource::Ledger => {
                "The readers or the voters name other members than this node's ledger. Check \
                 that your PoW node is on the right chain. If it is, tell the network's \
                 maintainers."
            }
            _ => {
                "The voters have sealed other members than this node's readers name. Check \
                 that your network file is the newest. If it is, tell the network's \
                 maintainers."
            }
        })
    }
}
