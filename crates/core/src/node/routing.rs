//! Hands each input to the part of the node that it is for.
//!
//! The frames of peers first pass `node/metering.rs`, where they may have to wait for their turn.

use super::Node;
use super::metering::is_public_request;
use crate::blocks::relay::ANNOUNCEMENT_REQUEST;
use crate::contract::event::{Answer, Input, PeerId, Request, RequestId};
use crate::contract::event_context::EventContext;
use crate::contract::tables::DbView;
use crate::fetch::serve;
use crate::types::contact::Contact;
use crate::types::message::PeerMessage;
use crate::types::message::compact::CompactMessage;
use crate::types::message::past::PastQuestion;
use crate::types::message::space::SpaceMessage;

impl Node {
    #[warn(clippy::wildcard_enum_match_arm, reason = "a new kind must be considered here")]
    pub(super) fn route(&mut self, ctx: &mut EventContext, input: Input) {
        match input {
            Input::Wake => {}
            Input::Connected { peer, endpoint, dialled, channel } => {
                self.replica.peers.connected(ctx, peer, endpoint, dialled, channel);
            }
            Input::DialFailed { endpoint, why } => {
                self.replica.peers.on_dial_failed(ctx, endpoint, why)
            }
            Input::Discovery(discovery) => {
                self.connections.on_discovery(&mut self.replica, ctx.now, &discovery)
            }
            Input::Received { peer, message, bytes } => self.receive(ctx, peer, &message, bytes),
            Input::Disconnected { peer, fault } => {
                self.replica.peers.on_disconnected(ctx, peer, fault);
            }
            Input::Ledger(news) => self.members.on_ledger_news(ctx, &news),
            Input::LedgerSummary(bytes) => self.members.resume_ledger(&bytes),
            Input::Request { id, request } => self.route_client_request(ctx, id, request),
            Input::Relayed { peer, ticket, channel } => {
                self.replica.peers.on_relayed_connection(ctx, peer, ticket, channel)
            }
            Input::Stopping => self.availability.on_stopping(ctx),
            Input::DiskReserve(level) => self.reserve.set_level(level),
            Input::DiskOutgrown(is_outgrown) => self.storage.set_disk_outgrown(is_outgrown),
            Input::LastRecordNumber(number) => {
                self.records.check_last_record_number(ctx, &self.replica, number)
            }
            Input::RestoredKey(key) => self.signing.set_restored_key(key),
            Input::Readers(list) => self.members.registry.set_readers(&self.replica, &list),
            Input::Restart(restart) => self.trust.add_restart(ctx, &self.replica.peers, &restart),
            Input::TrustList(list) => self.trust.add_list(ctx, &self.replica.peers, *list),
            Input::PublicHost(host) => self.connections.set_public_host(host),
            Input::MemberMoved { member, hosts } => {
                self.connections.on_member_moved(&mut self.replica, member, hosts)
            }
            Input::UrgentCalls => self.records.reserve_quota(&self.replica, ctx.now.mono),
            Input::Registration(intended) => self.members.set_intended_registration(intended),
            Input::Contact(text) => {
                let contact = text.and_then(|text| Contact::parse_own(&text).ok());
                self.availability.set_contact(ctx, &self.replica, contact);
            }
            Input::OwnerWishes(alert_settings) => {
                self.availability.set_alert_settings(ctx, &self.replica, alert_settings)
            }
            Input::DialWatchers => self.availability.dial_watchers(ctx.now.mono),
        }
    }

    /// Charges a peer for a frame, and passes the frame on if the peer could pay for it.
    fn receive(&mut self, ctx: &mut EventContext, peer: PeerId, message: &PeerMessage, bytes: u32) {
        let peers = &mut self.replica.peers;
        if matches!(message, PeerMessage::Compact(CompactMessage::Visit))
            && peers.accept_visit(peer)
        {
            return;
        }
        if peers.spend(ctx, peer, message, bytes) {
            self.on_frame(ctx, peer, message, bytes);
        }
    }

