//! The lines of `status` about the PoW ledger.

use hypernode_cli_support::text::style::Style;
use hypernode_core::contract::status::{LedgerState, LedgerStatus, RegistryMismatch};
use hypernode_units::number::format_count;

/// How the ledger is followed, what is wrong with it, and why a proposed registry is not taken.
pub(crate) fn lines(ledger: &LedgerStatus, style: Style) -> Vec<String> {
    let block = ledger.height.map_or(String::new(), |height| format!("block {height}, "));
    let registered = format_count(u64::from(ledger.registered), "member");
    let known = match (ledger.known_round, ledger.known_height) {
        (Some(round), Some(height)) => format!("; known for round {round}, up to block {height}"),
        _ => "; for the next round not known yet".to_owned(),
    };

    let first = match ledger.state {
        LedgerState::None => {
            "this node needs no copy of its own: it relies on those who read one".to_owned()
        }
        LedgerState::Reading => style.warn(format_args!("{block}is read for the first time")),
        LedgerState::Following => format!("{block}{registered} registered there{known}"),
        LedgerState::Fault | LedgerState::Damaged => {
            let message = ledger.message.as_deref().unwrap_or("it cannot be read");
            let action = ledger.action.as_deref().unwrap_or("it is tried again");
            style.warn(format_args!("{message}; {action}"))
        }
    };

    let mismatch = ledger.proposed.map(|mismatch| match mismatch {
        RegistryMismatch::NotYetKnown => {
            style.warn("a registry was proposed that is not known here yet: our ledger is late")
        }
        RegistryMismatch::Differs => style.warn(
            "a registry was proposed that differs from ours: compare `hypernode registry list` \
             with other operators; one of the ledgers is wrong",
        ),
    });
    let mut lines = vec![first];
    lines.extend(mismatch);
    lines
}

#[cfg(test)]
mod tests {
    use hypernode_core::types::clock::Round;

    use super::*;

    #[test]
    fn ledger_status_is_one_line_and_faults_come_with_an_action() {
        let style = Style::for_terminal(false);
        let mut ledger = LedgerStatus {
            state: LedgerState::None,
            height: None,
            registered: 0,
            known_round: None,
            known_height: None,
            code: None,
            message: None,
            action: None,
            proposed: None,
        };
        assert!(lines(&ledger, style)[0].starts_with("this node needs no copy"));
        (ledger.state, ledger.height, ledger.registered) = (LedgerState::Following, Some(40), 5);
        let said = "block 40, 5 members registered there; for the next round not known yet";
        assert_eq!(lines(&ledger, style), [said]);
        (ledger.known_round, ledger.known_height) = (Some(Round(9)), Some(36));
        ledger.proposed = Some(RegistryMismatch::Differs);
        let found = lines(&ledger, style);
        assert!(found[0].ends_with("known for round 9, up to block 36"));
        assert!(found[1].contains("differs from ours"));
        ledger.state = LedgerState::Fault;
        (ledger.message, ledger.action) = (Some("it is locked".into()), Some("wait".into()));
        assert_eq!(lines(&ledger, style)[0], "it is locked; wait");
    }
}
