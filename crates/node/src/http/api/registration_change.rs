//! The routes that preview, begin and end a change of the registration. None sends anything to the
//! ledger. `GET /v1/masternode` shows the change that is under way.

use hypernode_core::contract::event::Request;
use hypernode_core::report::holder::Stage;
use hypernode_core::types::pow::Coin;

use super::ApiError;
use super::answer::{ApiResult, ask_core, ok};
use super::masternode::{self, find_holder};
use super::request::ApiRequest;
use crate::api_types::change::{ChangeRefusal, ChangeRequest, Situation, plan};
use crate::settings::change::{ChangeGoal, ChangeKind};
use crate::settings::pow_address::parse_reward;

/// Answers with the plan of a change, and saves nothing.
pub(crate) fn preview(request: &ApiRequest<'_>) -> ApiResult {
    let query = &request.query;
    let name = serde_json::Value::from(query.text("kind")?.unwrap_or_default());
    let kind = serde_json::from_slice(name.to_string().as_bytes()).map_err(|_| {
        ApiError::bad_query("kind must be new_board, stolen, top_up, reward or leave")
    })?;
    let change_request = ChangeRequest {
        kind: Some(kind),
        weight: query.number("weight").map(|weight| u8::try_from(weight).unwrap_or(u8::MAX)),
        reward: query.text("reward")?,
        old_node: query.text("old_node")?,
    };

    let (mut situation, goal) = prepare(request, kind, change_request)?;
    situation.adopt(&goal);
    ok("hypernode.change/1", plan(&situation, &goal))
}

/// Begins a change, or ends the guidance. Answers like `GET /v1/masternode`.
pub(crate) async fn choose(request: &ApiRequest<'_>) -> ApiResult {
    let change_request: ChangeRequest = request.parse_json_body("bad_change")?;
    match change_request.kind {
        Some(kind) => begin(request, kind, change_request)?,
        None => end(request)?,
    }

    // The core learns of the change only before its next input, so send it one that does nothing.
    ask_core(request.context(), Request::Watch(Box::default())).await?;
    masternode::show(request)
}

fn begin(
    request: &ApiRequest<'_>,
    kind: ChangeKind,
    change_request: ChangeRequest,
) -> Result<(), ApiError> {
    let settings = &request.handle.settings;
    let (mut situation, mut goal) = prepare(request, kind, change_request)?;
    let (owner, reward) = situation.adopt(&goal);

    let is_configured = settings.configured.has_registration();
    if is_configured && kind == ChangeKind::Reward && reward != settings.registration().reward {
        let message = "this node takes its addresses from its configuration, and not from the page";
        let action = "set `reward` in its hypernode.toml, restart it, and come back here";
        return Err(ApiError::conflict("configured", message, action));
    }

    // A holder who corrects the new address must still get the registered one back.
    if let Some(earlier) = find_open_reward_change(request)? {
        goal.earlier_reward = earlier.earlier_reward;
    }
    settings.change(request.context(), |saved| {
        saved.change = Some(goal);
        if !is_configured {
            saved.registration.owner = owner;
            saved.registration.reward = reward;
        }
    })
}

fn end(request: &ApiRequest<'_>) -> Result<(), ApiError> {
    let settings = &request.handle.settings;
    let called_off = find_open_reward_change(request)?;
    let is_configured = settings.configured.has_registration();

    settings.change(request.context(), |saved| {
        saved.change = None;
        if !is_configured && let Some(goal) = called_off {
            saved.registration.reward = goal.earlier_reward;
        }
    })
}

/// A change of the reward address that has begun, while the old registration still stands.
fn find_open_reward_change(request: &ApiRequest<'_>) -> Result<Option<ChangeGoal>, ApiError> {
    let holder = find_holder(request)?;
    let since = match &holder.ledger_facts {
        Some(facts) => facts.entry.map(|entry| entry.since),
        None if holder.registration.stage == Stage::Active => holder.registration.height,
        None => None,
    };
    let Some(since) = since else { return Ok(None) };

    let goal = request.handle.settings.saved().change.clone();
    Ok(goal.filter(|goal| goal.kind == ChangeKind::Reward && since <= goal.height))
}

/// Checks what the holder has typed, and whether the change is possible.
fn prepare(
    request: &ApiRequest<'_>,
    kind: ChangeKind,
    mut change_request: ChangeRequest,
) -> Result<(Situation, ChangeGoal), ApiError> {
    let holder = find_holder(request)?;
    let engine = request.engine();
    let network = engine.network();

    let typed = change_request.reward.as_deref().unwrap_or_default();
    change_request.reward = parse_reward(typed, network.address_forms(), Coin::of(network))
        .map_err(|why| {
            ApiError::bad_request("bad_reward", why).with_advice("copy it from your wallet")
        })?;
    if !change_request.read_old_node(network) {
        let error =
            ApiError::bad_request("bad_node", "this is no address of a node of this network");
        return Err(error.with_advice("copy it from the list of members"));
    }

    let given = request.handle.settings.registration();
    let named = change_request.old_node.as_deref();
    let situation = Situation::gather(engine.node()?, network, &holder, &given, None, named);
    let goal = situation.make_goal(kind, &change_request).map_err(
        |ChangeRefusal { code, message, action }| ApiError::conflict(code, message, action),
    )?;
    Ok((situation, goal))
}
