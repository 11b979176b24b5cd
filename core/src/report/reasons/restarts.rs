//! The rows about restarts of a coin's network, and what they leave behind.

use super::kind::{ReasonKind, degraded, warning};
use crate::report::{signing, trust};

pub(super) const TRUST_DIVIDED: ReasonKind =
    warning("trust_divided", "The network's nodes are divided")
        .when("nodes follow different [restarts](../operate/restart.md), or different trust lists. It is `degraded` if seals have stopped because of that")
        .advice("Keep this board running. The network's maintainers can end this for everybody.")
        .alerts()
        .about_network()
        .stops_seals()
        .check(trust::division);

pub(super) const LEFT_BEHIND: ReasonKind = degraded(
    "restart_voided",
    "The network has gone on without this board",
)
.when(
    "the node is on [the losing side](../operate/restart.md#boards-on-the-losing-side) of a \
             restart, and must fetch the chain again. It is `halted` if the node has halted",
)
.alerts_at_once()
.check(trust::left_behind);

pub(super) const VOTE_AHEAD: ReasonKind = warning("vote_ahead", "This board earns again later")
    .when(
        "the node has voted on seals that [a restart has \
         undone](../operate/restart.md#boards-on-the-losing-side), and sends no heartbeats until \
         the network has as many again",
    )
    .check(signing::vote_ahead);
