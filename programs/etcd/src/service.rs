//! The server's identity and access check, and what the methods for keys and leases do with the store.

use std::cell::RefCell;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use hypernode_kv::messages::{
    AuthenticateRequest, AuthenticateResponse, Command, DeleteRangeResponse, Empty, Found,
    HeaderResponse, LeaseGrantRequest, LeaseRequest, LeaseResponse, PutResponse, Query,
    RangeRequest, RangeResponse, RequestOp, ResponseHeader, TxnRequest, TxnResponse,
};
use hypernode_kv::{self as kv, Code, Refusal};
use prost::Message;

use crate::backend::{Backend, BoxFuture, MemoryPermit};
use crate::method::{KvMethod, LeaseMethod};
use crate::wire::{RequestReader, ResponseWriter, WireMessage};
use crate::{keep_alive, quorum};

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
    /// The client's address, and ours as it dialled it. `None` for requests that our node forwards,
    /// since it checks their access itself.
    pub remote_and_local_address: Option<(IpAddr, SocketAddr)>,
    /// The host and port that the client has dialled, if a proxy with TLS names them.
    pub tls_host: Option<&'a str>,
    pub token: Option<&'a str>,
    /// The request's `Idempotency-Key` header.
    pub idempotency_key: Option<&'a str>,
    /// Whether the request must end when the member loses its quorum, even if it needs none.
    pub requires_leader: bool,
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

impl Client<'_> {
    /// The URL at which this client reaches us.
    pub(crate) fn dialled_url(self) -> Option<String> {
        let (_, own) = self.remote_and_local_address?;
        Some(match self.tls_host {
            Some(host) => format!("https://{host}"),
            None => format!("http://{}", SocketAddr::new(own.ip().to_canonical(), own.port())),
        })
    }
}

