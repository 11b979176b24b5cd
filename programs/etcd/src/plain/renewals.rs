//! Renews leases for a gateway whose numbered calls are held up by other writes.

use hypernode_kv::Refusal;
use hypernode_kv::messages::{Command, LeaseRequest};
use hypernode_runner::CALL_BYTES_MAX;
use hypernode_runner::ranges::{self, GROUP_MAX};
use smol::LocalExecutor;

use crate::service::Service;
use crate::wire::invalid_argument_error;

/// Takes a list of lease ids, and returns the list of their responses. Both are in postcard.
pub(super) async fn renew(service: &Service, body: &[u8]) -> Result<Vec<u8>, Refusal> {
    let ids = decode_ids(body)
        .ok_or_else(|| invalid_argument_error("expected the lease ids of a gateway"))?;
    // The renewals run at the same time, so that they share a record.
    let executor = LocalExecutor::new();
    let tasks: Vec<_> = ids.into_iter().map(|id| executor.spawn(renew_one(service, id))).collect();
    let all = executor.run(async {
        let mut responses = Vec::new();
        for task in tasks {
            responses.push(task.await?);
        }
        Ok(ranges::encode(&responses))
    });
    service.write(body.len(), Box::pin(all)).await
}

fn decode_ids(body: &[u8]) -> Option<Vec<i64>> {
    if body.len() > CALL_BYTES_MAX {
        return None;
    }
    ranges::decode::<Vec<i64>>(body).ok().filter(|ids| ids.len() <= GROUP_MAX)
}

async fn renew_one(service: &Service, id: i64) -> Result<Vec<u8>, Refusal> {
    let keep_alive = Some(LeaseRequest { id, keys: false });
    service.space.call(&Command { keep_alive, ..Command::default() }, None).await
}
