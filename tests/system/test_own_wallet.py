"""Holders register with the wallets that they have, from the lines on their boards' pages.

Litecoin Core, also in its window, and Debian's Electrum always run. These variables add wallets:

DOGECOIN_PROGRAMS, BITCOIN_PROGRAMS    a folder with the coin's daemon and client
ELECTRUM_SOURCE, ELECTRUM_LTC_SOURCE   a checkout of Electrum 4.9, or of Electrum-LTC

Only the last test has a file of ours on the holder's side.
"""

import contextlib
import re
from collections.abc import Callable, Iterator, Sequence
from decimal import Decimal

import pytest
from lib.boards import Network
from lib.coin_node import RPC_PORT
from lib.console_window import ConsoleWindow
from lib.dogecoin import Dogecoin
from lib.electrum import FEE, Electrum, list_electrums
from lib.holder_page import PATIENCE, HolderPage, SmallNetwork
from lib.holder_wallets import WalletRefusal, open_console
from lib.litecoin import COLLATERAL, Litecoin, download_tool
from lib.real_coins import Bitcoin, list_real_coins
from lib.recipe_holders import FOR_FEES, ConsoleHolder, ElectrumHolder, Holder, LockingHolder
from lib.waiting import wait
from test_wallets import at_terminal, list_locked

# How each coin writes its addresses in regtest mode.
ADDRESS_FORMS = {Litecoin: "111,58,rltc", Dogecoin: "111,196", Bitcoin: "111,196,bcrt"}
DESKTOP_COINS = [family for family in list_real_coins().values() if family in ADDRESS_FORMS]

Launch = Callable[[type[Litecoin], str], SmallNetwork]


@pytest.fixture
def launch(network: Network, pytestconfig: pytest.Config) -> Iterator[Launch]:
    """Starts a network on a coin, with a value for `register_with`."""
    with contextlib.ExitStack() as stack:

        def start(family: type[Litecoin], register_with: str) -> SmallNetwork:
            coin = stack.enter_context(contextlib.closing(family(network)))
            options = ("--coin", ADDRESS_FORMS[family], "--register-with", register_with)
            return SmallNetwork(network, coin, pytestconfig, *options)

        yield start


def make_reward_address(net: SmallNetwork) -> str:
    """It is in none of the holder's wallets, like an exchange's."""
    return net.coin.call("getnewaddress", wallet="miner")


def show_first_steps(net: SmallNetwork, holder: Holder) -> None:
    reward = make_reward_address(net)
    holder.page.log_in()
    holder.page.enter_reward(reward)
    holder.show_steps()
    holder.page.check_refuses_address(reward)


@contextlib.contextmanager
def costing_only_fees(holder: Holder) -> Iterator[None]:
    before = holder.count_coins()
    yield
    holder.coin.mine()
    assert before - FOR_FEES < holder.count_coins() < before


def check_collateral_outlasts_spending(holder: Holder, weight: int) -> None:
    collateral = holder.page.wait_for_registration(stage="active", weight=weight)["owner"]
    holder.restart_and_spend()
    txid, vout = collateral.split(":")
    assert holder.coin.call("gettxout", txid, int(vout))["value"] == weight * COLLATERAL
    assert collateral in holder.list_coins()


def check_no_share_is_lost(net: SmallNetwork, page: HolderPage, first_round: int) -> None:
    """Each round since then has earned for one of the board's two reward addresses."""
    figures = net.server.request(f"/v1/figures?from={first_round}&to={net.newest_sealed_round()}&left=1")
    rows = [row for row in figures["members"] + figures["left"] if row["address"] == page.node_address]
    assert len({row["reward"] for row in rows}) == 2, figures
    assert sum(row["rounds"] for row in rows) == figures["rounds"], figures
    net.coin.network.log(f"{page.board} has earned in all {figures['rounds']} rounds around its two changes")


