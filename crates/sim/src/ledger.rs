//! The PoW coin of a simulated network: its chain, and a fork that misses all transactions
//! (`docs/protocol.md` §5). `world/mining.rs` mines it and feeds it to the hosts.

pub(crate) mod book;

use std::rc::Rc;

use book::Book;
use hypernode_core::contract::ledger_news::LedgerNews;
use hypernode_core::types::checkpoint::Registered;
use hypernode_core::types::clock::{Round, Slot, Timestamp};
use hypernode_core::types::hash::hash;
use hypernode_core::types::pow::{
    COIN, PowAddress, PowBlock, PowBlockRef, PowRow, RegistryRequest, RegistryRequestKind,
};

use super::participants::Participants;

/// The number of an address on the ledger. Each host is owned by the account of its own number.
pub(crate) type Account = usize;

/// What people send on the ledger.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Transaction {
    /// Without `from` or `to`, the coins come from or go to somebody who has no node.
    Transfer {
        from: Option<Account>,
        to: Option<Account>,
        coins: u64,
    },
    Register {
        owner: Account,
        reward: Account,
        host: usize,
    },
    Unregister {
        owner: Account,
        host: usize,
    },
}

/// What a host finds in its ledger.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum LedgerView {
    True,
    /// The newest blocks, so many of them, are missing.
    Late(usize),
    /// The host gets no further block. A board has never had one.
    Frozen,
    Forked,
    /// The ledger is frozen, and the host sends made-up readings and registries.
    Lying,
}

struct MinedBlock {
    pow: PowBlock,
    mined_at: Timestamp,
    transactions: Vec<Transaction>,
    /// The balances and registrations after this block.
    book: Book,
}

/// A chain of the coin. The block of height 1 comes first.
#[derive(Clone, Default)]
struct Branch(Vec<Rc<MinedBlock>>);

pub(crate) struct Ledger {
    participants: Rc<Participants>,
    chain: Branch,
    /// A chain that has left `chain`, and has had only empty blocks since.
    fork: Branch,
    pending: Vec<Transaction>,
    /// How many blocks were ever made, so that each has an id of its own.
    block_count: u64,
    /// Each round with a registry that some chain has had for its seal, until the oracle takes it.
    new_registries: Vec<(Round, Vec<Registered>)>,
}

/// The address of an account.
pub(crate) fn address_of(account: Account) -> PowAddress {
    let digest = hash("sim-owner", &[&(account as u64).to_be_bytes()]);
    PowAddress(*digest.0.first_chunk().expect("a digest has 32 bytes"))
}

impl Ledger {
    pub(crate) fn new(participants: Rc<Participants>) -> Ledger {
        Ledger {
            participants,
            chain: Branch::default(),
            fork: Branch::default(),
            pending: Vec::new(),
            block_count: 0,
            new_registries: Vec::new(),
        }
    }

    /// Sends a transaction, which the next block takes.
    pub(crate) fn send(&mut self, transaction: Transaction) {
        self.pending.push(transaction);
    }

    /// Gives the owner of a host the collateral for a weight.
    pub(crate) fn fund(&mut self, host: usize, weight: u64) {
        let coins = weight * self.participants.network.collateral();
        self.send(Transaction::Transfer { from: None, to: Some(host), coins });
    }

    /// The owner of a host buys the collateral for a weight, and registers the host.
    pub(crate) fn register(&mut self, host: usize, weight: u64) {
        self.fund(host, weight);
        self.send(Transaction::Register { owner: host, reward: host, host });
    }

    /// The owner of a host sells one coin.
    #[cfg(test)]
    pub(crate) fn sell(&mut self, host: usize) {
        self.send(Transaction::Transfer { from: Some(host), to: None, coins: 1 });
    }

    /// Adds a block to both chains.
    pub(crate) fn mine(&mut self, at: Timestamp) {
        let is_first = self.chain.0.is_empty();
        let transactions = std::mem::take(&mut self.pending);
        self.extend(LedgerView::True, at, transactions);
        if is_first {
            self.fork_off();
        } else {
            self.extend(LedgerView::Forked, at, Vec::new());
        }
    }

    /// Lets the fork begin anew, at the end of the chain.
    pub(crate) fn fork_off(&mut self) {
        self.fork = self.chain.clone();
    }

    /// Replaces the newest blocks by empty ones. Their transactions are mined again with the next.
    pub(crate) fn roll_back(&mut self, blocks: usize) {
        let lost = self.chain.0.split_off(self.chain.0.len().saturating_sub(blocks));
        self.pending.splice(..0, lost.iter().flat_map(|block| block.transactions.iter().copied()));
        for block in &lost {
            self.extend(LedgerView::True, block.mined_at, Vec::new());
        }
    }

    /// The balances and registrations at the end of the chain.
    pub(crate) fn book(&self) -> Book {
        self.chain.0.last().map(|block| block.book.clone()).unwrap_or_default()
    }

