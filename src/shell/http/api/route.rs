//! What each path of the API answers.

use std::ops::Range;

use hypernode_core::contract::event::{Answer, Request};
use hypernode_core::contract::pruned::Floor;
use hypernode_core::contract::tables;
use hypernode_core::membership::admission::Admission;
use hypernode_core::node::{Node, SwitchStatus};
use hypernode_core::types::address::Address;
use hypernode_core::types::clock::{Height, Round};
use hypernode_core::types::hash::{Hash, TxId};
use hypernode_core::types::hex;
use hypernode_core::types::network::Parameter;
use hypernode_core::types::tx::Tx;
use serde::Serialize;

use super::super::document::{
    AccountDocument, AwayDocument, BlockDocument, BlocksDocument, Document, FoundDocument,
    HaltDocument, HeaderDocument, HeadersDocument, JudgedRound, ListingDocument, MempoolDocument,
    PeersDocument, ProofDocument, RecentDocument, SealDocument, SpacesDocument, StatusDocument,
    TxIdDocument, WatchDocument, WithReach, called, health_of,
};
use super::answer::{Answered, ask, failed, no_storage, ok, status_code, unreadable};
use super::query::{count, no_query, number, numbers};
use super::{ApiContext, ApiError, figures, invitations, members, outages, past, records, watch};
use crate::shell::engine::trace::TraceStep;
use crate::shell::host::tasks::TaskReport;

/// Headers in one answer, 300 KiB of them.
const HEADERS_MAX: u64 = 512;
const HEADERS_DEFAULT: u64 = 20;
/// Blocks with their messages in one answer.
const BLOCKS_MAX: u64 = 64;
/// Messages of the mempool in one answer.
const MESSAGES_MAX: u64 = 10_000;
const MESSAGES_DEFAULT: u64 = 1_000;
/// The blocks that came in last, all that are remembered.
const RECENT_MAX: u64 = 256;

/// Paths behind which the name of something follows.
const LISTS: [&str; 7] = [
    "/v1/blocks",
    "/v1/seals",
    "/v1/addresses",
    "/v1/txs",
    "/v1/invitations",
    "/v1/records",
    "/v1/proofs",
];

/// The methods of a path, if there is such a path.
pub fn method(path: &str) -> Option<&'static str> {
    match path {
        "/v1/txs" | "/v1/votes" | "/v1/invitations" | "/v1/recovery" => Some("POST"),
        "/v1/kv/put" | "/v1/kv/delete" | "/v1/kv/txn" | "/v1/kv/calls" | "/v1/kv/query" => {
            Some("POST")
        }
        "/v1/kv" | "/v1/kv/changes" | "/v1/kv/epoch" | "/v1/fresh" => Some("GET"),
        "/v1/kv/records" | "/v1/spaces" | "/v1/snapshots" => Some("GET, POST"),
        "/v1/records" | "/v1/watch" | "/v1/tokens" => Some("GET, POST"),
        "/metrics" | "/overview" | "/overview/days" | "/v1/history" | "/v1/stream" => Some("GET"),
        "/v1/outages" => Some("GET"),
        "/health" | "/v1/status" | "/v1/peers" | "/v1/mempool" | "/v1/headers" | "/v1/halt"
        | "/v1/checkpoint" | "/v1/blocks" | "/v1/round" | "/v1/members" | "/v1/figures" => {
            Some("GET")
        }
        _ => {
            let (list, _) = path.rsplit_once('/')?;
            LISTS.contains(&list).then_some("GET")
        }
    }
}

/// Answers a GET.
pub fn read(context: &ApiContext, path: &str, query: &str) -> Answered {
    match path {
        "/health" => no_query(query).and_then(|()| health(context)),
        "/v1/peers" => no_query(query).and_then(|()| peers(context)),
        "/v1/members" => no_query(query).and_then(|()| members::list(context)),
        "/v1/watch" => no_query(query).and_then(|()| watch::read(context)),
        "/v1/halt" => no_query(query).and_then(|()| halt(context)),
        "/v1/mempool" => mempool(context, query),
        "/v1/headers" => headers(context, query),
        "/v1/checkpoint" => checkpoint(context, query),
        "/v1/blocks/recent" => recent(context, query),
        "/v1/blocks" => blocks(context, query),
        "/v1/round" => round(context, query),
        "/v1/records" => records::list(context, query),
        "/v1/figures" => figures::read(context, query),
        "/v1/outages" => outages::read(context, query),
        _ => match path.rsplit_once('/') {
            Some(("/v1/blocks", height)) => no_query(query).and_then(|()| block(context, height)),
            Some(("/v1/seals", index)) => no_query(query).and_then(|()| seal(context, index)),
            Some(("/v1/addresses", address)) => account(context, address, query),
            Some(("/v1/txs", id)) => message(context, id, query),
            Some(("/v1/invitations", key)) => {
                no_query(query).and_then(|()| invitations::read(context, key))
            }
            Some(("/v1/records", number)) => {
                no_query(query).and_then(|()| records::own(context, number))
            }
            Some(("/v1/proofs", id)) => proof(context, id, query),
            Some(_) | None => Err(ApiError::not_found("there is nothing of this name")),
        },
    }
}

