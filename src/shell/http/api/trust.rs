//! The routes with which the keepers of the restart keys replace readers, keys and hosts
//! (`docs/operate/trust.md`).

use hypernode_core::internal::trust::{ListRefusal, SignedList, TrustList, list_input, rival_list};

use super::answer::{ApiResult, ok};
use super::request::ApiRequest;
use super::{ApiError, restart};
use crate::documents::keepers::TrustDocument;

pub(super) fn show(request: &ApiRequest<'_>) -> ApiResult {
    let engine = request.engine();
    let (node, network) = (engine.node()?, engine.network());
    if network.restart_keys().is_empty() {
        let message = "the network file names no restart keys, so nobody can sign a trust list";
        let action = "a coin's network can add them to its file, which each node then needs";
        return Err(ApiError::unprocessable("no_restart_keys", message, action));
    }
    let next = SignedList { list: TrustList::after(network), signatures: Default::default() };
    let (network, rival) = (network.to_toml(), rival_list(node).cloned());
    ok("hypernode.trust/1", TrustDocument { next, network, rival })
}

/// Says whether a keeper should sign a list, and sends nothing.
pub(super) fn check(request: &ApiRequest<'_>) -> ApiResult {
    let signed: SignedList = request.parse_json_body("bad_list")?;
    if !signed.is_in_force_on(request.engine().network()) {
        signed.check(request.engine().network()).map_err(refusal_error)?;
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
    restart::hand_in(request, list_input(signed.clone())).await?;
    if !signed.is_in_force_on(request.engine().network()) {
        let message = "another list came first, or the node has no room for more lists";
        return Err(ApiError::conflict("not_taken", message, "see `hypernode network trust`"));
    }
    show(request)
}

fn refusal_error(refusal: ListRefusal) -> ApiError {
    let again = "delete all copies of its file, and begin again beside a node that is up to date";
    let (code, message, action) = match refusal {
        ListRefusal::OtherNumber(next) => {
            ("outdated", format!("this list is not the next one, which has number {next}"), again)
        }
        ListRefusal::OmitsRestart(id) => (
            "omits_restart",
            format!("this list omits restart {id}, which the node follows"),
            again,
        ),
        ListRefusal::Invalid(error) => ("bad_list", error.to_string(), "correct the list"),
    };
    ApiError::unprocessable(code, message, action)
}
