//! The part of the API that lists the members, votes, and finds the way on when voters are gone for good.

use std::collections::BTreeSet;

use hyper::StatusCode;
use hypernode_core::contract::event::{Answer, Request};
use hypernode_core::contract::status::Status;
use hypernode_core::membership::admission::Admission;
use hypernode_core::node::Node;
use hypernode_core::node::SwitchStatus;
use hypernode_core::rules::quorum::is_two_thirds;
use hypernode_core::rules::refusal::Refusal;
use hypernode_core::types::address::Address;
use hypernode_core::types::clock::Now;
use hypernode_core::types::network::{Listed, Network};
use serde::Serialize;

use super::answer::{Answered, ask, failed, no_storage, ok, parse, unreadable};
use super::{ApiContext, ApiError};
use crate::shell::http::document::{
    ListingDocument, MembersDocument, RecoveryOrder, VoteError, VoteOrder, WantedDecision,
    WithReach, called,
};

#[derive(Serialize)]
struct Members {
    #[serde(flatten)]
    members: MembersDocument,
    admissions: Vec<Admission>,
}

/// The members, and what they are deciding.
pub fn list(context: &ApiContext) -> Answered {
    let engine = context.engine.borrow();
    let node = engine.node().map_err(failed)?;
    let now = context.clock.now();
    let members = MembersDocument::new(node, engine.network(), now);
    let voted = members.decisions.iter().filter(|it| it.kind == "admit");
    let voted = voted.filter_map(|it| match it.decision {
        Some(WantedDecision::Admit { public_key, .. }) => Some(public_key),
        _ => None,
    });
    let keys: BTreeSet<_> = members.requests.iter().map(|it| it.public_key).chain(voted).collect();
    let admissions = node.admissions(&Vec::from_iter(keys), now);
    ok(
        "hypernode.members/1",
        WithReach { document: Members { members, admissions }, reach: node.reach() },
    )
}

/// Votes for a decision, or takes the vote back.
pub async fn vote(context: &ApiContext, body: &[u8]) -> Answered {
    let order: VoteOrder = parse(body, "bad_vote")?;
    let request = {
        let (engine, is_for) = (context.engine.borrow(), order.is_for);
        let node = engine.node().map_err(failed)?;
        let request = match order.decision {
            WantedDecision::Upgrade { force } => {
                let status = node.status(context.clock.now());
                status
                    .rules
                    .as_ref()
                    .ok_or_else(|| ApiError::refused_vote(Refusal::Unregistered))?;
                check_upgrade(&status, node.switch_status(context.clock.now()), is_for && !force)
                    .map(|()| Request::Upgrade { is_for })
            }
            _ => order
                .decision(node.sealed_state(), engine.network())
                .map(|decision| Request::Vote { decision, is_for }),
        };
        request.map_err(|why| ApiError::bad_vote(&why))?
    };
    match ask(context, request).await? {
        Answer::Voted(Ok(())) => list(context),
        Answer::Voted(Err(why)) | Answer::Submitted(Err(why)) => Err(ApiError::refused_vote(why)),
        Answer::Submitted(Ok(_))
        | Answer::Written(_)
        | Answer::WrittenAll(_)
        | Answer::Watched(_)
        | Answer::Fresh(_)
        | Answer::SnapshotPart(_) => Err(no_storage()),
    }
}

/// Whether there is a switch to vote on. `needs_all` refuses while a member would be left behind.
fn check_upgrade(
    status: &Status,
    switch: Option<SwitchStatus>,
    needs_all: bool,
) -> Result<(), VoteError> {
    let upgrade = status.rules.as_ref().and_then(|rules| rules.upgrade.as_ref());
    let switch = switch.filter(|it| it.height.is_none());
    let waited_for = upgrade.map(|it| it.waited_for()).or(switch.map(|it| it.waited_for()));
    match waited_for.ok_or(VoteError::HasRules2)? {
        who if needs_all && !who.is_empty() => Err(VoteError::LeftBehind(who)),
        _ => Ok(()),
    }
}

