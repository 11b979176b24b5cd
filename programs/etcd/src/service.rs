//! What each method of etcd's API does with the store.

use std::cell::RefCell;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use hypernode_kv::messages::{
    AuthenticateRequest, AuthenticateResponse, Command, DeleteRangeResponse, Empty, Found,
    HeaderResponse, LeaseGrantRequest, LeaseRequest, LeaseResponse, Member, MemberListResponse,
    PutResponse, Query, RangeResponse, RequestOp, ResponseHeader, StatusResponse, TxnRequest,
    TxnResponse,
};
use hypernode_kv::{self as kv, Refusal};
use serde_json::json;
use smol::Timer;
use smol::future::FutureExt;

use crate::backend::{Backend, Share};
use crate::wire::{Requests, Responses, Wired};
use crate::{keep_alive, watch};

/// The version whose behaviour this has. Clients choose their paths by it.
const VERSION: &str = "3.4.16";
/// A call may wait for the slots of a dead member.
const TIMEOUT: Duration = Duration::from_secs(30);

/// What a client may do.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Access {
    None,
    Read,
    Write,
}

/// Says what a client at an address may do, with the token that it shows.
pub type Guard = Box<dyn Fn(IpAddr, Option<&str>) -> Access>;

/// One key space, and how this server calls itself.
pub struct Service {
    pub space: Box<dyn Backend>,
    pub space_name: String,
    pub guard: Guard,
    pub cluster_id: u64,
    pub member_id: u64,
    pub name: String,
}

/// Who asks.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Client<'a> {
    /// Its address, and ours as it has dialled it. Nothing for our node, which has checked its own clients.
    pub ends: Option<(IpAddr, SocketAddr)>,
    pub token: Option<&'a str>,
    /// Its `Idempotency-Key`.
    pub key: Option<&'a str>,
}

/// What a request may do.
#[derive(Clone, Copy)]
pub(crate) struct Right<'a> {
    pub access: Access,
    /// The key with which it is done once.
    pub key: Option<&'a str>,
    /// Where the memory of its answer is held until that is sent.
    pub share: &'a RefCell<Share>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Method {
    Range,
    Put,
    Delete,
    Txn,
    Compact,
    Watch,
    Grant,
    Revoke,
    KeepAlive,
    TimeToLive,
    Leases,
    Members,
    Status,
    Authenticate,
    Version,
}

impl Method {
    fn at(path: &str) -> Option<Method> {
        let prefixes = ["/etcdserverpb.", "/v3/", "/v3beta/", "/v3alpha/"];
        Some(match prefixes.into_iter().find_map(|it| path.strip_prefix(it)).unwrap_or(path) {
            "KV/Range" | "kv/range" => Method::Range,
            "KV/Put" | "kv/put" => Method::Put,
            "KV/DeleteRange" | "kv/deleterange" => Method::Delete,
            "KV/Txn" | "kv/txn" => Method::Txn,
            "KV/Compact" | "kv/compaction" => Method::Compact,
            "Watch/Watch" | "watch" => Method::Watch,
            "Lease/LeaseGrant" | "lease/grant" => Method::Grant,
            "Lease/LeaseRevoke" | "lease/revoke" | "kv/lease/revoke" => Method::Revoke,
            "Lease/LeaseKeepAlive" | "lease/keepalive" => Method::KeepAlive,
            "Lease/LeaseTimeToLive" | "lease/timetolive" | "kv/lease/timetolive" => {
                Method::TimeToLive
            }
            "Lease/LeaseLeases" | "lease/leases" | "kv/lease/leases" => Method::Leases,
            "Cluster/MemberList" | "cluster/member/list" => Method::Members,
            "Maintenance/Status" | "maintenance/status" => Method::Status,
            "Auth/Authenticate" | "auth/authenticate" => Method::Authenticate,
            "/version" => Method::Version,
            _ => return None,
        })
    }
}

