//! Who is registered according to the PoW ledger (`docs/protocol.md` §5).
//!
//! An owner registers a masternode with a transaction on the ledger, and must hold the network's
//! collateral for each unit of weight as long as it is registered. So the registry has to follow
//! every balance, not only the registrations.
//!
//! `apply` takes in the next block of the ledger, in three steps: it moves the coins of all rows,
//! then drops the masternodes whose owners have too little left, then carries out registrations and
//! removals in the order of the rows. All nodes must do it in this order, or they would come to
//! different registries.
//!
//! The ledger can roll back its newest blocks. So `apply` returns what `undo` needs to take the
//! block back exactly.
//!
//! How a row's data is read is in `crates/core/src/rules/registration.rs`, which block counts for which
//! round in `crates/core/src/rules/registry_cutoff.rs`.

use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;

use serde::{Deserialize, Serialize};

use crate::rules::balances::{Balances, EarlierBalances};
use crate::rules::registration::{IpRule, Registration, Removal, Terms, Verdict};
use crate::types::address::Address;
use crate::types::checkpoint::{REGISTRY_MAX, Registered};
use crate::types::network::{DEFAULT_COLLATERAL, Network};
use crate::types::pow::coin::{Coin, hash_preimage};
use crate::types::pow::{
    AddressForms, COIN, PowAddress, PowBlock, RegistryRequest, RegistryRequestKind,
};

/// The default of [`Network::collateral`]: the coins to hold for each unit of weight.
pub const COLLATERAL: i128 = DEFAULT_COLLATERAL as i128;
/// The highest weight of a masternode, however much its owner holds.
pub const WEIGHT_MAX: u8 = 3;

/// The memory for the balance of one address, in a map whose nodes are half full.
pub(crate) const BALANCE_BYTES: usize = 90;
/// About how much memory a registration takes, or the text of an address.
const ENTRY_BYTES: usize = 300;

/// The parameters that decide which rows of the ledger register or remove a masternode.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Scope {
    /// Rows below this height register nobody.
    pub first_height: u64,
    pub controller: PowAddress,
    pub terms: Terms,
}

/// The registry after a block of the ledger.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Registry {
    scope: Scope,
    address_forms: AddressForms,
    ip_rule: IpRule,
    /// What an owner must hold for each unit of weight. It is above 0.
    collateral_units: i128,
    /// The text of each `Bis1` address ever registered. Former members may still be owed rewards.
    address_texts: BTreeMap<PowAddress, String>,
    /// The text of each outpoint and script ever registered, on Bitcoin's relatives
    /// (`types/pow/coin.rs`).
    preimages: BTreeMap<PowAddress, String>,
    balances: Balances,
    /// The registered members. `owners` has exactly one entry for each of them.
    by_owner: BTreeMap<PowAddress, Registered>,
    owners: BTreeMap<Address, PowAddress>,
    /// The IPs that are taken: that of each member, or none if IPs are hints.
    ips: BTreeSet<Ipv4Addr>,
}

/// One change of the registry.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Change {
    Added(Registered),
    Removed(Registered),
}

/// What a block changed: enough to take it back.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Undo {
    /// By how many units each balance grew; negative where it shrank.
    balance_deltas: Vec<(PowAddress, i128)>,
    /// The additions and removals of members, in the order in which they happened.
    pub changes: Vec<Change>,
}

/// What became of the requests in a block, for output and tests.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Applied {
    /// For each row that registers or unregisters, in ledger order: whether it succeeded, or why
    /// not.
    pub verdicts: Vec<Verdict>,
    /// Masternodes dropped because their owner holds too little, sorted by owner.
    pub dropped: Vec<Registered>,
}

impl Undo {
    /// About how much memory the lists take.
    pub(crate) fn memory_bytes(&self) -> usize {
        size_of_val(&*self.balance_deltas) + size_of_val(&*self.changes)
    }
}

impl Coin {
    /// An owner or a reward address as a wallet writes it, if it was ever in this registry.
    pub fn look_up(&self, registry: &Registry, address: &PowAddress) -> Option<String> {
        self.show(registry.preimage_of(address)?)
    }
}

impl Scope {
    /// Takes the parameters for reading the PoW ledger from a network's definition.
    pub fn new(network: &Network) -> Scope {
        let rules = &network.ledger;
        Scope {
            first_height: rules.first_height,
            controller: PowAddress::parse(&rules.controller).expect("a network is checked"),
            terms: Terms { prefix: network.prefix(), public_only: network.is_main() },
        }
    }

