//! Holders who do only what the plan says. On Bismuth, the shipped registry judges what they send.

use hypernode_core::contract::event::IntendedRegistration;
use hypernode_core::report::holder::registration_fee;
use hypernode_core::rules::registration::Verdict;
use hypernode_core::rules::registry::Registry;
use hypernode_core::types::address::Address;
use hypernode_core::types::checkpoint::Registered;
use hypernode_core::types::hash::hash;
use hypernode_core::types::hex;
use hypernode_core::types::key::SecretKey;
use hypernode_core::types::network::Network;
use hypernode_core::types::pow::{
    COIN, Coin, PowAddress, PowBlock, PowRow, RegistryRequest, RegistryRequestKind,
    units_of_decimal,
};

use super::situation::{CurrentLedger, Entry, NetworkTerms, Sender, Standing};
use super::*;
use crate::api_types::wallet::CoinTerms;

const OWNER: &str = "aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa";
const PAYEE: &str = "bbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbb";
const COLLATERAL: i128 = 10_000 * COIN;
const HOUR_MS: u64 = 3_600_000;

fn node(seed: u8) -> String {
    let key = SecretKey::from_seed([seed; 32]).public();
    Address::of(&key, Network::main().prefix()).to_string()
}

fn data_of(seed: u8) -> String {
    format!("8.8.8.8:6969:{}", node(seed))
}

fn field<'a>(step: &'a ChangeStep, id: &str) -> &'a str {
    &step.fields.iter().find(|it| it.id == id).expect("the step has this field").text
}

fn cost<'a>(change: &'a ChangeDocument, id: &str) -> &'a str {
    &change.costs.iter().find(|it| it.id == id).expect("it is among the costs").text
}

/// A ledger in which the owner has registered node 1. Each block is sealed at once.
struct Ledger {
    registry: Registry,
    height: u64,
}

impl Ledger {
    /// After the registration, the owner holds `spare` units more than the collateral.
    fn new(weight: u8, spare: i128, options: &str) -> Ledger {
        let network = Network::main();
        let mut ledger =
            Ledger { registry: Registry::of(&network), height: network.ledger.first_height };

        let data = data_of(1) + options;
        ledger.receive(i128::from(weight) * COLLATERAL + spare + registration_fee(&data));
        ledger.send(RegistryRequestKind::Register, &data);
        ledger
    }

    fn mine(&mut self, row: PowRow) {
        self.height += 1;
        let block = PowBlock {
            height: self.height,
            id: hash("block", &[]),
            mined_at: None,
            last_row: 0,
            damage: None,
            rows: vec![row],
        };
        let (_, applied) = self.registry.apply(&block);
        assert!(applied.verdicts.iter().all(|it| *it == Verdict::Ok), "{applied:?}");
    }

    fn receive(&mut self, received: i128) {
        let recipient = PowAddress::parse(OWNER);
        self.mine(PowRow { sender: None, recipient, sent: 0, received, order: None });
    }

    fn send(&mut self, kind: RegistryRequestKind, data: &str) {
        let height = i64::try_from(self.height + 1).unwrap();
        let order =
            RegistryRequest { height, sender: OWNER.to_owned(), kind, data: data.to_owned() };
        self.mine(PowRow {
            sender: PowAddress::parse(OWNER),
            recipient: None,
            sent: registration_fee(data),
            received: 0,
            order: Some(Box::new(order)),
        });
    }

    fn entry(&self) -> Option<Registered> {
        self.registry.by_owner().next().copied()
    }

