//! The parameters of a request: whole numbers, each named once.

use std::collections::BTreeMap;

use super::ApiError;

/// Digits only: `parse` alone takes a sign.
pub(super) fn number(text: &str) -> Option<u64> {
    text.bytes().all(|byte| byte.is_ascii_digit()).then(|| text.parse().ok()).flatten()
}

pub(super) fn no_query(query: &str) -> Result<(), ApiError> {
    numbers(query, &[]).map(|_| ())
}

pub(super) fn numbers<'a>(
    query: &'a str,
    known: &[&'static str],
) -> Result<BTreeMap<&'a str, u64>, ApiError> {
    let mut found = BTreeMap::new();
    for pair in query.split('&').filter(|pair| !pair.is_empty()) {
        let (name, value) = pair.split_once('=').unwrap_or((pair, ""));
        if !known.contains(&name) {
            let known = match known {
                [] => "there is none here".to_owned(),
                known => format!("there are {}", known.join(", ")),
            };
            return Err(ApiError::bad("bad_query", format!("no parameter has this name: {known}")));
        }
        let value = number(value)
            .ok_or_else(|| ApiError::bad("bad_query", format!("{name} is a whole number")))?;
        if found.insert(name, value).is_some() {
            return Err(ApiError::bad("bad_query", format!("{name} is there twice")));
        }
    }
    Ok(found)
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
