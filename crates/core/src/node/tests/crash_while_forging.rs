//! Crashes a node after each output of the event in which it forges, and restarts it in the same
//! slot with other messages. It must never send a second block for that slot. The simulator tries
//! this at random, and this test tries every case.

use super::*;
use crate::contract::event::{Blame, Request, RequestId};
use crate::contract::note::MissReason;
use crate::contract::tables::Table;
use crate::fixture::ChainBuilder;
use crate::types::sign::{BlockRecord, SignRecord};
use crate::types::tx::{Body, Tx};

/// Which database a node has when it restarts after the crash.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Database {
    /// The database has all that the node wrote before the crash.
    Kept,
    /// Both nodes get their databases from before the event, so only the sign state knows of the
    /// block.
    Restored,
}

/// What the node did in its slot after the restart.
#[derive(Debug, PartialEq, Eq)]
enum Outcome {
    /// No signature was recorded before the crash, so the node forged a different block.
    Another,
    /// The signed block was lost, so the node refused to forge another.
    Refused,
    /// The block was stored before the crash, so the node sent that same block.
    Same,
}

/// Founders without a node, whose heartbeats are in the mempool before and after the crash.
const BEFORE: u8 = 3;
const AFTER: u8 = 4;

/// A network of four, and a slot of node 0 in which it has no heartbeat of its own to send. The slot
/// is in round 0. Later the two nodes vote in vain, and a juror waits for a voting under way.
fn network_with_own_slot() -> (Rc<Network>, Slot) {
    let with_origin = |origin: u32| {
        let origin = format!("origin = {origin}");
        let edits = [SHORT_ROUNDS[0], SHORT_ROUNDS[1], ("origin = 1534716000", &origin)];
        let builder = ChainBuilder::new(fixture::busy_network(4, &edits));

        let (plan, own) = (builder.plan(Round(0)), builder.address(&fixture::key(1)));
        let slot = (1..5).map(Slot).find(|slot| plan.juror(*slot) == Some(&own))?;
        Some((builder.network, slot))
    };
    (1_534_716_000..1_534_716_100).find_map(with_origin).expect("a fourth of the tickets are ours")
}

impl World {
    fn submit(&mut self, index: usize, founder: u8, round: Round) {
        let body = Body::Heartbeat { version: 1, commitment: Hash::default(), seal_tag: 1 };
        let tx = Tx::sign(round, body, &fixture::key(founder), &self.network, &self.verifier);
        let request = Request::Submit(Box::new(tx));
        self.deliver(index, Input::Request { id: RequestId(1), request });
    }

    /// The senders of the messages in the mempool of node 0.
    fn senders(&self) -> Vec<String> {
        self.nodes[0].mempool(100).into_iter().map(|entry| entry.sender).collect()
    }

    fn address(&self, founder: u8) -> String {
        self.network.address_of(&fixture::key(founder).public()).to_string()
    }

    /// Lets node 0 forge, and crashes it after `count` outputs. Returns the signed block, and how
    /// many outputs the event had in all.
    fn die_after(&mut self, count: usize) -> (BlockRecord, usize) {
        self.now_ms += 100;
        let now = self.now();
        let outputs = self.nodes[0].step(now, Input::Wake, Vec::new(), &self.disks[0]);
        let Some(Output::Guard(SignRecord::Block(signed))) = outputs.first().cloned() else {
            panic!("it forges, and guards first: {outputs:?}");
        };
        let all = outputs.len();
        self.down = Some(0);
        for output in outputs.into_iter().take(count) {
            for (index, event) in self.perform(0, output) {
                self.deliver(index, event);
            }
        }
        (signed, all)
    }

    /// Restarts node 0 in the same slot, and submits a different message for its block.
    fn come_back(&mut self, round: Round) {
        self.now_ms += 300;
        self.down = None;
        self.nodes[0] = self.open(0);
        self.deliver(1, Input::Disconnected { peer: PeerId(1), fault: Blame::None });
        assert!(!self.senders().contains(&self.address(BEFORE)), "another mempool");
        self.submit(0, AFTER, round);
    }

    fn is_stored(&self, hash: &BlockHash) -> bool {
        let mut keys = self.disks[0].entries.keys();
        keys.any(|(table, key)| *table == Table::Headers && key.ends_with(&hash.0.0))
    }
}

/// Runs one crash after `count` outputs, and returns the outcome. `None` if the event has fewer
/// outputs.
fn case(database: Database, count: usize) -> Option<Outcome> {
    let (network, slot) = network_with_own_slot();
    let (mut world, round) = (World::of(network, 2), Round(0));
    let start = u64::from(slot.0) * SLOT_MS;
    world.run_until(start);
    world.submit(1, BEFORE, round);
    world.run_until(start + SLOT_MS / 10 - 100);
    assert!(world.senders().contains(&world.address(BEFORE)));
    let copies = world.disks.clone();
    let (signed, all) = world.die_after(count);
    if count > all {
        return None;
    }
    if database == Database::Restored {
        for (disk, copy) in world.disks.iter_mut().zip(copies) {
            disk.entries = copy.entries;
        }
        world.nodes[1] = world.open(1);
    }
    let guarded = world.disks[0].signed.block == Some(signed);
    let stored = world.is_stored(&signed.hash);
    world.come_back(round);
    world.run_until(start + 2 * 6 * SLOT_MS);

    let case = format!("{database:?} after {count} of {all} effects");
    let shown = world.shown.remove(&(round, slot)).unwrap_or_default();
    assert!(shown.len() <= 1, "{case}: two blocks for one slot");
    let statuses: Vec<_> = world.nodes.iter().map(|node| node.status(world.now())).collect();
    assert_eq!(statuses[0].tip, statuses[1].tip, "{case}: they agree");
    assert!(statuses[0].tip.round > Some(round), "{case}: the chain goes on");
    for hash in &shown {
        let stored = world.stored.iter().filter(|stored| *stored == hash).count();
        assert_eq!(stored, 1, "{case}: the peer says once that it holds it");
    }
    let recent = &statuses[0].duties.recent;
    let duty = recent.iter().find(|duty| (duty.round, duty.slot) == (round, slot)).copied();
    let duty = duty.unwrap_or_else(|| panic!("{case}: the duty is done"));
    let found = (duty.forged, duty.missed, statuses[0].refused_signature);
    let hash = Some(signed.hash);
    let outcome = match (guarded, stored) {
        (false, _) => {
            assert_ne!(duty.forged, hash, "{case}: another mempool makes another block");
            assert_eq!(found, (shown.first().copied(), None, 0), "{case}");
            Outcome::Another
        }
        (true, false) => {
            assert_eq!(found, (None, Some(MissReason::AlreadySigned), 1), "{case}");
            Outcome::Refused
        }
        (true, true) => {
            assert_eq!(found, (hash, None, 0), "{case}");
            assert_eq!(shown.first().copied(), hash, "{case}");
            Outcome::Same
        }
    };
    Some(outcome)
}

#[test]
fn crash_after_any_effect_of_forging_leads_to_no_second_block() {
    for (database, then) in
        [(Database::Kept, Outcome::Same), (Database::Restored, Outcome::Refused)]
    {
        let outcomes: Vec<Outcome> = (0..).map_while(|count| case(database, count)).collect();
        assert!(outcomes.len() > 4, "guard, write and send at least: {outcomes:?}");
        assert_eq!(outcomes[..2], [Outcome::Another, Outcome::Refused], "{database:?}");
        assert!(outcomes[2..].iter().all(|outcome| *outcome == then), "{database:?}: {outcomes:?}");
    }
}
