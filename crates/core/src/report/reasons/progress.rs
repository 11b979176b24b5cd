//! The rows about seals and blocks that do not come, and about peers that are missing.

use super::kind::AlertKind::SealLate;
use super::kind::{ReasonKind, degraded, row, starting};
use crate::report::health::Health::Syncing;

/// A node that has just started has not reached everybody yet, so it blames nobody.
const LOOKS_FOR_MEMBERS: &str = "It is looking for the other members.";

pub(super) const ROWS: &[ReasonKind] = &[
    degraded("votes_missing", "Too many homes are away")
        .when("[too few voters are heard](../operate/status.md#late-seals) to seal a round")
        .advice(
            "Nothing new can be saved until more of them are back. Ask their owners to check \
             power and internet.",
        )
        .among_strangers(
            "Too many voters are away",
            "No round is sealed or paid until more of them are back, or the network is restarted. \
             Keep this board running.",
        )
        .event(SealLate)
        .about_network()
        .stops_seals()
        .follows_from_restore()
        .while_starting(LOOKS_FOR_MEMBERS)
        .after_rounds(1),
    degraded("no_seal", "Nothing new becomes final")
        .when(
            "no seal has come for three rounds or more, or [a late seal](../operate/status.md#late-seals) \
             lacks votes although enough voters run",
        )
        .advice("Ask your friends whether their pages say the same.")
        .among_strangers(
            "Nothing new becomes final",
            "Keep this board running. If this lasts, see what the network's maintainers have \
             announced.",
        )
        .event(SealLate)
        .about_network()
        .stops_seals()
        .follows_from_restore()
        .while_starting(LOOKS_FOR_MEMBERS)
        .after_rounds(1),
    degraded("no_blocks", "The network stands still")
        .when("no block has come for three rounds or more")
        .advice("Ask your friends whether their pages say the same.")
        .among_strangers(
            "The network stands still",
            "Keep this board running. If this lasts, see what the network's maintainers have \
             announced.",
        )
        .event(SealLate)
        .about_network()
        .stops_seals()
        .follows_from_restore()
        .while_starting(LOOKS_FOR_MEMBERS)
        .after_rounds(1),
    degraded("no_peers", "This board reaches no other home")
        .when(
            "no other member is [connected](../operate/connectivity.md). If the text mentions \
             another network, your network file differs from theirs",
        )
        .advice(
            "It cannot tell yet whether the trouble is here or there. If your internet works, ask \
             your friends whether their boards run.",
        )
        .among_strangers(
            "This board reaches no other node",
            "Check its cable, and whether your internet works.",
        )
        .while_starting(LOOKS_FOR_MEMBERS)
        .stops_seals(),
    degraded("line_down", "Your internet is down")
        .when("the node has [tested its connection](../friends/outages.md#a-board-tests-its-own-connection), and no server answers")
        .advice(
            "Check your router, and the cable of this board. It goes on by itself when the \
             internet is back.",
        ),
    degraded("members_unreachable", "No other home answers")
        .when("no other member is connected, although the node's own internet works")
        .advice(
            "Your board and your internet work. The power or the internet may be off at the other \
             end, or an address has changed. This board keeps trying.",
        )
        .among_strangers(
            "No other node answers",
            "Your board and your internet work. Keep this board running.",
        ),
    degraded("no_ipv4", "This board has only IPv6")
        .when("the node has only IPv6, and knows no host of its public network that has IPv6")
        .advice(
            "The nodes that it knows have only IPv4. Switch IPv4 on in your router, or look for \
             a newer join line that has an IPv6 host.",
        ),
    degraded("sealed_ahead", "A future round is sealed")
        .when(
            "[a clock was ahead](../friends/recovery.md#after-a-clock-that-was-ahead), or ours is \
             behind",
        )
        .event(SealLate)
        .about_network()
        .stops_seals(),
    degraded("prepared_ahead", "A future round is partly sealed")
        .when(
            "[a clock was ahead](../friends/recovery.md#after-a-clock-that-was-ahead), or ours is \
             behind",
        )
        .event(SealLate)
        .about_network()
        .stops_seals(),
    starting("first_seal", "The network is starting")
        .when("no round is sealed yet. In a coin's first three rounds it is only a hint")
        .advice("Its first round is under way.")
        .while_waiting("The network is starting")
        .event(SealLate)
        .follows_from_restore(),
    degraded("few_peers", "This board reaches too few homes")
        .when("fewer than `forge_peers_min` members are connected, so the node does not forge")
        .advice("Check its cable, and whether your internet works.")
        .among_strangers(
            "This board reaches too few nodes",
            "Check its cable, and whether your internet works.",
        )
        .while_starting(LOOKS_FOR_MEMBERS)
        .after_rounds(1),
    degraded("open_ports_missing", "The network has too few open ports")
        .when(
            "the node cannot forge, because too few members of a large network have [an open \
             port](../operate/connectivity.md#the-port) with room for it",
        )
        .advice("Nothing is wrong with this board. Tell the network's maintainers.")
        .while_starting(LOOKS_FOR_MEMBERS)
        .after_rounds(1),
    degraded("tips_differ", "This board disagrees with the others")
        .when("for more than two slots, at most half of the connected members have had our tip")
        .advice(
            "This usually ends by itself. If it lasts, restart the board. Ask your friends \
             whether their pages say the same.",
        )
        .among_strangers(
            "This board disagrees with the others",
            "This usually ends by itself. If it lasts, restart the board.",
        )
        .while_starting(LOOKS_FOR_MEMBERS)
        .after_rounds(1),
    row(Syncing, "syncing", "This board is catching up")
        .when("others have blocks that the node lacks")
        .advice("It fetches what it has missed. This ends by itself."),
    degraded("sync_stuck", "This board is stuck catching up")
        .when("others have blocks, and none has arrived for a round and at least a minute")
        .advice("If this lasts, switch it off and on again."),
];