    /// What the node with this seed knows, if it was given the owner.
    fn situation(&self, seed: u8) -> Situation {
        let is_own = |it: &Registered| it.address.to_string() == node(seed);
        let own = self.entry().filter(is_own);
        let other = self.entry().filter(|it| !is_own(it));
        let given = IntendedRegistration { owner: Some(OWNER.to_owned()), ..Default::default() };

        Situation {
            terms: NetworkTerms {
                sender: Sender::Wallet,
                collateral: 10_000,
                unit: "coins".to_owned(),
                round_ms: HOUR_MS,
                blocks_to_count: 35,
                needs_endpoint: true,
                is_full: false,
            },
            node: node(seed),
            data: Some(data_of(seed)),
            given,
            standing: Standing {
                stage: if own.is_some() { Stage::Active } else { Stage::NotSent },
                height: own.map(|it| it.since),
                next: None,
                next_at: None,
                refusal: None,
                objection: None,
                has_new_reward: false,
                is_void: false,
            },
            ledger: Some(CurrentLedger {
                height: self.height,
                block_ms: 60_000,
                ended: None,
                other_node: other.map(|it| it.address.to_string()),
                balance: Some(self.registry.balance(&PowAddress::parse(OWNER).unwrap())),
            }),
            own: own.map(|it| Entry {
                data: data_of(seed),
                weight: it.weight,
                since: it.since,
                owner: Some(OWNER.to_owned()),
                reward: Some(it.reward.to_string()),
            }),
            old_boards: Vec::from_iter(other.map(|it| OldBoard {
                address: it.address.to_string(),
                data: format!("{}:{}", it.endpoint(), it.address),
                weight: it.weight,
                reward: Some(it.reward.to_string()),
                is_registered: true,
                is_running: true,
            })),
        }
    }

    /// Carries out a change on the page of one node. Returns its last plan.
    fn follow(&mut self, seed: u8, kind: ChangeKind, order: &ChangeRequest) -> ChangeDocument {
        let goal = self.situation(seed).make_goal(kind, order).unwrap();
        for _ in 0..4 {
            let change = plan(&self.situation(seed), &goal);
            let Some(step) = change.next_step() else { return change };
            if step.id == "add_coins" {
                self.receive(units_of_decimal(field(step, "amount")).unwrap());
            } else {
                self.send(
                    RegistryRequestKind::parse(field(step, "operation")).unwrap(),
                    field(step, "data"),
                );
            }
        }
        panic!("{kind:?} does not come to an end");
    }
}

/// Owners who hold exactly the collateral, enough for one fee, and enough for all fees.
fn owners() -> impl Iterator<Item = (u8, i128)> {
    [1, 2].into_iter().flat_map(|weight| [0, COIN / 80, COIN].map(|spare| (weight, spare)))
}

fn on_litecoin(situation: Situation) -> Situation {
    let mut network = Network::main();
    "litecoin".parse::<Coin>().unwrap().put_into(&mut network);
    let mut terms = CoinTerms::of(&network).unwrap();
    terms.tool_options = "--network LINE".to_owned();
    let sender = Sender::Relative(Box::new(terms));
    let given = IntendedRegistration { reward: Some(PAYEE.to_owned()), ..Default::default() };
    let ledger = situation.ledger.map(|it| CurrentLedger { other_node: None, balance: None, ..it });
    Situation { terms: NetworkTerms { sender, ..situation.terms }, given, ledger, ..situation }
}

#[test]
fn new_board_keeps_the_weight_and_the_reward_address_of_the_old_one() {
    for kind in [ChangeKind::NewBoard, ChangeKind::Stolen] {
        for (weight, spare) in owners() {
            let mut ledger = Ledger::new(weight, spare, &format!(",reward={PAYEE}"));

            let change = ledger.follow(2, kind, &ChangeRequest::default());

            let entry = ledger.entry().unwrap();
            assert_eq!((entry.address.to_string(), entry.weight), (node(2), weight));
            assert_eq!(entry.reward.to_string(), PAYEE);
            assert!(change.old_board_notice.unwrap().contains(&node(1)));
        }
    }
}

#[test]
fn top_up_reaches_its_weight_after_both_fees() {
    for (weight, spare) in owners() {
        let mut ledger = Ledger::new(weight, spare, "");

        ledger.follow(
            1,
            ChangeKind::TopUp,
            &ChangeRequest { weight: Some(3), ..Default::default() },
        );

        assert_eq!(ledger.entry().unwrap().weight, 3);
    }
}

#[test]
fn new_reward_address_costs_no_weight() {
    for (weight, spare) in owners() {
        let mut ledger = Ledger::new(weight, spare, "");
        let order = ChangeRequest { reward: Some(PAYEE.to_owned()), ..Default::default() };

        ledger.follow(1, ChangeKind::Reward, &order);

        let entry = ledger.entry().unwrap();
        assert_eq!((entry.reward.to_string().as_str(), entry.weight), (PAYEE, weight));
    }
}

