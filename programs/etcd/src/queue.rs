//! etcd's services for locks and elections.
//!
//! Both are a queue of keys below `NAME/`, one for each lease, and the key that was created first
//! holds the lock or leads. The Go client builds the same queue by itself, so its users and those
//! of these services exclude each other.

use hypernode_kv::messages::{
    Command, Compare, CompareTarget, DeleteRangeRequest, Event, HeaderResponse, KeyValue,
    LeaseGrantRequest, LeaseResponse, PutRequest, Query, RangeRequest, RequestOp, ResponseHeader,
    SortOrder, SortTarget, TxnRequest, TxnResponse, WatchCreateRequest,
};
use hypernode_kv::{Code, Refusal};
use smol::future::FutureExt;

use crate::messages::{
    CampaignResponse, LeaderKey, LeaderResponse, LockResponse, ProclaimRequest, QueueRequest,
    UnlockRequest,
};
use crate::method::QueueMethod;
use crate::quorum;
use crate::service::{RequestContext, Service, random_lease_id};
use crate::wire::{RequestReader, ResponseWriter};

/// The time of the lease that a request gets if it names none, as in etcd.
const DEFAULT_LEASE_SECONDS: i64 = 60;

/// The requests of one client on locks and elections.
pub(crate) struct Queues<'a> {
    pub service: &'a Service,
    pub context: RequestContext<'a>,
    pub out: &'a ResponseWriter,
}

impl Queues<'_> {
    pub(crate) async fn answer(
        &self,
        method: QueueMethod,
        mut requests: RequestReader,
    ) -> Result<(), Refusal> {
        let out = self.out;
        match method {
            QueueMethod::Lock => {
                let (header, LeaderKey { key, .. }) =
                    self.win(requests.read_unary().await?).await?;
                out.send_unary(&LockResponse { header, key }).await
            }
            QueueMethod::Campaign => {
                let (header, leader) = self.win(requests.read_unary().await?).await?;
                out.send_unary(&CampaignResponse { header, leader: Some(leader) }).await
            }
            QueueMethod::Unlock => {
                let UnlockRequest { key } = requests.read_unary().await?;
                let header = self.service.txn(self.context, delete(key).into()).await?.header;
                out.send_unary(&HeaderResponse { header }).await
            }
            QueueMethod::Proclaim | QueueMethod::Resign => {
                let ProclaimRequest { leader, value } = requests.read_unary().await?;
                let leader = leader.ok_or_else(|| error("\"leader\" field must be provided"))?;
                let is_proclaim = method == QueueMethod::Proclaim;
                let step =
                    if is_proclaim { put(&leader, value) } else { delete(leader.key.clone()) };
                let done = self.if_created_at(&leader, step, Vec::new()).await?;
                if is_proclaim && !done.succeeded {
                    return Err(error("election: not leader"));
                }
                out.send_unary(&HeaderResponse { header: done.header }).await
            }
            QueueMethod::Leader => {
                let QueueRequest { name, .. } = requests.read_unary().await?;
                let leader = self.find(queue_end(&name, SortOrder::Ascend)).await?;
                if leader.kv.is_none() {
                    return Err(error("election: no leader"));
                }
                out.send_unary(&leader).await
            }
            QueueMethod::Observe => {
                let QueueRequest { name, .. } = requests.read_unary().await?;
                self.observe(&name).await
            }
        }
    }

    /// Joins a queue and waits to be first. If that fails or the client goes, it leaves again.
    async fn win(
        &self,
        QueueRequest { name, mut lease, value }: QueueRequest,
    ) -> Result<(Option<ResponseHeader>, LeaderKey), Refusal> {
        if lease == 0 {
            let grant =
                Some(LeaseGrantRequest { id: random_lease_id(), ttl: DEFAULT_LEASE_SECONDS });
            let command = Command { grant, ..Command::default() };
            lease = self.service.call::<LeaseResponse>(self.context, command).await?.id;
        }
        let key = [&name[..], format!("/{lease:x}").as_bytes()].concat();
        let mut own = LeaderKey { name, key, rev: 0, lease };
        // A key that is there already keeps its place, and only gets the new value.
        let if_present = vec![put_if_other(&own, &value), get(&own.key)];
        let joined = self.if_created_at(&own, put(&own, value), if_present).await;
        // etcd's service is a client of its own store, and loses the code of a missing lease.
        let mut joined = match joined {
            Err(refusal) if refusal.status() == Code::NotFound => {
                return Err(error(&refusal.message));
            }
            joined => joined?,
        };
        let present =
            joined.responses.pop().and_then(|response| response.response_range?.kvs.pop());
        own.rev = present.map_or(revision(&joined.header), |kv| kv.create_revision);

        let turn = quorum::guard(&*self.service.space, quorum::no_leader, self.wait_for_turn(&own));
        match turn.or(async { Err(self.out.wait_for_cancellation().await) }).await {
            Ok(header) => Ok((header, own)),
            Err(refusal) => {
                // If this fails too, the key goes with its lease.
                let _ = self.if_created_at(&own, delete(own.key.clone()), Vec::new()).await;
                Err(refusal)
            }
        }
    }

    async fn wait_for_turn(&self, own: &LeaderKey) -> Result<Option<ResponseHeader>, Refusal> {
        // Our key was created by a write, so its revision is at least 2. The limit is therefore
        // never 0, which would mean no limit.
        let max_create_revision = own.rev - 1;
        let predecessor =
            RangeRequest { max_create_revision, ..queue_end(&own.name, SortOrder::Descend) };
        while let LeaderResponse { header, kv: Some(KeyValue { key, .. }) } =
            self.find(predecessor.clone()).await?
        {
            let start_revision = revision(&header) + 1;
            self.next_events(&mut WatchCreateRequest { key, start_revision, ..Default::default() })
                .await?;
        }
        match self.find(RangeRequest { key: own.key.clone(), ..RangeRequest::default() }).await? {
            LeaderResponse { header, kv: Some(kv) } if kv.create_revision == own.rev => Ok(header),
            LeaderResponse { .. } => Err(error("mutex: session is expired")),
        }
    }

    /// Sends each leader and each value that it proclaims, in order.
    async fn observe(&self, name: &[u8]) -> Result<(), Refusal> {
        let first = queue_end(name, SortOrder::Ascend);
        let key = first.key.clone();
        let range_end = first.range_end.clone();
        let mut watch = WatchCreateRequest { key, range_end, ..Default::default() };
        let mut last_sent = None;
        let mut events: Vec<Event> = Vec::new();
        loop {
            // Without events, at the start and after a compaction, the newest revision is read.
            let changed = events.iter().filter_map(|event| Some(event.kv.as_ref()?.mod_revision));
            for at in changed.chain(events.is_empty().then_some(0)) {
                let read = RangeRequest { revision: at, serializable: at > 0, ..first.clone() };
                let leader = self.find(read).await?;
                if at == 0 {
                    watch.start_revision = revision(&leader.header) + 1;
                }
                if leader.kv.is_some() && leader.kv != last_sent {
                    self.out.send_streamed(&leader).await?;
                    last_sent = leader.kv;
                }
            }
            events = self.next_events(&mut watch).await?;
        }
    }

    /// Waits for the next events of a watch, and moves it on. Returns none if they were compacted.
    async fn next_events(&self, watch: &mut WatchCreateRequest) -> Result<Vec<Event>, Refusal> {
        loop {
            let query = Query { watches: vec![watch.clone()], ..Query::default() };
            let mut found = self.service.space.query(query).await?;
            let (Some(news), Some(next)) = (found.news.pop(), found.next.pop()) else { continue };
            watch.start_revision = next;
            if news.canceled || !news.events.is_empty() {
                return Ok(news.events);
            }
        }
    }

    async fn find(&self, request: RangeRequest) -> Result<LeaderResponse, Refusal> {
        let mut found = self.service.range(self.context, request).await?;
        // Nothing may be held while this request waits for its turn.
        drop(self.context.permit.take());
        Ok(LeaderResponse { header: found.header, kv: found.kvs.pop() })
    }

    /// Runs `step` if the key was created at `own.rev`, or is missing if that is 0.
    async fn if_created_at(
        &self,
        own: &LeaderKey,
        step: RequestOp,
        failure: Vec<RequestOp>,
    ) -> Result<TxnResponse, Refusal> {
        let target = CompareTarget::Create.into();
        let key = own.key.clone();
        let compare = vec![Compare { target, key, create_revision: own.rev, ..Compare::default() }];
        self.service.txn(self.context, TxnRequest { compare, success: vec![step], failure }).await
    }
}