    pub(super) fn route_client_request(
        &mut self,
        ctx: &mut EventContext,
        id: RequestId,
        request: Request,
    ) {
        let Node { replica, storage, signing, availability, records, members, .. } = self;
        let answer = match request {
            Request::Fresh => {
                records.begin_fresh_read(ctx, id);
                return;
            }
            Request::SnapshotPart { part, source } => {
                records.fetch_snapshot_part(ctx, replica, id, *part, source);
                return;
            }
            Request::Submit(tx) => {
                Answer::Submitted(replica.blocks.submit(ctx, &replica.peers, *tx))
            }
            Request::Vote { decision, is_for } => {
                Answer::Acknowledged(members.vote_on(ctx, replica, decision, is_for))
            }
            Request::Write(write) => {
                let written = records.write(ctx, replica, storage, signing, vec![*write]);
                Answer::Written(written.map(|numbers| numbers[0]))
            }
            Request::WriteAll(writes) => {
                Answer::WrittenAll(records.write(ctx, replica, storage, signing, writes))
            }
            Request::Heartbeat => {
                signing.request_heartbeat();
                Answer::Acknowledged(Ok(()))
            }
            Request::Watch(call) => Answer::Watched(availability.poll_alerts(ctx, replica, &call)),
            Request::Sending(report) => {
                availability.on_own_alert_channels(ctx, replica, *report);
                Answer::Watched(Vec::new())
            }
            Request::Delegation(call) => {
                availability.delegate_alerts(ctx, replica, &call);
                Answer::Watched(Vec::new())
            }
            Request::Invitation(invitation) => Answer::Acknowledged(
                self.joining.handle_invitation(ctx, replica, members, *invitation),
            ),
            Request::Upgrade { is_for } => {
                Answer::Acknowledged(members.vote_on_upgrade(ctx, replica, is_for))
            }
            Request::ForgeAlone => {
                signing.allow_forging_alone(replica);
                Answer::Acknowledged(Ok(()))
            }
        };
        ctx.out.reply(id, answer);
    }

