//! Checks that this build opens the state that release 0.2.0 stored (`tests/released/README.md`).

use std::fs;
use std::path::Path;

use alloy_primitives::address;
use hypernode_runner::{Error, Log, News, Outlook, Report, Snapshot, Space};
use smol::future::pending;

use super::*;

const RELEASED_DATABASE_PATH: &str =
    "../../tests/released/0.2.0/node/data/programs/evm1-default/data.mdb";
/// Who has sent the one transaction of that chain, which makes a contract.
const DEPLOYER: Address = address!("3fab184622dc19b6109349b94811493bf2a45362");

/// A node without calls, so that the state can only come from the file.
struct EmptyLog;

impl Log for EmptyLog {
    async fn write(&self, _: &str, _: &str, _: &[String]) -> Result<(), Error> {
        pending().await
    }

    async fn follow(&self, _: &str, _: Option<&str>, mut take: impl AsyncFnMut(News)) -> Error {
        take(News::Through(1_000)).await;
        pending().await
    }

    async fn fresh(&self) -> Result<u64, Error> {
        pending().await
    }

    async fn report(&self, _: &Report) -> Result<Outlook, Error> {
        Ok(Outlook::default())
    }

    async fn hold(&self, _: &Snapshot) -> Result<(), Error> {
        pending().await
    }

    async fn part(&self, _: &Snapshot, _: u32, _: usize) -> Result<Vec<u8>, Error> {
        pending().await
    }
}

#[test]
fn state_of_the_release_has_its_block_its_money_and_its_contract() {
    let dir = tempfile::tempdir().unwrap();
    let stored = Path::new(env!("CARGO_MANIFEST_DIR")).join(RELEASED_DATABASE_PATH);
    fs::copy(stored, dir.path().join("data.mdb")).unwrap();
    let space = Space::open(dir.path(), "default", EvmProgram::default(), EmptyLog).unwrap();
    let read = space.read(|state| {
        let (head, block) = (blocks::head(state)?, blocks::newest(state)?);
        let world = WorldState { state, block: None };
        let contract = world.account(DEPLOYER.create(0))?.unwrap();
        let (code, deployer) = (world.code(contract.code_hash)?, world.account(DEPLOYER)?.unwrap());
        Ok((head.chain_id, block, code.len(), deployer.balance))
    });
    let (chain_id, block, code_bytes, balance) = smol::block_on(read).unwrap();
    assert_eq!(
        (chain_id, block.number, block.sender, block.has_succeeded),
        (4242, 1, DEPLOYER, true)
    );
    assert_eq!(block.header().hash_slow(), block.hash);
    assert_eq!((code_bytes, balance), (69, U256::from(10_u64.pow(18))));
}
