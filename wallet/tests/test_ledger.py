"""The rows that a chain gives, and what `follow` does when the coin's node has trouble."""

import hashlib
import itertools
import time
import unittest
from dataclasses import replace
from unittest.mock import patch

from hypernode_wallet.base.common import Failure
from hypernode_wallet.base.registration import Node, encode_payload
from hypernode_wallet.coin.blocks import decode_block, fetch_block
from hypernode_wallet.coin.rpc import Unavailable
from hypernode_wallet.ledger.follow import follow, try_following
from hypernode_wallet.ledger.ledger import Ledger
from samples import (
    ADDRESS,
    NEW_FORM,
    NODE,
    OLD_FORM,
    REWARD_SCRIPT,
    SCRIPT,
    TXID,
    FakeNode,
    refusal,
    sha224,
    transaction,
)

SHORT = encode_payload(OLD_FORM, Node.parse(OLD_FORM, NODE), 1, "")
REWARD = f"reward={sha224(bytes.fromhex(REWARD_SCRIPT))},script={REWARD_SCRIPT}"


def setUpModule():
    unittest.enterModuleContext(patch("sys.stderr"))


def payload(weight=1, node=NODE, script=REWARD_SCRIPT):
    return encode_payload(NEW_FORM, Node.parse(NEW_FORM, node), weight, script)


def rows(*transactions, network=NEW_FORM):
    node = FakeNode()
    node.mine(*transactions)
    ledger = Ledger(":memory:", network, node)
    ledger.advance()
    query = "SELECT operation, address || recipient, amount, openfield FROM transactions WHERE operation != 'mine'"
    return ledger.db.execute(query).fetchall()


def accepted(vout, coins, data):
    owner = sha224(f"{TXID}:{vout}".encode())
    return [("deposit", owner, f"{coins}.00000000", ""), ("hypernode:register", owner, "0", data)]


class Rows(unittest.TestCase):
    def test_payload_has_the_documented_bytes(self):
        tag = hashlib.sha256(b"hypernode coin").hexdigest()[:8]
        self.assertEqual(payload(2).hex(), f"{tag}{SHORT[10:].hex()}0216{REWARD_SCRIPT}cb0071021b39")

    def test_collateral_is_found_in_any_order_of_outputs(self):
        for outputs in itertools.permutations([payload(2), 50, 25]):
            vout = outputs.index(50)
            self.assertEqual(rows(transaction(*outputs)), accepted(vout, 50, f"{NODE},{REWARD},output={TXID}:{vout}"))

    def test_unclear_collateral_gives_a_row_without_deposit(self):
        for outputs in (payload(), 26), (payload(), 25, 25), (payload(0),), (payload(4), 100):
            self.assertEqual([row[3] for row in rows(transaction(*outputs))], [f"{NODE},{REWARD}"])
        self.assertEqual([row[3] for row in rows(transaction(SHORT, 24))], [NODE])

    def test_malformed_payload_gives_a_row_without_reward(self):
        for bad in payload()[:-1], payload() + b"\0", payload()[:26], payload(script="51"):
            self.assertIn(f"{ADDRESS},reward=unpayable,output=", rows(transaction(bad, 25))[1][3])

    def test_endpoint_is_optional(self):
        for node in ADDRESS, f"::{ADDRESS}", f"0.0.0.0:0:{ADDRESS}", f"[2001:db8::1]:6969:{ADDRESS}":
            self.assertIn(f"0.0.0.0:0:{ADDRESS},{REWARD}", rows(transaction(payload(node=node), 25))[1][3])

    def test_only_the_first_payload_counts(self):
        self.assertEqual(len(rows(transaction(payload(2), payload(1), 25))), 1)

    def test_short_payload_counts_when_sorted_or_overpaid(self):
        for outputs, vout in ((SHORT, 1, 25), 2), ((26, SHORT), 0):
            self.assertIn(f"script={SCRIPT},output={TXID}:{vout}", rows(transaction(*outputs))[1][3])

    def test_only_spending_the_collateral_ends_a_registration(self):
        for vout, last in (0, "hypernode:register"), (2, "spend"):
            self.assertEqual(rows(transaction(1, payload(), 25), transaction(1, spends=[vout]))[-1][0], last)

    def test_network_without_rules_keeps_its_rows_and_its_origin(self):
        data = f"{NODE},reward={sha224(bytes.fromhex(SCRIPT))}"
        self.assertEqual(rows(transaction(3, SHORT, 25), network=OLD_FORM), accepted(0, 3, data))
        self.assertEqual(rows(transaction(SHORT, 25), transaction(25, payload()), network=OLD_FORM), [])
        self.assertEqual(OLD_FORM.describe(), "Network(name='coin', prefix=127, collateral=25, start_height=1)")


