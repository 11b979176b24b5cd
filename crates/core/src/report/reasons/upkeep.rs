//! The rows about what an owner should look after although the node works. All are hints, since
//! the updater would otherwise blame a new version for a hot summer.
//!
//! The shell finds those about the machine. `hypernode check` warns of the same things.

use super::kind::AlertKind::{Clock, Disk, Update};
use super::kind::{ReasonKind, suggestion, task, warning};
use crate::contract::note::Ruling;
use crate::report::facts::Facts;
use crate::types::clock::words;
use crate::types::name::title;
use crate::types::version;

/// A clock that differs by more than this from those of the peers is worth a warning.
const CLOCK_OFFSET_MS_MAX: u64 = 2_000;
/// How many outdated members a reason names.
const OUTDATED_MEMBERS_SHOWN_MAX: usize = 3;

pub(super) const ROWS: &[ReasonKind] = &[
    warning("disk", "The disk of this board has little room left")
        .when("less than 1 GiB is free beside the database")
        .advice("Make room, or move to a larger card or disk.")
        .event(Disk)
        .alerts()
        .local(),
    warning("temperature", "This board is too hot")
        .when("the machine has 80 °C or more")
        .advice("It slows itself down. Give it a heat sink and free air.")
        .alerts()
        .local(),
    warning("power", "The power supply of this board is too weak")
        .when("the voltage is too low, or has been since the machine started")
        .advice("That can damage its card or disk. Use the power supply that was made for the board.")
        .alerts()
        .local(),
    warning("memory", "This board is short of memory")
        .when("less than 64 MiB are available, as far as the node may see")
        .advice("Stop what else runs on it, or switch it off and on again.")
        .alerts()
        .local(),
    task("open_files", "This board may run out of connections")
        .when("the node may open fewer than 1,024 files")
        .advice("Its system needs a higher limit on open files.")
        .alerts()
        .local(),
    task("system", "The system of this board is getting old")
        .when("the security updates of the operating system end within a year, or have ended")
        .advice("To keep getting security updates, restore a backup on a new card or a newer system.")
        .event(Update)
        .alerts()
        .local(),
    warning("updates_stopped", "This board gets no updates")
        .when("[the updater](../operate/updates.md) has failed, has not run for two days, or can get no further release")
        .advice("It keeps working, but gets no security fixes. Its page says why, under Updates.")
        .link("See updates", "#/settings/update")
        .event(Update)
        .alerts()
        .local(),
    task("left_out", "This build leaves out something that you have used")
        .when(
            "for two weeks, if the owner has used monitors or the key-value store, and the node \
             now runs [a coin's build](../operate/install.md#a-coins-build)",
        )
        .event(Update)
        .alerts()
        .local(),
    task("member_outdated", "A member must update")
        .when(
            "a member runs [a release that is too old](../operate/upgrading.md), so this node has \
             refused it within the last day",
        )
        .check(outdated_members_hint)
        .event(Update)
        .alerts_friends()
        .local(),
    warning("release_expiring", "The release must be renewed")
        .when(
            "on a coin's reader, the publishers' newest release \
             [expires](../maintainer/releases.md#renew-it) within 30 days",
        )
        .event(Update)
        .alerts()
        .local(),
    warning("system_updates_stopped", "This board gets no security updates from Debian")
        .when("on a card, Debian's daily update has failed for three days, or has no newer lists")
        .advice(
            "It tries again each day. Check that your router lets it reach debian.org. If this \
             lasts, restore a backup on a new card.",
        )
        .event(Update)
        .alerts()
        .local(),
    task("clock_differs", "The clock of this board differs from the others'")
        .when("no server has set the clock, and it is more than 2 s from those of the peers")
        .advice("No time server has set it. Check whether your router blocks them.")
        .check(clock_hint)
        .event(Clock)
        .alerts()
        .local(),
    task("unwatched", "Nobody would tell you if this board vanished")
        .when("the other members, or a coin's readers, cannot send to your contact")
        .advice("The other boards cannot send to your contact. Choose another, such as ntfy.")
        .link("See alerts", "#/settings/alerts")
        .check(unwatched_hint)
        .alerts()
        .local(),
    task("contact_exposed", "Strangers may know where your alerts go")
        .when("on a coin's network, a web contact is known to a reader that was removed, or release 0.7.0 has given it to other holders")
        .advice(
            "Make a new ntfy topic, webhook or token, also for a second contact. Only the coin's \
             readers will learn it.",
        )
        .link("See alerts", "#/settings/alerts")
        .check(exposed_contact_hint)
        .alerts()
        .local(),
    task("signature_refused", "This board has stopped itself from signing twice")
        .when("the sign state has refused a signature since the node started")
        .advice("No harm was done. Make sure that no second board runs with the same key.")
        .check(refused_signature_hint)
        .alerts()
        .local(),
    suggestion("evidence", "A board has signed twice")
        .when("the node has proof that a friend, or its own key, has signed two conflicting things")
        .check(evidence_hint)
        .alerts()
        .local(),
    suggestion("seal_conflict", "The voters have contradicted themselves")
        .when("the node has seen a second certificate for a seal, and has not halted")
        .advice(
            "This board has kept its own history. If nobody has recovered the network, keys may be stolen.",
        )
        .check(seal_conflict_hint)
        .alerts()
        .for_maintainers()
        .local(),
    suggestion("banned", "This board has shut another node out")
        .when("a peer is banned. On a public network that is routine, and is left out")
        .advice("That node has broken the rules. If it is a member's, it may need an update.")
        .check(ban_hint)
        .alerts_friends()
        .unsteady()
        .local(),
    warning("permissions", "Files of this board have wrong permissions")
        .when("others may read the key, or the node's files or directories are not its own to use")
        .advice(
            "It may not start again. Make a backup, and have whoever changed its files undo that.",
        )
        .alerts()
        .local(),
    warning("key_damaged", "The key of this board is damaged")
        .when("the key file of the running node is missing, holds another key, or is beyond repair")
        .advice("The board still has its key. Download a backup, and then restart it on its page.")
        .event(Disk)
        .alerts()
        .local(),
    warning("payouts_stopped", "The payouts have stopped")
        .when("[unattended payouts](../maintainer/payouts.md#pay-unattended) wait for a person, or no longer run")
        .alerts()
        .local(),
    warning("payouts_overdue", "A payout is overdue")
        .when("on a reader: by the announced plan, a payout should have been reported by now")
        .alerts()
        .local(),
    warning("payouts_warning", "The payouts need attention")
        .when("they go on, but their wallet will soon be short, or a payee needs a look")
        .alerts()
        .local(),
];

