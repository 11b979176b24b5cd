//! The routes with which the holders of the restart keys let a stalled network go on
//! (`docs/maintainer/restart.md`).

use std::collections::{BTreeMap, BTreeSet};

use hypernode_core::contract::event::{Input, Request};
use hypernode_core::node::{Node, RestartRefusal, SealingState, Standstill};
use hypernode_core::rules::names::Names;
use hypernode_core::types::address::Address;
use hypernode_core::types::checkpoint::{Registered, Voter};
use hypernode_core::types::clock::Timestamp;
use hypernode_core::types::message::restart::Restart;
use hypernode_core::types::network::Network;
use hypernode_units::duration::words;
use hypernode_units::number::format_count;

use super::ApiError;
use super::answer::{ApiResult, ask_core, ok};
use super::request::ApiRequest;
use crate::api_types::keepers::{RestartDocument, RestartRequest, VoteChanges};
use crate::api_types::{VoterDocument, find_member};

/// For so many seals after a restart, a keeper who tries another one is told that it is done.
const SEALS_OF_RECENT_RESTART: u64 = 24;

/// Drafts a restart, or takes a signed one and passes it to the core.
pub(crate) async fn draft_or_submit(request: &ApiRequest<'_>) -> ApiResult {
    let restart_request: RestartRequest = request.parse_json_body("bad_restart")?;
    if let Some(restart) = &restart_request.restart {
        check_signatures(restart, request.engine().network())?;
    }
    let document = examine(request, &restart_request).await?;
    if let Some(restart) = restart_request.restart {
        submit_input(request, Input::Restart(Box::new(restart.clone()))).await?;
        if !is_followed(&restart, request.engine().network()) {
            let message = "this node does not follow the restart, since a trust list or another \
                           restart came first";
            return Err(ApiError::conflict("not_taken", message, "see `hypernode status`"));
        }
    }
    ok("hypernode.restart/1", document)
}

/// Says whether a keeper should sign a restart, and passes it on to nobody.
pub(crate) async fn check(request: &ApiRequest<'_>) -> ApiResult {
    let restart_request = request.parse_json_body("bad_restart")?;
    ok("hypernode.restart/1", examine(request, &restart_request).await?)
}

/// Gives the core an input, and returns when its result is on disk.
pub(super) async fn submit_input(request: &ApiRequest<'_>, input: Input) -> Result<(), ApiError> {
    request.handle.engine_mut().tell(input);
    // The core gets the input before this request.
    ask_core(request.context(), Request::Heartbeat).await?;
    Ok(())
}

/// Checks the restart of a request, or drafts one if it has none. If it lacks only a block, the node
/// is asked to forge one, so that a later attempt succeeds.
async fn examine(
    request: &ApiRequest<'_>,
    restart_request: &RestartRequest,
) -> Result<RestartDocument, ApiError> {
    let mut left_out = Vec::new();
    // The engine is borrowed only inside this block, since a borrow must not cross an `await`.
    let outcome: Result<_, RestartRefusal> = {
        let engine = request.engine();
        let now = request.now();
        let node = engine.node()?;
        let network = engine.network();
        require_keys(network)?;

        if let Some(restart) = &restart_request.restart
            && is_followed(restart, network)
        {
            return Ok(bare_document(restart.clone(), network));
        }

        let without = find_members(node.sealed_state().members(), &restart_request.without)?;
        if let Some(restart) = &restart_request.restart {
            check_left_out(restart, &without, network)?;
        }
        engine.read(|db| {
            let standstill = Standstill::find(node, &without, restart_request.force, now)?;
            let examined = standstill.examine(restart_request.restart.as_ref(), db);
            if let Err(RestartRefusal::LeavesOut { .. }) = examined
                && let Some(given) = &restart_request.restart
            {
                let voters = standstill.left_out_by(given, db);
                left_out.extend(voters.iter().map(|voter| network.address_of(&voter.public_key)));
            }
            let restart = examined?;

            let old = &node.sealed_state().voters;
            let new = &restart.voters;
            let names = engine.names();
            let votes =
                VoteChanges { gained: only_in(new, old, names), lost: only_in(old, new, names) };
            let undone_seals = standstill.seals_to_undo();
            Ok(RestartDocument {
                votes: Some(votes),
                undone_seals,
                ..bare_document(restart, network)
            })
        })?
    };

    if let Err(RestartRefusal::NoBlock) = outcome {
        // A restart needs a block after the last seal. Too few peers may be left for the jurors to
        // forge one, so let this node forge without peers.
        ask_core(request.context(), Request::ForgeAlone).await?;
    }
    if let Err(RestartRefusal::NotStalled) = outcome {
        return Err(not_stalled_error(request.engine().node()?, request.now().wall));
    }
    outcome.map_err(|refusal| refusal_error(refusal, &left_out))
}

