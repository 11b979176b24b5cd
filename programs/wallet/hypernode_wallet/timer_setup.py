"""The command `timer`, which sets the timer up while a person is there.

The first payout may be a week away. So everything that it will need is tried now, as the user whom the timer runs as.
"""

import os
import re
import subprocess
import sys
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, replace
from importlib import import_module
from pathlib import Path

from .autopay import read_status
from .common import Failure, Json, ask, log, write_text
from .fees import SATOSHI_PER_BYTE
from .network import Network
from .own_node import NO_PLAN, OwnNode
from .payout_options import PayerOptions, TimerOptions, open_payer
from .payout_store import TIMER_DIRECTORY, open_store, timer_store_path
from .timer_files import STATUS_FILE
from .timer_trial import Trial

OPTIONS_FILE = Path("/etc/hypernode-pay.env")
PAYOUTS_DIRECTORY = TIMER_DIRECTORY / "payouts"
ENABLED_TIMERS = Path("/etc/systemd/system/timers.target.wants")
# Its members may ask the node.
NODE_GROUP = "hypernode"
WEEK_SECONDS = 7 * 86_400


@dataclass(frozen=True)
class User:
    name: str
    uid: int
    gid: int
    groups: list[int]
    home: str


@dataclass(frozen=True)
class SetUp:
    """What a person has told `timer`."""

    # Its plan has no first round yet.
    timer: TimerOptions
    first_round: int | None
    user_name: str | None
    is_not_paid_before: bool
    needs_alert: bool
    is_dry_run: bool


def timer(set_up: SetUp, *, as_json: bool) -> Json:
    """Set up the timer that pays the rewards, or change it. This tries all that a payout needs. Run it with sudo."""
    require_package()
    options = adapt_to_service(set_up.timer)
    words = join_words(list_autopay_words(options))
    user = find_user(set_up.user_name, options.payer.ledger)
    # The default limit is not among the words, so it follows the amount if somebody edits them.
    options = options.with_default_fee_limit()

    with running_as(user), open_payer(options.payer, may_write=False) as payer:
        trial = Trial(options, payer)
        proposed = trial.propose_first_round(read_first_round())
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

    write_text(OPTIONS_FILE, f"OPTIONS={words} --first-round {first_round}\n")
    take_over(options.payer, user, trial, is_not_paid_before=set_up.is_not_paid_before)
    start_timer(user)
    log(f"The timer runs as the user {user.name}.")
    log(f"Keep a copy of this command, with --first-round {first_round}, and a backup of the wallet.")
    return result


def timer_off() -> Json:
    """Turn the timer off, and tell the holders that no payout is planned. Run it with sudo."""
    require_package()
    disable_timers()
    OPTIONS_FILE.unlink(missing_ok=True)
    (PAYOUTS_DIRECTORY / STATUS_FILE).unlink(missing_ok=True)

    if timer_store_path().exists():
        with open_store(timer_store_path(), create=True) as store:
            for notes in store.read_all_notes():
                store.write_notes(replace(notes, announced_plan=[]))
    try:
        OwnNode("hypernode", network="").announce_plan(NO_PLAN)
    except Failure as failure:
        raise Failure(f"the timer is off, but the holders still expect its payouts: {failure}") from None
    return {"timer": "off"}


def require_package() -> None:
    if sys.platform != "linux" or not Path("/run/systemd/system").exists():
        raise Failure("the timer needs systemd and the package; elsewhere, run `autopay` every ten minutes")
    if os.geteuid() != 0:
        raise Failure("only root can change the timer; add sudo")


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
    """The command line that gives `autopay` these options, except for its directory and the first round."""
    payer, plan = options.payer, options.plan
    values = {
        "--network": options.node.network,
        "--rpc": payer.access.url,
        "--cookie": payer.access.cookie,
        "--wallet": payer.access.wallet,
        "--ledger": payer.ledger,
        "--key": payer.key,
        "--rounds": plan.rounds,
        "--per-round" if plan.is_per_round else "--amount": plan.coins,
        "--at-least": payer.at_least or None,
        "--max-fee": payer.fees.limit,
        "--fee-rate": payer.fees.rate and payer.fees.rate / SATOSHI_PER_BYTE,
    }
    return [word for flag, value in values.items() if value is not None for word in (flag, show_value(value))]


def show_value(value: object) -> str:
    return str(value) if isinstance(value, str | int | Path) else f"{value:f}"


def join_words(words: list[str]) -> str:
    """As systemd splits them again."""
    if bad := next((it for it in words if re.search(r"""["'\\]""", it) or not it.isprintable()), None):
        raise Failure(f"the timer cannot take {bad!r}; choose a name without quotes and backslashes")
    return " ".join(f'"{it}"' if " " in it or not it else it for it in words)


