"""What a maintainer means to pay, as options of the tool and as a sum. It shares no code with the tool."""

from dataclasses import dataclass
from fractions import Fraction

# A block's reward counts in the round that has the median time of the block this far above it.
REWARD_LAG = 250


@dataclass(frozen=True)
class Plan:
    first_round: int
    rounds: int
    # Coins, or a share of the block rewards such as "90%".
    value: str
    # Whether coins are for each round with blocks, and not for each period.
    is_per_round: bool = False
    # Later values, each with the round from which it holds, the earliest first.
    dates: tuple = ()

    def list_options(self):
        flag = "--block-share" if "%" in self.value else "--per-round" if self.is_per_round else "--amount"
        words = ["--first-round", self.first_round, "--rounds", self.rounds, flag, self.value.rstrip("%")]
        return words + [word for number, value in self.dates for word in ("--then", f"{number}={value}")]

    def value_in(self, number):
        return [self.value, *(value for first, value in self.dates if first <= number)][-1]

    def add_up(self, rounds, rounds_with_blocks, income_in):
        """The coins for a range of rounds. `income_in` gives the block rewards that count in one round."""
        total = Fraction(0)
        for number in rounds:
            value = self.value_in(number)
            if "%" in value:
                total += Fraction(value.rstrip("%")) / 100 * Fraction(income_in(number))
            elif self.is_per_round:
                total += Fraction(value) * rounds_with_blocks / len(rounds)
            else:
                total += Fraction(value) / self.rounds
        return total


def sum_income(coin, start, end):
    """The treasury's block rewards that count from one Unix time up to another."""
    pairs = zip(coin.chain[1:], coin.chain[1 + REWARD_LAG :], strict=False)
    coinbases = [block.transactions[0] for block, above in pairs if start <= above.median_time < end]
    return sum(coins for it in coinbases for script, coins in it.outputs if script == coin.treasury_script)
