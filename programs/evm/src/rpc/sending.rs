//! `eth_sendRawTransaction`. It answers when the transaction is final.
//!
//! There is no pool of transactions. But a wallet may send several at once, and they may overtake
//! each other. So one whose nonce is too high waits a moment for those before it.

use std::collections::BTreeMap;
use std::time::Duration;

use alloy_consensus::Transaction;
use alloy_primitives::{Address, B256, Bytes};
use hypernode_runner::http::within;
use hypernode_runner::{CALL_BYTES_MAX, Error, Fault, State};
use smol::Timer;
use smol::channel::{self, Sender};
use smol::future::FutureExt;

use super::reader::Freshness;
use super::{BatchContext, Code, REQUEST_TIMEOUT, RpcError, RpcServer};
use crate::world::WorldState;
use crate::{blocks, transaction};

/// The first wait for an earlier nonce. It doubles for `NONCE_WAITS_MAX` waits, four seconds in
/// all.
const FIRST_NONCE_WAIT: Duration = Duration::from_millis(2);
const NONCE_WAITS_MAX: u32 = 11;
/// How long we wait for an earlier transaction that lacked fuel to be retried and sealed.
const FUEL_RETRY_WAIT: Duration = Duration::from_secs(8);
/// A transaction is resent once the sender's next nonce is less than this far below its own.
const RESEND_NONCE_WINDOW: u64 = 16;

/// The transactions of this server that are not final yet.
#[derive(Default)]
pub(crate) struct PendingNonces {
    /// For each sender: how many transactions await their seal, and the nonce after the highest.
    in_flight: BTreeMap<Address, (u32, u64)>,
    /// Wakes the transactions, by sender and nonce, that wait for the previous nonce to be sent.
    awaiting_previous_nonce: BTreeMap<(Address, u64), Sender<()>>,
}

/// Counts a sender's transaction as in flight until it is dropped.
struct InFlightTxGuard<'a>(&'a RpcServer, Address);
struct NonceWaitGuard<'a>(&'a RpcServer, (Address, u64));

impl<'a> InFlightTxGuard<'a> {
    fn new(rpc: &'a RpcServer, sender: Address, nonce: u64) -> InFlightTxGuard<'a> {
        let PendingNonces { in_flight, awaiting_previous_nonce } = &mut *rpc.nonces.borrow_mut();
        let (count, after_highest) = in_flight.entry(sender).or_default();
        *count += 1;
        *after_highest = (nonce + 1).max(*after_highest);
        // The woken task runs after this one, which has queued its call by then.
        if let Some(wake) = awaiting_previous_nonce.get(&(sender, nonce + 1)) {
            let _ = wake.try_send(());
        }
        InFlightTxGuard(rpc, sender)
    }
}

impl Drop for InFlightTxGuard<'_> {
    fn drop(&mut self) {
        let in_flight = &mut self.0.nonces.borrow_mut().in_flight;
        let (count, after_highest) = in_flight.remove(&self.1).unwrap_or_default();
        if count > 1 {
            in_flight.insert(self.1, (count - 1, after_highest));
        }
    }
}

impl Drop for NonceWaitGuard<'_> {
    fn drop(&mut self) {
        self.0.nonces.borrow_mut().awaiting_previous_nonce.remove(&self.1);
    }
}

