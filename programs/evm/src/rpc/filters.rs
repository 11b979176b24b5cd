//! Searches for logs, and the filters with which clients ask for what is new.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use alloy_primitives::{Address, B256, Log, U256};
use hypernode_runner::State;
use serde_json::Value;

use super::params::{self, Params, invalid, optional};
use super::shapes::{self, hex, quantity};
use super::{Answer, Failure, Rpc};
use crate::blocks;

/// The logs of one answer, and the bytes of their data.
const LOGS_MAX: usize = 10_000;
const DATA_BYTES_MAX: usize = 4 * 1024 * 1024;
/// Addresses of a filter, and choices for each of its topics.
const CHOICES_MAX: usize = 256;
/// Beyond so many, the filter that was asked longest ago is forgotten.
const FILTERS_MAX: usize = 256;
/// A filter goes on by so many blocks at a time.
const STEP_BLOCKS: u64 = 1_000;

/// Which logs are wanted. An empty list takes any.
#[derive(Clone, Default)]
pub struct LogFilter {
    /// As `params::number` takes them.
    from: Value,
    to: Value,
    addresses: Vec<Address>,
    topics: Vec<Vec<B256>>,
}

#[derive(Clone)]
enum Kind {
    Logs(LogFilter),
    Blocks,
    /// No transaction ever waits.
    Pending,
}

struct Filter {
    kind: Kind,
    /// The first block that it has not told of.
    next: u64,
    used: u64,
}

/// The filters of this server.
#[derive(Default)]
pub struct Filters {
    all: BTreeMap<U256, Filter>,
    uses: u64,
}

impl LogFilter {
    /// From the object that a client sends.
    pub fn parse(asked: &Value) -> Result<LogFilter, Failure> {
        let topics = asked["topics"]
            .as_array()
            .into_iter()
            .flatten()
            .map(choices)
            .collect::<Result<Vec<_>, _>>()?;
        if !asked.is_object() || topics.len() > 4 {
            return Err(invalid("expected a filter with four topics at most"));
        }
        let end = |name: &str| {
            let block = asked.get("blockHash").filter(|it| !it.is_null()).unwrap_or(&asked[name]);
            // It is kept, so it must be short.
            (block.to_string().len() < 100)
                .then(|| block.clone())
                .ok_or_else(|| invalid("expected a block"))
        };
        Ok(LogFilter {
            from: end("fromBlock")?,
            to: end("toBlock")?,
            addresses: choices(&asked["address"])?,
            topics,
        })
    }

    /// All that it finds.
    pub fn all(&self, state: &State<'_>) -> Answer {
        let (head, from) = (blocks::head(state)?, params::number(state, &self.from)?);
        // Logs from genesis on are wanted by whoever counts on having all.
        if from.max(1) < head.oldest {
            return Err(Failure::new(
                4444,
                format_args!("pruned history unavailable: the oldest block is {}", head.oldest),
            ));
        }
        self.within(state, from..=params::number(state, &self.to)?.min(head.newest))
    }

    fn within(&self, state: &State<'_>, numbers: RangeInclusive<u64>) -> Answer {
        let (mut found, mut bytes) = (Vec::new(), 0);
        for number in numbers {
            let Some(block) = blocks::block(state, number)? else { continue };
            found.extend(shapes::logs(&block, |log| self.takes(log)));
            bytes += block
                .logs
                .iter()
                .filter(|log| self.takes(log))
                .map(|log| log.data.data.len())
                .sum::<usize>();
            if found.len() > LOGS_MAX || bytes > DATA_BYTES_MAX {
                return Err(Failure::new(
                    -32005,
                    format_args!(
                        "query returned more than {LOGS_MAX} results or 4 MiB: end it before block {number}"
                    ),
                ));
            }
        }
        Ok(found.into())
    }

    fn takes(&self, log: &Log) -> bool {
        let fits =
            |(choices, topic): (&Vec<B256>, &B256)| choices.is_empty() || choices.contains(topic);
        (self.addresses.is_empty() || self.addresses.contains(&log.address))
            && self.topics.len() <= log.topics().len()
            && self.topics.iter().zip(log.topics()).all(fits)
    }
}

/// One, several or any.
fn choices<T: std::str::FromStr>(asked: &Value) -> Result<Vec<T>, Failure> {
    let list = asked.as_array().map_or(std::slice::from_ref(asked), Vec::as_slice);
    if list.len() > CHOICES_MAX {
        return Err(invalid(format_args!(
            "a filter has {CHOICES_MAX} addresses or topics at most"
        )));
    }
    let all = list.iter().map(optional).collect::<Result<Option<Vec<T>>, Failure>>()?;
    Ok(all.unwrap_or_default())
}

impl Filters {
    /// Returns whether it was there.
    pub fn remove(&mut self, params: &Params) -> Result<bool, Failure> {
        Ok(self.all.remove(&params.read(0)?).is_some())
    }

    fn put(&mut self, id: U256, kind: Kind, next: u64) {
        self.uses += 1;
        self.all.insert(id, Filter { kind, next, used: self.uses });
        let oldest = self.all.iter().min_by_key(|it| it.1.used).map(|it| *it.0);
        oldest.filter(|_| self.all.len() > FILTERS_MAX).map(|id| self.all.remove(&id));
    }
}

impl Rpc {
    pub(super) async fn new_filter(&self, method: &str, params: &Params) -> Answer {
        let kind = match method {
            "eth_newFilter" => Kind::Logs(LogFilter::parse(params.at(0))?),
            "eth_newBlockFilter" => Kind::Blocks,
            _ => Kind::Pending,
        };
        let next = self.read(|state| Ok(blocks::head(state)?.newest + 1)).await?;
        // With the time in it, an id of before a restart names no new filter.
        let id =
            U256::from(hypernode_runner::now_ms()) << 64 | U256::from(self.filters.borrow().uses);
        self.filters.borrow_mut().put(id, kind, next);
        Ok(quantity(id))
    }

    /// What a filter finds: all, or what is new since it was last asked.
    pub(super) async fn filtered(&self, params: &Params, only_new: bool) -> Answer {
        let id: U256 = params.read(0)?;
        let known = self.filters.borrow().all.get(&id).map(|it| (it.kind.clone(), it.next));
        let (kind, from) = known.ok_or_else(|| Failure::new(-32000, "filter not found"))?;
        let asked = kind.clone();
        let find = move |state: &State<'_>| {
            let last = blocks::head(state)?.newest.min(from + STEP_BLOCKS);
            let hash = |number| Ok(blocks::block(state, number)?.map(|it| hex(it.hash)));
            let found = match &asked {
                Kind::Logs(filter) if !only_new => return Ok((filter.all(state)?, from)),
                Kind::Logs(filter) => {
                    let first = if filter.from.as_str().is_some_and(|it| it.starts_with("0x")) {
                        params::number(state, &filter.from)?
                    } else {
                        0
                    };
                    filter.within(
                        state,
                        from.max(first)..=last.min(params::number(state, &filter.to)?),
                    )?
                }
                Kind::Blocks => (from..=last)
                    .filter_map(|it| hash(it).transpose())
                    .collect::<Result<Value, Failure>>()?,
                Kind::Pending => Value::Array(Vec::new()),
            };
            Ok((found, last + 1))
        };
        let (found, next) = self.read(find).await?;
        self.filters.borrow_mut().put(id, kind, next);
        Ok(found)
    }
}
