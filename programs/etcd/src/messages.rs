//! The messages of etcd's API that only the server handles. Those of the store itself are in
//! [`hypernode_kv::messages`].

use hypernode_kv::messages::{
    Empty, Event, KeyValue, ResponseHeader, WatchCancelRequest, WatchCreateRequest,
};

hypernode_http::protobuf_enums! {
    pub(crate),

    AlarmAction { 0 Get "GET", 1 Activate "ACTIVATE", 2 Deactivate "DEACTIVATE" }

    AlarmType { 0 None "NONE", 1 NoSpace "NOSPACE", 2 Corrupt "CORRUPT" }

    ServingStatus { 0 Unknown "UNKNOWN", 1 Serving "SERVING" }
}

hypernode_http::protobuf_messages! {
    pub(crate),

    /// A client's message on a watch stream. One field is set.
    WatchStreamRequest {
        1 create_request: Option<WatchCreateRequest> = (message, optional),
        2 cancel_request: Option<WatchCancelRequest> = (message, optional),
        3 progress_request: Option<Empty> = (message, optional),
    }

    /// A `WatchResponse` with some of the events. `fragment` says that more follow.
    WatchFragment {
        1 header: Option<ResponseHeader> = (message, optional),
        2 watch_id: i64 = (int64),
        7 fragment: bool = (bool),
        11 events: Vec<Event> = (message, repeated),
    }

    /// The version, size and position of a server.
    ServerStatus {
        1 header: Option<ResponseHeader> = (message, optional),
        2 version: String = (string),
        3 db_size: u64 = (uint64) as "dbSize",
        4 leader: u64 = (uint64),
        5 raft_index: u64 = (uint64) as "raftIndex",
        6 raft_term: u64 = (uint64) as "raftTerm",
        7 raft_applied_index: u64 = (uint64) as "raftAppliedIndex",
        8 errors: Vec<String> = (string, repeated),
        9 db_size_in_use: u64 = (uint64) as "dbSizeInUse",
        12 db_size_quota: u64 = (uint64) as "dbSizeQuota",
    }

    AlarmRequest {
        1 action: i32 = (int32) [AlarmAction],
        3 alarm: i32 = (int32) [AlarmType],
    }

    AlarmMember {
        1 member_id: u64 = (uint64) as "memberID",
        2 alarm: i32 = (int32) [AlarmType],
    }

    AlarmResponse {
        1 header: Option<ResponseHeader> = (message, optional),
        2 alarms: Vec<AlarmMember> = (message, repeated),
    }

    /// Asks for the hash of the keys at a revision. 0 is the newest.
    HashRequest {
        1 revision: i64 = (int64),
    }

    HashResponse {
        1 header: Option<ResponseHeader> = (message, optional),
        2 hash: u32 = (uint32),
        3 compact_revision: i64 = (int64),
        4 hash_revision: i64 = (int64),
    }

    AuthStatusResponse {
        1 header: Option<ResponseHeader> = (message, optional),
        2 enabled: bool = (bool),
    }

    /// The answer of gRPC's own health service.
    HealthCheckResponse {
        1 status: i32 = (int32) [ServingStatus],
    }

    /// Names a lock or an election. Each method takes as many of the fields as it needs.
    QueueRequest {
        1 name: Vec<u8> = (bytes = "vec"),
        2 lease: i64 = (int64),
        3 value: Vec<u8> = (bytes = "vec"),
    }

    LockResponse {
        1 header: Option<ResponseHeader> = (message, optional),
        2 key: Vec<u8> = (bytes = "vec"),
    }

    UnlockRequest {
        1 key: Vec<u8> = (bytes = "vec"),
    }

    /// Proves that its holder has won an election: `rev` is the revision that created `key`.
    LeaderKey {
        1 name: Vec<u8> = (bytes = "vec"),
        2 key: Vec<u8> = (bytes = "vec"),
        3 rev: i64 = (int64),
        4 lease: i64 = (int64),
    }

    CampaignResponse {
        1 header: Option<ResponseHeader> = (message, optional),
        2 leader: Option<LeaderKey> = (message, optional),
    }

    /// Changes the leader's value. A request to resign has only `leader`.
    ProclaimRequest {
        1 leader: Option<LeaderKey> = (message, optional),
        2 value: Vec<u8> = (bytes = "vec"),
    }

    LeaderResponse {
        1 header: Option<ResponseHeader> = (message, optional),
        2 kv: Option<KeyValue> = (message, optional),
    }
}
