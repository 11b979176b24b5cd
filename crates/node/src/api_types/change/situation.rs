//! The facts from which a change of the registration is planned, as plain data: what the ledger,
//! the newest seal and the holder say.

use hypernode_core::contract::event::IntendedRegistration;
use hypernode_core::node::Node;
use hypernode_core::report::holder::{HolderStatus, RegistrationStatus, Stage};
use hypernode_core::types::address::Address;
use hypernode_core::types::checkpoint::{REGISTRY_MAX, Registered};
use hypernode_core::types::clock::Timestamp;
use hypernode_core::types::network::Network;
use hypernode_core::types::pow::PowAddress;
use serde::{Deserialize, Serialize};

use crate::api_types::wallet::{CoinTerms, read_wallet_text, wallet_text};
use crate::settings::change::ChangeGoal;

/// Anybody can register nodes that pay our reward address, so their list needs a bound.
const OLD_BOARDS_MAX: usize = 16;

/// What the ledger, the newest seal and the holder have said.
#[derive(Debug, Clone)]
pub(crate) struct Situation {
    pub(super) terms: NetworkTerms,
    /// The address of this node.
    pub(super) node: String,
    /// `IP:PORT:ADDRESS` for a new registration of this node. `None` while it knows no IP.
    pub(super) data: Option<String>,
    pub(super) given: IntendedRegistration,
    pub(super) standing: Standing,
    /// `None` while no fresh ledger can be asked.
    pub(super) ledger: Option<CurrentLedger>,
    /// This node's registration in the ledger, or in the newest seal if no ledger can be asked.
    pub(super) own: Option<Entry>,
    /// The members that this node may be meant to replace.
    pub(crate) old_boards: Vec<OldBoard>,
}

/// What is the same for all holders of a network.
#[derive(Debug, Clone)]
pub(super) struct NetworkTerms {
    pub sender: Sender,
    /// In coins, for each unit of weight.
    pub collateral: u64,
    pub unit: String,
    pub round_ms: u64,
    /// How many blocks of the ledger follow a transaction before it can count, on average.
    pub blocks_to_count: u64,
    /// Whether a transaction that unregisters must repeat the registered IP and port.
    pub needs_endpoint: bool,
    pub is_full: bool,
}

/// What sends the transactions.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Sender {
    /// The owner's wallet, with an operation and data, as on Bismuth.
    Wallet,
    /// Any of the wallets of one of Bitcoin's relatives, or our tool.
    Relative(Box<CoinTerms>),
    /// The command that the network file names. We know nothing of its options.
    Program(String),
}

/// Where this node stands in the network.
#[derive(Debug, Clone)]
pub(super) struct Standing {
    pub stage: Stage,
    /// The block of the registration that the stage is about, or of its end.
    pub height: Option<u64>,
    pub next: Option<String>,
    pub next_at: Option<Timestamp>,
    /// Why the ledger has refused the holder's last transaction.
    pub refusal: Option<String>,
    /// Why a new registration must not be sent now.
    pub objection: Option<String>,
    /// Whether the given reward address is not the registered one, and nothing else is wrong.
    pub has_new_reward: bool,
    pub is_void: bool,
}

/// The ledger after its newest block.
#[derive(Debug, Clone)]
pub(super) struct CurrentLedger {
    pub height: u64,
    pub block_ms: u64,
    /// This node's last registration, if that has ended.
    pub ended: Option<Entry>,
    /// Another node that the owner has registered.
    pub other_node: Option<String>,
    /// What the owner holds, in units.
    pub balance: Option<i128>,
}

/// A registration of this node.
#[derive(Debug, Clone)]
pub(super) struct Entry {
    /// `IP:PORT:ADDRESS` as it is registered.
    pub data: String,
    pub weight: u8,
    pub since: u64,
    /// As the wallet writes them. `None` if this node has only a hash.
    pub owner: Option<String>,
    pub reward: Option<String>,
}

