//! The routes for what the page may change, and for its QR codes.

use hypernode_core::contract::event::Request;
use hypernode_core::types::contact::Contact;
use hypernode_core::types::network::Source;
use qrcodegen::{QrCode, QrCodeEcc};
use serde::{Deserialize, Serialize};

use super::ApiError;
use super::answer::{ApiResult, ask_core, ok};
use super::request::ApiRequest;
use crate::shell::http::contact::{parse_contact, why_not_public, why_unusable};
use crate::shell::http::document::parse_followed;

/// The longest text of a QR code. A phone could not read a longer one from a screen.
const QR_TEXT_BYTES_MAX: usize = 1024;

/// The settings that are in force (`hypernode.settings/1`).
#[derive(Serialize)]
struct SettingsDocument {
    contact: Option<Contact>,
    /// Why the contact cannot work, or why only this board writes to it.
    contact_note: Option<String>,
    /// The members of a public network about which the owner gets alerts.
    follow: Vec<String>,
    /// The settings that the configuration gives, and that the API therefore cannot change.
    configured: Vec<&'static str>,
}

/// The body of `POST /v1/settings`. What it leaves out stays as it is.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct SettingsChange {
    /// The contact as people type it; empty for none.
    contact: Option<String>,
    /// The whole list of members to follow, by address or name.
    follow: Option<Vec<String>>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct QrOrder {
    text: String,
}

/// The squares of a QR code (`hypernode.qr/1`).
#[derive(Serialize)]
struct QrDocument {
    size: i32,
    /// A character for each square, where `1` is a dark one.
    rows: Vec<String>,
}

pub(crate) fn show(request: &ApiRequest<'_>) -> ApiResult {
    let contact = request.engine().contact().cloned();
    let note = |it| why_unusable(it).or_else(|| why_not_public(it).map(str::to_owned));
    let contact_note = contact.as_ref().and_then(note);
    let contact = request.client.access.visible_contact(contact);
    let settings = &request.service.settings;
    let mut configured = Vec::from_iter(settings.is_contact_configured().then_some("contact"));
    configured.extend(settings.is_follow_configured().then_some("follow"));
    let follow = settings.followed();
    ok("hypernode.settings/1", SettingsDocument { contact, contact_note, follow, configured })
}

pub(crate) async fn change(request: &ApiRequest<'_>) -> ApiResult {
    let SettingsChange { contact, follow } = request.parse_json_body("bad_settings")?;
    let contact = contact.map(|typed| check_contact(request, &typed)).transpose()?;
    let follow = follow.map(|typed| check_follow(request, &typed)).transpose()?;
    let has_contact = contact.is_some();
    request.service.settings.change(request.context, |settings| {
        if let Some(contact) = contact {
            settings.contact = contact;
        }
        if let Some(follow) = follow {
            settings.follow = follow;
        }
    })?;
    if has_contact {
        // The core learns the contact before its next input. This request changes nothing else.
        ask_core(request.context, Request::Watch(Box::default())).await?;
    }
    show(request)
}

fn check_contact(request: &ApiRequest<'_>, typed: &str) -> Result<Option<Contact>, ApiError> {
    if request.service.settings.is_contact_configured() {
        let message = "the node's configuration sets the contact";
        return Err(ApiError::conflict("configured", message, "change it there, or take it out"));
    }
    let contact = (!typed.trim().is_empty()).then(|| parse_contact(typed)).transpose();
    contact.map_err(|why| ApiError::bad_request("bad_contact", why).with_advice("correct it"))
}

fn check_follow(request: &ApiRequest<'_>, typed: &[String]) -> Result<Vec<String>, ApiError> {
    if request.engine().network().source != Source::Ledger {
        let message = "on a network of friends you get alerts about every member";
        return Err(ApiError::unprocessable("not_public", message, "there is nothing to choose"));
    }
    if request.service.settings.is_follow_configured() {
        let message = "the node's configuration sets `follow`";
        return Err(ApiError::conflict("configured", message, "change it there, or take it out"));
    }
    parse_followed(&typed.join(","))
        .map_err(|why| ApiError::bad_request("bad_follow", why).with_advice("correct the list"))
}

pub(crate) async fn encode_qr_code(request: &ApiRequest<'_>) -> ApiResult {
    let QrOrder { text } = request.parse_json_body("bad_text")?;
    if !(1..=QR_TEXT_BYTES_MAX).contains(&text.len()) {
        let message = format!("the text of a QR code has 1 to {QR_TEXT_BYTES_MAX} bytes");
        return Err(ApiError::bad_request("bad_text", message));
    }
    let encode = move || QrCode::encode_text(&text, QrCodeEcc::Low).expect("it holds 2,953 bytes");
    let code = request.service.compute(encode).await;
    let row = |y| (0..code.size()).map(|x| if code.get_module(x, y) { '1' } else { '0' }).collect();
    ok(
        "hypernode.qr/1",
        QrDocument { size: code.size(), rows: (0..code.size()).map(row).collect() },
    )
}
