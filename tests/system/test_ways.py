"""Gets boards out of dead ends by their pages: starting over, removing a member, going on without one.

tests/system/run test_ways.py [--pictures=DIRECTORY]
"""

import shutil

from lib.boards import HTTP_PORT, kill
from lib.ntfy import Ntfy
from lib.phone import Phone
from lib.village import side_by_side
from lib.waiting import wait
from test_setup import PASSWORD, Visitor

NEW_NETWORK = {"action": "start_over", "wish": {"network": "second", "name": "anna"}} | PASSWORD


def own(board, wish):
    """Sets an empty board up through its page's requests, and returns its owner."""
    board.start_empty()
    owner = Visitor(board)
    owner.token = owner.ask("/claim", PASSWORD)["token"]
    owner.ask("/setup", {"name": board.name, "contact": Ntfy.contact(board.name)} | wish)
    owner.wait_for_node()
    return owner


def found(board):
    board.forward_port()
    owner = own(board, {"network": f"at-{board}"})
    wait("the first seal", 120, lambda: board.get("/v1/status")["seal"]["index"] >= 1)
    return owner


def invitation(board):
    return board.invite("--address", board.public_address)


def has_members(board, *names):
    def is_so():
        members = board.get("/v1/members")["members"]
        assert {it["name"]: it["state"] for it in members} == dict.fromkeys(names, "up")
        return True

    wait(f"{names} at {board}", board.network.rounds(12), is_so)


def add_job(board):
    wait("a monitor", 120, lambda: board.ask("monitor", "add", "nightly", "--job", "1d"))
    return job_secret(board)


def job_secret(board):
    return wait(f"the monitor of {board}", 180, lambda: board.get("/v1/monitors/nightly")["ping_path"])


def write(board):
    wait(f"a sealed record of {board}", 180, lambda: board.ask("write", "--wait", "it goes on"))


def open_page(owner, pytestconfig):
    phone = Phone(owner.board, pytestconfig.getoption("pictures"), pytestconfig.getoption("from_disk"))
    phone.order("open", f"http://{owner.board.ip}:{HTTP_PORT}/#token={owner.token}")
    return phone


def confirm(phone, password=PASSWORD["password"]):
    phone.type(".confirm [name=password]", password)
    phone.tap(".confirm .danger")


def ask_to_join(phone, button, text):
    phone.tap(f"{button} a[href='#/settings/start-over']")
    phone.type("#invitation", text)
    phone.type("#name", phone.name)
    phone.tap("#send")
    confirm(phone)


def test_lone_board_joins_a_friend_and_asks_again_after_a_decline_and_a_removal(network, pytestconfig):
    anna, ben = network.add_home("anna"), network.add_home("ben")
    annas, bens = side_by_side(found, [anna, ben])
    secret, first_key = add_job(ben), (ben.directory / "key.pem").read_text()
    phone = open_page(bens, pytestconfig)
    phone.tap("#steps .quiet")
    wait("the steps to go", 60, lambda: not phone.order("read", "#steps"))
    # The bar comes late, and moves the link below it.
    phone.sees("#members .days")
    phone.tap("#members a[href='#/settings/start-over']")
    phone.type("#invitation", invitation(ben))
    phone.sees("#choice [role=alert]", "that this board is in already")
    phone.look("start-over")
    phone.type("#invitation", used := invitation(anna))
    phone.tap("#send")
    phone.sees(".confirm", "The network at-ben ends")
    confirm(phone, "not the password")
    phone.sees(".confirm [role=alert]", "password")
    phone.look("last-question")
    confirm(phone)
    [shown] = phone.sees("#own-key")
    assert [it["public_key"] for it in anna.get("/v1/members")["requests"]] == [shown]
    assert (ben.directory / "sign/old/1/key.pem").read_text() == first_key
    assert (ben.directory / "data/old/1/chain/data.mdb").exists()
    assert Visitor(ben).refusal("/claim", PASSWORD) == "claim_closed"

    anna.ask("members", "decline", "ben")
    phone.sees("#ways", "Ask again", 120)
    ask_to_join(phone, "#ways", used)
    phone.sees("#changing", "used this invitation already")
    phone.look("failed")
    assert ben.get("/v1/status")["public_key"] == shown
    ask_to_join(phone, "#ways", invitation(anna))
    anna.admit(ben)
    has_members(ben, "anna", "ben")
    assert job_secret(ben) == secret

    other = open_page(annas, pytestconfig)
    other.sees("#members .days")
    other.tap("#members a[href='#/settings/members']")
    other.tap("#membership .asks")
    other.look("remove")
    other.tap("#membership .danger")
    other.sees("#membership", "There are none", 120)
    kill(other.browser)
    phone.sees("#ways", "Ask again", 120)
    ask_to_join(phone, "#ways", invitation(anna))
    anna.admit(ben)
    has_members(anna, "anna", "ben")
    assert job_secret(ben) == secret
    assert bens.ask("/v1/settings")["contact"] == Ntfy.contact("ben")
    assert ben.node.poll() is None, "the process of a container must not end"


