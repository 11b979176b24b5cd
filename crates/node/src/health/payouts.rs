//! Tells a maintainer when unattended payouts have stopped, or soon will.
//!
//! `hypernode-wallet autopay` runs as the coin's user, and leaves its result where the node's group
//! can read it. A file that grows old shows that the timer no longer runs. The other readers see only
//! that a payout is overdue.

use std::io;
use std::path::{Path, PathBuf};
use std::time::UNIX_EPOCH;

use hypernode_core::report::health::{Reason, Verdict};
use hypernode_core::types::clock::Timestamp;
use hypernode_core::types::text::plain;
use hypernode_rewards::plan::{NextPayoutDocument, is_reader};
use hypernode_units::date::format_in_words;
use serde::Deserialize;

use crate::api_types::maintainer::{TimerEarnings, TimerWallet, WalletReading};
use crate::disk::json_file;
use crate::engine::Engine;

/// The timer runs every ten minutes.
const SILENT_MS_MAX: u64 = 2 * 3_600_000;
const TEXT_CHARS_MAX: usize = 700;

#[derive(Deserialize)]
struct Status {
    /// In Unix seconds.
    checked_at: u64,
    stopped: Option<String>,
    warning: Option<String>,
}

/// The same file as [`Status`]. A wallet that cannot be parsed must not hide a warning.
#[derive(Deserialize)]
struct StatusWithWallet {
    wallet: WalletReading,
}

/// The same file again. Releases up to 0.8.0 do not write this key.
#[derive(Deserialize)]
struct StatusWithEarnings {
    earnings: TimerEarnings,
}

/// The files of `hypernode-pay@.service`.
pub(super) struct TimerFiles {
    options: PathBuf,
    status: PathBuf,
    /// Where releases up to 0.8.0 write the status. The timer's next run removes it.
    old_status: PathBuf,
}

impl TimerFiles {
    pub(super) fn installed() -> TimerFiles {
        TimerFiles {
            options: "/etc/hypernode-pay.env".into(),
            status: "/var/lib/hypernode-pay/payouts.status".into(),
            old_status: "/var/lib/hypernode-pay/payouts/.status".into(),
        }
    }

    /// Prefers the old path. If both files exist, the server has gone back to an old release, so
    /// the file at the old path is the newer one.
    fn read_status(&self) -> io::Result<Vec<u8>> {
        std::fs::read(&self.old_status).or_else(|_| std::fs::read(&self.status))
    }
}

pub(super) fn find_problem(files: &TimerFiles, now: Timestamp, uptime_ms: u64) -> Option<Reason> {
    let is_silent_since = |at: Timestamp| now.since(at).min(uptime_ms) > SILENT_MS_MAX;

    let Ok(bytes) = files.read_status() else {
        let options_changed_at = changed_at(&files.options)?;
        if !is_silent_since(options_changed_at) {
            return None;
        }
        if files.status.exists() {
            return Some(stopped(format!(
                "the node may not read {}, so it cannot tell whether the payouts go on; set their \
                 timer up again with `sudo hypernode-wallet timer`",
                files.status.display()
            )));
        }
        return Some(stopped(format!(
            "the payouts have options in {}, but their timer has never run; set it up with \
             `sudo hypernode-wallet timer`, or delete that file",
            files.options.display()
        )));
    };

    let status = json_file::parse::<Status>(&bytes);
    let Some(status) =
        status.filter(|status| !is_silent_since(Timestamp::from_secs(status.checked_at)))
    else {
        let text = "the payouts no longer run; see `journalctl -t hypernode-pay`, or end them with \
                    `sudo hypernode-wallet timer-off`";
        return Some(stopped(text.to_owned()));
    };

    if let Some(why) = status.stopped {
        return Some(stopped(format!("the payouts have stopped: {}", shorten(&why))));
    }
    let warning = shorten(&status.warning?);
    let text = format!("the payouts go on, but the timer's last run said: {warning}");
    Some(Reason::new("payouts_warning", text))
}

fn stopped(text: String) -> Reason {
    Reason::new("payouts_stopped", text)
}

/// Makes the timer's own words short, and safe to show.
fn shorten(text: &str) -> String {
    plain(&String::from_iter(text.chars().take(TEXT_CHARS_MAX))).to_string()
}

/// What the timer on this machine has last said about its wallet.
pub(crate) fn read_timer_wallet() -> TimerWallet {
    let files = TimerFiles::installed();
    match files.read_status().map(|bytes| json_file::parse(&bytes)) {
        Ok(Some(StatusWithWallet { wallet })) => TimerWallet::Read(wallet),
        Err(_) if !files.options.exists() => TimerWallet::NoTimer,
        Ok(None) | Err(_) => TimerWallet::Unread,
    }
}

/// What the timer on this machine has counted for a share of the block rewards.
pub(crate) fn read_timer_earnings() -> Option<TimerEarnings> {
    let bytes = TimerFiles::installed().read_status().ok()?;
    let StatusWithEarnings { earnings } = json_file::parse(&bytes)?;
    Some(earnings)
}

