//! Recognises the files of the Python Hypernode, which people bring when they move over.

use crate::error::CommandError;

/// The settings that owners have in their `config.txt`.
const SETTINGS: [&str; 6] = [
    "POW_LEDGER_DB",
    "NODE_PY_PATH",
    "PYTHON_EXECUTABLE",
    "POW_DISTINCT_PROCESS",
    "MAX_CONNECT_TO",
    "AUTO_UPDATE",
];
const GUIDE: &str = "docs/holder/from-python.md says how to move over";

/// What a text is and what to do, if it is one of those files. It may hold a key, so nothing of it is
/// repeated.
pub(crate) fn recognise(text: &str) -> Option<(&'static str, String)> {
    let is_wallet = text.trim_start().starts_with('{')
        && ["\"privkey\"", "\"pubkey\""].iter().all(|field| text.contains(field));
    if is_wallet {
        let action = format!("keep it secret; this node makes a key of its own, and {GUIDE}");
        return Some(("holds the key of a Python Hypernode", action));
    }

    let has_setting = text
        .lines()
        .filter_map(|line| line.split_once('='))
        .any(|(name, _)| SETTINGS.contains(&name.trim()));
    if has_setting {
        let action = format!("this node needs none of them; {GUIDE}");
        return Some(("holds the settings of a Python Hypernode", action));
    }
    None
}

/// Turns the failure to read `text` into one that says what it is, if it is one of those files.
/// `subject` names it in the message.
pub(crate) fn explain(failure: CommandError, subject: &str, text: &str) -> CommandError {
    let Some((what, action)) = recognise(text) else { return failure };
    CommandError::new(failure.exit(), failure.code().to_owned(), format!("{subject} {what}"))
        .action(action)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_files_are_recognised_and_ours_are_not() {
        let what = |text| recognise(text).map(|it| it.0);
        assert!(what("# mine\r\nPOW_LEDGER_DB=../ledger.db\r\n").unwrap().contains("settings"));
        let wallet = r#" {"address": "B1", "privkey": "AA==", "pubkey": "AA=="}"#;
        assert!(what(wallet).unwrap().contains("key"));
        assert_eq!(what("# POW_LEDGER_DB=old.db\nledger = \"new.db\""), None);
    }
}
