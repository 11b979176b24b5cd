//! The messages of etcd's API v3, with the tags and names of its `rpc.proto`. A `oneof` is a message with optional fields.

crate::json::messages! {
    /// Begins each response.
    ResponseHeader {
        1 cluster_id: u64 = (uint64),
        2 member_id: u64 = (uint64),
        3 revision: i64 = (int64),
        4 raft_term: u64 = (uint64),
    }

    /// One version of a key.
    KeyValue {
        1 key: Vec<u8> = (bytes = "vec"),
        2 create_revision: i64 = (int64),
        3 mod_revision: i64 = (int64),
        4 version: i64 = (int64),
        5 value: Vec<u8> = (bytes = "vec"),
        6 lease: i64 = (int64),
    }

    /// A change of a key.
    Event {
        1 kind: i32 = (int32) as "type" ["PUT", "DELETE"],
        2 kv: Option<KeyValue> = (message, optional),
        3 prev_kv: Option<KeyValue> = (message, optional),
    }

    /// Reads a key, or those below `range_end`; a zero byte there means no end.
    RangeRequest {
        1 key: Vec<u8> = (bytes = "vec"),
        2 range_end: Vec<u8> = (bytes = "vec"),
        3 limit: i64 = (int64),
        4 revision: i64 = (int64),
        5 sort_order: i32 = (int32) ["NONE", "ASCEND", "DESCEND"],
        6 sort_target: i32 = (int32) ["KEY", "VERSION", "CREATE", "MOD", "VALUE"],
        7 serializable: bool = (bool),
        8 keys_only: bool = (bool),
        9 count_only: bool = (bool),
        10 min_mod_revision: i64 = (int64),
        11 max_mod_revision: i64 = (int64),
        12 min_create_revision: i64 = (int64),
        13 max_create_revision: i64 = (int64),
    }

    /// What a range has found.
    RangeResponse {
        1 header: Option<ResponseHeader> = (message, optional),
        2 kvs: Vec<KeyValue> = (message, repeated),
        3 more: bool = (bool),
        4 count: i64 = (int64),
    }

    /// Writes a key.
    PutRequest {
        1 key: Vec<u8> = (bytes = "vec"),
        2 value: Vec<u8> = (bytes = "vec"),
        3 lease: i64 = (int64),
        4 prev_kv: bool = (bool),
        5 ignore_value: bool = (bool),
        6 ignore_lease: bool = (bool),
    }

    /// What a put has replaced.
    PutResponse {
        1 header: Option<ResponseHeader> = (message, optional),
        2 prev_kv: Option<KeyValue> = (message, optional),
    }

    /// Deletes keys.
    DeleteRangeRequest {
        1 key: Vec<u8> = (bytes = "vec"),
        2 range_end: Vec<u8> = (bytes = "vec"),
        3 prev_kv: bool = (bool),
    }

    /// What was deleted.
    DeleteRangeResponse {
        1 header: Option<ResponseHeader> = (message, optional),
        2 deleted: i64 = (int64),
        3 prev_kvs: Vec<KeyValue> = (message, repeated),
    }

    /// One step of a transaction: one of these.
    RequestOp {
        1 request_range: Option<RangeRequest> = (message, optional),
        2 request_put: Option<PutRequest> = (message, optional),
        3 request_delete_range: Option<DeleteRangeRequest> = (message, optional),
        4 request_txn: Option<TxnRequest> = (message, optional),
    }

    /// The result of such a step.
    ResponseOp {
        1 response_range: Option<RangeResponse> = (message, optional),
        2 response_put: Option<PutResponse> = (message, optional),
        3 response_delete_range: Option<DeleteRangeResponse> = (message, optional),
        4 response_txn: Option<TxnResponse> = (message, optional),
    }

    /// A condition on all keys of a range.
    Compare {
        1 result: i32 = (int32) ["EQUAL", "GREATER", "LESS", "NOT_EQUAL"],
        2 target: i32 = (int32) ["VERSION", "CREATE", "MOD", "VALUE", "LEASE"],
        3 key: Vec<u8> = (bytes = "vec"),
        4 version: i64 = (int64),
        5 create_revision: i64 = (int64),
        6 mod_revision: i64 = (int64),
        7 value: Vec<u8> = (bytes = "vec"),
        8 lease: i64 = (int64),
        64 range_end: Vec<u8> = (bytes = "vec"),
    }

    /// Does one of two lists of steps, in one revision.
    TxnRequest {
        1 compare: Vec<Compare> = (message, repeated),
        2 success: Vec<RequestOp> = (message, repeated),
        3 failure: Vec<RequestOp> = (message, repeated),
    }

    /// Which list was done, and its results.
    TxnResponse {
        1 header: Option<ResponseHeader> = (message, optional),
        2 succeeded: bool = (bool),
        3 responses: Vec<ResponseOp> = (message, repeated),
    }

    /// Forgets the versions before a revision.
    CompactionRequest {
        1 revision: i64 = (int64),
    }

    /// The response to a compaction, or to the end of a lease.
    HeaderResponse {
        1 header: Option<ResponseHeader> = (message, optional),
    }

    /// A request that says nothing.
    Empty {}

    /// Begins a lease of so many seconds.
    LeaseGrantRequest {
        1 ttl: i64 = (int64) as "TTL",
        2 id: i64 = (int64) as "ID",
    }

    /// Names a lease: to end it, keep it alive, or ask about it and its keys.
    LeaseRequest {
        1 id: i64 = (int64) as "ID",
        2 keys: bool = (bool),
    }

    /// A lease that has begun or was kept alive. If there is none, it has no seconds.
    LeaseResponse {
        1 header: Option<ResponseHeader> = (message, optional),
        2 id: i64 = (int64) as "ID",
        3 ttl: i64 = (int64) as "TTL",
    }

    /// The seconds that a lease has left, or -1.
    LeaseTimeToLiveResponse {
        1 header: Option<ResponseHeader> = (message, optional),
        2 id: i64 = (int64) as "ID",
        3 ttl: i64 = (int64) as "TTL",
        4 granted_ttl: i64 = (int64) as "grantedTTL",
        5 keys: Vec<Vec<u8>> = (bytes = "vec", repeated),
    }

    /// All leases.
    LeaseLeasesResponse {
        1 header: Option<ResponseHeader> = (message, optional),
        2 leases: Vec<LeaseRequest> = (message, repeated),
    }

    /// One of these.
    WatchRequest {
        1 create_request: Option<WatchCreateRequest> = (message, optional),
        2 cancel_request: Option<WatchCancelRequest> = (message, optional),
        3 progress_request: Option<Empty> = (message, optional),
    }

    /// Asks for the changes of a range.
    WatchCreateRequest {
        1 key: Vec<u8> = (bytes = "vec"),
        2 range_end: Vec<u8> = (bytes = "vec"),
        3 start_revision: i64 = (int64),
        4 progress_notify: bool = (bool),
        5 filters: Vec<i32> = (int32, repeated) ["NOPUT", "NODELETE"],
        6 prev_kv: bool = (bool),
        7 watch_id: i64 = (int64),
    }

    /// Ends a watch.
    WatchCancelRequest {
        1 watch_id: i64 = (int64),
    }

    /// News of a watch.
    WatchResponse {
        1 header: Option<ResponseHeader> = (message, optional),
        2 watch_id: i64 = (int64),
        3 created: bool = (bool),
        4 canceled: bool = (bool),
        5 compact_revision: i64 = (int64),
        6 cancel_reason: String = (string),
        11 events: Vec<Event> = (message, repeated),
    }

    /// A server.
    Member {
        1 id: u64 = (uint64) as "ID",
        2 name: String = (string),
        3 peer_urls: Vec<String> = (string, repeated) as "peerURLs",
        4 client_urls: Vec<String> = (string, repeated) as "clientURLs",
    }

    /// The servers.
    MemberListResponse {
        1 header: Option<ResponseHeader> = (message, optional),
        2 members: Vec<Member> = (message, repeated),
    }

    /// How a server is.
    StatusResponse {
        1 header: Option<ResponseHeader> = (message, optional),
        2 version: String = (string),
        3 db_size: i64 = (int64) as "dbSize",
        4 leader: u64 = (uint64),
        5 raft_index: u64 = (uint64) as "raftIndex",
        6 raft_term: u64 = (uint64) as "raftTerm",
    }

    /// Logs in.
    AuthenticateRequest {
        1 name: String = (string),
        2 password: String = (string),
    }

    /// What to send with further requests.
    AuthenticateResponse {
        1 header: Option<ResponseHeader> = (message, optional),
        2 token: String = (string),
    }

    /// Ours: ends a lease, unless it was renewed since. `at_ms` names the renewal. Before the switch that time must have come, too.
    Expiry {
        1 id: i64 = (int64),
        2 at_ms: u64 = (uint64),
    }

    /// Ours: a call of the store, which is one of these. Its result is the response to that. `append` is a put whose key
    /// gets the new revision as its end.
    Command {
        1 txn: Option<TxnRequest> = (message, optional),
        2 compact: Option<CompactionRequest> = (message, optional),
        3 grant: Option<LeaseGrantRequest> = (message, optional),
        4 keep_alive: Option<LeaseRequest> = (message, optional),
        5 revoke: Option<LeaseRequest> = (message, optional),
        6 expire: Option<Expiry> = (message, optional),
        7 put: Option<PutRequest> = (message, optional),
        8 append: Option<PutRequest> = (message, optional),
    }

    /// Ours: a read, which is at most one of these. `fresh` makes it linearizable. With `watches` it waits until one is behind.
    Query {
        1 fresh: bool = (bool),
        2 txn: Option<TxnRequest> = (message, optional),
        3 time_to_live: Option<LeaseRequest> = (message, optional),
        4 leases: bool = (bool),
        5 watches: Vec<WatchCreateRequest> = (message, repeated),
    }

    /// Ours: what a read has found. For each of the `news`, `next` has the revision at which its watch goes on.
    Found {
        1 revision: i64 = (int64),
        2 bytes: u64 = (uint64),
        3 txn: Option<TxnResponse> = (message, optional),
        4 time_to_live: Option<LeaseTimeToLiveResponse> = (message, optional),
        5 leases: Option<LeaseLeasesResponse> = (message, optional),
        6 news: Vec<WatchResponse> = (message, repeated),
        7 next: Vec<i64> = (int64, repeated),
        8 refusal: Vec<u8> = (bytes = "vec"),
    }
}

impl ResponseHeader {
    /// One that has only a revision. A server fills in the rest.
    pub fn at(revision: i64) -> Option<ResponseHeader> {
        Some(ResponseHeader { revision, ..ResponseHeader::default() })
    }
}

impl From<RequestOp> for TxnRequest {
    fn from(step: RequestOp) -> TxnRequest {
        TxnRequest { success: vec![step], ..TxnRequest::default() }
    }
}

impl Event {
    /// The `kind` of a deletion.
    pub const DELETE: i32 = 1;
}
