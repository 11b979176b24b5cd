//! What a server says about itself: its status, alarms, hashes and health.
//!
//! `/livez` passes if the store answers. `/readyz` also needs a quorum, and `/health` needs both a
//! quorum and a key space that is not full. They take etcd's options `verbose`, `exclude` and
//! `serializable`. The store has no alarm for corruption, so the check `data_corruption` does not
//! show that its data is intact.

use std::time::Duration;

use blake2::{Blake2s256, Digest};
use hyper::{Response, StatusCode, Uri};
use hypernode_http::timeout;
use hypernode_kv::messages::{
    Empty, HeaderResponse, Member, MemberListResponse, Query, RangeRequest, ResponseHeader,
    WatchCreateRequest,
};
use hypernode_kv::{Code, Refusal};
use prost::Message;
use serde_json::json;

use crate::messages::{
    AlarmAction, AlarmMember, AlarmRequest, AlarmResponse, AlarmType, HashRequest, HashResponse,
    ServerStatus,
};
use crate::method::MaintenanceMethod;
use crate::quorum;
use crate::service::{Access, RequestContext, Service, require_write_access};
use crate::wire::{RequestReader, ResponseBody, ResponseWriter};

/// The etcd version that we imitate. Clients choose their paths and features by it: Kubernetes
/// relies on progress requests from 3.5.13 on.
const ETCD_VERSION: &str = "3.5.21";
const ETCD_CLUSTER_VERSION: &str = "3.5.0";
/// How many keys a hash reads at once, at most. Other requests run between two reads.
const HASHED_KEYS_PER_READ_MAX: i64 = 1_024;
/// How long a health check waits for the state, which does not answer while it catches up.
const HEALTH_READ_TIMEOUT: Duration = Duration::from_secs(5);
/// The checks of `/livez` and of `/readyz`, by etcd's names.
const LIVENESS_CHECKS: &[&str] = &["serializable_read"];
const READINESS_CHECKS: &[&str] = &["data_corruption", "serializable_read", QUORUM_CHECK];
/// The only check that needs a quorum. The others pass if the key space answers.
const QUORUM_CHECK: &str = "linearizable_read";

impl Service {
    /// Answers a maintenance request. `own_url` is the URL that the client has dialled.
    pub(crate) async fn handle_maintenance(
        &self,
        method: MaintenanceMethod,
        context: RequestContext<'_>,
        own_url: Option<String>,
        mut requests: RequestReader,
        out: &ResponseWriter,
    ) -> Result<(), Refusal> {
        let revision = self.read(context.permit, Query::default()).await?.revision;
        let header = self.response_header(ResponseHeader::at(revision));
        match method {
            // A server does not know the other members' ports, so it is a cluster of one.
            MaintenanceMethod::Members => {
                requests.read_unary::<Empty>().await?;
                let id = self.member_id;
                let name = self.name.clone();
                let client_urls = own_url.into_iter().collect();
                let members = vec![Member { id, name, client_urls, peer_urls: Vec::new() }];
                let is_logged_in = context.access > Access::None;
                let header = self.response_header(if is_logged_in { header } else { None });
                out.send_unary(&MemberListResponse { header, members }).await
            }
            MaintenanceMethod::Status => {
                requests.read_unary::<Empty>().await?;
                out.send_unary(&ServerStatus { header, ..self.status(revision).await? }).await
            }
            MaintenanceMethod::Alarm => {
                let alarms = self.alarms(requests.read_unary().await?).await?;
                out.send_unary(&AlarmResponse { header, alarms }).await
            }
            MaintenanceMethod::Hash => {
                let asked = requests.read_unary::<HashRequest>().await?.revision;
                let hash_revision = if asked > 0 { asked } else { revision };
                let hash = self.hash(context, hash_revision).await?;
                let compact_revision = self.compacted_revision(context).await?.unwrap_or(-1);
                out.send_unary(&HashResponse { header, hash, compact_revision, hash_revision })
                    .await
            }
            MaintenanceMethod::Defragment => {
                requests.read_unary::<Empty>().await?;
                require_write_access(context)?;
                self.space.defragment().await?;
                out.send_unary(&HeaderResponse { header }).await
            }
        }
    }

