//! Admits a request of etcd's API, and passes it to the code of its method.

use hypernode_kv::{Code, Refusal};
use smol::future::{FutureExt, pending};

use crate::messages::{AuthStatusResponse, HealthCheckResponse, ServingStatus};
use crate::method::{LeaseMethod, MaintenanceMethod, Method, QueueMethod};
use crate::queue::Queues;
use crate::service::{Access, Client, Service};
use crate::wire::{RequestReader, ResponseWriter};
use crate::{quorum, revocation, watch};

impl Service {
    /// Answers a request of etcd's API, until it is done or its client has gone.
    pub(crate) async fn answer(
        &self,
        path: &str,
        client: Client<'_>,
        watches_max: usize,
        requests: RequestReader,
        out: &ResponseWriter,
    ) -> Result<(), Refusal> {
        let method = Method::from_path(path)?;
        // Boxed, since the futures of all methods together are too large to be moved about.
        let work = Box::pin(self.run_method(method, client, watches_max, requests, out));
        let interrupted = match method {
            Method::Watch
            | Method::Lease(LeaseMethod::KeepAlive)
            | Method::Queue(QueueMethod::Observe) => revocation::invalid_token,
            // After "invalid auth token", a client would repeat a write that may still happen.
            _ => quorum::write_interrupted,
        };
        let work = revocation::guard(self, client, interrupted, work);
        match method {
            // A client that goes while it waits for a lock must still be taken out of the queue.
            Method::Queue(QueueMethod::Lock | QueueMethod::Campaign) => work.await,
            _ => work.or(async { Err(out.wait_for_cancellation().await) }).await,
        }
    }

    async fn run_method(
        &self,
        method: Method,
        client: Client<'_>,
        watches_max: usize,
        mut requests: RequestReader,
        out: &ResponseWriter,
    ) -> Result<(), Refusal> {
        let context = self.request_context(client, &out.permit);
        let serving = HealthCheckResponse { status: ServingStatus::Serving.into() };
        if client.requires_leader {
            quorum::require(&*self.space).await?;
        }
        match (method, context.access, client.token) {
            (Method::Authenticate, ..) => {
                out.send_unary(&self.authenticate(client, requests.read_unary().await?)?).await
            }
            (Method::AuthStatus, ..) => {
                let enabled = self.access_level(Client { token: None, ..client }) == Access::None;
                out.send_unary(&AuthStatusResponse { header: self.response_header(None), enabled })
                    .await
            }
            (Method::HealthCheck, ..) => out.send_unary(&serving).await,
            (Method::HealthWatch, ..) => {
                out.send_streamed(&serving).await?;
                pending().await
            }
            // As in etcd, clients may ask for the members before they log in.
            (Method::Maintenance(method @ MaintenanceMethod::Members), ..)
            | (Method::Maintenance(method), Access::Read | Access::Write, _) => {
                self.handle_maintenance(method, context, client.dialled_url(), requests, out).await
            }
            (_, Access::None, None) => {
                Err(Refusal::with_etcd_prefix(Code::InvalidArgument, "user name is empty"))
            }
            (_, Access::None, Some(_)) => Err(revocation::invalid_token()),
            (Method::Kv(method), ..) => self.handle_kv(method, context, requests, out).await,
            (Method::Watch, ..) => {
                self.stream(client, watch::run(self, watches_max, requests, out)).await
            }
            (Method::Lease(method @ LeaseMethod::KeepAlive), ..) => {
                self.stream(client, self.handle_lease(method, context, requests, out)).await
            }
            (Method::Lease(method), ..) => self.handle_lease(method, context, requests, out).await,
            (Method::Queue(method @ QueueMethod::Observe), ..) => {
                self.stream(client, Queues { service: self, context, out }.answer(method, requests))
                    .await
            }
            (Method::Queue(method), ..) => {
                Queues { service: self, context, out }.answer(method, requests).await
            }
        }
    }

    /// Runs a stream. A loss of the quorum ends it only if its client requires a leader.
    async fn stream(
        &self,
        client: Client<'_>,
        work: impl Future<Output = Result<(), Refusal>>,
    ) -> Result<(), Refusal> {
        if client.requires_leader {
            quorum::guard(&*self.space, quorum::no_leader, work).await
        } else {
            work.await
        }
    }
}
