//! The rows about what keeps this node from signing.

use super::kind::AlertKind::{Clock, Update};
use super::kind::{ReasonKind, degraded, row, starting};
use crate::report::health::Health::Halted;

pub(super) const ROWS: &[ReasonKind] = &[
    row(Halted, "halted", "This board has halted")
        .when("the node saw a contradiction, and [waits for you](../operate/sign-state.md#halt)")
        .advice(
            "It saw the network contradict itself, and has stopped to be safe. Tell the other \
             members, and keep its card as it is.",
        )
        .among_strangers(
            "This board has halted",
            "It saw the network contradict itself, and has stopped to be safe. Keep it running, \
             do not erase its card, and see what the network's maintainers have announced.",
        )
        .alerts_at_once()
        .stops_seals(),
    degraded("sign_state", "This board has stopped voting")
        .when(
            "[the sign state](../operate/sign-state.md) may be incomplete, so the node signs \
             nothing",
        )
        .advice(
            "Its files may be a copy, or restored from a backup. Make sure that no second board \
             runs with the same key.",
        )
        .follows_from_restore(),
    starting("restoring", "This board is taking its place again").when(
        "the node comes from [a backup](../holder/dead-card.md), and does not sign yet or lacks \
             monitors. It is `degraded` if it still waits for somebody after half an hour",
    ),
    degraded("vote_needed", "The network may be waiting for this board")
        .when(
            "a coin's network stands still, and this voter [has lost its sign \
             state](../operate/sign-state.md#if-the-network-needs-this-vote)",
        )
        .advice("Nobody earns until enough boards vote. This one needs a word from you first.")
        .alerts_at_once(),
    starting("listening", "This board is getting ready")
        .when("the node [listens](../operate/sign-state.md#listening) before it signs")
        .advice("It first makes sure that no other board uses its key. This ends by itself.")
        .follows_from_restore(),
    starting("first_vote", "This board is getting ready")
        .when(
            "the node has not voted since its start. After five rounds it is `degraded`. On a \
             coin's network it is a hint, and `degraded` after two seals without its vote",
        )
        .advice("It has not voted since its start. That normally takes two rounds.")
        .while_waiting("This board waits for its next vote"),
    degraded("clock", "The clock of this board may be wrong")
        .when(
            "the clock is wrong or not synchronised, so the node signs nothing. Or it is more \
             than a slot behind most members, so the node forges too late. Before a network \
             begins, the node is only `starting`. On a coin's network, the wait for the launch by \
             a synchronised clock is a hint, and so is the slot after the clock was set",
        )
        .advice(
            "No time server has set it, or it has jumped since. If this lasts, your router or your \
             provider may block time servers: let UDP port 123 through.",
        )
        .while_starting("It waits for its clock, or for the first round.")
        .while_waiting("This board waits for its time")
        .event(Clock)
        .local(),
    degraded("update_needed", "This board needs an update")
        .when(
            "the members have decided on a parameter that this version does not know. Once it \
             applies, the node signs nothing until it is [updated](../operate/updates.md). The \
             code comes earlier as a hint, when more than a third have voted for the parameter",
        )
        .advice("The members are moving to rules that this version does not know.")
        .link("See updates", "#/settings/update")
        .event(Update)
        .local(),
];