def find_user(name: str | None, ledger: Path) -> User:
    """By default it is the owner of the ledger, whom the coin's node runs as."""
    # Windows has neither module, and holders run this tool there.
    pwd, grp = import_module("pwd"), import_module("grp")
    try:
        entry = pwd.getpwnam(name) if name else pwd.getpwuid(ledger.stat().st_uid)
        node_group = grp.getgrnam(NODE_GROUP).gr_gid
    except KeyError as missing:
        raise Failure(f"{missing.args[0]}; install the package, and give --user the user of the coin's node") from None
    groups = [*os.getgrouplist(entry.pw_name, entry.pw_gid), node_group]
    return User(entry.pw_name, entry.pw_uid, entry.pw_gid, groups, entry.pw_dir)


@contextmanager
def running_as(user: User) -> Iterator[None]:
    groups, environment = os.getgroups(), dict(os.environ)
    os.environ["HOME"] = user.home
    for name in "XDG_STATE_HOME", "TMPDIR":
        os.environ.pop(name, None)
    os.chdir("/")
    os.umask(0o022)
    os.setgroups(user.groups)
    os.setresgid(user.gid, user.gid, 0)
    os.setresuid(user.uid, user.uid, 0)
    try:
        yield
    except PermissionError as error:
        problem = f"the timer runs as {user.name}, who may not read {error.filename}"
        raise Failure(f"{problem}; move it to that user's home and give it to that user, or change --user") from None
    finally:
        os.setresuid(0, 0, 0)
        os.setresgid(0, 0, 0)
        os.setgroups(groups)
        os.environ.update(environment)


def read_first_round() -> int | None:
    """That of the timer that is set up here already."""
    try:
        found = re.findall(r"--first-round[ =]+(\d{1,9})\b", OPTIONS_FILE.read_text(), re.ASCII)
    except (OSError, ValueError):
        return None
    return int(found[-1]) if found else None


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


def take_over(options: PayerOptions, user: User, trial: Trial, *, is_not_paid_before: bool) -> None:
    """Makes the timer's store, with what was signed by hand so far, and what the person has answered."""
    TIMER_DIRECTORY.mkdir(exist_ok=True)
    TIMER_DIRECTORY.chmod(0o755)
    for path in [TIMER_DIRECTORY, *TIMER_DIRECTORY.glob("signed.db*")]:
        os.chown(path, user.uid, user.gid, follow_symlinks=False)

    with ExitStack() as opened:
        earlier_stores = [opened.enter_context(open_store(it, create=False)) for it in list_stores_in_homes()]
        opened.enter_context(running_as(user))
        payer = opened.enter_context(open_payer(replace(options, store=timer_store_path()), may_write=True))

        for earlier in earlier_stores:
            payer.store.take_in(earlier, trial.network_id)
        if is_not_paid_before:
            payer.trust_new_store()

        notes = payer.store.read_notes(trial.network_id)
        notes.answers += trial.answers
        # The first run tells every node when to expect a payout.
        notes.announced_plan = []
        payer.store.write_notes(notes)


def list_stores_in_homes() -> list[Path]:
    """The stores that `pay` has used for root, and for whoever has run sudo."""
    homes = {os.path.expanduser(f"~{name}") for name in ("root", os.environ.get("SUDO_USER") or "root")}
    return [path for home in homes for path in Path(home, ".local/state/hypernode").glob("payouts-*.db")]


def start_timer(user: User) -> None:
    """Its first run is in the service's sandbox, which the trial was not."""
    disable_timers()
    run_systemctl("enable", "--now", f"hypernode-pay@{user.name}.timer")
    log("The timer takes its first step.")
    try:
        run_systemctl("start", f"hypernode-pay@{user.name}.service")
    except Failure:
        cause = read_status(PAYOUTS_DIRECTORY).get("stopped") or "see `journalctl -t hypernode-pay`"
        raise Failure(f"the timer is on, but its first run has failed: {cause}") from None
    if warning := read_status(PAYOUTS_DIRECTORY).get("warning"):
        log(f"warning: {warning}")


def disable_timers() -> None:
    for link in ENABLED_TIMERS.glob("hypernode-pay@*.timer"):
        run_systemctl("disable", "--now", link.name)


def run_systemctl(*words: str) -> None:
    done = subprocess.run(["systemctl", "--quiet", *words], capture_output=True, text=True, check=False)
    if done.returncode:
        raise Failure(f"`systemctl {' '.join(words)}` has failed: {done.stderr.strip()}")
