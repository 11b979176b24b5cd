//! The routes with which the holders of the restart keys let a stalled network go on
//! (`docs/operate/restart.md`).

use hypernode_core::contract::event::Request;
use hypernode_core::contract::event::step::Input;
use hypernode_core::node::RestartRefusal;
use hypernode_core::types::network::Network;

use super::ApiError;
use super::answer::{ApiResult, ask_core, ok};
use super::request::ApiRequest;
use crate::documents::{RestartDocument, RestartOrder};

/// Drafts a restart, or takes a signed one and passes it to the core.
pub(crate) async fn draft_or_submit(request: &ApiRequest<'_>) -> ApiResult {
    let RestartOrder { restart, force } = request.parse_json_body("bad_restart")?;
    let is_submitted = restart.is_some();
    let (outcome, network) = {
        let (engine, now) = (request.engine(), request.now());
        let (node, network) = (engine.node()?, engine.network());
        check_keys(network, restart.as_ref().map_or(0, |it| it.missing_signatures(network)))?;
        let outcome = engine.read(|db| match restart {
            Some(it) if network.checkpoints.contains(&it.to_listed()) => Ok(it),
            Some(it) => node.check_restart(&it, force, now, db).map(|()| it),
            None => node.draft_restart(force, now, db),
        })?;
        (outcome, network.to_toml())
    };
    if outcome == Err(RestartRefusal::NoBlock) {
        // Too few peers may be left for the jurors to forge.
        ask_core(request.context(), Request::ForgeAlone).await?;
    }
    let restart = outcome.map_err(refusal_error)?;
    if is_submitted {
        request.handle.engine_mut().tell(Input::Restart(Box::new(restart.clone())));
        // The core gets the restart before this request, so it is on disk when the answer comes.
        ask_core(request.context(), Request::Heartbeat).await?;
    }
    ok("hypernode.restart/1", RestartDocument { restart, network })
}

fn check_keys(network: &Network, missing_signatures: usize) -> Result<(), ApiError> {
    if network.restart_keys().is_empty() {
        let message = "the network file names no restart keys";
        let action = "each owner who stays has to act: see `hypernode members gone --help`";
        return Err(ApiError::unprocessable("no_restart_keys", message, action));
    }
    if missing_signatures > 0 {
        let message = format!("{missing_signatures} more of the restart keys must sign");
        let action = "sign it with `hypernode network restart --file FILE --key KEY`";
        return Err(ApiError::unprocessable("unsigned", message, action));
    }
    Ok(())
}

fn refusal_error(refusal: RestartRefusal) -> ApiError {
    let refuse = |code, message: &str, action| ApiError::unprocessable(code, message, action);
    match refusal {
        RestartRefusal::NotStalled => refuse(
            "not_stalled",
            "seals have not stalled",
            "a restart is possible once two rounds have ended without a seal",
        ),
        RestartRefusal::VotersPresent => refuse(
            "not_needed",
            "enough of the voters are running to seal by themselves, and a node that has their seal would halt at a restart",
            "wait a round; if `hypernode status` shows that they still do not agree, add --force",
        ),
        RestartRefusal::MayBeCutOff => refuse(
            "may_be_cut_off",
            "this node hears less than a third of the voters, so the others may be sealing without it",
            "make sure from another place that nothing is sealed, then add --force",
        ),
        RestartRefusal::TooFewFollow { ready, all } => refuse(
            "too_few",
            &format!(
                "of the new voters' weight of {all}, only {ready} is running version 0.4 or later"
            ),
            "more than two thirds must: ask the others to start or update their nodes",
        ),
        RestartRefusal::Outdated => refuse(
            "outdated",
            "this restart does not fit the node's chain any more",
            "delete all copies of its file, and begin again",
        ),
        RestartRefusal::NoBlock => ApiError::unavailable(
            "not_ready",
            "no finished round has a block after the last seal yet",
            "ask again in a round; this node now forges also without peers",
        ),
        _ => refuse(
            "not_up_to_date",
            "this node is not up to date",
            "`hypernode status` says why; fix that, or use another node",
        ),
    }
}
