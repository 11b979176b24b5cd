"""The guards of `register`, `change` and `leave`, and where each leaves the holder's coins."""

import base64
import unittest
from collections.abc import Callable
from dataclasses import replace
from decimal import Decimal
from pathlib import Path
from typing import Any
from unittest.mock import patch

from hypernode_wallet.base.common import Failure
from hypernode_wallet.coin.fees import Fees
from hypernode_wallet.coin.rpc import RpcFailure
from model.holder import FEE, FIRST, NETWORK, SECOND, STRANGER, VAULT, CoinNode, Computer, unpack_psbt


class HolderTest(unittest.TestCase):
    def setUp(self) -> None:
        self.pc = self.enterContext(Computer())
        self.pc.receive(101)

    def assert_refused(self, cause: str, command: Callable[..., object], *words: str, **options: Any) -> None:
        before = dict(self.pc.sent)
        self.assertRaisesRegex(Failure, cause, command, *words, **options)
        self.assertEqual(self.pc.sent, before)

    def assert_locked(self, *amounts: int, wallet: str = "holder") -> None:
        """These are all the collaterals, and this wallet has them."""
        registered = self.pc.list_registered()
        self.assertEqual([it.amount for it in registered], list(amounts))
        self.assertLessEqual({it.coin for it in registered}, self.pc.wallets[wallet].locks)

    def empty_wallet(self) -> None:
        self.pc.pay(sum(it["amount"] for it in self.pc.connect().listunspent()) - FEE)
        self.pc.mine()


