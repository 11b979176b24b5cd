//! The part of the API that makes invitations and join lines, revokes invitations, and declines
//! requests to join.

use hypernode_core::contract::discovery::Mapping;
use hypernode_core::contract::event::{Answer, InvitationRequest, Request};
use hypernode_core::contract::status::PortStatus;
use hypernode_core::node::Node;
use hypernode_core::rules::refusal::Refusal;
use hypernode_core::types::endpoint::{Endpoint, Family};
use hypernode_core::types::host_port::{HostPort, PEERS_MAX};
use hypernode_core::types::invitation::OpenInvitation;
use hypernode_core::types::key::PublicKey;
use hypernode_core::types::name::Name;
use serde::Serialize;

use super::answer::{ApiResult, ask_core, no_storage_error, ok};
use super::request::ApiRequest;
use super::{ApiContext, ApiError};
use crate::api_types::join_line::{self, JoinLineDocument};
use crate::api_types::{
    ENDPOINTS_MAX, EncodedInvitation, EndedInvitations, InvitationChange, InvitationDocument,
    PortDocument, one_time_key,
};
use crate::host::container::is_bridge_ip;
use crate::host::random;
use crate::net::discovery::route;

/// `hypernode.invite/1`, with what the page needs beside the invitation.
#[derive(Serialize)]
struct NewInvitation {
    #[serde(flatten)]
    invitation: EncodedInvitation,
    key: PublicKey,
    port: PortDocument,
}

/// The invitations that can be revoked (`hypernode.invitations/1`).
#[derive(Serialize)]
struct InvitationsDocument {
    invitations: Vec<ListedInvitation>,
    port: PortDocument,
}

#[derive(Serialize)]
struct ListedInvitation {
    key: PublicKey,
    until_hour: u32,
    /// In Unix seconds.
    until: u64,
    /// Who has asked to join with it.
    used_by: Option<Name>,
}

/// Lists our invitations that have not expired, and have led to no member.
pub(crate) fn list(request: &ApiRequest<'_>) -> ApiResult {
    let engine = request.engine();
    let now = request.now();
    let node = engine.node()?;
    let open = engine.read(|db| node.open_invitations(db, now))?;
    let invitations = open.into_iter().map(|open| describe_invitation(node, open)).collect();
    let port = describe_port(&node.status(now).ports, engine.listen());
    ok("hypernode.invitations/1", InvitationsDocument { invitations, port })
}

fn describe_invitation(node: &Node, open: OpenInvitation) -> ListedInvitation {
    let used = node.join_requests().find(|invited| invited.request.invitation == open.key);
    ListedInvitation {
        key: open.key,
        until_hour: open.until_hour,
        until: open.until().0 / 1000,
        used_by: used.map(|invited| invited.request.name),
    }
}

/// The join line of a public network. It adds hosts of today's members to those of the network
/// file, which may all be gone.
pub(crate) fn serve_join_line(request: &ApiRequest<'_>) -> ApiResult {
    let address = match request.query.text("address")? {
        Some(typed) => Some(HostPort::typed(&typed).map_err(ApiError::bad_query)?),
        None => None,
    };

    let engine = request.engine();
    let node = engine.node()?;
    let mut network = engine.network().clone();
    // Signed restarts would make the join line long, and a new node fetches them from its peers.
    network.checkpoints.clone_from(&engine.network_file().checkpoints);

    let named = join_line::hosts(&network);
    // An address in our home is of no use to strangers, unless the whole network is in that home.
    let is_local_network = named.iter().all(HostPort::is_private);
    let known = node.other_hosts().into_iter().chain(node.own_hosts());
    let known = known.filter(|host| is_local_network || !host.is_private());

    let mut added = Vec::new();
    for host in address.into_iter().chain(known) {
        if added.len() < ENDPOINTS_MAX && !named.contains(&host) && !added.contains(&host) {
            added.push(host);
        }
    }
    network.peers.truncate(PEERS_MAX - added.len());
    network.peers.extend(added);

    let document = JoinLineDocument::new(&network).map_err(|error| {
        ApiError::unprocessable(error.code(), error.to_string(), error.action())
    })?;
    ok("hypernode.join_line/1", document)
}