/// Answers a POST to a path that takes one. `key` is the header `Idempotency-Key`.
pub async fn post(context: &ApiContext, path: &str, body: &[u8]) -> Answered {
    match path {
        "/v1/votes" => members::vote(context, body).await,
        "/v1/recovery" => members::recover(context, body).await,
        "/v1/invitations" => invitations::change(context, body).await,
        "/v1/watch" => watch::call(context, body).await,
        _ => submit(context, body).await,
    }
}

/// Passes a signed message to the core; its answer comes when the message is on disk.
pub async fn submit(context: &ApiContext, body: &[u8]) -> Answered {
    let text = std::str::from_utf8(body).unwrap_or("?").trim();
    let bytes = hex::decode(text).map_err(|error| ApiError::bad("bad_hex", error.to_string()))?;
    let tx = Tx::from_bytes(&bytes).map_err(|error| ApiError::bad("bad_tx", error.to_string()))?;
    match ask(context, Request::Submit(Box::new(tx))).await? {
        Answer::Submitted(Ok(id)) => ok("hypernode.tx/1", TxIdDocument { id }),
        Answer::Submitted(Err(why)) | Answer::Voted(Err(why)) => Err(ApiError::refused(why)),
        Answer::Voted(Ok(()))
        | Answer::Written(_)
        | Answer::WrittenAll(_)
        | Answer::Watched(_)
        | Answer::Fresh(_)
        | Answer::SnapshotPart(_) => Err(no_storage()),
    }
}

/// The proof that a message is in a sealed block. `height` says in which.
fn proof(context: &ApiContext, id: &str, query: &str) -> Answered {
    let query = numbers(query, &["height", "first"])?;
    let height = query.get("height").copied().map(Height).ok_or_else(|| {
        ApiError::bad("bad_query", "say in which block the message is: ?height=H")
    })?;
    let id = message_id(id)?;
    let engine = context.engine.borrow();
    let node = engine.node().map_err(failed)?;
    let prove = if query.get("first") > Some(&0) { Node::prove_with_time } else { Node::prove };
    match engine.read(|db| prove(node, db, height, &id)).map_err(unreadable)? {
        Some(proof) => ok("hypernode.proof/1", ProofDocument { proof: proof.to_text() }),
        None => {
            past::require_records(&engine, height)?;
            past::require_blocks(&engine, height.0..height.0.saturating_add(1))?;
            Err(ApiError::not_found(format!("no sealed block {height} holds this message")))
        }
    }
}

fn health(context: &ApiContext) -> Answered {
    let engine = context.engine.borrow();
    let status = engine.status(context.clock.now());
    let verdict = health_of(&engine, &status);
    Ok((status_code(verdict.health), Document::new("hypernode.health/1", verdict).to_json()))
}

/// `/v1/status`.
pub fn status(context: &ApiContext, spaces: SpacesDocument, tasks: Vec<TaskReport>) -> Answered {
    #[derive(Serialize)]
    struct Status {
        #[serde(flatten)]
        node: StatusDocument,
        admission: Option<Admission>,
        switch: Option<SwitchStatus>,
        #[serde(flatten)]
        spaces: SpacesDocument,
        tasks: Vec<TaskReport>,
        away: Vec<AwayDocument>,
    }
    let engine = context.engine.borrow();
    let now = context.clock.now();
    let status = engine.status(now);
    let verdict = health_of(&engine, &status);
    let admission = engine.node().ok().and_then(|node| node.own_admission());
    let away = engine.node().map_or(Vec::new(), |it| WatchDocument::new(it, now.wall, &[]).away);
    let node = StatusDocument::new(status, &context.refused.counts(), now.mono.0);
    let node = StatusDocument { verdict, ..node };
    let switch = engine.node().ok().and_then(|node| node.switch_status(now));
    ok("hypernode.status/1", Status { node, admission, switch, spaces, tasks, away })
}

fn halt(context: &ApiContext) -> Answered {
    let engine = context.engine.borrow();
    let node = engine.node().map_err(failed)?;
    ok("hypernode.halt/1", HaltDocument::new(node.halted()))
}

