"""The command `timer`, which sets the timer up while a person is there.

The first payout may be a week away. So everything that it will need is tried now, as the user whom the timer runs as.
"""

import os
import re
import sys
from contextlib import ExitStack
from dataclasses import dataclass, replace
from pathlib import Path

from .announced import NO_PLAN, list_price_words
from .autopay import read_status
from .bismuth_node import BismuthNode
from .coins import connect
from .common import Failure, Json, ask, log, write_text
from .fees import SATOSHI_PER_BYTE
from .network import Network
from .notes import Notes
from .own_node import OwnNode
from .payout_options import PayerOptions, TimerOptions, open_payer
from .payout_store import TIMER_DIRECTORY, PayoutStore, open_store, timer_store_path
from .timer_files import STATUS_FILE, TimerFiles
from .timer_service import User, allow_host, find_user, give_to, require_package, run_systemctl, running_as, stop_timers
from .timer_trial import Trial

OPTIONS_FILE = Path("/etc/hypernode-pay.env")
PAYOUTS_DIRECTORY = TIMER_DIRECTORY / "payouts"
WEEK_SECONDS = 7 * 86_400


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


def timer(set_up: SetUp, *, as_json: bool) -> Json:
    """Set up the timer that pays the rewards, or change it. This tries all that a payout needs. Run it with sudo."""
    require_package()
    options = adapt_to_service(set_up.timer)
    words = join_words(list_autopay_words(options))
    user = find_user(set_up.user_name, options.payer.ledger)

    with running_as(user), open_payer(options.payer, may_write=False) as payer:
        trial = Trial(options, payer, read_first_round(), set_up.paid)
        host = find_coins_host(options.payer)
        proposed = trial.propose_first_round()
        first_round = proposed if set_up.first_round is None else set_up.first_round
        trial.try_payout(first_round, is_not_paid_before=set_up.is_not_paid_before)
    if set_up.needs_alert:
        try_alert(options.node)

    # People have read all that in the lines above.
    result = {"user": user.name, "first_round": first_round, "rounds": trial.plan.rounds} if as_json else {}
    if set_up.is_dry_run:
        log("All is ready, and nothing is changed.")
        return result
    if set_up.first_round is None or (trial.is_unusually_large and sys.stdin.isatty()):
        confirm(first_round)

    # No run may find the new options beside the old notes.
    stop_timers()
    write_text(OPTIONS_FILE, f"OPTIONS={words} --first-round {first_round}\n")
    hand_over_store(options, user, trial, is_not_paid_before=set_up.is_not_paid_before)
    allow_host(host)
    start_timer(user)
    log(f"The timer runs as the user {user.name}.")
    log(f"Keep a copy of this command, with --first-round {first_round}, and a backup of the wallet.")
    return result


def timer_off() -> Json:
    """Turn the timer off. If the plan is this server's, tell the holders that it has ended. Run it with sudo."""
    require_package()
    stop_timers()
    OPTIONS_FILE.unlink(missing_ok=True)
    (PAYOUTS_DIRECTORY / STATUS_FILE).unlink(missing_ok=True)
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


def count_rounds_in_week(network: Network) -> int:
    if not network.round_seconds:
        raise Failure("the length of a round is not known; say with --rounds how many make a period")
    return max(1, WEEK_SECONDS // network.round_seconds)


def adapt_to_service(options: TimerOptions) -> TimerOptions:
    """The service has another working directory, and cannot read /etc/hypernode."""
    payer, node = options.payer, options.node
    if payer.store:
        raise Failure(f"the timer's store is always {timer_store_path()}; leave out --store")
    if os.sep in node.program or node.config or node.api:
        raise Failure("the timer asks the installed node; leave out --hypernode, --config and --api, or run `autopay`")

    cookie = payer.access.cookie and make_absolute(payer.access.cookie)
    key = payer.key and make_absolute(payer.key)
    payer = replace(payer, access=replace(payer.access, cookie=cookie), ledger=make_absolute(payer.ledger), key=key)
    return replace(options, payer=payer, node=replace(node, network=node.join_line()))


def make_absolute(path: Path) -> Path:
    return path.expanduser().absolute()


def list_autopay_words(options: TimerOptions) -> list[str]:
    """The command line that gives `autopay` these options, except for its directory and the first round.

    The ticker goes into the notes. Release 0.7.0 stops at an option that it lacks, which is right only for an amount.
    """
    payer, plan = options.payer, options.plan
    values = {
        "--network": options.node.network,
        "--rpc": payer.access.url,
        "--cookie": payer.access.cookie,
        "--wallet": payer.access.wallet,
        "--ledger": payer.ledger,
        "--key": payer.key,
        "--rounds": plan.rounds,
        "--at-least": payer.at_least or None,
        "--max-fee": payer.fees.limit,
        "--fee-rate": payer.fees.rate and payer.fees.rate / SATOSHI_PER_BYTE,
    }
    words = [word for flag, value in values.items() if value is not None for word in (flag, show_value(value))]
    return words + list_price_words(plan)


def show_value(value: object) -> str:
    return str(value) if isinstance(value, str | int | Path) else f"{value:f}"


def join_words(words: list[str]) -> str:
    """As systemd splits them again."""
    if bad := next((it for it in words if re.search(r"""["'\\]""", it) or not it.isprintable()), None):
        raise Failure(f"the timer cannot take {bad!r}; choose a name without quotes and backslashes")
    return " ".join(f'"{it}"' if " " in it or not it else it for it in words)


def read_first_round() -> int | None:
    """That of the timer that is set up here already."""
    try:
        found = re.findall(r"--first-round[ =]+(\d{1,9})\b", OPTIONS_FILE.read_text(), re.ASCII)
    except (OSError, ValueError):
        return None
    return int(found[-1]) if found else None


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


def confirm(first_round: int) -> None:
    if not sys.stdin.isatty():
        raise Failure(
            f"nothing is changed yet; to confirm this plan, run the command again with --first-round {first_round}"
        )
    if not ask(f"Pay from round {first_round} on?"):
        raise Failure("nothing is changed; name the first round that is not paid with --first-round")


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