/// Reads the first or the last key of a queue.
fn queue_end(name: &[u8], order: SortOrder) -> RangeRequest {
    RangeRequest {
        key: [name, b"/"].concat(),
        // This is the byte after the slash.
        range_end: [name, b"0"].concat(),
        limit: 1,
        sort_order: order.into(),
        sort_target: SortTarget::Create.into(),
        ..RangeRequest::default()
    }
}

fn get(key: &[u8]) -> RequestOp {
    let request_range =
        Some(RangeRequest { key: key.to_vec(), keys_only: true, ..Default::default() });
    RequestOp { request_range, ..RequestOp::default() }
}

fn put(own: &LeaderKey, value: Vec<u8>) -> RequestOp {
    let put = PutRequest { key: own.key.clone(), value, lease: own.lease, ..PutRequest::default() };
    RequestOp { request_put: Some(put), ..RequestOp::default() }
}

fn put_if_other(own: &LeaderKey, value: &[u8]) -> RequestOp {
    let target = CompareTarget::Value.into();
    let key = own.key.clone();
    let compare = vec![Compare { target, key, value: value.to_vec(), ..Compare::default() }];
    let txn = TxnRequest { compare, success: Vec::new(), failure: vec![put(own, value.to_vec())] };
    RequestOp { request_txn: Some(txn), ..RequestOp::default() }
}

fn delete(key: Vec<u8>) -> RequestOp {
    let request_delete_range = Some(DeleteRangeRequest { key, ..DeleteRangeRequest::default() });
    RequestOp { request_delete_range, ..RequestOp::default() }
}

fn revision(header: &Option<ResponseHeader>) -> i64 {
    header.as_ref().map_or(0, |header| header.revision)
}

fn error(message: &str) -> Refusal {
    Refusal::new(Code::Unknown, message)
}