/// Removes the timer's own words, since they may name the wallet's balance.
pub(crate) fn hide_wallet(verdict: &mut Verdict) {
    for reason in &mut verdict.reasons {
        let what = match reason.code.as_str() {
            "payouts_stopped" => "the payouts have stopped",
            "payouts_warning" => "the payouts go on, but need attention",
            _ => continue,
        };
        reason.text = format!("{what}; only the node's owner may see why");
    }
}

/// Says that a payout is overdue, unless one of the `known` problems already says why.
pub(crate) fn find_overdue_payout(next: &NextPayoutDocument, known: &[Reason]) -> Option<Reason> {
    if !next.is_overdue || known.iter().any(|reason| reason.code == "payouts_stopped") {
        return None;
    }
    let text = format!(
        "the payout up to round {} was due at {}, and is not reported. On the server that pays, see \
         `hypernode status` and `journalctl -t hypernode-pay`",
        next.to,
        format_in_words(next.due_at)
    );
    Some(Reason::new("payouts_overdue", text))
}

/// The network counts on a reader's ledger, and a reader without one cannot pay.
pub(crate) fn find_missing_ledger(engine: &Engine) -> Option<Reason> {
    let text = "this node is a reader, but reads no ledger, so it confirms no registrations and \
                cannot pay; set `ledger` in its configuration, and restart it";
    let is_missing = is_reader(engine.node().ok()?) && !engine.has_ledger();
    is_missing.then(|| Reason::new("reader_without_ledger", text.to_owned()))
}

fn changed_at(file: &Path) -> Option<Timestamp> {
    let time = std::fs::metadata(file).and_then(|metadata| metadata.modified()).ok()?;
    Some(Timestamp::from_secs(time.duration_since(UNIX_EPOCH).ok()?.as_secs()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn files_in(dir: &Path, status: &str) -> TimerFiles {
        let old_status = dir.join("old-status");
        TimerFiles { options: dir.join("options"), status: dir.join(status), old_status }
    }

    #[test]
    fn timer_that_has_options_and_was_never_enabled_is_reported() {
        let dir = tempfile::tempdir().unwrap();
        let files = files_in(dir.path(), "status");
        std::fs::write(&files.options, "OPTIONS=").unwrap();
        let written_at = changed_at(&files.options).unwrap();
        let after = |hours: u64| find_problem(&files, written_at.plus(hours * 3_600_000), u64::MAX);

        assert!(after(1).is_none());
        assert!(after(3).unwrap().text.contains("has never run"));
    }

    #[test]
    fn stop_warning_and_silence_are_reported() {
        let dir = tempfile::tempdir().unwrap();
        let files = files_in(dir.path(), "status");
        assert!(find_problem(&files, Timestamp(0), u64::MAX).is_none());
        for (text, hours, uptime_ms, code) in [
            (r#"{"checked_at": 0}"#, 1, u64::MAX, None),
            (r#"{"checked_at": 0}"#, 3, u64::MAX, Some("payouts_stopped")),
            (r#"{"checked_at": 0}"#, 3, 60_000, None),
            (r#"{"checked_at": 0, "warning": "short"}"#, 1, u64::MAX, Some("payouts_warning")),
            (r#"{"checked_at": 0, "stopped": "empty"}"#, 1, u64::MAX, Some("payouts_stopped")),
        ] {
            std::fs::write(&files.status, text).unwrap();
            let found = find_problem(&files, Timestamp(hours * 3_600_000), uptime_ms);
            assert_eq!(found.as_ref().map(|it| &*it.code), code, "{text}");
            assert!(found.is_none_or(|it| it.raises_alert(true)));
        }
    }

    #[test]
    fn status_of_an_old_release_counts_until_the_timer_has_removed_it() {
        let dir = tempfile::tempdir().unwrap();
        let files = files_in(dir.path(), "status");
        std::fs::write(&files.status, r#"{"checked_at": 0, "stopped": "empty"}"#).unwrap();
        std::fs::write(&files.old_status, r#"{"checked_at": 60}"#).unwrap();
        assert!(find_problem(&files, Timestamp::from_secs(120), u64::MAX).is_none());

        std::fs::remove_file(&files.old_status).unwrap();
        assert!(find_problem(&files, Timestamp::from_secs(120), u64::MAX).is_some());
    }

    #[test]
    fn released_timer_is_understood_when_it_warns_and_when_it_stops() {
        let timer = Path::new(concat!(env!("CARGO_MANIFEST_DIR"), "/../.."))
            .join("tests/released/0.6.0/timer");
        let recorded_at = Timestamp::from_secs(1_799_082_206);
        for (name, code, words) in [
            ("status-with-warning", "payouts_warning", "the wallet has 5.00000000 coins"),
            ("payouts/.status", "payouts_stopped", "Insufficient funds"),
        ] {
            let reason = find_problem(&files_in(&timer, name), recorded_at, u64::MAX).unwrap();
            assert_eq!(&*reason.code, code, "{name}");
            assert!(reason.text.contains(words), "{name}: {}", reason.text);
        }
    }
}
