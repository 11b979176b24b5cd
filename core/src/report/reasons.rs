//! The table of all health reasons. The page, `hypernode watch` and the manual take them from here.
//! A *hint* is a reason that leaves the node healthy.
//!
//! To add a reason, write its row here and its check in `reasons/checks.rs`, and run `BLESS=1 cargo
//! test --lib reference`. A new fact goes into `facts.rs` and `node/facts.rs`. A row has no check if
//! `judge` must weigh it against other reasons, or if a job beside the core reports it.
//!
//! The advice is for the page, so it names no command. On a public network it must not send the
//! owner to other members, who are strangers.

use super::health::Health::{Halted, StorageFailed, Syncing};
use super::health::Verdict;
use super::trust;
use kind::AlertKind::{Clock, DecisionOpen, Disk, SealLate, Update};
use kind::Attention::{Cause, Joining, Progress, Rejected, Silent, Task};
use kind::{degraded, row, starting, suggestion, task, warning};

mod checks;
mod kind;
mod restarts;
mod upkeep;

pub use kind::{AlertKind, Explanation, ReasonKind, is_wait};

/// Stands in for a code of a newer version, which a client may get from its node.
const UNKNOWN: ReasonKind = task("", "This board needs attention");

impl ReasonKind {
    /// All rows of the table.
    pub fn all() -> &'static [ReasonKind] {
        REASONS
    }

    /// The row with this code, or a general one if this version does not know the code.
    pub fn of(code: &str) -> &'static ReasonKind {
        REASONS.iter().find(|kind| kind.code == code).unwrap_or(&UNKNOWN)
    }
}

/// Whether the reason with this code often comes and goes by itself. Its alert then waits for an
/// hour, and has no all-clear.
pub fn is_unsteady(code: &str) -> bool {
    ReasonKind::of(code).is_unsteady
}

/// For how many rounds the reason with this code must last on a coin's network, until it is worth an
/// alert.
pub fn patience_rounds(code: &str) -> u64 {
    ReasonKind::of(code).patience_rounds
}

/// Whether the reason with this code brings no alert to a coin's holders. They lose nothing by it,
/// and only the maintainers can do something.
pub fn is_for_maintainers(code: &str) -> bool {
    ReasonKind::of(code).is_for_maintainers
}

/// Why no seal can be expected at present, if that is so.
pub fn why_no_seal(verdict: &Verdict) -> Option<&str> {
    let mut causes = ReasonKind::all().iter().filter(|kind| kind.stops_seals);
    let reason = causes.find_map(|kind| verdict.reasons.iter().find(|it| it.code == kind.code));
    reason.map(|reason| reason.text.as_str())
}

