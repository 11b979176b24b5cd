//! What each member gets of a sum, as a payout file lists it.

use std::collections::BTreeMap;

use hypernode_core::types::name::Name;
use hypernode_core::types::pow::PowAddress;
use serde::{Serialize, Serializer};

use crate::amount::format_amount;
use crate::figures::FiguresDocument;
use crate::payout::{part_of_seller, split_proportionally};

/// The shares that are not paid, by member and reward address.
pub type LostShares = BTreeMap<(String, Option<String>), u64>;

/// What one member gets at one reward address.
#[derive(Serialize)]
pub struct Reward {
    pub name: Option<Name>,
    pub address: String,
    /// Null where there is no PoW ledger, and for founders that were not registered.
    pub reward_address: Option<String>,
    /// How a wallet writes `reward_address`, where that is a hash.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub coin_address: Option<String>,
    /// The digest of a `Bis1` reward address whose text this node does not know.
    #[serde(skip)]
    pub digest: Option<PowAddress>,
    /// The number of rounds in which the member was present.
    pub rounds: u64,
    /// In the smallest units.
    #[serde(serialize_with = "serialize_amount")]
    pub amount: u64,
    /// The shares that are paid, if the member has lost any of them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub paid_shares: Option<u64>,
}

/// Splits an amount among the payees of a period, sorted by name and address. The `lost` shares are
/// not shared again, so that all others get what any node computes. `None` if nobody has shares.
pub fn split_among_payees(
    amount: u64,
    mut period: FiguresDocument,
    lost: &LostShares,
) -> Option<Vec<Reward>> {
    let coin_addresses = period.coin_addresses.take().unwrap_or_default();
    let payees = period.into_payees();
    let shares: Vec<u64> = payees.iter().map(|member| member.shares).collect();
    let all_shares: u64 = shares.iter().sum();
    if all_shares == 0 {
        return None;
    }

    let parts = split_proportionally(amount, &shares);
    let mut rewards = Vec::with_capacity(payees.len());
    for (member, part) in payees.into_iter().zip(parts) {
        let paid_shares = match lost.get(&(member.address.clone(), member.reward.clone())) {
            Some(lost) if member.shares > 0 => Some(member.shares.saturating_sub(*lost)),
            _ => None,
        };
        rewards.push(Reward {
            name: member.name,
            address: member.address,
            coin_address: member
                .reward
                .as_ref()
                .and_then(|reward| coin_addresses.get(reward))
                .cloned(),
            reward_address: member.reward,
            digest: None,
            rounds: member.rounds,
            amount: paid_shares.map_or(part, |paid| part_of_seller(amount, paid, all_shares)),
            paid_shares,
        });
    }

    rewards.sort_by_key(|reward| (reward.name, reward.address.clone()));
    Some(rewards)
}

#[allow(clippy::trivially_copy_pass_by_ref, reason = "serde passes a reference")]
fn serialize_amount<S: Serializer>(units: &u64, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_str(&format_amount(*units))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::fixture::payee;

    fn period(payees: &[(&str, &str, u64)]) -> FiguresDocument {
        let members = payees.iter().map(|(node, reward, shares)| payee(node, reward, *shares));
        FiguresDocument { members: members.collect(), ..FiguresDocument::default() }
    }

    #[test]
    fn file_lists_each_payee_with_eight_decimals_and_the_address_for_a_wallet() {
        let mut period = period(&[("b", "hash of b", 3), ("a", "hash of a", 1)]);
        period.add_coin_addresses(|hash| (hash == "hash of b").then(|| "ltc1b".to_owned()));

        let rewards = split_among_payees(200_000_000, period, &LostShares::new()).unwrap();
        let expected = json!([
            {"name": null, "address": "a", "reward_address": "hash of a", "rounds": 1,
             "amount": "0.50000000"},
            {"name": null, "address": "b", "reward_address": "hash of b", "rounds": 1,
             "amount": "1.50000000", "coin_address": "ltc1b"},
        ]);
        assert_eq!(json!(rewards), expected);
    }

    #[test]
    fn shares_that_a_seller_has_lost_go_to_nobody() {
        let period = period(&[("a", "x", 6), ("b", "y", 4), ("c", "z", 0)]);
        let lose = |node: &str, reward: &str| ((node.to_owned(), Some(reward.to_owned())), 2);
        let lost = LostShares::from([lose("a", "x"), lose("b", "other"), lose("c", "z")]);

        let rewards = split_among_payees(100, period, &lost).unwrap();
        let paid = Vec::from_iter(rewards.iter().map(|it| (it.amount, it.paid_shares)));
        assert_eq!(paid, [(40, Some(4)), (40, None), (0, None)]);
    }

    #[test]
    fn period_without_shares_cannot_be_split() {
        assert!(split_among_payees(100, period(&[("a", "x", 0)]), &LostShares::new()).is_none());
    }
}
