"""`follow` reads the bytes of blocks, and writes the rows that whole blocks give, whatever their form."""

import hashlib
import unittest
from collections import Counter
from dataclasses import replace
from unittest.mock import patch

from hypernode_wallet.base.encoding import encode_compact_size
from hypernode_wallet.base.registration import Node, encode_payload
from hypernode_wallet.coin.block_sieve import MISSES_MAX
from hypernode_wallet.ledger.follow import follow
from hypernode_wallet.ledger.ledger import Ledger
from hypernode_wallet.payouts.payout import Mark, Period
from samples import NEW_FORM, NODE, OLD_FORM, REWARD_SCRIPT, FakeNode, refusal, transaction

NO_COIN = "00" * 32, 2**32 - 1


def setUpModule():
    unittest.enterModuleContext(patch("sys.stderr"))


def hash_twice(data):
    return hashlib.sha256(hashlib.sha256(data).digest()).digest()


def with_length(data):
    return encode_compact_size(len(data)) + data


def merkle_root(digests):
    if len(digests) == 1:
        return digests[0][::-1].hex()
    even = digests + digests[-1:] * (len(digests) % 2)
    return merkle_root([hash_twice(even[index] + even[index + 1]) for index in range(0, len(even), 2)])


class RawNode(FakeNode):
    """Its blocks have bytes too. `flags` and `extra` go into each transaction, and `proof` after each header."""

    def __init__(self, *, flags=0, extra=b"", proof=b""):
        super().__init__()
        self.flags, self.extra, self.proof = flags, extra, proof
        self.decoded, self.encoded, self.asked = {}, {}, Counter()
        self.methods |= {"getblockheader": self.get_header, "getblock": self.get_block}
        self.methods["decoderawtransaction"] = self.decoded.get

    def make(self, coin, *outputs):
        made = transaction(*outputs) | {"vin": [{"txid": coin[0], "vout": coin[1]}]}
        body = b"\1" + bytes.fromhex(coin[0])[::-1] + coin[1].to_bytes(4, "little") + with_length(bytes(300))
        body += bytes(4) + encode_compact_size(len(outputs))
        for output in made["vout"]:
            script = bytes.fromhex(output["scriptPubKey"]["hex"])
            body += (output["value"] * 10**8).to_bytes(8, "little") + with_length(script)

        version, end = b"\2\0\0\0", bytes(4) + self.extra
        made["txid"] = hash_twice(version + body + end)[::-1].hex()
        self.decoded[(version + body + end).hex()] = made
        if self.flags:
            witness = b"\2" + with_length(bytes(72)) + with_length(bytes(260))
            body = bytes([0, self.flags]) + body + witness * (self.flags & 1) + b"\0" * (self.flags >> 3)
        self.encoded[made["txid"]] = version + body + end
        return made

    def mine_among_others(self, *transactions, others=10):
        strangers = [self.make((f"{self.mined + 1:064x}", number), 1, 2) for number in range(others)]
        self.mine()
        self.blocks[-1]["tx"] = [self.make(NO_COIN, 50 + self.mined), *strangers, *transactions]

    def get_header(self, name):
        header = dict(next(block for block in self.blocks if block["hash"] == name))
        return header | {"merkleroot": merkle_root([bytes.fromhex(made["txid"])[::-1] for made in header.pop("tx")])}

    def get_block(self, name, verbosity):
        self.asked["JSON" if verbosity else "bytes"] += 1
        block = next(block for block in self.blocks if block["hash"] == name)
        if verbosity:
            return block
        transactions = b"".join(self.encoded[made["txid"]] for made in block["tx"])
        return (bytes(80) + self.proof + encode_compact_size(len(block["tx"])) + transactions + b"signature").hex()


def tell_story(node, network=NEW_FORM):
    """Three collaterals are spent: in their own block, in the next, and a while later."""
    payload = encode_payload(network, Node.parse(network, NODE), 1, REWARD_SCRIPT)
    registrations = [node.make(("aa" * 32, number), 25, payload) for number in range(3)]
    spends = [node.make((registration["txid"], 0), 24) for registration in registrations]
    node.mine_among_others(*registrations, spends[0], others=300)
    node.mine_among_others(spends[1], node.make(("bb" * 32, 0), 3, Mark(Period("0123abcd", 0, 9), bytes(8)).encode()))
    for _ in range(MISSES_MAX):
        node.mine_among_others()
    node.mine_among_others(spends[2])
    return node


