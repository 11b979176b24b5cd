"""The readers mail what a holder's board cannot, beside a reader and a board of the newest release.

`tests/rust/it/networks/ledger/alerts.rs` has the rules. This shows their wiring, and that nodes can go back.
"""

import re

from lib.commands import released_program
from lib.public import Stage
from lib.waiting import wait

NOTICE = "The coin forks on 1 March"
# A reader with a mail account. Web contacts go the usual way.
MAILER = """#!/bin/sh
case $HN_TO in mailto:*) ;; *) exec "$HN_PROGRAM" watch --tell ${{1:+--check-program}} ;; esac
[ "$1" = --check ] || echo "$HN_TEXT" >>{mailbox}
"""


def give_mail_account(network, server, mailbox):
    mailer = server.directory / "mailer"
    mailer.write_text(MAILER.format(mailbox=mailbox))
    mailer.chmod(0o755)
    server.watch.terminate()
    server.watch.wait(60)
    words = ["watch", "--on-change", mailer, "--check-program", "--config", server.directory]
    words += ["--remember", server.directory / "watch.json"]
    server.watch = network.spawn(server.machine, f"{server}-mail", server.program, *words)


def test_each_holder_hears_of_a_notice_once_and_the_readers_mail_the_end_of_a_registration(network):
    released = released_program()
    mailbox = network.directory / "mailbox"
    mailbox.touch()
    stage = Stage(network)
    first, second, old_reader = stage.servers
    old_reader.program = released
    stage.found()
    for server in stage.servers:
        give_mail_account(network, server, mailbox)

    by_mail, by_web = stage.add_holder("mail"), stage.add_holder("web")
    old_board = stage.add_released_node("old", released, has_ledger=False)
    by_mail.stop()
    config = by_mail.directory / "hypernode.toml"
    config.write_text(config.read_text().replace(by_mail.contact, "mailto:holder@example.org"))
    by_mail.start()
    for board in (by_mail, by_web, old_board):
        stage.register(board)
    wait("two readers to take mail", network.rounds(18), lambda: len(by_mail.ask("status")["alerts"]["delegates"]) == 2)

    def counts():
        pushed = [it.owner for it in network.ntfy.messages if NOTICE in it.text]
        return mailbox.read_text().count(NOTICE), pushed.count("web"), pushed.count("old")

    confirm = re.search(r"notice confirm \w+", first.say("notice", "post", NOTICE))[0]
    wait("the other reader", network.rounds(4), lambda: second.run(*confirm.split()).returncode == 0)
    wait("the notice", network.rounds(8), lambda: all(counts()))

    stage.sell(by_mail)
    wait("the mail about the end", network.rounds(12), lambda: "has ended" in mailbox.read_text())
    address = stage.facts[by_mail].address
    wait("the end of its vote", network.rounds(14), lambda: address not in stage.voters())

    for board in (second, by_web):
        board.stop()
        board.program = released
        board.start()
    last_round = stage.sealed_round() + 3
    wait("seals", network.rounds(10), lambda: min(map(stage.sealed_round, (second, by_web))) >= last_round)
    assert counts() == (1, 1, 1)
    assert mailbox.read_text().count("has ended") == 1
    stage.coin.close()
