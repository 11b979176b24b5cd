//! The table of the masternode's routes. Routing, access checks, the checks of queries and the
//! paths in `docs/reference/openapi.json` all follow from it, and from the applications' tables.
//!
//! To add a route, write its handler, add a row, and name it in `docs/reference/api.md` and
//! `docs/reference/access.md`. Then run `BLESS=1 cargo test --lib openapi`, and fill in the new operation's
//! examples and `$ref`s. Its types get their schemas from `tests/rust/it/shapes/schemas.toml`.

use std::pin::Pin;
use std::sync::LazyLock;

use hyper::Method;
use hyper::body::Incoming;
use hyper::http::request::Parts;
use hypernode_core::types::network::Parameter;

use super::access::Access::{self, Owner, Read, Write, WriteData};
use super::answer::{ApiResult, RawResult};
use super::request::ApiRequest;
use super::{
    ApiError, HttpExchange, MountedApp, chain, cold_key, figures, invitations, maintainer,
    masternode, members, metrics, node_change, notices, overview, payouts, public_list, records,
    registration_change, registrations, restart, session, settings, stamps, stream, tokens, trust,
    updates,
};
use crate::http::page;
use Handler::{Async, HealthStream, LongBody, PageFile, Raw, Stream, Sync, WriteRecords};

pub const JSON: &str = "application/json";