    /// A server with a quorum calls itself the leader, since it takes writes like any other.
    async fn status(&self, revision: i64) -> Result<ServerStatus, Refusal> {
        let usage = self.space.usage().await?;
        let quorum = quorum::check(&*self.space).await;
        let mut errors = Vec::new();
        if let Err(cause) = &quorum {
            errors.extend([quorum::no_leader().message, cause.message.clone()]);
        }
        if usage.is_full {
            errors.push(format!("memberID:{} alarm:NOSPACE", self.member_id));
        }
        Ok(ServerStatus {
            header: None,
            version: ETCD_VERSION.to_owned(),
            db_size: usage.file_bytes,
            leader: if quorum.is_ok() { self.member_id } else { 0 },
            raft_index: revision.unsigned_abs(),
            raft_term: 1,
            raft_applied_index: revision.unsigned_abs(),
            errors,
            db_size_in_use: usage.bytes_in_use,
            db_size_quota: usage.bytes_max,
        })
    }

    /// The only alarm is that of a full space. It is not stored, but follows from the size.
    async fn alarms(&self, request: AlarmRequest) -> Result<Vec<AlarmMember>, Refusal> {
        let is_full = self.space.usage().await?.is_full;
        let no_space = AlarmMember { member_id: self.member_id, alarm: AlarmType::NoSpace.into() };
        let is_raised =
            is_full && [AlarmType::None.into(), no_space.alarm].contains(&request.alarm);
        match request.action.try_into().unwrap_or_default() {
            AlarmAction::Get if is_raised => Ok(vec![no_space]),
            AlarmAction::Activate => {
                Err(Refusal::new(Code::Unimplemented, "hypernode takes no alarms from clients"))
            }
            AlarmAction::Deactivate if is_raised => Err(Refusal::new(
                Code::FailedPrecondition,
                "the key space is still full: delete keys and compact, and the alarm ends by itself",
            )),
            AlarmAction::Get | AlarmAction::Deactivate => Ok(Vec::new()),
        }
    }

    /// Hashes all keys as they were at a revision. Unlike etcd, it leaves out their older versions.
    async fn hash(&self, context: RequestContext<'_>, revision: i64) -> Result<u32, Refusal> {
        let mut hasher = Blake2s256::new();
        let mut page = RangeRequest {
            key: vec![0],
            range_end: vec![0],
            revision,
            limit: HASHED_KEYS_PER_READ_MAX,
            serializable: true,
            ..Default::default()
        };
        loop {
            let found = match self.range(context, page.clone()).await {
                Err(refusal) if refusal.is_answer_too_large() && page.limit > 1 => {
                    page.limit /= 2;
                    continue;
                }
                found => found?,
            };
            for key_value in &found.kvs {
                hasher.update(key_value.encode_length_delimited_to_vec());
            }
            if !found.more {
                break;
            }
            let Some(last) = found.kvs.last() else { break };
            page.key = [&last.key[..], &[0]].concat();
            // The next read may have to wait for this very permit.
            drop(context.permit.take());
        }
        Ok(u32::from_be_bytes(*hasher.finalize().first_chunk().expect("it has 32 bytes")))
    }

    /// The revision of the last compaction, if any. The store tells it only to a watch that starts
    /// at an earlier revision, so this asks for such a watch.
    async fn compacted_revision(
        &self,
        context: RequestContext<'_>,
    ) -> Result<Option<i64>, Refusal> {
        let watch = WatchCreateRequest { key: vec![0], start_revision: 1, ..Default::default() };
        drop(context.permit.take());
        let found = self.read(context.permit, Query { watches: vec![watch], ..Query::default() });
        let compacted = found.await?.news.first().map(|news| news.compact_revision);
        Ok(compacted.filter(|revision| *revision > 0))
    }

