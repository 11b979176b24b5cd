//! The rows about a coin's network: our own registration, the ledger and the list of members.

use super::kind::{ReasonKind, suggestion, warning};
use crate::report::facts::Facts;

pub(super) const ROWS: &[ReasonKind] = &[
    warning("registration_refused", "The registration was refused")
        .when("the ledger has [refused](../holder/start.md#if-it-does-not-count) its registration")
        .alerts_at_once(),
    warning("registration_ended", "The registration has ended")
        .when("the collateral was spent, or the node was unregistered, removed or voided")
        .alerts_at_once(),
    warning("registration_differs", "The rewards go to another address")
        .when("the registered owner or reward address is not the one that you have given")
        .alerts_at_once(),
    warning("registry_full", "This board waits for a place")
        .when("the node is registered, but [the network is full](../holder/start.md#if-it-does-not-count)")
        .alerts(),
    warning("not_heard", "This board earns nothing")
        .when("two heartbeats in a row have not [counted](../holder/earnings.md#shares)")
        .alerts(),
    suggestion("registration_moved", "This board has another IP than it has registered")
        .when("on a network of the older form, the registered IP is no longer the node's. It earns all the same")
        .alerts()
        .for_maintainers(),
    suggestion("row_refused", "A later transaction was refused")
        .when("the node stays registered, but the ledger has refused a later transaction about it")
        .alerts(),
    warning("ledger_stale", "The coin's ledger is out of date")
        .when(
            "the node's ledger is unreadable or has stopped growing, or its readers' ledgers have",
        )
        .alerts(),
    warning("coin_reorganised", "The coin's chain was reorganised")
        .when(
            "on a reader, for a day: other blocks have [replaced at least \
             six](../maintainer/look-after.md#a-deep-reorganisation), which took at least ten minutes to mine",
        )
        .check(reorganisation_hint)
        .alerts_at_once()
        .one_off(),
    suggestion("reader_without_ledger", "This reader has no ledger")
        .when("the node is one of the network's readers, and its configuration names no `ledger`")
        .advice("Name the coin's ledger in the configuration, and restart the node.")
        .alerts()
        .local(),
    suggestion("ledger_large", "The coin's ledger takes much memory")
        .when("the balances in the node's ledger take [more memory than planned](limits.md#a-pow-ledger)")
        .advice("Make sure that this machine has memory to spare, or move the ledger to a larger one.")
        .alerts()
        .local(),
    warning("registry_stuck", "The list of members is stuck")
        .when(
            "no majority of the [readers](../protocol/25-readers.md#readers) agrees, or six seals \
             in a row have ignored a change in the ledger",
        )
        .alerts()
        .about_network()
        .after_rounds(1),
    warning("registry_differs", "Others name different members")
        .when("the readers or a seal contradict the registry that this node knows")
        .alerts(),
    warning("quorum_thin", "The network is near a standstill")
        .when("some voters are silent, and [few more may fail](../concepts.md#why-more-than-two-thirds)")
        .alerts()
        .about_network()
        .after_rounds(6)
        .for_maintainers(),
];

/// Describes a recent deep reorganisation, on a reader only. A holder with a ledger sees it too,
/// but only the maintainers can do something about it.
fn reorganisation_hint(Facts { status, trust, reorganisation, .. }: &Facts) -> Option<String> {
    if !trust.is_reader {
        return None;
    }
    reorganisation.as_ref()?.describe_if_recent(status.time)
}