def test_one_of_two_goes_on_without_the_founder_who_later_joins_again(network, pytestconfig):
    anna, ben = network.add_home("anna"), network.add_home("ben")
    annas = found(anna)
    bens = own(ben, {"join": invitation(anna)})
    anna.admit(ben)
    has_members(ben, "anna", "ben")
    secrets = [add_job(anna), add_job(ben)]
    assert bens.refusal("/v1/node", {"action": "go_on_without", "gone": ["anna"]} | PASSWORD) == "not_gone"
    assert annas.refusal("/v1/node/preview", {"join": invitation(ben)}) == "own_network"
    kill(anna.node)
    phone = open_page(bens, pytestconfig)
    phone.sees("#ways", "gone for good", 300)
    phone.look("founder-away")
    phone.tap("#ways a[href='#/settings/members']")
    phone.sees("#go-on", seconds=200)
    status = ben.run("status").stdout
    assert status.startswith("health") and status.index("\nunreached") < status.index("\nnode"), status
    assert ben.say("check").startswith(("critical", "warning"))
    phone.tap("#go-on .asks")
    phone.look("go-on")
    confirm(phone)
    has_members(ben, "ben")
    phone.sees("#health", "All is well", 120)
    kill(phone.browser)
    write(ben)

    ben.forward_port()
    anna.start(with_watch=False)
    write(anna)
    order = {"action": "start_over", "wish": {"join": invitation(ben), "name": "anna"}} | PASSWORD
    assert annas.ask("/v1/node", order)["state"] == "working"
    ben.admit(anna)
    has_members(ben, "anna", "ben")
    assert [job_secret(anna), job_secret(ben)] == secrets

    # Who has the only vote needs no checkpoint to go on.
    kill(anna.node)
    bens.ask("/v1/votes", {"decision": {"drop": {"member": "anna"}}, "for": True})
    has_members(ben, "ben")


def test_invitation_made_while_the_founder_is_off_works_and_two_go_on_without_her(network):
    anna, ben, cleo = (network.add_home(name) for name in ["anna", "ben", "cleo"])
    _, cleos = side_by_side(found, [anna, cleo])
    bens = own(ben, {"join": invitation(anna)})
    anna.admit(ben)
    wait("ben to be in", 120, lambda: "ben" in ben.members())
    for board in (anna, ben):
        kill(board.node)
    ben.start(with_watch=False)
    wish = {"join": bens.ask("/v1/invitations", {"action": "line"})["invitation"], "name": "cleo"}
    cleos.ask("/v1/node", {"action": "start_over", "wish": wish} | PASSWORD)
    wait("cleo to wait", 90, lambda: cleos.ask("/v1/node")["code"] == "unreachable")
    kill(cleo.node)
    cleo.start(with_watch=False)
    assert cleo.get("/v1/status")["network"] == "at-cleo"
    anna.start(with_watch=False)
    anna.admit(cleo)
    has_members(ben, "anna", "ben", "cleo")
    write(cleo)
    wait("ben and cleo to meet", 120, lambda: cleo.get("/v1/status")["peers"]["masternodes"] == 2)

    kill(anna.node)
    order = {"action": "go_on_without", "gone": ["anna"]} | PASSWORD
    for owner in (bens, cleos):
        wait("the order to be taken", 120, lambda owner=owner: "state" in owner.ask("/v1/node", order), pause=3)
        wait(
            "the checkpoint",
            120,
            lambda owner=owner: (owner.board.directory / "network.toml").read_text().count("electorate"),
        )
    has_members(cleo, "ben", "cleo")
    write(ben)


