//! Which members are offline, and which alerts must be sent to their owners.

use std::collections::BTreeMap;

use hypernode_core::homes::presence::Away;
use hypernode_core::node::Node;
use hypernode_core::types::clock::Timestamp;
use hypernode_core::types::contact::Contact;
use hypernode_core::types::key::PublicKey;
use hypernode_core::types::message::delegation::DelegationCall;
use hypernode_core::types::message::preferences::AlertPreferences;
use hypernode_core::types::watch::{Notice, Occasion, SendingReport, WatchCall};
use serde::{Deserialize, Serialize};

use super::DelegationDocument;
use super::names::display_name;

/// The members that are offline, and the alerts to send (`hypernode.watch/1`).
#[derive(Debug, Serialize, Deserialize)]
pub struct WatchDocument {
    /// Where this node's owner wants to get alerts; null if none is configured.
    pub contact: Option<Contact>,
    /// The members that alert our owner when this node is offline. The first that can do so does.
    pub watchers: Vec<String>,
    /// Until when alerts to this node's owner are muted; null if they are not.
    pub muted_until: Option<Timestamp>,
    /// Since when this node reaches at most half of the others, and so reports nobody as offline.
    pub cut_off: Option<Timestamp>,
    pub away: Vec<AwayDocument>,
    /// The members that this node knows to be online, by name or address.
    pub there: Vec<String>,
    /// The last test alert that a member has sent to this node's owner, if any.
    pub last_test: Option<TestDocument>,
    /// The alerts that the calling program must send now.
    pub notices: Vec<NoticeDocument>,
    /// The members that are away unless this node's own line is down.
    pub suspected: Vec<AwayDocument>,
    /// In the answer to a POST: our own owner, and for a program that sends alerts also the owners
    /// of the members that we watch.
    pub owners: Vec<OwnerDocument>,
    pub causes: KnownCauses,
    /// Null unless a program that sends alerts polls a node of a coin's network.
    #[serde(default)]
    pub delegation: Option<DelegationDocument>,
}

/// The missing members that have neither had an outage nor been switched off.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct KnownCauses {
    /// These answer through the mailbox, so they have power and internet.
    pub running: Vec<String>,
    /// These have said that they start over.
    pub started_over: Vec<String>,
    /// These run a release that is too old, so this node refuses them.
    pub outdated: Vec<String>,
}

/// How an owner wants alerts, and what watchers have last told that owner.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct OwnerDocument {
    pub member: String,
    pub own: bool,
    /// Each alert goes to all of these. Notices and monitors' alerts name only the first.
    pub contacts: Vec<Contact>,
    pub time_zone: Option<String>,
    /// What the owner calls the board, if not by `member`.
    pub board_name: Option<String>,
    /// When a watcher has last written that the member is away.
    pub alarmed_at: Option<Timestamp>,
    /// When a watcher has last written that the member is back.
    pub cleared_at: Option<Timestamp>,
    /// For our own owner: the contacts that a watcher's alarm would reach if this node stopped now.
    #[serde(default)]
    pub watched_contacts: Vec<Contact>,
    /// For our own owner: the names of the founders that the owner follows, by address.
    #[serde(default)]
    pub founder_names: BTreeMap<String, String>,
}

/// A member that is away.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AwayDocument {
    /// The member's name, or its address if it has none.
    pub member: String,
    pub since: Timestamp,
    /// Whether the member shut down cleanly. Otherwise it may have lost power or its connection.
    pub switched_off: bool,
}

/// Who has sent a test alert, and when.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TestDocument {
    pub by: String,
    pub at: Timestamp,
}

/// An alert to send to the owner of a member.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NoticeDocument {
    pub member: String,
    pub public_key: PublicKey,
    pub contact: Contact,
    pub event: Occasion,
    pub at: Timestamp,
    pub switched_off: bool,
    /// Whether the alert is for our own owner. Only then may the contact be in a private network.
    pub own: bool,
}

