//! The rows about being a member, and about joining a network of friends.

use super::checks;
use super::kind::AlertKind::DecisionOpen;
use super::kind::Attention::{Joining, Progress, Rejected, Silent, Task};
use super::kind::{ReasonKind, degraded, row, starting, suggestion, task};
use crate::report::health::Health::Syncing;

pub(super) const ROWS: &[ReasonKind] = &[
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
        .when("a [request to join](../friends/members.md) waits for your vote")
        .shown_as(Silent)
        .check(checks::applicants_hint),
    task("upgrade_ready", "The network can switch to newer rules")
        .when("the members could [upgrade the network](../friends/upgrading.md#upgrade-to-rules-2)")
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
    row(Syncing, "not_served", "This board gets no blocks yet")
        .when(
            "the node is not admitted to a private network. While its request is open, it is \
             `starting`",
        )
        .follows_from_restore(),
    starting("join_unknown", "Looking for your friends")
        .when(
            "no member has said [where the request \
             stands](../friends/members.md#where-a-request-stands). All `join_` codes are only hints \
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
        .advice("Talk to the members. To try again, get a new invitation.")
        .shown_as(Rejected)
        .follows_from_restore(),
    degraded("join_expired", "Your invitation has expired")
        .when("the members did not decide in time, or the inviter has left")
        .advice("To try again, get a new invitation.")
        .shown_as(Rejected),
];