/// The checkpoint with which the network goes on without some members. It does not count until the network file lists it.
pub async fn recover(context: &ApiContext, body: &[u8]) -> Answered {
    let RecoveryOrder { gone } = parse(body, "bad_recovery")?;
    let is_alone = {
        let (engine, now) = (context.engine.borrow(), context.clock.now());
        let node = engine.node().map_err(failed)?;
        let gone = find_gone(node, &gone, now)?;
        let is_alone = check_survivors(node, engine.network(), &gone, now)? == 1;
        let listed = engine.read(|db| node.listing_without(&gone, now, db)).map_err(unreadable)?;
        let status = node.status(now);
        // The last member may hold a header whose messages went with their forger.
        let has_all = |round| {
            status.seal.adopted == status.seal.index
                && (is_alone || !status.sync.behind || status.tip.round > Some(round))
        };
        if let Some(listed) = listed.filter(|it| has_all(it.checkpoint.round)) {
            return ok("hypernode.checkpoint/1", ListingDocument::new(&listed, node.names()));
        }
        is_alone
    };
    ask(context, Request::Heartbeat).await?;
    if is_alone {
        ask(context, Request::ForgeAlone).await?;
    }
    let message = "this node does not have a whole round of blocks after the last seal yet";
    Err(ApiError::new(
        StatusCode::SERVICE_UNAVAILABLE,
        "not_ready",
        message,
        "ask again in a round; `hypernode status` says whether it forges",
    ))
}

/// The addresses of these members, if they can be gone.
fn find_gone(node: &Node, names: &[String], now: Now) -> Result<Vec<Address>, ApiError> {
    let find = |who: &String| {
        let member = called(node.sealed_state().members(), who);
        let address =
            member.ok_or_else(|| ApiError::bad_vote(&VoteError::NoMember(who.clone())))?.address;
        if is_connected(node, &address, now) {
            let message = format!("{who} is not gone: its node is running");
            return Err(ApiError::unprocessable(
                "not_gone",
                message,
                "name only members that will never come back",
            ));
        }
        Ok(address)
    };
    names.iter().map(find).collect()
}

/// Checks that the other voters cannot seal, and that those who stay could. Returns how many stay.
fn check_survivors(
    node: &Node,
    network: &Network,
    gone: &[Address],
    now: Now,
) -> Result<usize, ApiError> {
    let state = node.sealed_state();
    let (mut left, mut all) = (0, 0);
    for voter in &state.voters {
        all += u64::from(voter.weight);
        left += u64::from(voter.weight)
            * u64::from(!gone.contains(&network.address_of(&voter.public_key)));
    }
    if is_two_thirds(left, all) {
        let last = network.listed(node.status(now).seal.index).filter(|it| it.voters.is_some());
        if let Some(Listed { checkpoint, .. }) = last {
            let (index, id) = (checkpoint.index, checkpoint.id());
            return Err(ApiError::unprocessable(
                "not_needed",
                format!("this node goes on from seal {index} already, with the id {id}"),
                "the others who stay must give the same command, and see the same id",
            ));
        }
        let action = "if seals are missing all the same, `hypernode status` says who else is silent; to remove a member, see `hypernode members drop --help`";
        return Err(ApiError::unprocessable(
            "not_needed",
            "the other voters have enough weight to seal without them, if they all run".to_owned(),
            action,
        ));
    }
    let staying: Vec<_> = state
        .heard
        .iter()
        .filter(|it| !gone.contains(&it.address) && state.may_send(&it.address, network))
        .collect();
    let (mut here, mut all, mut missing) = (0, 0, Vec::new());
    for heard in &staying {
        let (key, presence) = (&heard.public_key, node.presence());
        let weight = state.member(&heard.address).map_or(0, |hn| u64::from(hn.weight));
        all += weight;
        let is_seen = presence.cut_off().is_none() && presence.is_there(key);
        match is_seen || is_connected(node, &heard.address, now) {
            true => here += weight,
            false => missing.push(
                state
                    .name_of(&heard.address)
                    .map_or(heard.address.to_string(), |it| it.to_string()),
            ),
        }
    }
    if !is_two_thirds(here, all) {
        let message =
            format!("too few of those who stay are running; missing: {}", missing.join(", "));
        return Err(ApiError::unprocessable(
            "too_few",
            message,
            "wait until they run, or name them too if they are gone for good",
        ));
    }
    Ok(staying.len())
}

/// Whether a member is this node, or one of its peers.
fn is_connected(node: &Node, member: &Address, now: Now) -> bool {
    let text = Some(member.to_string());
    *member == node.address() || node.peers(now).iter().any(|peer| peer.address == text)
}
