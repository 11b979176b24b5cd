//! Searches the blocks for logs.

use std::ops::RangeInclusive;

use alloy_primitives::{Address, B256, Log};
use serde_json::{Value, json};

use super::params::{self, BlockName, Fields, NumberOrTag, invalid_params_error};
use super::reader::{ChainView, pruned_error};
use super::render::{self, quantity};
use super::{Code, RpcError, RpcResult};
use crate::blocks::{self, Block};

/// The most logs or hashes in one answer.
pub(crate) const ITEMS_PER_ANSWER_MAX: usize = 10_000;
const DATA_BYTES_PER_ANSWER_MAX: usize = 4 * 1024 * 1024;
/// The most addresses and topics in a filter, all together.
const FILTER_ALTERNATIVES_MAX: usize = 1_280;

/// Selects logs by block range, address and topics. An empty list matches everything.
pub(crate) struct LogFilter {
    from_block: BlockName,
    to_block: BlockName,
    addresses: Vec<Address>,
    topics: Vec<Vec<B256>>,
}

/// What was found in a range of blocks, or in as many of its blocks as fit one answer.
pub(crate) struct Page {
    pub items: Vec<Value>,
    /// The first block that was left out because the answer was full.
    pub cut_at: Option<u64>,
}

impl LogFilter {
    /// Parses the filter object of `eth_getLogs`, `eth_newFilter` or `eth_subscribe`.
    pub(crate) fn parse(request: &Value) -> Result<LogFilter, RpcError> {
        let known = ["fromBlock", "toBlock", "blockHash", "address", "topics"];
        let fields = Fields::new(request, "a filter", &known)?;
        let ends = [fields.optional::<NumberOrTag>("fromBlock")?, fields.optional("toBlock")?];
        let [from_block, to_block] = match fields.optional("blockHash")? {
            Some(_) if ends.iter().any(Option::is_some) => {
                return Err(invalid_params_error("give either blockHash or fromBlock and toBlock"));
            }
            Some(hash) => [BlockName::Hash(hash); 2],
            None => ends.map(|end| end.unwrap_or_default().0),
        };
        if let (BlockName::Number(from), BlockName::Number(to)) = (from_block, to_block) {
            require_in_order(from, to)?;
        }

        let topics = params::parse_list(fields.at("topics"), "topics")?;
        let addresses: Vec<Address> = as_alternatives(fields.at("address"))
            .iter()
            .map(|address| params::parse(address, "address"))
            .collect::<Result<_, _>>()?;
        let topics: Vec<Vec<B256>> = topics.iter().map(parse_topic).collect::<Result<_, _>>()?;
        if topics.len() > 4 {
            return Err(invalid_params_error("a filter has four topics at most"));
        }
        if addresses.len() + topics.iter().map(Vec::len).sum::<usize>() > FILTER_ALTERNATIVES_MAX {
            return Err(invalid_params_error(format_args!(
                "a filter has {FILTER_ALTERNATIVES_MAX} addresses and topics at most: split it"
            )));
        }
        Ok(LogFilter { from_block, to_block, addresses, topics })
    }

    /// Returns all matching logs in the filter's range, or an error that names a range which works.
    pub(crate) fn find_all(&self, view: &ChainView<'_, '_>) -> RpcResult {
        let from = view.number(self.from_block)?;
        let to = view.number(self.to_block)?;
        let head = view.head()?;
        require_in_order(from, to)?;
        if to > head.newest {
            return Err(invalid_params_error(format_args!(
                "block range extends beyond current head block, which is {:#x}",
                head.newest
            )));
        }
        // The genesis has no logs, so it does not matter whether that block is pruned.
        if from.max(1) < head.oldest {
            return Err(pruned_error(&head));
        }
        let page = Page::read(view, from..=to, ITEMS_PER_ANSWER_MAX, |block| self.find_in(block))?;
        let Some(cut_at) = page.cut_at else { return Ok(page.items.into()) };
        let last = cut_at - 1;
        // Libraries and indexers know these words and this data from Infura.
        let message = format!(
            "query returned more than {ITEMS_PER_ANSWER_MAX} results or 4 MiB. \
             Try with this block range [{from:#x}, {last:#x}]."
        );
        let data =
            json!({ "from": quantity(from), "to": quantity(last), "limit": ITEMS_PER_ANSWER_MAX });
        Err(RpcError { code: Code::LimitExceeded, message, data: Some(data) })
    }

