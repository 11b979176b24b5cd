//! Says when the nodes of a public network do not trust the same keys, and what that network lacks.

use super::ages::{SEAL_OVERDUE_ROUNDS, seal_age};
use super::facts::{Division, Facts};
use crate::types::network::trust_list::RestartRisk;

/// What a coin's network lacks if its file has no table `[rules]`.
pub const OLDER_FORM_FLAWS: &str = "a key can earn and vote without a node, a sold collateral can \
    earn twice, and each board needs its own IPv4 address";

pub(super) fn division(facts: &Facts) -> Option<String> {
    let (trust, number) = (&facts.trust, facts.trust.number);
    let rival = trust.has_rival.then(|| {
        format!(
            "there are two trust lists with the number {number}; the maintainers can reunite the \
             nodes with a further one: see `hypernode network trust`"
        )
    });
    let (who, advice) = match trust.division {
        None | Some(Division::LeftBehind { .. }) => return rival,
        Some(Division::Follows) => (
            "this node follows",
            "`hypernode status` on a node that has not followed it tells the maintainers what to \
             do. If such nodes seal, this one needs a new database"
                .to_owned(),
        ),
        Some(Division::Missed(id, None)) => (
            "other nodes follow",
            format!(
                "the maintainers can reunite the nodes with `hypernode network trust --restart {id}`"
            ),
        ),
        // While we seal, the trouble is only theirs, and their own nodes say so.
        Some(Division::Missed(_, Some(RestartRisk::SealedOn)))
            if seal_age(&facts.status) < Some(SEAL_OVERDUE_ROUNDS) =>
        {
            return rival;
        }
        Some(Division::Missed(id, Some(risk))) => {
            ("other nodes follow", advise_despite(risk, &id.to_string()))
        }
    };
    Some(format!("{who} a restart that trust list {number} does not name; {advice}"))
}

fn advise_despite(risk: RestartRisk, id: &str) -> String {
    match risk {
        RestartRisk::SealedOn => {
            "this node has sealed on without it, so their owners must replace their databases"
                .to_owned()
        }
        RestartRisk::MayBeCutOff => format!(
            "this node hears too few voters to tell whether a list should name it. Its id is {id}"
        ),
        _ => {
            "wait, since this node cannot tell yet whether the others seal on without it".to_owned()
        }
    }
}

pub(super) fn left_behind(Facts { trust, .. }: &Facts) -> Option<String> {
    let Some(Division::LeftBehind { is_in_file }) = trust.division else { return None };
    let first = match is_in_file {
        true => {
            "its network file lists that restart, so first give the newest join line or file to `hypernode join`. Then "
        }
        false => "",
    };
    Some(format!(
        "this node follows a restart that trust list {} has voided, and the others have sealed on \
         without it; {first}stop the node, move the folder `chain` out of its data directory, and \
         start it again",
        trust.number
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
