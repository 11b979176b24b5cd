//! Searches for logs, and the filters with which clients ask for what is new.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use alloy_primitives::{Address, B256, Log, U256};
use hypernode_runner::State;
use serde_json::Value;

use super::params::{self, Params, invalid_params_error, parse_optional};
use super::render::{self, hex, quantity};
use super::{Code, RpcError, RpcResult, RpcServer};
use crate::blocks;

/// The most logs in one answer.
const LOGS_PER_ANSWER_MAX: usize = 10_000;
const LOG_DATA_BYTES_MAX: usize = 4 * 1024 * 1024;
/// The most addresses in a filter, and the most alternatives for each of its topics.
const FILTER_ALTERNATIVES_MAX: usize = 256;
/// The most filters. Beyond that, the least recently used one is evicted.
const FILTERS_MAX: usize = 256;
/// One poll of a filter reads at most this many blocks beyond its first.
const POLL_BLOCKS_MAX: u64 = 1_000;

/// Selects logs by block range, address and topics. An empty list matches everything.
#[derive(Clone, Default)]
pub(crate) struct LogFilter {
    /// The first block as the client named it: by tag, number or hash.
    from_block: Value,
    to_block: Value,
    addresses: Vec<Address>,
    topics: Vec<Vec<B256>>,
}

#[derive(Clone)]
enum FilterKind {
    Logs(LogFilter),
    Blocks,
    /// A filter for pending transactions. It never finds any, since there is no mempool.
    Pending,
}

struct Filter {
    kind: FilterKind,
    /// The first block that the client has not been sent yet.
    next_block: u64,
    last_used: u64,
}

/// The filters that clients have installed, by id.
#[derive(Default)]
pub(crate) struct Filters {
    by_id: BTreeMap<U256, Filter>,
    lru_clock: u64,
}

impl LogFilter {
    /// Parses the filter object of `eth_getLogs` or `eth_newFilter`.
    pub(crate) fn parse(request: &Value) -> Result<LogFilter, RpcError> {
        let topics = request["topics"].as_array().into_iter().flatten();
        let topics = topics.map(parse_alternatives).collect::<Result<Vec<_>, _>>()?;
        if !request.is_object() || topics.len() > 4 {
            return Err(invalid_params_error("expected a filter with four topics at most"));
        }
        let end = |name: &str| {
            let block =
                request.get("blockHash").filter(|it| !it.is_null()).unwrap_or(&request[name]);
            // The value is stored with the filter, so its size must be bounded.
            (block.to_string().len() < 100)
                .then(|| block.clone())
                .ok_or_else(|| invalid_params_error("expected a block"))
        };
        Ok(LogFilter {
            from_block: end("fromBlock")?,
            to_block: end("toBlock")?,
            addresses: parse_alternatives(&request["address"])?,
            topics,
        })
    }

    /// Returns all matching logs in the filter's block range.
    pub(crate) fn find_all(&self, state: &State<'_>) -> RpcResult {
        let (head, from) = (blocks::head(state)?, params::block_number(state, &self.from_block)?);
        // A client that asks for pruned blocks must not mistake a partial answer for all logs.
        if from.max(1) < head.oldest {
            let message =
                format!("pruned history unavailable: the oldest block is {}", head.oldest);
            return Err(RpcError::new(Code::PrunedHistory, message));
        }
        self.find_in_blocks(
            state,
            from..=params::block_number(state, &self.to_block)?.min(head.newest),
        )
    }

    fn find_in_blocks(&self, state: &State<'_>, numbers: RangeInclusive<u64>) -> RpcResult {
        let (mut found, mut bytes) = (Vec::new(), 0);
        for number in numbers {
            let Some(block) = blocks::block(state, number)? else { continue };
            found.extend(render::logs(&block, |log| self.matches(log)));
            let matching = block.logs.iter().filter(|log| self.matches(log));
            bytes += matching.map(|log| log.data.data.len()).sum::<usize>();
            if found.len() > LOGS_PER_ANSWER_MAX || bytes > LOG_DATA_BYTES_MAX {
                let message = format!(
                    "query returned more than {LOGS_PER_ANSWER_MAX} results or 4 MiB: end it before block {number}"
                );
                return Err(RpcError::new(Code::LimitExceeded, message));
            }
        }
        Ok(found.into())
    }

