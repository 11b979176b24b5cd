//! The routes for what the page may change, and for its QR codes.

use hypernode_core::contract::event::Request;
use hypernode_core::types::contact::Contact;
use hypernode_core::types::network::Source;
use hypernode_units::time_zone;
use qrcodegen::{QrCode, QrCodeEcc};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use super::ApiError;
use super::answer::{ApiResult, ask_core, ok};
use super::request::ApiRequest;
use crate::settings::contact::{parse_contact, why_not_public, why_unusable};
use crate::settings::row::{Form, Given};
use crate::settings::{SettingKey, Settings};

/// The longest text of a QR code. A phone could not read a longer one from a screen.
const QR_TEXT_BYTES_MAX: usize = 1024;

/// Settings by their keys in the table.
type PageValues = Map<String, Value>;

/// The settings that are in force (`hypernode.settings/1`).
#[derive(Serialize)]
struct SettingsDocument {
    #[serde(flatten)]
    values: PageValues,
    /// Why the contact cannot work, or why only this board writes to it.
    contact_note: Option<String>,
    /// Like `contact_note`, for the second contact.
    second_contact_note: Option<String>,
    /// The zone that counts while the owner has chosen none.
    system_time_zone: String,
    /// The settings that the configuration gives, and that the API therefore cannot change.
    configured: Vec<&'static str>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct QrRequest {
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
    let settings = &request.handle.settings;
    let access = request.client.access;
    let mut visible = Settings::clone(&settings.in_force());
    let [contact_note, second_contact_note] =
        visible.contacts().map(|contact| contact_note(&contact?));
    [visible.contact, visible.second_contact] =
        visible.contacts().map(|contact| access.visible_contact(contact));

    let values = SettingKey::on_page().map(|key| (key.name().to_owned(), visible.page_value(key)));
    let configured = SettingKey::on_page().filter(|key| settings.configured.is_set(*key));
    let document = SettingsDocument {
        values: values.collect(),
        contact_note,
        second_contact_note,
        system_time_zone: time_zone::system_name().unwrap_or_else(|| "UTC".to_owned()),
        configured: configured.map(SettingKey::name).collect(),
    };
    ok("hypernode.settings/1", document)
}

/// Why a contact cannot work, or why only this board writes to it.
fn contact_note(contact: &Contact) -> Option<String> {
    why_unusable(contact).or_else(|| why_not_public(contact).map(str::to_owned))
}

/// Changes the settings that the request names. It checks all values before it saves any.
pub(crate) async fn change(request: &ApiRequest<'_>) -> ApiResult {
    let values: PageValues = request.parse_json_body("bad_settings")?;
    let settings = &request.handle.settings;

    let mut saved = settings.saved().clone();
    let mut concerns_watchers = false;
    for (name, value) in &values {
        let key = SettingKey::on_page().find(|key| key.name() == name).ok_or_else(|| {
            let known = Vec::from_iter(SettingKey::on_page().map(SettingKey::name)).join(", ");
            ApiError::bad_request(
                "bad_settings",
                format!("unknown field {name:?}, expected one of {known}"),
            )
        })?;
        if !value.is_null() {
            saved.copy(key, &check(request, key, value)?);
            concerns_watchers |= matches!(
                key,
                SettingKey::Contact
                    | SettingKey::SecondContact
                    | SettingKey::TimeZone
                    | SettingKey::BoardName
            );
        }
    }

    settings.change(request.context(), |present| *present = saved)?;
    if concerns_watchers {
        // The core learns of the change only before its next input, so send it one that does nothing.
        ask_core(request.context(), Request::Watch(Box::default())).await?;
    }
    show(request)
}

/// Returns settings with the new value, if the page may set it.
fn check(request: &ApiRequest<'_>, key: SettingKey, value: &Value) -> Result<Settings, ApiError> {
    let mut settings = request.handle.settings.configured.clone();
    let name = key.name();
    let text = key.text_of(value).ok_or_else(|| {
        let form = if key.row().form == Form::List { "a list of texts" } else { "a text" };
        ApiError::bad_request("bad_settings", format!("`{name}` must be {form}"))
    })?;

    if key == SettingKey::Follow && settings.network.source != Source::Ledger {
        let message = "on a network of friends you get alerts about every member";
        return Err(ApiError::unprocessable("not_public", message, "there is nothing to choose"));
    }
    if settings.is_set(key) {
        let message = format!("the node's configuration sets `{name}`");
        return Err(ApiError::conflict("configured", &message, "change it there, or take it out"));
    }

    let given = Given::text(&text);
    let code = match key {
        SettingKey::Contact | SettingKey::SecondContact if !given.text.is_empty() => {
            // The configuration may have a contact that cannot work, but the page refuses it.
            parse_contact(&text).map_err(|why| bad_value_error("bad_contact", why))?;
            "bad_contact"
        }
        SettingKey::TimeZone => "bad_time_zone",
        SettingKey::Follow => "bad_follow",
        SettingKey::BoardName => "bad_board_name",
        _ => "bad_settings",
    };
    settings.set(key, &given).map_err(|why| bad_value_error(code, why))?;
    Ok(settings)
}

fn bad_value_error(code: &'static str, why: String) -> ApiError {
    ApiError::bad_request(code, why).with_advice("correct it")
}

pub(crate) async fn encode_qr_code(request: &ApiRequest<'_>) -> ApiResult {
    let QrRequest { text } = request.parse_json_body("bad_text")?;
    if !(1..=QR_TEXT_BYTES_MAX).contains(&text.len()) {
        let message = format!("the text of a QR code has 1 to {QR_TEXT_BYTES_MAX} bytes");
        return Err(ApiError::bad_request("bad_text", message));
    }
    let code = request
        .handle
        .compute(move || QrCode::encode_text(&text, QrCodeEcc::Low).expect("it holds 2,953 bytes"))
        .await;
    let rows = (0..code.size()).map(|y| qr_row(&code, y)).collect();
    ok("hypernode.qr/1", QrDocument { size: code.size(), rows })
}

fn qr_row(code: &QrCode, y: i32) -> String {
    (0..code.size()).map(|x| if code.get_module(x, y) { '1' } else { '0' }).collect()
}