    /// Whether a row may register or remove anybody. Rows below the first height may not, nor may
    /// mirror rows, whose heights are negative.
    fn includes(&self, request: &RegistryRequest) -> bool {
        u64::try_from(request.height).is_ok_and(|height| height >= self.first_height)
    }
}

impl Registry {
    /// The registry of a network before the first block: no balances, and nobody registered.
    pub fn of(network: &Network) -> Registry {
        Registry {
            address_forms: network.address_forms(),
            ip_rule: IpRule::of(network),
            collateral_units: i128::from(network.collateral()) * COIN,
            ..Registry::new(Scope::new(network))
        }
    }

    /// An empty registry that takes hex addresses only, and the default collateral.
    /// [`Registry::of`] takes what the network says.
    pub fn new(scope: Scope) -> Registry {
        Registry {
            scope,
            address_forms: AddressForms::Hex,
            ip_rule: IpRule::Unique,
            collateral_units: COLLATERAL * COIN,
            address_texts: BTreeMap::new(),
            preimages: BTreeMap::new(),
            balances: Balances::default(),
            by_owner: BTreeMap::new(),
            owners: BTreeMap::new(),
            ips: BTreeSet::new(),
        }
    }

    /// The registry with these balances and masternodes, as read from a summary on disk. None when
    /// two masternodes share an owner, an address or an IP.
    pub fn restore(
        scope: Scope,
        balances: impl IntoIterator<Item = (PowAddress, i128)>,
        registered: impl IntoIterator<Item = Registered>,
    ) -> Option<Registry> {
        Registry::new(scope).with_entries(balances.into_iter().collect(), registered)
    }

    /// Fills an empty registry. `None` if two masternodes share what only one may have.
    pub(crate) fn with_entries(
        mut self,
        balances: Balances,
        registered: impl IntoIterator<Item = Registered>,
    ) -> Option<Registry> {
        self.balances = balances;
        for entry in registered {
            let is_free = !self.by_owner.contains_key(&entry.owner)
                && !self.owners.contains_key(&entry.address)
                && !self.ips.contains(&entry.ip);
            if !is_free {
                return None;
            }
            self.add(entry);
        }
        Some(self)
    }

    /// Adds the texts of `Bis1` addresses, and preimages.
    pub(crate) fn with_address_texts(mut self, texts: &[String]) -> Registry {
        for text in texts {
            self.remember_address_text(text);
        }
        self
    }

    /// The texts of all `Bis1` addresses and preimages that were ever registered.
    pub(crate) fn address_texts(&self) -> impl Iterator<Item = &String> {
        self.address_texts.values().chain(self.preimages.values())
    }

    /// The option of a registration's row whose hash is this owner or reward address.
    pub(crate) fn preimage_of(&self, address: &PowAddress) -> Option<&String> {
        self.preimages.get(address)
    }

    /// An address as the ledger writes it. A `Bis1` address that was never registered here is shown
    /// as its digest.
    pub fn text_of(&self, address: &PowAddress) -> String {
        self.address_texts.get(address).cloned().unwrap_or_else(|| address.to_string())
    }

    /// The parameters that this registry was built with.
    pub fn scope(&self) -> &Scope {
        &self.scope
    }

    /// All registered members, sorted by the PoW address of their owners.
    pub fn by_owner(&self) -> impl ExactSizeIterator<Item = &Registered> {
        self.by_owner.values()
    }

    /// The registration of a node.
    pub(crate) fn entry_of(&self, node: &Address) -> Option<&Registered> {
        self.entry_owned_by(self.owners.get(node)?)
    }

    /// The registration that a PoW address owns.
    pub(crate) fn entry_owned_by(&self, owner: &PowAddress) -> Option<&Registered> {
        self.by_owner.get(owner)
    }

    /// Whether a registration would be refused because a member has this IP.
    pub(crate) fn is_ip_taken(&self, ip: Ipv4Addr) -> bool {
        self.ips.contains(&ip)
    }

