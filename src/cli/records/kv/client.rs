//! Asks the routes below `/v1/kv`, of a node or a gateway.

use std::path::Path;
use std::time::Duration;

use ct_codecs::{Base64, Decoder};
use serde_json::Value;

use crate::cli::failure::Failure;
use crate::cli::input::api::{self, Api, TOKEN};

/// A write may wait for the slot of a dead member. The store gives up before we do.
const TIME: Duration = Duration::from_secs(45);

/// One key space.
pub struct Client {
    api: Api,
    space: Option<String>,
}

impl Client {
    /// By the options that all these commands have.
    pub fn new(
        api: Option<&Path>,
        config: Option<&Path>,
        space: Option<String>,
    ) -> Result<Client, Failure> {
        Ok(Client { api: Api::choose(api, config)?.waiting(TIME), space })
    }

    /// A GET with those options that have a value.
    pub fn get(&self, route: &str, options: &[(&str, Option<String>)]) -> Result<Value, Failure> {
        self.api.value(&self.path(route, options)).map_err(about_token)
    }

    /// A POST, and its answer without the schema.
    pub fn post(&self, route: &str, body: &Value) -> Result<Value, Failure> {
        let mut answer: Value =
            api::parse(&self.api.post(&self.path(route, &[]), body).map_err(about_token)?)?;
        answer.as_object_mut().and_then(|fields| fields.remove("schema"));
        Ok(answer)
    }

    fn path(&self, route: &str, options: &[(&str, Option<String>)]) -> String {
        let space = [("space", self.space.clone())];
        let given =
            options.iter().chain(&space).filter_map(|(name, value)| Some((name, value.as_ref()?)));
        format!(
            "/v1/kv{route}?{}",
            form_urlencoded::Serializer::new(String::new()).extend_pairs(given).finish()
        )
    }
}

fn about_token(failure: Failure) -> Failure {
    match failure.is("no_token") || failure.is("bad_token") {
        true => failure.action(format!(
            "set {TOKEN} to a token of that node (`hypernode token new`), or to that of the gateway"
        )),
        false => failure,
    }
}

/// The bytes that an answer has under a name, or in base64.
pub fn bytes_of(object: &Value, name: &str) -> Vec<u8> {
    let coded = || Base64::decode_to_vec(object[format!("{name}_base64")].as_str()?, None).ok();
    object[name].as_str().map(Vec::from).or_else(coded).unwrap_or_default()
}
