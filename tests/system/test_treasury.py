"""A treasury that shares its block rewards pays each week across a halving, and needs no person.

The coin's node and the tool are real. The rounds, the weeks and the 4,032 coins of a week have their real sizes. These
things are scaled down:

- A block comes each hour and pays 24 coins to the treasury, in place of 24 blocks that pay one each.
- The timer runs once before the first payout, and then only while a payout is due.
- --size is the number of weeks, from 3 on, and 52 makes a year. The halving comes within the middle one.
- `lib/payouts/stand_in.py` answers for the network.

The test also runs on the coins whose folders DOGECOIN_PROGRAMS and BITCOIN_PROGRAMS name.
"""

import hashlib
import json
import re
import time
from collections import Counter
from decimal import Decimal
from fractions import Fraction

import pytest
from lib.commands import REPOSITORY, attempt
from lib.litecoin import COLLATERAL
from lib.payouts import stand_in
from lib.payouts.blocks import build_passing_on, subsidy_at
from lib.payouts.families import list_coins_to_try
from lib.payouts.marks import find_marked_rounds
from lib.payouts.plan import REWARD_LAG, Plan, sum_income

HOUR, WEEK_ROUNDS, COINS_IN_A_BLOCK, WEEKS = 3600, 168, 24, 3
FIRST_REWARD, WEIGHTS = Decimal("0.01"), [1, 2, 3]
# The miner's coins are mature before this block, which is the first that pays the treasury.
FIRST_HEIGHT = 160
# The median time is that of the fifth block back.
MEDIAN_LAG = 5
# The sum of a week is read when its next block has this many above it.
FINALITY_LAG = 5
# A payout takes those two lags, a block for the merges, and six for itself.
HOURS_TO_PAY_MAX = 24


class HourlyBlocks:
    """Regtest's own reward is gone after some hundred blocks. So each block has a transaction whose fee replaces it."""

    def __init__(self, network, weeks):
        self.origin = int(time.time()) - (weeks + 1) * WEEK_ROUNDS * HOUR
        self.wallet_birth = self.origin - (FIRST_HEIGHT + REWARD_LAG) * HOUR
        super().__init__(network)
        self.halving_height = FIRST_HEIGHT + weeks // 2 * WEEK_ROUNDS + WEEK_ROUNDS // 3
        # The output that pays those fees, and its coins.
        self.fund = None

    def share_reward(self, height):
        if height < FIRST_HEIGHT:
            return [(self.miner_script, self.scaled(subsidy_at(height)))]
        reward = self.scaled(FIRST_REWARD)
        if height >= self.halving_height:
            reward /= 2
        return [(self.treasury_script, reward)] * COINS_IN_A_BLOCK

    def pass_hours(self, hours):
        """Each block is dated at the start of a round."""
        for _ in range(hours):
            transactions = self.list_waiting()
            if self.fund:
                fee = COINS_IN_A_BLOCK * self.scaled(FIRST_REWARD)
                transactions.append(build_passing_on(self.fund[0], self.fund[1] - fee))
                self.fund = (transactions[-1].txid, 0), transactions[-1].outputs[0][1]
            self.mine(transactions=transactions, at=self.origin + (self.present_round + 1) * HOUR)

    @property
    def present_round(self):
        """The reward of the block at FIRST_HEIGHT is the first that counts in round 0."""
        return self.height - (FIRST_HEIGHT + REWARD_LAG - MEDIAN_LAG)

    def open_fund(self):
        """It takes all that the miner has, and needs no signature."""
        sweep = self.sign_sweep("miner", self.list_coins("miner"), self.call("decodescript", "51")["p2sh"])
        self.mine(transactions=[*self.list_waiting(), sweep], at=self.origin + (self.present_round + 1) * HOUR)
        self.fund = (sweep.txid, 0), sweep.outputs[0][1]