impl Service {
    pub(crate) fn request_context<'a>(
        &self,
        client: Client<'a>,
        permit: &'a RefCell<MemoryPermit>,
    ) -> RequestContext<'a> {
        RequestContext {
            access: self.access_level(client),
            idempotency_key: client.idempotency_key,
            permit,
        }
    }

    pub(crate) fn access_level(&self, client: Client<'_>) -> Access {
        match client.remote_and_local_address {
            Some((ip, _)) => (self.guard)(ip, client.token),
            None => Access::Write,
        }
    }

    pub(crate) async fn handle_kv(
        &self,
        method: KvMethod,
        context: RequestContext<'_>,
        mut requests: RequestReader,
        out: &ResponseWriter,
    ) -> Result<(), Refusal> {
        match method {
            KvMethod::Range => {
                out.send_unary(&self.range(context, requests.read_unary().await?).await?).await
            }
            KvMethod::Delete => {
                let request_delete_range = Some(requests.read_unary().await?);
                let step = RequestOp { request_delete_range, ..RequestOp::default() };
                let TxnResponse { header, mut responses, .. } =
                    self.txn(context, step.into()).await?;
                let deleted = responses.pop().and_then(|response| response.response_delete_range);
                out.send_unary(&DeleteRangeResponse { header, ..deleted.unwrap_or_default() }).await
            }
            KvMethod::Put => {
                let put = requests.read_unary().await?;
                kv::check_put(&put)?;
                let command = Command { put: Some(put), ..Command::default() };
                let done: PutResponse = self.call(context, command).await?;
                out.send_unary(&PutResponse { header: self.response_header(done.header), ..done })
                    .await
            }
            KvMethod::Txn => {
                out.send_unary(&self.txn(context, requests.read_txn().await?).await?).await
            }
            KvMethod::Compact => {
                let command =
                    Command { compact: Some(requests.read_unary().await?), ..Command::default() };
                let done: HeaderResponse = self.call(context, command).await?;
                out.send_unary(&HeaderResponse { header: self.response_header(done.header) }).await
            }
        }
    }

    pub(crate) async fn range(
        &self,
        context: RequestContext<'_>,
        request: RangeRequest,
    ) -> Result<RangeResponse, Refusal> {
        let step = RequestOp { request_range: Some(request), ..RequestOp::default() };
        let TxnResponse { header, mut responses, .. } = self.txn(context, step.into()).await?;
        let found = responses.pop().and_then(|response| response.response_range);
        Ok(RangeResponse { header, ..found.unwrap_or_default() })
    }

    pub(crate) async fn txn(
        &self,
        context: RequestContext<'_>,
        txn: TxnRequest,
    ) -> Result<TxnResponse, Refusal> {
        kv::check(&txn)?;
        let has_no_steps = txn.success.is_empty() && txn.failure.is_empty();
        let fresh =
            has_no_steps || !txn.success.iter().chain(&txn.failure).all(is_serializable_read);
        let done: TxnResponse = if kv::is_read_only(&txn) {
            let query = Query { fresh, txn: Some(txn), ..Query::default() };
            self.read(context.permit, query).await?.txn.unwrap_or_default()
        } else {
            require_write_access(context)?;
            // Unlike a read, a write cannot be tried with a small memory budget first.
            if kv::may_return_many_keys(&txn) {
                context.permit.replace(with_timeout(self.space.large_write_permit()).await?);
            }
            self.call(context, Command { txn: Some(txn), ..Command::default() }).await?
        };
        Ok(TxnResponse { header: self.response_header(done.header), ..done })
    }

    pub(crate) async fn handle_lease(
        &self,
        method: LeaseMethod,
        context: RequestContext<'_>,
        mut requests: RequestReader,
        out: &ResponseWriter,
    ) -> Result<(), Refusal> {
        let mut command = Command::default();
        match method {
            LeaseMethod::Grant => {
                let asked: LeaseGrantRequest = requests.read_unary().await?;
                let id = if asked.id == 0 { random_lease_id() } else { asked.id };
                command.grant = Some(LeaseGrantRequest { id, ..asked });
                out.send_unary(&self.call_on_lease(context, command).await?).await
            }
            LeaseMethod::Revoke => {
                command.revoke = Some(requests.read_unary().await?);
                let done: HeaderResponse = self.call(context, command).await?;
                out.send_unary(&HeaderResponse { header: self.response_header(done.header) }).await
            }
            LeaseMethod::KeepAlive => {
                keep_alive::run(requests, out, async |id| {
                    let keep_alive = Some(LeaseRequest { id, keys: false });
                    self.call_on_lease(context, Command { keep_alive, ..Command::default() }).await
                })
                .await
            }
            LeaseMethod::TimeToLive => {
                let time_to_live = Some(requests.read_unary().await?);
                let query = Query { fresh: true, time_to_live, ..Query::default() };
                let mut found =
                    self.read(context.permit, query).await?.time_to_live.unwrap_or_default();
                found.header = self.response_header(found.header);
                out.send_unary(&found).await
            }
            LeaseMethod::Leases => {
                requests.read_unary::<Empty>().await?;
                let query = Query { fresh: true, leases: true, ..Query::default() };
                let mut found = self.read(context.permit, query).await?.leases.unwrap_or_default();
                found.header = self.response_header(found.header);
                out.send_unary(&found).await
            }
        }
    }

    /// Grants or renews a lease, and returns the response with this server's header.
    async fn call_on_lease(
        &self,
        context: RequestContext<'_>,
        command: Command,
    ) -> Result<LeaseResponse, Refusal> {
        let done: LeaseResponse = self.call(context, command).await?;
        Ok(LeaseResponse { header: self.response_header(done.header), ..done })
    }

    /// Answers a login. The password must be an access token, and the user name is ignored.
    pub(crate) fn authenticate(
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
        context: RequestContext<'_>,
        command: Command,
    ) -> Result<M, Refusal> {
        require_write_access(context)?;
        let call = self.space.call(&command, context.idempotency_key);
        decode(&self.write(command.encoded_len(), call).await?)
    }

    /// Waits for the result of a write of `bytes`, unless the quorum is lost or the time is up.
    pub(crate) async fn write<T>(
        &self,
        bytes: usize,
        write: BoxFuture<'_, T>,
    ) -> Result<T, Refusal> {
        let write = quorum::guard(&*self.space, quorum::write_interrupted, write);
        with_timeout_of(kv::write_timeout(bytes), write).await
    }

    pub(crate) async fn read(
        &self,
        held: &RefCell<MemoryPermit>,
        query: Query,
    ) -> Result<Found, Refusal> {
        self.read_within(held, query, usize::MAX).await
    }

    /// Like [`Service::read`], for an answer with at most `encoded_bytes` of keys and values.
    pub(crate) async fn read_within(
        &self,
        held: &RefCell<MemoryPermit>,
        query: Query,
        encoded_bytes: usize,
    ) -> Result<Found, Refusal> {
        let is_fresh = query.fresh;
        let mut read = self.space.query_within(query, encoded_bytes);
        if is_fresh {
            read = Box::pin(quorum::guard(&*self.space, quorum::no_leader, read));
        }
        let (found, permit) = with_timeout(read).await?;
        held.replace(permit);
        Ok(found)
    }

    pub(crate) fn response_header(
        &self,
        of_store: Option<ResponseHeader>,
    ) -> Option<ResponseHeader> {
        Some(ResponseHeader {
            cluster_id: self.cluster_id,
            member_id: self.member_id,
            raft_term: 1,
            ..of_store.unwrap_or_default()
        })
    }
}

pub(crate) fn require_write_access(context: RequestContext<'_>) -> Result<(), Refusal> {
    if context.access != Access::Write {
        return Err(Refusal::with_etcd_prefix(Code::PermissionDenied, "permission denied"));
    }
    Ok(())
}

fn is_serializable_read(step: &RequestOp) -> bool {
    step.request_range.as_ref().is_some_and(|range| range.serializable)
}

pub(crate) async fn with_timeout<T>(
    work: impl Future<Output = Result<T, Refusal>>,
) -> Result<T, Refusal> {
    with_timeout_of(REQUEST_TIMEOUT, work).await
}

async fn with_timeout_of<T>(
    time: Duration,
    work: impl Future<Output = Result<T, Refusal>>,
) -> Result<T, Refusal> {
    match hypernode_http::timeout(time, work).await {
        Some(result) => result,
        None => Err(Refusal::with_etcd_prefix(Code::Unavailable, "request timed out")),
    }
}

fn decode<M: WireMessage>(bytes: &[u8]) -> Result<M, Refusal> {
    M::decode(bytes).map_err(|error| Refusal::new(Code::Internal, error.to_string()))
}

/// A random positive id, large enough that two servers will not pick the same.
pub(crate) fn random_lease_id() -> i64 {
    let drawn = getrandom::u64().expect("Linux has random bytes");
    i64::try_from(drawn >> 1).expect("it has 63 bits").max(1)
}
