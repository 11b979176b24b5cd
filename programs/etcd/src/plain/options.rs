//! The options of a request, from its query or its JSON body. Each is taken once, and one that is left over is an error.

use hypernode_kv::{Json, Refusal};
use serde_json::{Map, Value};

use super::BAD_QUERY;
use crate::wire::invalid;

/// Characters of an unknown name that an error repeats.
const NAME_SHOWN: usize = 40;

pub(super) struct Options {
    left: Map<String, Value>,
    /// The names that were asked for.
    known: Vec<String>,
    is_query: bool,
}

impl Options {
    pub fn of_query(query: &str) -> Result<Options, Refusal> {
        let mut options = Options { left: Map::new(), known: Vec::new(), is_query: true };
        for (name, value) in form_urlencoded::parse(query.as_bytes()) {
            if options.left.insert(name.to_string(), value.into()).is_some() {
                return Err(options.bad(format!("{} is there twice", shown(&name))));
            }
        }
        Ok(options)
    }

    pub fn of_body(body: &[u8]) -> Result<Options, Refusal> {
        let left = object(body)?.into_iter().filter(|(_, value)| !value.is_null()).collect();
        Ok(Options { left, known: Vec::new(), is_query: false })
    }

    pub fn bad(&self, message: String) -> Refusal {
        if self.is_query { Refusal { code: BAD_QUERY, message } } else { invalid(message) }
    }

    /// A node picks the server by `space`. A gateway has only one.
    pub fn check_space(&mut self, ours: &str) -> Result<(), Refusal> {
        match self.take::<String>("space")?.is_none_or(|name| name == ours) {
            true => Ok(()),
            false => Err(Refusal {
                code: 5,
                message: format!("this port has only the key space {ours}"),
            }),
        }
    }

    pub fn take<T: Json>(&mut self, name: &str) -> Result<Option<T>, Refusal> {
        self.known.push(name.to_owned());
        let value = self.left.remove(name).map(|value| T::from_json(&value));
        value.transpose().map_err(|why| self.bad(format!("{name}: {why}")))
    }

    /// A whole number from `least` on.
    pub fn number(&mut self, name: &str, least: i64) -> Result<Option<i64>, Refusal> {
        match self.take(name)? {
            Some(number) if number < least => Err(self.bad(format!("{name} is {least} or more"))),
            number => Ok(number),
        }
    }

    /// Bytes, given as a text or under `NAME_base64`.
    pub fn bytes(&mut self, name: &str) -> Result<Option<Vec<u8>>, Refusal> {
        match (self.take::<String>(name)?, self.take(&format!("{name}_base64"))?) {
            (Some(_), Some(_)) => {
                Err(self.bad(format!("{name} and {name}_base64 exclude each other")))
            }
            (text, bytes) => Ok(text.map(String::into_bytes).or(bytes)),
        }
    }

    pub fn end(self) -> Result<(), Refusal> {
        let unknown = |name: &String| {
            self.bad(format!(
                "unknown option {}; the options are {}",
                shown(name),
                self.known.join(", ")
            ))
        };
        self.left.keys().next().map_or(Ok(()), |name| Err(unknown(name)))
    }
}

/// A body, also behind a byte order mark.
fn object(body: &[u8]) -> Result<Map<String, Value>, Refusal> {
    let body = body.strip_prefix("\u{feff}".as_bytes()).unwrap_or(body);
    serde_json::from_slice(body)
        .map_err(|error| invalid(format!("expected a JSON object in UTF-8: {error}")))
}

fn shown(name: &str) -> String {
    format!("{:?}", name.chars().take(NAME_SHOWN).collect::<String>())
}
