//! Finds the date on which a site's certificates will break it.
//!
//! Intermediates that the server sends count too, unless they have expired. Some browsers fetch a
//! missing intermediate. We do not, since most apps fail without it.

use std::ops::RangeInclusive;

use hypernode_core::types::clock::Timestamp;
use hypernode_units::date;
use jiff::civil::DateTime;

const DAY_MS: u64 = 86_400_000;
/// The lifetimes of certificates that programs renew all the time: up to a day from Caddy and
/// step-ca, and about a week from Let's Encrypt and for Caddy's intermediates.
const AUTOMATIC_LIFETIMES_MS: [RangeInclusive<u64>; 2] = [0..=2 * DAY_MS, 4 * DAY_MS..=15 * DAY_MS];

/// One certificate that a server has sent.
#[derive(Debug, Clone, Copy)]
pub(super) struct Certificate {
    starts: Timestamp,
    ends: Timestamp,
    is_leaf: bool,
}

impl Certificate {
    /// Reads the chain in curl's report.
    pub(super) fn parse_chain(report: &str) -> Vec<Certificate> {
        let chain = dates(report, "start date").zip(dates(report, "expire date")).enumerate();
        let chain = chain.filter_map(|(position, (starts, ends))| {
            Some(Certificate {
                starts: starts.unwrap_or_default(),
                ends: ends?,
                is_leaf: position == 0,
            })
        });
        chain.collect()
    }

    /// Whether a program is expected to replace it, and is not late yet. Caddy, the last to do
    /// so, renews a leaf with a third of its life left, and an intermediate with a fifth.
    fn awaits_renewal(&self, now: Timestamp) -> bool {
        let lifetime = self.ends.since(self.starts);
        let late_divisor = if self.is_leaf { 4 } else { 8 };
        AUTOMATIC_LIFETIMES_MS.iter().any(|lifetimes| lifetimes.contains(&lifetime))
            && self.ends.since(now) > lifetime / late_divisor
    }
}

/// When the first of the certificates ends. A short-lived one gives no date until its renewal is
/// late, since its owner would be warned from its first minute.
pub(super) fn first_end(certificates: &[Certificate], now: Timestamp) -> Option<Timestamp> {
    // Servers often send an expired intermediate that no client needs.
    let needed =
        certificates.iter().filter(|certificate| certificate.is_leaf || certificate.ends > now);
    needed
        .min_by_key(|certificate| certificate.ends)
        .filter(|certificate| !certificate.awaits_renewal(now))
        .map(|certificate| certificate.ends)
}

/// The date in each line of the report that has this name.
fn dates(report: &str, name: &str) -> impl Iterator<Item = Option<Timestamp>> {
    let fields = report.lines().filter_map(|line| line.split_once(':'));
    fields.filter(move |(key, _)| key.eq_ignore_ascii_case(name)).map(|(_, text)| parse_date(text))
}

/// Parses a date as curl prints it with OpenSSL, or with its other TLS libraries.
fn parse_date(text: &str) -> Option<Timestamp> {
    let text = text.trim();
    let time = DateTime::strptime("%b %d %T %Y GMT", text)
        .or_else(|_| DateTime::strptime("%F %T GMT", text));
    date::timestamp(time.ok()?)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The day of January 1970 that is reported for a chain which began on the first.
    fn reported(ends: &[u64], today: u64) -> Option<u64> {
        let entry = |day| {
            format!(
                "Start date:1970-01-01 00:00:00 GMT\nExpire date:Jan {day:2} 00:00:00 1970 GMT\n"
            )
        };
        let chain = Certificate::parse_chain(&ends.iter().map(entry).collect::<String>());
        let end = first_end(&chain, Timestamp::from_secs((today - 1) * 86_400))?;
        Some(end.since(Timestamp::default()) / DAY_MS + 1)
    }

    #[test]
    fn intermediate_that_ends_first_counts_until_it_proves_needless() {
        assert_eq!(reported(&[31, 20], 10), Some(20));
        assert_eq!(reported(&[31, 20], 21), Some(31));
    }

    #[test]
    fn certificate_without_an_end_has_the_last_date() {
        let end = Timestamp::from_secs(253_402_300_799);
        assert_eq!(parse_date("Dec 31 23:59:59 9999 GMT"), Some(end));
    }

    #[test]
    fn certificate_for_six_days_is_reported_only_when_its_renewal_is_late() {
        assert_eq!(reported(&[7, 31], 5), None);
        assert_eq!(reported(&[7, 31], 6), Some(7));
    }
}