#[test]
fn preview_and_result_name_the_weight_that_the_ledger_gives() {
    let order = ChangeRequest { reward: Some(PAYEE.to_owned()), ..Default::default() };
    for (seed, kind) in [(1, ChangeKind::Reward), (2, ChangeKind::NewBoard)] {
        // The second owner has the coins for weight 2 only until the fees are paid.
        for (added, weight) in [(COLLATERAL + COIN, 2), (COLLATERAL, 1)] {
            let mut ledger = Ledger::new(1, 0, "");
            ledger.receive(added);
            let situation = ledger.situation(seed);
            let preview = plan(&situation, &situation.make_goal(kind, &order).unwrap());

            let result = ledger.follow(seed, kind, &order).into_begun();

            assert_eq!(ledger.entry().unwrap().weight, weight);
            assert_eq!((preview.weight, result.weight), (weight, weight));
            assert!(result.summary.contains(&format!("weight {weight}")), "{}", result.summary);
            let warning = preview.costs.iter().find(|it| it.id == "weight");
            assert_eq!(warning.map(|it| it.text.contains("20000")), (weight == 2).then_some(true));
        }
    }
}

#[test]
fn coins_that_the_guide_asks_for_leave_the_fee_for_leaving() {
    for (weight, spare) in owners() {
        let mut ledger = Ledger::new(weight, spare, "");
        ledger.follow(1, ChangeKind::TopUp, &ChangeRequest::default());

        // `mine` fails if the registry refuses the row, as it does after dropping the member.
        ledger.follow(1, ChangeKind::Leave, &ChangeRequest::default());

        assert_eq!(ledger.entry(), None);
    }
}

#[test]
fn leaving_ends_the_registration_and_does_not_end_a_later_one() {
    let mut ledger = Ledger::new(1, COIN, "");
    let goal = ledger.situation(1).make_goal(ChangeKind::Leave, &ChangeRequest::default()).unwrap();

    ledger.follow(1, ChangeKind::Leave, &ChangeRequest::default());
    assert_eq!(ledger.entry(), None);

    ledger.send(RegistryRequestKind::Register, &data_of(1));
    assert!(ChangeDocument::find(&ledger.situation(1), Some(&goal)).is_none());
}

#[test]
fn complete_change_is_forgotten_after_a_week() {
    let mut ledger = Ledger::new(1, COIN, "");
    let goal = ledger.situation(1).make_goal(ChangeKind::TopUp, &ChangeRequest::default()).unwrap();
    ledger.follow(1, ChangeKind::TopUp, &ChangeRequest::default());
    assert!(ChangeDocument::find(&ledger.situation(1), Some(&goal)).unwrap().is_done);

    ledger.height += 8 * 24 * 60;

    assert!(ChangeDocument::find(&ledger.situation(1), Some(&goal)).is_none());
}

/// What node 1 knows after it has ended its registration, with the reward address that it was given.
fn end_registration(ledger: &mut Ledger, reward: &str) -> Situation {
    let ended = ledger.situation(1).own;
    ledger.send(RegistryRequestKind::Unregister, &data_of(1));

    let mut situation = ledger.situation(1);
    situation.given.reward = Some(reward.to_owned());
    situation.standing.stage = Stage::Ended;
    situation.ledger.as_mut().unwrap().ended = ended;
    situation
}

#[test]
fn guide_goes_on_after_a_mistyped_reward_address_was_registered_and_ended() {
    let mut ledger = Ledger::new(1, COIN, "");
    let order = ChangeRequest { reward: Some("c".repeat(56)), ..Default::default() };
    let goal = ledger.situation(1).make_goal(ChangeKind::Reward, &order).unwrap();
    ledger.follow(1, ChangeKind::Reward, &order);

    let situation = end_registration(&mut ledger, PAYEE);

    let change = ChangeDocument::find(&situation, Some(&goal)).unwrap();
    let step = change.next_step().unwrap();
    assert!(change.is_begun && step.text.contains("Now send a second transaction"));
    assert_eq!(field(step, "data"), format!("{},reward={PAYEE}", data_of(1)));
}

