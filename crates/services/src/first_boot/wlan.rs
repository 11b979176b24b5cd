//! The section `[wlan]`: turns the name and the password of a wifi into the file of wpa_supplicant.

use hypernode_core::types::hex;
use pbkdf2::pbkdf2_hmac_array;
use serde::Deserialize;
use sha1::Sha1;

use super::change::SystemChange;

/// The codes of ISO 3166-1, that of Kosovo, and 00 for the rules that hold everywhere.
const COUNTRIES: &str = "00 AD AE AF AG AI AL AM AO AQ AR AS AT AU AW AX AZ BA BB BD BE BF BG BH BI BJ BL BM BN BO BQ BR BS BT BV BW BY BZ CA CC \
    CD CF CG CH CI CK CL CM CN CO CR CU CV CW CX CY CZ DE DJ DK DM DO DZ EC EE EG EH ER ES ET FI FJ FK FM FO FR GA GB GD GE \
    GF GG GH GI GL GM GN GP GQ GR GS GT GU GW GY HK HM HN HR HT HU ID IE IL IM IN IO IQ IR IS IT JE JM JO JP KE KG KH KI KM \
    KN KP KR KW KY KZ LA LB LC LI LK LR LS LT LU LV LY MA MC MD ME MF MG MH MK ML MM MN MO MP MQ MR MS MT MU MV MW MX MY MZ \
    NA NC NE NF NG NI NL NO NP NR NU NZ OM PA PE PF PG PH PK PL PM PN PR PS PT PW PY QA RE RO RS RU RW SA SB SC SD SE SG SH \
    SI SJ SK SL SM SN SO SR SS ST SV SX SY SZ TC TD TF TG TH TJ TK TL TM TN TO TR TT TV TW TZ UA UG UM US UY UZ VA VC VE VG \
    VI VN VU WF WS XK YE YT ZA ZM ZW";

/// The contents of the section `[wlan]`.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Wlan {
    ssid: Option<String>,
    /// The SSID in hex, for one that is not valid text.
    ssid_hex: Option<String>,
    password: Option<String>,
    #[serde(default)]
    password_encrypted: bool,
    #[serde(default)]
    hidden: bool,
    country: Option<String>,
    #[serde(default)]
    key_mgmt: KeyManagement,
}

/// How clients authenticate to the wifi.
#[derive(Deserialize, Default, Clone, Copy, PartialEq, Eq)]
#[serde(rename_all = "kebab-case")]
enum KeyManagement {
    /// WPA with a password, or an open network if no password is given.
    #[default]
    WpaPsk,
    /// WPA3. Only if it is asked for: it cannot work with the firmware of a Pi's own wifi.
    Sae,
    None,
    Owe,
}

/// A mistake in the section.
#[derive(Debug, thiserror::Error)]
pub(crate) enum WlanError {
    #[error("ssid is missing: the name of the wifi")]
    MissingSsid,
    #[error("ssid: the name of a wifi has 1 to 32 characters")]
    BadSsid,
    #[error("password is missing: a wifi with WPA3 has one")]
    MissingPassword,
    #[error("password: WPA3 needs the password itself, not an encrypted one")]
    EncryptedForWpa3,
    #[error("password: an encrypted one has 64 digits")]
    BadKey,
    #[error("password: that of a wifi has 8 to 63 characters, or is a key of 64 digits")]
    BadPassword,
    #[error("country: {0:?} has to be the two letters of a country, such as DE, GB or US")]
    UnknownCountry(String),
}

impl Wlan {
    /// The changes to the system, or the mistake in the section.
    pub(crate) fn changes(self) -> Result<Vec<SystemChange>, WlanError> {
        let ssid = match (&self.ssid, &self.ssid_hex) {
            (_, Some(hex)) => hex.clone(),
            (Some(name), None) => hex::encode(name.as_bytes()),
            (None, None) => return Err(WlanError::MissingSsid),
        };
        let name = hex::decode(&ssid.to_ascii_lowercase()).map_err(|_| WlanError::BadSsid)?;
        if !(1..=32).contains(&name.len()) {
            return Err(WlanError::BadSsid);
        }

        let country = parse_country_code(self.country.as_deref().unwrap_or("00"))?;
        let hidden = u8::from(self.hidden);
        let key = self.auth_config_lines(&name)?;
        let text = format!(
            "country={country}\nnetwork={{\n  ssid={ssid}\n  scan_ssid={hidden}\n  {key}\n}}\n"
        );
        let path = "/etc/wpa_supplicant/wpa_supplicant-wlan0.conf".into();
        let service = "wpa_supplicant@wlan0.service";
        Ok(vec![
            SystemChange::File { path, text, mode: 0o600 },
            SystemChange::command(&["systemctl", "enable", service]),
            SystemChange::command(&["systemctl", "--no-block", "restart", service]),
        ])
    }