    /// All balances that are not zero, in units.
    pub fn balances(&self) -> impl Iterator<Item = (PowAddress, i128)> + '_ {
        self.balances.iter()
    }

    /// The balances as they were before the newest blocks. `newest` yields the changes of those
    /// blocks.
    pub(crate) fn balances_before<'a>(
        &self,
        newest: impl Iterator<Item = &'a Undo>,
    ) -> EarlierBalances<'_> {
        let grown = newest.flat_map(|undo| &undo.balance_deltas).copied().collect();
        EarlierBalances { now: &self.balances, grown }
    }

    /// How many addresses have a balance.
    pub(crate) fn address_count(&self) -> usize {
        self.balances.len()
    }

    /// About how much memory this takes. Nothing but the coin's fees limits that.
    pub(crate) fn memory_bytes(&self) -> usize {
        self.balances.len() * BALANCE_BYTES
            + (self.by_owner.len() + self.address_texts.len() + self.preimages.len()) * ENTRY_BYTES
    }

    /// The balance of a PoW address, in units.
    pub fn balance(&self, address: &PowAddress) -> i128 {
        self.balances.get(address)
    }

    /// Checks a registration against the registry and the balances as they are now. Returns its
    /// weight, or why it fails.
    pub fn judge(&self, registration: &Registration) -> Result<u8, Verdict> {
        self.judge_after_fee(registration, 0)
    }

    /// Like [`Registry::judge`], but first deducts a fee, in units, from the owner's balance.
    pub fn judge_after_fee(&self, registration: &Registration, fee: i128) -> Result<u8, Verdict> {
        let Registration { owner, endpoint, address, .. } = registration;
        if self.by_owner.contains_key(owner) {
            return Err(Verdict::SenderTaken);
        }
        if self.ips.contains(endpoint.ip()) {
            return Err(Verdict::IpTaken);
        }
        if self.owners.contains_key(address) {
            return Err(Verdict::AddressTaken);
        }
        self.weight_of(self.balance(owner) - fee).ok_or(Verdict::NoCollateral)
    }

    /// The weight that a balance, given in units, is enough for. None when it is not enough for a
    /// weight of 1.
    pub(crate) fn weight_of(&self, balance: i128) -> Option<u8> {
        let weights = (balance / self.collateral_units).clamp(0, i128::from(WEIGHT_MAX));
        u8::try_from(weights).ok().filter(|weight| *weight > 0)
    }

    /// Takes in the next block: first all amounts, then drops, then registrations and removals.
    /// Returns how to take it back, and what it did.
    pub fn apply(&mut self, block: &PowBlock) -> (Undo, Applied) {
        let mut undo = Undo::default();
        let mut applied = Applied::default();
        let touched = balance_changes(block);
        for (address, grown) in &touched {
            self.balances.add(address, *grown);
        }

        // Every registered owner had enough before this block, so only balances that shrank need a
        // look.
        for (owner, _) in touched.iter().filter(|(_, grown)| *grown < 0) {
            let Some(entry) = self.by_owner.get(owner).copied() else { continue };
            if self.balance(owner) < i128::from(entry.weight) * self.collateral_units {
                self.remove(&entry);
                undo.changes.push(Change::Removed(entry));
                applied.dropped.push(entry);
            }
        }
        undo.balance_deltas = touched;

        for request in block.rows.iter().filter_map(|row| row.order.as_deref()) {
            if !self.scope.includes(request) {
                continue;
            }
            let result = match request.kind {
                RegistryRequestKind::Register => self.register(request, block.height),
                RegistryRequestKind::Unregister => self.unregister(request),
            };
            match result {
                Ok(change) => {
                    undo.changes.push(change);
                    applied.verdicts.push(Verdict::Ok);
                }
                Err(verdict) => applied.verdicts.push(verdict),
            }
        }
        (undo, applied)
    }

    /// The rows of a block for which `apply` returns a verdict, in the same order.
    pub fn orders<'a>(&'a self, block: &'a PowBlock) -> impl Iterator<Item = &'a RegistryRequest> {
        let requests = block.rows.iter().filter_map(|row| row.order.as_deref());
        requests.filter(|request| self.scope.includes(request))
    }

    /// Takes back the last block applied.
    pub fn undo(&mut self, undo: &Undo) {
        for change in undo.changes.iter().rev() {
            match change {
                Change::Added(entry) => self.remove(entry),
                Change::Removed(entry) => self.add(*entry),
            }
        }
        for (address, grown) in &undo.balance_deltas {
            self.balances.add(address, -grown);
        }
    }

    /// Reads a row that registers a masternode, by the rules of this registry's network.
    pub(crate) fn read_registration(
        &self,
        request: &RegistryRequest,
    ) -> Result<Registration, Verdict> {
        Registration::read_by_rule(request, &self.scope.terms, self.address_forms, self.ip_rule)
    }

    fn register(&mut self, request: &RegistryRequest, height: u64) -> Result<Change, Verdict> {
        let registration = self.read_registration(request)?;
        let weight = self.judge(&registration)?;
        let Registration { owner, endpoint, address, reward } = registration;

        for text in Registration::address_texts(request) {
            self.remember_address_text(text);
        }
        // Preimages are kept only if the network's file has `[rules]`. On other networks our
        // answers must equal those of readers that know no preimages.
        if self.ip_rule == IpRule::Hint {
            for option in request.data.split(',') {
                if let Some(hashed) = hash_preimage(option)
                    && (hashed == owner || hashed == reward)
                {
                    self.remember_address_text(option);
                }
            }
        }

        let entry = Registered {
            address,
            name: None,
            ip: *endpoint.ip(),
            port: endpoint.port(),
            weight,
            owner,
            reward,
            since: height,
        };
        self.add(entry);
        Ok(Change::Added(entry))
    }

    fn unregister(&mut self, request: &RegistryRequest) -> Result<Change, Verdict> {
        let removal = Removal::read_by_rule(request, self.ip_rule)?;
        let sender = self.address_forms.read(&request.sender);

        // The controller may remove the node that it names. Anybody else may remove only their own.
        let is_by_controller = sender == Some(self.scope.controller);
        let found = if is_by_controller {
            let named = Address::parse(removal.address, self.scope.terms.prefix).ok();
            named.and_then(|node| self.entry_of(&node))
        } else {
            sender.and_then(|owner| self.entry_owned_by(&owner))
        };
        let entry = *found.ok_or(Verdict::NotRegistered)?;

        let names_entry = match self.ip_rule {
            IpRule::Unique => removal.fits(&entry.endpoint(), &entry.address),
            IpRule::Hint => removal.address == entry.address.to_string(),
        };
        if !names_entry {
            return Err(if is_by_controller { Verdict::NotRegistered } else { Verdict::Mismatch });
        }

        self.remove(&entry);
        Ok(Change::Removed(entry))
    }

    fn remember_address_text(&mut self, text: &str) {
        if let Some(address) = self.address_forms.read(text)
            && address.is_digest()
        {
            self.address_texts.insert(address, text.to_owned());
        } else if let Some(address) = hash_preimage(text) {
            self.preimages.insert(address, text.to_owned());
        }
    }

    fn add(&mut self, entry: Registered) {
        if self.ip_rule == IpRule::Unique {
            self.ips.insert(entry.ip);
        }
        self.owners.insert(entry.address, entry.owner);
        self.by_owner.insert(entry.owner, entry);
    }

    fn remove(&mut self, entry: &Registered) {
        self.ips.remove(&entry.ip);
        self.owners.remove(&entry.address);
        self.by_owner.remove(&entry.owner);
    }
}

