//! What a space knows about each member from the switch on: its fuel, the bytes that it has stored, and a call that is not whole yet.
//! These rows are part of the root.

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::batch::{CALL_BYTES_MAX, PART_BYTES, Part};
use crate::database::Table;
use crate::fuel::Budget;
use crate::program::Fault;
use crate::ranges::{decode, encode};
use crate::state::State;

/// The rows, by their first byte. Member → [`Account`].
const ACCOUNT: u8 = b'a';
/// Member → the bytes of the gateways' ranges that it pays for.
pub(crate) const RANGE_BYTES: u8 = b'b';
/// Range → who pays for it, and its key.
pub(crate) const CLAIM: u8 = b'c';
/// Member → [`Unfinished`].
const UNFINISHED: u8 = b'u';

/// The longest entry in parts. That leaves room for the signature of a gateway beside the longest call.
const WHOLE_BYTES_MAX: usize = CALL_BYTES_MAX + 256;

/// One member.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct Account {
    pub budget: Budget,
    /// Invariant: the sum over all members is at most the size of the state. The rest is from before the switch.
    pub stored: u64,
}

/// The first parts of an entry.
#[derive(Default, Serialize, Deserialize)]
struct Unfinished {
    id: u64,
    next: u16,
    bytes: Vec<u8>,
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
    state.change_in(Table::Accounts, &[&[kind], key].concat(), Some(&encode(value)))
}

impl Account {
    pub fn load(state: &State<'_>, member: &str) -> Result<Account, Fault> {
        Ok(get(state, ACCOUNT, member.as_bytes())?.unwrap_or_default())
    }

    pub fn store(&self, state: &mut State<'_>, member: &str) -> Result<(), Fault> {
        put(state, ACCOUNT, member.as_bytes(), self)
    }

    /// A call of this member has changed the size of the state, which was `before`.
    ///
    /// Rows have no owners. So freed bytes count first as the member's own, and the rest as those of all others in proportion.
    pub fn note_size(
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
        let rows = state.range_in(Table::Accounts, &[ACCOUNT], &[ACCOUNT + 1])?;
        let accounts =
            rows.map(|row| row.and_then(|(key, it)| Ok((key[1..].to_vec(), decode(it)?))));
        for (other, mut account) in accounts.collect::<Result<Vec<(_, Account)>, Fault>>()? {
            if other != member.as_bytes() && account.stored > 0 {
                let left = u128::from(account.stored) * u128::from(state.bytes());
                account.stored = u64::try_from(left / u128::from(of_others)).unwrap_or(0);
                put(state, ACCOUNT, &other, &account)?;
            }
        }
        Ok(())
    }
}

/// Adds a part to a member's unfinished entry, and returns the bytes of the entry if this is the last one.
///
/// A member has one such entry at most. A part that does not continue it drops it. So does a short one that is not the last,
/// since each part rewrites the row.
pub(crate) fn add_part(
    state: &mut State<'_>,
    member: &str,
    part: &Part,
) -> Result<Option<Vec<u8>>, Fault> {
    let stored = get::<Unfinished>(state, UNFINISHED, member.as_bytes())?;
    state.change_in(Table::Accounts, &[&[UNFINISHED], member.as_bytes()].concat(), None)?;
    let begun = match part.number {
        0 => Some(Unfinished { id: part.id, ..Unfinished::default() }),
        number => stored.filter(|it| (it.id, it.next) == (part.id, number)),
    };
    let begun = begun.filter(|_| part.is_last || part.bytes.len() == PART_BYTES);
    let Some(mut entry) = begun.filter(|it| it.bytes.len() + part.bytes.len() <= WHOLE_BYTES_MAX)
    else {
        return Ok(None);
    };
    entry.bytes.extend(&part.bytes);
    entry.next = entry.next.saturating_add(1);
    if part.is_last {
        return Ok(Some(entry.bytes));
    }
    put(state, UNFINISHED, member.as_bytes(), &entry).map(|()| None)
}
