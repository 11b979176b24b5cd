//! Tells a maintainer when unattended payouts have stopped, or soon will.
//!
//! `hypernode-wallet autopay` runs as the coin's user, and leaves its result where the node can read
//! it. A file that grows old shows that the timer no longer runs.

use std::path::Path;

use hypernode_core::internal::report::health::Reason;
use hypernode_core::types::clock::Timestamp;
use hypernode_core::types::text::plain;
use serde::Deserialize;

use crate::shell::disk::json_file;

/// Where `hypernode-pay@.service` has the command write.
pub(super) const STATUS_FILE: &str = "/var/lib/hypernode-pay/payouts/.status";
/// The timer runs every ten minutes.
const SILENT_MS_MAX: u64 = 2 * 3_600_000;
const TEXT_CHARS_MAX: usize = 500;

#[derive(Deserialize)]
struct Status {
    /// In Unix seconds.
    checked_at: u64,
    stopped: Option<String>,
    warning: Option<String>,
}

pub(super) fn find_problem(file: &Path, now: Timestamp, uptime_ms: u64) -> Option<Reason> {
    let status = json_file::parse::<Status>(&std::fs::read(file).ok()?);
    let silent_ms = |it: &Status| now.since(Timestamp::from_secs(it.checked_at)).min(uptime_ms);
    let shown =
        |text: &str| plain(&String::from_iter(text.chars().take(TEXT_CHARS_MAX))).to_string();
    let Some(status) = status.filter(|it| silent_ms(it) <= SILENT_MS_MAX) else {
        let text = format!(
            "the payouts no longer run; if you have turned them off, delete {}",
            file.display()
        );
        return Some(Reason::new("payouts_stopped", text));
    };
    let stopped = status.stopped.map(|why| format!("the payouts have stopped: {}", shown(&why)));
    let warning = || {
        status.warning.map(|it| {
            Reason::new("payouts_warning", format!("the payouts go on, but {}", shown(&it)))
        })
    };
    stopped.map(|text| Reason::new("payouts_stopped", text)).or_else(warning)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stop_warning_and_silence_are_reported() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("status");
        assert!(find_problem(&file, Timestamp(0), u64::MAX).is_none());
        for (text, hours, uptime_ms, code) in [
            (r#"{"checked_at": 0}"#, 1, u64::MAX, None),
            (r#"{"checked_at": 0}"#, 3, u64::MAX, Some("payouts_stopped")),
            (r#"{"checked_at": 0}"#, 3, 60_000, None),
            (r#"{"checked_at": 0, "warning": "short"}"#, 1, u64::MAX, Some("payouts_warning")),
            (r#"{"checked_at": 0, "stopped": "empty"}"#, 1, u64::MAX, Some("payouts_stopped")),
        ] {
            std::fs::write(&file, text).unwrap();
            let found = find_problem(&file, Timestamp(hours * 3_600_000), uptime_ms);
            assert_eq!(found.as_ref().map(|it| &*it.code), code, "{text}");
            assert!(found.is_none_or(|it| it.raises_alert(true)));
        }
    }

    #[test]
    fn released_timer_is_understood_when_it_warns_and_when_it_stops() {
        let timer = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/released/0.6.0/timer");
        let recorded_at = Timestamp::from_secs(1_799_082_206);
        for (name, code, words) in [
            ("status-with-warning", "payouts_warning", "the wallet has 5.00000000 coins"),
            ("payouts/.status", "payouts_stopped", "Insufficient funds"),
        ] {
            let reason = find_problem(&timer.join(name), recorded_at, u64::MAX).unwrap();
            assert_eq!(&*reason.code, code, "{name}");
            assert!(reason.text.contains(words), "{name}: {}", reason.text);
        }
    }
}
