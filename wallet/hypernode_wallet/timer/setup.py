"""The command `timer`, which sets the timer up while a person is there.

The first payout may be a week away. So everything that it will need is tried now, as the user whom the timer runs as.
"""

import os
from contextlib import ExitStack
from dataclasses import dataclass, replace
from pathlib import Path

from ..base.common import Failure, Json, log
from ..base.timer_service import (
    User,
    allow_host,
    find_user,
    give_to,
    require_package,
    run_systemctl,
    running_as,
    stop_timers,
)
from ..coin.coins import connect
from ..payers.bismuth_node import BismuthNode
from ..payouts.announced import NO_PLAN
from ..payouts.notes import Notes
from ..payouts.own_node import OwnNode
from ..payouts.store import TIMER_DIRECTORY, PayoutStore, open_store, timer_store_path
from ..payouts.timer_files import TimerFiles
from ..payouts.timer_status import read_status, remove_status
from ..treasury.payout_options import PayerOptions, TimerOptions, open_payer
from .consent import Precedent, get_consent, list_differences, show_differences
from .options_file import join_words, list_autopay_words, read_first_round, remove_options, write_options
from .trial import Trial

PAYOUTS_DIRECTORY = TIMER_DIRECTORY / "payouts"


@dataclass(frozen=True)
class SetUp:
    """What a person has told `timer`."""

    # Its plan has no first round yet.
    timer: TimerOptions
    first_round: int | None
    user_name: str | None
    # The first and the last of rounds that are to be closed without a payout.
    paid: tuple[int, int] | None
    is_not_paid_before: bool
    needs_alert: bool
    is_dry_run: bool
    precedent: Precedent


def timer(set_up: SetUp, *, as_json: bool) -> Json:
    """Set up the timer that pays the rewards, or change it. This tries all that a payout needs. Run it with sudo.

    Without a price it keeps all that you do not type, and on a new server it proposes the announced plan.
    """
    options = adapt_to_service(set_up.timer)
    words = join_words(list_autopay_words(options))
    user = find_user(set_up.user_name, options.payer.ledger)

    with running_as(user), open_payer(options.payer, may_write=False) as payer:
        trial = Trial(options, payer, read_first_round(), set_up.paid)
        host = find_coins_host(options.payer)
        proposed = trial.propose_first_round()
        first_round = proposed if set_up.first_round is None else set_up.first_round
        trial.try_payout(first_round, is_not_paid_before=set_up.is_not_paid_before)
    differences = list_differences(set_up.precedent, trial)
    show_differences(differences)
    if set_up.needs_alert:
        try_alert(options.node)

    # People have read all that in the lines above.
    result = {"user": user.name, "first_round": first_round, "rounds": trial.plan.rounds} if as_json else {}
    if set_up.is_dry_run:
        needs_yes = differences and not options.accepts_changes
        log("All is ready, and nothing is changed." + (" What differs will need your yes." if needs_yes else ""))
        return result
    get_consent(set_up.precedent, trial, differences, has_first_round=set_up.first_round is not None)

    # No run may find the new options beside the old notes.
    stop_timers()
    write_options(words, first_round)
    hand_over_store(options, user, trial, is_not_paid_before=set_up.is_not_paid_before)
    allow_host(host)
    start_timer(user)
    log(f"The timer runs as the user {user.name}.")
    log("Keep a backup of the wallet. A new server finds the plan, but not --at-least or your options for fees.")
    return result


def timer_off() -> Json:
    """Turn the timer off. If the plan is this server's, tell the holders that it has ended. Run it with sudo."""
    require_package()
    stop_timers()
    remove_options()
    remove_status(PAYOUTS_DIRECTORY)
    allow_host(None)

    all_notes = []
    if timer_store_path().exists():
        with open_store(timer_store_path(), create=True) as store:
            all_notes = store.read_all_notes()
            for notes in all_notes:
                store.write_notes(replace(notes, announced_plan=[], first_round=None))
                warn_of_open_payouts(store, notes, TimerFiles(PAYOUTS_DIRECTORY, notes.network_id))
    try:
        end_own_plan(OwnNode("hypernode", network=""), all_notes)
    except Failure as failure:
        raise Failure(f"the timer is off, but the holders may still expect its payouts: {failure}") from None
    return {"timer": "off"}


