//! The routes about the chain: blocks, rounds, seals, messages and proofs.

use std::ops::Range;

use hypernode_core::contract::event::{Answer, Request};
use hypernode_core::contract::pruned::Floor;
use hypernode_core::contract::tables;
use hypernode_core::node::{Node, TurnView};
use hypernode_core::rules::proof::Proof;
use hypernode_core::search::record::ProofDocument;
use hypernode_core::types::address::Address;
use hypernode_core::types::clock::{Height, Round};
use hypernode_core::types::hash::TxId;
use hypernode_core::types::hex;
use hypernode_core::types::network::Parameter;
use hypernode_core::types::tx::Tx;
use hypernode_units::short_form::Purpose;

use super::answer::{ApiResult, ask_core, no_storage_error, ok};
use super::request::ApiRequest;
use super::{ApiError, figures, lookup, past};
use crate::api_types::wallet::AddressBook;
use crate::api_types::{
    AccountDocument, BlockDocument, BlocksDocument, FoundDocument, HeaderDocument, HeadersDocument,
    ListingDocument, MempoolDocument, RecentDocument, RoundDocument, SealDocument, TxIdDocument,
    find_member,
};
use crate::engine::Engine;

/// The most headers in one answer. They take about 300 KiB.
const HEADERS_PER_ANSWER_MAX: u64 = 512;
const HEADERS_PER_ANSWER_DEFAULT: u64 = 20;
/// The most blocks in one answer.
const BLOCKS_PER_ANSWER_MAX: u64 = 64;
/// The most messages of the mempool in one answer.
const MESSAGES_PER_ANSWER_MAX: u64 = 10_000;
const MESSAGES_PER_ANSWER_DEFAULT: u64 = 1_000;
/// The most recently received blocks in one answer. The node remembers no more.
const RECENT_BLOCKS_MAX: u64 = 256;

/// Passes a signed message to the core; its answer comes when the message is on disk.
pub(crate) async fn submit_message(request: &ApiRequest<'_>) -> ApiResult {
    let text = std::str::from_utf8(&request.body).unwrap_or("?").trim();
    // Generated clients cannot send plain text, so they send a JSON string.
    let text = text.strip_prefix('"').and_then(|rest| rest.strip_suffix('"')).unwrap_or(text);
    let bytes =
        hex::decode(text).map_err(|error| ApiError::bad_request("bad_hex", error.to_string()))?;
    let tx = Tx::from_bytes(&bytes)
        .map_err(|error| ApiError::bad_request("bad_tx", error.to_string()))?;
    match ask_core(request.context(), Request::Submit(Box::new(tx))).await? {
        Answer::Submitted(Ok(id)) => ok("hypernode.tx/1", TxIdDocument { id }),
        Answer::Submitted(Err(why)) => Err(ApiError::refused_message(why)),
        _ => Err(no_storage_error()),
    }
}

/// Proves that a message is in the sealed block at the query's `height`.
pub(crate) fn serve_inclusion_proof(request: &ApiRequest<'_>) -> ApiResult {
    let Some(height) = request.query.number("height").map(Height) else {
        return Err(ApiError::bad_query("say in which block the message is: ?height=H"));
    };
    let (id, _) =
        lookup::find_message(&request.engine(), &request.decoded_parameter(), Some(height))?;
    let with_time = request.query.is_set("first");
    let proof = prove(&request.engine(), height, &id, with_time)?;
    ok("hypernode.proof/1", ProofDocument { proof: proof.to_text() })
}

/// The proof that a sealed block holds a message. `with_time` ends it with the first seal over the
/// block, in place of the newest.
pub(crate) fn prove(
    engine: &Engine,
    height: Height,
    id: &TxId,
    with_time: bool,
) -> Result<Proof, ApiError> {
    let node = engine.node()?;
    let prove = if with_time { Node::prove_with_time } else { Node::prove };
    if let Some(proof) = engine.read(|db| prove(node, db, height, id))? {
        return Ok(proof);
    }
    past::require_fetched_records(engine, height)?;
    past::require_unpruned_blocks(engine, height.0..height.0.saturating_add(1))?;
    Err(ApiError::not_found(format!("no sealed block {height} holds this message")))
}