/// Checks run in the order of the rows, which is also the order of equally bad reasons.
/// Of several reasons that stop seals, the one with the first row is given as the cause.
const REASONS: &[ReasonKind] = &[
    // Seals and blocks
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
        .after_rounds(1),
    degraded("no_seal", "Nothing new becomes final")
        .when("no seal has come for three rounds or more")
        .advice("Ask your friends whether their pages say the same.")
        .among_strangers(
            "Nothing new becomes final",
            "Keep this board running. If this lasts, see what the network's maintainers have \
             announced.",
        )
        .event(SealLate)
        .about_network()
        .stops_seals()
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
        .while_starting("It is looking for the other members.")
        .stops_seals(),
    degraded("line_down", "Your internet is down")
        .when("the node has [tested its line](../use/outages.md#a-board-tests-its-own-line), and no server answers")
        .advice(
            "Check your router, and the cable of this board. It goes on by itself when the \
             internet is back.",
        ),
    degraded("members_unreachable", "No other home answers")
        .when("no other member is connected, although the node's own line works")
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
            "[a clock was ahead](../operate/recovery.md#after-a-clock-that-was-ahead), or ours is \
             behind",
        )
        .event(SealLate)
        .about_network()
        .stops_seals(),
    degraded("prepared_ahead", "A future round is partly sealed")
        .when(
            "[a clock was ahead](../operate/recovery.md#after-a-clock-that-was-ahead), or ours is \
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
        .after_rounds(1),
    degraded("open_ports_missing", "The network has too few open ports")
        .when(
            "the node cannot forge, because too few members of a large network have [an open \
             port](../operate/connectivity.md#the-port) with room for it",
        )
        .advice("Nothing is wrong with this board. Tell the network's maintainers.")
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
        .after_rounds(1),
    row(Syncing, "syncing", "This board is catching up")
        .when("others have blocks that the node lacks")
        .advice("It fetches what it has missed. This ends by itself."),
    degraded("sync_stuck", "This board is stuck catching up")
        .when("others have blocks, and none has arrived for a round and at least a minute")
        .advice("If this lasts, switch it off and on again."),
    // Signing
    row(Halted, "halted", "This board has halted")
        .when("the node saw a contradiction, and [waits for you](../operate/halt.md)")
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
    starting("restoring", "This board is being restored").when(
        "the node comes from [a backup](../use/backup.md), and does not sign yet or lacks \
             monitors. It is `degraded` if it still waits for somebody after half an hour",
    ),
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
    // Our own registration on a public network
    warning("registration_refused", "The registration was refused")
        .when("the ledger has [refused](../use/pow-ledger.md#if-it-is-refused) its registration")
        .alerts_at_once(),
    warning("registration_ended", "The registration has ended")
        .when("the collateral was spent, or the node was unregistered, removed or voided")
        .alerts_at_once(),
    warning("registration_differs", "The rewards go to another address")
        .when("the registered owner or reward address is not the one that you have given")
        .alerts_at_once(),
    warning("registry_full", "This board waits for a place")
        .when("the node is registered, but [the network is full](../use/pow-ledger.md#if-the-network-is-full)")
        .alerts(),
    warning("not_heard", "This board earns nothing")
        .when("two heartbeats in a row have not [counted](../use/pow-ledger.md#turns-and-shares)")
        .alerts(),
    suggestion("registration_moved", "This board has another IP than it has registered")
        .when("the registered IP is no longer the node's. It earns all the same")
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
        .when("some voters are silent, and [few more may fail](../use/pow-ledger.md#the-quorum)")
        .alerts()
        .about_network()
        .after_rounds(6)
        .for_maintainers(),
    restarts::TRUST_DIVIDED,
    restarts::LEFT_BEHIND,
    restarts::VOTE_AHEAD,
    warning("trust_differs", "This board may need a newer join line")
        .when("most connected members [trust other keys](../operate/trust.md#if-most-keys-are-lost), and no trust list leads there")
        .advice("Take the line only from the coin's own site. The board keeps its registration.")
        .link("Paste a join line", "#/settings/line")
        .alerts()
        .check(trust::other_keys),
    suggestion("older_form", "This network lacks some rules for fair shares")
        .when("the node is a founder or reader of a coin's network of [the older form](network-file.md#the-older-form)")
        .check(trust::older_form),
    // Membership
    degraded("dropped", "This board is no longer a member")
        .when(
            "the node was dropped, replaced or voided, or has left the ledger's registry. One \
             that was off at the time learns this from the seals. It is only a hint if you have \
             asked to leave",
        )
        .advice(
            "The members have removed it, or another board has its place. You can switch it off. \
             To come back, ask for a new invitation.",
        )
        .among_strangers(
            "This board is no longer registered",
            "It earns nothing. You can register it again, or switch it off.",
        )
        .alerts_at_once()
        .unless_hint()
        .shown_as(Task),
    degraded("still_needed", "This board is no longer a member")
        .when(
            "the node is no member any more, but the others cannot seal without its vote yet. It \
             is only a hint if you have asked to leave",
        )
        .advice(
            "The others still need its vote. Keep it running until this page says that you can \
             switch it off.",
        )
        .alerts_at_once()
        .unless_hint()
        .shown_as(Task),
    task("observer", "This board is not a member")
        .when("the key is no member, so the node signs nothing")
        .advice("It only watches. The members can vote to admit it.")
        .among_strangers(
            "This board is not a member",
            "It only watches, and earns nothing until its registration counts.",
        )
        .shown_as(Progress)
        .check(checks::observer_hint)
        .follows_from_restore(),
    task("applicants", "Somebody wants to join")
        .when("a [request to join](../use/members.md) waits for your vote")
        .shown_as(Silent)
        .check(checks::applicants_hint),
    task("upgrade_ready", "The network can switch to newer rules")
        .when("the members could [upgrade the network](../operate/upgrading.md#upgrade-to-rules-2)")
        .advice(
            "With them, writes are final sooner and cards last longer. The change is for good, \
             and the members vote on it.",
        )
        .among_strangers(
            "The network can switch to newer rules",
            "With them, seals no longer wait for forks to come together. The change is for good, \
             and the members vote on it.",
        )
        .event(DecisionOpen)
        .alerts()
        .local()
        .check(checks::upgrade_hint),
    suggestion("voters_leaving", "A member that leaves is still needed")
        .when("seals still need the vote of a node that is no longer registered")
        .alerts_friends()
        .check(checks::leaving_voters_hint),
    // Joining a network of friends
    row(Syncing, "not_served", "This board gets no blocks yet").when(
        "the node is not admitted to a private network. While its request is open, it is \
             `starting`",
    )
        .follows_from_restore(),
    starting("join_unknown", "Looking for your friends")
        .when(
            "no member has said [where the request \
             stands](../use/members.md#where-a-request-stands). All `join_` codes are only hints \
             on a network that anybody may read",
        )
        .advice(
            "No member has answered yet. If this lasts, ask whether their board runs and its port \
             is open.",
        )
        .shown_as(Joining),
    starting("join_not_asked", "The members have no request from you")
        .when("no member has a request of this node, or has voted for it")
        .advice("If this lasts, ask a member for a new invitation.")
        .shown_as(Joining)
        .follows_from_restore(),
    starting("join_waiting", "You have asked to join")
        .when("more members have to say yes")
        .advice("The members see your request on their pages. You can close this one meanwhile.")
        .shown_as(Joining),
    starting("join_accepted", "The members said yes")
        .when("a coming seal will admit the node")
        .advice("There is nothing more to do.")
        .shown_as(Joining)
        .follows_from_restore(),
    starting("join_admitted", "You are in")
        .when("a seal has admitted the node")
        .advice("This board is fetching what the others have.")
        .shown_as(Joining),
    degraded("join_declined", "Your request to join was declined")
        .when("too few voters are left to admit the node, or the invitation was revoked")
        .advice(
            "Talk to the members. To try again, get a new invitation.",
        )
        .shown_as(Rejected)
        .follows_from_restore(),
    degraded("join_expired", "Your invitation has expired")
        .when("the members did not decide in time, or the inviter has left")
        .advice(
            "To try again, get a new invitation.",
        )
        .shown_as(Rejected),
    // Ports and addresses
    suggestion("port_closed", "Your router lets no friend in")
        .when(
            "other members tried to connect, and [could not](../operate/connectivity.md#the-port)",
        )
        .advice(
            "That is fine while another home has an open port. With yours open too, the network \
             is harder to break.",
        )
        .among_strangers(
            "Other nodes cannot connect to this board",
            "It takes part through those that it can reach. Forward its port in your router: the \
             details say which.",
        )
        .link("Show the router's steps", "#/settings/invite")
        .alerts()
        .unsteady()
        .port_check(checks::closed_port_hint)
        .for_maintainers(),
    task("bare_address", "A new internet address would split the network")
        .when(
            "the homes have neither [a name nor a common \
             mailbox](../operate/connectivity.md#when-an-address-changes)",
        )
        .link("Choose how they find each other", "#/settings/reconnect")
        .alerts()
        .unsteady(),
    suggestion("mailbox_off", "The network depends on one internet address")
        .when("like `bare_address`, but the owner has turned the mailbox off")
        .link("Choose how they find each other", "#/settings/reconnect"),
    suggestion("one_port", "Too few homes have an open port")
        .when(
            "at most one of three or more connected friends has [an open \
             port](../operate/connectivity.md#the-port)",
        )
        .advice(
            "The homes find each other through an open port. With two, they still do when one \
             fails.",
        )
        .link("Show the router's steps", "#/settings/invite")
        .alerts()
        .unsteady(),
    suggestion("few_open_ports", "The network depends on one open port")
        .when("of all members that the node reaches in a large network, only one has an open port")
        .advice("This board works. If you open its port, you help the others."),
    task("port_lost", "The only open port is gone")
        .when(
            "the friend with the only open port is gone, so the node cannot reach those that it \
             reached through that one",
        )
        .shown_as(Cause),
    warning("port_blocked", "A router keeps the boards apart")
        .when("a missing member answers through the mailbox, and still no connection comes about")
        .link("Show the router's steps", "#/settings/invite")
        .alerts_at_once(),
    suggestion("address_disputed", "The members see this board at different addresses")
        .when("members disagree on our address. If that lasts, set `public`")
        .advice("That is normal for a minute after your address has changed.")
        .alerts()
        .unsteady()
        .port_check(checks::disputed_address_hint)
        .for_maintainers(),
    task("wrong_name", "Your public name does not lead here")
        .when("the name in `public` does not lead to this node")
        .advice("Check your dynamic DNS, and the spelling of the name.")
        .alerts()
        .unsteady()
        .check(checks::wrong_name_hint),
    // Storage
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
            "a node with `--rescue` has [met damage](../operate/damaged-card.md) while it ran. It is \
             `storage_failed` while the damage stops its work",
        )
        .advice("Restart the board on its page, which then offers the repair.")
        .link("Restart and repair", "#/settings/restart")
        .event(Disk)
        .alerts_at_once(),
    upkeep::FILE_DAMAGED,
    upkeep::CONFIGURATION_CUT,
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
    suggestion("pruning_waits", "Old blocks are kept for a member")
        .when(
            "a member that has not updated yet still needs [old \
             blocks](../operate/storage.md#pruning)",
        )
        .check(checks::pruning_hint),
    // Upkeep
    upkeep::DISK,
    upkeep::TEMPERATURE,
    upkeep::POWER,
    upkeep::MEMORY,
    upkeep::OPEN_FILES,
    upkeep::SYSTEM,
    upkeep::UPDATES_STOPPED,
    upkeep::RELEASE_EXPIRING,
    upkeep::SYSTEM_UPDATES_STOPPED,
    upkeep::CLOCK_DIFFERS,
    upkeep::UNWATCHED,
    upkeep::SIGNATURE_REFUSED,
    upkeep::EVIDENCE,
    upkeep::SEAL_CONFLICT,
    upkeep::BANNED,
    upkeep::PERMISSIONS,
    upkeep::KEY_DAMAGED,
    upkeep::PAYOUTS_STOPPED,
    upkeep::PAYOUTS_OVERDUE,
    upkeep::PAYOUTS_WARNING,
    // Beside the core
    warning("space_down", "A key space is down")
        .when(
            "the program of [a key space](../operate/status.md#key-spaces) does not run. If it \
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
        .when("the node has found [damage in its journal](../operate/storage.md#a-damaged-journal)")
        .advice("If this happens again, replace the card or the disk.")
        .alerts()
        .local(),
    warning("archive_failing", "The backup of this board fails")
        .when("the last push to [the archive](../operate/backup.md#push-and-restore) has failed")
        .alerts()
        .local(),
];