    #[allow(clippy::too_many_lines, reason = "one table with a row for each kind of message")]
    pub(super) fn route_message(
        &mut self,
        ctx: &mut EventContext,
        from: PeerId,
        message: &PeerMessage,
        bytes: u32,
    ) {
        let Node { replica, storage, signing, connections, availability, records, members, .. } =
            self;
        match message {
            PeerMessage::Hello(hello) => {
                let state = &replica.blocks.chain().sealed().state;
                let is_accepted = replica.peers.hello(ctx, from, hello, state);
                if is_accepted {
                    self.greet(ctx, from);
                }
            }
            PeerMessage::Ping { nonce } if signing.is_clock_unset(ctx.now) => {
                replica.peers.ping_with_unset_clock(ctx, from, *nonce);
            }
            PeerMessage::Ping { nonce } => replica.peers.ping(ctx, from, *nonce),
            PeerMessage::Pong { nonce, clock } => {
                replica.peers.pong(ctx.now, from, *nonce, clock.0)
            }
            PeerMessage::Tip(tip) => {
                replica.blocks.on_tip(ctx, &mut replica.peers, from, *tip);
                storage.on_peer_tip();
                signing.on_peer_tip(replica, ctx.now.mono, from);
            }
            PeerMessage::Floor(height) => {
                if let Some(peer) = replica.peers.peer_mut(from) {
                    peer.has_blocks_from = Some(*height);
                }
                // A greeting begins with this frame.
                self.end_visit(ctx, from);
            }
            PeerMessage::Have(ids) => {
                replica.blocks.on_messages_announced(ctx, &mut replica.peers, from, ids)
            }
            PeerMessage::Want(_) => self.on_messages_wanted(ctx, from, message),
            PeerMessage::Messages(list) => {
                replica.blocks.on_messages_delivered(ctx, &mut replica.peers, from, list, bytes)
            }
            PeerMessage::NewBlock { header, ids } => {
                replica.blocks.on_new_block(ctx, &mut replica.peers, from, header, ids)
            }
            PeerMessage::Join(request) if replica.is_masternode_peer(from) => {
                let book = connections.address_book();
                self.joining.on_forwarded_request(ctx, replica, book, from, request);
            }
            PeerMessage::Find { .. }
            | PeerMessage::WantHeaders { .. }
            | PeerMessage::WantAncestors { .. }
            | PeerMessage::WantBodies { .. }
            | PeerMessage::WantSeals { .. }
            | PeerMessage::WantState { .. }
            | PeerMessage::WantPast { .. }
            | PeerMessage::Cold(_)
            | PeerMessage::Join(_)
            | PeerMessage::Space(SpaceMessage::WantPart { .. })
            | PeerMessage::WantVotes { .. } => self.queue_request(from, message),
            PeerMessage::Bodies { .. }
            | PeerMessage::Intersect { .. }
            | PeerMessage::Headers { .. } => {
                if let Err(reason) =
                    replica.blocks.on_sync_answer(ctx, &mut replica.peers, from, message, bytes)
                {
                    replica.peers.ban(ctx, from, reason);
                }
            }
            PeerMessage::Gone { request } => {
                replica.blocks.on_data_unavailable(&mut replica.peers, ctx.now, from, *request);
                storage.on_answer(ctx, replica, from, *request, message, bytes);
            }
            PeerMessage::Past { request, .. } | PeerMessage::State { request, .. } => {
                let stored = storage.on_answer(ctx, replica, from, *request, message, bytes);
                records.find_older_records(ctx, replica, stored);
            }
            // The peer is about to close the connection. `Disconnected` follows when it has.
            PeerMessage::Bye(reason) => replica.peers.bye(from, *reason),
            PeerMessage::Proposal(_)
            | PeerMessage::Vote(_)
            | PeerMessage::Votes(_)
            | PeerMessage::Prepared(_) => {
                signing.on_votes(replica, ctx.now.mono, from, message);
            }
            PeerMessage::Seals { request, seals } => {
                storage.on_seals(ctx, replica, from, *request, seals, bytes)
            }
            PeerMessage::Addresses(message) => {
                connections.on_address_message(ctx, replica, from, message)
            }
            // These answers are meant for the command `join`. A running node never asks for them.
            PeerMessage::Recoveries(_) | PeerMessage::Joined { .. } => {}
            PeerMessage::Revoked(list) => {
                self.joining.on_revocations(ctx, replica, connections.address_book(), from, list)
            }
            PeerMessage::Sending(sending) => {
                availability.on_peer_alert_channels(ctx.now, replica, from, *sending)
            }
            PeerMessage::Delegation(message) => {
                availability.on_delegation_message(ctx, replica, from, message)
            }
            PeerMessage::Watch(message) => {
                availability.on_watch_message(ctx, replica, from, message)
            }
            PeerMessage::Space(message) => {
                records.on_space_message(ctx, replica, signing, from, message, bytes)
            }
            PeerMessage::Test(message) => {
                let ledger = members.ledger();
                availability.on_test_message(ctx, replica, connections, ledger, from, message);
            }
            PeerMessage::Relay(message) => replica.peers.on_relay_message(ctx, from, message),
            PeerMessage::Outage(message) => {
                availability.on_outage_message(ctx, replica, from, message)
            }
            PeerMessage::JoinProgress(message) => {
                self.joining.on_join_message(ctx, replica, from, message)
            }
            PeerMessage::Reserve(refused) => self.reserve.on_peer_refused_writers(from, *refused),
            PeerMessage::Records(list) => {
                replica.blocks.on_records_pushed(ctx, &mut replica.peers, from, list, bytes)
            }
            PeerMessage::Reading(message) => {
                members.registry.on_message(ctx, replica, from, message)
            }
            PeerMessage::Inquiry(message) => {
                members.on_inquiry_message(ctx, replica, from, message)
            }
            PeerMessage::Restart(message) => {
                self.trust.on_restart_message(ctx, &mut replica.peers, from, message)
            }
            PeerMessage::Trust(message) => {
                self.trust.on_trust_message(ctx, &mut replica.peers, from, message)
            }
            PeerMessage::Compact(message) => self.route_compact(ctx, from, message),
            // These are for the driver. The core has only charged the sender for them.
            PeerMessage::Monitor(_)
            | PeerMessage::LineVerdicts(_)
            | PeerMessage::BoardName(_)
            | PeerMessage::StartingOver
            | PeerMessage::Mailbox(_)
            | PeerMessage::Preferences(_) => {}
        }
    }

    /// Lets a peer's request wait for its turn.
    fn queue_request(&mut self, from: PeerId, request: &PeerMessage) {
        let Some(peer) = self.replica.peers.get(from) else { return };
        // Only members may request votes, the forks that are voted on, and snapshots.
        if peer.masternode || is_public_request(request) {
            self.work.add_request(peer, request.clone());
        }
    }