    /// Answers `/version` and the health checks, which need no token, as in etcd.
    pub(crate) async fn answer_get(&self, uri: &Uri) -> Option<Response<ResponseBody>> {
        let path: Vec<_> = uri.path().split('/').skip(1).collect();
        let (media_type, (is_healthy, body)) = match path[..] {
            ["version"] => {
                let body = format!(
                    r#"{{"etcdserver":"{ETCD_VERSION}","etcdcluster":"{ETCD_CLUSTER_VERSION}"}}"#
                );
                ("application/json", (true, body + "\n"))
            }
            ["health"] => {
                let needs_quorum = !has_option(uri, "serializable", "true");
                let needs_space = !has_option(uri, "exclude", "NOSPACE");
                let reason = self.ill_health(needs_quorum, needs_space).await;
                let is_healthy = reason.is_none();
                let reason = reason.unwrap_or_default();
                let body = json!({ "health": is_healthy.to_string(), "reason": reason });
                ("application/json", (is_healthy, body.to_string()))
            }
            [group @ ("livez" | "readyz"), ref rest @ ..] => {
                let all = if group == "livez" { LIVENESS_CHECKS } else { READINESS_CHECKS };
                let checks = match rest {
                    [] => all
                        .iter()
                        .copied()
                        .filter(|check| !has_option(uri, "exclude", check))
                        .collect(),
                    [check] if all.contains(check) => vec![*check],
                    _ => return None,
                };
                let is_verbose = query_options(uri).any(|(name, _)| name == "verbose");
                ("text/plain; charset=utf-8", self.run_checks(&checks, is_verbose).await)
            }
            _ => return None,
        };
        let status = if is_healthy { StatusCode::OK } else { StatusCode::SERVICE_UNAVAILABLE };
        Some(ResponseBody::full_response(status, media_type, body.into_bytes()))
    }

    /// Returns whether all these checks pass, and the report in etcd's form.
    async fn run_checks(&self, checks: &[&str], is_verbose: bool) -> (bool, String) {
        let local_fault = self.ill_health(false, false).await;
        let mut is_healthy = true;
        let mut report = String::new();
        for &check in checks {
            let fault = match &local_fault {
                None if check == QUORUM_CHECK => self.ill_health(true, false).await,
                fault => fault.clone(),
            };
            is_healthy &= fault.is_none();
            report += &match fault {
                Some(reason) => format!("[-]{check} failed: {reason}\n"),
                None => format!("[+]{check} ok\n"),
            };
        }
        if is_healthy && !is_verbose {
            report.clear();
        }
        report += if is_healthy { "ok\n" } else { "\n" };
        (is_healthy, report)
    }

    /// Why the server is not healthy, in etcd's words.
    async fn ill_health(&self, needs_quorum: bool, needs_space: bool) -> Option<String> {
        match timeout(HEALTH_READ_TIMEOUT, self.space.usage()).await {
            None => return Some("RANGE ERROR:the key space does not answer".to_owned()),
            Some(Err(refusal)) => return Some(format!("RANGE ERROR:{}", refusal.message)),
            Some(Ok(usage)) if usage.is_full && needs_space => {
                return Some("ALARM NOSPACE".to_owned());
            }
            Some(Ok(_)) => {}
        }
        if needs_quorum && quorum::check(&*self.space).await.is_err() {
            return Some("RAFT NO LEADER".to_owned());
        }
        None
    }
}

fn query_options(uri: &Uri) -> form_urlencoded::Parse<'_> {
    form_urlencoded::parse(uri.query().unwrap_or_default().as_bytes())
}

fn has_option(uri: &Uri, name: &str, value: &str) -> bool {
    query_options(uri).any(|(given_name, given_value)| given_name == name && given_value == value)
}
