//! Mines the PoW ledger, and gives each host what it would find in its copy of it.

use std::rc::Rc;

use hypernode_core::contract::event::{Input, Output};
use hypernode_core::contract::ledger_news::LedgerNews;
use hypernode_core::types::checkpoint::registry_digest;
use hypernode_core::types::codec;
use hypernode_core::types::hash::{Hash, hash};
use hypernode_core::types::message::PeerMessage;
use hypernode_core::types::message::reading::ReadingMessage;
use hypernode_core::types::network::Source;

use super::{Task, World};
use crate::ledger::LedgerView;

impl World {
    /// On a coin's network, registers all founders with their weights, gives each host the ledger,
    /// and mines a block in every slot. Other networks have no ledger, and stay as they are.
    pub(crate) fn start_ledger_of_founders(&mut self) {
        let network = self.participants.network.clone();
        if network.source != Source::Ledger {
            return;
        }

        for (host, founder) in network.founders.iter().enumerate() {
            self.ledger.register(host, u64::from(founder.weight));
        }
        for host in &mut self.hosts {
            host.ledger_view = LedgerView::True;
        }
        self.start_mining(network.clock.slot_ms);
    }

    /// Mines a block now, and then one after each interval.
    pub(crate) fn start_mining(&mut self, interval_ms: u64) {
        self.schedule_task(self.now, Task::Mine { interval_ms });
    }

    pub(super) fn mine(&mut self, interval_ms: u64) {
        self.ledger.mine(self.start.plus(self.now));
        for (round, registry) in self.ledger.take_new_registries() {
            self.checks.oracle.allow_registry(round, registry);
        }
        for host in 0..self.hosts.len() {
            self.feed_ledger(host);
        }
        self.schedule_task(self.now + interval_ms, Task::Mine { interval_ms });
    }

    /// Takes back the blocks that a host's ledger has lost, and then hands over the new ones.
    fn feed_ledger(&mut self, index: usize) {
        loop {
            let host = &self.hosts[index];
            if host.frozen_inputs.is_some() {
                return;
            }
            let Some(node) = host.node() else { return };
            if host.ledger_view == LedgerView::Lying {
                self.send_false_readings(index);
                return;
            }
            let Some(news) = self.ledger.news(host.ledger_view, node.ledger().tip()) else {
                return;
            };
            let is_last = matches!(news, LedgerNews::Blocks { .. });
            self.deliver(index, Input::Ledger(news), 0);
            if is_last {
                return;
            }
        }
    }

    /// Sends each peer a reading of its own, and wrong entries under the true registry's digest.
    fn send_false_readings(&mut self, host: usize) {
        let round = self.round().unwrap_or_default();
        let truth = self.ledger.registry_for_seal(round);
        let digest = registry_digest(&truth);
        let entries = Vec::from_iter(truth.into_iter().skip(1));
        let mut outputs = Vec::new();
        for peer in self.ready_peers(host) {
            // No other package can build a `Reading`, so this goes through its bytes.
            let fields = (round.next(), 1_u64, None::<Hash>, hash("lie", &[&peer.0.to_be_bytes()]));
            let reading = codec::decode(&codec::encode(&fields), 100).expect("it is a reading");
            let part =
                ReadingMessage::RegistryPart { digest, entries: entries.clone(), is_last: true };
            for lie in [ReadingMessage::Readings(vec![reading]), part] {
                let message = Rc::new(PeerMessage::Reading(lie));
                outputs.push(Output::Send { peers: vec![peer], message });
            }
        }
        self.apply_outputs(host, outputs);
    }
}
