"""What tests/package/booted-launch lets happen. Only the manual's commands set anything up, and each is counted."""

import json
import re
import shlex
import sys
import time
from decimal import Decimal
from pathlib import Path

from hypernode_wallet.base.network import Network
from lib.manual import Page
from lib.waiting import wait
from machines import Computer, Server

LAUNCH_COMMANDS_MAX, REPLACEMENT_COMMANDS_MAX = 20, 5
ROUNDS, AMOUNT = 6, 7
BLOCK_SHARE, REWARD_LAG = Decimal("0.95"), 250
PUBLIC_KEY = r"\b[0-9a-f]{64}\b"
SERVE = "sudo hypernode network serve --coin-user litecoin LINE"
PAYOUT_MARK = "484e5059"
PUBLISHERS = "source = '/stick'\nkeys = ['RWQf6LRCGA9i53mlYecO4IzT51TGPpvWucNSCh1CBM0QTaLn73Y7GFO3']\n"


def fill_in(example, *replacements):
    """An example as one line, with a reader's value for each placeholder."""
    command = re.sub(r"\s*\\\n\s*", " ", example.command).partition(" #")[0].strip()
    for placeholder, value in replacements:
        assert placeholder in command, f"`{command}` has no {placeholder}"
        command = command.replace(placeholder, value, 1)
    return command


