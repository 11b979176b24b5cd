//! Decodes and validates signed transactions, and recovers their senders.

use alloy_consensus::transaction::{RlpEcdsaDecodableTx, SignerRecoverable};
use alloy_consensus::{
    BlobTransactionSidecar, Transaction, TxEip1559, TxEip2930, TxEip4844Variant, TxEip7702,
    TxEnvelope, TxLegacy,
};
use alloy_eips::eip2718::{Decodable2718, Eip2718Error, Encodable2718};
use alloy_primitives::{Address, U256};
use hypernode_runner::Fault;
use revm::context::TxEnv;
use revm::interpreter::gas::calculate_initial_tx_gas_for_tx;
use revm::primitives::eip3860::MAX_INITCODE_SIZE;

use crate::machine::FORK;
use crate::rows::refused;

const NOT_CANONICAL: &str = "the transaction is not in its canonical form";

/// Decodes a transaction, and checks what needs no state. One without a chain id fits any chain.
pub(crate) fn decode(bytes: &[u8], chain_id: u64) -> Result<TxEnvelope, Fault> {
    if let Some(kind @ (3 | 4)) = bytes.first() {
        return Err(refused(format_args!(
            "transaction type {kind} is not supported: there are no blobs, and the fork is Cancun"
        )));
    }
    let tx =
        TxEnvelope::decode_2718(&mut &bytes[..]).map_err(|error| decoding_refusal(bytes, error))?;
    let initial_gas = calculate_initial_tx_gas_for_tx(to_tx_env(&tx, Address::ZERO), FORK, None);
    let needed = initial_gas.initial_total_gas();

    if tx.encoded_2718() != bytes {
        return Err(refused(NOT_CANONICAL));
    }
    if tx.chain_id().is_some_and(|id| id != chain_id) {
        return Err(refused(format_args!("invalid chain id: this chain has {chain_id}")));
    }
    if tx.nonce() == u64::MAX {
        return Err(refused("nonce has max value"));
    }
    if tx.max_priority_fee_per_gas().is_some_and(|tip| tip > tx.max_fee_per_gas()) {
        return Err(refused("max priority fee per gas higher than max fee per gas"));
    }
    // A call cannot hold that much code, so only Ethereum's tests reach this check.
    if tx.is_create() && tx.input().len() > MAX_INITCODE_SIZE {
        return Err(refused("max initcode size exceeded"));
    }
    if tx.gas_limit() < needed {
        return Err(refused(format_args!("intrinsic gas too low: it needs {needed}")));
    }
    Ok(tx)
}

/// Refuses bytes that alloy cannot decode.
///
/// The runner stores the refusals of a gateway's calls, so their words are part of the state root.
/// They are those of alloy 1.0, which decoded a transaction with the type byte 0 or without any.
fn decoding_refusal(bytes: &[u8], error: Eip2718Error) -> Fault {
    let error = match bytes {
        [0, legacy @ ..] => match TxLegacy::rlp_decode_signed(&mut &legacy[..]) {
            Ok(_) => return refused(NOT_CANONICAL),
            Err(error) => error.into(),
        },
        [0x80..=0xff, ..] if has_transaction_without_type(bytes) => return refused(NOT_CANONICAL),
        _ => error,
    };
    refused(format_args!("invalid transaction: {error}"))
}

/// Tries each type of transaction in turn. Each attempt begins where the one before has failed.
fn has_transaction_without_type(mut bytes: &[u8]) -> bool {
    TxLegacy::rlp_decode_signed(&mut bytes).is_ok()
        || TxEip2930::rlp_decode_signed(&mut bytes).is_ok()
        || TxEip1559::rlp_decode_signed(&mut bytes).is_ok()
        || TxEip4844Variant::<BlobTransactionSidecar>::rlp_decode_signed(&mut bytes).is_ok()
        || TxEip7702::rlp_decode_signed(&mut bytes).is_ok()
}

/// Recovers the address that signed a transaction, which is slower than running most of them.
pub(crate) fn recover_sender(tx: &TxEnvelope) -> Result<Address, Fault> {
    tx.recover_signer().map_err(|_| refused("invalid sender: the signature is wrong"))
}

/// Converts a transaction into revm's form, with the gas prices that it offers.
pub(crate) fn to_tx_env(tx: &TxEnvelope, caller: Address) -> TxEnv {
    TxEnv {
        tx_type: tx.tx_type().into(),
        caller,
        gas_limit: tx.gas_limit(),
        gas_price: tx.max_fee_per_gas(),
        gas_priority_fee: tx.max_priority_fee_per_gas(),
        kind: tx.kind(),
        value: U256::from(tx.value()),
        data: tx.input().clone(),
        nonce: tx.nonce(),
        chain_id: tx.chain_id(),
        access_list: tx.access_list().cloned().unwrap_or_default(),
        ..TxEnv::default()
    }
}
