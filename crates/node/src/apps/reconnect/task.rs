//! Watches who is missing, and makes the requests that [`Search`] asks for.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::time::Duration;

use hypernode_core::contract::event::{Input, PeerId};
use hypernode_core::node::Node;
use hypernode_core::node::member_addresses::MemberAddresses;
use hypernode_core::types::clock::Monotonic;
use hypernode_core::types::host_port::HostPort;
use hypernode_core::types::key::PublicKey;
use hypernode_core::types::message::PeerMessage;
use hypernode_core::types::network::Source;
use smol::Timer;
use smol::channel::Sender;
use smol::future::FutureExt;

use super::ReconnectApp;
use super::letter::Pair;
use super::risk::{Home, describe_blocked_port, find_warning};
use super::search::Search;
use crate::api_types::display_name;
use crate::engine::Engine;
use crate::host::random;
use crate::http::api::NodeHandle;
use crate::http::api::app::AppFrame;
use crate::outbound::mailbox::{self, Events, MailboxError};
use crate::settings::mailbox::MailboxChoice;

/// How often a subscription looks whether it has a letter to write.
const WRITE_INTERVAL: Duration = Duration::from_secs(2);
/// ntfy.sh stores messages up to a second late. By this time, it has stored all earlier ones.
const STORED_AFTER: Duration = Duration::from_secs(10);
/// The pause after each event from the server, so that it cannot keep the node busy.
const READ_PAUSE: Duration = Duration::from_millis(10);
/// A new IPv4 address does not break a subscription over IPv6, so we also ask for it this often.
const LOOKUP_INTERVAL_MS: u64 = 10 * 60_000;
/// We ask sooner if no STUN server has answered, or if a letter shows that a member is looking.
const LOOKUP_INTERVAL_MIN_MS: u64 = 15_000;
/// A member has this long after connecting to name its mailbox, its record and its port.
const GREETING_MS: u64 = 10_000;

struct Task {
    app: Rc<ReconnectApp>,
    handle: Rc<NodeHandle>,
    frames: Sender<AppFrame>,
    search: RefCell<Search>,
    /// The mailbox's server at the last tick.
    server: RefCell<Option<String>>,
    /// The connected members that we have told about `server`, and when.
    told: RefCell<Vec<(PeerId, Monotonic)>>,
}

/// What the reading and the writing half of a subscription share.
struct Subscription<'a> {
    server: &'a str,
    own_key: PublicKey,
    pairs: Vec<(PublicKey, Pair)>,
    /// For each of `pairs`, when the server got the newest letter that we have read.
    newest_letters_s: Vec<Cell<u64>>,
    has_new_letter: Cell<bool>,
    /// Once we write, letters of our own are only echoes.
    has_written: Cell<bool>,
}

/// Runs for as long as the node. Among strangers there is nothing to do: the ledger has addresses.
pub(crate) async fn run(app: Rc<ReconnectApp>, handle: Rc<NodeHandle>, frames: Sender<AppFrame>) {
    if handle.engine().network().source != Source::Members {
        return;
    }

    let task = Task {
        app,
        handle,
        frames,
        search: RefCell::default(),
        server: RefCell::default(),
        told: RefCell::default(),
    };
    loop {
        task.tick().await;
        let Some(server) = task.server.borrow().clone() else { continue };
        let Some(members) = task.search.borrow_mut().begin_subscription(task.now()) else {
            continue;
        };

        let until_over = async {
            while !task.search.borrow().is_subscription_over(task.now()) {
                task.tick().await;
            }
            Ok(())
        };
        let error = until_over.or(task.exchange_letters(&server, members)).await.err();
        let was_refused = error.as_ref().is_some_and(|error| !error.is_unreachable);
        task.search.borrow_mut().end_subscription(task.now(), was_refused);

        if let Some(MailboxError { message, .. }) = error {
            let earlier_error = task.app.error.replace(Some(message.clone()));
            if earlier_error.is_none() {
                log::warn!("the mailbox at {server} cannot be used: {message}");
            }
        }
    }
}

impl Task {
    fn now(&self) -> Monotonic {
        self.handle.now().mono
    }

