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
use hypernode_kv::{self as kv, Code, Refusal};
use serde_json::json;
use smol::Timer;
use smol::future::FutureExt;

use crate::backend::{Backend, MemoryPermit};
use crate::wire::{RequestReader, ResponseWriter, WireMessage};
use crate::{keep_alive, watch};

/// The etcd version that we imitate. Clients choose their URL paths by it.
const ETCD_VERSION: &str = "3.4.16";
/// The timeout of a request. It is long because a call may wait out the slots of a dead member.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);

/// What a client may do.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Access {
    None,
    Read,
    Write,
}

/// Says what a client at an address may do, with the token that it shows.
pub type Guard = Box<dyn Fn(IpAddr, Option<&str>) -> Access>;

/// The key space that a server serves, its access check, and the identity that it reports.
pub struct Service {
    pub space: Box<dyn Backend>,
    pub space_name: String,
    pub guard: Guard,
    pub cluster_id: u64,
    pub member_id: u64,
    pub name: String,
}

/// The sender of a request, and the credentials that it shows.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Client<'a> {
    /// The client's address, and ours as it dialled it. `None` for our node, which checks its own.
    pub remote_and_local_address: Option<(IpAddr, SocketAddr)>,
    pub token: Option<&'a str>,
    /// The request's `Idempotency-Key` header.
    pub idempotency_key: Option<&'a str>,
}