def launch(coin):
    """Writes the network file and registers the holders. Returns the weight of each reward script."""
    text = (REPOSITORY / "config/coin.toml").read_text().replace("collateral = 10000", f"collateral = {COLLATERAL}")
    coin.file = coin.network.directory / "coin.toml"
    coin.file.write_text(re.sub(r"(?m)^origin = \S+", f"origin = {coin.origin}", text))

    coin.pass_hours(FIRST_HEIGHT - 2)
    wallet, weights = coin.wallet("holders"), {}
    coin.pay("miner", {coin.call("getnewaddress", wallet=wallet): sum(WEIGHTS) * COLLATERAL + 1}, coin.mining_address)
    coin.open_fund()
    for number, weight in enumerate(WEIGHTS, 1):
        sent = coin.ask("register", coin.make_node(number), "--weight", weight, *coin.lock_options, wallet=wallet)
        weights[coin.script_of(sent["rewards_to"])] = weight
    return weights


def run_timer(coin, plan, weights):
    """Returns its result. Whatever would make the node alert its owner fails the test."""
    folder = coin.directory
    rewards = {hashlib.sha224(bytes.fromhex(script)).hexdigest(): weight for script, weight in weights.items()}
    (folder / "node.json").write_text(json.dumps({"sealed": coin.present_round - 1, "weights": rewards}))
    coin.ask("follow", "--ledger", folder / "ledger.db", "--once")

    words = ["--ledger", folder / "ledger.db", "--payouts", folder / "payouts", "--store", folder / "signed.db"]
    words += ["--hypernode", stand_in.__file__, "--config", folder / "node.json", *plan.list_options()]
    done = attempt(*coin.command("autopay", *words, wallet="treasury"))
    coin.network.log(f"round {coin.present_round}: {' '.join(done.stderr.split())[-200:]}")
    assert done.returncode == 0, done.stderr
    result = json.loads(done.stdout)
    assert "warning" not in result, result
    return result


def live_through_week(coin, plan, weights, week):
    end = (week + 1) * WEEK_ROUNDS
    coin.pass_hours(end + MEDIAN_LAG + FINALITY_LAG - coin.present_round)
    while (result := run_timer(coin, plan, weights)) != {"next_round": end}:
        assert coin.present_round < end + HOURS_TO_PAY_MAX, f"week {week} is not paid in time"
        coin.pass_hours(6 if result.get("state") == "sent" else 1)


def check_payouts(coin, plan, weights, weeks):
    """Returns the amount of each week."""
    paid = {}
    for _, it in coin.list_mined():
        if rounds := find_marked_rounds(it, stand_in.NETWORK_ID):
            assert rounds not in paid, f"{rounds} is paid twice"
            paid[rounds] = Counter({script: coins for script, coins in it.outputs if script in weights})
    assert list(paid) == [range(it * WEEK_ROUNDS, (it + 1) * WEEK_ROUNDS) for it in range(weeks)]

    for rounds, parts in paid.items():
        income = sum_income(coin, coin.origin + rounds.start * HOUR, coin.origin + rounds.stop * HOUR)
        assert parts.total() == income * Decimal(plan.value.rstrip("%")) / 100
        for script, weight in weights.items():
            assert abs(Fraction(parts[script]) - Fraction(parts.total()) * weight / sum(WEIGHTS)) < Fraction(3, 10**8)
    return [it.total() for it in paid.values()]


@pytest.mark.parametrize("family", list_coins_to_try())
def test_weekly_share_of_block_rewards_needs_no_person_across_a_halving(network, family, size):
    weeks, plan = size or WEEKS, Plan(first_round=0, rounds=WEEK_ROUNDS, value="90%")
    weights = launch(coin := type("Coin", (HourlyBlocks, list_coins_to_try()[family]), {})(network, weeks))
    coin.pass_hours(1 - coin.present_round)
    assert run_timer(coin, plan, weights) == {"next_round": 0}
    for week in range(weeks):
        live_through_week(coin, plan, weights, week)

    amounts = check_payouts(coin, plan, weights, weeks)
    assert amounts[0] == Decimal("0.9") * 4032 * coin.scaled(FIRST_REWARD) == 2 * amounts[-1]
    assert (coin.directory / "node.told").read_text().count("--announce") == weeks
    assert coin.list_coins(coin.restore_backup()) == coin.list_coins("treasury")
    # Only the mature rewards of the next week are left to merge, so later weeks cost no more than these.
    assert len(coin.list_coins("treasury")) < 4032
