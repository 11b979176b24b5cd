//! The maintainer of a coin's devnet, who pays the members every few rounds and announces it.

use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use hypernode_core::search::record::NewRecord;
use hypernode_core::types::clock::Round;
use hypernode_core::types::pow::{COIN, coins};
use hypernode_node::api_types::MasternodeDocument;
use hypernode_node::disk::ledger::{DummyLedger, DummyTransaction};
use hypernode_node::host::clock::sleep;
use hypernode_node::http::client;
use hypernode_rewards::figures::FiguresDocument;
use hypernode_rewards::payout::{PayoutReport, find_last_rounded_up, sum_by_address};
use hypernode_rewards::plan::PayoutPlan;

use super::poll::get;

const COINS_PER_ROUND: u64 = 10;
const ROUNDS_PER_PAYOUT: u64 = 2;
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Pays in a thread of its own until the process ends. `reader` is the socket of a reader.
#[allow(clippy::disallowed_methods, reason = "the client and the ledger block")]
pub(super) fn start(reader: PathBuf, ledger: PathBuf) -> io::Result<()> {
    let thread = std::thread::Builder::new().name("payer".to_owned());
    thread.spawn(move || pay_forever(&reader, &ledger))?;
    Ok(())
}

fn pay_forever(reader: &Path, ledger: &Path) {
    let mut first_unpaid = None;
    let mut announced_phase = None;
    loop {
        sleep(POLL_INTERVAL);
        first_unpaid = first_unpaid.or_else(|| find_first_unpaid_round(reader));
        let Some(from) = first_unpaid else { continue };

        // After a late payout, the periods begin at other rounds than the last plan says.
        let phase = Some(from.0 % ROUNDS_PER_PAYOUT);
        if announced_phase != phase {
            let is_announced = write(reader, &plan_from(from).to_record());
            if is_announced {
                announced_phase = phase;
            }
        }
        if let Some(next_round) = pay(reader, ledger, from) {
            first_unpaid = Some(next_round);
        }
    }
}

fn plan_from(first_round: Round) -> PayoutPlan {
    PayoutPlan {
        first_round,
        rounds: ROUNDS_PER_PAYOUT,
        per_round: Some(COINS_PER_ROUND.to_string()),
        earliest_end: first_round,
        ..PayoutPlan::default()
    }
}

/// Returns whether the reader has taken the record.
fn write(reader: &Path, record: &NewRecord) -> bool {
    let body = serde_json::to_vec(record).expect("it is plain data");
    client::post(reader, "/v1/records", None, &body).is_ok_and(|answer| answer.status < 300)
}

/// A devnet that was kept goes on after its last payout.
fn find_first_unpaid_round(reader: &Path) -> Option<Round> {
    let holder: MasternodeDocument = get(reader, "/v1/masternode").ok()?;
    Some(holder.shares.last_payout.map_or(Round(0), |payout| payout.report.to.next()))
}

/// Pays for the sealed rounds that begin at `from`. Returns the first round of the next payout, or
/// `None` if this one cannot be made yet.
fn pay(reader: &Path, ledger: &Path, from: Round) -> Option<Round> {
    let period: FiguresDocument = get(reader, &format!("/v1/figures?from={from}&left=1")).ok()?;
    let FiguresDocument { from, to, rounds, .. } = period;
    let amount = i128::from(rounds * COINS_PER_ROUND) * COIN;
    let payees = period.into_payees();
    let total = amount.try_into().ok()?;
    let sums = sum_by_address(total, &payees);
    if rounds < ROUNDS_PER_PAYOUT || sums.is_empty() {
        return None;
    }

    // A payment that fails is left out, so that the others are not made twice.
    let ledger = DummyLedger::open(ledger).ok()?;
    let mut unpaid = Vec::new();
    for (address, sum) in sums {
        let payment = DummyTransaction {
            sender: "maintainer".to_owned(),
            recipient: address.to_owned(),
            amount: sum.into(),
            fee: 0,
            operation: "hypernode:payout".to_owned(),
            data: format!("{from}-{to}"),
        };
        if ledger.send(&payment).is_err() {
            unpaid.push(address.to_owned());
        }
    }

    let report = PayoutReport {
        from,
        to,
        amount: coins(amount),
        at_least: coins(0),
        all_shares: payees.iter().map(|payee| payee.shares).sum(),
        // The ledger of a devnet has no ids.
        transactions: Vec::new(),
        except: unpaid,
        last_rounded_up: find_last_rounded_up(total, &payees),
        paid_shares: Vec::new(),
        mined_at: None,
        first_reported_at: None,
    };

    // A missing report is no fault.
    write(reader, &report.to_record());
    Some(to.next())
}