/// The document of a restart, without what it would change.
fn bare_document(restart: Restart, network: &Network) -> RestartDocument {
    RestartDocument { restart, network: network.to_toml(), votes: None, undone_seals: None }
}

/// The error for a restart while seals have not stalled. It tells the keeper whether a restart has
/// just taken effect, and when a new one would be possible.
fn not_stalled_error(node: &Node, now: Timestamp) -> ApiError {
    let SealingState { newest, stalls_at } = SealingState::of(node);
    let mut message = format!(
        "seals have not stalled: the newest is seal {}, of round {}",
        newest.index, newest.round
    );

    let last_restart = node.network().checkpoints.iter().rfind(|listed| listed.voters.is_some());
    if let Some(restart) = last_restart.map(|listed| listed.checkpoint)
        && restart.index + SEALS_OF_RECENT_RESTART >= newest.index
    {
        message +=
            &format!(". Restart {} has taken effect at seal {}", restart.id(), restart.index);
    }

    let action = format!(
        "do nothing for now. If no other seal comes, a restart is possible in {}",
        words(stalls_at.since(now).max(1).next_multiple_of(1_000))
    );
    ApiError::unprocessable("not_stalled", message, &action)
}

/// Whether the node has applied this restart already.
fn is_followed(restart: &Restart, network: &Network) -> bool {
    network.checkpoints.contains(&restart.to_listed())
}

fn only_in(these: &[Voter], others: &[Voter], names: Names<'_>) -> Vec<VoterDocument> {
    let others = BTreeSet::from_iter(others.iter().map(|voter| voter.public_key));
    let absent = these.iter().filter(|voter| !others.contains(&voter.public_key));
    absent.map(|voter| VoterDocument::new(voter, None, names)).collect()
}

/// The addresses of the named members. A keeper may name thousands, so they are looked up in a map.
fn find_members<'a>(
    members: impl Iterator<Item = &'a Registered>,
    named: &[String],
) -> Result<Vec<Address>, ApiError> {
    let by_address = BTreeMap::from_iter(members.map(|entry| (entry.address.to_string(), entry)));
    let mut found = Vec::new();
    for who in named {
        let member = by_address.get(who.trim()).copied();
        let Some(member) = member.or_else(|| find_member(by_address.values().copied(), who)) else {
            let action = "give its address as `hypernode members` shows it";
            return Err(ApiError::unprocessable(
                "no_member",
                format!("{who:?} is no member"),
                action,
            ));
        };
        found.push(member.address);
    }
    Ok(found)
}

/// Fails if the restart keeps a voter that `--without` names. The voters of a drafted restart are
/// fixed, so that option cannot take one out.
fn check_left_out(
    restart: &Restart,
    without: &[Address],
    network: &Network,
) -> Result<(), ApiError> {
    let without = BTreeSet::from_iter(without);
    let mut voters = restart.voters.iter().map(|voter| network.address_of(&voter.public_key));
    let Some(kept) = voters.find(|address| without.contains(address)) else { return Ok(()) };
    Err(ApiError::unprocessable(
        "keeps_voter",
        format!("this restart gives {kept} a vote, and --without cannot change its file"),
        "sign it as it is, or delete all copies of its file and begin again with --without",
    ))
}

fn require_keys(network: &Network) -> Result<(), ApiError> {
    if network.restart_keys().is_empty() {
        let message = "the network file names no restart keys";
        let action = "each owner who stays has to act: see `hypernode members gone --help`";
        return Err(ApiError::unprocessable("no_restart_keys", message, action));
    }
    Ok(())
}

fn check_signatures(restart: &Restart, network: &Network) -> Result<(), ApiError> {
    require_keys(network)?;
    let missing = restart.missing_signatures(network);
    if missing > 0 {
        let message = format!("{missing} more of the restart keys must sign");
        let action = "sign it with `hypernode network restart --file FILE --key KEY`";
        return Err(ApiError::unprocessable("unsigned", message, action));
    }
    Ok(())
}

/// The refusal when this node's chain would win against one with more seals.
pub(super) fn undoes_seals_error(code: &'static str, seals: u64) -> ApiError {
    let seals = format_count(seals, "seal");
    ApiError::unprocessable(
        code,
        format!(
            "other members have sealed on, and going on from this node would undo {seals} of theirs"
        ),
        "to keep those, run `hypernode network restart` beside one of those members. To give them up, run it here with --force",
    )
}

