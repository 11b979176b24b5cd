//! Says for the record of outages whether each other member is up.
//!
//! That is asked every few seconds, and takes several lookups for each of hundreds of members. So
//! the answer is kept until something changes from which it follows.

use std::collections::BTreeMap;
use std::rc::Rc;

use super::should_watch_members;
use crate::homes::outages::{Observations, PresenceObservation};
use crate::homes::presence::{Away, Presence};
use crate::node::replica::Replica;
use crate::p2p::address_book::AddressBook;
use crate::types::address::Address;
use crate::types::checkpoint::Registered;
use crate::types::clock::Timestamp;
use crate::types::key::PublicKey;
use crate::types::message::outage::LOG_ENTRIES_MAX;
use crate::types::network::Source;
use crate::types::point::SealRef;

#[derive(Default)]
pub(super) struct Observer {
    observations: Observations,
    made_from: Option<Facts>,
}

/// Everything that the observations are computed from.
#[derive(PartialEq)]
struct Facts {
    seal: SealRef,
    /// Between two seals the address book only gains keys.
    known_key_count: usize,
    is_watching: bool,
    connected: Vec<Address>,
    /// The members that are known to be present or are missed, sorted by key.
    presence: Vec<(PublicKey, PresenceObservation)>,
}

impl Observer {
    /// What we know at this moment about whether each other member is up.
    pub(super) fn observe(
        &mut self,
        replica: &Replica,
        presence: &Presence,
        address_book: &AddressBook,
        connected: Vec<Address>,
        now: Timestamp,
    ) -> &Observations {
        let observed = presence.known_members().filter_map(|(key, is_there)| {
            let observation =
                if is_there { PresenceObservation::Online } else { absence_of(presence, key)? };
            Some((*key, observation))
        });
        let facts = Facts {
            seal: replica.chain().sealed().seal,
            known_key_count: address_book.keys().len(),
            is_watching: should_watch_members(replica),
            connected,
            presence: observed.collect(),
        };
        if self.made_from.as_ref() != Some(&facts) {
            self.observations = facts.observations(replica, address_book, now);
            self.made_from = Some(facts);
        }
        &self.observations
    }
}

impl Facts {
    fn observations(&self, replica: &Replica, book: &AddressBook, now: Timestamp) -> Observations {
        let state = replica.sealed_state();
        let unheard =
            PresenceObservation::Missing { since: now, said_goodbye: false, is_away: false };
        let others = state.members().filter(|member| member.address != replica.own_address);
        // Hundreds of members that do not run would push everything else out of our log. Leaving
        // them out credits them with nothing: see `discard_unproven_presence`.
        let is_crowded =
            replica.network.source == Source::Ledger && state.registry.len() > LOG_ENTRIES_MAX / 2;

        let observations = others.filter_map(|Registered { address, .. }| {
            let active_key = state.active_at(address).map(|member| &member.public_key);
            let key = active_key.or_else(|| book.keys().get(address));
            let observed = key.and_then(|key| self.presence_of(key));
            if is_crowded && active_key.is_none() && observed.is_none() {
                return None;
            }

            let observation = match observed {
                _ if !self.is_watching => PresenceObservation::Unwatched,
                Some(observed) => observed,
                None if active_key.is_some() => PresenceObservation::NotMissed,
                None => unheard,
            };
            Some((*address, observation))
        });

        let mut observations: BTreeMap<Address, PresenceObservation> = observations.collect();
        for member in &self.connected {
            if let Some(observation) = observations.get_mut(member) {
                *observation = PresenceObservation::Online;
            }
        }
        Rc::new(observations)
    }

    fn presence_of(&self, member: &PublicKey) -> Option<PresenceObservation> {
        let position = self.presence.binary_search_by(|(key, _)| key.cmp(member)).ok()?;
        Some(self.presence[position].1)
    }
}

fn absence_of(presence: &Presence, member: &PublicKey) -> Option<PresenceObservation> {
    let Away { since, is_leaving } = presence.missing(member)?;
    let is_away = presence.away(member).or(presence.suspected_away(member)).is_some();
    Some(PresenceObservation::Missing { since, said_goodbye: is_leaving, is_away })
}