/// The request with which the program that sends alerts polls its node.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct WatchRequest {
    /// Whether the program can send alerts. The node relies on that for three minutes.
    pub can_tell: bool,
    /// The alerts that the program has sent since its last request.
    pub sent: Vec<SentNotice>,
    /// Mutes alerts to this node's owner until this time.
    pub mute_until: Option<Timestamp>,
    /// Whether the owner wants to see a test message.
    pub test: bool,
    /// Which kinds of alert the program can send. If this is absent, the node assumes all.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sending: Option<SendingReport>,
    /// The alerts that readers are to send for this board, and those sent for other boards.
    #[serde(skip_serializing_if = "DelegationCall::is_empty")]
    pub delegation: DelegationCall,
    /// Whether the node itself has started the program, for want of another.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_fallback: bool,
}

/// Identifies an alert that has been sent.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SentNotice {
    pub public_key: PublicKey,
    pub event: Occasion,
}

impl WatchRequest {
    /// Converts the request into the core's type.
    pub(crate) fn call(self) -> WatchCall {
        WatchCall {
            can_tell: self.can_tell,
            sent: self.sent.into_iter().map(|notice| (notice.public_key, notice.event)).collect(),
            mute_until: self.mute_until,
            is_test: self.test,
        }
    }
}

impl WatchDocument {
    /// Describes the node's view of who is offline, together with the alerts to send. It has no
    /// `owners`, `causes` and `delegation`, which the core does not know.
    pub(crate) fn new(node: &Node, now: Timestamp, notices: &[Notice]) -> WatchDocument {
        let names = node.names();
        let presence = node.presence();
        let watchers = node.watchers();
        let own = watchers.own_request();
        let there = presence.known_members().filter(|(_, is_there)| *is_there);
        WatchDocument {
            contact: watchers.contact().cloned(),
            watchers: own.watchers.iter().map(|key| display_name(names, key)).collect(),
            muted_until: Some(own.muted_until).filter(|until| *until > now),
            cut_off: presence.cut_off(),
            away: list_absent(node, &|member| presence.away(member)),
            there: there.map(|(key, _)| display_name(names, key)).collect(),
            last_test: watchers
                .last_test()
                .map(|told| TestDocument { by: display_name(names, &told.by), at: told.at }),
            notices: notices.iter().map(|notice| NoticeDocument::new(notice, node)).collect(),
            suspected: list_absent(node, &|member| presence.suspected_away(member)),
            owners: Vec::new(),
            causes: KnownCauses::default(),
            delegation: None,
        }
    }
}

impl OwnerDocument {
    /// What this owner's alerts call the member that the node calls `member`.
    pub fn title<'a>(&'a self, member: &'a str) -> &'a str {
        self.board_name.as_deref().unwrap_or(member)
    }

    /// What this owner's alerts call another member.
    pub fn title_of_other<'a>(&'a self, member: &'a str) -> &'a str {
        self.founder_names.get(member).map_or(member, String::as_str)
    }

    pub(crate) fn new(
        node: &Node,
        member: &PublicKey,
        preferences: AlertPreferences,
        board_name: Option<String>,
    ) -> OwnerDocument {
        let watchers = node.watchers();
        let own = *member == node.public_key();
        let first = if own {
            watchers.contact()
        } else {
            watchers.request_of(member).and_then(|request| request.contact.as_ref())
        };
        OwnerDocument {
            member: display_name(node.names(), member),
            own,
            contacts: first.cloned().into_iter().chain(preferences.second_contact).collect(),
            time_zone: preferences.time_zone,
            board_name,
            alarmed_at: watchers.notified_at(member, Occasion::Away),
            cleared_at: watchers.notified_at(member, Occasion::Back),
            watched_contacts: Vec::new(),
            founder_names: BTreeMap::new(),
        }
    }
}

impl NoticeDocument {
    fn new(notice: &Notice, node: &Node) -> NoticeDocument {
        NoticeDocument {
            member: display_name(node.names(), &notice.member),
            own: notice.member == node.public_key(),
            public_key: notice.member,
            contact: notice.contact.clone(),
            event: notice.occasion,
            at: notice.at,
            switched_off: notice.is_leaving,
        }
    }
}

fn list_absent(node: &Node, absence_of: &dyn Fn(&PublicKey) -> Option<Away>) -> Vec<AwayDocument> {
    // Ask `presence`, since the sealed state forgets the key of a member that is silent for long.
    let absent = node.presence().known_members().filter_map(|(key, _)| {
        let Away { since, is_leaving } = absence_of(key)?;
        let member = display_name(node.names(), key);
        Some(AwayDocument { member, since, switched_off: is_leaving })
    });
    absent.collect()
}