    /// The authentication lines for wpa_supplicant's configuration.
    fn auth_config_lines(&self, ssid: &[u8]) -> Result<String, WlanError> {
        let password = self.password.as_deref().filter(|password| !password.is_empty());
        let Some(password) = password else {
            return match self.key_mgmt {
                KeyManagement::Owe => Ok("key_mgmt=OWE\n  ieee80211w=2".to_owned()),
                KeyManagement::None | KeyManagement::WpaPsk => Ok("key_mgmt=NONE".to_owned()),
                KeyManagement::Sae => Err(WlanError::MissingPassword),
            };
        };

        if self.password_encrypted && self.key_mgmt == KeyManagement::Sae {
            return Err(WlanError::EncryptedForWpa3);
        }
        // Imager lets people type the key itself, and does not mark it as encrypted.
        let is_key = password.len() == 64 && is_hex(password);
        if self.password_encrypted && !is_key {
            return Err(WlanError::BadKey);
        }
        let is_passphrase =
            (8..=63).contains(&password.len()) && !password.contains(char::is_control);
        if !is_key && !is_passphrase {
            return Err(WlanError::BadPassword);
        }
        if self.key_mgmt == KeyManagement::Sae {
            let password = hex::encode(password.as_bytes());
            return Ok(format!("key_mgmt=SAE\n  ieee80211w=2\n  sae_password={password}"));
        }

        if is_key {
            return Ok(format!("psk={password}"));
        }
        // In the file of wpa_supplicant a quote may end the password, and the rest be a comment.
        if password.contains('"') {
            return Ok(format!("psk={}", derive_key(password, ssid)));
        }
        Ok(format!("psk=\"{password}\""))
    }
}

/// The key that `wpa_passphrase` prints (IEEE 802.11, annex J.4).
fn derive_key(password: &str, ssid: &[u8]) -> String {
    hex::encode(&pbkdf2_hmac_array::<Sha1, 32>(password.as_bytes(), ssid, 4096))
}

/// The code of a country. With one that does not exist, the wifi would lack channels.
fn parse_country_code(typed: &str) -> Result<String, WlanError> {
    let code = match typed.trim().to_ascii_uppercase().as_str() {
        "UK" => "GB".to_owned(),
        code => code.to_owned(),
    };
    if !COUNTRIES.split(' ').any(|country| country == code) {
        return Err(WlanError::UnknownCountry(typed.to_owned()));
    }
    Ok(code)
}

fn is_hex(text: &str) -> bool {
    text.bytes().all(|letter| letter.is_ascii_hexdigit())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn auth_lines(section: &str) -> Result<String, WlanError> {
        toml::from_str::<Wlan>(section).unwrap().auth_config_lines(b"home")
    }

    #[test]
    fn password_with_a_quote_becomes_its_key() {
        // The key is that of Python's `hashlib.pbkdf2_hmac`.
        let expected = "psk=e8420bbcb7520b25ec7354f10b1018e9661f3873b573e8ebf39ade5853bc792b";
        assert_eq!(auth_lines(r#"password = 'k7"Qp#2vLx'"#).unwrap(), expected);
    }

    #[test]
    fn typed_key_is_taken_as_it_is_and_under_wpa3_as_a_password() {
        let key = "0123456789abcdeF".repeat(4);
        assert_eq!(auth_lines(&format!("password = '{key}'")).unwrap(), format!("psk={key}"));
        let wpa3 = auth_lines(&format!("password = '{key}'\nkey_mgmt = 'sae'")).unwrap();
        assert!(wpa3.ends_with(&format!("sae_password={}", hex::encode(key.as_bytes()))));
        assert!(auth_lines(&format!("password = '{}'", "x".repeat(64))).is_err());
    }
}
