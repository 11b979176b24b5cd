//! Each member's account in a key space: its fuel, and the bytes that it has stored. Accounts
//! exist from the switch (§22) on, and are part of the state root.
//!
//! A full space has a reserve, which only members with less than a quarter of its size may use.
//! Equal parts would not do, since most networks have one member that writes nearly everything. If
//! others have nearly filled the space, one member can still take the reserve.

use hypernode_spaces::encoding::{decode, encode};
use hypernode_spaces::error::Fault;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::database::Table;
use crate::fuel::FuelBudget;
use crate::state::State;

/// The first byte of the rows that map a member to its [`Account`].
const ACCOUNT_PREFIX: u8 = b'a';
/// The first byte of the rows that map a member to the bytes of ranges that it is charged for.
pub(crate) const RANGE_USAGE_PREFIX: u8 = b'b';
/// The first byte of the rows that map a gateway's range to its payer and its public key.
pub(crate) const RANGE_OWNERSHIP_PREFIX: u8 = b'c';
/// The first byte of the rows that hold the parts of unfinished entries, by member and number.
pub(crate) const PART_PREFIX: u8 = b'p';
/// The first byte of the rows that map a member to its unfinished entry (`parts.rs`).
pub(crate) const UNFINISHED_ENTRY_PREFIX: u8 = b'u';

/// The fuel that a member has left, and the storage that it uses.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct Account {
    pub budget: FuelBudget,
    /// The bytes of state that are charged to this member. Invariant: the sum over all members is
    /// at most the size of the state. The rest was stored before the switch.
    pub stored: u64,
}

pub(crate) fn get<T: DeserializeOwned>(
    state: &State<'_>,
    kind: u8,
    key: &[u8],
) -> Result<Option<T>, Fault> {
    state.value_in(Table::Accounts, &[&[kind], key].concat())?.map(decode).transpose()
}

pub(crate) fn put(
    state: &mut State<'_>,
    kind: u8,
    key: &[u8],
    value: &impl Serialize,
) -> Result<(), Fault> {
    state.set_or_delete_in(Table::Accounts, &[&[kind], key].concat(), Some(&encode(value)))
}

impl Account {
    pub(crate) fn load(state: &State<'_>, member: &str) -> Result<Account, Fault> {
        Ok(get(state, ACCOUNT_PREFIX, member.as_bytes())?.unwrap_or_default())
    }

    pub(crate) fn store(&self, state: &mut State<'_>, member: &str) -> Result<(), Fault> {
        put(state, ACCOUNT_PREFIX, member.as_bytes(), self)
    }

    /// Charges `member` for a call that has changed the state's size from `before` bytes.
    ///
    /// Rows have no owners. So freed bytes count first as the member's own, and the rest as those
    /// of all others in proportion.
    pub(crate) fn charge_size_change(
        &mut self,
        state: &mut State<'_>,
        member: &str,
        before: u64,
    ) -> Result<(), Fault> {
        let of_others = before.saturating_sub(self.stored);
        self.stored = state.bytes().saturating_sub(of_others);
        if state.bytes() >= of_others {
            return Ok(());
        }
        let rows = state.range_in(Table::Accounts, &[ACCOUNT_PREFIX], &[ACCOUNT_PREFIX + 1])?;
        let accounts = rows
            .map(|row| row.and_then(|(key, account)| Ok((key[1..].to_vec(), decode(account)?))));
        for (other, mut account) in accounts.collect::<Result<Vec<(_, Account)>, Fault>>()? {
            if other != member.as_bytes() && account.stored > 0 {
                let left = u128::from(account.stored) * u128::from(state.bytes());
                account.stored = u64::try_from(left / u128::from(of_others)).unwrap_or(0);
                put(state, ACCOUNT_PREFIX, &other, &account)?;
            }
        }
        Ok(())
    }
}
