//! Who writes: clients with keys and leases, a gateway, and a hostile member.

use hypernode_kv::messages::{
    Command, CompactionRequest, Compare, DeleteRangeRequest, LeaseGrantRequest, LeaseRequest,
    PutRequest, RangeRequest, RequestOp, TxnRequest,
};
use hypernode_runner::CALL_BYTES_MAX;
use hypernode_runner::ranges::{self, CallGroup, GatewaySigningKey, GroupResult, Outcome};
use hypernode_runner::simulation::{Entry, Reply};
use prost::Message;

use crate::chain::{Chain, Write};
use crate::member::DAY_MS;
use crate::model::BURN;
use crate::{Coverage, Rng};

const HONEST: [&str; 3] = ["anna", "ben", "cleo"];
const HOSTILE: &str = "mallory";
const LONG_WRITER: &str = "dora";
const TOPIC: &str = "kv1:default";

pub struct Clients {
    leases: Vec<Holder>,
    gateway: Gateway,
    /// The parts of a long put that are not written yet. They come seconds apart, so that crashes,
    /// snapshots and pruning fall between them.
    parts: Vec<Entry>,
}

/// A client with a lease.
struct Holder {
    id: i64,
    ttl_ms: u64,
    /// When its grant or last renewal was sealed.
    confirmed_ms: Option<u64>,
    /// The tag of the record that it waits for.
    waits_for: Option<u64>,
    /// Whether it renews. If not, it has let the lease go.
    renews: bool,
    has_ended: bool,
}

struct Gateway {
    key: GatewaySigningKey,
    /// The group that it sends until it has run.
    group: CallGroup,
    waits_for: Option<u64>,
}

impl Clients {
    pub fn new(rng: &mut Rng) -> Clients {
        let (range, seed) =
            (rng.below(1 << 40), std::array::from_fn(|_| rng.below(255).to_le_bytes()[0]));
        let key = GatewaySigningKey::from_seed(seed);
        let group = CallGroup { range, owner: key.owner(), first: 0, calls: Vec::new() };
        let holder = |number| Holder {
            id: i64::try_from(range * 4).unwrap() + number,
            ttl_ms: 3_000 + 1_000 * rng.below(3),
            confirmed_ms: None,
            waits_for: None,
            renews: true,
            has_ended: false,
        };
        Clients {
            leases: (1..=3).map(holder).collect(),
            gateway: Gateway { key, group, waits_for: None },
            parts: Entry::Call(put(b"big".into(), 2 * CALL_BYTES_MAX, 0)).split(range),
        }
    }

    pub fn write(&mut self, chain: &mut Chain, is_calm: bool, rng: &mut Rng) {
        for (at, holder) in self.leases.iter_mut().enumerate() {
            holder.renews &=
                at == 0 || holder.confirmed_ms.is_none() || !is_calm && !rng.one_in(150);
            holder.write(chain, HONEST[at], rng);
        }
        if is_calm {
            return;
        }
        self.gateway.write(chain, rng);
        if chain.height() >= chain.switch && !self.parts.is_empty() && rng.one_in(25) {
            chain.write(LONG_WRITER, vec![self.parts.remove(0)], 0);
        }
        if rng.one_in(2) {
            let entries = (0..=rng.below(3)).map(|_| any_entry(rng)).collect();
            chain.write(HONEST[rng.index(3)], entries, 0);
        }
        if rng.one_in(3) {
            self.attack(chain, rng);
        }
    }

