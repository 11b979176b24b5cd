//! The routes for the holder of a node on a network with a PoW ledger.

use std::net::{IpAddr, Ipv4Addr};

use hypernode_core::contract::event::Request;
use hypernode_core::node::Node;
use hypernode_core::report::holder::HolderStatus;
use hypernode_core::types::clock::{DAY_MS, Round};
use hypernode_core::types::network::Source;
use hypernode_core::types::pow::Coin;

use super::ApiError;
use super::answer::{ApiResult, ask_core, ok};
use super::request::ApiRequest;
use super::service::ApiState;
use crate::api_types::change::{ChangeDocument, Situation};
use crate::api_types::wallet::ReleaseAddress;
use crate::api_types::{
    GivenChange, GivenDocument, LedgerDocument, MasternodeDocument, SharesDocument,
};
use crate::disk::publishers::Publishers;
use crate::engine::Engine;
use crate::settings::pow_address::{parse_owner, parse_reward};

pub(crate) fn show(request: &ApiRequest<'_>) -> ApiResult {
    let holder = find_holder(request)?;
    ok("hypernode.masternode/1", describe(request, Some(holder)).ok_or_else(no_ledger_error)?)
}

pub(super) fn find_holder(request: &ApiRequest<'_>) -> Result<HolderStatus, ApiError> {
    let engine = request.engine();
    engine.gather_facts(engine.node()?, request.now()).holder.ok_or_else(no_ledger_error)
}

/// Stores the owner, the reward address or the IP that the registration should have.
pub(crate) async fn change(request: &ApiRequest<'_>) -> ApiResult {
    let GivenChange { owner, reward, ip } = request.parse_json_body("bad_settings")?;
    let settings = &request.handle.settings;
    if request.engine().network().source != Source::Ledger {
        return Err(no_ledger_error());
    }
    if settings.configured.has_registration() && (owner.is_some() || reward.is_some()) {
        let message = "the node's configuration sets the owner and the reward address";
        return Err(ApiError::conflict("configured", message, "change them there"));
    }

    let forms = request.engine().network().address_forms();
    let coin = Coin::of(request.engine().network()).cloned();

    let mut intended = settings.saved().registration.clone();
    if let Some(typed) = owner {
        intended.owner = parse_owner(&typed, forms, coin.as_ref())
            .map_err(|why| bad_address_error("bad_owner", why))?;
    }
    if let Some(typed) = reward {
        intended.reward = parse_reward(&typed, forms, coin.as_ref())
            .map_err(|why| bad_address_error("bad_reward", why))?;
    }
    if let Some(typed) = ip {
        let is_only_a_hint = request.engine().network().begins_with_todays_rules();
        intended.ip = parse_ip(typed.trim(), is_only_a_hint)?;
    }

    settings.change(request.context(), |saved| {
        if let Some(goal) = &mut saved.change {
            goal.follow_correction(&saved.registration, &intended);
        }
        saved.registration = intended;
    })?;
    // The core learns of the change only before its next input, so send it one that does nothing.
    ask_core(request.context(), Request::Watch(Box::default())).await?;
    show(request)
}

/// Answers with what the node has read in its ledger, so that commands need not read it again.
pub(crate) fn serve_ledger(request: &ApiRequest<'_>) -> ApiResult {
    let engine = request.engine();
    let query = &request.query;
    let owner = match query.text("owner")? {
        Some(text) => {
            let address = engine.network().address_forms().read(&text);
            Some(address.ok_or_else(|| ApiError::bad_query("owner is no PoW address"))?)
        }
        None => None,
    };
    let round = query.number("round").map(Round);
    let height = query.number("height");
    if round.is_some() && height.is_some() {
        return Err(ApiError::bad_query("round and height exclude each other"));
    }

    let extract = engine.node()?.ledger().extract(round, height, owner).ok_or_else(|| {
        ApiError::not_found("this node has not read that part of a ledger, or no longer keeps it")
            .with_advice("use `hypernode registry explain --ledger FILE`")
    })?;
    ok("hypernode.ledger/1", LedgerDocument { network_id: engine.network().id(), extract })
}

