//! `eth_sendRawTransaction`. It answers when the transaction is final.
//!
//! There is no pool of transactions. But a wallet may send several at once, and they may overtake each other. So one whose nonce
//! is too high waits a moment for those before it.

use std::collections::BTreeMap;
use std::time::Duration;

use alloy_consensus::Transaction;
use alloy_primitives::{Address, B256, Bytes};
use hypernode_runner::http::within;
use hypernode_runner::{CALL_BYTES_MAX, Error, State};
use smol::Timer;
use smol::channel::{self, Sender};
use smol::future::FutureExt;

use super::{Failure, Rpc, TIMEOUT};
use crate::world::World;
use crate::{blocks, transaction};

/// The waits for earlier transactions double from the first on, so often. That is four seconds.
const FIRST_WAIT: Duration = Duration::from_millis(2);
const WAITS: u32 = 11;
/// The longest that an earlier transaction waits for fuel, with the time for its seal.
const FUEL_WAIT: Duration = Duration::from_secs(8);
/// So many of the transactions behind it are written again at a time.
const RESENT_MAX: u64 = 16;

/// The transactions of this server that are not final yet.
#[derive(Default)]
pub struct Nonces {
    /// Those on their way to a seal: how many each sender has, and the nonce after the last.
    underway: BTreeMap<Address, (u32, u64)>,
    /// Those that wait for the one before, and how each is woken.
    waiting: BTreeMap<(Address, u64), Sender<()>>,
}

/// Takes a transaction off its list when its request ends, also if its client has gone.
struct Underway<'a>(&'a Rpc, Address);
struct Waiting<'a>(&'a Rpc, (Address, u64));

impl<'a> Underway<'a> {
    fn new(rpc: &'a Rpc, sender: Address, nonce: u64) -> Underway<'a> {
        let Nonces { underway, waiting } = &mut *rpc.nonces.borrow_mut();
        let (count, next) = underway.entry(sender).or_default();
        (*count, *next) = (*count + 1, (nonce + 1).max(*next));
        // It runs after this task, which has written its call by then.
        let _ = waiting.get(&(sender, nonce + 1)).map(|it| it.try_send(()));
        Underway(rpc, sender)
    }
}

impl Drop for Underway<'_> {
    fn drop(&mut self) {
        let underway = &mut self.0.nonces.borrow_mut().underway;
        let (count, next) = underway.remove(&self.1).unwrap_or_default();
        underway.extend((count > 1).then(|| (self.1, (count - 1, next))));
    }
}

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        self.0.nonces.borrow_mut().waiting.remove(&self.1);
    }
}

impl Rpc {
    /// Returns the hash. To send a transaction again does no harm.
    pub(super) async fn send(&self, bytes: Bytes) -> Result<B256, Failure> {
        (bytes.len() <= CALL_BYTES_MAX).then_some(()).ok_or(Error::TooLong)?;
        // What is wrong whatever the state is refused here, and costs the member nothing.
        let tx = transaction::decode(
            &bytes,
            self.read(|state| Ok(blocks::head(state)?.chain_id)).await?,
        )?;
        let (hash, sender, nonce) = (*tx.tx_hash(), transaction::sender(&tx)?, tx.nonce());
        let is_final =
            async || self.read(move |state| Ok(blocks::find(state, &hash)?.is_some())).await;
        if let Some(next) = self.wait_for_turn(sender, nonce).await? {
            let why = format!(
                "nonce too {}: next nonce {next}, tx nonce {nonce}",
                if nonce < next { "low" } else { "high" }
            );
            return is_final().await?.then_some(hash).ok_or(Failure::new(-32000, why));
        }
        let _underway = Underway::new(self, sender, nonce);
        self.chain.expect(hash, sender);
        match within(TIMEOUT, self.call_in_order(&bytes, sender, nonce)).await {
            Ok(_) => Ok(hash),
            // Another member may have brought it first.
            Err(Error::Refused(_)) if is_final().await? => Ok(hash),
            Err(Error::Unavailable(why)) => Err(Failure::new(
                -32603,
                format_args!("{hash} is not final, and may still become so: {why}"),
            )),
            Err(error) => Err(error.into()),
        }
    }

    /// Has a transaction run. The one before it may have had to wait for fuel, and then this one goes again after it.
    async fn call_in_order(
        &self,
        bytes: &[u8],
        sender: Address,
        nonce: u64,
    ) -> Result<Vec<u8>, Error> {
        let next = move |state: &State<'_>| {
            Ok(World { state, block: None }.account(sender)?.map_or(0, |it| it.nonce))
        };
        loop {
            let result = self.space.call(bytes.to_vec()).await;
            if !matches!(&result, Err(Error::Refused(why)) if why.starts_with(b"nonce too high")) {
                return result;
            }
            // A few go again together. If all did at each step, many would take quadratic time.
            let mut known = self.space.read(move |state| next(state)).await?;
            while known < nonce {
                let moved = self
                    .space
                    .wait_for(move |state| Ok(Some(next(state)?).filter(|it| *it != known)));
                let Ok(now) = within(FUEL_WAIT, moved).await else { return result };
                known = now;
                if nonce < known + RESENT_MAX {
                    break;
                }
            }
        }
    }

    /// Returns the sender's next nonce, if this one cannot follow.
    async fn wait_for_turn(&self, sender: Address, nonce: u64) -> Result<Option<u64>, Failure> {
        let ((wake, woken), mut next) = (channel::bounded(1), 0);
        self.nonces.borrow_mut().waiting.insert((sender, nonce), wake.clone());
        let _waiting = Waiting(self, (sender, nonce));
        for turn in 0..WAITS {
            next = self
                .read(move |state| {
                    Ok(World { state, block: None }.account(sender)?.map_or(0, |it| it.nonce))
                })
                .await?;
            let known =
                self.nonces.borrow().underway.get(&sender).map_or(next, |it| it.1.max(next));
            // The one before may also come through another member, which only the state shows.
            let is_late = async {
                Timer::after(FIRST_WAIT * (1 << turn)).await;
                false
            };
            if nonce <= known || async { woken.recv().await.is_ok() }.or(is_late).await {
                return Ok((nonce < next).then_some(next));
            }
        }
        Ok(Some(next))
    }
}
