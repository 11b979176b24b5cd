"""Names the block rewards that have gone to an earlier wallet of the timer. The present one cannot share them.

A reward counts some hours after its block, so a change of wallets always leaves some behind. The chain does not say
whose they are. So the notes keep the scripts by which blocks have paid to each wallet that the timer has used.
"""

from ..payouts.notes import Notes
from ..payouts.payer import Payer
from ..payouts.plan import Plan

# Some miners take a new address for each block.
SCRIPTS_MAX = 10_000


def note_reward_scripts(plan: Plan, payer: Payer, notes: Notes) -> None:
    if not plan.has_block_share:
        return
    known = set(notes.reward_scripts)
    new = [script for script in payer.list_income_scripts() if script not in known]
    notes.reward_scripts = (notes.reward_scripts + new)[-SCRIPTS_MAX:]


def check_unshared_rewards(plan: Plan, payer: Payer, notes: Notes, first_open_round: int) -> list[str]:
    if not plan.as_from(first_open_round).has_block_share or not notes.reward_scripts:
        return []
    coins = payer.count_unshared_income(first_open_round, notes.reward_scripts)
    if not coins:
        return []
    warning = (
        f"{coins.normalize():f} coins of block rewards from round {first_open_round} on have gone to an earlier "
        "wallet, and are not shared; let the blocks pay to this one, and make up for the rest with --then"
    )
    return [warning]
