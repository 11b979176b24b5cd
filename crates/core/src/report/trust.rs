//! Says when the nodes of a public network are divided or do not trust the same keys, and what that
//! network lacks. The advice is the same for all divisions: the network's keepers can end them with
//! `hypernode network restart`.

use super::ages::{SEAL_OVERDUE_ROUNDS, seal_age};
use super::facts::{Division, Facts};

pub(super) const KEEPERS_ADVICE: &str =
    "keep this node running: the network's keepers can end this with `hypernode network restart`";

/// What a coin's network lacks if its file has no table `[rules]`.
pub const OLDER_FORM_FLAWS: &str = "a key can earn and vote without a node, a sold collateral can \
    earn twice, and each board needs its own IPv4 address";

pub(super) fn division(facts: &Facts) -> Option<String> {
    let trust = &facts.trust;
    let number = trust.number;
    let is_sealing = seal_age(&facts.status) < Some(SEAL_OVERDUE_ROUNDS);

    let what = match trust.division {
        // These have reasons of their own.
        Some(Division::LeftBehind | Division::Halted) => return None,
        Some(Division::FollowsVoided) => {
            format!("this node follows a restart that trust list {number} has voided")
        }
        Some(Division::LacksRestartedChain) => {
            "the network was restarted on blocks that no connected member sends".to_owned()
        }
        // While we seal, the trouble is only theirs, and their own nodes say so.
        Some(Division::OthersFollowVoided) if !is_sealing => {
            format!("other members follow a restart that trust list {number} has voided")
        }
        _ if trust.has_rival => format!("there are two trust lists with the number {number}"),
        Some(Division::OthersFollowVoided) | None => return None,
    };
    Some(format!("{what}; {KEEPERS_ADVICE}"))
}

pub(super) fn left_behind(Facts { trust, .. }: &Facts) -> Option<String> {
    if trust.division != Some(Division::LeftBehind) {
        return None;
    }

    let caution = if trust.is_reader {
        " This node is a reader, so ask the keepers first: they may want its chain."
    } else {
        ""
    };
    Some(format!(
        "after a restart by its keepers, the network goes on without the newest seals of this node. \
         It earns nothing until it has fetched the chain again.{caution} Its key and its \
         registration stay. Press \"Fetch the chain again\" on its page. Without a page, stop the \
         node, move the folder `chain` out of its data directory, and start it again"
    ))
}

pub(super) fn other_keys(Facts { trust, .. }: &Facts) -> Option<String> {
    let text = "most connected members trust other readers or restart keys than this node; \
                give the newest join line from the coin's own site to `hypernode join`";
    (trust.is_outnumbered && !trust.has_rival).then(|| text.to_owned())
}

pub(super) fn older_form(Facts { trust, .. }: &Facts) -> Option<String> {
    trust.maintains_older_form.then(|| {
        format!("this network has the older form: {OLDER_FORM_FLAWS}. Only a network that is made anew ends that")
    })
}
