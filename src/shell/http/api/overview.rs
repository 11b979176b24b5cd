//! The routes that need no token and tell of members: health, and what the page shows to everybody.

use hypernode_core::monitor::health::Verdict;
use serde::Serialize;

use super::access::Access;
use super::answer::{Answered, failed, ok, status_code, unreadable};
use super::error::ApiError;
use super::query::{no_query, numbers};
use super::service::Service;
use crate::shell::host::tasks::TaskReport;
use crate::shell::http::document::{DaysDocument, OverviewDocument, health_of, without_places};

#[derive(Serialize)]
struct Overview {
    version: &'static str,
    access: Access,
    #[serde(flatten)]
    verdict: Verdict,
    #[serde(flatten)]
    known: OverviewDocument,
    /// Those that are down, or were.
    tasks: Vec<TaskReport>,
    /// Of the newest traffic.
    last_id: u64,
}

/// `/health` for a client without a token.
pub fn health(service: &Service, query: &str) -> Answered {
    no_query(query)?;
    let verdict = judge(service, Access::None);
    let status = status_code(verdict.health);
    ok("hypernode.health/1", verdict).map(|(_, json)| (status, json))
}

/// All that the page shows each second.
pub fn read(service: &Service, access: Access, query: &str) -> Answered {
    let after = numbers(query, &["after"])?.get("after").copied();
    let (engine, now, traffic) =
        (service.context.engine.borrow(), service.context.clock.now(), service.traffic.borrow());
    let network = engine.network();
    let read = |node| {
        engine.read(|db| OverviewDocument::new(db, (node, network), now, &traffic.after(after)))
    };
    let known =
        engine.node().ok().map(read).transpose().map_err(|error| hidden(unreadable(error)))?;
    let known = known.unwrap_or_else(|| OverviewDocument::bare(network, now));
    let (version, verdict) = (env!("CARGO_PKG_VERSION"), judge(service, access));
    let mut tasks = service.tasks.reports();
    tasks.retain(|it| it.sentence().is_some());
    for cause in
        tasks.iter_mut().filter_map(|it| it.down.as_mut()).filter(|_| access == Access::None)
    {
        // It may name a path.
        "`hypernode status` says why".clone_into(cause);
    }
    ok(
        "hypernode.overview/1",
        Overview { version, access, verdict, known, tasks, last_id: traffic.last_id() },
    )
}

/// The members' last 30 days.
pub fn days(service: &Service, query: &str) -> Answered {
    no_query(query)?;
    let (engine, now) = (service.context.engine.borrow(), service.context.clock.now());
    let node = engine.node().map_err(|failure| hidden(failed(failure)))?;
    let days = engine.read(|db| DaysDocument::read(db, (node, engine.network()), now));
    ok("hypernode.days/1", days.map_err(|error| hidden(unreadable(error)))?)
}

fn judge(service: &Service, access: Access) -> Verdict {
    let engine = service.context.engine.borrow();
    let verdict = health_of(&engine, &engine.status(service.context.clock.now()));
    if access == Access::None { without_places(verdict) } else { verdict }
}

/// The cause may name a path.
fn hidden(error: ApiError) -> ApiError {
    ApiError { message: "the node cannot read its database".to_owned(), ..error }
}