    /// Waits for the next tick, and then passes news between the node and the search.
    async fn tick(&self) {
        self.handle.ticker.next().await;

        let server = self.handle.settings.in_force().mailbox_server();
        let mut search = self.search.borrow_mut();
        // With another server the search begins anew, and all members must be told of it.
        if *self.server.borrow() != server {
            self.server.borrow_mut().clone_from(&server);
            *search = Search::default();
            self.told.borrow_mut().clear();
        }

        let engine = &self.handle.context.engine;
        let mut members_to_save = None;
        if let Ok(node) = engine.borrow().node() {
            let members = node.member_addresses();
            let missing = members.iter().filter(|member| member.is_missing && server.is_some());
            let mut missing: Vec<PublicKey> = missing.map(|member| member.key).collect();
            match node.restore_progress() {
                // Without a mailbox, we search for nobody.
                _ if server.is_none() => {}
                // A board that is restored from a backup has no chain yet, and so knows the members
                // only from its settings.
                Some(progress) if progress.answered.is_empty() => {
                    missing.extend(&self.handle.settings.saved().mailbox_members)
                }
                Some(_) => {}
                None => members_to_save = Some(members.iter().map(|member| member.key).collect()),
            }

            if missing.is_empty() {
                self.app.error.take();
            } else {
                self.handle.request_tick();
            }
            search.set_missing(self.now(), &missing);

            self.announce(node, &server.unwrap_or_default());
            self.update_warning(node, &members);
            self.report_roll_calls(node, &search, missing.len());
        }

        while let Some((member, hosts)) = search.take_dial(self.now()) {
            engine.borrow_mut().tell(Input::MemberMoved { member, hosts });
        }
        if let Some(members) = members_to_save {
            self.save_members(members);
        }
    }

    /// Writes the settings only if the members have changed.
    fn save_members(&self, mut members: Vec<PublicKey>) {
        members.sort();
        let NodeHandle { settings, context, .. } = &*self.handle;
        // The node reports a failing disk by itself, and the next tick tries again.
        let _ = settings.change(context, |saved| saved.mailbox_members = members);
    }

    /// Tells each connected member once which mailbox we use.
    fn announce(&self, node: &Node, server: &str) {
        let mut told = self.told.borrow_mut();
        told.retain(|(peer, _)| node.is_masternode_peer(*peer));
        for (peer, _) in node.connected_members() {
            if told.iter().any(|(told_peer, _)| *told_peer == peer) {
                continue;
            }
            let sent = self.frames.try_send((peer, PeerMessage::Mailbox(server.into())));
            if sent.is_ok() {
                told.push((peer, self.now()));
            }
        }
    }

    fn update_warning(&self, node: &Node, members: &[MemberAddresses]) {
        let engine = self.handle.engine();
        let told = self.told.borrow();
        let others = node.connected_members().filter_map(|(peer, key)| {
            let member = members
                .iter()
                .find(|member| member.key == key && (member.is_remote || member.has_name))?;
            let has_had_time = told
                .iter()
                .any(|(told_peer, at)| *told_peer == peer && self.now().since(*at) >= GREETING_MS);
            if !has_had_time {
                return None;
            }
            Some(describe_home(&engine, member, self.app.choices.borrow().get(&peer).cloned()))
        });
        let own_addresses = node.own_addresses();
        let own_mailbox = self.handle.settings.in_force().mailbox.clone();
        let own = describe_home(&engine, &own_addresses, own_mailbox);
        let others: Vec<Home> = others.collect();
        self.handle.address_warning.replace(find_warning(&own, &others));
    }

    /// Tells the API which missing members run, and whether a port is to blame.
    fn report_roll_calls(&self, node: &Node, search: &Search, missing_count: usize) {
        let now = self.now();
        let presence = node.presence();
        let mut blocked = search.missing_where(|call| call.is_blocked(now));
        if blocked.len() < missing_count {
            // If the home with the open port is down, no router is at fault for those behind it.
            blocked.retain(|key| presence.away(key).or(presence.suspected_away(key)).is_some());
        }
        let names: Vec<String> =
            blocked.iter().map(|key| display_name(node.names(), key)).collect();
        let mut causes = self.handle.absence_causes.borrow_mut();
        causes.running = search.missing_where(|call| call.is_running(now));
        causes.blocked_port = (!names.is_empty())
            .then(|| describe_blocked_port(&names, node.own_addresses().has_open_port));
    }

    /// Reads and writes letters until a request fails.
    async fn exchange_letters(
        &self,
        server: &str,
        members: Vec<PublicKey>,
    ) -> Result<(), MailboxError> {
        let engine = &self.handle.context.engine;
        let own_key = engine.borrow().public_key();
        let pairs: Vec<_> = members
            .into_iter()
            .filter_map(|key| {
                let secret = engine.borrow().shared_secret(&key)?;
                Some((key, Pair::new(&secret)))
            })
            .collect();
        let subscription = Subscription {
            server,
            own_key,
            newest_letters_s: vec![Cell::new(0); pairs.len()],
            pairs,
            has_new_letter: Cell::new(false),
            has_written: Cell::new(false),
        };

        let topics: Vec<&str> = subscription.pairs.iter().map(|(_, pair)| &*pair.topic).collect();
        let mut events = mailbox::subscribe(server, &topics)?;
        // Only the server's clock is used, since ours may be wrong after a power cut.
        let opened_at_s = events.next().await?["time"].as_u64().unwrap_or(0);
        self.app.error.take();

        // A letter from just before the subscription comes neither live nor from the server's store.
        let catch_up = async {
            Timer::after(STORED_AFTER).await;
            // This answer always ends with a closed connection, and the subscription goes on.
            let _ = self.read(&subscription, mailbox::poll(server, &topics)?, opened_at_s).await;
            std::future::pending().await
        };
        self.read(&subscription, events, opened_at_s)
            .or(self.write(&subscription))
            .or(catch_up)
            .await
    }