#[test]
fn complete_change_does_not_open_again_when_its_registration_ends() {
    let order = ChangeRequest { reward: Some(PAYEE.to_owned()), ..Default::default() };
    for kind in [ChangeKind::Reward, ChangeKind::TopUp] {
        let mut ledger = Ledger::new(1, COIN, "");
        let goal = ledger.situation(1).make_goal(kind, &order).unwrap();
        ledger.follow(1, kind, &order);

        let situation = end_registration(&mut ledger, PAYEE);

        assert!(ChangeDocument::find(&situation, Some(&goal)).is_none(), "{kind:?}");
    }
}

#[test]
fn reward_address_that_was_cleared_is_in_no_transaction() {
    let mut ledger = Ledger::new(1, COIN, "");
    let order = ChangeRequest { reward: Some(PAYEE.to_owned()), ..Default::default() };
    let mut goal = ledger.situation(1).make_goal(ChangeKind::Reward, &order).unwrap();
    let mut situation = end_registration(&mut ledger, PAYEE);

    let before = situation.given.clone();
    situation.given.reward = None;
    goal.follow_correction(&before, &situation.given);

    assert_eq!(field(plan(&situation, &goal).next_step().unwrap(), "data"), data_of(1));
}

#[test]
fn coins_that_earn_nothing_and_an_old_board_are_noticed() {
    let mut ledger = Ledger::new(1, COLLATERAL - 1, "");
    assert!(ChangeDocument::find(&ledger.situation(1), None).is_none());

    ledger.receive(COLLATERAL + 1);
    let top_up = ChangeDocument::find(&ledger.situation(1), None).unwrap();
    assert_eq!((top_up.weight, &*top_up.headline), (3, "20000 of your coins earn nothing yet"));

    let new_board = ChangeDocument::find(&ledger.situation(2), None).unwrap();
    assert_eq!(field(new_board.next_step().unwrap(), "data"), data_of(1));
}

#[test]
fn replaced_board_does_not_propose_to_replace_the_new_one() {
    let mut ledger = Ledger::new(1, COIN, "");
    ledger.follow(2, ChangeKind::NewBoard, &ChangeRequest::default());

    let mut old = ledger.situation(1);
    old.standing.stage = Stage::Ended;

    assert!(ChangeDocument::find(&old, None).is_none());
}

#[test]
fn no_transaction_is_shown_while_it_could_be_refused() {
    let mut ledger = Ledger::new(1, COIN, "");
    let goal = ledger.situation(2).make_goal(ChangeKind::NewBoard, &Default::default()).unwrap();
    let is_withheld = |situation: &Situation| {
        let step = plan(situation, &goal).next_step().unwrap().clone();
        step.obstacle.is_some()
            && step.fields.is_empty()
            && step.qr.is_none()
            && step.recipes.is_empty()
    };

    assert!(is_withheld(&Situation { ledger: None, ..ledger.situation(2) }));
    assert!(is_withheld(&Situation { ledger: None, ..on_litecoin(ledger.situation(2)) }));
    let without_endpoint = Situation { old_boards: Vec::new(), ..ledger.situation(2) };
    assert!(is_withheld(&without_endpoint));

    ledger.send(RegistryRequestKind::Unregister, &data_of(1));
    let mut situation = ledger.situation(2);
    assert!(!is_withheld(&situation));
    situation.standing.objection = Some("another member has this IP".to_owned());
    assert!(is_withheld(&situation));
}

#[test]
fn costs_say_whether_the_old_board_earns_and_that_a_place_may_be_lost() {
    let mut situation = Ledger::new(1, COIN, "").situation(2);
    let goal = situation.make_goal(ChangeKind::NewBoard, &ChangeRequest::default()).unwrap();

    let running = plan(&situation, &goal);
    assert!(cost(&running, "old_board").contains("still earns"));
    assert!(cost(&running, "shares").contains("2 hours to 3 hours"));
    assert_eq!(cost(&running, "fee"), "0.02094 coins in all.");
    assert!(cost(&running, "place").contains("has room"));

    situation.old_boards[0].is_running = false;
    situation.terms.is_full = true;
    let dead = plan(&situation, &goal);
    assert!(cost(&dead, "old_board").contains("earns nothing"));
    assert!(cost(&dead, "shares").contains("earns about 4 hours after"));
    assert!(cost(&dead, "place").contains("may lose it"));
}

