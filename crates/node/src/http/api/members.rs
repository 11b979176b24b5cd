//! The routes about members: their list and outages, watching them, votes, and recovery when voters
//! are gone for good.

use std::collections::{BTreeMap, BTreeSet};

use hypernode_core::contract::event::{Answer, Request};
use hypernode_core::contract::status::Status;
use hypernode_core::node::{Node, OutageView, SwitchStatus};
use hypernode_core::rules::quorum::exceeds_two_thirds;
use hypernode_core::rules::refusal::Refusal;
use hypernode_core::types::address::Address;
use hypernode_core::types::checkpoint::REGISTRY_MAX;
use hypernode_core::types::clock::{Now, Timestamp};
use hypernode_core::types::decision::Decision;
use hypernode_core::types::key::PublicKey;
use hypernode_core::types::name::title;
use hypernode_core::types::network::{Listed, Network, Source};
use hypernode_units::short_form::{self, Purpose};

use super::access::Access;
use super::answer::{ApiResult, ask_core, no_storage_error, ok};
use super::node_handle::NodeHandle;
use super::request::{ApiRequest, saturating_usize};
use super::{ApiContext, ApiError, lookup};
use crate::api_types::wallet::AddressBook;
use crate::api_types::{
    BallotRequest, DelegationDocument, LineDocument, ListingDocument, MemberNames, MemberQuery,
    MembersDocument, OutagesDocument, RecoveryRequest, VoteError, WantedDecision, WatchDocument,
    WatchRequest, find_member,
};

/// The members, and what they are deciding.
pub(crate) fn list(request: &ApiRequest<'_>) -> ApiResult {
    let query = parse_member_query(request)?;
    let engine = request.engine();
    let node = engine.node()?;
    let now = request.now();
    let network = engine.network();
    let follow = request.handle.settings.in_force().follow.clone();
    let attendance = request.service.counts.attendance.get(node, now);

    let mut members =
        MembersDocument::with_details(node, &attendance, &engine.line, (&query, &follow), now);
    if request.query.number("figures") != Some(0) {
        engine.read(|db| members.add_figures(db, node, network, &engine.line, now))?;
    }
    if let Some(book) = AddressBook::new(node, network, now, &query.search) {
        members.use_coin_addresses(&book);
    }
    members.select(&query);
    ok("hypernode.members/1", members)
}

fn parse_member_query(request: &ApiRequest<'_>) -> Result<MemberQuery, ApiError> {
    let query = &request.query;
    let order = query.text("sort")?.map(|text| text.parse()).transpose();
    Ok(MemberQuery {
        search: query.text("search")?.unwrap_or_default(),
        only_followed: query.is_set("followed"),
        order: order.map_err(ApiError::bad_query)?,
        offset: query.number("offset").map_or(0, saturating_usize),
        limit: query.number("limit").map_or(usize::MAX, saturating_usize),
    })
}

/// The outages of all members, or of the one that is asked for.
pub(crate) fn outages(request: &ApiRequest<'_>) -> ApiResult {
    let since = request.query.number("since");
    let since = Timestamp::from_secs(since.unwrap_or(0));
    let engine = request.engine();
    let now = request.now();
    let node = engine.node()?;
    let state = node.sealed_state();

    let wanted = match lookup::member_option(request)? {
        Some(who) => Some(find_member(state.members(), &who).ok_or_else(|| {
            ApiError::not_found("no member has this name or address")
                .with_advice("see who there is with `hypernode members`")
        })?),
        None => None,
    };
    let members = state
        .members()
        .filter(|member| wanted.is_none_or(|wanted| wanted.address == member.address));
    let view = OutageView::new(node, &engine.line);
    ok("hypernode.outages/1", OutagesDocument::new(&view, members, state, since, now))
}

/// Answers with the state of our internet connection, and the recent verdicts on it.
pub(crate) fn serve_line(request: &ApiRequest<'_>) -> ApiResult {
    let engine = request.engine();
    ok("hypernode.line/1", LineDocument::new(engine.node()?, &engine.line, request.now()))
}

