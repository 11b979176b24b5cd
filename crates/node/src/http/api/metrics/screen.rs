//! The figures of the maintainer's screen as metrics.

use hypernode_core::contract::registry_status::ReaderState;

use super::{MetricsWriter, label, seconds};
use crate::api_types::maintainer::MaintainerDocument;

impl MetricsWriter {
    /// On a node that is no reader, these metrics have no series.
    pub(super) fn write_maintainer(&mut self, screen: Option<&MaintainerDocument>) {
        let needs = screen.map(|screen| screen.needs.len());
        self.write_optional("maintainer_needs", "Things that wait for a maintainer.", needs);
        let unknowns = screen.map(|screen| screen.unknown.len());
        let help = "Things that this reader cannot tell, so that it may miss a need.";
        self.write_optional("maintainer_unknowns", help, unknowns);
        self.write_money(screen);

        let readers = screen.into_iter().flat_map(|screen| &screen.readers);
        let settled =
            readers.clone().filter(|reader| reader.status.state != ReaderState::Unconfirmed);
        let agree = settled.map(|reader| {
            (label("reader", &reader.name), u8::from(reader.status.state == ReaderState::Agrees))
        });
        self.write_family(
            "reader_agrees",
            "Whether a reader answers, and agrees with most.",
            agree,
        );
        let heights = readers
            .filter_map(|reader| Some((label("reader", &reader.name), reader.status.height?)));
        let help = "The last block of a reader's ledger that counts for the registry.";
        self.write_family("reader_counted_height", help, heights);

        let depth = screen.and_then(|screen| Some(screen.reorganisation.as_ref()?.depth));
        let help = "Blocks that the last deep reorganisation of the coin has replaced.";
        self.write_optional("reorganisation_depth", help, depth);

        let ports = screen.into_iter().flat_map(|screen| {
            let ports = &screen.ports;
            [("open", ports.open), ("closed", ports.closed), ("unknown", ports.unknown)]
        });
        let ports = ports.map(|(state, count)| (label("state", state), count));
        self.write_family("member_ports", "Members by what is known of their ports.", ports);
        let versions = screen.into_iter().flat_map(|screen| &screen.versions);
        let versions = versions.map(|share| (label("version", &share.version), share.weight));
        self.write_family("version_weight", "The members' weight by their version.", versions);

        let end = screen.and_then(|screen| Some(seconds(screen.release.expires_at?.0)));
        self.write_optional("release_end_timestamp_seconds", "When the release expires.", end);
    }

    fn write_money(&mut self, screen: Option<&MaintainerDocument>) {
        let owed = screen.map(|screen| &screen.owed);
        let help = "What the holders have earned since the last reported payout.";
        self.write_optional("owed_coins", help, owed.and_then(|owed| owed.amount.as_ref()));
        let help = "Periods that are over, and not reported as paid.";
        self.write_optional("owed_periods", help, owed.and_then(|owed| owed.ended_periods));

        let next_payout = screen.map(|screen| &screen.next_payout);
        let due_at = next_payout.and_then(|payout| Some(seconds(payout.due_at?.0)));
        self.write_optional("next_payout_timestamp_seconds", "When its period ends.", due_at);
        let amount = next_payout.and_then(|payout| payout.amount.as_ref());
        self.write_optional("next_payout_coins", "What the next payout pays.", amount);
        let is_overdue = next_payout.and_then(|payout| payout.is_overdue).map(u8::from);
        self.write_optional("next_payout_overdue", "Whether it is overdue.", is_overdue);

        let wallet = screen.map(|screen| &screen.wallet);
        let help = "What the paying wallet may spend. Only the node's owner gets this.";
        self.write_optional(
            "wallet_coins",
            help,
            wallet.and_then(|wallet| wallet.balance.as_ref()),
        );
        let help = "How many payouts that covers. Only the node's owner gets this.";
        self.write_optional("wallet_periods", help, wallet.and_then(|wallet| wallet.periods));
    }
}