fn peers(context: &ApiContext) -> Answered {
    let engine = context.engine.borrow();
    let node = engine.node().map_err(failed)?;
    let now = context.clock.now();
    let mut ended = node.ended(now);
    ended.extend(context.refused.ended(engine.network()));
    ended.sort_by_key(|end| end.ended_ms);
    let (peers, banned) = (node.peers(now), node.banned(now));
    let document = PeersDocument { peers, ended, banned, unreached: node.unreached() };
    ok("hypernode.peers/1", WithReach { document, reach: node.reach() })
}

fn mempool(context: &ApiContext, query: &str) -> Answered {
    let query = numbers(query, &["limit"])?;
    let limit = count(&query, "limit", MESSAGES_DEFAULT, MESSAGES_MAX)?;
    let engine = context.engine.borrow();
    let node = engine.node().map_err(failed)?;
    let limit = usize::try_from(limit).expect("at most 10,000");
    ok("hypernode.mempool/1", MempoolDocument { messages: node.mempool(limit) })
}

fn block(context: &ApiContext, height: &str) -> Answered {
    let bad = || ApiError::bad("bad_height", "a height is a whole number");
    let height = Height(number(height).ok_or_else(bad)?);
    let engine = context.engine.borrow();
    past::require_blocks(&engine, height.0..height.0.saturating_add(1))?;
    let found = engine.read(|db| BlockDocument::at(db, engine.names(), height));
    match found.map_err(unreadable)? {
        Some(document) => ok("hypernode.block/1", document),
        None => Err(ApiError::not_found(format!("the chain has no block {height} yet"))),
    }
}

/// Blocks with their messages, the newest by default.
fn blocks(context: &ApiContext, query: &str) -> Answered {
    let heights = heights(context, query, BLOCKS_MAX)?;
    let engine = context.engine.borrow();
    let read = engine.read(|db| {
        let block = |height| BlockDocument::at(db, engine.names(), Height(height));
        BlocksDocument::of(heights.map_while(block))
    });
    ok("hypernode.blocks/1", read.map_err(unreadable)?)
}

/// A round, the present one by default.
fn round(context: &ApiContext, query: &str) -> Answered {
    let query = numbers(query, &["round"])?;
    let engine = context.engine.borrow();
    let (node, network, now) =
        (engine.node().map_err(failed)?, engine.network(), context.clock.now());
    let present = network.clock.at(now.wall).map(|(round, _)| round);
    let round = query.get("round").copied().map(Round).or(present);
    let round = round.unwrap_or(network.first_round);
    // Later ones depend on seals to come, and on times that no clock has.
    let last = present.unwrap_or(network.first_round).next();
    if round > last {
        let message = format!("of round {round} nothing is known yet, the last is {last}");
        return Err(ApiError::not_found(message));
    }
    past::require_round(&engine, round)?;
    let found = engine.read(|db| JudgedRound::at(db, (node, network), now.wall, round));
    ok("hypernode.round/1", found.map_err(unreadable)?)
}

fn account(context: &ApiContext, address: &str, query: &str) -> Answered {
    let from = numbers(query, &["from"])?.get("from").copied().map(Height);
    let engine = context.engine.borrow();
    let (node, network) = (engine.node().map_err(failed)?, engine.network());
    let member = called(node.sealed_state().members(), address).map(|hn| Ok(hn.address));
    let address =
        member.unwrap_or_else(|| Address::parse(address, network.prefix())).map_err(|error| {
            let message = format!(
                "no member has this name, and it is no address of {}: {error}",
                network.name
            );
            ApiError::bad(error.code(), message)
        })?;
    let round = network.clock.at(context.clock.now().wall).map_or(Round(0), |(round, _)| round);
    let state = (node.sealed_state(), round);
    let found = engine.read(|db| AccountDocument::search(db, network, state, &address, from));
    let mut account = found.map_err(unreadable)?;
    for shown in account.registered.iter_mut().flat_map(|it| [&mut it.owner, &mut it.reward]) {
        figures::spell(node.ledger().registry(), shown);
    }
    ok("hypernode.account/1", account)
}

fn message(context: &ApiContext, id: &str, query: &str) -> Answered {
    #[derive(Serialize)]
    struct Traced {
        #[serde(flatten)]
        found: FoundDocument,
        trace: Vec<TraceStep>,
    }
    let from = numbers(query, &["from"])?.get("from").copied().map(Height);
    let id = message_id(id)?;
    let engine = context.engine.borrow();
    let node = engine.node().map_err(failed)?;
    let waiting = node.waiting(&id).cloned();
    let found = engine.read(|db| FoundDocument::search(db, node.names(), waiting, id, from));
    let (found, trace) = (found.map_err(unreadable)?, engine.trace().steps(&id));
    ok("hypernode.message/1", Traced { found, trace })
}

