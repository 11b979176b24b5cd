//! The parameters of a request: decoded as forms encode them, and each named once.

use std::collections::BTreeMap;

use super::ApiError;

/// Characters of an unknown name that an error repeats.
const NAME_SHOWN: usize = 40;

type Numbers = BTreeMap<&'static str, u64>;

/// Digits only: `parse` alone takes a sign.
pub(super) fn number(text: &str) -> Option<u64> {
    text.bytes().all(|byte| byte.is_ascii_digit()).then(|| text.parse().ok()).flatten()
}

pub(super) fn no_query(query: &str) -> Result<(), ApiError> {
    numbers(query, &[]).map(|_| ())
}

/// The value of an option that is a text.
pub(super) fn text(query: &str, name: &str) -> Result<Option<String>, ApiError> {
    let mut values = form_urlencoded::parse(query.as_bytes()).filter(|(it, _)| it == name);
    match (values.next(), values.next()) {
        (first, None) => Ok(first.map(|(_, value)| value.into_owned())),
        (_, Some(_)) => Err(twice(name)),
    }
}

/// The options, all of which are whole numbers.
pub(super) fn numbers(query: &str, known: &[&'static str]) -> Result<Numbers, ApiError> {
    numbers_beside(query, known, &[])
}

/// The same where the options `texts` may be given, too.
pub(super) fn numbers_beside(
    query: &str,
    known: &[&'static str],
    texts: &[&'static str],
) -> Result<Numbers, ApiError> {
    let mut found = BTreeMap::new();
    let pairs = form_urlencoded::parse(query.as_bytes());
    for (name, value) in pairs.filter(|(name, _)| !texts.contains(&&**name)) {
        let Some(&name) = known.iter().find(|it| **it == name) else {
            let known = match [known, texts].concat().join(", ") {
                none if none.is_empty() => "this path takes none".to_owned(),
                names => format!("the options are {names}"),
            };
            let name: String = name.chars().take(NAME_SHOWN).collect();
            return Err(ApiError::bad("bad_query", format!("unknown option {name:?}; {known}")));
        };
        let value = number(&value)
            .ok_or_else(|| ApiError::bad("bad_query", format!("{name} is a whole number")))?;
        if found.insert(name, value).is_some() {
            return Err(twice(name));
        }
    }
    Ok(found)
}

fn twice(name: &str) -> ApiError {
    ApiError::bad("bad_query", format!("{name} is there twice"))
}

pub(super) fn count(
    query: &BTreeMap<&str, u64>,
    name: &str,
    default: u64,
    max: u64,
) -> Result<u64, ApiError> {
    match query.get(name).copied().unwrap_or(default) {
        count if (1..=max).contains(&count) => Ok(count),
        _ => Err(ApiError::bad("bad_query", format!("{name} is 1 to {max}"))),
    }
}
