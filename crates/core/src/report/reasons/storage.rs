//! The rows about the disk, and about the blocks and records on it.

use super::checks;
use super::kind::AlertKind::Disk;
use super::kind::Attention::Progress;
use super::kind::{ReasonKind, degraded, row, suggestion, task, warning};
use crate::report::health::Health::StorageFailed;

pub(super) const ROWS: &[ReasonKind] = &[
    row(StorageFailed, "storage", "The disk of this board has failed")
        .when(
            "the node [cannot read or write its files](../operate/storage.md#when-the-disk-fails)",
        )
        .advice("The board keeps trying. The disk may be full, loose or worn out.")
        .event(Disk)
        .local()
        .stops_seals(),
    row(StorageFailed, "disk_read_only", "This board can no longer save anything")
        .when("the node has stopped its work, and its disk is read-only. `storage` is given too")
        .event(Disk)
        .alerts_at_once(),
    warning("database_damaged", "The database of this board is damaged")
        .when(
            "a node with `--rescue` has [met damage](../operate/repair.md) while it ran. It is \
             `storage_failed` while the damage stops its work",
        )
        .advice("Restart the board on its page, which then offers the repair.")
        .link("Restart and repair", "#/settings/restart")
        .event(Disk)
        .alerts_at_once(),
    warning("file_damaged", "The card or disk of this board may be wearing out")
        .when(
            "a [small file was damaged](../operate/repair.md), or the \
             board has [repaired itself](../operate/repair.md)",
        )
        .event(Disk)
        .alerts_at_once(),
    warning("configuration_cut", "A part of this board's configuration is missing")
        .when(
            "a file of a node with `--rescue` has [vanished or lost its end](../operate/repair.md#damage-or-edit)",
        )
        .advice("That may be damage, or an edit. Restart the board on its page, and choose.")
        .link("Restart and choose", "#/settings/restart")
        .event(Disk)
        .alerts(),
    degraded("jump_disputed", "Other nodes contradict each other")
        .when(
            "peers prove seals that do not follow from each other, so the node does not \
             [jump](../operate/storage.md#how-a-newcomer-starts)",
        )
        .check(checks::disputed_jump),
    task("jump_unconnected", "Another node has a different history")
        .when("a peer is far ahead, but its seals do not follow from ours")
        .check(checks::unconnected_jump_hint),
    task("disk_fills", "The disk is full within a month")
        .when(
            "the room for the database will be [full within 30 \
             days](../operate/storage.md#size-and-growth)",
        )
        .advice("Make room, or move to a larger card or disk.")
        .link("See the disk", "#/node")
        .event(Disk)
        .alerts()
        .local()
        .check(checks::disk_space_hint),
    warning("disk_reserve", "The disk of this board is nearly full")
        .when(
            "the disk is down to [the reserve](../operate/storage.md#the-reserve). The node is \
             `degraded` once the members refuse all records",
        )
        .advice("New records may be refused. Make room, or move to a larger card or disk.")
        .link("See the disk", "#/node")
        .event(Disk)
        .alerts()
        .local(),
    warning("records_refused", "Some records are refused")
        .when(
            "other members' disks are down to [the reserve](../operate/storage.md#the-reserve). \
             The node is `degraded` once they refuse all records",
        )
        .event(Disk)
        .alerts_friends()
        .local(),
    warning("records_evicted", "The disk of this board is too small for all records")
        .when("the node has [deleted its oldest records](../operate/storage.md#one-small-disk)")
        .advice("The other members still have the oldest records. Move to a larger card or disk.")
        .link("See the disk", "#/node")
        .alerts()
        .local(),
    task("fetching_records", "Older records are on their way")
        .when("the node has jumped ahead, and lacks older records")
        .advice("Older records are still being fetched. This ends by itself.")
        .shown_as(Progress)
        .check(checks::fetching_records_hint),
    suggestion("fetching_blocks", "Old blocks are on their way")
        .when("the node lacks old blocks, and is to keep all")
        .check(checks::fetching_blocks_hint),
];
