//! Who is away, and what there is to write to the owners of members.

use hypernode_core::node::Node;
use hypernode_core::rules::names::Names;
use hypernode_core::types::clock::Timestamp;
use hypernode_core::types::contact::Contact;
use hypernode_core::types::key::PublicKey;
use hypernode_core::types::name::title;
use hypernode_core::types::watch::{Notice, Occasion, SendingReport, WatchCall};
use serde::{Deserialize, Serialize};

/// `hypernode.watch/1`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct WatchDocument {
    /// Where the owner of this node wants to be told; null if the configuration does not say it.
    pub contact: Option<Contact>,
    /// The members that tell the owner when this node is away, by name or address. The first one that can writes.
    pub watchers: Vec<String>,
    /// Until when nobody writes to the owner; null if somebody would now.
    pub muted_until: Option<Timestamp>,
    /// Since when this node reaches at most half of the others; null while it reaches more. As long as this lasts, it calls nobody away.
    pub cut_off: Option<Timestamp>,
    pub away: Vec<AwayDocument>,
    /// Members that this node has found to be there since it started, by name or address. Of the others it does not know yet.
    pub there: Vec<String>,
    /// The last test message that a member has written to the owner; null if there was none.
    pub last_test: Option<TestDocument>,
    /// What the program that asks is to write now.
    pub notices: Vec<NoticeDocument>,
}

/// A member that is away.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AwayDocument {
    /// Its name, or its address if it has none.
    pub member: String,
    pub since: Timestamp,
    /// Whether it was switched off. Otherwise it has vanished: it may have lost its power or its line.
    pub switched_off: bool,
}

/// A test message that was written.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TestDocument {
    pub by: String,
    pub at: Timestamp,
}

/// A message to write to the owner of a member.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NoticeDocument {
    pub member: String,
    pub public_key: PublicKey,
    pub contact: Contact,
    pub event: Occasion,
    pub at: Timestamp,
    pub switched_off: bool,
    /// Whether it is for the owner of this node. Only then may the contact lead into a private network.
    #[serde(default)]
    pub own: bool,
}

/// What a program that watches sends to this node.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct WatchOrder {
    /// Whether it can write to owners. It asks again within three minutes, or the node no longer counts on it.
    pub can_tell: bool,
    /// What it has written since it last asked.
    pub sent: Vec<SentNotice>,
    /// Until when nobody is to write to the owner of this node.
    pub mute_until: Option<Timestamp>,
    /// Whether the owner wants to see a test message.
    pub test: bool,
    /// What it can send. A program that does not say it is taken to send everything.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sending: Option<SendingReport>,
}

/// A notice that was written.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SentNotice {
    pub public_key: PublicKey,
    pub event: Occasion,
}

impl WatchOrder {
    /// The same for the core.
    pub fn call(self) -> WatchCall {
        WatchCall {
            can_tell: self.can_tell,
            sent: self.sent.into_iter().map(|it| (it.public_key, it.event)).collect(),
            mute_until: self.mute_until,
            is_test: self.test,
        }
    }
}

impl WatchDocument {
    /// What a node knows, and these notices.
    pub fn new(node: &Node, now: Timestamp, notices: &[Notice]) -> WatchDocument {
        let names = node.names();
        let (presence, watchers) = (node.presence(), node.watchers());
        let own = watchers.own_request();
        let away = node.sealed_state().heard.iter().filter_map(|heard| {
            let away = presence.away(&heard.public_key)?;
            Some(AwayDocument {
                member: called(names, &heard.public_key),
                since: away.since,
                switched_off: away.is_leaving,
            })
        });
        let heard = node.sealed_state().heard.iter().map(|heard| &heard.public_key);
        let there = heard.filter(|key| presence.is_there(key)).map(|key| called(names, key));
        WatchDocument {
            contact: watchers.contact().cloned(),
            watchers: own.watchers.iter().map(|key| called(names, key)).collect(),
            muted_until: Some(own.muted_until).filter(|until| *until > now),
            cut_off: presence.cut_off(),
            away: away.collect(),
            there: there.collect(),
            last_test: watchers
                .last_test()
                .map(|told| TestDocument { by: called(names, &told.by), at: told.at }),
            notices: notices.iter().map(|notice| NoticeDocument::new(notice, node)).collect(),
        }
    }
}

impl NoticeDocument {
    fn new(notice: &Notice, node: &Node) -> NoticeDocument {
        NoticeDocument {
            member: called(node.names(), &notice.member),
            own: notice.member == node.public_key(),
            public_key: notice.member,
            contact: notice.contact.clone(),
            event: notice.occasion,
            at: notice.at,
            switched_off: notice.is_leaving,
        }
    }
}

fn called(names: Names<'_>, key: &PublicKey) -> String {
    let (address, name) = names.of(key);
    title(name, &address)
}
