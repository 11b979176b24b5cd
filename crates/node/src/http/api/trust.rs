//! The routes with which the keepers of the restart keys replace readers, keys and hosts
//! (`docs/maintainer/trust.md`).

use hypernode_core::contract::event::Input;
use hypernode_core::node::Consent;
use hypernode_core::types::network::trust_list::{ListRefusal, RestartRisk, SignedList};

use super::answer::{ApiResult, ok};
use super::request::ApiRequest;
use super::{ApiError, restart};
use crate::api_types::keepers::{MemberElsewhere, TrustDocument};

pub(super) fn show(request: &ApiRequest<'_>) -> ApiResult {
    let engine = request.engine();
    let node = engine.node()?;
    let network = engine.network();
    if network.restart_keys().is_empty() {
        let message = "the network file names no restart keys, so nobody can sign a trust list";
        let action = "a coin's network can add them to its file, which each node then needs";
        return Err(ApiError::unprocessable("no_restart_keys", message, action));
    }

    let next = SignedList { list: node.next_list(request.now()), signatures: Default::default() };
    let mut elsewhere = Vec::new();
    for (key, seal) in node.last_seals_of_others() {
        let (address, name) = engine.names().of(&key);
        elsewhere.push(MemberElsewhere { address, name, seal });
    }
    let document = TrustDocument {
        next,
        network: network.to_toml(),
        rival: node.rival_list().cloned(),
        rival_changes: node.rival_changes().clone(),
        divided: node.needs_list(request.now()),
        alone: node.is_alone(),
        voided: node.voided_restarts(),
        elsewhere,
    };
    ok("hypernode.trust/1", document)
}

/// Says whether a keeper should sign a list, and sends nothing.
pub(super) fn check(request: &ApiRequest<'_>) -> ApiResult {
    let signed: SignedList = request.parse_json_body("bad_list")?;
    if !signed.is_in_force_on(request.engine().network()) {
        let query = &request.query;
        let consent = Consent {
            is_reunion: query.is_set("reunite"),
            may_undo_seals: query.is_set("force"),
            may_halt: query.is_set("may_halt"),
            may_be_alone: query.is_set("alone"),
            may_leave_rival: query.is_set("without_rival"),
        };
        let checked = request.engine().node()?.check_list(&signed, consent, request.now());
        if let Err(refusal) = checked {
            let is_signed = signed.is_signed_for(request.engine().network());
            return Err(if is_signed {
                signed_list_error(refusal)
            } else {
                refusal_error(refusal)
            });
        }
    }
    show(request)
}

/// Puts a signed list into force, and spreads it. A repeat does no harm.
pub(super) async fn submit(request: &ApiRequest<'_>) -> ApiResult {
    let signed: SignedList = request.parse_json_body("bad_list")?;
    check(request)?;
    if !signed.is_signed_for(request.engine().network()) {
        let message = "most of the present restart keys must sign, and most of the new ones";
        let action = "sign it with `hypernode network trust --file FILE --key KEY`";
        return Err(ApiError::unprocessable("unsigned", message, action));
    }
    restart::submit_input(request, Input::TrustList(Box::new(signed.clone()))).await?;
    if !signed.is_in_force_on(request.engine().network()) {
        let message = "another list came first, or the node has no room for more lists";
        return Err(ApiError::conflict("not_taken", message, "see `hypernode network trust`"));
    }
    show(request)
}

/// The error for a refused list that has all its signatures. Such a list may be in force on nodes
/// that are gone. If it has replaced the keys, its file is then the only way to make the other
/// nodes follow the new keys, so the advice must not simply be to delete it.
fn signed_list_error(refusal: ListRefusal) -> ApiError {
    let is_about_restarts = matches!(
        refusal,
        ListRefusal::OmitsRestart(_) | ListRefusal::AddsRestart(..) | ListRefusal::UndoesSeals(_)
    );
    if !is_about_restarts {
        return refusal_error(refusal);
    }
    refusal_error(refusal).with_advice(
        "if this list was never sent, delete all copies of its file, and begin again. If it was, and \
         this node has missed it, repeat it with `hypernode network restart --file FILE --force \
         --may-halt`, and then run `hypernode network restart`",
    )
}

fn refusal_error(refusal: ListRefusal) -> ApiError {
    let again = "delete all copies of its file, and begin again beside a node that is up to date";
    let (code, message, action) = match refusal {
        ListRefusal::OtherNumber(next) => {
            ("outdated", format!("this list is not the next one, which has number {next}"), again)
        }
        ListRefusal::OtherPrevious => (
            "outdated",
            "this list does not follow the one that is in force here".to_owned(),
            again,
        ),
        ListRefusal::AddsRestart(id, risk) => {
            let (why, action) = explain_risk(risk);
            (
                "may_halt",
                format!("this list makes all nodes follow restart {id}, but {why}"),
                action,
            )
        }
        ListRefusal::OmitsRestart(id) => (
            "omits_restart",
            format!("this list omits restart {id}, which the node follows"),
            "delete all copies of the list's file, and begin again beside this node. If `hypernode \
             network restart` has made the list, and the keepers agree to give that restart up, \
             sign it with that command and --force",
        ),
        ListRefusal::UndoesSeals(seals) => return restart::undoes_seals_error("may_halt", seals),
        ListRefusal::BringsBack(key) => (
            "brings_back",
            format!("this list would bring back {key}, which the list of other nodes has removed"),
            "delete all copies of its file, and begin again beside this node, which leaves it out",
        ),
        ListRefusal::AddsKey(key) => (
            "adds_key",
            format!("this list does not only reunite the nodes: it also adds or moves {key}"),
            "if the keepers want that, look at it with `hypernode network trust --file FILE`, and \
             sign it with that command",
        ),
        ListRefusal::Alone => (
            "alone",
            "no member is connected, so this node may have missed a list, and could pass none on"
                .to_owned(),
            "wait until `hypernode peers` shows one, or use another node. If no other member runs, \
             add --alone",
        ),
        ListRefusal::UnknownList => (
            "unknown_list",
            "a connected member has another trust list, whose changes this one might undo"
                .to_owned(),
            "use another node. If all say this, compare what `hypernode network trust` shows on \
             them, and add --alone beside one that trusts nobody who was removed",
        ),
        ListRefusal::TooMany(max) => (
            "too_many_lists",
            format!("the network has had {max} trust lists, and its nodes take no more"),
            "make the change in the network file, and give that file to each node",
        ),
        ListRefusal::Invalid(error) => ("bad_list", error.to_string(), "correct the list"),
    };
    ApiError::unprocessable(code, message, action)
}

/// Why a list should not name a restart, and what to do.
fn explain_risk(risk: RestartRisk) -> (&'static str, &'static str) {
    match risk {
        RestartRisk::Unknown => (
            "neither this node nor a connected member has it",
            "run `hypernode network restart` beside a node that follows it",
        ),
        RestartRisk::ReplacedKeys => (
            "most of the present keys have not signed it, so it may be a thief's",
            "run `hypernode network restart` beside a member that does not follow it. Add \
             --may-halt only if no other chain can go on, and you trust the voters that it names",
        ),
        RestartRisk::Followed => (
            "the list in force has voided it, and only this node's side follows it",
            "end that division first, with `hypernode network restart`",
        ),
        RestartRisk::SealedOn => (
            "the voters seal on without it, and each node that has such a seal would halt",
            "send no such list. If seals have stopped, run `hypernode network restart` beside a \
             node whose chain you want to keep",
        ),
    }
}
