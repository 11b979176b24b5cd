//! The rows about ports and addresses, by which the members find each other.

use super::checks;
use super::kind::Attention::Cause;
use super::kind::{ReasonKind, suggestion, task, warning};

pub(super) const ROWS: &[ReasonKind] = &[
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
             mailbox](../friends/addresses.md#when-an-address-changes)",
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
];