/// Answers with the members that are away, for `hypernode watch`.
pub(crate) fn serve_absent_members(request: &ApiRequest<'_>) -> ApiResult {
    let engine = request.engine();
    let node = engine.node()?;
    let mut document = WatchDocument::new(node, request.now().wall, &[]);
    document.contact = request.client.access.visible_contact(document.contact);
    document.causes = request.handle.absence_causes.borrow().describe(node, request.now());
    ok("hypernode.watch/1", document)
}

/// Takes a watcher's report, and answers with the members that are away and the notices that it
/// must send.
pub(crate) async fn poll_outage_alerts(request: &ApiRequest<'_>) -> ApiResult {
    let mut watch_request: WatchRequest = request.parse_json_body("bad_watch")?;
    if request.query.is_set("memory_lost") {
        request.service.damaged_files.borrow_mut().note_watcher_loss(request.now().mono);
    }
    if let Some(report) = watch_request.sending.take() {
        ask_core(request.context(), Request::Sending(Box::new(report))).await?;
    }

    let can_tell = watch_request.can_tell;
    if can_tell && !watch_request.is_fallback && request.client.access == Access::Owner {
        request.handle.alert_service.on_poll(request.now().mono);
    }
    // Only a watcher that can send alerts knows which are wanted, so no other client may end them.
    let delegates = can_tell && request.engine().network().source == Source::Ledger;
    if delegates {
        let call = Box::new(watch_request.delegation.clone());
        ask_core(request.context(), Request::Delegation(call)).await?;
    }
    let Answer::Watched(notices) =
        ask_core(request.context(), Request::Watch(Box::new(watch_request.call()))).await?
    else {
        return Err(no_storage_error());
    };

    let engine = request.engine();
    let node = engine.node()?;
    let now = request.now();
    let settings = &request.handle.settings;
    let mut document = WatchDocument::new(node, now.wall, &notices);
    document.causes = request.handle.absence_causes.borrow().describe(node, now);

    let own = settings.describe_own_owner(node, now.mono);
    if delegates {
        let delegation =
            DelegationDocument::new(node, now.mono, &own.contacts, |board: &PublicKey| {
                settings.board_name_of(node, board)
            });
        document.delegation = Some(delegation);
    }
    document.owners.push(own);
    if can_tell {
        let watched = node.watchers().members_for_client(now.wall);
        document.owners.extend(watched.map(|member| settings.describe_owner(node, member)));
    }
    ok("hypernode.watch/1", document)
}

/// Votes for a decision, or takes the vote back.
pub(crate) async fn vote(request: &ApiRequest<'_>) -> ApiResult {
    let mut ballot_request: BallotRequest = request.parse_json_body("bad_vote")?;

    let vote = {
        let engine = request.engine();
        let is_for = ballot_request.is_for;
        let node = engine.node()?;
        if let Some(who) = ballot_request.decision.member_mut() {
            *who = lookup::expand_member(node, who, Purpose::Vote)?;
        }

        let vote = match ballot_request.decision {
            // Such a network needs no upgrade. That is no error, since scripts make a network and
            // then upgrade it.
            WantedDecision::Upgrade { .. } if engine.network().begins_with_todays_rules() => {
                return list(request);
            }
            WantedDecision::Upgrade { force } => {
                let status = node.status(request.now());
                if status.rules.is_none() {
                    return Err(ApiError::refused_vote(Refusal::Unregistered));
                }
                let needs_all_members = is_for && !force;
                check_upgrade(&status, node.rule_switch_status(request.now()), needs_all_members)
                    .map(|()| Request::Upgrade { is_for })
            }
            _ => ballot_request
                .decision(node.sealed_state(), engine.network())
                .map(|decision| Request::Vote { decision, is_for }),
        };
        vote.map_err(|why| ApiError::bad_vote(&why))?
    };

    let own_drop = Decision::Drop { member: request.engine().node()?.address() };
    let is_own_drop = matches!(vote, Request::Vote { decision, .. } if decision == own_drop);
    match ask_core(request.context(), vote).await? {
        Answer::Acknowledged(Ok(())) => {
            if is_own_drop {
                note_wish_to_leave(request.handle, ballot_request.is_for);
            }
            list(request)
        }
        Answer::Acknowledged(Err(why)) | Answer::Submitted(Err(why)) => {
            Err(ApiError::refused_vote(why))
        }
        _ => Err(no_storage_error()),
    }
}

