//! Accounts, their code and their slots: as revm reads them, now or some blocks ago, and how its changes are stored.

use std::collections::BTreeMap;
use std::fmt;

use alloy_consensus::{Account, EMPTY_ROOT_HASH};
use alloy_primitives::{Address, B256, Bytes, KECCAK256_EMPTY, U256, keccak256};
use alloy_rlp::Decodable;
use hypernode_runner::{Fault, State};
use revm::database_interface::DBErrorMarker;
use revm::state::{AccountInfo, Bytecode, EvmState};

use crate::blocks;
use crate::rows::{
    self, ACCOUNT_BRANCHES, ACCOUNTS, CODE, OLD_KEYS, OLD_VALUES, SLOT_BRANCHES, SLOTS, key,
};
use crate::trie::Trie;

/// The state can be read as it was so many blocks ago. Wallets ask for the block that they have seen last.
pub const PAST_BLOCKS: u64 = 64;

/// The state after a block.
#[derive(Clone, Copy)]
pub struct World<'a, 'b> {
    pub state: &'a State<'b>,
    /// Nothing for the newest.
    pub block: Option<u64>,
}

/// What an account is to be. Only the slots that change are listed.
#[derive(Default)]
pub struct Change {
    pub nonce: u64,
    pub balance: U256,
    /// Nothing if it stays.
    pub code: Option<Bytes>,
    pub slots: BTreeMap<U256, U256>,
}

/// In the order of the addresses, since revm's is that of a hash map. Nothing deletes an account.
pub type Changes = BTreeMap<Address, Option<Change>>;

/// A fault on its way through revm.
#[derive(Debug)]
pub struct Unreadable(pub Fault);

impl World<'_, '_> {
    /// The account of an address, if it has one.
    pub fn account(&self, address: Address) -> Result<Option<Account>, Fault> {
        self.get(&accounts().leaf_key(&keccak256(address)))
    }

    /// The value of a slot.
    pub fn slot(&self, address: Address, slot: U256) -> Result<U256, Fault> {
        Ok(self.get(&slots(&keccak256(address)).leaf_key(&slot_hash(slot)))?.unwrap_or_default())
    }

    /// The code with a hash.
    pub fn code(&self, hash: B256) -> Result<Bytes, Fault> {
        Ok(Bytes::copy_from_slice(self.state.get(&key(CODE, &hash.0))?.unwrap_or_default()))
    }

    fn get<T: Decodable>(&self, row: &[u8]) -> Result<Option<T>, Fault> {
        let Some(block) = self.block else { return rows::get(self.state, row) };
        match self
            .state
            .range(&old_key(row, block + 1), &old_key(row, u64::MAX))?
            .next()
            .transpose()?
        {
            Some((_, old)) => (!old.is_empty()).then(|| rows::decode(old)).transpose(),
            None => rows::get(self.state, row),
        }
    }
}

impl revm::Database for World<'_, '_> {
    type Error = Unreadable;

    fn basic(&mut self, address: Address) -> Result<Option<AccountInfo>, Unreadable> {
        let info = |it: Account| AccountInfo {
            balance: it.balance,
            nonce: it.nonce,
            code_hash: it.code_hash,
            code: None,
        };
        Ok(self.account(address).map_err(Unreadable)?.map(info))
    }

    fn code_by_hash(&mut self, hash: B256) -> Result<Bytecode, Unreadable> {
        self.code(hash).map(Bytecode::new_legacy).map_err(Unreadable)
    }

    fn storage(&mut self, address: Address, slot: U256) -> Result<U256, Unreadable> {
        self.slot(address, slot).map_err(Unreadable)
    }

    fn block_hash(&mut self, number: u64) -> Result<B256, Unreadable> {
        Ok(blocks::hash(self.state, number).map_err(Unreadable)?.unwrap_or_default())
    }
}