/// The access level, idempotency key and memory permit of one request.
#[derive(Clone, Copy)]
pub(crate) struct RequestContext<'a> {
    pub access: Access,
    /// The request's `Idempotency-Key` header.
    pub idempotency_key: Option<&'a str>,
    /// Holds the memory permit of the answer until the answer is sent.
    pub permit: &'a RefCell<MemoryPermit>,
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
    fn from_path(path: &str) -> Option<Method> {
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
        mut requests: RequestReader,
        out: &ResponseWriter,
    ) -> Result<(), Refusal> {
        let method = Method::from_path(path).ok_or_else(|| {
            Refusal::new(Code::Unimplemented, format!("hypernode does not implement {path}"))
        })?;
        let context = self.request_context(client, &out.permit);
        match (method, context.access, client.token) {
            (Method::Version, ..) => {
                out.send_json(&json!({ "etcdserver": ETCD_VERSION, "etcdcluster": "3.4.0" })).await
            }
            (Method::Authenticate, ..) => {
                out.send_unary(&self.authenticate(client, requests.read_unary().await?)?).await
            }
            (_, Access::None, None) => {
                Err(Refusal::with_etcd_prefix(Code::InvalidArgument, "user name is empty"))
            }
            (_, Access::None, Some(_)) => {
                Err(Refusal::with_etcd_prefix(Code::Unauthenticated, "invalid auth token"))
            }
            (Method::Range | Method::Put | Method::Delete | Method::Txn, ..) => {
                self.handle_kv(method, context, requests, out).await
            }
            (Method::Watch, ..) => {
                let header = |revision| self.response_header(ResponseHeader::at(revision));
                watch::run(&*self.space, &header, requests, out).await
            }
            (Method::Members | Method::Status, ..) => {
                requests.read_unary::<Empty>().await?;
                self.describe_server(method, client.remote_and_local_address.map(|it| it.1), out)
                    .await
            }
            (Method::Compact, ..) => {
                let command =
                    Command { compact: Some(requests.read_unary().await?), ..Command::default() };
                let done: HeaderResponse = self.call(context, command).await?;
                out.send_unary(&HeaderResponse { header: self.response_header(done.header) }).await
            }
            (
                Method::Grant
                | Method::Revoke
                | Method::KeepAlive
                | Method::TimeToLive
                | Method::Leases,
                ..,
            ) => self.handle_lease(method, context, requests, out).await,
        }
    }

    pub(crate) fn request_context<'a>(
        &self,
        client: Client<'a>,
        share: &'a RefCell<MemoryPermit>,
    ) -> RequestContext<'a> {
        RequestContext {
            access: self.access_level(client),
            idempotency_key: client.idempotency_key,
            permit: share,
        }
    }

    fn access_level(&self, client: Client<'_>) -> Access {
        client
            .remote_and_local_address
            .map_or(Access::Write, |(ip, _)| (self.guard)(ip, client.token))
    }

    async fn handle_kv(
        &self,
        method: Method,
        context: RequestContext<'_>,
        mut requests: RequestReader,
        out: &ResponseWriter,
    ) -> Result<(), Refusal> {
        let run_step = async |step: RequestOp| {
            let TxnResponse { header, mut responses, .. } = self.txn(context, step.into()).await?;
            Ok::<_, Refusal>((header, responses.pop().unwrap_or_default()))
        };
        match method {
            Method::Range => {
                let request_range = Some(requests.read_unary().await?);
                let (header, done) =
                    run_step(RequestOp { request_range, ..RequestOp::default() }).await?;
                out.send_unary(&RangeResponse { header, ..done.response_range.unwrap_or_default() })
                    .await
            }
            Method::Delete => {
                let request_delete_range = Some(requests.read_unary().await?);
                let (header, done) =
                    run_step(RequestOp { request_delete_range, ..RequestOp::default() }).await?;
                let deleted = done.response_delete_range.unwrap_or_default();
                out.send_unary(&DeleteRangeResponse { header, ..deleted }).await
            }
            Method::Put => {
                let put = requests.read_unary().await?;
                kv::check_put(&put)?;
                let command = Command { put: Some(put), ..Command::default() };
                let done: PutResponse = self.call(context, command).await?;
                out.send_unary(&PutResponse { header: self.response_header(done.header), ..done })
                    .await
            }
            _ => out.send_unary(&self.txn(context, requests.read_unary().await?).await?).await,
        }
    }

    pub(crate) async fn txn(
        &self,
        context: RequestContext<'_>,
        txn: TxnRequest,
    ) -> Result<TxnResponse, Refusal> {
        kv::check(&txn)?;
        let is_serializable =
            |step: &RequestOp| step.request_range.as_ref().is_some_and(|it| it.serializable);
        let mut steps = txn.success.iter().chain(&txn.failure).peekable();
        let fresh = steps.peek().is_none() || !steps.all(is_serializable);
        let done: TxnResponse = match kv::is_read_only(&txn) {
            true => self
                .read(context.permit, Query { fresh, txn: Some(txn), ..Query::default() })
                .await?
                .txn
                .unwrap_or_default(),
            false => {
                require_write_access(context)?;
                // Unlike a read, a write cannot be tried with a small memory budget first.
                if kv::may_return_many_keys(&txn) {
                    context.permit.replace(with_timeout(self.space.large_write_permit()).await?);
                }
                self.call(context, Command { txn: Some(txn), ..Command::default() }).await?
            }
        };
        Ok(TxnResponse { header: self.response_header(done.header), ..done })
    }

    async fn handle_lease(
        &self,
        method: Method,
        context: RequestContext<'_>,
        mut requests: RequestReader,
        out: &ResponseWriter,
    ) -> Result<(), Refusal> {
        let mut command = Command::default();
        let with_header = |done: LeaseResponse| LeaseResponse {
            header: self.response_header(done.header),
            ..done
        };
        match method {
            Method::Grant => {
                let asked: LeaseGrantRequest = requests.read_unary().await?;
                let id = if asked.id == 0 { random_lease_id() } else { asked.id };
                command.grant = Some(LeaseGrantRequest { id, ..asked });
                out.send_unary(&with_header(self.call(context, command).await?)).await
            }
            Method::Revoke => {
                command.revoke = Some(requests.read_unary().await?);
                let done: HeaderResponse = self.call(context, command).await?;
                out.send_unary(&HeaderResponse { header: self.response_header(done.header) }).await
            }
            Method::KeepAlive => {
                let renew = async |id| {
                    let keep_alive = Some(LeaseRequest { id, keys: false });
                    Ok(with_header(
                        self.call(context, Command { keep_alive, ..Command::default() }).await?,
                    ))
                };
                keep_alive::run(requests, out, renew).await
            }
            Method::TimeToLive => {
                let time_to_live = Some(requests.read_unary().await?);
                let query = Query { fresh: true, time_to_live, ..Query::default() };
                let mut found =
                    self.read(context.permit, query).await?.time_to_live.unwrap_or_default();
                found.header = self.response_header(found.header);
                out.send_unary(&found).await
            }
            _ => {
                requests.read_unary::<Empty>().await?;
                let query = Query { fresh: true, leases: true, ..Query::default() };
                let mut found = self.read(context.permit, query).await?.leases.unwrap_or_default();
                found.header = self.response_header(found.header);
                out.send_unary(&found).await
            }
        }
    }

    /// Answers `MemberList` and `Status`. Each server presents itself as a cluster of one, since
    /// there is no leader and it does not know the other members' ports.
    async fn describe_server(
        &self,
        method: Method,
        at: Option<SocketAddr>,
        out: &ResponseWriter,
    ) -> Result<(), Refusal> {
        let Found { revision, bytes, .. } = self.read(&out.permit, Query::default()).await?;
        let header = self.response_header(ResponseHeader::at(revision));
        if method == Method::Members {
            let url = |at: SocketAddr| {
                format!("http://{}", SocketAddr::new(at.ip().to_canonical(), at.port()))
            };
            let (name, client_urls) = (self.name.clone(), at.map(url).into_iter().collect());
            let member = Member { id: self.member_id, name, client_urls, peer_urls: Vec::new() };
            return out.send_unary(&MemberListResponse { header, members: vec![member] }).await;
        }
        let (version, db_size) = (ETCD_VERSION.to_owned(), bytes.try_into().unwrap_or(i64::MAX));
        out.send_unary(&StatusResponse {
            header,
            version,
            db_size,
            leader: self.member_id,
            raft_index: revision.unsigned_abs(),
            raft_term: 1,
        })
        .await
    }

    /// Answers a login. The password must be an access token, and the user name is ignored.
    fn authenticate(
        &self,
        client: Client<'_>,
        login: AuthenticateRequest,
    ) -> Result<AuthenticateResponse, Refusal> {
        match self.access_level(Client { token: Some(&login.password), ..client }) {
            Access::None => Err(Refusal::with_etcd_prefix(
                Code::InvalidArgument,
                "authentication failed, invalid user ID or password",
            )),
            Access::Read | Access::Write => Ok(AuthenticateResponse {
                header: self.response_header(None),
                token: login.password,
            }),
        }
    }

    pub(crate) async fn call<M: WireMessage>(
        &self,
        right: RequestContext<'_>,
        command: Command,
    ) -> Result<M, Refusal> {
        require_write_access(right)?;
        decode(&with_timeout(self.space.call(&command, right.idempotency_key)).await?)
    }

    pub(crate) async fn read(
        &self,
        held: &RefCell<MemoryPermit>,
        query: Query,
    ) -> Result<Found, Refusal> {
        let (found, share) = with_timeout(self.space.query_with_share(query)).await?;
        held.replace(share);
        Ok(found)
    }

    fn response_header(&self, of_store: Option<ResponseHeader>) -> Option<ResponseHeader> {
        Some(ResponseHeader {
            cluster_id: self.cluster_id,
            member_id: self.member_id,
            raft_term: 1,
            ..of_store.unwrap_or_default()
        })
    }
}

pub(crate) fn require_write_access(right: RequestContext<'_>) -> Result<(), Refusal> {
    (right.access == Access::Write)
        .then_some(())
        .ok_or_else(|| Refusal::with_etcd_prefix(Code::PermissionDenied, "permission denied"))
}

pub(crate) async fn with_timeout<T>(
    work: impl Future<Output = Result<T, Refusal>>,
) -> Result<T, Refusal> {
    let late = async {
        Timer::after(REQUEST_TIMEOUT).await;
        Err(Refusal::with_etcd_prefix(Code::Unavailable, "request timed out"))
    };
    work.or(late).await
}

fn decode<M: WireMessage>(bytes: &[u8]) -> Result<M, Refusal> {
    M::decode(bytes).map_err(|error| Refusal::new(Code::Internal, error.to_string()))
}

/// A random positive id, large enough that two servers will not pick the same.
fn random_lease_id() -> i64 {
    let drawn = getrandom::u64().expect("Linux has random bytes");
    i64::try_from(drawn >> 1).expect("it has 63 bits").max(1)
}