/// A member with the owner or the reward address that this node was given.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct OldBoard {
    pub address: String,
    /// `IP:PORT:ADDRESS` as it is registered.
    pub data: String,
    pub weight: u8,
    /// Null if this node knows only a hash of the reward address.
    pub reward: Option<String>,
    /// False if the newest seal keeps it only for its vote.
    pub is_registered: bool,
    /// Whether it was heard in one of the last two sealed rounds.
    pub is_running: bool,
}

impl Situation {
    /// `goal` is the change that is under way. `named` is a node that the holder wants to replace.
    pub(crate) fn gather(
        node: &Node,
        network: &Network,
        holder: &HolderStatus,
        given: &IntendedRegistration,
        goal: Option<&ChangeGoal>,
        named: Option<&str>,
    ) -> Situation {
        let state = node.sealed_state();
        let facts = holder.ledger_facts.as_ref();

        // The registry may hold only hashes of addresses, so collect every text that may match one.
        let shown =
            holder.registration.entry.iter().flat_map(|entry| [&entry.owner, &entry.reward]);
        let wanted = goal.and_then(|goal| goal.reward.as_ref());
        let texts = given.reward.iter().chain(&given.owner).chain(wanted).chain(shown);
        let reader = EntryReader { node, network, texts: texts.map(String::as_str).collect() };

        // The ledger is newer than the seal, so it counts if it can be asked. A founder's entry has
        // `since` 0, and is no registration.
        let sealed = state.registered(&node.address()).filter(|entry| entry.since > 0).copied();
        let own = match facts {
            Some(facts) => facts.entry,
            None => sealed,
        };
        let own = own.map(|entry| reader.read_own(&entry));
        let data = holder.next_endpoint.map(|endpoint| format!("{endpoint}:{}", holder.address));

        let ledger = facts.zip(holder.ledger.height).map(|(facts, height)| CurrentLedger {
            height,
            block_ms: facts.block_ms,
            ended: facts.ended.map(|entry| reader.read_own(&entry)),
            other_node: facts.other_node.map(|address| address.to_string()),
            balance: facts.balance,
        });
        let named = named.or(goal.and_then(|goal| goal.old_node.as_deref()));

        Situation {
            terms: NetworkTerms::of(network, state.registry.len()),
            node: holder.address.clone(),
            data,
            given: given.clone(),
            standing: Standing::of(holder),
            ledger,
            own,
            old_boards: reader.find_old_boards(given, named),
        }
    }

    /// The board that is to be replaced, while the newest seal has it as a member.
    pub(super) fn old_board(&self, goal: &ChangeGoal) -> Option<&OldBoard> {
        self.old_boards.iter().find(|old| Some(&old.address) == goal.old_node.as_ref())
    }

    pub(super) fn other_node(&self) -> Option<&String> {
        self.ledger.as_ref()?.other_node.as_ref()
    }

    pub(super) fn balance(&self) -> Option<i128> {
        self.ledger.as_ref()?.balance
    }

    /// The address that sends the transactions, on a coin where the wallet does that.
    pub(super) fn owner(&self) -> Option<&String> {
        let registered = self.own.as_ref().and_then(|own| own.owner.as_ref());
        registered.or(self.given.owner.as_ref())
    }
}

impl NetworkTerms {
    fn of(network: &Network, registered: usize) -> NetworkTerms {
        let sender = match (CoinTerms::of(network), network.register_command()) {
            (Some(terms), _) => Sender::Relative(Box::new(terms)),
            (None, Some(command)) => Sender::Program(command.to_owned()),
            (None, None) => Sender::Wallet,
        };
        NetworkTerms {
            sender,
            collateral: network.collateral(),
            unit: network.unit().to_owned(),
            round_ms: network.clock.round_ms(),
            blocks_to_count: network.ledger.depth.saturating_add(network.ledger.step / 2),
            needs_endpoint: !network.begins_with_todays_rules(),
            is_full: registered >= REGISTRY_MAX,
        }
    }
}