class Registering(HolderTest):
    def test_collateral_stays_in_the_wallet_on_a_labelled_address(self) -> None:
        sent = self.pc.register(weight=2)
        self.assert_locked(50)
        self.assertEqual((list(self.pc.wallets), self.pc.balance()), (["holder"], 101 - FEE))
        self.assertEqual(self.pc.wallets["holder"].labels[sent["address"]], "coin collateral")
        self.assertNotEqual(sent["rewards_to"], sent["address"])

    def test_two_nodes_share_no_address(self) -> None:
        first, second = self.pc.register(), self.pc.register(SECOND)
        self.assertEqual(len({it[key] for it in (first, second) for key in ("address", "rewards_to")}), 4)

    def test_repeated_dry_runs_use_up_no_address_that_a_backup_would_miss(self) -> None:
        self.pc.register(SECOND)
        self.pc.mine()
        for _ in range(2):
            drawn = self.pc.wallets["holder"].drawn
            self.pc.register(dry_run=True)
            self.pc.change(SECOND, weight=2, dry_run=True)
            self.pc.leave(SECOND, dry_run=True)
        self.assertEqual(self.pc.wallets["holder"].drawn, drawn)

    def test_payload_has_an_ip_address_only_if_it_is_given(self) -> None:
        address = FIRST.rpartition(":")[2]
        for node, size in (FIRST, 48), (address, 48), (f"203.0.113.1:6969:{address}", 54):
            with Computer(stores_locks=True) as pc:
                pc.receive(26)
                script, _ = pc.made[pc.register(node)["transaction"]].outputs[1]
                self.assertEqual(len(script) // 2 - 2, size)
                self.assertNotRegex(pc.said.getvalue(), "IP|warning")

    def test_older_form_needs_an_ip_address_to_register_but_not_to_leave(self) -> None:
        self.pc.network = replace(NETWORK, has_rules=False)
        self.assert_refused("older form", self.pc.register)
        first, second = (it.replace("0.0.0.0:0", "203.0.113.1:6969") for it in (FIRST, SECOND))
        self.assert_refused("leave out --reward", self.pc.register, first, reward=STRANGER)
        sent = self.pc.register(first)
        self.assertEqual(sent["rewards_to"], sent["address"])

        self.assert_refused(f"registered {first} already; to change that, use `leave`", self.pc.register, second)
        self.assert_refused("run `leave`, and then `register`", self.pc.change, first)
        self.pc.leave()
        self.assert_locked()

    def test_second_registration_spares_a_collateral_whose_lock_is_lost(self) -> None:
        self.pc.register()
        self.pc.restart()
        self.pc.register(SECOND)
        self.assert_locked(25, 25)

    def test_collateral_of_another_network_is_spared(self) -> None:
        self.pc.register(weight=2)
        self.pc.restart()
        self.pc.network = replace(NETWORK, name="other", collateral=7)
        self.pc.register()
        self.pc.network = NETWORK
        self.assert_locked(50)

    def test_older_network_spares_the_collateral_of_a_newer_one(self) -> None:
        self.pc.register(weight=2)
        self.pc.restart()
        self.pc.network = replace(NETWORK, name="other", collateral=7, has_rules=False)
        self.pc.register(FIRST.replace("0.0.0.0:0", "203.0.113.1:6969"))
        self.pc.network = NETWORK
        self.assert_locked(50)

    def test_ignored_lock_costs_no_collateral(self) -> None:
        self.pc.ignores_locks = True
        self.pc.register()
        self.assert_refused("would spend the collateral", self.pc.register, SECOND)

    def test_node_is_registered_only_once(self) -> None:
        self.pc.register()
        self.assert_refused("waits for a block", self.pc.register)
        self.pc.mine()
        self.assert_refused("already", self.pc.register)

    def test_evicted_attempt_is_sent_again_or_shares_a_coin_with_the_next(self) -> None:
        first = self.pc.register()["transaction"]
        self.pc.evict()
        self.assertEqual(self.pc.register()["transaction"], first)

        self.pc.evict()
        self.pc.receive(50)
        second = self.pc.register(fees=Fees(may_raise=True))["transaction"]
        self.assertEqual(self.pc.made[first].inputs, self.pc.made[second].inputs)

    def test_attempt_in_the_mempool_counts_and_not_the_one_that_it_has_replaced(self) -> None:
        raised = self.pc.register()["transaction"]
        replaced = self.pc.make(self.pc.made[raised].inputs, self.pc.made[raised].outputs).txid
        self.pc.sent[replaced] = 0
        self.pc.evicted.add(replaced)
        self.assert_refused(f"{raised} has registered .* waits for a block", self.pc.register)

    def test_repeat_with_another_option_does_not_go_on_with_the_old_attempt(self) -> None:
        first = self.pc.register(weight=2)
        own = self.pc.connect().getrawchangeaddress()
        changed = [{"weight": 1}, {"reward": own}, {"to": own}, {"change": own}]
        for options in changed:
            flag = next(iter(options))
            self.assert_refused(f"another --{flag}", self.pc.register, fees=Fees(may_raise=True), **options)

        self.pc.evict()
        for options in changed:
            flag = next(iter(options))
            self.assert_refused(f"another --{flag}", self.pc.register, **options)
        self.assert_refused("another IP address", self.pc.register, FIRST.replace("0.0.0.0:0", "203.0.113.1:6969"))
        same = self.pc.register(weight=2, reward=first["rewards_to"], to=first["address"])
        self.assertEqual(same["transaction"], first["transaction"])

    def test_no_wallet_offers_to_replace_a_registration(self) -> None:
        sent = [self.pc.register()]
        self.pc.mine()
        sent.append(self.pc.change(weight=2))
        self.assertEqual([self.pc.made[it["transaction"]].is_replaceable for it in sent], [False, False])

    def test_coins_that_only_need_blocks_are_not_called_missing(self) -> None:
        self.empty_wallet()
        with patch.object(CoinNode, "getwalletinfo", return_value={"immature_balance": Decimal(26)}):
            self.assert_refused("26 more can be spent after further blocks", self.pc.register)

    def test_mistyped_address_is_refused_with_its_option(self) -> None:
        self.assert_refused("--reward: 'typo' is mistyped", self.pc.register, reward="typo")

        self.pc.network = replace(NETWORK, has_rules=False)
        node = FIRST.replace("0.0.0.0:0", "203.0.113.1:6969")
        self.assert_refused("--to: 'typo' is mistyped", self.pc.register, node, to="typo")

    def test_wallet_that_has_too_little_is_told_what_it_can_spend(self) -> None:
        self.pc.register(weight=3)
        self.pc.pay(1 - 2 * FEE)
        self.assert_refused("can spend 25.000, and needs 25 and a fee; add coins", self.pc.register, SECOND)

        unsafe, hidden = {"vout": 0, "amount": 9, "safe": False}, {"amount": Decimal(7)}
        with patch.object(CoinNode, "listunspent", return_value=[unsafe, hidden]):
            self.assert_refused("can spend 0, .* 7 more are in MWEB", self.pc.register, SECOND)

    def test_change_that_equals_the_collateral_is_refused(self) -> None:
        self.empty_wallet()
        self.pc.receive(str(50 + FEE))
        self.assert_refused("from the change", self.pc.register)

    def test_dry_run_and_a_fee_above_the_limit_send_nothing(self) -> None:
        self.assertEqual(self.pc.register(dry_run=True, lock_at_start=True)["fee"], "0.00100000")
        self.assert_refused("the fee would be", self.pc.register, fees=Fees(limit=FEE / 2))
        self.assert_locked()
        self.assertFalse(self.pc.conf.exists())


class ForeignAddresses(HolderTest):
    def test_no_command_sends_coins_there_without_a_yes(self) -> None:
        self.pc.register(SECOND)
        self.pc.mine()
        commands = [(self.pc.leave, SECOND, "to")]
        for option in "to", "change":
            commands += [(self.pc.register, FIRST, option), (self.pc.change, SECOND, option)]

        for command, node, option in commands:
            for typed, at_terminal in ("", False), ("\n", True), ("no\n", True):
                self.pc.type_answers(typed, at_terminal=at_terminal)
                self.assert_refused("nothing is sent", command, node, weight=2, **{option: STRANGER})

    def test_question_shows_the_coins_and_the_address(self) -> None:
        self.pc.type_answers("y\n")
        self.pc.register(change=STRANGER)
        self.assertIn(f"75.999 coins would go to {STRANGER}", self.pc.said.getvalue())

    def test_address_that_the_wallet_only_watches_is_not_its_own(self) -> None:
        with patch.object(CoinNode, "getaddressinfo", return_value={"iswatchonly": True}):
            self.assert_refused("nothing is sent", self.pc.register, to=STRANGER)

    def test_own_addresses_need_no_answer(self) -> None:
        to, change, reward = (self.pc.connect().getrawchangeaddress() for _ in range(3))
        self.pc.type_answers("")
        self.pc.register(to=to, change=change, reward=reward)
        self.assert_locked(25)

    def test_person_is_asked_about_a_new_reward_address_but_a_script_is_not(self) -> None:
        self.pc.type_answers("\n")
        self.assert_refused("nothing is sent", self.pc.register, reward=STRANGER)
        self.pc.type_answers("", at_terminal=False)
        self.pc.register(reward=STRANGER)
        self.pc.mine()

        self.pc.type_answers("")
        self.assert_refused("nothing is sent", self.pc.change, reward=STRANGER.replace("ee", "dd"))
        self.pc.change(reward=STRANGER, weight=2)


class Changing(HolderTest):
    def setUp(self) -> None:
        super().setUp()
        self.reward = self.pc.register(weight=2)["rewards_to"]
        self.pc.register(SECOND)
        self.pc.mine()
        self.pc.restart()

    def test_all_but_the_fee_stays_and_so_does_the_reward_address(self) -> None:
        before = self.pc.balance()
        self.assertEqual(self.pc.change(weight=3)["fee"], "0.00200000")
        self.assert_locked(25, 75)
        self.assertEqual(self.pc.balance(), before - 2 * FEE)
        self.assertEqual(self.pc.list_registered()[1].reward_script, self.reward)

    def test_freed_coins_pay_the_fee(self) -> None:
        self.pc.holdings()
        self.empty_wallet()
        self.assert_refused("add coins", self.pc.change, reward=STRANGER)
        self.pc.change(weight=1)
        self.assert_locked(25, 25)
        self.assertEqual(self.pc.balance(), 75 - FEE)

    def test_exact_coins_leave_no_change(self) -> None:
        self.pc.holdings()
        self.empty_wallet()
        self.pc.receive(str(25 + 2 * FEE))
        sent = self.pc.change(weight=3)
        self.assertEqual([coins for _, coins in self.pc.made[sent["transaction"]].outputs], [75, 0])

    def test_low_rate_leads_to_no_output_that_the_coin_would_refuse(self) -> None:
        self.pc.holdings()
        self.empty_wallet()
        self.pc.receive(str(25 + 3 * FEE))
        with patch.object(CoinNode, "getnetworkinfo", return_value={"softdustlimit": 2 * FEE, "subversion": ""}):
            sent = self.pc.change(weight=3)
        self.assertEqual([coins for _, coins in self.pc.made[sent["transaction"]].outputs], [75, 0])

    def test_coins_that_the_chain_does_not_show_are_refused(self) -> None:
        with patch("hypernode_wallet.holder.change.pick_coins", return_value=({}, FEE)):
            self.assert_refused("picked coins in MWEB", self.pc.change, weight=3)

    def test_leave_spends_only_its_collateral(self) -> None:
        self.pc.leave()
        self.assert_locked(25)
        self.assertEqual(self.pc.balance(), 101 - 3 * FEE)

    def test_ignored_lock_costs_no_collateral(self) -> None:
        self.pc.ignores_locks = True
        self.assert_refused("would spend the collateral", self.pc.change, weight=3)

    def test_second_run_costs_no_fee(self) -> None:
        self.assert_refused("like that already", self.pc.change, weight=2)

    def test_new_node_takes_the_old_ones_collateral_weight_and_reward_address(self) -> None:
        self.pc.leave(SECOND)
        self.pc.mine()
        self.assert_refused("no collateral for .*`holdings` lists.*`register` makes", self.pc.change, SECOND)

        self.assertEqual(self.pc.change(SECOND, old_node=FIRST)["weight"], 2)
        [new] = self.pc.list_registered()
        self.assertEqual((str(new.node), new.amount, new.reward_script), (SECOND, 50, self.reward))

    def test_collateral_can_move_to_another_address_but_not_to_that_of_the_change(self) -> None:
        present, to = self.pc.list_registered()[0].script, self.pc.connect().getrawchangeaddress()
        self.assert_refused("like that already", self.pc.change, to=present)
        self.assert_refused("share an address", self.pc.change, to=to, change=to)
        self.assertEqual(self.pc.change(to=to)["address"], to)

    def test_node_that_is_registered_cannot_replace_another(self) -> None:
        self.assert_refused("has registered .* already; --from takes the old", self.pc.change, old_node=SECOND)

    def test_change_that_equals_the_collateral_is_refused(self) -> None:
        self.pc.holdings()
        self.empty_wallet()
        self.pc.receive(str(25 + 2 * FEE))
        self.assert_refused("from the change", self.pc.change, SECOND, reward=STRANGER)

    def test_dry_run_and_a_fee_above_the_limit_send_nothing(self) -> None:
        for command in self.pc.change, self.pc.leave:
            self.assertEqual(command(weight=1, dry_run=True)["fee"], "0.00100000")
            self.assert_refused("the fee would be", command, weight=1, fees=Fees(limit=FEE / 2))
        self.assert_locked(50, 25)

    def test_collateral_is_locked_again_if_a_leave_is_given_up_and_not_replaced(self) -> None:
        self.pc.leave()
        self.pc.evict()
        with patch("hypernode_wallet.holder.leave.locate_collaterals", side_effect=Failure("busy")):
            self.assert_refused("busy", self.pc.leave, fees=Fees(may_raise=True))
        self.assert_locked(50, 25)

    def test_restored_wallet_finds_locks_and_labels_its_collaterals(self) -> None:
        for command in self.pc.holdings, lambda: self.pc.change(weight=1), self.pc.leave:
            self.pc.restore_backup()
            command()
            self.pc.mine()
            self.assert_locked(*(int(it.amount) for it in self.pc.list_registered()))
        self.assert_locked(25)

        self.pc.holdings()
        self.assertEqual(self.pc.wallets["holder"].labels[self.pc.list_registered()[0].script], "coin collateral")


class WatchingWallet(HolderTest):
    def test_each_command_needs_a_psbt_that_the_keys_complete_elsewhere(self) -> None:
        wallet, node = self.pc.wallets["holder"], self.pc.connect()
        for number, (command, weight) in enumerate([(self.pc.register, 1), (self.pc.change, 2), (self.pc.leave, 0)]):
            wallet.has_keys = False
            self.assert_refused("only watches", command, weight=weight)
            result = command(weight=weight, psbt=(file := self.pc.folder / f"{number}.psbt"))
            self.assertEqual((result["psbt"], Path(result["psbt_binary"]).name), (str(file), f"{number}-binary.psbt"))

            wallet.has_keys, txid = True, unpack_psbt(Path(result["psbt_binary"]).read_bytes())
            node.sendrawtransaction(node.signrawtransactionwithwallet(txid)["hex"])
            self.pc.mine()
            self.assertEqual([it.amount for it in self.pc.list_registered()], [25 * weight] * bool(weight))

    def test_wallet_without_addresses_is_told_the_option_that_names_one(self) -> None:
        for code, cause in (-4, "name an address with --to"), (-12, "name an address with --to"), (-1, "^none$"):
            with patch.object(CoinNode, "getnewaddress", side_effect=RpcFailure("none", code)):
                self.assert_refused(cause, self.pc.register)


class FromTheVault(HolderTest):
    def setUp(self) -> None:
        super().setUp()
        self.pc.fill_vault(weight=2)

    def test_holdings_names_it_and_closes_it_again(self) -> None:
        self.assertIn(VAULT, self.pc.holdings()["holdings"][0]["state"])
        self.assertFalse(self.pc.wallets[VAULT].is_loaded)

    def test_change_of_nothing_brings_all_its_coins_home(self) -> None:
        self.pc.wallets[VAULT].is_loaded = True
        self.pc.receive(3, VAULT)
        self.pc.change()
        self.assert_locked(50)
        self.assertEqual((self.pc.balance(VAULT), self.pc.balance()), (0, 104 - 2 * FEE))

    def test_leave_needs_no_passphrase_of_the_holders_wallet(self) -> None:
        self.pc.wallets["holder"].needs_passphrase = True
        self.assert_refused("'holder' needs its passphrase", self.pc.change)
        self.pc.leave()
        self.assertEqual(self.pc.balance(), 101 - 2 * FEE)

    def test_leave_without_a_node_ends_no_registration(self) -> None:
        self.assert_refused("name the node", self.pc.leave, "")
        self.pc.wallets[VAULT].is_loaded = True
        self.pc.receive(3, VAULT)
        self.pc.leave("")
        self.assertEqual(self.pc.balance(VAULT), 50)

    def test_vault_that_cannot_be_opened_stops_no_other_registration(self) -> None:
        with patch.object(CoinNode, "loadwallet", side_effect=RpcFailure("beyond pruned data", -4)):
            self.pc.register(SECOND)
        self.assertIn(f"{VAULT} cannot be opened", self.pc.said.getvalue())


class FromAnotherWallet(HolderTest):
    def setUp(self) -> None:
        super().setUp()
        self.pc.type_answers("yes\n", at_terminal=False)
        self.pc.register(weight=2, to=self.pc.add_wallet("savings"))
        self.pc.mine()

    def test_collateral_stays_locked_there_until_the_holder_leaves(self) -> None:
        self.assert_locked(50, wallet="savings")
        for weight in 1, 3:
            self.pc.change(weight=weight)
            self.pc.mine()
            self.assert_locked(25 * weight, wallet="savings")

        self.pc.leave()
        self.assertEqual(self.pc.balance("savings"), 0)

    def test_closed_wallet_gets_a_psbt_that_only_it_can_complete(self) -> None:
        self.pc.connect("savings").unloadwallet()
        for command in self.pc.change, self.pc.leave:
            self.assert_refused("load its wallet .* or add --psbt", command, weight=3)
        self.pc.change(weight=3, psbt=(file := self.pc.folder / "change.psbt"))

        savings, txid = self.pc.connect("savings"), unpack_psbt(base64.b64decode(file.read_text()))
        self.assertRaises(RpcFailure, savings.sendrawtransaction, txid)
        savings.loadwallet("savings")
        savings.sendrawtransaction(savings.signrawtransactionwithwallet(txid)["hex"])
        self.assertEqual(self.pc.balance("savings"), Decimal(75))

    def test_fee_for_a_closed_wallet_covers_its_signature(self) -> None:
        self.pc.connect("savings").unloadwallet()
        result = self.pc.leave(psbt=self.pc.folder / "leave.psbt")
        self.assertGreater(Decimal(result["fee"]), FEE * 108 / 1000)

    def test_psbt_is_not_signed_if_all_keys_are_here(self) -> None:
        self.pc.change(weight=3, psbt=(file := self.pc.folder / "change.psbt"))
        self.assertEqual(self.pc.made[unpack_psbt(base64.b64decode(file.read_text()))].signed, set())