fn refusal_error(refusal: RestartRefusal, left_out: &[Address]) -> ApiError {
    match refusal {
        RestartRefusal::NotStalled => ApiError::unprocessable(
            "not_stalled",
            "seals have not stalled",
            "a restart is possible once two rounds have ended without a seal",
        ),
        RestartRefusal::VotersPresent => ApiError::unprocessable(
            "not_needed",
            "enough of the voters are running to seal by themselves, and a node that has their seal would halt at a restart",
            "wait a round, and ask a member's node, which sees who votes; if they still do not agree, add --force",
        ),
        RestartRefusal::MayBeCutOff => ApiError::unprocessable(
            "may_be_cut_off",
            "this node hears less than a third of the voters, so the others may be sealing without it",
            "make sure from another place that nothing is sealed, then add --force",
        ),
        RestartRefusal::TooFewFollow { ready, all } => ApiError::unprocessable(
            "too_few",
            format!(
                "of the new voters' weight of {all}, only {ready} would follow this restart and vote"
            ),
            "more than two thirds must: ask the others to start or update their nodes, and to take the newest join line if you have changed keys by hand",
        ),
        RestartRefusal::Outdated => ApiError::unprocessable(
            "outdated",
            "this restart does not fit the node's chain any more",
            "delete all copies of its file, and begin again",
        ),
        RestartRefusal::NoBlock => ApiError::unavailable(
            "not_ready",
            "no finished round has a block after the last seal yet",
            "ask again in a round; this node now forges also without peers. If that lasts, none of the \
             members with turns runs: start one of the last voters, or use a member on another chain",
        ),
        RestartRefusal::NotUpToDate => ApiError::unprocessable(
            "not_up_to_date",
            "this node is not up to date",
            "`hypernode status` says why; fix that, or use another node",
        ),
        RestartRefusal::VotesPending => ApiError::unavailable(
            "not_ready",
            "this node cannot tell yet who votes",
            "ask again in two slots",
        ),
        RestartRefusal::NeedsList => ApiError::unprocessable(
            "needs_list",
            "the nodes are divided, so a trust list must first say which restarts hold",
            "run `hypernode network restart` of the node's version. If you have a file with a restart, delete all its copies first",
        ),
        RestartRefusal::CannotVote => ApiError::unprocessable(
            "cannot_vote",
            "the nodes are divided, and this one could not vote on its own chain",
            "run this beside another member's node: one that signs, and has kept its database",
        ),
        RestartRefusal::UndoesSeals(seals) => undoes_seals_error("divided", seals),
        RestartRefusal::TooMany(max) => ApiError::unprocessable(
            "too_many_restarts",
            format!("the network has had {max} restarts, and its nodes take no more"),
            "list a checkpoint in the network file with `hypernode network checkpoint`, and give that file to each node",
        ),
        RestartRefusal::LeavesOut { kept, all } => ApiError::unprocessable(
            "leaves_out",
            format!(
                "members with a weight of {all} would vote, and this restart keeps only {kept}"
            ),
            &format!(
                "ask its author why. If you agree, add{}",
                String::from_iter(left_out.iter().map(|address| format!(" --without {address}")))
            ),
        ),
    }
}

#[cfg(test)]
mod tests {
    use hypernode_core::types::checkpoint::{Checkpoint, REGISTRY_MAX};
    use hypernode_core::types::clock::{Height, Round, SealIndex};
    use hypernode_core::types::hash::{BlockHash, Hash, hash};
    use hypernode_core::types::key::{PublicKey, Signature};

    use super::*;
    use crate::http::api::exchange::LONG_BODY_BYTES_MAX;

    #[test]
    fn signed_restart_of_the_largest_network_fits_into_a_request() {
        let keys = Vec::from_iter(
            (0..REGISTRY_MAX).map(|number| PublicKey(hash("key", &[&number.to_be_bytes()]).0)),
        );
        let digest = Hash([1; 32]);
        let checkpoint = Checkpoint {
            index: SealIndex::MAX,
            round: Round(u64::MAX),
            height: Height(u64::MAX),
            block: BlockHash(digest),
            history: digest,
            state: digest,
            registry: digest,
            signers: digest,
            voters: digest,
        };

        let network = Network::main();
        for kept in [1, REGISTRY_MAX] {
            let (voters, others) = keys.split_at(kept);
            let restart = Restart {
                checkpoint,
                voters: voters.iter().map(|key| Voter { public_key: *key, weight: 3 }).collect(),
                signatures: keys[..9].iter().map(|key| (*key, Signature([1; 64]))).collect(),
            };
            let without = others.iter().map(|key| network.address_of(key).to_string()).collect();
            let restart_request = RestartRequest { restart: Some(restart), force: true, without };
            let bytes = serde_json::to_vec(&restart_request).unwrap().len();
            assert!(bytes <= LONG_BODY_BYTES_MAX, "{bytes} bytes with {kept} voters");
        }
    }
}
