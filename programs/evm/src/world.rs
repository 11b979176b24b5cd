//! Accounts, their code and their slots: as revm reads them, now or some blocks ago, and how its
//! changes are stored.

use std::collections::BTreeMap;

use alloy_consensus::{EMPTY_ROOT_HASH, TrieAccount as Account};
use alloy_primitives::{Address, B256, Bytes, KECCAK256_EMPTY, U256, keccak256};
use alloy_rlp::Decodable;
use hypernode_runner::{Fault, State};
use revm::database_interface::DBErrorMarker;
use revm::state::{AccountInfo, Bytecode, EvmState};

use crate::blocks;
use crate::history::{Field, OldValue};
use crate::rows::{
    self, ACCOUNT_BRANCH_PREFIX, ACCOUNT_PREFIX, CHANGED_KEYS_PREFIX, CODE_PREFIX,
    OLD_VALUE_PREFIX, SLOT_BRANCH_PREFIX, SLOT_PREFIX, key,
};
use crate::trie::Trie;

/// For how many past blocks the rows hold the state. `history.rs` keeps more, until a restart.
pub(crate) const STATE_HISTORY_BLOCKS: u64 = 64;

/// A view of all accounts, code and storage as of one block.
#[derive(Clone, Copy)]
pub(crate) struct WorldState<'a, 'b> {
    pub state: &'a State<'b>,
    /// The number of the block, or `None` for the newest.
    pub block: Option<u64>,
}

/// The new state of an account. Only the slots that change are listed.
#[derive(Default)]
pub(crate) struct AccountChange {
    pub nonce: u64,
    pub balance: U256,
    /// The new code, or `None` if the code is unchanged.
    pub code: Option<Bytes>,
    pub slots: BTreeMap<U256, U256>,
}

/// Changed accounts in address order, unlike revm's hash map. A value of `None` deletes the
/// account.
pub(crate) type Changes = BTreeMap<Address, Option<AccountChange>>;

/// Wraps a fault of our storage, so that it can pass through revm.
#[derive(Debug, thiserror::Error)]
#[error("{0:?}")]
pub(crate) struct StorageError(pub Fault);

impl WorldState<'_, '_> {
    /// Reads the account of an address, if it has one.
    pub(crate) fn account(&self, address: Address) -> Result<Option<Account>, Fault> {
        self.get(&account_trie().leaf_key(&keccak256(address)))
    }

    /// Reads one of a contract's storage slots. A slot that was never written is zero.
    pub(crate) fn slot(&self, address: Address, slot: U256) -> Result<U256, Fault> {
        let row = storage_trie(&keccak256(address)).leaf_key(&slot_hash(slot));
        Ok(self.get(&row)?.unwrap_or_default())
    }

    /// Reads contract code by its hash. An unknown hash gives empty code.
    pub(crate) fn code(&self, hash: B256) -> Result<Bytes, Fault> {
        Ok(Bytes::copy_from_slice(self.state.get(&key(CODE_PREFIX, &hash.0))?.unwrap_or_default()))
    }

    fn get<T: Decodable>(&self, row: &[u8]) -> Result<Option<T>, Fault> {
        let Some(block) = self.block else { return rows::get(self.state, row) };
        let mut later =
            self.state.range(&old_value_key(row, block + 1), &old_value_key(row, u64::MAX))?;
        match later.next().transpose()? {
            Some((_, [])) => Ok(None),
            Some((_, old)) => rows::decode(old).map(Some),
            None => rows::get(self.state, row),
        }
    }
}

impl revm::Database for WorldState<'_, '_> {
    type Error = StorageError;

    fn basic(&mut self, address: Address) -> Result<Option<AccountInfo>, StorageError> {
        let account = self.account(address).map_err(StorageError)?;
        Ok(account.map(|account| AccountInfo {
            balance: account.balance,
            nonce: account.nonce,
            code_hash: account.code_hash,
            code: None,
            account_id: None,
        }))
    }

    fn code_by_hash(&mut self, hash: B256) -> Result<Bytecode, StorageError> {
        self.code(hash).map(Bytecode::new_legacy).map_err(StorageError)
    }

    fn storage(&mut self, address: Address, slot: U256) -> Result<U256, StorageError> {
        self.slot(address, slot).map_err(StorageError)
    }

    fn block_hash(&mut self, number: u64) -> Result<B256, StorageError> {
        Ok(blocks::read_block_hash(self.state, number).map_err(StorageError)?.unwrap_or_default())
    }
}

/// Extracts the changed accounts from revm's state after a transaction.
pub(crate) fn collect_changes(touched: EvmState) -> Changes {
    let touched = touched.into_iter().filter(|(_, account)| account.is_touched());
    touched.map(|(address, account)| (address, account_change(&account))).collect()
}

/// The new state of an account that a transaction has touched, or `None` if it is deleted.
fn account_change(account: &revm::state::Account) -> Option<AccountChange> {
    if account.is_selfdestructed() || account.is_empty() {
        return None;
    }
    let changed = account.changed_storage_slots();
    let slots = changed.map(|(slot, value)| (*slot, value.present_value)).collect();
    let code = account
        .is_created()
        .then(|| account.info.code.as_ref().map(Bytecode::original_bytes).unwrap_or_default());
    Some(AccountChange { nonce: account.info.nonce, balance: account.info.balance, code, slots })
}

