"""What a holder does on the page, from an empty board to the first block.

Each step takes a `Phone`, or anything else that has its `tap`, `type`, `sees`, `order` and `look`.
"""

import re

WORDS_FOR_FRIENDS = re.compile(r"[Ff]riend|[Ii]nvit[ae]|\b[Aa]dmit|\b[Hh]omes\b|(other|each) home\b")


def look(phone, name, *, may_be_well=False):
    """Checks the words and the accessibility of what the phone shows, and takes its picture."""
    [text] = phone.order("read", "#page")
    assert not WORDS_FOR_FRIENDS.search(text), text
    assert may_be_well or "All is well" not in text, text
    phone.look(name)


def join_by_page(phone, line, seconds=120):
    """Begins on the set-up page, once the password is chosen."""
    phone.type("#invitation", line)
    phone.sees("#send", "Join ", seconds)
    phone.look("setup")
    phone.tap("#send")
    phone.sees("#registering", "0 of", seconds)


def enter_owner(phone, address, seconds=60):
    phone.sees("#addresses", seconds=seconds)
    look(phone, "not-registered")
    phone.type("#addresses [name=owner]", address)
    phone.tap("#addresses button")
    phone.sees("[data-step=owner].done", address, seconds)


def copy_transaction(phone, verdict="ok", seconds=60):
    """Waits until the page judges the transaction so, and returns its operation and data."""
    phone.sees(f"#transaction[data-verdict={verdict}]", seconds=seconds)
    look(phone, f"transaction-{verdict}")
    if phone.order("read", "#anyway"):
        phone.tap("#anyway summary")
    phone.tap("#operation button")
    phone.tap("#data button")
    return phone.order("read", "#operation textarea, #data textarea")


def see_first_block(phone, seconds):
    phone.sees("[data-step=send].done, #income", seconds=seconds)
    look(phone, "sent", may_be_well=True)
    phone.tap("nav a[href='#/network']")
    phone.sees("#last-block", " ago", seconds)
    phone.tap("nav a[href='#/home']")
    phone.sees("#income")
    look(phone, "first-block", may_be_well=True)