    /// Passes the letters among `events` to the search. `opened_at_s` is when the subscription began,
    /// by the server's clock.
    async fn read(
        &self,
        subscription: &Subscription<'_>,
        mut events: Events,
        opened_at_s: u64,
    ) -> Result<(), MailboxError> {
        let Subscription { own_key, pairs, has_new_letter, has_written, .. } = subscription;
        loop {
            Timer::after(READ_PAUSE).await;
            let event = events.next().await?;

            let Some(text) = event["message"].as_str() else { continue };
            let Some(at) = pairs.iter().position(|(_, pair)| event["topic"] == pair.topic) else {
                continue;
            };
            let (member, pair) = &pairs[at];
            let newest_s = &subscription.newest_letters_s[at];

            if let Some(hosts) = pair.decrypt(member, text) {
                let posted_at_s = event["time"].as_u64().unwrap_or(0);
                // The catch-up repeats old letters, whose addresses must not replace newer ones.
                if posted_at_s < newest_s.get() {
                    continue;
                }
                newest_s.set(posted_at_s);
                has_new_letter.set(true);

                let mut search = self.search.borrow_mut();
                search.on_letter(self.now(), member, hosts);
                // Only a letter that was posted during this subscription shows that the member
                // runs.
                if posted_at_s >= opened_at_s
                    && let Some(call) = search.roll_call_mut(member)
                {
                    call.on_heard(self.now());
                }
            } else if !has_written.get()
                && let Some(hosts) = pair.decrypt(own_key, text)
            {
                // The server still has an earlier letter of ours, so we may not need to write again.
                let lasts_s = event["expires"].as_u64().unwrap_or(0).saturating_sub(opened_at_s);
                self.search.borrow_mut().on_own_letter(
                    member,
                    hosts,
                    lasts_s.saturating_mul(1_000),
                );
            }
        }
    }

    /// Keeps track of our public address, and posts it to each member that the search names.
    async fn write(&self, subscription: &Subscription<'_>) -> Result<(), MailboxError> {
        let Subscription { server, own_key, pairs, has_new_letter, has_written, .. } = subscription;
        let mut outer_ip = None;
        let mut looked_up_at = Monotonic(0);
        let mut pause_ms = 0;

        loop {
            // During the first pause, the letters arrive that the server has kept.
            Timer::after(WRITE_INTERVAL).await;

            let passed_ms = self.now().since(looked_up_at);
            let may_look_up_early = has_new_letter.get() && passed_ms >= LOOKUP_INTERVAL_MIN_MS;
            if passed_ms >= pause_ms || may_look_up_early {
                has_new_letter.set(false);
                outer_ip = self.handle.look_up_outer_ip().await.or(outer_ip);
                looked_up_at = self.now();
                pause_ms = match outer_ip {
                    Some(_) => LOOKUP_INTERVAL_MS,
                    None => (2 * pause_ms).clamp(LOOKUP_INTERVAL_MIN_MS, LOOKUP_INTERVAL_MS),
                };
            }

            let hosts = self.handle.hosts_with(outer_ip);
            if hosts.is_empty() {
                continue;
            }

            while let Some((member, what)) = self.take_recipient(&hosts) {
                let Ok(nonce) = random::bytes() else { continue };
                let Some((_, pair)) = pairs.iter().find(|(key, _)| *key == member) else {
                    continue;
                };

                has_written.set(true);
                mailbox::publish(server, &pair.topic, &pair.encrypt(own_key, &hosts, nonce))
                    .await?;
                if let Some(call) = self.search.borrow_mut().roll_call_mut(&member) {
                    call.on_written(self.now());
                }

                let name = display_name(self.handle.engine().names(), &member);
                log::info!("{name} is missing, so this node has left {what} at {server}");
            }
        }
    }

    /// The next member to write to, and what the log calls that letter.
    fn take_recipient(&self, hosts: &[HostPort]) -> Option<(PublicKey, &'static str)> {
        let mut search = self.search.borrow_mut();
        let now = self.now();
        match search.take_recipient(now, hosts) {
            Some(member) => Some((member, "its address")),
            None => Some((search.take_roll_call_recipient(now)?, "a sign of life")),
        }
    }
}

fn describe_home(
    engine: &Engine,
    member: &MemberAddresses,
    mailbox: Option<MailboxChoice>,
) -> Home {
    Home {
        member: display_name(engine.names(), &member.key),
        has_name: member.has_name,
        has_open_port: member.has_open_port,
        mailbox,
    }
}