fn seal(context: &ApiContext, name: &str) -> Answered {
    let bad = || ApiError::bad("bad_index", "a seal has a whole number, or is the latest");
    let wanted = match name {
        "latest" => None,
        index => Some(number(index).ok_or_else(bad)?),
    };
    let engine = context.engine.borrow();
    let found = engine.read(|db| {
        let newest = SealDocument::newest(db);
        let document = SealDocument::at(
            db,
            engine.names(),
            wanted.unwrap_or_else(|| tables::round_seal_up_to(db, newest)),
        );
        document.ok_or(newest)
    });
    match found.map_err(unreadable)? {
        Ok(document) => ok("hypernode.seal/1", document),
        Err(newest) if wanted.is_none_or(|index| index <= newest) => {
            let error =
                past::gone(&engine, &format!("seal {}", wanted.unwrap_or(newest)), Height(1));
            Err(ApiError {
                action: error.action + "; `hypernode stamp --renew` ties a proof to a newer seal",
                ..error
            })
        }
        Err(newest) => {
            Err(ApiError::not_found(format!("there is no seal {name} yet, the newest is {newest}")))
        }
    }
}

/// What a network file can list for the next seal: of the last block up to a round, with the voters seen since another.
fn checkpoint(context: &ApiContext, query: &str) -> Answered {
    let names = Parameter::ALL.map(Parameter::name);
    let query = numbers(query, &[&["round", "seen_since"], &names[..]].concat())?;
    let setting = |parameter: Parameter| {
        let value = query.get(parameter.name())?;
        Some((parameter, u32::try_from(*value).unwrap_or(u32::MAX)))
    };
    let settings: Vec<(Parameter, u32)> = Parameter::ALL.into_iter().filter_map(setting).collect();
    let due = |name: &str| {
        let round = query.get(name).copied().map(Round);
        round.ok_or_else(|| ApiError::bad("bad_query", format!("the parameter {name} is missing")))
    };
    let (round, seen_since) = (due("round")?, due("seen_since")?);
    let engine = context.engine.borrow();
    let node = engine.node().map_err(failed)?;
    let network = engine.network();
    if !network.clock.is_finished(round, context.clock.now().wall) {
        return Err(ApiError::not_found(format!("round {round} is not over")));
    }
    let listed = engine.read(|db| node.listing(round, seen_since, &settings, db));
    let listed = listed.map_err(unreadable)?;
    match listed {
        Some(listed) => ok("hypernode.checkpoint/1", ListingDocument::new(&listed, node.names())),
        None => Err(ApiError::not_found(format!(
            "up to round {round} there is no block above the last seal, or nobody active was seen since round {seen_since}"
        ))),
    }
}

fn recent(context: &ApiContext, query: &str) -> Answered {
    let query = numbers(query, &["count"])?;
    let count = count(&query, "count", RECENT_MAX, RECENT_MAX)?;
    let engine = context.engine.borrow();
    let count = usize::try_from(count).expect("at most 256");
    let held = engine.recent();
    let surplus = held.len().saturating_sub(count);
    let blocks = held.skip(surplus).copied().collect();
    ok("hypernode.recent/1", RecentDocument { blocks })
}

fn headers(context: &ApiContext, query: &str) -> Answered {
    let heights = heights(context, query, HEADERS_MAX)?;
    let engine = context.engine.borrow();
    let read = engine.read(|db| {
        let header = |height| HeaderDocument::at(db, engine.names(), Height(height));
        heights.map_while(header).collect()
    });
    ok("hypernode.headers/1", HeadersDocument { headers: read.map_err(unreadable)? })
}

/// The heights of a list: from its start, or the newest.
fn heights(context: &ApiContext, query: &str, most: u64) -> Result<Range<u64>, ApiError> {
    let query = numbers(query, &["start", "count"])?;
    let count = count(&query, "count", HEADERS_DEFAULT, most)?;
    let engine = context.engine.borrow();
    let start = match query.get("start") {
        Some(start) => *start,
        None => {
            let status = engine.status(context.clock.now()).map_err(failed)?;
            let floor = engine.read(Floor::of).map_err(unreadable)?;
            (status.tip.point.height.0 + 1).saturating_sub(count).max(floor.height.0)
        }
    };
    let heights = start..start.saturating_add(count);
    past::require_blocks(&engine, heights.clone()).map(|()| heights)
}

fn message_id(text: &str) -> Result<TxId, ApiError> {
    let bad = |_| ApiError::bad("bad_id", "the id of a message is 32 bytes in hex");
    hex::decode_array(text).map(|bytes| TxId(Hash(bytes))).map_err(bad)
}
