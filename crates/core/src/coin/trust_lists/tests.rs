//! Tests which lists a node takes, keeps and passes on.

use super::*;
use crate::contract::tables::{self, Table};
use crate::fixture::{self, ChainBuilder, Disk, key};
use crate::types::network::trust_list::ListRefusal;

struct Board {
    lists: TrustLists,
    disk: Disk,
}

impl Board {
    fn new(file: &Network) -> Board {
        let disk = Disk::default();
        Board { lists: TrustLists::open(Rc::new(file.clone()), &disk), disk }
    }

    /// Returns the number of the list that is then in force.
    fn add(&mut self, signed: &SignedList) -> u32 {
        let peers = ChainBuilder::new(fixture::network(1, &[])).peers();
        let mut ctx = fixture::event_context(self.lists.network(), 0, &self.disk);
        self.lists.add(&mut ctx, &peers, signed.clone());
        let batch = ctx.db.into_batch();
        self.disk.write(batch);
        self.lists.network().list_number()
    }

    fn meet(&mut self, other: &Board) {
        let TrustMessage::Have(_, held) = other.lists.announcement() else { unreachable!() };
        for digest in self.lists.wanted_of(&held) {
            self.add(other.lists.get(&digest).expect("it was announced"));
        }
    }

    fn next_list(&self, keys: [u8; 3], signers: &[u8]) -> SignedList {
        let list =
            TrustList { restart_keys: public(keys), ..TrustList::after(self.lists.network()) };
        let mut signed = SignedList { list, signatures: Default::default() };
        signers.iter().for_each(|it| signed.sign(&key(*it), self.lists.network()));
        signed
    }
}

fn public(keys: [u8; 3]) -> Vec<crate::types::key::PublicKey> {
    keys.map(|it| key(it).public()).to_vec()
}

fn file(keys: [u8; 3]) -> Network {
    let mut network = Network::clone(&fixture::coin_network(0, &[]));
    network.set_restart_keys(public(keys)).expect("they differ");
    network
}

/// A board that has seen the keys 1 to 3 give way to 4 to 6, one at a time.
fn veteran() -> Board {
    let mut board = Board::new(&file([1, 2, 3]));
    for first in 2..=4 {
        board.add(&board.next_list([first, first + 1, first + 2], &[first, first + 1]));
    }
    assert_eq!(board.lists.network().restart_keys(), public([4, 5, 6]));
    board
}

#[test]
fn list_needs_most_of_the_present_keys_and_most_of_its_own() {
    let mut board = Board::new(&file([1, 2, 3]));
    assert_eq!(board.add(&board.next_list([4, 5, 6], &[1, 2, 3, 4])), 0);
    assert_eq!(board.add(&board.next_list([4, 5, 6], &[1, 4, 5, 6])), 0);
    assert_eq!(board.add(&board.next_list([4, 4, 6], &[1, 2, 4])), 0, "a key counts twice");
    let signed = board.next_list([4, 5, 6], &[1, 2, 4, 5]);
    let mut changed = signed.clone();
    changed.list.restarts.insert(Hash([1; 32]));
    assert_eq!((board.add(&changed), board.lists.stored.len()), (0, 0));
    assert_eq!(board.add(&signed), 1);
    assert_eq!(board.add(&board.next_list([1, 2, 3], &[1, 2, 3])), 1, "the old keys are out");
}

#[test]
fn node_that_began_with_the_newest_file_leads_a_newcomer_from_the_first() {
    let veteran = veteran();
    let mut host = Board::new(veteran.lists.network());
    let mut stripped = veteran.lists.stored[2].1.clone();
    stripped.signatures.clear();
    host.add(&stripped);
    host.meet(&veteran);
    assert_eq!(host.lists.stored, veteran.lists.stored);
    let mut newcomer = Board::new(&file([1, 2, 3]));
    newcomer.meet(&host);
    assert_eq!(newcomer.lists.network(), veteran.lists.network());
}

#[test]
fn stored_lists_count_after_a_start_unless_the_file_names_other_keys() {
    let Board { lists, disk } = veteran();
    assert_eq!(TrustLists::open(Rc::new(file([1, 2, 3])), &disk).network(), lists.network());
    assert_eq!(**TrustLists::open(Rc::new(file([7, 8, 9])), &disk).network(), file([7, 8, 9]));
}

