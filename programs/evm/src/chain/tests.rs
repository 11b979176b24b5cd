//! Transactions on a chain without a node.

use alloy_consensus::TxEip1559;
use alloy_primitives::{TxKind, hex};
use hypernode_runner::CALL_BYTES_MAX;

use super::*;
use crate::blocks::BLOCK_GAS_LIMIT;
use crate::predeploys::PREDEPLOYS;
use crate::test_key;
use crate::world::STATE_HISTORY_BLOCKS;

const OTHER: Address = Address::repeat_byte(0xee);

struct Wallet<'a, 'b> {
    state: &'a mut State<'b>,
    nonce: u64,
}

impl Wallet<'_, '_> {
    fn call(&mut self, bytes: &[u8]) -> Result<Block, String> {
        let call = Call { sender: "", time_ms: u64::MAX, block_time_ms: 7_000, bytes };
        match EvmProgram::default().run(self.state, &call) {
            Ok(_) => Ok(blocks::newest(self.state).unwrap()),
            Err(Fault::Refused(why)) => Err(String::from_utf8(why).unwrap()),
            Err(Fault::Broken(why)) => panic!("the chain stops: {why}"),
        }
    }

    fn signed(&self, to: TxKind, value: u64, input: &[u8]) -> Vec<u8> {
        let (nonce, value, input) = (self.nonce, U256::from(value), Bytes::copy_from_slice(input));
        let tx = TxEip1559 {
            chain_id: 77,
            nonce,
            gas_limit: BLOCK_GAS_LIMIT,
            max_fee_per_gas: 1 << 40,
            to,
            value,
            input,
            ..TxEip1559::default()
        };
        test_key::sign(tx)
    }

    fn send(&mut self, to: TxKind, value: u64, input: &[u8]) -> Result<Block, String> {
        self.call(&self.signed(to, value, input)).inspect(|_| self.nonce += 1)
    }

    fn balance(&self, block: Option<u64>) -> u64 {
        WorldState { state: self.state, block }
            .account(OTHER)
            .unwrap()
            .map_or(0, |it| it.balance.to())
    }
}

fn with_wallet(test: impl FnOnce(&mut Wallet<'_, '_>)) {
    let dir = tempfile::tempdir().unwrap();
    let funds = vec![InitialBalance { address: test_key::address(), amount: U256::from(1_000) }];
    let work = |state: &mut State<'_>| {
        let mut wallet = Wallet { state, nonce: 0 };
        assert!(wallet.send(OTHER.into(), 0, &[]).unwrap_err().contains("has not begun"));
        wallet.call(&Genesis { chain_id: 77, funds }.to_call()).unwrap();
        test(&mut wallet);
        Ok(())
    };
    hypernode_runner::with_state::<EvmProgram, _>(dir.path(), work).unwrap();
}

#[test]
fn transfer_is_free_happens_once_and_is_seen_at_earlier_blocks() {
    with_wallet(|wallet| {
        let first = wallet.signed(OTHER.into(), 1, &[]);
        let blocks: Vec<_> = (0..100).map(|_| wallet.send(OTHER.into(), 1, &[]).unwrap()).collect();
        assert_eq!(
            (blocks[99].number, blocks[99].gas_used, blocks[99].time, blocks[99].parent),
            (100, 21_000, 7, blocks[98].hash)
        );
        assert!(wallet.call(&first).unwrap_err().starts_with("nonce too low"));
        assert!(wallet.send(OTHER.into(), 901, &[]).unwrap_err().starts_with("insufficient funds"));
        assert!(
            wallet
                .call(&Genesis { chain_id: 1, funds: Vec::new() }.to_call())
                .unwrap_err()
                .contains("begun already")
        );
        let oldest = 100 - STATE_HISTORY_BLOCKS;
        assert_eq!(
            [None, Some(99), Some(oldest)].map(|block| wallet.balance(block)),
            [100, 99, oldest]
        );
        wallet.send(OTHER.into(), 900, &[]).unwrap();
    });
}

#[test]
fn hostile_transactions_fail_by_themselves() {
    with_wallet(|wallet| {
        let blob_proof = wallet.send(Address::with_last_byte(10).into(), 0, &[0; 192]).unwrap();
        assert!(!blob_proof.has_succeeded);
        // A loop; memory at 4 GiB and at 2^64; a copy of 4 GiB; contracts that make each other
        // without end.
        let codes: [&[u8]; 5] = [
            &hex!("5b5f56"),
            &hex!("5f64010000000052"),
            &hex!("5f6801000000000000000052"),
            &hex!("6401000000005f5f37"),
            &hex!("385f5f39385f5ff0fe"),
        ];
        for code in codes {
            let block = wallet.send(TxKind::Create, 0, code).unwrap();
            assert_eq!((block.has_succeeded, block.gas_used), (false, BLOCK_GAS_LIMIT), "{code:?}");
        }
        let good = wallet.signed(OTHER.into(), 1, &[]);
        let cut = (0..good.len()).map(|length| good[..length].to_vec());
        for bytes in cut.chain([[&good[..], &[0]].concat(), [&[3], &good[1..]].concat()]) {
            wallet.call(&bytes).unwrap_err();
        }
        assert!(wallet.call(&good).unwrap().has_succeeded);
    });
}

#[test]
fn wrong_type_byte_is_refused_in_the_words_that_members_have_stored() {
    with_wallet(|wallet| {
        let not_canonical = "the transaction is not in its canonical form";
        let legacy = PREDEPLOYS[0].transaction();
        assert_eq!(wallet.call(&[&[0], &legacy[..]].concat()).unwrap_err(), not_canonical);
        assert_eq!(wallet.call(&[0]).unwrap_err(), "invalid transaction: input too short");
        let typed = wallet.signed(OTHER.into(), 1, &[]);
        assert_eq!(wallet.call(&[&[0x80, 0x80], &typed[1..]].concat()).unwrap_err(), not_canonical);
    });
}

#[test]
fn longest_code_fits_a_call_and_its_gas() {
    with_wallet(|wallet| {
        // This init code returns the 24,576 bytes that follow it.
        let code = [&hex!("61600080600a5f395ff3")[..], &[0x5b; 24_576]].concat();
        assert!(wallet.signed(TxKind::Create, 0, &code).len() < CALL_BYTES_MAX);
        let block = wallet.send(TxKind::Create, 0, &code).unwrap();
        let world = WorldState { state: wallet.state, block: None };
        let contract = world.account(block.sender.create(0)).unwrap().unwrap();
        assert_eq!(world.code(contract.code_hash).unwrap()[..], code[10..]);
    });
}

#[test]
fn calls_before_the_switch_leave_the_rows_that_they_always_did() {
    with_wallet(|wallet| {
        // This contract counts its calls, stores the time, and logs.
        let code = hex!("600e8060095f395ff35f546001015f55426001555f5fa0");
        let counter = wallet.send(TxKind::Create, 0, &code).unwrap().sender.create(0);
        for turn in 0..80 {
            wallet.send([OTHER, counter][turn % 2].into(), 1, &[]).unwrap();
        }
        // From the switch on, this call makes an empty block.
        assert!(wallet.call(&[0x81, 81]).unwrap_err().starts_with("invalid transaction"));
        let rows = wallet.state.range(&[], &[0xff]).unwrap().flatten();
        let rows: Vec<u8> = rows.flat_map(|(key, value)| [key, value].concat()).collect();
        assert_eq!(
            alloy_primitives::keccak256(rows),
            hex!("677bf54346124a74ffe2edd153e3771a1d5dad5b0d16259922441e938d09e879")
        );
    });
}