class Following(unittest.TestCase):
    def setUp(self):
        self.node = FakeNode()
        self.node.mine(count=150)
        self.node.methods["getblockcount"] = lambda: len(self.node.blocks) - 1
        self.ledger = Ledger(":memory:", NEW_FORM, self.node)
        while not self.ledger.advance():
            pass

    def follow(self, seconds, network=NEW_FORM):
        """Returns what the command has said, if it still runs after so many seconds."""
        sleep = patch("time.sleep", side_effect=[None] * seconds + [KeyboardInterrupt])
        with sleep, patch("hypernode_wallet.ledger.follow.log") as log, self.assertRaises(KeyboardInterrupt):
            follow(network, self.node, ":memory:", once=False)
        return [call.args[0] for call in log.call_args_list]

    def test_lower_node_orphans_nothing_until_it_has_other_blocks(self):
        del self.node.blocks[21:]
        self.assertRaisesRegex(Unavailable, "behind", self.ledger.advance)
        self.assertEqual(self.ledger.tip(), (150, "block 150"))
        self.node.mine()
        self.ledger.advance()
        self.assertEqual(self.ledger.tip(), (21, "block 151"))

    def test_other_chain_with_the_same_genesis_leaves_the_ledger_alone(self):
        del self.node.blocks[1:]
        self.node.mine(count=160)
        self.assertRaisesRegex(Failure, "another chain", self.ledger.advance)
        self.assertEqual(self.ledger.tip(), (150, "block 150"))

    def test_ledger_that_begins_in_the_future_has_caught_up(self):
        self.assertTrue(Ledger(":memory:", replace(NEW_FORM, start_height=900), self.node).advance())

    def test_chain_below_the_first_height_is_not_called_followed(self):
        network = replace(NEW_FORM, start_height=900)
        self.assertEqual(follow(network, self.node, ":memory:", once=True), {"height": 150})
        self.assertIn("yet to reach block 900", self.follow(1, network)[0])

    def test_node_that_does_not_say_whether_it_syncs_is_judged_by_its_newest_block(self):
        self.node.mine()
        chain = {"blocks": 151, "mediantime": int(time.time()) - 2 * 86_400}
        self.node.methods["getblockchaininfo"] = lambda: chain
        self.assertRaisesRegex(Unavailable, "not in sync", self.ledger.advance)
        self.assertEqual(self.ledger.tip()[0], 150)

        chain["mediantime"] = int(time.time())
        self.assertTrue(self.ledger.advance())

    def test_node_with_newer_headers_gives_its_blocks_and_is_not_called_followed(self):
        self.node.mine()
        self.node.methods["getblockchaininfo"] = lambda: {"blocks": 151, "headers": 900, "initialblockdownload": False}
        self.assertRaisesRegex(Unavailable, "not in sync", self.ledger.advance)
        self.assertEqual(self.ledger.tip()[0], 151)
        self.assertRegex(self.follow(60)[-1], "^waiting: .* not in sync")

    def test_ledger_of_another_network_is_refused_with_both_descriptions(self):
        self.ledger.network = replace(NEW_FORM, name="other")
        self.assertRaisesRegex(Failure, "made for .*'coin'.* this is .*'other'", self.ledger.advance)

    def test_trial_meets_what_the_ledger_would(self):
        self.assertEqual(try_following(NEW_FORM, self.node), "works")
        del self.node.blocks[-1]["tx"][0]["vin"]
        self.assertRaises(KeyError, try_following, NEW_FORM, self.node)

    def test_temporary_trouble_is_waited_out(self):
        full, starting = (500, b"Work queue depth exceeded"), refusal(-28, "Loading block index...")
        for trouble, count, cause in (full, 50, "queue"), (starting, 50, "starting"), (refusal(-8, "race"), 2, "race"):
            self.node.troubles = [trouble] * count
            said = self.follow(60)
            self.assertIn(cause, said[0])
            self.assertEqual(said[-1], "following the chain")

    def test_pruned_block_ends_the_command(self):
        self.node.methods["getblock"] = lambda *_: refusal(-1, "Block not available (pruned data)")
        self.assertRaisesRegex(Failure, "without `prune`", self.follow, 60)

    def test_merge_mined_block_of_an_old_node_is_decoded_from_its_bytes(self):
        raw = bytes.fromhex(f"01000000 01 {TXID} 02000000 00 ffffffff 01 00f9029500000000 16 {SCRIPT} 00000000")
        txid = hashlib.sha256(hashlib.sha256(raw).digest()).digest()[::-1].hex()
        block = bytes(80) + b"\1" + raw.replace(b"\xaa", b"\xab") + b"\1" + raw
        answers = {2: refusal(-1, "not a boolean"), True: {"mediantime": 7, "tx": [txid]}, False: block.hex()}
        self.node.methods["getblock"] = lambda _, verbosity: answers[verbosity]
        self.assertEqual(fetch_block(self.node, 1)["tx"], [transaction(25, spends=[2]) | {"txid": txid}])
        self.assertRaisesRegex(Failure, "own format", decode_block, block, [TXID])