class Story:
    def __init__(self, work):
        self.work, self.machines, self.count, self.began = work, [], 0, time.monotonic()
        self.rehearsal = Page("docs/maintainer/rehearse.md")
        self.coin_conf, options = re.findall(r"(?s)```text\n(.*?)```", self.rehearsal.text)
        # A script needs no ten minutes.
        self.regtest_options = " ".join(options.split()).replace("--start 10m", "--start 45s")

    def say(self, text):
        print(f"{time.monotonic() - self.began:4.0f} s  {text}", flush=True)

    def boot(self, **addresses):
        servers = [Server(self.work, name, ip, self.coin_conf) for name, ip in addresses.items()]
        self.machines += servers
        for server in servers:
            server.prepare()
        self.wait_for_coins_chain(servers)
        return servers

    def type(self, machine, example, *replacements, answer=None):
        """Types one of the manual's commands. With an `answer` it does so on a terminal."""
        self.count += 1
        self.say(f"{self.count:2}. {machine.name}: {fill_in(example)[:100]}")
        command = fill_in(example, *replacements)
        if answer:
            return machine.sh(f"script --quiet --return --command {shlex.quote(command)} /dev/null", f"{answer}\n")
        return machine.sh(command)

    def run(self):
        self.computer = Computer(self.work, self.coin_conf)
        self.machines.append(self.computer)
        self.computer.sh(self.rehearsal.take("createwallet").command)
        self.computer.sh(self.rehearsal.take("-generate 300").command)
        self.computer.start(self.rehearsal.take("while sleep").command)
        self.run_timer, self.books = (self.rehearsal.take(it).command for it in ("systemctl start", "books"))

        one, two, three = self.boot(one="203.0.113.1", two="203.0.113.2", three="203.0.113.3")
        self.launch(one, two, three)
        self.wait_for_payout(one, 0)
        wait("the books to show the payout", 60, lambda: "mined" in one.sh(self.books))

        new = self.replace(one)
        self.wait_for_payout(new, self.status(two)["round"])
        self.check_payouts()

        self.share_block_rewards(new)
        board, reward = self.add_holder()
        self.post_notice(two, three, board)
        self.check_shared_rewards(new, reward)
        assert not self.rehearsal.remaining
        board.switch_off()
        self.check_slips_and_own_ledger(new)

    def launch(self, *servers):
        page, computer = Page("docs/maintainer/launch.md"), self.computer
        one, *others = servers
        server_key, restart_key = page.take("key new"), page.take("restart.pem")
        printed = [self.type(server, server_key) for server in others]
        printed += [self.type(computer, restart_key, ("restart.pem", f"{keeper}.pem")) for keeper in "abc"]
        keys = [("KEY", re.search(PUBLIC_KEY, it)[0]) for it in printed]

        regtest = ("--name coin --coin litecoin", self.regtest_options)
        new = page.take("network new")
        # With the coin's name alone, the node is found in its user's home. Here it runs regtest, which is no Litecoin.
        said = one.sh(fill_in(new, *keys), exit_code=69)
        assert "runs another chain" in said and not self.has_node(one), said

        made = self.type(one, new, *keys, regtest, ("--as one", f"--as one --contact {computer.contact}"))
        assert "Four founders are recommended" in made, made
        [self.serve] = re.findall(r"sudo hypernode network serve .*", made)
        self.line = self.serve.split()[-1]
        assert re.sub(r" --(rpc|cookie) \S+", "", self.serve) == SERVE.replace("LINE", self.line)

        said = others[0].sh(self.serve, exit_code=1)
        assert "is not registered" in said and not self.has_node(others[0]), said
        # The counted command shall find a blank server.
        others[0].sh("systemctl disable --now hypernode-follow@litecoin")
        others[0].sh("rm -r /etc/hypernode-follow.env /var/lib/hypernode-follow /etc/hypernode/network.toml")
        self.say("OK  no node starts before the founders are registered")

        register = page.take("hypernode-wallet register")
        for options in re.findall(r"hypernode-wallet register (.*)", made):
            options = options.replace("RPC-PORT", "19443").replace("COOKIE-FILE", "~/.litecoin/litecoin.conf")
            self.type(computer, register, ("--network LINE NODE", options), answer="y")
        wait("the registrations to be mined", 60, lambda: not json.loads(computer.sh("litecoin-cli getrawmempool")))
        self.wait_for_coins_chain(servers)

        serve = page.take("network serve")
        for server in servers:
            said = self.type(server, serve, (SERVE, self.serve), answer=None if server is one else computer.contact)
            assert "a founder and a reader" in said and "Nobody will tell you when it fails" not in said, said

        self.type(one, page.take("createwallet"))
        self.type(one, page.take("save-wallet"))
        for _ in servers:
            self.type(computer, page.take("scp"))
        address = self.type(one, page.take("getnewaddress")).split()[-1]
        self.type(computer, page.take("sendtoaddress"), ("ADDRESS", address))

        wait("the founders to earn", 240, lambda: self.count_earners(one) == len(servers), pause=2)
        plan = ("--amount 700", f"--rounds {ROUNDS} --amount {AMOUNT}")
        self.type(one, page.take("timer"), plan, answer="y")
        one.sh("systemctl is-active hypernode-pay@litecoin.timer")
        assert not page.remaining and self.count <= LAUNCH_COMMANDS_MAX, (page.remaining, self.count)
        assert f"takes {self.count} commands" in page.text
        self.say(f"OK  the timer runs after {self.count} commands")

        process = "systemctl show --value --property MainPID hypernode"
        before, again = one.sh(process), one.sh(f"{self.serve} --json 2>/dev/null")
        assert json.loads(again)["server"]["founder"] and one.sh(process) == before
        self.say("OK  the command can be repeated, and the node runs on")

    def replace(self, old):
        """The server dies just after a payout, which the new one must not pay again."""
        page, computer = Page("docs/maintainer/servers.md"), self.computer
        self.wait_for_payout(old, self.list_payouts()[-1][1] + 1)
        old.switch_off()
        [new] = self.boot(new=old.ip)
        self.count = 0

        said = self.type(computer, page.take("network serve"), (SERVE, self.serve))
        assert "must never run again" in said and not self.status(new)["sign_state"]["proven"], said

        self.type(new, page.take("--contact -"), (f"ssh -t root@{new.ip} ", ""), answer=computer.contact)
        self.type(computer, page.take("restore-wallet"))
        wait("the node to know the plan", 120, lambda: new.sh("hypernode-wallet timer --wallet treasury --dry-run"))
        self.type(new, page.take("timer"), answer="y")
        new.sh("systemctl is-active hypernode-pay@litecoin.timer")
        assert not page.remaining and self.count <= REPLACEMENT_COMMANDS_MAX, (page.remaining, self.count)
        self.say(f"OK  the new server's timer runs after {self.count} commands")
        return new

    def share_block_rewards(self, payer):
        page, computer = self.rehearsal, self.computer
        self.type(payer, page.take("--block-share"), answer="y\ny")
        treasury = ("TREASURY", self.type(payer, page.take("getnewaddress")).split()[-1])

        computer.stop_last()
        self.type(computer, page.take("fee_rate"), treasury)
        computer.start(fill_in(page.take("generatetoaddress"), treasury))

    def add_holder(self):
        page, computer, line = self.rehearsal, self.computer, ("LINE", self.line)
        [board] = self.boot(board="203.0.113.5")
        board.sh("systemctl stop coin")
        reward = ("REWARD", self.type(computer, page.take("getnewaddress")).split()[-1])
        self.type(board, page.take("hypernode join"), line)
        node = wait("the board's node", 60, lambda: re.search(r"\bt\w{33}\b", board.sh("hypernode key show")))[0]
        assert node in self.type(board, page.take("registry register"), reward)

        # The join line may contain any letters, so it goes in last.
        said = self.type(computer, page.take("hypernode-wallet register"), reward, ("NODE", node), line, answer="y")
        assert not re.search(r"0\.0\.0\.0|\b[0-9a-f]{56}\b", said), said
        wait("the board to be active", 300, lambda: "Active" in board.attempt("hypernode status").stdout, pause=5)
        self.say("OK  the holder's board is active")
        return board, reward

    def post_notice(self, writer, seconder, board):
        page = self.rehearsal
        notice = re.search(r"notice confirm (\w+)", self.type(writer, page.take("notice post")))[1]
        wait("the other reader to have the notice", 120, lambda: notice in seconder.sh("hypernode notice"), pause=3)
        self.type(seconder, page.take("notice confirm"), ("ID", notice))

        show = fill_in(page.take("hypernode notice"))
        wait("the board to show the notice", 120, lambda: "This is a rehearsal." in board.sh(show), pause=3)
        self.say("OK  the board shows the notice")

    def check_shared_rewards(self, payer, reward):
        screen = fill_in(self.rehearsal.take("maintainer"))

        def find_owed():
            payer.sh(self.run_timer)
            text = " ".join(payer.sh(screen).split())
            found = re.search(r"owed ([\d.]+) \w+\. By the plan and the block rewards, for rounds (\d+) to (\d+)", text)
            return found if found and Decimal(found[1]) else None

        owed, first, last = wait("the server to know what is owed", 600, find_owed, pause=20).groups()
        due = BLOCK_SHARE * self.count_rewards(payer, int(first), int(last))
        assert abs(Decimal(owed) - due) < Decimal("1e-6"), f"the screen has {owed}, and the chain {due}"
        self.say(f"OK  {owed} are owed for rounds {first} to {last}, as the coin's chain says")

        received = fill_in(self.rehearsal.take("getreceivedbyaddress"), reward)

        def is_holder_paid():
            payer.sh(self.run_timer)
            return Decimal(self.computer.sh(received)) > 0

        wait("the holder's pay", 300, is_holder_paid, pause=20)
        self.say("OK  the holder has got her part of the block rewards")

    def count_rewards(self, payer, first_round, last_round):
        """What the treasury has mined that counts in these rounds."""
        network = Network.read(self.line)
        start, end = network.start_of(first_round), network.start_of(last_round + 1)
        listed = payer.sh("sudo -u litecoin litecoin-cli -rpcwallet=treasury listtransactions '*' 9999")

        total = Decimal(0)
        for entry in json.loads(listed, parse_float=Decimal):
            if entry["category"] == "generate" and entry["confirmations"] > REWARD_LAG:
                later = f"$(litecoin-cli getblockhash {entry['blockheight'] + REWARD_LAG})"
                if start <= json.loads(self.computer.sh(f"litecoin-cli getblockheader {later}"))["mediantime"] < end:
                    total += entry["amount"]
        return total

    def check_slips_and_own_ledger(self, founder):
        [spare] = self.boot(spare="203.0.113.4")
        assert "has no key" in spare.sh(self.serve, exit_code=66)
        with_key = f"ssh root@{spare.ip} {self.serve} --key - <"
        assert "restart key" in self.computer.sh(f"{with_key} a.pem", exit_code=2)
        assert "203.0.113.2:6969 runs with this key" in self.computer.sh(f"{with_key} two.pem", exit_code=76)
        assert "another key" in self.computer.sh(f"ssh root@{founder.ip} {self.serve} --key - < two.pem", exit_code=1)
        assert not self.has_node(spare) and spare.attempt("test -e /etc/hypernode/key.pem").returncode
        self.say("OK  no key is made or replaced, and none starts in a second place")

        spare.sh("sed 's/^name = \"rehearsal/&2/' /etc/hypernode/network.toml >other.toml")
        spare.sh("sudo -u hypernode hypernode key new")
        assert "earlier line" in spare.sh(self.serve.replace(self.line, "other.toml"), exit_code=69)
        self.say("OK  the ledger of another line is not used")

        # As on Bismuth, another program has written the ledger into a home directory.
        spare.sh("systemctl disable --now hypernode-follow@litecoin")
        spare.sh("cp -r /var/lib/hypernode-follow /home/litecoin/static; chmod 700 /home/litecoin")
        spare.sh("install -D -m 644 /dev/stdin /usr/share/hypernode/publishers.toml", PUBLISHERS)
        said = spare.sh(f"hypernode network serve --ledger /home/litecoin/static/ledger.db {self.line}")
        assert "neither a founder nor a reader" in said and "/stick" in spare.sh("cat /etc/hypernode-update.toml"), said
        wait("the node to read the ledger", 60, lambda: self.status(spare)["ledger"]["height"])
        self.say("OK  a further server reads a ledger in a home directory, and trusts its package's publishers")

    def has_node(self, server):
        return server.attempt("test -e /etc/hypernode/hypernode.toml").returncode == 0

    def status(self, server):
        return json.loads(server.attempt("hypernode status --json").stdout)

    def count_earners(self, server):
        rewards = json.loads(server.sh("hypernode rewards --json"))["rewards"]
        return sum(1 for it in rewards if it["reward_address"] and it["rounds"])

    def wait_for_coins_chain(self, servers):
        height, ask = int(self.computer.sh("litecoin-cli getblockcount")), "sudo -u litecoin litecoin-cli getblockcount"
        wait("the coin's chain", 120, lambda: all(int(it.sh(ask)) >= height for it in servers))

    def wait_for_payout(self, server, round_number):
        def is_paid():
            if any(last >= round_number for _, last, _ in self.list_payouts()):
                return True
            server.sh(self.run_timer)

        wait(f"the timer to pay round {round_number}", 300, is_paid, pause=5)
        self.say(f"OK  the timer on {server.name} has paid round {round_number}")

    def list_payouts(self):
        """The first and last round of each mined payout, and what the founders' wallet has got from it."""
        received = json.loads(self.computer.sh("litecoin-cli listtransactions 'rehearsal rewards' 999"))
        payouts = []
        for txid in {it["txid"] for it in received if it["confirmations"] > 0}:
            found = json.loads(self.computer.sh(f"litecoin-cli gettransaction {txid}"), parse_float=Decimal)
            first, last = re.search(PAYOUT_MARK + r"\w{8}(\w{16})(\w{16})", found["hex"]).groups()
            payouts.append((int(first, 16), int(last, 16), found["amount"]))
        return sorted(payouts)

    def check_payouts(self):
        next_round = 0
        for first, last, amount in self.list_payouts():
            self.say(f"    rounds {first} to {last}: {amount}")
            due = Decimal(AMOUNT) * (last - first + 1) / ROUNDS
            assert first == next_round and abs(amount - due) < Decimal("1e-6"), f"expected round {next_round} and {due}"
            next_round = last + 1
        self.say("OK  each round is paid once, by the coin's chain")

    def show_logs(self):
        for server in self.machines[1:]:
            if server.cgroup.exists():
                print(f"-- {server.name}\n{server.attempt('journalctl -q -o cat -n 25; hypernode status').stdout}")


story = Story(Path(sys.argv[1]))
try:
    story.run()
except Exception:
    story.show_logs()
    raise
finally:
    for machine in story.machines:
        machine.switch_off()
print("passed")