/// Reports a key that has signed two conflicting things. On a coin's network only our own key is
/// reported, since a holder can do nothing about a stranger's offence.
fn evidence_hint(Facts { status, .. }: &Facts) -> Option<String> {
    let offence = status
        .evidence
        .iter()
        .find(|offence| status.ledger.is_none() || offence.offender == status.address)?;
    let who = title(offence.offender_name, &offence.offender);
    Some(format!(
        "the key of {who} has contradicted itself. Its owner must make sure that no second board has it"
    ))
}

fn seal_conflict_hint(Facts { status, .. }: &Facts) -> Option<String> {
    let conflict =
        status.seal_conflicts.iter().find(|conflict| conflict.ruling != Ruling::Halts)?;
    Some(format!(
        "the voters have also certified another seal {}, which this node ignores",
        conflict.index
    ))
}

fn ban_hint(Facts { status, .. }: &Facts) -> Option<String> {
    let text = "a peer is banned for breaking the rules; `hypernode peers` says why";
    (status.ledger.is_none() && status.peers.banned > 0).then(|| text.to_owned())
}

/// Reports a clock that no server has set, and that differs from the peers' clocks. If a server has
/// set ours, the others are wrong. A large offset is reported by the reason `clock` instead.
fn clock_hint(Facts { status, .. }: &Facts) -> Option<String> {
    let clock = &status.clock;
    let offset_ms = clock.peers_offset_ms?.unsigned_abs();
    let is_reported = offset_ms > CLOCK_OFFSET_MS_MAX
        && clock.distrust.is_none()
        && !clock.behind
        && !clock.synchronised;
    if !is_reported {
        return None;
    }
    Some(format!("no server has set the clock, and it differs by {}", words(offset_ms)))
}

fn unwatched_hint(Facts { status, .. }: &Facts) -> Option<String> {
    let alerts = status.alerts.as_ref()?;
    let text = "nobody would tell you when this board vanishes: others cannot send to your contact";
    let is_unwatched = alerts.contact.as_ref()?.is_public()
        && alerts.watchers.is_empty()
        && !alerts.cannot_send.is_empty();
    is_unwatched.then(|| text.to_owned())
}

fn exposed_contact_hint(Facts { status, .. }: &Facts) -> Option<String> {
    let text = "a machine that is none of the coin's readers knows your contact, and could read your \
                alerts or forge some. Set a new contact, and replace a second one too; \
                `hypernode watch --contact -` asks for it";
    status.alerts.as_ref()?.is_exposed.then(|| text.to_owned())
}

fn refused_signature_hint(Facts { status, .. }: &Facts) -> Option<String> {
    let text = "the node has stopped itself from signing twice; check that no other has its key";
    (status.refused_signature > 0).then(|| text.to_owned())
}

/// Names the members that we refuse because their release is too old. Among strangers only the
/// readers get this hint, unless it explains why a board is alone.
fn outdated_members_hint(facts: &Facts) -> Option<String> {
    let Facts { status, outdated_members, trust, .. } = facts;
    let is_concerned = status.ledger.is_none() || trust.is_reader || status.peers.masternodes == 0;
    if outdated_members.is_empty() || !is_concerned {
        return None;
    }

    let shown = outdated_members.iter().take(OUTDATED_MEMBERS_SHOWN_MAX);
    let mut names = Vec::from_iter(
        shown.map(|(name, release)| format!("{name} ({})", version::text(*release))),
    );
    if outdated_members.len() > names.len() {
        names.push(format!("{} more", outdated_members.len() - names.len()));
    }

    let advice = status.by_network("ask them to update", "their holders must update");
    Some(format!(
        "this node connects only with release {} or later, and so refuses {}: {advice}",
        version::text(version::OLDEST_PEER),
        names.join(", ")
    ))
}