/// Forgets the owner's wish to leave if the node is a member that no longer votes for that: the
/// vote has expired, or the node was admitted again.
pub(crate) fn forget_old_wish_to_leave(handle: &NodeHandle) {
    let has_asked = handle.settings.saved().has_asked_to_leave;
    if has_asked && handle.engine().node().is_ok_and(|node| is_staying_member(node, handle.now())) {
        note_wish_to_leave(handle, false);
    }
}

/// Whether the node is a member, and does not vote to drop itself.
fn is_staying_member(node: &Node, now: Now) -> bool {
    let own_drop = Decision::Drop { member: node.address() };
    let own_votes = node.ballots(now).remove(&node.public_key()).unwrap_or_default();
    node.sealed_state().registered(&node.address()).is_some()
        && !own_votes.iter().any(|vote| vote.decision == own_drop)
}

fn note_wish_to_leave(handle: &NodeHandle, has_asked: bool) {
    let name =
        handle.engine().node().ok().and_then(|node| node.sealed_state().name_of(&node.address()));
    // The note only chooses the words of reports, so the vote counts without it.
    let _ = handle.settings.change(&handle.context, |saved| {
        saved.has_asked_to_leave = has_asked;
        saved.name_before_leaving = if has_asked { name } else { None };
    });
}

/// Checks that there is an upgrade to vote on. With `needs_all`, it also fails while a member would
/// be left behind.
fn check_upgrade(
    status: &Status,
    switch: Option<SwitchStatus>,
    needs_all: bool,
) -> Result<(), VoteError> {
    let upgrade = status.rules.as_ref().and_then(|rules| rules.upgrade.as_ref());
    let waited_for = match (upgrade, switch) {
        (Some(upgrade), _) => upgrade.waited_for(),
        (None, Some(switch)) if switch.height.is_none() => switch.waited_for(),
        (None, _) => return Err(VoteError::HasRules2),
    };
    if needs_all && !waited_for.is_empty() {
        return Err(VoteError::LeftBehind(waited_for));
    }
    Ok(())
}

/// The checkpoint with which the network goes on without some members. It does not count until the
/// network file lists it.
pub(crate) async fn build_recovery_checkpoint(request: &ApiRequest<'_>) -> ApiResult {
    let RecoveryRequest { gone } = request.parse_json_body("bad_recovery")?;
    let listing = recovery_checkpoint(request.context(), &gone).await?.ok_or_else(|| {
        let message = "this node does not have a whole round of blocks after the last seal yet";
        let action = "ask again in a round; `hypernode status` says whether it forges";
        ApiError::unavailable("not_ready", message, action)
    })?;
    ok("hypernode.checkpoint/1", listing)
}

/// The checkpoint without the members that are `gone`. If its block is missing, this has the node
/// forge, and returns `None`.
pub(super) async fn recovery_checkpoint(
    context: &ApiContext,
    gone: &[String],
) -> Result<Option<ListingDocument>, ApiError> {
    let is_alone = {
        let engine = context.engine.borrow();
        let now = context.clock.now();
        let node = engine.node()?;
        let gone = resolve_lost_members(node, gone, now)?;
        let is_alone = check_remaining_voters(node, engine.network(), &gone, now)? == 1;
        let listed = engine.read(|db| node.listing_without(&gone, now, db))?;

        let status = node.status(now);
        if let Some(listed) = listed
            && status.seal.adopted == status.seal.index
        {
            // The last member may hold a header whose messages went with their forger.
            let has_all_blocks =
                is_alone || !status.sync.behind || status.tip.round > Some(listed.checkpoint.round);
            if has_all_blocks {
                return Ok(Some(ListingDocument::new(&listed, node.names())));
            }
        }
        is_alone
    };
    ask_core(context, Request::Heartbeat).await?;
    if is_alone {
        ask_core(context, Request::ForgeAlone).await?;
    }
    Ok(None)
}