    pub fn on_sealed(
        &mut self,
        (write, replies): &(Write, Vec<Reply>),
        chain: &Chain,
        coverage: &mut Coverage,
    ) {
        let waits = replies.iter().filter(|it| it.is_err()).count() as u64;
        assert!(waits == 0 || write.sender == HOSTILE, "{} has had to wait for fuel", write.sender);
        coverage.waits_for_fuel += waits;
        if write.sender == LONG_WRITER {
            // Only the last part has a result.
            let result = replies[0].as_ref().unwrap().as_ref().unwrap();
            coverage.long_calls += u64::from(!result.is_empty());
        }
        for holder in self.leases.iter_mut().filter(|it| it.waits_for == Some(write.tag)) {
            (holder.waits_for, holder.confirmed_ms) = (None, Some(chain.now_ms));
        }
        if self.gateway.waits_for.take_if(|tag| *tag == write.tag).is_some() {
            let ran = ranges::decode(replies.last().unwrap().as_ref().unwrap().as_ref().unwrap());
            let Ok(GroupResult::All(outcomes)) = ran else {
                panic!("the gateway is stopped: {ran:?}")
            };
            assert!(outcomes.iter().all(|it| matches!(it, Outcome::Done(_))), "{outcomes:?}");
            self.gateway.group.first += std::mem::take(&mut self.gateway.group.calls).len() as u64;
            coverage.signed_groups += u64::from(!matches!(write.entries[0], Entry::Numbered(_)));
        }
    }

    pub fn check_leases(&mut self, chain: &Chain, coverage: &mut Coverage) {
        for holder in self.leases.iter_mut().filter(|it| !it.has_ended) {
            let Some(confirmed_ms) = holder.confirmed_ms else { continue };
            if !chain.leases.contains(&holder.id) {
                assert!(!holder.renews, "a lease has ended although its client renews it");
                assert!(chain.now_ms >= confirmed_ms + holder.ttl_ms, "a lease has ended early");
                (holder.has_ended, coverage.leases_ended) = (true, coverage.leases_ended + 1);
            }
        }
    }

    pub fn check_end(&self, chain: &Chain) {
        assert!(self.leases.iter().all(|it| it.renews || it.has_ended), "a lease never ends");
        let CallGroup { range, first, .. } = self.gateway.group;
        let mut keys = chain.gateways_keys();
        keys.retain(|(key, _)| key.starts_with(format!("g{range}/").as_bytes()));
        assert_eq!(keys, Vec::from_iter((0..first).map(|number| (gateways_key(range, number), 1))));
    }

    fn attack(&self, chain: &mut Chain, rng: &mut Rng) {
        let bytes =
            |rng: &mut Rng| (0..rng.below(6)).map(|_| rng.below(256).to_le_bytes()[0]).collect();
        let Gateway { key, group, .. } = &self.gateway;
        let forged =
            CallGroup { calls: vec![put(gateways_key(group.range, 999), 1, 0)], ..group.clone() };
        let entries = match rng.below(6) {
            0 => return chain.write_text(HOSTILE, "AAAA".repeat(rng.index(20))),
            1 => (0..4).map(|_| Entry::Call(bytes(rng))).collect(),
            2 => (0..4).map(|_| Entry::Call(vec![BURN, rng.below(256).to_le_bytes()[0]])).collect(),
            // A range is safe once a signed group has run.
            3 if self.gateway.is_safe(chain) => {
                vec![Entry::Numbered(forged.clone()), Entry::Signed(forged, key.sign(TOPIC, group))]
            }
            4 => {
                let long = CallGroup { calls: vec![vec![0; CALL_BYTES_MAX]], ..forged };
                let mut parts = Entry::Signed(long, key.sign(TOPIC, group)).split(rng.below(2));
                vec![parts.remove(rng.index(2))]
            }
            _ => vec![any_entry(rng), Entry::Mark, Entry::Root(rng.below(99), [7; 32])],
        };
        chain.write(HOSTILE, entries, [0, 9 * DAY_MS][rng.index(2)]);
    }
}

