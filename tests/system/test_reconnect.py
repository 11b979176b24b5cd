"""The only open port gets a new address, and the owners use a DNS name, a pasted line or the mailbox.

The stories of the mailbox with default settings, and of what the phones get, are in test_homes.py.
"""

import os
import pty
import time

from lib.homes import Homes
from lib.namespaces import PORT
from lib.phone import Phone, claim
from lib.waiting import wait
from test_dead_card import found, join, restore, swap_card


def hints(board):
    return {it["code"]: it["text"] for it in board.get("/v1/status")["reasons"]}


def wait_until_found(homes, seconds):
    """Dead connections are listed for a while, so only those to the founder's present address count."""
    anna, *friends = homes.boards
    began = time.time()

    def has_found(board):
        peers = board.get("/v1/peers")["peers"]
        return any(it["endpoint"].startswith(f"{anna.router.ip}:") and it["name"] for it in peers)

    wait("all to find the new address", seconds, lambda: all(map(has_found, friends)))
    homes.log(f"found after {time.time() - began:.0f} s")


def test_name_from_the_page_ends_the_warning_and_heals_a_new_address(network, request):
    homes = Homes(network, 2)
    anna, ben = homes.gather(mailbox="off")
    wait("a warning", 60, lambda: all("anna's home" in hints(it).get("mailbox_off", "") for it in (anna, ben)))
    assert "hypernode reconnect --mailbox on" in hints(anna)["mailbox_off"]
    (anna.directory / "data/login.json").write_text('{"claim_ms_left": 3600000}')
    phone, name = Phone(anna, request.config.getoption("--pictures")), homes.update_name(anna)
    claim(phone)
    # These come late, and move what is below them.
    phone.sees("#monitors")
    phone.sees("#members .days")
    phone.tap("#tips summary")
    phone.tap("[data-need=mailbox_off] a")
    phone.type("#dns-name input", anna.router.ip)
    phone.tap("#dns-name button")
    phone.sees("#dns-name", "an address, which can change")
    phone.type("[name=line_to]", anna.router.ip)
    phone.tap("form:has([name=line_to]) button")
    [message] = phone.sees("textarea.line", "hnat1")
    assert ben.ask("reconnect", message)["dialling"] == "anna"
    phone.type("[name=paste]", ben.ask("reconnect", "--line", "--address", ben.router.ip)["line"])
    phone.tap("form:has([name=paste]) button")
    phone.sees("#lines", "This board reaches ben")
    phone.look("reconnect")
    phone.type("#dns-name input", f"https://{name.upper()}/")
    phone.tap("#dns-name button")
    phone.sees("#dns-name", f"{name}:{PORT}")
    wait("the warning to end", 60, lambda: all("mailbox_off" not in hints(it) for it in (anna, ben)))

    anna.stop()
    anna.start()
    wait_until_found(homes, 60)
    assert anna.ask("invite")["endpoints"][0] == f"{name}:{PORT}"
    homes.change_addresses(anna, ben)
    homes.update_name(anna)
    wait_until_found(homes, 70)
    assert not any(count for server, count in homes.third_parties.packets().items() if "stun" in server)


def test_pasted_line_connects_homes_that_have_lost_each_other(network):
    homes = Homes(network, 2)
    anna, ben = homes.gather(mailbox="off")
    homes.change_addresses(anna, ben)
    wait("both to be alone", 60, lambda: all(it.get("/v1/reconnect")["missing"] for it in (anna, ben)))
    line = anna.ask("reconnect", "--line")["line"]
    assert "a character is missing or wrong" in ben.say("reconnect", line[:-1])
    assert "does not begin with hnat1" in ben.say("reconnect", anna.invite())
    assert "the line of this board" in anna.say("reconnect", line)
    mail = f"Anna wrote:\r\n> {line[:70]}\r\n> {line[70:]}\r\nGood luck!"
    assert f"dials anna at {anna.public_address}" in ben.say("reconnect", mail)
    wait_until_found(homes, 20)
    wait("the new address in invitations", 30, lambda: anna.ask("invite")["endpoints"][0] == anna.public_address)


def test_mailbox_heals_an_outdated_address_in_the_configuration_night_after_night(network):
    homes = Homes(network, 2)
    homes.founder.settings["public"] = homes.founder.public_address
    anna, ben = homes.gather()
    for choice, advice in [("off", "Ask ben to turn"), ("https://ntfy.example.org", "agree on one")]:
        ben.ask("reconnect", "--mailbox", choice)
        wait(advice, 60, lambda it=advice: it in hints(anna).get("bare_address", ""))
    ben.ask("reconnect", "--mailbox", "on")
    wait("the warning to end", 60, lambda: "bare_address" not in hints(anna))
    for _ in range(2):
        homes.change_addresses(anna, ben)
        wait_until_found(homes, 70)
        assert anna.ask("invite")["endpoints"][0] == anna.public_address
        wait("ben to pass the new address on", 90, lambda: anna.public_address in ben.ask("invite")["endpoints"])

    homes.cut_power(anna)
    wait("ben to miss anna", 60, lambda: ben.get("/v1/reconnect")["missing"])
    homes.restore_power(anna, new_address=True)
    wait_until_found(homes, 70)
    wait("the new address after a restart", 40, lambda: anna.public_address in ben.ask("invite")["endpoints"])
    assert not homes.third_parties.refusals()


def test_founder_who_presses_enter_is_found_by_a_friend_that_waits_for_admission(network):
    homes = Homes(network, 2)
    anna, ben = homes.boards
    keyboard, terminal = pty.openpty()
    words = ["network", "new", "--for", "friends", "--name", "village", "--as", "anna", "--clock", "local"]
    words += ["--dir", anna.directory, "--no-start"]
    os.write(keyboard, b"\n")
    assert network.spawn(anna.machine, "anna", anna.program, *words, stdin=terminal, stdout=terminal).wait(30) == 0
    anna.start()
    ben.join(wait("an invitation", 60, anna.invite), "--mailbox", "on")
    wait_until_found(homes, 60)
    homes.change_addresses(anna)
    wait_until_found(homes, 70)


def test_founder_that_is_restored_at_a_new_address_is_found(network):
    homes = Homes(network, 2)
    anna, ben = homes.boards
    owner = found(homes)
    join(homes, ben)
    backup = owner.back_up()
    swap_card(anna)
    homes.change_addresses(anna, ben)
    restore(homes, anna, backup, "same_key")
    wait_until_found(homes, 70)


def test_node_that_restarts_does_not_repeat_its_letter(network):
    """The letters of a roll call come later, have their own limits, and are not counted here."""
    homes = Homes(network, 2)
    anna, ben = homes.gather()

    def count_letters():
        return (network.directory / "anna.log").read_text().count("has left its address")

    homes.cut_power(ben)
    wait("a letter", 70, count_letters)
    anna.stop()
    asked = homes.third_parties.packets()["stun.cloudflare.com"]
    anna.start()
    wait("a new search", 40, lambda: homes.third_parties.packets()["stun.cloudflare.com"] > asked)
    # A letter would follow the STUN server's answer at once.
    time.sleep(10)
    assert count_letters() == 1
    homes.change_addresses(anna)
    wait("a letter with the new address", 80, lambda: count_letters() == 2)
    homes.restore_power(ben, new_address=True)
    wait_until_found(homes, 70)
