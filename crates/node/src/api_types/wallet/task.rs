//! The transaction that a wallet's steps lead to.

/// The one transaction that a holder is to send.
#[derive(Debug)]
pub(crate) enum Task {
    Register(NewCollateral),
    /// It spends the old collateral, and registers with the new one.
    Change(OldCollateral, NewCollateral),
    Leave(OldCollateral),
}

/// A registration that is to be made.
#[derive(Debug)]
pub(crate) struct NewCollateral {
    /// In whole coins.
    pub amount: u64,
    /// The data of the `OP_RETURN` output, in hex.
    pub payload: String,
}

/// A registration that is to end.
#[derive(Debug)]
pub(crate) struct OldCollateral {
    /// In whole coins.
    pub amount: u64,
    /// `TXID:N`. A board without a ledger knows only its own.
    pub outpoint: Option<String>,
}