#[test]
fn long_list_is_stored_in_rows_that_release_0_4_0_accepts() {
    let mut board = Board::new(&file([1, 2, 3]));
    let signed = board.next_list([1, 2, 3], &Vec::from_iter(1..=27));
    board.add(&signed);
    assert_eq!(read(&board.disk, 0), Some(signed));
    for (key, value) in tables::entries(&board.disk, Table::OwnRecords, Vec::new()) {
        assert!(key.len() < 500 && tables::parse::<u64>(&value).is_some());
    }
}

#[test]
fn first_of_two_lists_with_one_number_stays_until_a_list_is_signed_for_both() {
    let [mut anna, mut ben] = [(); 2].map(|()| Board::new(&file([1, 2, 3])));
    anna.add(&anna.next_list([1, 2, 4], &[1, 2]));
    ben.add(&ben.next_list([2, 3, 5], &[2, 3]));
    ben.meet(&anna);
    assert_eq!(ben.lists.network().restart_keys(), public([2, 3, 5]));
    assert_eq!(ben.lists.rival().map(|it| &it.restart_keys), Some(&public([1, 2, 4])));
    assert_eq!(ben.add(&anna.next_list([1, 2, 4], &[1, 2])), 1);
    anna.add(&anna.next_list([1, 2, 4], &[1, 2, 3]));
    ben.meet(&anna);
    assert_eq!((ben.lists.network(), ben.lists.rival()), (anna.lists.network(), None));
}

#[test]
fn list_that_replaces_the_keys_overrules_one_of_its_number_that_keeps_them() {
    let first = file([1, 2, 3]);
    let [mut anna, mut ben] = [(); 2].map(|()| Board::new(&first));
    anna.add(&anna.next_list([3, 4, 5], &[1, 2, 4, 5]));
    ben.add(&ben.next_list([1, 2, 3], &[1, 2]));
    let mut from_bens_file = Board::new(ben.lists.network());
    from_bens_file.meet(&ben);

    anna.meet(&ben);
    assert_eq!(
        (anna.lists.network().restart_keys(), anna.lists.rival()),
        (&*public([3, 4, 5]), None)
    );

    anna.add(&anna.next_list([3, 4, 5], &[4, 5]));
    for board in [&mut ben, &mut from_bens_file] {
        board.meet(&anna);
        assert_eq!((board.lists.network(), board.lists.rival()), (anna.lists.network(), None));
    }
    let stored = Vec::from_iter(ben.lists.stored().cloned());
    assert_eq!(follow_lists(first.clone(), &stored), **anna.lists.network());
    assert_eq!(TrustLists::open(Rc::new(first), &ben.disk).network(), anna.lists.network());
}

#[test]
fn replaced_keys_cannot_overrule_the_list_that_has_replaced_them() {
    let mut board = Board::new(&file([1, 2, 3]));
    let stolen = board.next_list([6, 7, 8], &[1, 2, 3, 6, 7]);
    board.add(&board.next_list([3, 4, 5], &[1, 2, 4, 5]));
    board.add(&stolen);
    assert_eq!(board.lists.network().restart_keys(), public([3, 4, 5]));
}

#[test]
fn file_of_either_form_keeps_its_list_and_the_next_keeps_its_restarts() {
    let mut older = Network::main();
    older.set_restart_keys(public([1, 2, 3])).expect("they differ");
    for first in [file([1, 2, 3]), older] {
        let mut signed = Board::new(&first).next_list([2, 3, 4], &[]);
        signed.list.restarts.insert(Hash([1; 32]));
        let network = signed.apply_to(&first).expect("it is valid");
        let text = format!("# Trust list: ask Anna\n{}", network.to_toml());
        assert_eq!((Network::parse(&text), network.id()), (Ok(network.clone()), first.id()));
        assert_eq!(signed.check(&network), Err(ListRefusal::OtherNumber(2)));
        let next = Board::new(&network).next_list([2, 3, 4], &[]);
        assert_eq!(next.check(&network), Ok(()));
        assert_eq!(next.list.restarts, signed.list.restarts);
    }
}

#[test]
fn list_for_which_nodes_have_no_room_is_refused_before_it_is_signed() {
    let first = file([1, 2, 3]);
    for (number, expected) in [(127, Ok(())), (128, Err(ListRefusal::TooMany(128)))] {
        let mut last = Board::new(&first).next_list([1, 2, 3], &[]);
        last.list.number = number;
        let network = last.apply_to(&first).expect("it is valid");
        assert_eq!(Board::new(&network).next_list([1, 2, 3], &[]).check(&network), expected);
    }
}
