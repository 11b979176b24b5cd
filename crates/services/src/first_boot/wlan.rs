//! The section `[wlan]`: turns the name and the password of a wifi into the file of wpa_supplicant.

use hypernode_core::types::hex;
use serde::Deserialize;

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

impl Wlan {
    /// The changes to the system, or the mistake in the section.
    pub(crate) fn changes(self) -> Result<Vec<SystemChange>, String> {
        let ssid = match (&self.ssid, &self.ssid_hex) {
            (_, Some(hex)) => hex.clone(),
            (Some(name), None) => hex::encode(name.as_bytes()),
            (None, None) => return Err("ssid is missing: the name of the wifi".to_owned()),
        };
        if !(2..=64).contains(&ssid.len()) || ssid.len() % 2 > 0 || !is_hex(&ssid) {
            return Err("ssid: the name of a wifi has 1 to 32 characters".to_owned());
        }
        let country = parse_country_code(self.country.as_deref().unwrap_or("00"))?;
        let (hidden, key) = (u8::from(self.hidden), self.auth_config_lines()?);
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
    fn auth_config_lines(&self) -> Result<String, String> {
        let password = self.password.as_deref().filter(|password| !password.is_empty());
        let Some(password) = password else {
            return match self.key_mgmt {
                KeyManagement::Owe => Ok("key_mgmt=OWE\n  ieee80211w=2".to_owned()),
                KeyManagement::None | KeyManagement::WpaPsk => Ok("key_mgmt=NONE".to_owned()),
                KeyManagement::Sae => {
                    Err("password is missing: a wifi with WPA3 has one".to_owned())
                }
            };
        };

        if self.password_encrypted && self.key_mgmt == KeyManagement::Sae {
            return Err("password: WPA3 needs the password itself, not an encrypted one".to_owned());
        }
        if self.password_encrypted {
            let is_right = password.len() == 64 && is_hex(password);
            let wrong = || "password: an encrypted one has 64 digits".to_owned();
            return is_right.then(|| format!("psk={password}")).ok_or_else(wrong);
        }

        if !(8..=63).contains(&password.len()) || password.contains(char::is_control) {
            return Err("password: that of a wifi has 8 to 63 characters".to_owned());
        }
        if self.key_mgmt == KeyManagement::Sae {
            let password = hex::encode(password.as_bytes());
            return Ok(format!("key_mgmt=SAE\n  ieee80211w=2\n  sae_password={password}"));
        }

        // In the file of wpa_supplicant the quote would end the password, and the rest would be a
        // comment.
        if password.contains('"') && password.contains('#') {
            return Err("password: one with both \" and # has to be given as the 64 digits that \
                        wpa_passphrase prints, with password_encrypted = true"
                .to_owned());
        }
        Ok(format!("psk=\"{password}\""))
    }
}

/// The code of a country. With one that does not exist, the wifi would lack channels.
fn parse_country_code(typed: &str) -> Result<String, String> {
    let code = match typed.trim().to_ascii_uppercase().as_str() {
        "UK" => "GB".to_owned(),
        code => code.to_owned(),
    };
    match COUNTRIES.split(' ').any(|it| it == code) {
        true => Ok(code),
        false => Err(format!(
            "country: {typed:?} has to be the two letters of a country, such as DE, GB or US"
        )),
    }
}

fn is_hex(text: &str) -> bool {
    text.bytes().all(|letter| letter.is_ascii_hexdigit())
}