impl Standing {
    fn of(holder: &HolderStatus) -> Standing {
        let RegistrationStatus { stage, cause, message, height, next, next_at, .. } =
            &holder.registration;
        let warning = |code: &str| holder.warnings.iter().find(|warning| warning.code == code);

        let refusal = if *stage == Stage::Refused && cause.as_deref() != Some("other_node") {
            Some(message.clone())
        } else {
            warning("row_refused").map(|refused| refused.message.clone())
        };
        // The ledger takes a registration that must wait for a place. The costs say so.
        let transaction = holder.transaction.as_ref();
        let objection = transaction
            .filter(|transaction| !matches!(&*transaction.verdict, "ok" | "registry_full"));

        Standing {
            stage: *stage,
            height: *height,
            next: next.clone(),
            next_at: *next_at,
            refusal,
            objection: objection.map(|transaction| transaction.message.clone()),
            // A node that has never worked for the address may be the victim of a copy.
            has_new_reward: *stage == Stage::Active
                && warning("reward_differs").is_some()
                && warning("owner_differs").is_none(),
            is_void: cause.as_deref() == Some("voided"),
        }
    }
}

/// Turns the registry's entries, which may hold only hashes, into what a wallet shows.
struct EntryReader<'a> {
    node: &'a Node,
    network: &'a Network,
    /// The addresses that the holder has typed, or the readers have told.
    texts: Vec<&'a str>,
}

impl EntryReader<'_> {
    fn text_of(&self, address: &PowAddress) -> Option<String> {
        // The holder's own spelling comes first, since the goal is compared with it.
        for text in &self.texts {
            if read_wallet_text(self.network, text) == Some(*address) {
                return Some((*text).to_owned());
            }
        }
        wallet_text(self.network, self.node.ledger().registry(), address, &[])
    }

    fn read_own(&self, entry: &Registered) -> Entry {
        Entry {
            data: data_of(entry),
            weight: entry.weight,
            since: entry.since,
            owner: self.text_of(&entry.owner),
            reward: self.text_of(&entry.reward),
        }
    }

    /// The members that this node may replace: the `named` one, and those with the given owner. If
    /// no owner is given, as where a collateral is its own owner, the reward address is compared.
    fn find_old_boards(&self, given: &IntendedRegistration, named: Option<&str>) -> Vec<OldBoard> {
        let state = self.node.sealed_state();
        let own = self.node.address();
        let owner = self.parse_wallet_address(given.owner.as_deref());
        let reward = match owner {
            Some(_) => None,
            None => self.parse_wallet_address(given.reward.as_deref()),
        };

        let named = named.and_then(|text| parse_node(text, self.network));
        let similar = state.members().filter(|member| {
            (Some(member.owner) == owner || Some(member.reward) == reward)
                && Some(member.address) != named
        });
        let found = named.and_then(|address| state.member(&address)).into_iter().chain(similar);

        let others = found.filter(|member| member.address != own && member.since > 0);
        others.take(OLD_BOARDS_MAX).map(|member| self.read_old_board(member)).collect()
    }

    fn parse_wallet_address(&self, text: Option<&str>) -> Option<PowAddress> {
        read_wallet_text(self.network, text?)
    }

    fn read_old_board(&self, entry: &Registered) -> OldBoard {
        let state = self.node.sealed_state();
        let heard = state.active_at(&entry.address);
        OldBoard {
            address: entry.address.to_string(),
            data: data_of(entry),
            weight: entry.weight,
            reward: self.text_of(&entry.reward),
            is_registered: state.registered(&entry.address).is_some(),
            is_running: heard.is_some_and(|heard| heard.last_round.next() >= state.round),
        }
    }
}

/// Reads a node's address, also from `IP:PORT:ADDRESS`.
pub(super) fn parse_node(text: &str, network: &Network) -> Option<Address> {
    Address::parse(text.trim().rsplit(':').next()?, network.prefix()).ok()
}

fn data_of(entry: &Registered) -> String {
    format!("{}:{}", entry.endpoint(), entry.address)
}