/// By how many units a block changes each balance, sorted by address. Balances that stay the same
/// are left out.
fn balance_changes(block: &PowBlock) -> Vec<(PowAddress, i128)> {
    let mut parts: Vec<(PowAddress, i128)> = Vec::new();
    for row in &block.rows {
        if let Some(sender) = row.sender {
            parts.push((sender, -row.sent));
        }
        if let Some(recipient) = row.recipient {
            parts.push((recipient, row.received));
        }
    }

    // Add up the parts of each address in the first of them.
    parts.sort_unstable_by_key(|(address, _)| *address);
    parts.dedup_by(|(address, units), (first_address, sum)| {
        let is_same = address == first_address;
        if is_same {
            *sum += *units;
        }
        is_same
    });
    parts.retain(|(_, grown)| *grown != 0);
    // This list is kept for thousands of blocks. The copy has no spare capacity.
    parts.as_slice().to_vec()
}

/// The entries of a registry that a seal takes in, sorted by address. If there are more than fit,
/// those registered first count (§5).
pub fn sealable<'a>(registered: impl Iterator<Item = &'a Registered>) -> Vec<Registered> {
    let mut all: Vec<Registered> = registered.copied().collect();
    all.sort_unstable_by_key(|entry| (entry.since, entry.address));
    all.truncate(REGISTRY_MAX);
    all.sort_unstable_by_key(|entry| entry.address);
    all
}
