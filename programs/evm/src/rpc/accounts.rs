//! The accounts as a client asks to see them: at some block, and with the client's own overrides.

use std::collections::BTreeMap;

use alloy_primitives::{Address, B256, Bytes, U256, keccak256};
use hypernode_runner::Fault;
use revm::state::{AccountInfo, Bytecode};
use serde_json::Value;

use super::RpcError;
use super::params::{self, Fields, invalid_params_error};
use crate::history::{Field, History};
use crate::machine;
use crate::world::{StorageError, WorldState};

/// A read-only view of all accounts, which revm can also run on.
pub(crate) struct Accounts<'a, 'b> {
    world: WorldState<'a, 'b>,
    /// The history and a block's number, if `world` must be taken back to that block.
    past: Option<(&'a History, u64)>,
    pub overrides: Overrides,
}

/// What a client wants to be different in the accounts, for one call.
#[derive(Default)]
pub(crate) struct Overrides(BTreeMap<Address, AccountOverride>);

struct AccountOverride {
    nonce: Option<u64>,
    balance: Option<U256>,
    code: Option<(B256, Bytecode)>,
    slots: BTreeMap<U256, U256>,
    /// Whether the slots that are not listed are zero.
    replaces_storage: bool,
}

impl<'a, 'b> Accounts<'a, 'b> {
    pub(crate) fn new(world: WorldState<'a, 'b>, past: Option<(&'a History, u64)>) -> Self {
        Accounts { world, past, overrides: Overrides::default() }
    }

    /// The nonce, balance and code hash of an address. They are empty if it has no account.
    pub(crate) fn info(&self, address: Address) -> Result<AccountInfo, Fault> {
        let stored = self.world.account(address)?.unwrap_or_default();
        let mut info = AccountInfo {
            nonce: self
                .old_value(address, Field::Nonce)
                .map_or(stored.nonce, |nonce| nonce.saturating_to()),
            balance: self.old_value(address, Field::Balance).unwrap_or(stored.balance),
            code_hash: self
                .old_value(address, Field::CodeHash)
                .map_or(stored.code_hash, B256::from),
            code: None,
            account_id: None,
        };
        if let Some(changed) = self.overrides.0.get(&address) {
            info.nonce = changed.nonce.unwrap_or(info.nonce);
            info.balance = changed.balance.unwrap_or(info.balance);
            if let Some((hash, code)) = &changed.code {
                info.code_hash = *hash;
                info.code = Some(code.clone());
            }
        }
        Ok(info)
    }

    /// The stored code of an address, without overrides.
    pub(crate) fn code(&self, address: Address) -> Result<Bytes, Fault> {
        self.world.code(self.info(address)?.code_hash)
    }

    pub(crate) fn slot(&self, address: Address, slot: U256) -> Result<U256, Fault> {
        if let Some(changed) = self.overrides.0.get(&address) {
            if let Some(value) = changed.slots.get(&slot) {
                return Ok(*value);
            }
            if changed.replaces_storage {
                return Ok(U256::ZERO);
            }
        }
        match self.old_value(address, Field::Slot(slot)) {
            Some(value) => Ok(value),
            None => self.world.slot(address, slot),
        }
    }

    fn old_value(&self, address: Address, field: Field) -> Option<U256> {
        let (history, block) = self.past?;
        history.value_after(block, address, field)
    }
}

impl revm::Database for &Accounts<'_, '_> {
    type Error = StorageError;

    fn basic(&mut self, address: Address) -> Result<Option<AccountInfo>, StorageError> {
        let info = self.info(address).map_err(StorageError)?;
        Ok((!info.is_empty() || self.overrides.0.contains_key(&address)).then_some(info))
    }

    fn code_by_hash(&mut self, hash: B256) -> Result<Bytecode, StorageError> {
        { self.world }.code_by_hash(hash)
    }

    fn storage(&mut self, address: Address, slot: U256) -> Result<U256, StorageError> {
        self.slot(address, slot).map_err(StorageError)
    }

    fn block_hash(&mut self, number: u64) -> Result<B256, StorageError> {
        { self.world }.block_hash(number)
    }
}

impl Overrides {
    /// Parses the state overrides of `eth_call`, in the form that geth takes.
    pub(crate) fn parse(request: &Value) -> Result<Overrides, RpcError> {
        let mut overrides = Overrides::default();
        if request.is_null() {
            return Ok(overrides);
        }
        for (address, account) in params::parse_object(request, "the state overrides")? {
            let address = params::parse(&address.as_str().into(), "a state override")?;
            let account = AccountOverride::parse(account)?;
            if account.code.is_some() && machine::is_precompile(&address) {
                return Err(invalid_params_error("a precompile's code cannot be overridden"));
            }
            if overrides.0.insert(address, account).is_some() {
                return Err(invalid_params_error(format_args!("{address} is overridden twice")));
            }
        }
        Ok(overrides)
    }
}

impl AccountOverride {
    fn parse(request: &Value) -> Result<AccountOverride, RpcError> {
        let known = ["nonce", "balance", "code", "state", "stateDiff"];
        let fields = Fields::new(request, "a state override", &known)?;
        let state = fields.at("state");
        let state_diff = fields.at("stateDiff");
        if !state.is_null() && !state_diff.is_null() {
            return Err(invalid_params_error("an override has both \"state\" and \"stateDiff\""));
        }
        let mut slots = BTreeMap::new();
        for listed in [state, state_diff].into_iter().filter(|listed| !listed.is_null()) {
            for (slot, value) in params::parse_object(listed, "the slots of an override")? {
                let slot = params::parse(&slot.as_str().into(), "a slot")?;
                slots.insert(slot, params::parse(value, "a slot's value")?);
            }
        }
        let code = fields.optional::<Bytes>("code")?;
        Ok(AccountOverride {
            nonce: fields.optional("nonce")?,
            balance: fields.optional("balance")?,
            code: code.map(|code| (keccak256(&code), Bytecode::new_legacy(code))),
            slots,
            replaces_storage: !state.is_null(),
        })
    }
}