def register_change_and_leave(net: SmallNetwork, holders: Sequence[Holder]) -> None:
    """All holders take a step before any of them waits, so that their waits overlap."""
    for holder in holders:
        show_first_steps(net, holder)
        holder.page.phone.look(f"{holder.recipe}-register")
        holder.register()
    for holder in holders:
        check_collateral_outlasts_spending(holder, weight=1)
    first_round = net.newest_sealed_round() + 1
    funds = [holder.count_coins() for holder in holders]

    for holder in holders:
        holder.page.begin_change("top_up")
        holder.show_steps()
        holder.change(COLLATERAL)
    rewards = [make_reward_address(net) for _ in holders]
    for holder, reward in zip(holders, rewards, strict=True):
        holder.page.close_change()
        holder.page.wait_for_registration(stage="active", weight=2)

        holder.page.begin_change("reward", reward=reward)
        holder.show_steps()
        holder.page.check_refuses_address(reward)
        holder.page.phone.look(f"{holder.recipe}-change")
        holder.change(0)
    for holder, reward, before in zip(holders, rewards, funds, strict=True):
        holder.page.close_change()
        holder.page.wait_for_registration(stage="active", weight=2, reward=reward)
        assert before - FOR_FEES < holder.count_coins() < before
        check_collateral_outlasts_spending(holder, weight=2)

    # The new reward address needs a round of its own.
    last_change = net.newest_sealed_round()
    wait("the next seal", PATIENCE, lambda: net.newest_sealed_round() > last_change)
    for holder in holders:
        check_no_share_is_lost(net, holder.page, first_round)

    for holder in holders:
        holder.page.begin_change("leave")
        holder.show_steps()
        with costing_only_fees(holder):
            holder.leave()
    for holder in holders:
        holder.page.wait_for_registration(stage="ended")


def test_holder_needs_only_the_window_of_litecoin_core(launch: Launch) -> None:
    net = launch(Litecoin, "--ticker LTC --console many-wallets")
    page = net.add_board()
    register_change_and_leave(net, [ConsoleHolder(page, "desktop", ConsoleWindow(net.coin, "anna"))])


@pytest.mark.parametrize("family", DESKTOP_COINS)
def test_holder_needs_only_a_console_whose_kind_the_network_does_not_say(
    launch: Launch, family: type[Litecoin]
) -> None:
    net = launch(family, "--ticker TEST")
    page = net.add_board()
    console = open_console(net.coin, "bea")
    if family is Dogecoin:
        assert "unknown command" in str(console.enter("help signrawtransactionwithwallet"))
        holder: Holder = ConsoleHolder(page, "desktop-old", console)
    else:
        holder = LockingHolder(page, "desktop-new", console)
    register_change_and_leave(net, [holder])


def test_holders_need_only_electrum(launch: Launch) -> None:
    net = launch(Litecoin, "--ticker LTC")
    wallets = [Electrum(net.coin, name, release) for name, release in list_electrums().items()]
    register_change_and_leave(net, [ElectrumHolder(net.add_board(), wallet) for wallet in wallets])


# Slips


def check_nothing_shows(holder: Holder) -> None:
    """The board has heard of the block with the transaction, and can only name what may have gone wrong."""
    height = holder.coin.call("getblockcount")
    wait("the board to hear of that block", PATIENCE, lambda: holder.page.ask()["ledger"]["height"] >= height)
    assert holder.page.ask()["registration"]["stage"] == "not_sent"
    holder.page.check_names_cause("It lacks the data")


@contextlib.contextmanager
def being_refused(holder: Holder, cause: str) -> Iterator[None]:
    """The transaction that is sent meanwhile has no single output of the collateral."""
    height = holder.coin.call("getblockcount")
    with costing_only_fees(holder):
        yield
    wait("the refusal", PATIENCE, lambda: (holder.page.ask()["registration"]["height"] or 0) > height)
    holder.page.wait_for_registration(stage="refused", cause="no_collateral")
    holder.page.phone.sees("#page", f"exactly one of its outputs must hold {COLLATERAL} LTC")
    holder.page.check_names_cause(cause)


def count_outputs_of_collateral(holder: Holder, txid: object) -> int:
    coins = holder.list_coins().items()
    return sum(outpoint.startswith(f"{txid}:") and amount == COLLATERAL for outpoint, amount in coins)


