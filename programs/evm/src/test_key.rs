//! The key that signs the transactions of tests.

use alloy_consensus::{SignableTransaction, TxEip1559, TxEnvelope};
use alloy_eips::eip2718::Encodable2718;
use alloy_primitives::{Address, Signature};
use k256::ecdsa::SigningKey;

fn key() -> SigningKey {
    SigningKey::from_slice(&[1; 32]).unwrap()
}

pub(crate) fn address() -> Address {
    let point = key().verifying_key().to_sec1_point(false);
    Address::from_raw_public_key(&point.as_bytes()[1..])
}

/// Signs a transaction, and encodes it.
pub(crate) fn sign(tx: TxEip1559) -> Vec<u8> {
    let (signature, recovery) = key().sign_prehash_recoverable(&tx.signature_hash().0);
    let signature = Signature::from_bytes_and_parity(&signature.to_bytes(), recovery.is_y_odd());
    TxEnvelope::from(tx.into_signed(signature)).encoded_2718()
}