    fn matches(&self, log: &Log) -> bool {
        let fits =
            |(choices, topic): (&Vec<B256>, &B256)| choices.is_empty() || choices.contains(topic);
        (self.addresses.is_empty() || self.addresses.contains(&log.address))
            && self.topics.len() <= log.topics().len()
            && self.topics.iter().zip(log.topics()).all(fits)
    }
}

/// Parses one value or a list of alternatives. A null matches anything, and gives an empty list.
fn parse_alternatives<T: std::str::FromStr>(request: &Value) -> Result<Vec<T>, RpcError> {
    let list = request.as_array().map_or(std::slice::from_ref(request), Vec::as_slice);
    if list.len() > FILTER_ALTERNATIVES_MAX {
        return Err(invalid_params_error(format_args!(
            "a filter has {FILTER_ALTERNATIVES_MAX} addresses or topics at most"
        )));
    }
    let all = list.iter().map(parse_optional).collect::<Result<Option<Vec<T>>, RpcError>>()?;
    Ok(all.unwrap_or_default())
}

impl Filters {
    /// Uninstalls the filter whose id is the first parameter, and returns whether it existed.
    pub(crate) fn remove(&mut self, params: &Params) -> Result<bool, RpcError> {
        Ok(self.by_id.remove(&params.parse_required(0)?).is_some())
    }

    fn put(&mut self, id: U256, kind: FilterKind, next_block: u64) {
        self.lru_clock += 1;
        self.by_id.insert(id, Filter { kind, next_block, last_used: self.lru_clock });
        let oldest = self.by_id.iter().min_by_key(|it| it.1.last_used).map(|it| *it.0);
        oldest.filter(|_| self.by_id.len() > FILTERS_MAX).map(|id| self.by_id.remove(&id));
    }
}

impl RpcServer {
    pub(super) async fn new_filter(&self, method: &str, params: &Params) -> RpcResult {
        let kind = match method {
            "eth_newFilter" => FilterKind::Logs(LogFilter::parse(params.at(0))?),
            "eth_newBlockFilter" => FilterKind::Blocks,
            _ => FilterKind::Pending,
        };
        let next = self.read(|state| Ok(blocks::head(state)?.newest + 1)).await?;
        // The id contains the time, so that ids are not reused after a restart.
        let id = U256::from(hypernode_runner::now_ms()) << 64
            | U256::from(self.filters.borrow().lru_clock);
        self.filters.borrow_mut().put(id, kind, next);
        Ok(quantity(id))
    }

    /// Returns all matches of an installed filter, or with `only_new` those since its last poll.
    pub(super) async fn poll_filter(&self, params: &Params, only_new: bool) -> RpcResult {
        let id: U256 = params.parse_required(0)?;
        let known = self.filters.borrow().by_id.get(&id).map(|it| (it.kind.clone(), it.next_block));
        let (kind, from) =
            known.ok_or_else(|| RpcError::new(Code::Rejected, "filter not found"))?;
        let request = kind.clone();
        let find = move |state: &State<'_>| {
            let last = blocks::head(state)?.newest.min(from + POLL_BLOCKS_MAX);
            let hash = |number| Ok(blocks::block(state, number)?.map(|it| hex(it.hash)));
            let found = match &request {
                FilterKind::Logs(filter) if !only_new => {
                    return Ok((filter.find_all(state)?, from));
                }
                FilterKind::Logs(filter) => {
                    let first = if filter.from_block.as_str().is_some_and(|it| it.starts_with("0x"))
                    {
                        params::block_number(state, &filter.from_block)?
                    } else {
                        0
                    };
                    let end = last.min(params::block_number(state, &filter.to_block)?);
                    filter.find_in_blocks(state, from.max(first)..=end)?
                }
                FilterKind::Blocks => (from..=last)
                    .filter_map(|it| hash(it).transpose())
                    .collect::<Result<Value, RpcError>>()?,
                FilterKind::Pending => Value::Array(Vec::new()),
            };
            Ok((found, last + 1))
        };
        let (found, next) = self.read(find).await?;
        self.filters.borrow_mut().put(id, kind, next);
        Ok(found)
    }
}
