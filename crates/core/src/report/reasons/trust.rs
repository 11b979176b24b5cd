//! The rows about the keys that a coin's network trusts, its restarts, and what they leave behind.

use super::kind::{ReasonKind, degraded, suggestion, warning};
use crate::report::{signing, trust};

pub(super) const ROWS: &[ReasonKind] = &[
    warning("trust_divided", "The network's nodes are divided")
        .when("nodes follow different [restarts](../maintainer/restart.md), or different trust lists. It is `degraded` if seals have stopped because of that")
        .advice("Keep this board running. The network's maintainers can end this for everybody.")
        .alerts()
        .about_network()
        .stops_seals()
        .check(trust::division),
    degraded("restart_voided", "The network has gone on without this board")
        .when(
            "the node is on [the losing side](../maintainer/restart.md#boards-on-the-losing-side) of a \
             restart, and must fetch the chain again. It is `halted` if the node has halted",
        )
        .alerts_at_once()
        .check(trust::left_behind),
    warning("vote_ahead", "This board earns again later")
        .when(
            "the node has voted on seals that [a restart has \
             undone](../maintainer/restart.md#boards-on-the-losing-side), and sends no heartbeats until \
             the network has as many again",
        )
        .check(signing::vote_ahead),
    warning("trust_differs", "This board may need a newer join line")
        .when("most connected members [trust other keys](../maintainer/trust.md#if-most-keys-are-lost), and no trust list leads there")
        .advice("Take the line only from the coin's own site. The board keeps its registration.")
        .link("Paste a join line", "#/settings/line")
        .alerts()
        .check(trust::other_keys),
    suggestion("older_form", "This network lacks some rules for fair shares")
        .when("the node is a founder or reader of a coin's network of [the older form](network-file.md#the-older-form)")
        .check(trust::older_form),
];