static ROUTES: LazyLock<Vec<Route>> = LazyLock::new(|| {
    vec![
        post("/v1/records", WriteData, WriteRecords)
            .summary("Write a record, or a list of them")
            .numeric_options(&["expires"])
            .text_options(&["wait"]),
        get("/v1/records", Read, Sync(records::list))
            .summary("The records of all members, in the order of the chain")
            .numeric_options(&["from", "before", "last", "limit", "skip", "programs", "waiting"])
            .text_options(&["topic", "prefix", "sender"]),
        get("/v1/records/{number}", Read, Sync(records::serve_own_record))
            .summary("A record of this node"),
        get("/v1/stream", Read, Stream)
            .summary("Sealed records as server-sent events")
            .numeric_options(&["from", "progress", "chain"])
            .text_options(&["topic", "prefix", "sender", "after"])
            .media_type(stream::MEDIA_TYPE),
        get("/v1/proofs/{id}", Read, Sync(chain::serve_inclusion_proof))
            .summary("The proof that a sealed block holds a record")
            .numeric_options(&["height", "first"]),
        post("/v1/stamps", WriteData, Async(|request| Box::pin(stamps::stamp(request))))
            .summary("Stamp a file by its digest, and get the proof"),
        post("/v1/verify", Read, LongBody(|request| Box::pin(stamps::verify(request))))
            .summary("Check a proof against a file's digest"),
        get("/v1/network-file", Read, Sync(stamps::serve_network_file))
            .summary("The network file with which anybody checks a proof"),
        get("/health", Access::None, Sync(overview::serve_health))
            .summary("Whether the node is well"),
        get("/v1/health/stream", Read, HealthStream)
            .summary("The node's health as server-sent events, so that nobody needs to poll")
            .numeric_options(&["every", "sends"])
            .media_type(stream::MEDIA_TYPE),
        get("/metrics", Access::None, Sync(metrics::render))
            .summary("Metrics for Prometheus")
            .media_type(metrics::MEDIA_TYPE),
        get("/v1/status", Read, Sync(overview::serve_status))
            .summary("All that `hypernode status` shows"),
        get("/v1/masternode", Read, Sync(masternode::show))
            .summary("This node's registration on the PoW ledger, its turn and its shares"),
        post("/v1/masternode", Write, Async(|request| Box::pin(masternode::change(request))))
            .summary("Give the owner, the reward address or the IP of the registration"),
        get("/v1/masternode/change", Read, Sync(registration_change::preview))
            .summary("What a change of the registration would cost, and its transactions")
            .numeric_options(&["weight"])
            .text_options(&["kind", "reward", "old_node"]),
        post(
            "/v1/masternode/change",
            Write,
            Async(|request| Box::pin(registration_change::choose(request))),
        )
        .summary("Begin a change of the registration, or end its guidance"),
        get("/v1/payouts", Read, Sync(payouts::show))
            .summary("What this node's reward addresses have received, as the maintainers report")
            .numeric_options(&["since", "until", "csv"])
            .text_options(&["layout", "ticker"]),
        get("/v1/payouts/announcements", Read, Sync(payouts::show_announcements))
            .summary("The plan and the reports of payouts that this node believes"),
        get("/v1/notices", Read, Async(|request| Box::pin(notices::show(request))))
            .summary("The notices and polls of a coin's maintainers, with their results")
            .text_options(&["next_readers"]),
        post("/v1/notices", Write, Async(|request| Box::pin(notices::change(request))))
            .summary("Answer a poll; on a reader also post, confirm, withdraw or decline a notice"),
        get("/v1/maintainer", Read, Sync(maintainer::show))
            .summary("On a coin's reader: all that `hypernode maintainer` shows"),
        get("/v1/ledger/registrations", Read, Sync(registrations::show))
            .summary("When each node was registered, and which blocks count for some sealed rounds")
            .numeric_options(&["from", "to"]),
        get("/v1/ledger", Read, Sync(masternode::serve_ledger))
            .summary("What this node has read in its PoW ledger")
            .numeric_options(&["round", "height"])
            .text_options(&["owner"]),
        get("/v1/history", Read, Sync(overview::serve_status_history))
            .summary("A row for each hour in which the node ran, the oldest first")
            .numeric_options(&["hours"]),
        get("/v1/peers", Read, Sync(overview::serve_peers))
            .summary("Connections, and those that ended lately"),
        get("/v1/halt", Read, Sync(overview::serve_halt_reason))
            .summary("Why the node has halted, if it has"),
        get("/v1/tokens", Owner, Sync(tokens::list)).summary("The tokens, without their secrets"),
        post("/v1/tokens", Owner, Sync(tokens::create_or_revoke)).summary("Make or revoke a token"),
        get("/login", Access::None, Sync(session::serve_state))
            .summary("Whether the node has a password, or can be claimed"),
        post("/login", Access::None, Async(|request| Box::pin(session::log_in(request))))
            .summary("Exchange the password for a token"),
        post("/claim", Access::None, Async(|request| Box::pin(session::claim(request))))
            .summary("Set the password while a claim is open, from the home network"),
        post("/v1/logout", Read, Sync(session::log_out))
            .summary("Revoke the token of this request, unless it is that of a link"),
        post("/v1/password", Write, Async(|request| Box::pin(session::change_password(request))))
            .summary("Change the password"),
        get("/v1/settings", Read, Sync(settings::show)).summary("What the page may change"),
        post("/v1/settings", Write, Async(|request| Box::pin(settings::change(request))))
            .summary("Change the contact"),
        post("/v1/qr", Read, Async(|request| Box::pin(settings::encode_qr_code(request))))
            .summary("The QR code of a text"),
        get("/v1/update", Read, Sync(updates::show)).summary("What the updater has found"),
        post("/v1/update", Write, Sync(updates::allow))
            .summary("Allow the waiting version, or take that back"),
        post("/v1/update/automatic", Write, Sync(updates::switch))
            .summary("Switch automatic updates on or off"),
        get("/v1/members", Read, Sync(members::list))
            .summary("Members, parameters, requests to join, and open decisions")
            .numeric_options(&["followed", "figures", "offset", "limit"])
            .text_options(&["search", "sort"]),
        post("/v1/votes", Write, Async(|request| Box::pin(members::vote(request))))
            .summary("Vote for a decision, or take the vote back"),
        get("/v1/figures", Read, Sync(figures::serve_member_statistics))
            .summary("What members have done in some rounds")
            .numeric_options(&["from", "to", "since", "until", "left"]),
        get("/v1/line", Read, Sync(members::serve_line)).summary("Whether our internet works"),
        get("/v1/outages", Read, Sync(members::outages))
            .summary("When members were out, and why")
            .numeric_options(&["since"])
            .text_options(&["member"]),
        get("/v1/addresses/{address}", Read, Sync(chain::serve_account))
            .summary("A member's registration, blocks and messages")
            .numeric_options(&["from"]),
        get("/v1/watch", Read, Sync(members::serve_absent_members))
            .summary("Who is away, and who tells this node's owner"),
        post("/v1/watch", Write, Async(|request| Box::pin(members::poll_outage_alerts(request))))
            .summary("The same for a program that writes to owners, with what it is to write")
            .numeric_options(&["memory_lost"]),
        get("/v1/invitations/{key}", Write, Sync(invitations::sign_for_key))
            .summary("Sign an invitation, without remembering it"),
        get("/v1/invitations", Read, Sync(invitations::list))
            .summary("This node's open invitations, and the state of its port"),
        post(
            "/v1/invitations",
            Write,
            Async(|request| Box::pin(invitations::change_invitations(request))),
        )
        .summary("Make or revoke invitations, or decline a request"),
        get("/v1/join-line", Read, Sync(invitations::serve_join_line))
            .summary("The line with which anybody joins this public network")
            .text_options(&["address"]),
        post("/v1/cold-key", Write, Async(|request| Box::pin(cold_key::create(request))))
            .summary("Make the member's first cold key; needs the password too"),
        get("/v1/blocks", Read, Sync(chain::serve_blocks))
            .summary("Blocks with their messages")
            .numeric_options(&["start", "count"]),
        get("/v1/blocks/{height}", Read, Sync(chain::serve_block))
            .summary("A block with its messages"),
        get("/v1/blocks/recent", Read, Sync(chain::serve_recent_blocks))
            .summary("The blocks that came in last, also replaced ones")
            .numeric_options(&["count"]),
        get("/v1/headers", Read, Sync(chain::serve_headers))
            .summary("Blocks without their messages")
            .numeric_options(&["start", "count"]),
        get("/v1/round", Read, Sync(chain::serve_round))
            .summary("Who has the slots of a round, and what became of them")
            .numeric_options(&["round"]),
        get("/v1/seals/{index}", Read, Sync(chain::serve_seal))
            .summary("A seal, who signed it, and who votes next"),
        get("/v1/mempool", Read, Sync(chain::serve_mempool))
            .summary("Messages that wait for a block")
            .numeric_options(&["limit"]),
        get("/v1/txs/{id}", Read, Sync(chain::serve_message))
            .summary("A message, and the block that has it")
            .numeric_options(&["from"]),
        post("/v1/txs", Write, Async(|request| Box::pin(chain::submit_message(request))))
            .summary("Submit a message that another program has signed"),
        get("/v1/checkpoint", Read, Sync(chain::serve_next_checkpoint))
            .summary("An entry for the network file, when seals have stopped")
            .numeric_options(&["round", "seen_since"])
            .numeric_options(&Parameter::ALL.map(Parameter::name)),
        post(
            "/v1/recovery",
            Write,
            LongBody(|request| Box::pin(members::build_recovery_checkpoint(request))),
        )
        .summary("The checkpoint with which the network goes on without some members"),
        get("/v1/node", Write, Sync(node_change::show)).summary("How far a change of this node is"),
        post("/v1/node", Write, LongBody(|request| Box::pin(node_change::begin(request))))
            .summary("Start over, go on without some members, sign again, or restart this node"),
        post(
            "/v1/node/preview",
            Write,
            LongBody(|request| Box::pin(node_change::preview(request))),
        )
        .summary("The network that starting over with a text would join"),
        post("/v1/restart", Write, LongBody(|request| Box::pin(restart::draft_or_submit(request))))
            .summary("Draft a restart, or spread one that the restart keys have signed"),
        post("/v1/restart/check", Write, LongBody(|request| Box::pin(restart::check(request))))
            .summary("Whether a restart should be signed, and who would gain and lose a vote"),
        get("/v1/trust", Write, Sync(trust::show))
            .summary("The trust list that is in force, and a draft of the next"),
        post("/v1/trust", Write, LongBody(|request| Box::pin(trust::submit(request))))
            .numeric_options(&["may_halt", "reunite", "force", "alone", "without_rival"])
            .summary("Spread a trust list that the restart keys have signed"),
        post(
            "/v1/trust/check",
            Write,
            LongBody(|request| Box::pin(async { trust::check(request) })),
        )
        .numeric_options(&["may_halt", "reunite", "force", "alone", "without_rival"])
        .summary("Whether a trust list should be signed"),
        get("/", Access::None, PageFile).summary("The page"),
        get(page::PUBLIC_LIST_PATH, Access::None, PageFile)
            .summary("The public list of masternodes"),
        get("/page/{file}", Access::None, PageFile).summary("A file of the page"),
        get("/overview", Access::None, Sync(overview::serve_overview))
            .summary("Health, members and the round, as the page shows them")
            .numeric_options(&["after"]),
        get("/overview/days", Access::None, Sync(overview::serve_daily_uptime))
            .summary("The members' last 30 days"),
        get(
            "/overview/notices",
            Access::None,
            Async(|request| Box::pin(public_list::serve_notices(request))),
        )
        .summary("The notices and the results of polls, if `public_list` is on"),
        get("/overview/masternodes", Access::None, Sync(public_list::serve))
            .summary("The masternodes as of the newest seal, if `public_list` is on")
            .numeric_options(&["offset", "limit"])
            .text_options(&["search", "node", "reward"]),
    ]
});