impl Holder {
    /// Grants or renews the lease when due. Clocks are wrong only after the switch, which ignores
    /// them.
    fn write(&mut self, chain: &mut Chain, member: &'static str, rng: &mut Rng) {
        let is_due = self.confirmed_ms.is_none_or(|at| chain.now_ms >= at + self.ttl_ms / 3);
        // Without a quorum its requests fail, and it takes a while to find a server again.
        let can_write =
            chain.has_quorum() && chain.now_ms >= chain.no_quorum_at_ms + self.ttl_ms / 2;
        if !self.renews || self.waits_for.is_some() || !is_due || !can_write {
            return;
        }
        let (id, ttl) = (self.id, i64::try_from(self.ttl_ms / 1000).unwrap());
        let calls = match self.confirmed_ms {
            None => {
                let grant =
                    Command { grant: Some(LeaseGrantRequest { ttl, id }), ..Command::default() };
                vec![grant.encode_to_vec(), put(format!("lock{id}").into(), 1, id)]
            }
            Some(_) => {
                let keep_alive = Some(LeaseRequest { id, keys: false });
                vec![Command { keep_alive, ..Command::default() }.encode_to_vec()]
            }
        };
        let off_ms = [0, 2 * DAY_MS][usize::from(chain.height() >= chain.switch && rng.one_in(3))];
        self.waits_for =
            Some(chain.write(member, calls.into_iter().map(Entry::Call).collect(), off_ms));
    }
}

impl Gateway {
    fn write(&mut self, chain: &mut Chain, rng: &mut Rng) {
        if self.waits_for.is_some() || !rng.one_in(20) {
            return;
        }
        let CallGroup { range, first, .. } = self.group;
        // The longest group needs two records with its signature.
        let (count, bytes) =
            if rng.one_in(20) { (1, CALL_BYTES_MAX - 72) } else { (1 + rng.below(3), 4) };
        self.group.calls =
            (first..first + count).map(|it| put(gateways_key(range, it), bytes, 0)).collect();
        let entry = match chain.height() >= chain.switch {
            true => Entry::Signed(self.group.clone(), self.key.sign(TOPIC, &self.group)),
            false => Entry::Numbered(self.group.clone()),
        };
        // An impatient gateway sends the same group through several members.
        for member in &HONEST[rng.index(3)..] {
            for part in entry.clone().split(rng.below(u64::MAX)) {
                self.waits_for = Some(chain.write(member, vec![part], 0));
            }
        }
    }

    fn is_safe(&self, chain: &Chain) -> bool {
        let mut entries = chain.blocks.iter().flat_map(|it| &it.writes).flat_map(|it| &it.entries);
        entries.any(|it| matches!(it, Entry::Signed(group, _) if group.range == self.group.range))
    }
}

fn gateways_key(range: u64, number: u64) -> Vec<u8> {
    format!("g{range}/{number:03}").into()
}

fn put(key: Vec<u8>, bytes: usize, lease: i64) -> Vec<u8> {
    let put = Some(PutRequest { key, value: vec![b'v'; bytes], lease, ..PutRequest::default() });
    Command { put, ..Command::default() }.encode_to_vec()
}

/// A mark, a compaction, or a transaction on a few keys. Some of those are refused after they have
/// changed many rows.
fn any_entry(rng: &mut Rng) -> Entry {
    let key = |number: u64| format!("k{number:02}").into_bytes();
    let (from, count) = (rng.below(60), 1 + rng.below(12));
    let steps: Vec<RequestOp> = match rng.below(8) {
        0 => return Entry::Mark,
        1 => {
            let compact = Some(CompactionRequest { revision: rng.below(200).try_into().unwrap() });
            return Entry::Call(Command { compact, ..Command::default() }.encode_to_vec());
        }
        2 | 3 => {
            let delete = DeleteRangeRequest {
                key: key(from),
                range_end: key(from + 2 * count),
                prev_kv: false,
            };
            let count = RangeRequest {
                key: key(0),
                range_end: key(99),
                count_only: true,
                ..RangeRequest::default()
            };
            let count = RequestOp { request_range: Some(count), ..RequestOp::default() };
            vec![RequestOp { request_delete_range: Some(delete), ..RequestOp::default() }, count]
        }
        _ => (from..from + count)
            .map(|number| PutRequest {
                key: key(number),
                value: key(rng.below(99)),
                ..PutRequest::default()
            })
            .map(|put| RequestOp { request_put: Some(put), ..RequestOp::default() })
            .collect(),
    };
    let is_missing = Compare { key: key(rng.below(120)), ..Compare::default() };
    let txn = Some(TxnRequest { compare: vec![is_missing], success: steps, failure: Vec::new() });
    Entry::Call(Command { txn, ..Command::default() }.encode_to_vec())
}
