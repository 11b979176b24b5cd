//! The messages of etcd's API v3, with the tags and names of its `rpc.proto`. A `oneof` is a
//! message with optional fields.

// The fields of messages hold these enums as `i32`, since a client can send any number.
hypernode_http::protobuf_enums! {
    pub,

    /// Whether an [`Event`] has written or deleted its key.
    EventType { 0 Put "PUT", 1 Delete "DELETE" }

    /// The direction in which a [`RangeRequest`] sorts its keys.
    SortOrder { 0 None "NONE", 1 Ascend "ASCEND", 2 Descend "DESCEND" }

    /// The field by which a [`RangeRequest`] sorts its keys.
    SortTarget { 0 Key "KEY", 1 Version "VERSION", 2 Create "CREATE", 3 Mod "MOD", 4 Value "VALUE" }

    /// The operator of a [`Compare`].
    CompareResult { 0 Equal "EQUAL", 1 Greater "GREATER", 2 Less "LESS", 3 NotEqual "NOT_EQUAL" }

    /// The field of a key that a [`Compare`] tests.
    CompareTarget {
        0 Version "VERSION", 1 Create "CREATE", 2 Mod "MOD", 3 Value "VALUE", 4 Lease "LEASE",
    }

    /// A type of event that a watch leaves out.
    FilterType { 0 NoPut "NOPUT", 1 NoDelete "NODELETE" }
}