/// One operation of the API.
pub struct Route {
    /// GET or POST. A route for GET also answers HEAD.
    pub method: Method,
    /// The path, whose last segment may be a parameter in braces. For a raw handler and a file, the
    /// parameter may span several segments.
    pub path: &'static str,
    /// The access that a client needs at least.
    pub required_access: Access,
    /// One line for the OpenAPI file.
    pub summary: &'static str,
    pub handler: Handler,
    /// The names of the query's options that are whole numbers.
    pub numeric_query_options: Vec<&'static str>,
    /// The names of the query's options that are texts.
    pub text_query_options: Vec<&'static str>,
    pub media_type: &'static str,
}

/// How a route is answered. Most are `Sync` or `Async`; `exchange.rs` implements the others.
#[derive(Clone, Copy)]
pub enum Handler {
    Sync(fn(&ApiRequest<'_>) -> ApiResult),
    Async(AsyncHandler),
    /// Like `Async`, for a POST whose body may be as long as one with records. If it needs
    /// `Access::Write`, it may also take a minute.
    LongBody(AsyncHandler),
    WriteRecords,
    Stream,
    HealthStream,
    /// A file of the page. The query is ignored, since chat programs add options to links.
    PageFile,
    /// Gets the request as it came, once access is checked. It reads the query and the body itself.
    Raw(for<'a> fn(&'a HttpExchange<'a>, &'a Parts, Incoming) -> BoxFuture<'a, RawResult>),
}

type AsyncHandler = for<'a> fn(&'a ApiRequest<'a>) -> BoxFuture<'a, ApiResult>;
/// A future that a table or a trait object can return.
pub type BoxFuture<'a, T> = Pin<Box<dyn Future<Output = T> + 'a>>;

impl Route {
    pub fn summary(self, summary: &'static str) -> Route {
        Route { summary, ..self }
    }

    pub fn numeric_options(self, names: &[&'static str]) -> Route {
        Route { numeric_query_options: [&self.numeric_query_options[..], names].concat(), ..self }
    }

    pub fn text_options(self, names: &[&'static str]) -> Route {
        Route { text_query_options: [&self.text_query_options[..], names].concat(), ..self }
    }

    pub fn media_type(self, media_type: &'static str) -> Route {
        Route { media_type, ..self }
    }

    fn matches(&self, path: &str) -> bool {
        match self.path.split_once('{') {
            Some((prefix, _)) if matches!(self.handler, PageFile | Raw(_)) => {
                path.starts_with(prefix)
            }
            Some((prefix, _)) => path.strip_prefix(prefix).is_some_and(|rest| !rest.contains('/')),
            None => self.path == path,
        }
    }
}

/// Returns the access that a request needs, and its route or else the error 404 or 405. A literal
/// path wins over one with a parameter.
pub(crate) fn find<'a>(
    apps: &'a [MountedApp],
    method: &Method,
    path: &str,
) -> (Access, Result<&'a Route, ApiError>) {
    let method = if method == Method::HEAD { &Method::GET } else { method };
    if let Some(route) = find_route(apps, method, path) {
        return (route.required_access, Ok(route));
    }

    let for_get = find_route(apps, &Method::GET, path);
    let for_post = find_route(apps, &Method::POST, path);
    let error = match (for_get, for_post) {
        (Some(_), Some(_)) => ApiError::method_not_allowed("GET, POST"),
        (Some(_), None) => ApiError::method_not_allowed("GET"),
        (None, Some(_)) => ApiError::method_not_allowed("POST"),
        (None, None) => ApiError::not_found("there is nothing of this name"),
    };
    (access_for_unknown_route(apps, method, path), Err(error))
}

fn find_route<'a>(apps: &'a [MountedApp], method: &Method, path: &str) -> Option<&'a Route> {
    let matching = all(apps).filter(|route| route.method == method && route.matches(path));
    matching.min_by_key(|route| route.path.ends_with('}'))
}

/// The access that a client needs to learn that a request has no route. With less, it gets the same
/// 401 or 403 as for the routes whose paths begin with the same two segments.
fn access_for_unknown_route(apps: &[MountedApp], method: &Method, path: &str) -> Access {
    if !path.starts_with("/v1") {
        return Access::None;
    }
    let nearby =
        all(apps).filter(|route| route.path.split('/').take(3).eq(path.split('/').take(3)));
    match nearby.map(|route| route.required_access).max() {
        Some(Owner) => Owner,
        _ if method == Method::GET && !path.starts_with("/v1/invitations/") => Read,
        Some(WriteData) => WriteData,
        _ => Write,
    }
}

/// The masternode's routes, followed by those of the applications.
pub fn all(apps: &[MountedApp]) -> impl Iterator<Item = &Route> {
    ROUTES.iter().chain(apps.iter().flat_map(|app| app.routes.iter()))
}

pub fn get(path: &'static str, required_access: Access, handler: Handler) -> Route {
    Route {
        method: Method::GET,
        path,
        required_access,
        handler,
        summary: "",
        numeric_query_options: Vec::new(),
        text_query_options: Vec::new(),
        media_type: JSON,
    }
}

pub fn post(path: &'static str, access: Access, handler: Handler) -> Route {
    Route { method: Method::POST, ..get(path, access, handler) }
}
