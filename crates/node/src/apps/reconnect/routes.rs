//! The routes that choose a mailbox or a DNS name, and that make and take an address card.

use hypernode_core::contract::event::Input;
use hypernode_core::types::host_port::{HostPort, is_home_name};
use hypernode_core::types::key::Verifier;
use hypernode_core::types::network::Source;
use hypernode_core::types::peer_record::PeerRecord;

use super::{ReconnectApp, letter};
use crate::api_types::{ReconnectChange, ReconnectDocument, display_name};
use crate::http::api::Access::Write;
use crate::http::api::route::Handler::{Async, Sync};
use crate::http::api::route::{Route, get, post};
use crate::http::api::{ApiError, ApiRequest, ApiResult, ok};
use crate::settings::mailbox::MailboxChoice;

const SCHEMA: &str = "hypernode.reconnect/1";

pub(super) fn routes() -> Vec<Route> {
    vec![
        get("/v1/reconnect", Write, Sync(|request| ok(SCHEMA, describe(request)?)))
            .summary("How members are found after a new address"),
        post("/v1/reconnect", Write, Async(|request| Box::pin(change(request))))
            .summary("Set the mailbox or a DNS name, or make or paste a line"),
    ]
}

fn describe(request: &ApiRequest<'_>) -> Result<ReconnectDocument, ApiError> {
    let engine = request.engine();
    let settings = &request.handle.settings;
    if engine.network().source != Source::Members {
        let message = "on a public network, members find each other through the PoW ledger";
        return Err(ApiError::unprocessable("public", message, "there is nothing to set"));
    }

    let mut configured = Vec::new();
    if settings.configured.mailbox.is_some() {
        configured.push("mailbox".to_owned());
    }
    if settings.configured.public_name().is_some() {
        configured.push("name".to_owned());
    }

    let missing = engine.node()?.member_addresses().into_iter().filter(|member| member.is_missing);
    Ok(ReconnectDocument {
        mailbox: settings.in_force().mailbox.as_ref().map(|choice| choice.as_str().to_owned()),
        mailbox_error: request.app::<ReconnectApp>().error.borrow().clone(),
        name: engine.public_host().filter(|host| host.name().is_some()).cloned(),
        configured,
        warning: request.handle.address_warning.borrow().as_ref().map(|reason| reason.text.clone()),
        missing: missing.map(|member| display_name(engine.names(), &member.key)).collect(),
        line: None,
        dialling: None,
        hosts: Vec::new(),
    })
}

/// Checks all parts of the request before it changes anything.
async fn change(request: &ApiRequest<'_>) -> ApiResult {
    let ReconnectChange { mailbox, name, line_to, paste } =
        request.parse_json_body("bad_reconnect")?;

    for key in describe(request)?.configured {
        let is_changed = if key == "name" { name.is_some() } else { mailbox.is_some() };
        if is_changed {
            let message = format!("the node's configuration sets the {key}");
            let action = "change it there, or take it out";
            return Err(ApiError::conflict("configured", &message, action));
        }
    }

    let mailbox = mailbox.as_deref().map(MailboxChoice::parse).transpose();
    let mailbox = mailbox
        .map_err(|why| ApiError::bad_request("bad_mailbox", why).with_advice("correct it"))?;
    let name = name.map(|typed| parse_name(request, &typed)).transpose()?;
    let theirs = paste.map(|text| read_address_card(request, &text)).transpose()?;
    let ours = match line_to {
        Some(address) => Some(sign_address_card(request, &address).await?),
        None => None,
    };

    if mailbox.is_some() || name.is_some() {
        // The task judges the new settings at its next tick.
        request.handle.address_warning.take();
    }
    request.handle.settings.change(request.context(), |settings| {
        if let Some(mailbox) = mailbox {
            settings.mailbox = Some(mailbox.as_str().to_owned());
        }
        if let Some(name) = name {
            settings.public_name = name.map(|host| host.to_string());
        }
    })?;

    let mut document = describe(request)?;
    if let Some(PeerRecord { key, hosts, .. }) = theirs {
        request.handle.engine_mut().tell(Input::MemberMoved { member: key, hosts: hosts.clone() });
        document.dialling = Some(display_name(request.engine().names(), &key));
        document.hosts = hosts;
    }
    if let Some(record) = ours {
        document.line = Some(letter::encode_address_card(&record));
        document.hosts = record.hosts;
    }
    ok(SCHEMA, document)
}

/// Reads a host as people copy it from a browser. The port defaults to the one that members dial.
fn parse_host(request: &ApiRequest<'_>, typed: &str) -> Result<Option<HostPort>, ApiError> {
    if typed.trim().is_empty() {
        return Ok(None);
    }

    let host = typed.split_once("://").map_or(typed, |(_, rest)| rest);
    let host = host.split('/').next().unwrap_or_default().trim();
    let own = request.handle.hosts_with(None);
    let port = own.iter().find_map(HostPort::endpoint).unwrap_or(request.engine().listen()).port;
    let spellings = [host.to_owned(), format!("{host}:{port}"), format!("[{host}]:{port}")];
    if let Some(host) = spellings.iter().find_map(|spelling| spelling.parse().ok()) {
        return Ok(Some(host));
    }

    Err(ApiError::bad_request("bad_address", "this is neither a name nor an internet address")
        .with_advice("write it like anna.example.org or 203.0.113.1"))
}

fn parse_name(request: &ApiRequest<'_>, typed: &str) -> Result<Option<HostPort>, ApiError> {
    let why = match parse_host(request, typed)? {
        Some(HostPort::Ip(_)) => "this is an address, which can change",
        Some(HostPort::Name(name, _)) if is_home_name(name.as_str()) => {
            "this name works only in your home"
        }
        name => return Ok(name),
    };
    let advice = "give the name that your router shows under dynamic DNS, such as anna.example.org";
    Err(ApiError::bad_request("bad_name", why).with_advice(advice))
}

async fn sign_address_card(
    request: &ApiRequest<'_>,
    address: &str,
) -> Result<PeerRecord, ApiError> {
    let hosts = match parse_host(request, address)? {
        Some(given) => vec![given],
        None => request.handle.hosts_with(request.handle.look_up_outer_ip().await),
    };
    if hosts.is_empty() {
        return Err(ApiError::no_address("give the address that your router shows"));
    }
    Ok(request.engine().sign_hosts(hosts, request.now()))
}

fn read_address_card(request: &ApiRequest<'_>, text: &str) -> Result<PeerRecord, ApiError> {
    let record = letter::find_address_card(text).map_err(|why| {
        ApiError::bad_request("bad_line", format!("this is no line to reconnect: {why}"))
            .with_advice("copy all of it, from hnat1 to its end")
    })?;

    let engine = request.engine();
    let is_member =
        engine.node()?.sealed_state().member(&engine.network().address_of(&record.key)).is_some();
    let (message, advice) = if record.key == engine.public_key() {
        ("this is the line of this board", "send it to another member, who pastes it there")
    } else if !is_member || !record.is_signed(engine.network(), &Verifier::remembering(1)) {
        ("this line is from no member of this network", "ask a member for a line")
    } else {
        return Ok(record);
    };
    Err(ApiError::unprocessable("wrong_line", message, advice))
}
