//! The rows about key spaces, with their journal and their archive. Jobs beside the core report
//! them.

use super::kind::{ReasonKind, warning};

pub(super) const ROWS: &[ReasonKind] = &[
    warning("space_down", "A key space is down")
        .when(
            "the program of [a key space](../programs/snapshots.md) does not run. If it \
             is the node's own store, the node is `degraded`",
        )
        .advice(
            "Its keys cannot be read or written here. Restart the board, or the program that runs \
             the space.",
        )
        .link("See the keys", "#/keys")
        .alerts()
        .local(),
    warning("space_stuck", "A key space is stuck")
        .when("a key space is starting, and makes no progress")
        .link("See the keys", "#/keys")
        .alerts()
        .local(),
    warning("space_differs", "A key space differs from other members'")
        .when("at least half of the members that have compared their state have another one")
        .advice("Do not trust its answers until that is settled.")
        .link("See the keys", "#/keys")
        .alerts()
        .local(),
    warning("space_full", "A key space is full")
        .when("a key space has reached its largest size")
        .link("See the keys", "#/keys")
        .alerts()
        .local(),
    warning("space_nearly_full", "A key space is nearly full")
        .when("a key space has nine tenths of its largest size")
        .link("See the keys", "#/keys")
        .alerts()
        .local(),
    warning("journal_damaged", "The disk of this board has damaged some data")
        .when("the node has found [damage in its journal](../operate/repair.md#the-database)")
        .advice("If this happens again, replace the card or the disk.")
        .alerts()
        .local(),
    warning("archive_failing", "The backup of this board fails")
        .when("the last push to [the archive](../operate/move.md#exports-and-archives) has failed")
        .alerts()
        .local(),
];