/// Stores changes, and returns the new state root if any account has changed.
///
/// No slots are deleted with an account: since Cancun, an account can be destroyed only in the
/// transaction that has created it.
pub(crate) fn apply(state: &mut State<'_>, changes: &Changes) -> Result<Option<B256>, Fault> {
    let mut root = None;
    for (address, change) in changes {
        let hash = keccak256(address);
        let old = WorldState { state, block: None }.account(*address)?;
        let new = match change {
            Some(change) => Some(apply_to_account(state, &hash, old, change)?),
            None => None,
        };
        if new != old {
            root = Some(account_trie().set(state, &hash, new.map(alloy_rlp::encode).as_deref())?);
        }
    }
    Ok(root)
}

fn apply_to_account(
    state: &mut State<'_>,
    hash: &B256,
    old: Option<Account>,
    change: &AccountChange,
) -> Result<Account, Fault> {
    let mut storage_root = old.map_or(EMPTY_ROOT_HASH, |old| old.storage_root);
    let mut code_hash = old.map_or(KECCAK256_EMPTY, |old| old.code_hash);
    for (slot, value) in &change.slots {
        let value = (!value.is_zero()).then(|| alloy_rlp::encode(value));
        storage_root = storage_trie(hash).set(state, &slot_hash(*slot), value.as_deref())?;
    }
    if let Some(code) = &change.code {
        code_hash = keccak256(code);
        state.put(&key(CODE_PREFIX, &code_hash.0), code)?;
    }
    Ok(Account { nonce: change.nonce, balance: change.balance, storage_root, code_hash })
}

/// Saves the values that block `number` will overwrite, and prunes those older than
/// `STATE_HISTORY_BLOCKS`. Returns them for the longer history, too.
pub(crate) fn save_old_values(
    state: &mut State<'_>,
    changes: &Changes,
    number: u64,
) -> Result<Vec<OldValue>, Fault> {
    let mut keys = Vec::<Bytes>::new();
    let mut old_values = Vec::new();
    for (&address, change) in changes {
        let hash = keccak256(address);
        let row = account_trie().leaf_key(&hash);
        let old: Account = save_old_value(state, &row, number)?;
        keys.push(row.into());
        let fields = overwritten_fields(&old, change.as_ref());
        old_values.extend(fields.map(|(field, value)| OldValue { address, field, value }));
        for &slot in change.iter().flat_map(|change| change.slots.keys()) {
            let row = storage_trie(&hash).leaf_key(&slot_hash(slot));
            let value = save_old_value(state, &row, number)?;
            keys.push(row.into());
            old_values.push(OldValue { address, field: Field::Slot(slot), value });
        }
    }
    rows::put(state, &key(CHANGED_KEYS_PREFIX, &number.to_be_bytes()), &keys)?;

    let expired = number.saturating_sub(STATE_HISTORY_BLOCKS);
    let list = key(CHANGED_KEYS_PREFIX, &expired.to_be_bytes());
    for row in rows::get::<Vec<Bytes>>(state, &list)?.unwrap_or_default() {
        state.delete(&old_value_key(&row, expired))?;
    }
    state.delete(&list)?;
    Ok(old_values)
}

/// Saves what a row holds before block `number`, and returns it. A missing row is saved as empty.
fn save_old_value<T: Decodable + Default>(
    state: &mut State<'_>,
    row: &[u8],
    number: u64,
) -> Result<T, Fault> {
    let old = state.get(row)?.unwrap_or_default().to_vec();
    state.put(&old_value_key(row, number), &old)?;
    if old.is_empty() { Ok(T::default()) } else { rows::decode(&old) }
}

/// The fields of an account that a change or a deletion overwrites, with their old values.
fn overwritten_fields(
    old: &Account,
    change: Option<&AccountChange>,
) -> impl Iterator<Item = (Field, U256)> + use<> {
    let fields = [
        (Field::Nonce, U256::from(old.nonce), change.is_none_or(|new| new.nonce != old.nonce)),
        (Field::Balance, old.balance, change.is_none_or(|new| new.balance != old.balance)),
        (Field::CodeHash, old.code_hash.into(), change.is_none_or(|new| new.code.is_some())),
    ];
    fields.into_iter().filter_map(|(field, value, is_changed)| is_changed.then_some((field, value)))
}

fn old_value_key(row: &[u8], number: u64) -> Vec<u8> {
    [&[OLD_VALUE_PREFIX], row, &number.to_be_bytes()].concat()
}

fn account_trie() -> Trie {
    Trie { leaf_key_prefix: vec![ACCOUNT_PREFIX], branch_key_prefix: vec![ACCOUNT_BRANCH_PREFIX] }
}

fn storage_trie(account: &B256) -> Trie {
    Trie {
        leaf_key_prefix: key(SLOT_PREFIX, &account.0),
        branch_key_prefix: key(SLOT_BRANCH_PREFIX, &account.0),
    }
}

fn slot_hash(slot: U256) -> B256 {
    keccak256(slot.to_be_bytes::<32>())
}

impl DBErrorMarker for StorageError {}