hypernode_http::protobuf_messages! {
    pub,

    /// The header of every response: who answered, and at which revision.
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
        1 kind: i32 = (int32) as "type" [EventType],
        2 kv: Option<KeyValue> = (message, optional),
        3 prev_kv: Option<KeyValue> = (message, optional),
    }

    /// Reads a key, or those below `range_end`; a zero byte there means no end.
    RangeRequest {
        1 key: Vec<u8> = (bytes = "vec"),
        2 range_end: Vec<u8> = (bytes = "vec"),
        3 limit: i64 = (int64),
        4 revision: i64 = (int64),
        5 sort_order: i32 = (int32) [SortOrder],
        6 sort_target: i32 = (int32) [SortTarget],
        7 serializable: bool = (bool),
        8 keys_only: bool = (bool),
        9 count_only: bool = (bool),
        10 min_mod_revision: i64 = (int64),
        11 max_mod_revision: i64 = (int64),
        12 min_create_revision: i64 = (int64),
        13 max_create_revision: i64 = (int64),
    }

    /// The keys that a range request has found.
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

    /// The response to a put, with the previous version of the key if that was requested.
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

    /// How many keys were deleted, with their last versions if those were requested.
    DeleteRangeResponse {
        1 header: Option<ResponseHeader> = (message, optional),
        2 deleted: i64 = (int64),
        3 prev_kvs: Vec<KeyValue> = (message, repeated),
    }

    /// One step of a transaction. Exactly one field is set.
    RequestOp {
        1 request_range: Option<RangeRequest> = (message, optional),
        2 request_put: Option<PutRequest> = (message, optional),
        3 request_delete_range: Option<DeleteRangeRequest> = (message, optional),
        4 request_txn: Option<TxnRequest> = (message, optional),
    }

    /// The result of one step of a transaction.
    ResponseOp {
        1 response_range: Option<RangeResponse> = (message, optional),
        2 response_put: Option<PutResponse> = (message, optional),
        3 response_delete_range: Option<DeleteRangeResponse> = (message, optional),
        4 response_txn: Option<TxnResponse> = (message, optional),
    }

    /// A condition on all keys of a range.
    Compare {
        1 result: i32 = (int32) [CompareResult],
        2 target: i32 = (int32) [CompareTarget],
        3 key: Vec<u8> = (bytes = "vec"),
        4 version: i64 = (int64),
        5 create_revision: i64 = (int64),
        6 mod_revision: i64 = (int64),
        7 value: Vec<u8> = (bytes = "vec"),
        8 lease: i64 = (int64),
        64 range_end: Vec<u8> = (bytes = "vec"),
    }

    /// Atomically runs `success` if all comparisons hold, and otherwise `failure`.
    TxnRequest {
        1 compare: Vec<Compare> = (message, repeated),
        2 success: Vec<RequestOp> = (message, repeated),
        3 failure: Vec<RequestOp> = (message, repeated),
    }

    /// Which branch of a transaction ran, and the results of its steps.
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

    /// A request without fields.
    Empty {}

    /// Creates a lease that lives for `ttl` seconds.
    LeaseGrantRequest {
        1 ttl: i64 = (int64) as "TTL",
        2 id: i64 = (int64) as "ID",
    }

    /// Names a lease: to end it, keep it alive, or ask about it and its keys.
    LeaseRequest {
        1 id: i64 = (int64) as "ID",
        2 keys: bool = (bool),
    }

    /// The response to a grant or a keep-alive. `ttl` is 0 if the lease does not exist.
    LeaseResponse {
        1 header: Option<ResponseHeader> = (message, optional),
        2 id: i64 = (int64) as "ID",
        3 ttl: i64 = (int64) as "TTL",
    }

    /// The seconds that a lease has left, or -1 if it does not exist.
    LeaseTimeToLiveResponse {
        1 header: Option<ResponseHeader> = (message, optional),
        2 id: i64 = (int64) as "ID",
        3 ttl: i64 = (int64) as "TTL",
        4 granted_ttl: i64 = (int64) as "grantedTTL",
        5 keys: Vec<Vec<u8>> = (bytes = "vec", repeated),
    }

    /// The ids of all leases.
    LeaseLeasesResponse {
        1 header: Option<ResponseHeader> = (message, optional),
        2 leases: Vec<LeaseRequest> = (message, repeated),
    }

    /// Asks for the changes of a range.
    WatchCreateRequest {
        1 key: Vec<u8> = (bytes = "vec"),
        2 range_end: Vec<u8> = (bytes = "vec"),
        3 start_revision: i64 = (int64),
        4 progress_notify: bool = (bool),
        5 filters: Vec<i32> = (int32, repeated) [FilterType],
        6 prev_kv: bool = (bool),
        7 watch_id: i64 = (int64),
        8 fragment: bool = (bool),
    }

    /// Ends a watch.
    WatchCancelRequest {
        1 watch_id: i64 = (int64),
    }

    /// The events of a watch, or a notice of its creation, cancellation or progress.
    WatchResponse {
        1 header: Option<ResponseHeader> = (message, optional),
        2 watch_id: i64 = (int64),
        3 created: bool = (bool),
        4 canceled: bool = (bool),
        5 compact_revision: i64 = (int64),
        6 cancel_reason: String = (string),
        11 events: Vec<Event> = (message, repeated),
    }

    /// A server of an etcd cluster.
    Member {
        1 id: u64 = (uint64) as "ID",
        2 name: String = (string),
        3 peer_urls: Vec<String> = (string, repeated) as "peerURLs",
        4 client_urls: Vec<String> = (string, repeated) as "clientURLs",
    }

    /// The servers of the cluster.
    MemberListResponse {
        1 header: Option<ResponseHeader> = (message, optional),
        2 members: Vec<Member> = (message, repeated),
    }

    /// Logs in.
    AuthenticateRequest {
        1 name: String = (string),
        2 password: String = (string),
    }

    /// The token that a client sends with its requests after logging in.
    AuthenticateResponse {
        1 header: Option<ResponseHeader> = (message, optional),
        2 token: String = (string),
    }

    /// Our extension: expires a lease, unless a renewal has moved its expiry time away from
    /// `at_ms`. Before the switch, that time must also have passed.
    Expiry {
        1 id: i64 = (int64),
        2 at_ms: u64 = (uint64),
    }

    /// Our extension: a write to the store, with one field set. Its result is etcd's response to
    /// that request. `append` is a put that adds the new revision to the end of its key.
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

    /// Our extension: a read of the store. `fresh` makes it linearizable. With `watches`, it waits
    /// until the store has reached the start revision of one of them.
    Query {
        1 fresh: bool = (bool),
        2 txn: Option<TxnRequest> = (message, optional),
        3 time_to_live: Option<LeaseRequest> = (message, optional),
        4 leases: bool = (bool),
        5 watches: Vec<WatchCreateRequest> = (message, repeated),
    }

    /// Our extension: the result of a [`Query`]. The watch of `news[i]` resumes at `next[i]`.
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
    /// A header with only the revision set. The server fills in the rest.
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
    pub const DELETE: i32 = EventType::Delete as i32;
}