/// Looks up the addresses of the members that are said to be gone. Fails if one of them is
/// connected.
fn resolve_lost_members(node: &Node, names: &[String], now: Now) -> Result<Vec<Address>, ApiError> {
    if names.len() > REGISTRY_MAX {
        return Err(ApiError::bad_request(
            "bad_recovery",
            "these are more than a network has members",
        ));
    }
    // Thousands may be named, so each address is written only once.
    let founders = MemberNames::of(node.network());
    let mut titles = Vec::new();
    let mut addresses = BTreeMap::new();
    for member in node.sealed_state().members() {
        let text = member.address.to_string();
        let name = founders.name(member.name, &text);
        if let Some(name) = name {
            addresses.insert(name.as_str().to_owned(), member.address);
        }
        addresses.insert(text.clone(), member.address);
        titles.push((name, text));
    }
    let connected =
        BTreeSet::from_iter(node.peers(now).into_iter().filter_map(|peer| peer.address));

    let mut lost = Vec::new();
    for who in names {
        let mut who = who.trim().to_owned();
        if !addresses.contains_key(&who) {
            who = short_form::expand_address(&who, &mut titles.iter().cloned(), Purpose::Vote)?;
        }
        let found = addresses.get(&who).or_else(|| addresses.get(&who.to_ascii_lowercase()));
        let address =
            *found.ok_or_else(|| ApiError::bad_vote(&VoteError::NoMember(who.clone())))?;
        if address == node.address() || connected.contains(&address.to_string()) {
            let message = format!("{who} is not gone: its node is running");
            let action = "name only members that will never come back";
            return Err(ApiError::unprocessable("not_gone", message, action));
        }
        lost.push(address);
    }
    Ok(lost)
}

/// Checks that a recovery is needed and would work: the voters that are not `gone` have too little
/// weight to seal, and enough of the members that stay are running. Returns how many stay.
fn check_remaining_voters(
    node: &Node,
    network: &Network,
    gone: &[Address],
    now: Now,
) -> Result<usize, ApiError> {
    let state = node.sealed_state();
    let mut remaining_weight = 0;
    let mut total_weight = 0;
    for voter in &state.voters {
        total_weight += u64::from(voter.weight);
        if !gone.contains(&network.address_of(&voter.public_key)) {
            remaining_weight += u64::from(voter.weight);
        }
    }

    if exceeds_two_thirds(remaining_weight, total_weight) {
        // If the network file lists the newest seal with new voters, a recovery has just been made.
        let recovery =
            network.listed(node.status(now).seal.index).filter(|listed| listed.voters.is_some());
        if let Some(Listed { checkpoint, .. }) = recovery {
            let index = checkpoint.index;
            let id = checkpoint.id();
            return Err(ApiError::unprocessable(
                "not_needed",
                format!("this node goes on from seal {index} already, with the id {id}"),
                "the others who stay must give the same command, and see the same id",
            ));
        }
        let action = "if seals are missing all the same, `hypernode status` says who else is silent; to remove a member, see `hypernode members drop --help`";
        let message = "the other voters have enough weight to seal without them, if they all run";
        return Err(ApiError::unprocessable("not_needed", message, action));
    }

    let staying: Vec<_> = state
        .heard
        .iter()
        .filter(|heard| !gone.contains(&heard.address) && state.may_send(&heard.address, network))
        .collect();
    let mut running_weight = 0;
    let mut staying_weight = 0;
    let mut missing = Vec::new();
    for member in &staying {
        let weight = state.member(&member.address).map_or(0, |entry| u64::from(entry.weight));
        staying_weight += weight;

        // While this node is cut off, what it knows of the others' presence may be out of date.
        let presence = node.presence();
        let is_seen = presence.cut_off().is_none() && presence.is_there(&member.public_key);
        if is_seen || is_connected(node, &member.address, now) {
            running_weight += weight;
        } else {
            missing.push(title(state.name_of(&member.address), &member.address.to_string()));
        }
    }

    if !exceeds_two_thirds(running_weight, staying_weight) {
        let message =
            format!("too few of those who stay are running; missing: {}", missing.join(", "));
        let action = "wait until they run, or name them too if they are gone for good";
        return Err(ApiError::unprocessable("too_few", message, action));
    }
    Ok(staying.len())
}

/// Whether a member is this node, or one of its peers.
fn is_connected(node: &Node, member: &Address, now: Now) -> bool {
    let text = Some(member.to_string());
    *member == node.address() || node.peers(now).iter().any(|peer| peer.address == text)
}