def write_ledger(node, network=NEW_FORM):
    ledger = Ledger(":memory:", network, node)
    with patch("hypernode_wallet.ledger.ledger.BLOCKS_PER_COMMIT", 4):
        while not ledger.advance():
            # As after a restart.
            ledger.sieve = replace(ledger.sieve, outpoints=set(), owners=set())
            ledger.watched_tip = None
    return list(ledger.db.iterdump())


class Sieve(unittest.TestCase):
    def assert_same_rows(self, node, network=NEW_FORM):
        """Returns in which forms the blocks were asked for."""
        rows = write_ledger(tell_story(node, network), network)
        asked = dict(node.asked)
        del node.methods["getblockheader"]
        self.assertEqual(rows, write_ledger(node, network))
        self.assertEqual(sum("'spend'" in row for row in rows), 3)
        self.assertEqual(sum('INTO "payout_marks" ' in row for row in rows), 1)
        return asked

    def test_known_forms_need_no_json(self):
        other_coinbase = RawNode()
        proof = other_coinbase.encoded[other_coinbase.make(NO_COIN, 1)["txid"]] + bytes(153)
        for form in {}, {"flags": 1}, {"flags": 8}, {"flags": 9}, {"proof": proof}:
            with self.subTest(form):
                self.assertEqual(self.assert_same_rows(RawNode(**form)), {"bytes": 8})

    def test_network_without_rules_gets_its_rows(self):
        self.assertEqual(self.assert_same_rows(RawNode(), OLD_FORM), {"bytes": 8})

    def test_unknown_form_is_read_as_json_and_its_bytes_are_given_up(self):
        self.assertEqual(self.assert_same_rows(RawNode(extra=b"\1\7")), {"bytes": MISSES_MAX, "JSON": 8})

    def test_bytes_that_do_not_give_the_merkle_root_are_not_believed(self):
        node = RawNode()
        node.methods["getblock"] = lambda name, verbosity: node.get_block(name if verbosity else "block 3", verbosity)
        self.assertEqual(self.assert_same_rows(node)["JSON"], 7)

    def test_node_that_refuses_a_transaction_or_reads_another_is_asked_for_json(self):
        for answer in refusal(-22, "TX decode failed"), transaction(1):
            node = RawNode()
            node.methods["decoderawtransaction"] = lambda _, answer=answer: answer
            self.assertEqual(self.assert_same_rows(node)["JSON"], 8)


class Idle(unittest.TestCase):
    def follow(self, network, on_pause):
        """Returns the pauses, the calls that the node has got, and the ledger's height."""
        node, pauses = FakeNode(), []
        node.mine()
        node.methods["getblockchaininfo"] = lambda: {"blocks": node.mined, "bestblockhash": node.blocks[-1]["hash"]}
        ledger = Ledger(":memory:", network, node)

        def pause(seconds):
            pauses.append(seconds)
            if len(pauses) == 1:
                calls.reset_mock()
            if len(pauses) == 5:
                raise KeyboardInterrupt
            on_pause(node)

        calls = self.enterContext(patch.object(node, "post", wraps=node.post))
        self.enterContext(patch("hypernode_wallet.ledger.follow.Ledger", return_value=ledger))
        with patch("time.sleep", pause), self.assertRaises(KeyboardInterrupt):
            follow(network, node, ":memory:", once=False)
        return pauses[-1], calls.call_count, ledger.tip()[0]

    def test_idle_follower_makes_one_call_after_each_pause_which_is_short_in_a_rehearsal(self):
        for round_seconds, seconds in (3600, 10), (86_400, 10), (10, 1), (0, 1):
            network = replace(NEW_FORM, round_seconds=round_seconds)
            self.assertEqual(self.follow(network, lambda _: None), (seconds, 4, 1))

    def test_new_block_is_read_after_one_pause(self):
        self.assertEqual(self.follow(NEW_FORM, FakeNode.mine)[2], 5)