impl Service {
    pub(crate) async fn answer(
        &self,
        path: &str,
        client: Client<'_>,
        mut requests: Requests,
        out: &Responses,
    ) -> Result<(), Refusal> {
        let method = Method::at(path).ok_or_else(|| Refusal {
            code: 12,
            message: format!("hypernode does not implement {path}"),
        })?;
        let access = self.right(client, &out.share);
        match (method, access.access, client.token) {
            (Method::Version, ..) => {
                out.plain(&json!({ "etcdserver": VERSION, "etcdcluster": "3.4.0" })).await
            }
            (Method::Authenticate, ..) => {
                out.one(&self.authenticate(client, requests.one().await?)?).await
            }
            (_, Access::None, None) => Err(Refusal::of_etcd((3, "user name is empty"))),
            (_, Access::None, Some(_)) => Err(Refusal::of_etcd((16, "invalid auth token"))),
            (Method::Range | Method::Put | Method::Delete | Method::Txn, ..) => {
                self.keys(method, access, requests, out).await
            }
            (Method::Watch, ..) => {
                watch::run(
                    &*self.space,
                    &|revision| self.header(ResponseHeader::at(revision)),
                    requests,
                    out,
                )
                .await
            }
            (Method::Members | Method::Status, ..) => {
                requests.one::<Empty>().await?;
                self.describe(method, client.ends.map(|it| it.1), out).await
            }
            (Method::Compact, ..) => {
                let command =
                    Command { compact: Some(requests.one().await?), ..Command::default() };
                let done: HeaderResponse = self.call(access, command).await?;
                out.one(&HeaderResponse { header: self.header(done.header) }).await
            }
            (
                Method::Grant
                | Method::Revoke
                | Method::KeepAlive
                | Method::TimeToLive
                | Method::Leases,
                ..,
            ) => self.leases(method, access, requests, out).await,
        }
    }

    pub(crate) fn right<'a>(&self, client: Client<'a>, share: &'a RefCell<Share>) -> Right<'a> {
        Right { access: self.access(client), key: client.key, share }
    }

    fn access(&self, client: Client<'_>) -> Access {
        client.ends.map_or(Access::Write, |(ip, _)| (self.guard)(ip, client.token))
    }

    async fn keys(
        &self,
        method: Method,
        access: Right<'_>,
        mut requests: Requests,
        out: &Responses,
    ) -> Result<(), Refusal> {
        let alone = async |step: RequestOp| {
            let TxnResponse { header, mut responses, .. } = self.txn(access, step.into()).await?;
            Ok::<_, Refusal>((header, responses.pop().unwrap_or_default()))
        };
        match method {
            Method::Range => {
                let request_range = Some(requests.one().await?);
                let (header, done) =
                    alone(RequestOp { request_range, ..RequestOp::default() }).await?;
                out.one(&RangeResponse { header, ..done.response_range.unwrap_or_default() }).await
            }
            Method::Delete => {
                let request_delete_range = Some(requests.one().await?);
                let (header, done) =
                    alone(RequestOp { request_delete_range, ..RequestOp::default() }).await?;
                out.one(&DeleteRangeResponse {
                    header,
                    ..done.response_delete_range.unwrap_or_default()
                })
                .await
            }
            Method::Put => {
                let put = requests.one().await?;
                kv::check_put(&put)?;
                let command = Command { put: Some(put), ..Command::default() };
                let done: PutResponse = self.call(access, command).await?;
                out.one(&PutResponse { header: self.header(done.header), ..done }).await
            }
            _ => out.one(&self.txn(access, requests.one().await?).await?).await,
        }
    }

    pub(crate) async fn txn(
        &self,
        access: Right<'_>,
        txn: TxnRequest,
    ) -> Result<TxnResponse, Refusal> {
        kv::check(&txn)?;
        let is_serializable =
            |step: &RequestOp| step.request_range.as_ref().is_some_and(|it| it.serializable);
        let mut steps = txn.success.iter().chain(&txn.failure).peekable();
        let fresh = steps.peek().is_none() || !steps.all(is_serializable);
        let done: TxnResponse = match kv::is_read_only(&txn) {
            true => self
                .read(access.share, Query { fresh, txn: Some(txn), ..Query::default() })
                .await?
                .txn
                .unwrap_or_default(),
            false => {
                require_write(access)?;
                // It cannot be tried with little room first, as a read is.
                if kv::may_answer_much(&txn) {
                    access.share.replace(in_time(self.space.large_share()).await?);
                }
                self.call(access, Command { txn: Some(txn), ..Command::default() }).await?
            }
        };
        Ok(TxnResponse { header: self.header(done.header), ..done })
    }