def slip_in_console(holder: ConsoleHolder) -> None:
    console = holder.console
    line = holder.prepare(COLLATERAL + FOR_FEES)
    # The wallet's dry run tells the fee of a transaction with one input.
    funding = line[line.index("fundrawtransaction") : line.index("[hex]")]
    fee = console.enter(f"{funding}[fee]")
    assert isinstance(fee, Decimal)

    with pytest.raises(WalletRefusal, match="out of bounds"):
        console.enter(re.sub(r',"data":"\w+"', "", line))
    with costing_only_fees(holder):
        holder.send(re.sub(r'("data":"\w{20})\w+', r"\1", line))
    check_nothing_shows(holder)

    with being_refused(holder, "The amount was not exactly"):
        holder.send(line.replace(f":{COLLATERAL},", f":{COLLATERAL - 1},"))

    with being_refused(holder, "Two outputs had exactly that amount"):
        line = holder.prepare(2 * COLLATERAL + fee)
        assert count_outputs_of_collateral(holder, console.enter(line)) == 2

    # She repeats the step that sends, as the page advises, and then does so once too often.
    holder.page.check_names_cause("It was sent twice")
    with costing_only_fees(holder):
        holder.send(line)
        holder.send(line)


def slip_in_electrum(holder: ElectrumHolder) -> None:
    wallet = holder.wallet

    def begin_again() -> str:
        holder.page.check_names_cause("If you have locked or frozen those coins")
        wallet.unfreeze(holder.frozen_address)
        return holder.prepare()

    lines = holder.prepare()
    with costing_only_fees(holder):
        wallet.pay(lines.splitlines()[0])
    check_nothing_shows(holder)

    # A new installation counts in thousandths.
    with being_refused(holder, "counted in thousandths"):
        wallet.pay(begin_again())
    wallet.use_whole_coins()

    with being_refused(holder, "Two outputs had exactly that amount"):
        lines = begin_again()
        source = wallet.new_address()
        wallet.pay(f"{source}, {2 * COLLATERAL + FEE}")
        assert count_outputs_of_collateral(holder, wallet.pay(lines, spend_from=source)) == 2

    lines = begin_again()
    holder.page.check_names_cause("It was sent twice")
    with costing_only_fees(holder):
        first = wallet.pay(lines)
        holder.coin.mine()
        assert count_outputs_of_collateral(holder, wallet.pay(lines)) == 1
    assert holder.page.wait_for_registration(stage="active")["owner"].startswith(first)


def test_slips_cost_only_fees_and_the_page_names_their_causes(launch: Launch) -> None:
    net = launch(Litecoin, "--ticker LTC --console many-wallets")
    in_electrum = ElectrumHolder(net.add_board(), Electrum(net.coin, "cora", list_electrums()["debian"]))
    in_console = ConsoleHolder(net.add_board(), "desktop", open_console(net.coin, "dora"))

    show_first_steps(net, in_console)
    slip_in_console(in_console)
    show_first_steps(net, in_electrum)
    slip_in_electrum(in_electrum)

    for holder in (in_console, in_electrum):
        assert holder.page.wait_for_registration(stage="active")["owner"] in holder.list_coins()
        net.coin.network.log(f"{holder.recipe}: {holder.count_coins()} of {4 * COLLATERAL} coins are left")


# The tool


def test_tool_command_has_no_blanks_if_the_network_names_port_and_folder(launch: Launch) -> None:
    net = launch(Litecoin, f"--ticker LTC --rpc-port {RPC_PORT} --folder Litecoin")
    coin = net.coin
    page = net.add_board()
    coin.fund("emma", 2 * COLLATERAL)
    page.log_in()
    page.enter_reward(make_reward_address(net))
    page.phone.choose_wallet("tool")
    command = page.copy("command")
    page.phone.look("tool-register")

    # Her computer has the coin's folder in its usual place, and no wallet but hers is open.
    home = download_tool(coin.network.directory / "emma").parent
    (home / ".litecoin").symlink_to(coin.directory)
    coin.conf.write_text("server=1\n")
    for wallet in set(coin.call("listwallets")) - {"emma"}:
        coin.call("unloadwallet", wallet)
    _, seen = at_terminal(["env", f"--chdir={home}", f"HOME={home}", "sh", "-c", f"{command} >&2"], "y\ny\n")
    assert list_locked(coin, "emma"), seen
    collateral = page.wait_for_registration(stage="active", weight=1)["owner"]

    open_console(coin, "emma").restart()
    wait("the lock", PATIENCE, lambda: list_locked(coin, "emma") == {collateral})
    coin.call("sendtoaddress", coin.mining_address, str(coin.spendable("emma") - FOR_FEES), wallet="emma")
    coin.mine()
    txid, vout = collateral.split(":")
    assert coin.call("gettxout", txid, int(vout))["value"] == COLLATERAL