/// Describes the masternode to its holder: the core's status, with the shares, settings and turns.
/// `None` on a network without a PoW ledger.
pub(super) fn describe(
    request: &ApiRequest<'_>,
    holder: Option<HolderStatus>,
) -> Option<MasternodeDocument> {
    let holder = holder?;
    let engine = request.engine();
    let node = engine.node().ok()?;

    let mut shares = read_cached_shares(request, &engine, node);
    add_payouts(&mut shares, request.service, &engine);

    let settings = &request.handle.settings;
    let given = GivenDocument {
        intended: settings.registration(),
        configured: settings.configured.has_registration(),
    };
    let goal = engine.change.as_ref();
    let situation = Situation::gather(node, engine.network(), &holder, &given.intended, goal, None);

    let mut document = MasternodeDocument::new(node, engine.network(), holder, given, shares);
    document.change = ChangeDocument::find(&situation, goal);
    document.old_boards = situation.old_boards;
    if let Some(wallet) = &mut document.wallet {
        wallet.set_release(find_release());
    }
    if let Some(turns) = engine.turns(request.now().wall) {
        document.add_turns(&turns, request.now().wall);
    }
    Some(document)
}

/// Where holders get the wallet tool. A node never serves the tool, since holders give it their
/// wallet's login.
fn find_release() -> Option<ReleaseAddress> {
    let publishers = Publishers::of_this_machine();
    let url = publishers.web_address()?.to_owned();
    Some(ReleaseAddress {
        url,
        keys: publishers.signers.into_iter().map(|signer| signer.key).collect(),
    })
}

/// Reads the shares only after a new seal, or on a new day. They are empty if the read fails.
fn read_cached_shares(request: &ApiRequest<'_>, engine: &Engine, node: &Node) -> SharesDocument {
    let day = request.now().wall.0 / DAY_MS;
    let key = (node.newest_seal(), day);
    let mut cache = request.service.shares.borrow_mut();
    if let Some((cached_key, shares)) = cache.as_ref()
        && *cached_key == key
    {
        return shares.clone();
    }

    let announced = request.service.announced(engine);
    let read = request.service.read_with_departures(engine, |db, departures| {
        SharesDocument::read(db, node, &announced, day, departures)
    });
    let Ok(shares) = read else {
        *cache = None;
        return SharesDocument::default();
    };
    *cache = Some((key, shares.clone()));
    shares
}

/// Adds what the plan and the book of payouts say, which can change between seals.
fn add_payouts(shares: &mut SharesDocument, service: &ApiState, engine: &Engine) {
    shares.next_payout = service.next_payout(engine);
    shares.income = service.list_payouts(engine, None).map(|payouts| payouts.income);

    let Some(last_payout) = &mut shares.last_payout else { return };
    let book = &service.announced(engine).book;
    let network = engine.network();
    if let Some(units) = book.find_received(&last_payout.report) {
        last_payout.set_received(units, network, book.unit(network));
    }
}

/// Parses the IP of a registration. If the network uses it only as a hint, an IPv6 address is
/// accepted too, and the registry holds it as 0.0.0.0.
fn parse_ip(text: &str, is_hint: bool) -> Result<Option<Ipv4Addr>, ApiError> {
    if text.is_empty() {
        return Ok(None);
    }
    let message = match text.trim_matches(['[', ']']).parse() {
        Ok(IpAddr::V4(ip)) => return Ok(Some(ip)),
        Ok(IpAddr::V6(_)) if is_hint => return Ok(Some(Ipv4Addr::UNSPECIFIED)),
        _ if is_hint => "the IP must be an address without a port, such as 203.0.113.1",
        _ => "the IP must be IPv4 without a port, such as 203.0.113.1",
    };
    Err(ApiError::bad_request("bad_ip", message)
        .with_advice("copy it from your router, or leave it empty"))
}

fn bad_address_error(code: &'static str, why: String) -> ApiError {
    ApiError::bad_request(code, why).with_advice("copy it from your wallet")
}

fn no_ledger_error() -> ApiError {
    ApiError::not_found("this network has no PoW ledger: its members admit each other")
        .with_advice("see `hypernode members`")
}