pub(crate) fn serve_mempool(request: &ApiRequest<'_>) -> ApiResult {
    let limit = request.query.bounded_number(
        "limit",
        MESSAGES_PER_ANSWER_DEFAULT,
        MESSAGES_PER_ANSWER_MAX,
    )?;
    let engine = request.engine();
    let node = engine.node()?;
    let limit = usize::try_from(limit).expect("at most 10,000");
    ok("hypernode.mempool/1", MempoolDocument { messages: node.mempool(limit) })
}

pub(crate) fn serve_block(request: &ApiRequest<'_>) -> ApiResult {
    let height = lookup::find_block(&request.engine(), &request.decoded_parameter())?;
    let engine = request.engine();
    past::require_unpruned_blocks(&engine, height.0..height.0.saturating_add(1))?;
    match engine.read(|db| BlockDocument::at(db, engine.names(), height))? {
        Some(document) => ok("hypernode.block/1", document),
        None => Err(ApiError::not_found(format!("the chain has no block {height} yet"))),
    }
}

/// Lists blocks with their messages, by default the newest.
pub(crate) fn serve_blocks(request: &ApiRequest<'_>) -> ApiResult {
    let heights = requested_heights(request, BLOCKS_PER_ANSWER_MAX)?;
    let engine = request.engine();
    let document = engine.read(|db| {
        let blocks =
            heights.map_while(|height| BlockDocument::at(db, engine.names(), Height(height)));
        BlocksDocument::of(blocks)
    })?;
    ok("hypernode.blocks/1", document)
}

/// Describes the slots of a round, by default the current one.
pub(crate) fn serve_round(request: &ApiRequest<'_>) -> ApiResult {
    let engine = request.engine();
    let node = engine.node()?;
    let network = engine.network();
    let now = request.now();

    let current_round = network.clock.at(now.wall).map(|(round, _)| round);
    let round = request.query.number("round").map(Round).or(current_round);
    let round = round.unwrap_or(network.first_round);
    // The schedule of later rounds depends on future seals, and their times could overflow.
    let last_drawn = current_round.unwrap_or(network.first_round).next();
    if round > last_drawn {
        let message = format!("the jurors are drawn only up to round {last_drawn}");
        return Err(ApiError::not_found(message).with_advice("ask for an earlier round"));
    }
    past::require_unpruned_round(&engine, round)?;
    let turns = TurnView { node, line: &engine.line };
    let found = engine.read(|db| RoundDocument::with_causes(db, &turns, network, now.wall, round));
    ok("hypernode.round/1", found?)
}

pub(crate) fn serve_account(request: &ApiRequest<'_>) -> ApiResult {
    let from = request.query.number("from").map(Height);
    let engine = request.engine();
    let node = engine.node()?;
    let network = engine.network();

    // The client may give a member's name, an address or its short form, or the address to which a
    // member's rewards go.
    let typed = request.decoded_parameter();
    let payee = lookup::find_payee(node, network, &typed)?;
    let who = lookup::expand_member(node, payee.as_deref().unwrap_or(&typed), Purpose::Show)?;
    let address = match find_member(node.sealed_state().members(), &who) {
        Some(member) => member.address,
        None => Address::parse(&who, network.prefix()).map_err(|error| {
            let message = format!(
                "no member has this name, and it is no address of {}: {error}",
                network.name
            );
            ApiError::bad_request(error.code(), message)
                .with_advice("`hypernode members` lists them, and its option --search finds one")
        })?,
    };

    let round = network.clock.at(request.now().wall).map_or(Round(0), |(round, _)| round);
    let state = (node.sealed_state(), round);
    let mut account =
        engine.read(|db| AccountDocument::search(db, network, state, &address, from))?;

    // The registry has only hashes of the owner and the reward address. People know the full forms.
    let book = AddressBook::new(node, network, request.now(), &typed);
    for shown in
        account.registered.iter_mut().flat_map(|entry| [&mut entry.owner, &mut entry.reward])
    {
        match &book {
            Some(book) => {
                *shown = book.find(shown).unwrap_or_else(|| "(not known here)".to_owned())
            }
            None => figures::expand_pow_address(node.ledger().registry(), shown),
        }
    }
    ok("hypernode.account/1", account)
}