    /// Answers a request for messages. Gossip must be fast, so members skip the queue. They are
    /// charged for the answer, because it may be thirty times as long as the question and could
    /// fill our line.
    fn on_messages_wanted(&mut self, ctx: &mut EventContext, from: PeerId, request: &PeerMessage) {
        let skips_queue = self.replica.is_masternode_peer(from)
            && !self.work.has_tx_requests(from)
            && self.members.may_read(&self.replica, from);
        if !skips_queue {
            self.queue_request(from, request);
            return;
        }

        if let PeerMessage::Want(ids) = request {
            let sent_before = ctx.out.count();
            self.replica.blocks.serve_messages(ctx, from, ids);
            let bytes = ctx.out.frame_bytes_from_output(sent_before);
            self.replica.peers.charge(ctx, from, bytes);
        }
    }

    /// Answers a request whose turn has come.
    pub(super) fn serve(&mut self, ctx: &mut EventContext, to: PeerId, request: &PeerMessage) {
        let replica = &mut self.replica;
        if let Some(refusal) = access_denied_answer(request)
            && !self.members.may_read(replica, to)
        {
            ctx.out.send(to, refusal);
            return;
        }

        match request {
            PeerMessage::Find { request: ANNOUNCEMENT_REQUEST, locator }
                if let Some(peer) = replica.peers.get(to)
                    && replica.peers.asks_for_announcements(peer) =>
            {
                replica.blocks.serve_announcement(ctx, to, locator)
            }
            PeerMessage::Find { request, locator } => {
                ctx.out.send(to, serve::common_point(&ctx.db, *request, locator, replica.chain()));
            }
            PeerMessage::WantHeaders { request, above } => {
                ctx.out.send(to, serve::headers(&ctx.db, *request, above, replica.chain()));
            }
            PeerMessage::WantAncestors { request, of } => {
                ctx.out.send(to, serve::ancestors(&ctx.db, *request, of, replica.chain()));
            }
            PeerMessage::WantBodies { request, points } => {
                ctx.out.send(to, serve::bodies(&ctx.db, *request, points))
            }
            PeerMessage::WantSeals { request, after } => {
                serve::send_seals(ctx, to, *request, *after)
            }
            PeerMessage::WantState { request, index, part } => {
                ctx.out.send(to, serve::state_part(&ctx.db, *request, *index, *part));
            }
            PeerMessage::WantPast { request, question } => {
                self.storage.answer_history_request(ctx, replica, to, *request, question)
            }
            PeerMessage::WantVotes { .. } => {
                self.signing.serve_votes(ctx, replica, to, request);
            }
            PeerMessage::Want(ids) => {
                replica.blocks.serve_messages(ctx, to, ids);
            }
            PeerMessage::Space(message) => self.serve_snapshot_part(ctx, to, message),
            PeerMessage::Cold(message) => {
                let answer = self.members.answer_cold(
                    ctx,
                    replica,
                    &self.storage,
                    &self.signing,
                    &mut self.records,
                    message,
                );
                if let Some(answer) = answer {
                    ctx.out.send(to, PeerMessage::Cold(answer));
                }
            }
            PeerMessage::Join(request) => {
                let book = self.connections.address_book();
                self.joining.answer_join(ctx, replica, book, to, request);
            }
            // Only requests are queued.
            _ => {}
        }
    }

    fn serve_snapshot_part(&self, ctx: &mut EventContext, to: PeerId, message: &SpaceMessage) {
        let SpaceMessage::WantPart { request, part } = message else { return };
        let may_read = self.members.may_read(&self.replica, to);
        let bytes = if may_read { ctx.db.snapshot_part(part) } else { None };
        ctx.out.send(to, PeerMessage::Space(SpaceMessage::Part { request: *request, bytes }));
    }
}

/// The refusal that a non-member gets on a private network. `None` if anybody may make this
/// request.
fn access_denied_answer(request: &PeerMessage) -> Option<PeerMessage> {
    if let PeerMessage::WantBodies { request, .. }
    | PeerMessage::WantState { request, .. }
    | PeerMessage::WantPast {
        request,
        question: PastQuestion::Base | PastQuestion::Blocks { .. },
    } = request
    {
        return Some(PeerMessage::Gone { request: *request });
    }
    matches!(request, PeerMessage::Want(_)).then(|| PeerMessage::Messages(Vec::new()))
}