    /// The blocks in which new logs count. A tag such as `latest` sets no bound.
    pub(crate) fn bounds(&self, view: &ChainView<'_, '_>) -> Result<RangeInclusive<u64>, RpcError> {
        let first = resolve_bound(view, self.from_block)?.unwrap_or(0);
        let last = resolve_bound(view, self.to_block)?.unwrap_or(u64::MAX);
        Ok(first..=last)
    }

    /// Renders the matching logs of a block.
    pub(crate) fn find_in(&self, block: &Block) -> Vec<Value> {
        render::logs(block, |log| self.matches(log))
    }

    fn matches(&self, log: &Log) -> bool {
        (self.addresses.is_empty() || self.addresses.contains(&log.address))
            && self.topics.len() <= log.topics().len()
            && self
                .topics
                .iter()
                .zip(log.topics())
                .all(|(choices, topic)| choices.is_empty() || choices.contains(topic))
    }
}

impl Page {
    /// Collects what `find` gives for each block. The first block that gives something is taken
    /// however large it is, so a client can always get past it. Its gas limit bounds its size.
    pub(crate) fn read(
        view: &ChainView<'_, '_>,
        numbers: RangeInclusive<u64>,
        items_max: usize,
        find: impl Fn(&Block) -> Vec<Value>,
    ) -> Result<Page, RpcError> {
        let mut items = Vec::new();
        let mut bytes = 0;
        for number in numbers {
            let found = blocks::block(view.state, number)?.as_ref().map_or(Vec::new(), &find);
            bytes += found.iter().map(data_bytes).sum::<usize>();
            let is_full =
                items.len() + found.len() > items_max || bytes > DATA_BYTES_PER_ANSWER_MAX;
            if is_full && !items.is_empty() && !found.is_empty() {
                return Ok(Page { items, cut_at: Some(number) });
            }
            items.extend(found);
        }
        Ok(Page { items, cut_at: None })
    }
}

/// The number at which a filter ends, or `None` if that end is open.
fn resolve_bound(view: &ChainView<'_, '_>, name: BlockName) -> Result<Option<u64>, RpcError> {
    match name {
        BlockName::Latest | BlockName::Finalized => Ok(None),
        BlockName::Number(number) => Ok(Some(number)),
        BlockName::Earliest | BlockName::Hash(_) => view.number(name).map(Some),
    }
}

/// The size of a rendered log's data, or of a rendered transaction's input.
fn data_bytes(rendered: &Value) -> usize {
    rendered["data"].as_str().or(rendered["input"].as_str()).map_or(0, str::len) / 2
}

fn require_in_order(from: u64, to: u64) -> Result<(), RpcError> {
    if from > to {
        return Err(invalid_params_error(format_args!(
            "invalid block range: {from:#x} is after {to:#x}"
        )));
    }
    Ok(())
}

/// A list, a single value as a list of one, or null as an empty list.
fn as_alternatives(request: &Value) -> &[Value] {
    match request {
        Value::Null => &[],
        Value::Array(list) => list,
        single => std::slice::from_ref(single),
    }
}

/// Parses the alternatives for one topic. A null among them matches anything, like an empty list.
fn parse_topic(request: &Value) -> Result<Vec<B256>, RpcError> {
    let parsed =
        as_alternatives(request).iter().map(|topic| params::parse_optional(topic, "a topic"));
    let all: Vec<Option<B256>> = parsed.collect::<Result<_, _>>()?;
    Ok(all.into_iter().collect::<Option<_>>().unwrap_or_default())
}