    async fn leases(
        &self,
        method: Method,
        access: Right<'_>,
        mut requests: Requests,
        out: &Responses,
    ) -> Result<(), Refusal> {
        let mut command = Command::default();
        let of_lease =
            |done: LeaseResponse| LeaseResponse { header: self.header(done.header), ..done };
        match method {
            Method::Grant => {
                let asked: LeaseGrantRequest = requests.one().await?;
                command.grant = Some(LeaseGrantRequest {
                    id: if asked.id == 0 { lease_id() } else { asked.id },
                    ..asked
                });
                out.one(&of_lease(self.call(access, command).await?)).await
            }
            Method::Revoke => {
                command.revoke = Some(requests.one().await?);
                let done: HeaderResponse = self.call(access, command).await?;
                out.one(&HeaderResponse { header: self.header(done.header) }).await
            }
            Method::KeepAlive => {
                let renew = async |id| {
                    let keep_alive = Some(LeaseRequest { id, keys: false });
                    Ok(of_lease(
                        self.call(access, Command { keep_alive, ..Command::default() }).await?,
                    ))
                };
                keep_alive::run(requests, out, renew).await
            }
            Method::TimeToLive => {
                let query = Query {
                    fresh: true,
                    time_to_live: Some(requests.one().await?),
                    ..Query::default()
                };
                let mut found =
                    self.read(access.share, query).await?.time_to_live.unwrap_or_default();
                found.header = self.header(found.header);
                out.one(&found).await
            }
            _ => {
                requests.one::<Empty>().await?;
                let query = Query { fresh: true, leases: true, ..Query::default() };
                let mut found = self.read(access.share, query).await?.leases.unwrap_or_default();
                found.header = self.header(found.header);
                out.one(&found).await
            }
        }
    }

    /// There is no leader, and the other members' ports are not ours to name: each server is a cluster of one.
    async fn describe(
        &self,
        method: Method,
        at: Option<SocketAddr>,
        out: &Responses,
    ) -> Result<(), Refusal> {
        let Found { revision, bytes, .. } = self.read(&out.share, Query::default()).await?;
        let header = self.header(ResponseHeader::at(revision));
        if method == Method::Members {
            let url = |at: SocketAddr| {
                format!("http://{}", SocketAddr::new(at.ip().to_canonical(), at.port()))
            };
            let (name, client_urls) = (self.name.clone(), at.map(url).into_iter().collect());
            let member = Member { id: self.member_id, name, client_urls, peer_urls: Vec::new() };
            return out.one(&MemberListResponse { header, members: vec![member] }).await;
        }
        let (version, db_size) = (VERSION.to_owned(), bytes.try_into().unwrap_or(i64::MAX));
        out.one(&StatusResponse {
            header,
            version,
            db_size,
            leader: self.member_id,
            raft_index: revision.unsigned_abs(),
            raft_term: 1,
        })
        .await
    }

    /// The password is a token, and any name will do.
    fn authenticate(
        &self,
        client: Client<'_>,
        login: AuthenticateRequest,
    ) -> Result<AuthenticateResponse, Refusal> {
        match self.access(Client { token: Some(&login.password), ..client }) {
            Access::None => {
                Err(Refusal::of_etcd((3, "authentication failed, invalid user ID or password")))
            }
            Access::Read | Access::Write => {
                Ok(AuthenticateResponse { header: self.header(None), token: login.password })
            }
        }
    }

    pub(crate) async fn call<M: Wired>(
        &self,
        right: Right<'_>,
        command: Command,
    ) -> Result<M, Refusal> {
        require_write(right)?;
        decode(&in_time(self.space.call(&command, right.key)).await?)
    }

    pub(crate) async fn read(&self, held: &RefCell<Share>, query: Query) -> Result<Found, Refusal> {
        let (found, share) = in_time(self.space.query_with_share(query)).await?;
        held.replace(share);
        Ok(found)
    }

    fn header(&self, of_store: Option<ResponseHeader>) -> Option<ResponseHeader> {
        Some(ResponseHeader {
            cluster_id: self.cluster_id,
            member_id: self.member_id,
            raft_term: 1,
            ..of_store.unwrap_or_default()
        })
    }
}

pub(crate) fn require_write(right: Right<'_>) -> Result<(), Refusal> {
    (right.access == Access::Write)
        .then_some(())
        .ok_or_else(|| Refusal::of_etcd((7, "permission denied")))
}

pub(crate) async fn in_time<T>(
    work: impl Future<Output = Result<T, Refusal>>,
) -> Result<T, Refusal> {
    let late = async {
        Timer::after(TIMEOUT).await;
        Err(Refusal::of_etcd((14, "request timed out")))
    };
    work.or(late).await
}

fn decode<M: Wired>(bytes: &[u8]) -> Result<M, Refusal> {
    M::decode(bytes).map_err(|error| Refusal { code: 13, message: error.to_string() })
}

/// A positive number that no other server draws.
fn lease_id() -> i64 {
    let drawn = getrandom::u64().expect("Linux has random bytes");
    i64::try_from(drawn >> 1).expect("it has 63 bits").max(1)
}