/// What a transaction has changed.
pub fn changes_of(touched: EvmState) -> Changes {
    let change = |account: revm::state::Account| {
        let slots = account
            .changed_storage_slots()
            .map(|(slot, value)| (*slot, value.present_value))
            .collect();
        let code = account
            .is_created()
            .then(|| account.info.code.as_ref().map(Bytecode::original_bytes).unwrap_or_default());
        let stays = !account.is_selfdestructed() && !account.is_empty();
        stays.then_some(Change {
            nonce: account.info.nonce,
            balance: account.info.balance,
            code,
            slots,
        })
    };
    touched
        .into_iter()
        .filter(|(_, account)| account.is_touched())
        .map(|(address, account)| (address, change(account)))
        .collect()
}

/// Stores changes, and returns the new root if there is one.
///
/// No slots are deleted with an account: since Cancun it can only end in the transaction that has made it.
pub fn apply(state: &mut State<'_>, changes: &Changes) -> Result<Option<B256>, Fault> {
    let mut root = None;
    for (address, change) in changes {
        let (hash, old) = (keccak256(address), World { state, block: None }.account(*address)?);
        let new = change.as_ref().map(|it| changed(state, &hash, old, it)).transpose()?;
        if new != old {
            root = Some(accounts().set(state, &hash, new.map(alloy_rlp::encode).as_deref())?);
        }
    }
    Ok(root)
}

fn changed(
    state: &mut State<'_>,
    hash: &B256,
    old: Option<Account>,
    change: &Change,
) -> Result<Account, Fault> {
    let (mut storage_root, mut code_hash) =
        old.map_or((EMPTY_ROOT_HASH, KECCAK256_EMPTY), |it| (it.storage_root, it.code_hash));
    for (slot, value) in &change.slots {
        let value = (!value.is_zero()).then(|| alloy_rlp::encode(value));
        storage_root = slots(hash).set(state, &slot_hash(*slot), value.as_deref())?;
    }
    if let Some(code) = &change.code {
        code_hash = keccak256(code);
        state.put(&key(CODE, &code_hash.0), code)?;
    }
    Ok(Account { nonce: change.nonce, balance: change.balance, storage_root, code_hash })
}

/// Keeps what a block is about to change, and forgets what is too old.
pub fn remember(state: &mut State<'_>, changes: &Changes, number: u64) -> Result<(), Fault> {
    let mut keys: Vec<Bytes> = Vec::new();
    for (address, change) in changes {
        let hash = keccak256(address);
        keys.push(accounts().leaf_key(&hash).into());
        keys.extend(
            change
                .iter()
                .flat_map(|it| it.slots.keys())
                .map(|slot| Bytes::from(slots(&hash).leaf_key(&slot_hash(*slot)))),
        );
    }
    for row in &keys {
        let old = state.get(row)?.unwrap_or_default().to_vec();
        state.put(&old_key(row, number), &old)?;
    }
    rows::put(state, &key(OLD_KEYS, &number.to_be_bytes()), &keys)?;
    let over = number.saturating_sub(PAST_BLOCKS);
    let list = key(OLD_KEYS, &over.to_be_bytes());
    rows::get::<Vec<Bytes>>(state, &list)?
        .iter()
        .flatten()
        .try_for_each(|row| state.delete(&old_key(row, over)))?;
    state.delete(&list)
}

fn old_key(row: &[u8], number: u64) -> Vec<u8> {
    [&[OLD_VALUES], row, &number.to_be_bytes()].concat()
}

fn accounts() -> Trie {
    Trie { leaves: vec![ACCOUNTS], branches: vec![ACCOUNT_BRANCHES] }
}

fn slots(account: &B256) -> Trie {
    Trie { leaves: key(SLOTS, &account.0), branches: key(SLOT_BRANCHES, &account.0) }
}

fn slot_hash(slot: U256) -> B256 {
    keccak256(slot.to_be_bytes::<32>())
}

impl fmt::Display for Unreadable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?}", self.0)
    }
}

impl std::error::Error for Unreadable {}
impl DBErrorMarker for Unreadable {}
