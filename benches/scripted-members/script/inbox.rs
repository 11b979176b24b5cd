//! What the peers do with the node's frames.

use hypernode_core::types::hash::TxId;
use hypernode_core::types::message::PeerMessage;
use hypernode_core::types::message::compact::CompactMessage;
use hypernode_core::types::message::inquiry::InquiryMessage;
use hypernode_core::types::message::reading::ReadingMessage;
use hypernode_core::types::seal::{Step, Vote};

use super::Script;
use crate::coin::NODE;
use crate::gossip::IDS_PER_WANT_MAX;
use crate::peers::{Kind, Peer};
use crate::{answers, compact, ledger, now};

impl Script {
    /// Handles all frames that have come, and drops the connections that have ended.
    pub(super) fn receive(&mut self) {
        for mut peer in std::mem::take(&mut self.peers) {
            let Ok(frames) = peer.link.receive(&mut self.traffic) else { continue };
            if !peer.is_dialler() {
                peer.send_hello(&self.coin);
            }
            for (kind, body) in frames {
                if let Some(message) = PeerMessage::from_body(kind, &body).expect("it is valid") {
                    self.on_message(&mut peer, message);
                }
            }
            self.peers.push(peer);
        }
    }

    fn on_message(&mut self, peer: &mut Peer, message: PeerMessage) {
        message.votes().iter().for_each(|vote| self.note_vote(vote));
        match message {
            PeerMessage::Compact(message) => self.on_compact(peer, message),
            PeerMessage::Reading(_) | PeerMessage::Inquiry(_) => {
                self.on_question_for_reader(peer, message)
            }
            PeerMessage::Hello(_) => {
                peer.has_hello = true;
                if !peer.is_visited {
                    self.greet(peer);
                }
            }
            // The node needs as a peer whom it has only visited so far.
            PeerMessage::Floor(_) if peer.is_visited => {
                peer.is_visited = false;
                self.greet(peer);
            }
            PeerMessage::Bye(reason) => *self.seen.byes.entry(reason.code()).or_default() += 1,
            PeerMessage::Tip(tip) => {
                let is_seal_new = peer.node_seal + 1 == tip.seal.index;
                (peer.node_height, peer.node_seal) = (tip.point.height, tip.seal.index);
                if is_seal_new && peer.kind == Kind::Closed && peer.asks_node() {
                    self.fetch_seal(peer);
                }
            }
            PeerMessage::NewBlock { header, .. } => peer.node_height = header.header.height,
            PeerMessage::Have(mut ids) => {
                peer.node_messages.extend(&ids);
                let is_new = |id: &TxId| !self.chain.messages.contains_key(id);
                ids.retain(|id| peer.lacking.remove(id) || is_new(id));
                ids.chunks(IDS_PER_WANT_MAX)
                    .for_each(|it| peer.link.send(&PeerMessage::Want(it.to_vec())));
            }
            PeerMessage::Messages(list) => {
                let node = self.coin.keys[NODE].public();
                list.into_iter()
                    .filter(|it| it.sender == node)
                    .for_each(|it| self.chain.add_message(it));
            }
            PeerMessage::Addresses(message) => {
                for answer in self.directory.answer(message) {
                    peer.link.send(&PeerMessage::Addresses(answer));
                }
            }
            PeerMessage::WantVotes { index, view: 0, prepares, commits } => {
                let open = self.instance.as_ref().filter(|it| it.has_begun).map(|it| &it.voting);
                let decided = self.decided.as_ref();
                if let Some(voting) = open.or(decided).filter(|it| it.index() == index) {
                    voting.answer(peer, &prepares, &commits);
                }
            }
            other => {
                let answer = answers::answer(&self.coin, &self.chain, &other, now());
                answer.iter().for_each(|it| peer.link.send(it));
            }
        }
    }

    fn greet(&self, peer: &mut Peer) {
        peer.greet(&self.coin, &self.chain, now());
        peer.link.send(&self.directory.summary(&self.coin));
        self.instance.iter().for_each(|it| it.repeat(peer));
    }

    /// A board behind a closed port decides after its peers, and takes the rest from one of them.
    fn fetch_seal(&self, peer: &mut Peer) {
        let Some(voting) = self.decided.as_ref().filter(|it| it.index() == peer.node_seal) else {
            return;
        };
        peer.link.send(&voting.last_request());
    }

    fn on_compact(&self, peer: &mut Peer, message: CompactMessage) {
        match message {
            CompactMessage::Visit => peer.is_visited = true,
            CompactMessage::Have(series, positions) => {
                compact::fetch(peer, &self.chain, series, &positions)
            }
            CompactMessage::Want(series, positions) => {
                peer.link.send(&compact::deliver(&self.chain, &series, &positions))
            }
            CompactMessage::WantChanges { registry, since } => {
                for answer in ledger::changes(&self.coin, &self.chain, registry, since) {
                    peer.link.send_frame(answer.to_frame());
                }
            }
            CompactMessage::Votes(_) | CompactMessage::Changes { .. } => {}
        }
    }

    fn on_question_for_reader(&self, peer: &mut Peer, message: PeerMessage) {
        let answers = match message {
            PeerMessage::Reading(ReadingMessage::Subscribe) => {
                peer.has_subscriber = true;
                vec![PeerMessage::Reading(ledger::readings(&self.coin, &self.chain))]
            }
            PeerMessage::Reading(ReadingMessage::WantRegistry(digest)) => {
                ledger::registry_parts(&self.coin, digest).map(PeerMessage::Reading).collect()
            }
            PeerMessage::Inquiry(InquiryMessage::Ask(question)) => {
                vec![PeerMessage::Inquiry(ledger::reply(&self.coin, peer.member, question, now()))]
            }
            _ => Vec::new(),
        };
        answers.iter().for_each(|it| peer.link.send_frame(it.to_frame()));
    }

    fn note_vote(&mut self, vote: &Vote) {
        let open = self.instance.as_ref().map(|it| &it.voting.candidate);
        let value = open.unwrap_or(&self.chain.sealed).seal.checkpoint;
        if vote.voter != self.coin.keys[NODE].public() || vote.value != Some(value) {
            return;
        }
        match vote.step {
            Step::Propose => {}
            Step::Prepare => self.seen.prepared = vote.index,
            Step::Commit => {
                self.seen.committed = vote.index;
                let open = self.instance.as_mut().filter(|it| it.voting.index() == vote.index);
                open.into_iter().for_each(|it| it.has_node_committed = true);
            }
        }
    }
}
