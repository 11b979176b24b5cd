//! Says when the nodes of a public network do not trust the same keys, and what that network lacks.

use super::facts::Facts;

pub(super) fn division(Facts { trust, .. }: &Facts) -> Option<String> {
    let number = trust.number;
    let (who, id) = match (trust.unlisted_restart, trust.missed_restart) {
        (Some(id), _) => ("this node follows", id),
        (None, Some(id)) => ("other nodes follow", id),
        (None, None) => {
            return trust.has_rival.then(|| {
                format!(
                    "there are two trust lists with the number {number}; the maintainers can \
                     reunite the nodes with a further one: see `hypernode network trust`"
                )
            });
        }
    };
    Some(format!(
        "{who} a restart that trust list {number} does not name; the maintainers can reunite the \
         nodes with `hypernode network trust --restart {id}`"
    ))
}

pub(super) fn other_keys(Facts { trust, .. }: &Facts) -> Option<String> {
    let text = "most connected members trust other readers or restart keys than this node; \
                give the newest join line from the coin's own site to `hypernode join`";
    (trust.is_outnumbered && !trust.has_rival).then(|| text.to_owned())
}

pub(super) fn older_form(Facts { trust, .. }: &Facts) -> Option<String> {
    let text = "this network has the older form: a key can earn and vote without a node, a sold \
                collateral can earn twice, and each board needs its own IPv4 address. Only a \
                network that is made anew ends that";
    trust.maintains_older_form.then(|| text.to_owned())
}