impl RpcServer {
    /// Submits a transaction, and returns its hash once it is final. Sending it again is harmless.
    pub(super) async fn send_raw_transaction(
        &self,
        bytes: Bytes,
        batch: &BatchContext<'_>,
    ) -> Result<B256, RpcError> {
        if bytes.len() > CALL_BYTES_MAX {
            return Err(Error::TooLong.into());
        }
        // A transaction that is invalid in any state is refused here, where it costs no fuel.
        let chain_id =
            self.read(Freshness::Unchecked, |view| Ok(blocks::head(view.state)?.chain_id)).await?;
        let tx = transaction::decode(&bytes, chain_id)?;
        let hash = *tx.tx_hash();
        let sender = transaction::recover_sender(&tx)?;
        let nonce = tx.nonce();

        if let Some(mut expected) = self.wait_for_turn(sender, nonce).await? {
            if nonce > expected {
                // The missing transactions may be final elsewhere, or held up for lack of a quorum.
                self.catch_up(batch).await?;
                expected = self.read_next_nonce(sender).await?;
            }
            if nonce != expected {
                if self.is_final(hash).await? {
                    return Ok(hash);
                }
                let side = if nonce < expected { "low" } else { "high" };
                let why = format!("nonce too {side}: next nonce {expected}, tx nonce {nonce}");
                return Err(RpcError::new(Code::Rejected, why));
            }
        }

        let _in_flight = InFlightTxGuard::new(self, sender, nonce);
        self.chain.cache_sender(hash, sender);
        let submit = self.space.quorum().guard(self.submit_in_nonce_order(&bytes, sender, nonce));
        match within(REQUEST_TIMEOUT, submit).await {
            Ok(_) => Ok(hash),
            // Another member may have submitted the same transaction first.
            Err(Error::Refused(_)) if self.is_final(hash).await? => Ok(hash),
            Err(Error::Unavailable(why)) if !why.starts_with(Error::NOT_WRITTEN) => {
                Err(RpcError::new(
                    Code::Internal,
                    format_args!("{hash} is not final, and may still become so: {why}"),
                ))
            }
            Err(error) => Err(error.into()),
        }
    }

    async fn is_final(&self, hash: B256) -> Result<bool, RpcError> {
        self.read(Freshness::Unchecked, move |view| Ok(blocks::find(view.state, &hash)?.is_some()))
            .await
    }

    /// Writes a transaction, and again if it overtook an earlier one that had to wait for fuel.
    async fn submit_in_nonce_order(
        &self,
        bytes: &[u8],
        sender: Address,
        nonce: u64,
    ) -> Result<Vec<u8>, Error> {
        loop {
            let result = self.space.call(bytes.to_vec()).await;
            if !matches!(&result, Err(Error::Refused(why)) if why.starts_with(b"nonce too high")) {
                return result;
            }
            // Only transactions close to the sender's next nonce are resent. Resending all of them
            // whenever that nonce moves would take quadratic time.
            let mut known = self.space.read(move |state| next_nonce(state, sender)).await?;
            while known < nonce {
                let moved = self.space.wait_for(move |state| {
                    let next = next_nonce(state, sender)?;
                    Ok((next != known).then_some(next))
                });
                let Ok(new_nonce) = within(FUEL_RETRY_WAIT, moved).await else { return result };
                known = new_nonce;
                if nonce < known + RESEND_NONCE_WINDOW {
                    break;
                }
            }
        }
    }

    /// Waits until `nonce` can be sent, and then returns `None`. If `nonce` is too low or stays too
    /// high, returns the nonce that the chain expects.
    async fn wait_for_turn(&self, sender: Address, nonce: u64) -> Result<Option<u64>, RpcError> {
        let (wake, woken) = channel::bounded(1);
        let mut expected = 0;
        self.nonces.borrow_mut().awaiting_previous_nonce.insert((sender, nonce), wake.clone());
        let _waiting = NonceWaitGuard(self, (sender, nonce));
        for turn in 0..NONCE_WAITS_MAX {
            expected = self.read_next_nonce(sender).await?;
            let highest_sendable = self
                .nonces
                .borrow()
                .in_flight
                .get(&sender)
                .map_or(expected, |&(_, after_in_flight)| after_in_flight.max(expected));
            // The previous nonce may come through another member, so we also poll the state.
            let timeout = async {
                Timer::after(FIRST_NONCE_WAIT * (1 << turn)).await;
                false
            };
            if nonce <= highest_sendable || async { woken.recv().await.is_ok() }.or(timeout).await {
                return Ok((nonce < expected).then_some(expected));
            }
        }
        Ok(Some(expected))
    }

    async fn read_next_nonce(&self, sender: Address) -> Result<u64, RpcError> {
        self.read(Freshness::Unchecked, move |view| Ok(next_nonce(view.state, sender)?)).await
    }
}

fn next_nonce(state: &State<'_>, sender: Address) -> Result<u64, Fault> {
    Ok(WorldState { state, block: None }.account(sender)?.map_or(0, |account| account.nonce))
}