pub(crate) fn serve_message(request: &ApiRequest<'_>) -> ApiResult {
    let from = request.query.number("from").map(Height);
    let (id, from) = lookup::find_message(&request.engine(), &request.decoded_parameter(), from)?;
    let engine = request.engine();
    let node = engine.node()?;
    let waiting = node.waiting(&id).cloned();
    let found = engine.read(|db| FoundDocument::search(db, node.names(), waiting, id, from));
    ok("hypernode.message/1", FoundDocument { trace: engine.trace().steps(&id), ..found? })
}

pub(crate) fn serve_seal(request: &ApiRequest<'_>) -> ApiResult {
    let name = &*request.decoded_parameter();
    let wanted = match name {
        "latest" => None,
        index => Some(lookup::find_seal(&request.engine(), index)?),
    };

    let engine = request.engine();
    let found = engine.read(|db| {
        let newest = SealDocument::newest(db);
        let index = wanted.unwrap_or_else(|| tables::round_seal_up_to(db, newest));
        SealDocument::at(db, engine.names(), index).ok_or(newest)
    });

    match found? {
        Ok(document) => ok("hypernode.seal/1", document),
        Err(newest) if wanted.is_none_or(|index| index <= newest) => {
            let what = format!("seal {}", wanted.unwrap_or(newest));
            let error = past::pruned_error(&engine, &what, Height(1));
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

/// Builds a checkpoint that a network file can list as the next seal. It covers the last block up
/// to `round`, and its voters are those seen since `seen_since`.
pub(crate) fn serve_next_checkpoint(request: &ApiRequest<'_>) -> ApiResult {
    let mut settings: Vec<(Parameter, u32)> = Vec::new();
    for parameter in Parameter::ALL {
        if let Some(value) = request.query.number(parameter.name()) {
            settings.push((parameter, u32::try_from(value).unwrap_or(u32::MAX)));
        }
    }
    let round = required_round(request, "round")?;
    let seen_since = required_round(request, "seen_since")?;

    let engine = request.engine();
    let node = engine.node()?;
    let network = engine.network();
    if !network.clock.is_finished(round, request.now().wall) {
        return Err(ApiError::not_found(format!("round {round} is not over")));
    }

    let listed = engine.read(|db| node.listing(round, seen_since, &settings, db))?;
    match listed {
        Some(listed) => ok("hypernode.checkpoint/1", ListingDocument::new(&listed, node.names())),
        None => Err(ApiError::not_found(format!(
            "up to round {round} there is no block above the last seal, or nobody active was seen since round {seen_since}"
        ))),
    }
}

/// The round in the query's parameter `name`, which must be given.
fn required_round(request: &ApiRequest<'_>, name: &str) -> Result<Round, ApiError> {
    let round = request.query.number(name).map(Round);
    round.ok_or_else(|| ApiError::bad_query(format!("the parameter {name} is missing")))
}

pub(crate) fn serve_recent_blocks(request: &ApiRequest<'_>) -> ApiResult {
    let count = request.query.bounded_number("count", RECENT_BLOCKS_MAX, RECENT_BLOCKS_MAX)?;
    let engine = request.engine();
    let count = usize::try_from(count).expect("at most 256");
    let recent = engine.recent();
    let surplus = recent.len().saturating_sub(count);
    let blocks = recent.skip(surplus).copied().collect();
    ok("hypernode.recent/1", RecentDocument { blocks })
}

pub(crate) fn serve_headers(request: &ApiRequest<'_>) -> ApiResult {
    let heights = requested_heights(request, HEADERS_PER_ANSWER_MAX)?;
    let engine = request.engine();
    let headers = engine.read(|db| {
        heights.map_while(|height| HeaderDocument::at(db, engine.names(), Height(height))).collect()
    })?;
    ok("hypernode.headers/1", HeadersDocument { headers })
}

/// The heights that a query asks for: `count` of them from `start`, or else the newest.
fn requested_heights(request: &ApiRequest<'_>, max: u64) -> Result<Range<u64>, ApiError> {
    let count = request.query.bounded_number("count", HEADERS_PER_ANSWER_DEFAULT, max)?;
    let engine = request.engine();
    let start = match request.query.number("start") {
        Some(start) => start,
        None => {
            let status = engine.node_status(request.now())?;
            let floor = engine.read(Floor::of)?;
            (status.tip.point.height.0 + 1).saturating_sub(count).max(floor.height.0)
        }
    };
    let heights = start..start.saturating_add(count);
    past::require_unpruned_blocks(&engine, heights.clone())?;
    Ok(heights)
}
