//! The methods of etcd's API, by their paths in gRPC and in JSON.

use hypernode_kv::{Code, Refusal};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Method {
    Kv(KvMethod),
    Watch,
    Lease(LeaseMethod),
    Maintenance(MaintenanceMethod),
    Queue(QueueMethod),
    Authenticate,
    AuthStatus,
    HealthCheck,
    HealthWatch,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum KvMethod {
    Range,
    Put,
    Delete,
    Txn,
    Compact,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum LeaseMethod {
    Grant,
    Revoke,
    KeepAlive,
    TimeToLive,
    Leases,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum MaintenanceMethod {
    Members,
    Status,
    Alarm,
    Hash,
    Defragment,
}

/// The methods of locks and elections. Both are queues of keys.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum QueueMethod {
    Lock,
    Unlock,
    Campaign,
    Proclaim,
    Leader,
    Observe,
    Resign,
}

const PATH_PREFIXES: [&str; 7] = [
    "/etcdserverpb.",
    "/v3/",
    "/v3lockpb.",
    "/v3electionpb.",
    "/grpc.health.v1.",
    "/v3beta/",
    "/v3alpha/",
];

impl Method {
    /// The method at a path. For one that we lack, the error says what to use instead.
    pub(crate) fn from_path(path: &str) -> Result<Method, Refusal> {
        use {KvMethod as K, LeaseMethod as L, MaintenanceMethod as M, QueueMethod as Q};
        let name = strip_prefix(path);
        Ok(match name {
            "KV/Range" | "kv/range" => Method::Kv(K::Range),
            "KV/Put" | "kv/put" => Method::Kv(K::Put),
            "KV/DeleteRange" | "kv/deleterange" => Method::Kv(K::Delete),
            "KV/Txn" | "kv/txn" => Method::Kv(K::Txn),
            "KV/Compact" | "kv/compaction" => Method::Kv(K::Compact),
            "Watch/Watch" | "watch" => Method::Watch,
            "Lease/LeaseGrant" | "lease/grant" => Method::Lease(L::Grant),
            "Lease/LeaseRevoke" | "lease/revoke" | "kv/lease/revoke" => Method::Lease(L::Revoke),
            "Lease/LeaseKeepAlive" | "lease/keepalive" => Method::Lease(L::KeepAlive),
            "Lease/LeaseTimeToLive" | "lease/timetolive" | "kv/lease/timetolive" => {
                Method::Lease(L::TimeToLive)
            }
            "Lease/LeaseLeases" | "lease/leases" | "kv/lease/leases" => Method::Lease(L::Leases),
            "Cluster/MemberList" | "cluster/member/list" => Method::Maintenance(M::Members),
            "Maintenance/Status" | "maintenance/status" => Method::Maintenance(M::Status),
            "Maintenance/Alarm" | "maintenance/alarm" => Method::Maintenance(M::Alarm),
            "Maintenance/Hash" | "maintenance/hash" => Method::Maintenance(M::Hash),
            "Maintenance/HashKV" | "maintenance/hashkv" => Method::Maintenance(M::Hash),
            "Maintenance/Defragment" | "maintenance/defragment" => {
                Method::Maintenance(M::Defragment)
            }
            "Lock/Lock" | "lock/lock" => Method::Queue(Q::Lock),
            "Lock/Unlock" | "lock/unlock" => Method::Queue(Q::Unlock),
            "Election/Campaign" | "election/campaign" => Method::Queue(Q::Campaign),
            "Election/Proclaim" | "election/proclaim" => Method::Queue(Q::Proclaim),
            "Election/Leader" | "election/leader" => Method::Queue(Q::Leader),
            "Election/Observe" | "election/observe" => Method::Queue(Q::Observe),
            "Election/Resign" | "election/resign" => Method::Queue(Q::Resign),
            "Auth/Authenticate" | "auth/authenticate" => Method::Authenticate,
            "Auth/AuthStatus" | "auth/status" => Method::AuthStatus,
            "Health/Check" => Method::HealthCheck,
            "Health/Watch" => Method::HealthWatch,
            _ => {
                let message = format!("hypernode does not implement {path}{}", alternative(name));
                return Err(Refusal::new(Code::Unimplemented, message));
            }
        })
    }

    /// Whether the method answers with a stream of messages.
    pub(crate) fn is_stream(self) -> bool {
        matches!(
            self,
            Method::Watch
                | Method::HealthWatch
                | Method::Lease(LeaseMethod::KeepAlive)
                | Method::Queue(QueueMethod::Observe)
        )
    }
}

/// Whether a path belongs to etcd's API, even if we lack its method.
pub(crate) fn is_etcd_path(path: &str) -> bool {
    Method::from_path(path).is_ok() || !alternative(strip_prefix(path)).is_empty()
}

fn strip_prefix(path: &str) -> &str {
    PATH_PREFIXES.into_iter().find_map(|prefix| path.strip_prefix(prefix)).unwrap_or(path)
}

/// The end of the error message for a method that we lack: what to use instead, or why not.
fn alternative(name: &str) -> &'static str {
    let name = name.to_ascii_lowercase();
    match name.split_once('/').unwrap_or_default() {
        ("maintenance", "snapshot") => {
            ": back up with `hypernode db export FILE`, which includes the store"
        }
        ("maintenance", "moveleader" | "transfer-leadership") => ": its members have no leader",
        ("maintenance", "downgrade") => ": it imitates only one version of etcd",
        ("cluster", _) => ": members are admitted and dropped with `hypernode members`",
        ("auth", _) => ": it has no users or roles, only the tokens of `hypernode token`",
        _ => "",
    }
}