/// An invitation for the owner of a one-time key. The node does not remember it.
pub(crate) fn sign_for_key(request: &ApiRequest<'_>) -> ApiResult {
    let Ok(key) = request.path_parameter.parse() else {
        return Err(ApiError::bad_request("bad_key", "a public key is 32 bytes in hex"));
    };
    ok("hypernode.invitation/1", sign(request.context(), &key)?)
}

/// Makes or revokes invitations, or declines a request to join.
pub(crate) async fn change_invitations(request: &ApiRequest<'_>) -> ApiResult {
    let change = request.parse_json_body("bad_invitation")?;
    if let InvitationChange::Make { key } = change {
        let document = sign_with_present_address(request, &key).await?;
        submit_request(request.context(), request_to_remember(key, &document)).await?;
        return ok("hypernode.invitation/1", document);
    }
    if let InvitationChange::Line { address } = &change {
        let address = address.as_deref().unwrap_or_default().trim();
        return create_full_invitation(request, address).await;
    }
    let (revocation, ended) = plan_revocation(request.context(), &change)?;
    submit_request(request.context(), revocation).await?;
    ok("hypernode.revoked/1", ended)
}

/// The request with which the core remembers an invitation, so that it can be revoked.
fn request_to_remember(key: PublicKey, document: &InvitationDocument) -> InvitationRequest {
    let until_hour = document.voucher().map_or(0, |voucher| voucher.until_hour);
    InvitationRequest::Remember(OpenInvitation { key, until_hour })
}

/// Makes a one-time key and answers with the complete invitation, for clients that cannot make a
/// key.
async fn create_full_invitation(request: &ApiRequest<'_>, address: &str) -> ApiResult {
    let context = request.context();
    let address = match address {
        "" => None,
        typed => Some(
            HostPort::typed(typed).map_err(|why| ApiError::bad_request("bad_invitation", why))?,
        ),
    };

    let secret = random::bytes()?;
    let key = one_time_key(&secret).public();
    let document = sign_with_present_address(request, &key).await?;
    let remember = request_to_remember(key, &document);
    let invitation = document
        .complete_with_secret(secret, address)
        .ok_or_else(|| ApiError::no_address("give its address, such as 192.168.1.11:6969"))?;
    submit_request(context, remember).await?;

    let engine = context.engine.borrow();
    let port = describe_port(&engine.node_status(context.clock.now())?.ports, engine.listen());
    ok("hypernode.invite/1", NewInvitation { invitation, key, port })
}

/// Signs an invitation that names our current address. The core's address is not enough: it knows
/// no public one before a friend has joined, and an old one after the node has moved.
async fn sign_with_present_address(
    request: &ApiRequest<'_>,
    key: &PublicKey,
) -> Result<InvitationDocument, ApiError> {
    let document = sign(request.context(), key)?;
    let outer_ip = request.handle.look_up_outer_ip_if_allowed().await;
    request.handle.wait_for_first_address().await;
    Ok(InvitationDocument { own: request.handle.hosts_with(outer_ip), ..document })
}

fn sign(context: &ApiContext, key: &PublicKey) -> Result<InvitationDocument, ApiError> {
    let engine = context.engine.borrow();
    let node = engine.node()?;
    let id = engine.network().id();
    let now = context.clock.now();
    let document =
        InvitationDocument::new(node, id, key, now).ok_or_else(ApiError::cannot_invite)?;
    Ok(InvitationDocument { others: promising_hosts(node, engine.entry_points()), ..document })
}

/// The hosts of other members, beginning with those at which a newcomer most likely gets through.
///
/// The only open port may be that of a member that is off just now, so such members count too.
fn promising_hosts(node: &Node, entry_points: &[HostPort]) -> Vec<HostPort> {
    let mut hosts = node.other_hosts();
    for absent in node.unreached() {
        let known = absent.tried.iter().filter_map(|attempt| HostPort::typed(&attempt.host).ok());
        // A founder learns its public address only a while after its first friend has joined.
        let is_hidden = known.clone().all(|host| host.is_private());
        let substitutes = if is_hidden { entry_points } else { &[] };
        for host in known.chain(substitutes.iter().cloned()) {
            if !hosts.contains(&host) {
                hosts.push(host);
            }
        }
    }
    // We have come in through one of the entry points ourselves.
    hosts.sort_by_key(|host| (host.is_private(), !entry_points.contains(host)));
    hosts
}

