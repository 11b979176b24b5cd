//! Whose signatures a trust list needs before `network trust` sends it.

use hypernode_core::types::key::PublicKey;
use hypernode_core::types::network::Network;
use hypernode_core::types::network::trust_list::SignedList;
use hypernode_node::api_types::keepers::TrustDocument;

use super::Trust;

/// The keys that are asked to sign one list.
pub(super) struct Signers {
    /// More than half of each group must sign. The present keys come first.
    groups: Vec<Vec<PublicKey>>,
    /// The added keys, each of which must sign. Nodes do not require that, but nothing else shows
    /// that a key is typed correctly, and that somebody holds it.
    added: Vec<PublicKey>,
}

impl Signers {
    pub(super) fn of(document: &TrustDocument, network: &Network, options: &Trust) -> Signers {
        let present = network.restart_keys();
        let new = &document.next.list.restart_keys;
        let mut signers =
            Signers { groups: vec![present.to_vec(), new.clone()], added: Vec::new() };
        if !options.force && !options.without_added_keys {
            // The keys that come from a rival list have been tried with that list.
            let tried = [present, &document.rival_changes.added_keys].concat();
            signers.added.extend(new.iter().filter(|key| !tried.contains(key)));
        }
        if !options.may_leave_rival() {
            signers.groups.extend(document.rival.as_ref().map(|rival| rival.restart_keys.clone()));
        }
        signers
    }

    pub(super) fn all(&self) -> Vec<PublicKey> {
        self.groups.concat()
    }

    /// How many more signatures the list needs at least.
    pub(super) fn missing(&self, signed: &SignedList) -> usize {
        let added = self.added.iter().filter(|key| !signed.signatures.contains_key(key)).count();
        let missing_by_group = self.groups.iter().map(|keys| signed.missing_signatures(keys));
        let present_and_added = signed.missing_signatures(&self.groups[0]) + added;
        missing_by_group.fold(present_and_added, usize::max)
    }

    /// The keys whose signatures would help.
    pub(super) fn wanted(&self, signed: &SignedList) -> Vec<PublicKey> {
        let open = self.groups.iter().filter(|keys| signed.missing_signatures(keys) > 0);
        let mut wanted = Vec::new();
        for key in self.added.iter().chain(open.flatten()) {
            if !signed.signatures.contains_key(key) && !wanted.contains(key) {
                wanted.push(*key);
            }
        }
        wanted
    }
}
