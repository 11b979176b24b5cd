"""A plan in words, and where it differs from the one that the holders were told. There is no IO."""

from ..base.network import Network
from .plan import Basis, Plan, Price


def describe_price(price: Price, rounds: int, network: Network) -> str:
    what = {
        Basis.PERIOD: network.show(price.number),
        Basis.ROUND: f"{network.show(price.number)} for each round with blocks,",
        Basis.BLOCK_SHARE: f"{price.number.normalize():f} % of the wallet's block rewards,",
    }
    return f"{what[price.basis]} every {rounds} rounds"


def describe_prices(plan: Plan, network: Network) -> list[str]:
    dates = [plan.first_round, *(it.first_round for it in plan.changes if it.first_round > plan.first_round)]
    return [
        f"{describe_price(plan.price_at(it), plan.rounds, network)}, from {network.show_round(it)} on" for it in dates
    ]


def describe_differences(old: Plan | None, new: Plan, first_open_round: int, network: Network) -> list[str]:
    """What the new plan reprices, from the first round that is not paid."""
    if not old:
        return []
    changes = {change.first_round for change in old.changes + new.changes if change.first_round > first_open_round}

    lines = []
    for date in [first_open_round, *sorted(changes)]:
        was = describe_price(old.price_at(date), old.rounds, network)
        will_be = describe_price(new.price_at(date), new.rounds, network)
        if was != will_be:
            lines.append(f"from {network.show_round(date)} on, the holders expect {was}, and get {will_be}")
    return lines