    /// The registry that the seal of a round should have, by the blocks so far.
    pub(crate) fn registry_for_seal(&self, round: Round) -> Vec<Registered> {
        self.chain.registry_for_seal(round, &self.participants)
    }

    pub(crate) fn take_new_registries(&mut self) -> Vec<(Round, Vec<Registered>)> {
        std::mem::take(&mut self.new_registries)
    }

    /// What a node that has read up to `tip` finds next. `None` if it finds nothing at all.
    pub(crate) fn news(&self, view: LedgerView, tip: Option<PowBlockRef>) -> Option<LedgerNews> {
        let (blocks, missing) = match view {
            LedgerView::True => (&self.chain.0, 0),
            LedgerView::Late(missing) => (&self.chain.0, missing),
            LedgerView::Forked => (&self.fork.0, 0),
            LedgerView::Frozen | LedgerView::Lying => return None,
        };
        let after = tip.map(|tip| tip.id);
        let read_count =
            blocks.iter().rposition(|block| Some(block.pow.id) == after).map(|at| at + 1);
        if let Some(id) = after
            && read_count.is_none()
        {
            return Some(LedgerNews::Gone { id });
        }
        let visible_count = blocks.len().saturating_sub(missing);
        let unread = blocks.iter().take(visible_count).skip(read_count.unwrap_or(0));
        Some(LedgerNews::Blocks {
            after,
            blocks: unread.map(|block| block.pow.clone()).collect(),
            end: true,
        })
    }

    /// Adds a block to the chain that hosts with this view read.
    fn extend(&mut self, view: LedgerView, mined_at: Timestamp, transactions: Vec<Transaction>) {
        let participants = &*self.participants;
        let branch = if view == LedgerView::Forked { &mut self.fork } else { &mut self.chain };
        let before = branch.0.last().cloned();
        let height = branch.0.len() as u64 + 1;
        self.block_count += 1;
        let last_row = i64::try_from(height).expect("few blocks");
        let pow = PowBlock {
            height,
            id: hash("sim-pow", &[&self.block_count.to_be_bytes()]),
            mined_at: Some(mined_at),
            last_row,
            damage: None,
            rows: transactions
                .iter()
                .map(|transaction| transaction.to_row(last_row, participants))
                .collect(),
        };
        let mut book = before.as_ref().map(|block| block.book.clone()).unwrap_or_default();
        book.apply(height, &transactions, participants);
        branch.0.push(Rc::new(MinedBlock { pow, mined_at, transactions, book }));

        // The first block after the start of a round settles the registry of its seal.
        let clock = participants.network.clock;
        let mut round = before.map_or(Round(0), |block| clock.first_round_from(block.mined_at));
        while clock.start_of(round, Slot(0)) < mined_at {
            self.new_registries.push((round, branch.registry_for_seal(round, participants)));
            round = round.next();
        }
    }
}

impl Branch {
    fn registry_for_seal(&self, round: Round, participants: &Participants) -> Vec<Registered> {
        let network = &participants.network;
        let start = network.clock.start_of(round, Slot(0));
        let in_time = self.0.iter().filter(|block| block.mined_at <= start).count() as u64;
        let deep = in_time.saturating_sub(network.ledger.depth);
        let height = deep - deep % network.ledger.step;
        let block = self.0.iter().find(|block| block.pow.height == height);
        block.map(|block| block.book.registry()).unwrap_or_default()
    }
}

impl Transaction {
    fn to_row(self, height: i64, participants: &Participants) -> PowRow {
        let (owner, kind, data) = match self {
            Transaction::Transfer { from, to, coins } => {
                let sender = from.map(address_of);
                let recipient = to.map(address_of);
                let units = i128::from(coins) * COIN;
                return PowRow { sender, recipient, sent: units, received: units, order: None };
            }
            Transaction::Register { owner, reward, host } if reward == owner => {
                (owner, RegistryRequestKind::Register, request_data(host, participants))
            }
            Transaction::Register { owner, reward, host } => {
                let data = request_data(host, participants);
                (
                    owner,
                    RegistryRequestKind::Register,
                    format!("{data},reward={}", address_of(reward)),
                )
            }
            Transaction::Unregister { owner, host } => {
                (owner, RegistryRequestKind::Unregister, request_data(host, participants))
            }
        };
        let sender = address_of(owner);
        let request =
            Some(Box::new(RegistryRequest { height, sender: sender.to_string(), kind, data }));
        PowRow { sender: Some(sender), recipient: None, sent: 0, received: 0, order: request }
    }
}

/// The text with which a request on the ledger names a host.
fn request_data(host: usize, participants: &Participants) -> String {
    let (ip, port) = participants.registered_endpoint(host);
    format!("{ip}:{port}:{}", participants.address(host))
}