#[test]
fn old_board_may_not_be_switched_off_while_its_vote_is_needed() {
    let mut ledger = Ledger::new(1, COIN, "");
    let before = ledger.situation(2);
    let goal = before.make_goal(ChangeKind::NewBoard, &ChangeRequest::default()).unwrap();
    ledger.follow(2, ChangeKind::NewBoard, &ChangeRequest::default());

    let voter = OldBoard { is_registered: false, ..before.old_boards[0].clone() };
    let change = plan(&Situation { old_boards: vec![voter], ..ledger.situation(2) }, &goal);

    assert_eq!(change.next_step().unwrap().id, "switch_off");
    assert_eq!(change.old_board_notice, None);
}

#[test]
fn board_with_the_stolen_key_first_gets_a_new_one() {
    let situation = Ledger::new(1, COIN, "").situation(1);

    let goal = situation.make_goal(ChangeKind::Stolen, &ChangeRequest::default()).unwrap();

    assert_eq!(plan(&situation, &goal).next_step().unwrap().id, "new_key");
}

#[test]
fn one_command_replaces_the_old_board_on_bitcoins_relatives() {
    let mut situation = on_litecoin(Ledger::new(2, 0, "").situation(2));
    let goal = situation.make_goal(ChangeKind::NewBoard, &ChangeRequest::default()).unwrap();
    let command = |situation: &Situation| {
        field(plan(situation, &goal).next_step().unwrap(), "command").to_owned()
    };
    let new = format!("--reward {PAYEE} --weight 2 --network LINE {}", data_of(2));

    let old = data_of(1);
    assert_eq!(command(&situation), format!("python3 hypernode-wallet change --from {old} {new}"));

    situation.old_boards.clear();
    assert_eq!(command(&situation), format!("python3 hypernode-wallet register {new}"));
}

#[test]
fn top_up_gives_the_new_payload_while_the_old_registration_stands() {
    let mut situation = on_litecoin(Ledger::new(1, 0, "").situation(1));
    let script = format!("0014{}", "ab".repeat(20));
    let litecoin: Coin = "litecoin".parse().unwrap();
    situation.given.reward = litecoin.address_of(&hex::decode(&script).unwrap());
    let txid = "cd".repeat(32);
    situation.own.as_mut().unwrap().owner = Some(format!("{txid}:0"));
    let goal = situation.make_goal(ChangeKind::TopUp, &ChangeRequest::default()).unwrap();

    let change = plan(&situation, &goal);

    let recipes = &change.next_step().unwrap().recipes;
    let desktop = recipes.iter().find(|recipe| recipe.wallet == "desktop").unwrap();
    let line = desktop.steps.iter().rev().find_map(|step| step.line.as_ref()).unwrap();
    assert!(line.text.contains(&txid) && line.text.contains(&format!("0216{script}")), "{line:?}");
}

#[test]
fn impossible_change_says_why() {
    let ledger = Ledger::new(3, COIN, "");
    let mut two_boards = on_litecoin(ledger.situation(2));
    two_boards.old_boards.push(OldBoard { address: node(3), ..two_boards.old_boards[0].clone() });
    let same = ChangeRequest { reward: Some(OWNER.to_owned()), ..Default::default() };

    for (situation, kind, code) in [
        (ledger.situation(1), ChangeKind::TopUp, "highest_weight"),
        (ledger.situation(1), ChangeKind::Reward, "same_reward"),
        (ledger.situation(1), ChangeKind::NewBoard, "is_old_board"),
        (ledger.situation(2), ChangeKind::Leave, "not_registered"),
        (Situation { ledger: None, ..ledger.situation(2) }, ChangeKind::Stolen, "no_ledger"),
        (two_boards, ChangeKind::NewBoard, "which_board"),
    ] {
        assert_eq!(situation.make_goal(kind, &same).unwrap_err().code, code);
    }
}
