//! The options of a request, from its query or its JSON body. Each is taken once, and one that is
//! left over is an error.

use hypernode_kv::{Code, Json, Refusal};
use serde_json::{Map, Value};

use super::BAD_QUERY_CODE;
use crate::wire::invalid_argument_error;

/// How many characters of an unknown option's name an error message quotes.
const NAME_CHARS_IN_ERROR_MAX: usize = 40;

pub(super) struct RequestOptions {
    remaining: Map<String, Value>,
    /// The option names that the route has asked for, which an error lists as the valid ones.
    valid_names: Vec<String>,
    is_from_query_string: bool,
}

impl RequestOptions {
    pub(crate) fn from_query(query: &str) -> Result<RequestOptions, Refusal> {
        let mut options = RequestOptions {
            remaining: Map::new(),
            valid_names: Vec::new(),
            is_from_query_string: true,
        };
        for (name, value) in form_urlencoded::parse(query.as_bytes()) {
            let earlier_value = options.remaining.insert(name.to_string(), value.into());
            if earlier_value.is_some() {
                return Err(
                    options.bad_option_error(format!("{} is there twice", quote_name(&name)))
                );
            }
        }
        Ok(options)
    }

    pub(crate) fn from_body(body: &[u8]) -> Result<RequestOptions, Refusal> {
        let remaining =
            parse_object(body)?.into_iter().filter(|(_, value)| !value.is_null()).collect();
        Ok(RequestOptions { remaining, valid_names: Vec::new(), is_from_query_string: false })
    }

    pub(crate) fn bad_option_error(&self, message: String) -> Refusal {
        if self.is_from_query_string {
            Refusal { code: BAD_QUERY_CODE, message }
        } else {
            invalid_argument_error(message)
        }
    }

    /// Refuses the option `space` if it names another key space than the one that we serve.
    pub(crate) fn check_key_space_name(&mut self, ours: &str) -> Result<(), Refusal> {
        if let Some(name) = self.take::<String>("space")?
            && name != ours
        {
            let message = format!("this port has only the key space {ours}");
            return Err(Refusal::new(Code::NotFound, message));
        }
        Ok(())
    }

    pub(crate) fn take<T: Json>(&mut self, name: &str) -> Result<Option<T>, Refusal> {
        self.valid_names.push(name.to_owned());
        let value = self.remaining.remove(name).map(|value| T::from_json(&value));
        value.transpose().map_err(|why| self.bad_option_error(format!("{name}: {why}")))
    }

    /// Takes an integer option, which must be at least `least`.
    pub(crate) fn take_number(&mut self, name: &str, least: i64) -> Result<Option<i64>, Refusal> {
        match self.take(name)? {
            Some(number) if number < least => {
                Err(self.bad_option_error(format!("{name} is {least} or more")))
            }
            number => Ok(number),
        }
    }

    /// Takes an option of bytes, given as text under `name` or as base64 under `NAME_base64`.
    pub(crate) fn take_bytes(&mut self, name: &str) -> Result<Option<Vec<u8>>, Refusal> {
        match (self.take::<String>(name)?, self.take(&format!("{name}_base64"))?) {
            (Some(_), Some(_)) => {
                Err(self.bad_option_error(format!("{name} and {name}_base64 exclude each other")))
            }
            (text, bytes) => Ok(text.map(String::into_bytes).or(bytes)),
        }
    }

    pub(crate) fn reject_unknown(self) -> Result<(), Refusal> {
        let Some(name) = self.remaining.keys().next() else { return Ok(()) };
        Err(self.bad_option_error(format!(
            "unknown option {}; the options are {}",
            quote_name(name),
            self.valid_names.join(", ")
        )))
    }
}

/// Parses a body as a JSON object, and ignores a byte order mark.
fn parse_object(body: &[u8]) -> Result<Map<String, Value>, Refusal> {
    let text = hypernode_http::text::decode(body).map_err(not_an_object_error)?;
    serde_json::from_str(&text).map_err(not_an_object_error)
}

fn not_an_object_error(why: impl std::fmt::Display) -> Refusal {
    invalid_argument_error(format!("expected a JSON object in UTF-8: {why}"))
}

fn quote_name(name: &str) -> String {
    format!("{:?}", name.chars().take(NAME_CHARS_IN_ERROR_MAX).collect::<String>())
}