def test_copied_card_votes_again_and_a_card_that_has_started_alone_restores_a_backup(network):
    anna, ben = network.add_home("anna"), network.add_home("ben")
    found(anna)
    owner = own(ben, {"join": invitation(anna)})
    anna.admit(ben)
    secret = add_job(ben)
    kill(ben.node)
    assert ben.execute("sh", "-c", "cp -p sign/sign-state copy && mv copy sign/sign-state").returncode == 0
    ben.start(with_watch=False)
    assert owner.ask("/v1/node", {"action": "sign_again"} | PASSWORD)["state"] == "restarting"
    wait("the restart", 60, lambda: owner.ask("/v1/node")["state"] == "idle")
    wait("ben to sign", 180, lambda: ben.ask("sign-state", "show")["standing"] == "proven")

    wish = {"file": owner.ask("/v1/backup", PASSWORD)["file"], "way": "same_key"} | PASSWORD
    restore = {"action": "start_over", "wish": wish} | PASSWORD
    owner.ask("/v1/node", restore)
    wait("the refusal", 60, lambda: owner.ask("/v1/node")["code"] == "own_key")
    kill(ben.node)
    shutil.rmtree(ben.directory)
    owner = own(ben, {"network": "mistake"})
    assert owner.ask("/v1/node/preview", wish)["monitors"] == 1
    owner.ask("/v1/node", restore)
    has_members(ben, "anna", "ben")
    wait("the job's address", 120, lambda: job_secret(ben) == secret)
    write(ben)


def stop_with_plan(owner, order):
    """Cuts the node off when it has prepared a change, and has not begun to install it."""
    owner.ask("/v1/node", order)
    wait("the plan", 60, (owner.board.directory / "sign/next/plan").exists, pause=0.01)
    kill(owner.board.node)


def test_start_over_survives_a_kill_after_each_step(network):
    anna = network.add_home("anna")
    owner = found(anna)
    secret = add_job(anna)
    stop_with_plan(owner, NEW_NETWORK)
    files = ["sign/sign-state", "data/chain/data.mdb"]
    before = [(anna.directory / it).read_bytes() for it in files]
    # Each start is killed at a flush. It gets one flush further than the last, unless that has led to new files.
    # Old states do not count, since a step that is repeated removes and writes the same copy again.
    flush, kills, seen = 1, 0, []

    def listing():
        return {(it, it.stat().st_size) for it in anna.directory.rglob("*") if "draft" not in it.name}

    while (anna.directory / "sign/next").exists():
        seen.append(listing())
        inject = f"inject=fsync:signal=KILL:when={flush}"
        assert anna.execute("strace", "-e", "trace=fsync", "-e", inject, anna.program, "run").returncode == -9
        flush, kills = flush + 1 if listing() in seen else 1, kills + 1
    network.log(f"killed {kills} times")
    assert kills > 15
    anna.start(with_watch=False)
    assert owner.ask("/v1/status")["network"] == "second"
    assert job_secret(anna) == secret
    write(anna)
    assert [(anna.directory / it.replace("/", "/old/1/", 1)).read_bytes() for it in files] == before


def test_node_that_cannot_write_its_configuration_stays_as_it_was_unless_the_service_has_run(network):
    anna = network.add_home("anna")
    owner = found(anna)

    def start_shut_in():
        script = """cd "$1" && for it in data sign; do mount --bind $it $it; done && mount --rbind "$1" "$1" &&
            mount -o remount,bind,ro "$1" && HYPERNODE_API_SOCKET=data/api.sock exec "$0" run --config "$1" """
        anna.node = network.spawn(
            anna.machine, "anna", "unshare", "-m", "sh", "-c", script, anna.program, anna.directory
        )
        owner.wait_for_node()
        return owner.ask("/v1/status")["network"]

    stop_with_plan(owner, NEW_NETWORK)
    assert start_shut_in() == "at-anna"
    assert owner.ask("/v1/node")["code"] == "not_installed"
    stop_with_plan(owner, NEW_NETWORK)
    assert anna.run("run", "--install-only").returncode == 0
    assert start_shut_in() == "second"

    assert owner.refusal("/v1/node", {"action": "sign_again"} | PASSWORD) == "not_needed"
    assert Visitor(anna).refusal("/v1/node", {"action": "restart"}) == "no_token"
    assert owner.ask("/v1/node", {"action": "restart"})["state"] == "restarting"
    wait("the restart", 60, lambda: owner.ask("/v1/node")["state"] == "idle")