/// Prepares the core's request to revoke invitations or decline a joiner, and the answer that says
/// what it ends.
fn plan_revocation(
    context: &ApiContext,
    change: &InvitationChange,
) -> Result<(InvitationRequest, EndedInvitations), ApiError> {
    let engine = context.engine.borrow();
    let now = context.clock.now();
    let node = engine.node()?;

    let invitations = match *change {
        // `Make` and `Line` never get here, since the caller has answered them.
        InvitationChange::Make { .. }
        | InvitationChange::Line { .. }
        | InvitationChange::RevokeAll => engine.read(|db| node.open_invitations(db, now))?,
        InvitationChange::Revoke { key, until_hour } => {
            let applicant = node.applicant_of(&key).map(|key| engine.network().address_of(&key));
            if applicant.is_some_and(|address| node.sealed_state().registered(&address).is_some()) {
                let message = "who has used this invitation is a member already";
                let action = "see `hypernode members drop --help`";
                return Err(ApiError::unprocessable("used", message, action));
            }
            vec![OpenInvitation { key, until_hour }]
        }
        InvitationChange::Decline { public_key } => {
            let found =
                node.join_requests().find(|invited| invited.request.applicant == public_key);
            let invited =
                found.ok_or_else(|| ApiError::not_found("nobody with this key wants to join"))?;
            let key = invited.request.invitation;
            let until_hour = invited.request.voucher.until_hour;
            // We can revoke only our own invitations.
            if invited.inviter != node.public_key() {
                let ended = EndedInvitations { revoked: 0, requests: vec![invited.request.name] };
                return Ok((InvitationRequest::Decline(key), ended));
            }
            vec![OpenInvitation { key, until_hour }]
        }
    };

    let ended = summarize_revocation(node, &invitations);
    Ok((InvitationRequest::Revoke(invitations), ended))
}

fn summarize_revocation(node: &Node, invitations: &[OpenInvitation]) -> EndedInvitations {
    let requests = node.join_requests().map(|invited| &invited.request);
    let requests = requests.filter(|request| {
        invitations.iter().any(|invitation| invitation.key == request.invitation)
    });
    EndedInvitations {
        revoked: invitations.len(),
        requests: requests.map(|request| request.name).collect(),
    }
}

async fn submit_request(context: &ApiContext, request: InvitationRequest) -> Result<(), ApiError> {
    match ask_core(context, Request::Invitation(Box::new(request))).await? {
        Answer::Acknowledged(Ok(())) => Ok(()),
        Answer::Acknowledged(Err(Refusal::PoolFull)) => Err(ApiError::unprocessable(
            "not_revoked",
            "not all could be revoked: a member can revoke 64 invitations of its own in two weeks, and none that has expired",
            "an invitation admits nobody: decline the requests that you do not want",
        )),
        Answer::Acknowledged(Err(_)) => Err(ApiError::cannot_invite()),
        _ => Err(no_storage_error()),
    }
}

/// Describes the IPv4 port if there is one, since every friend can use that, and it is the one
/// that routers forward.
fn describe_port(ports: &[PortStatus], listen: Endpoint) -> PortDocument {
    let ipv4_port = ports.iter().find(|port| port.endpoint.family() == Family::V4);
    let port = ipv4_port.or(ports.first());
    let family = port.map_or(Family::V4, |port| port.endpoint.family());
    let endpoint = port.map(|port| port.endpoint);
    let local_ip = route::local_ip(listen, family);
    let router_ip = route::router(Family::V4, 0).map(|router| router.ip());
    PortDocument {
        state: port.and_then(|port| port.state),
        number: listen.port,
        local_ip: local_ip.filter(|ip| !is_bridge_ip(listen, *ip)),
        public: endpoint.filter(|endpoint| !HostPort::Ip(*endpoint).is_private()),
        router_ip: router_ip.filter(|ip| !is_bridge_ip(listen, *ip)),
        is_mapped: port.is_some_and(|port| matches!(port.mapping, Mapping::Granted(_))),
    }
}
