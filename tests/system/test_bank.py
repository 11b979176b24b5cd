"""The bank of programs/runner/examples beside four members.

The members make random transfers while banks and nodes are killed (--size transfers in all, 10000). The sum never
changes, and all end with one root.
"""

import collections
import os
import random
import threading
import time
from subprocess import PIPE

from lib.waiting import wait

NAMES = {1: "anna", 2: "ben", 3: "cleo", 4: "dora"}
MONEY = 1_000


class Bank:
    def __init__(self, node):
        self.node, self.process = node, None

    def ask(self, line):
        """The bank's answer, which is empty if the bank was killed. The next call then starts it again."""
        if not self.process or self.process.poll() is not None:
            self.process = self.node.spawn("bank", os.environ["BANK"], self.node.socket, stdin=PIPE, stdout=PIPE)
        try:
            os.write(self.process.stdin.fileno(), f"{line}\n".encode())
        except BrokenPipeError:
            pass
        answer = self.process.stdout.readline().strip()
        if not answer:
            self.process.wait()
            time.sleep(0.05)
        return answer


def pay(node, bank, count, answers):
    chance, others = random.Random(node.number), [name for it, name in NAMES.items() if it != node.number]
    for number in range(count):
        while not (answer := bank.ask(f"pay {chance.choice(others)} {chance.randrange(150)}")):
            answers.append("lost")
        answers.append(answer)
        if number % 20 == 0:
            answers.append(bank.ask("balances") or "lost")


def test_sum_stays_while_banks_and_nodes_are_killed(network, size):
    count = size or 10_000
    net, chance = network.start_cluster(4, "programs"), random.Random(1)
    banks = {it: Bank(it) for it in net}
    for node, bank in banks.items():
        # Roots are compared once in a beat.
        node.run("members", "parameter", "beat_rounds=2")
        assert bank.ask(f"open {NAMES[node.number]}") == f"{NAMES[node.number]} has 0"
    anna, ben, cleo, _ = banks.values()
    assert ben.ask("mint 5") == "refused: only the founder mints"
    assert anna.ask(f"mint {MONEY}") == f"anna has {MONEY}"
    assert anna.ask(f"pay ben {MONEY + 1}") == f"refused: you have only {MONEY}"
    assert anna.ask(f"pay {'x' * 600} 1") == "refused: there is no other account of that name"
    assert anna.ask("pay ben 400") == "anna has 600"
    assert cleo.ask("statement ben") == "+0 opened, +400 from anna"

    answers, kills = [], collections.Counter()
    threads = [threading.Thread(target=pay, args=(*it, count // 4, answers), daemon=True) for it in banks.items()]
    for thread in threads:
        thread.start()
    while any(it.is_alive() for it in threads):
        time.sleep(chance.uniform(0.5, 3))
        node, what = chance.choice(net.nodes), ["bank", "node"][kills.total() % 2]
        if what == "bank":
            banks[node].process.kill()
        else:
            node.kill()
            node.start()
        kills[what] += 1
    sums = [it.rpartition(" ")[2] for it in answers if "in all" in it]
    made, refused = (sum(word in it for it in answers if "in all" not in it) for word in (" has ", "you have only"))
    assert set(sums) == {str(MONEY)} and made > count / 4 and refused > 0, (set(sums), made, refused)

    for bank in banks.values():
        wait("each bank to run", 180, lambda bank=bank: bank.ask("balances").endswith(f"in all {MONEY}"))
    assert " has " in anna.ask("pay ben 0")
    height = net[1].status()["tip"]["height"]

    def roots():
        spaces = [it for node in net for it in node.status()["spaces"] if it["root"]]
        return [it["root"]["hash"] for it in spaces if it["root"]["height"] >= height and len(it["root"]["agree"]) == 4]

    wait("one root", 180, lambda: len(found := roots()) == 4 and len(set(found)) == 1)
    assert len({bank.ask("balances") for bank in banks.values()}) == 1
    print(f"{made} transfers and {refused} overdrafts refused; {len(sums)} sums of {MONEY}; one root; killed: "
          f"{dict(kills)}")