def warn_of_open_payouts(store: PayoutStore, notes: Notes, files: TimerFiles) -> None:
    """The timer has signed them, and will neither finish nor report them now."""
    unreported = [it.period for it in notes.unannounced]
    last_signed = {mark.period: txid for txid, mark in store.each_mark()}
    for period in files.list_unannounced():
        if period in last_signed and (period in unreported or period.without_all(notes.settled)):
            published = files.path_of(period, ".json")
            report = f"hypernode rewards --announce {published} --transaction {last_signed[period]}"
            log(f"warning: the payout for {period} is not reported. Once `books` shows it as mined, run: {report}")


def end_own_plan(node: OwnNode, all_notes: list[Notes]) -> None:
    announced = node.read_announced()
    # Our own record may still wait for its seal.
    has_taken_over = any(it.announced_plan and it.replaced_plan == announced.record for it in all_notes)
    if announced.is_foreign and not has_taken_over:
        log(f"The plan of the reader {announced.reader} goes on.")
    else:
        node.announce_plan(NO_PLAN)


def adapt_to_service(options: TimerOptions) -> TimerOptions:
    """The service has another working directory, and cannot read /etc/hypernode."""
    payer, node = options.payer, options.node
    if payer.store:
        raise Failure(f"the timer's store is always {timer_store_path()}; leave out --store")
    if node.program != "hypernode" or node.config or node.api:
        raise Failure("the timer asks the installed node; leave out --hypernode, --config and --api, or run `autopay`")

    cookie = payer.access.cookie and make_absolute(payer.access.cookie)
    key = payer.key and make_absolute(payer.key)
    payer = replace(payer, access=replace(payer.access, cookie=cookie), ledger=make_absolute(payer.ledger), key=key)
    return replace(options, payer=payer, node=replace(node, network=node.join_line()))


def make_absolute(path: Path) -> Path:
    return path.expanduser().absolute()


def find_coins_host(options: PayerOptions) -> str:
    if options.key:
        return BismuthNode(options.access.url).address[0]
    return connect(options.access, options.network).url.hostname or ""


def try_alert(node: OwnNode) -> None:
    log("Asking for a test message to your phone.")
    try:
        node.ask_node("watch", "--test")
    except Failure as failure:
        raise Failure(f"nobody would tell you if the payouts stop: {failure}. To do without, add --no-alert") from None
    log("alert        a test message is sent; see that it has arrived")


def hand_over_store(options: TimerOptions, user: User, trial: Trial, *, is_not_paid_before: bool) -> None:
    """Makes the timer's store, with what was signed by hand so far, and what the person has answered."""
    give_to(user, TIMER_DIRECTORY)

    with ExitStack() as opened:
        earlier_stores = [opened.enter_context(open_store(it, create=False)) for it in list_stores_in_homes()]
        opened.enter_context(running_as(user))
        payer = opened.enter_context(open_payer(replace(options.payer, store=timer_store_path()), may_write=True))

        for earlier in earlier_stores:
            payer.store.take_in(earlier, trial.network_id)
        if is_not_paid_before:
            payer.trust_new_store()

        notes = payer.store.read_notes(trial.network_id)
        notes.answers += trial.answers
        notes.paid_by_hand += trial.paid
        notes.ticker = options.ticker or notes.ticker
        notes.first_round = trial.plan.first_round
        # The first run tells every node when to expect a payout.
        notes.announced_plan, notes.replaced_plan = [], trial.announced.record
        payer.store.write_notes(notes)


def list_stores_in_homes() -> list[Path]:
    """The stores that `pay` has used for root, and for whoever has run sudo."""
    homes = {os.path.expanduser(f"~{name}") for name in ("root", os.environ.get("SUDO_USER") or "root")}
    return [path for home in homes for path in Path(home, ".local/state/hypernode").glob("payouts-*.db")]


def start_timer(user: User) -> None:
    """Its first run is in the service's sandbox, which the trial was not."""
    run_systemctl("enable", "--now", f"hypernode-pay@{user.name}.timer")
    log("The timer takes its first step.")
    try:
        run_systemctl("start", f"hypernode-pay@{user.name}.service")
    except Failure:
        cause = read_status(PAYOUTS_DIRECTORY).get("stopped") or "see `journalctl -t hypernode-pay`"
        raise Failure(f"the timer is on, but its first run has failed: {cause}") from None
    if warning := read_status(PAYOUTS_DIRECTORY).get("warning"):
        log(f"warning: {warning}")
