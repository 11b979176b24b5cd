"""A network runs over WireGuard with no TCP port open, as `docs/friends/addresses.md` says.

Tailscale is WireGuard, too. It is not run here, but its addresses are used, and names like those of its MagicDNS.
"""

import subprocess

import pytest
from lib.namespaces import PORT
from lib.waiting import wait

WIREGUARD_PORT = 51820
# The address of the first, second and third board, and the length of the prefix.
TAILSCALE_4 = ["100.64.0.7", "100.101.102.103", "100.127.255.1"], 10
TAILSCALE_6 = ["fd7a:115c:a1e0::1", "fd7a:115c:a1e0::6501:6667", "fd7a:115c:a1e0:ab12:4843:cd96:6258:b240"], 48
WIREGUARD = ["10.8.0.1", "10.8.0.2", "10.8.0.3"], 24


def wg(*words, text=""):
    return subprocess.run(["wg", *words], input=text, capture_output=True, text=True, check=True).stdout.strip()


def endpoint(ip):
    return f"[{ip}]:{PORT}" if ":" in ip else f"{ip}:{PORT}"


def homes_with_tunnels(network, plan):
    """Three boards, each with a tunnel to each other one. Returns them with their addresses in the VPN."""
    ips, length = plan
    addresses = {network.add_home(name): ip for name, ip in zip(["anna", "ben", "cleo"], ips, strict=True)}
    keys = {board: wg("genkey") for board in addresses}
    for board, ip in addresses.items():
        # All machines share /run, where wireguard-go has a socket with the name of the device.
        device = f"wg-{board.name}"
        network.spawn(board.machine, device, "wireguard-go", "--foreground", device)
        show = [*board.machine.prefix, "wg", "show", device]
        wait(device, 30, lambda show=show: subprocess.run(show, capture_output=True, check=False).returncode == 0)
        settings = f"[Interface]\nPrivateKey = {keys[board]}\nListenPort = {WIREGUARD_PORT}\n"
        for other in addresses.keys() - {board}:
            settings += f"[Peer]\nPublicKey = {wg('pubkey', text=keys[other])}\nAllowedIPs = {addresses[other]}\n"
            settings += f"Endpoint = {other.router.ip}:{WIREGUARD_PORT}\n"
        board.machine.sh(f"wg setconf {device} /dev/stdin", settings)
        board.machine.sh(f"ip address add {ip}/{length} dev {device}; ip link set {device} up")
        forward = f"iifname eth0 udp dport {WIREGUARD_PORT} dnat ip to {board.ip}"
        board.router.sh(f"nft add rule inet filter prerouting {forward}")
    return addresses


def assert_all_meet_in_the_vpn(network, addresses):
    anna, ben, cleo = addresses
    anna.admit(ben, cleo)

    def knows_the_others(board):
        members, others = board.members(), addresses.keys() - {board}
        assert all(addresses[it] in members.get(it.name, {}).get("ips", []) for it in addresses), members
        peers = board.ask("peers")["peers"]
        connected = {peer["name"]: peer["endpoint"].rpartition(":")[0].strip("[]") for peer in peers}
        assert connected == {other.name: addresses[other] for other in others}
        status = board.ask("status")
        ports = {port["endpoint"]: port["state"] for port in status["ports"]}
        assert (ports, status["wrong_name"]) == ({endpoint(addresses[board]): "open"}, None)
        return status["health"] == "healthy"

    for board in addresses:
        wait(f"{board} to meet the others", network.rounds(15), lambda board=board: knows_the_others(board))
    cleo.ask("write", "--wait", "through the tunnel")
    wait("the record at ben", network.rounds(1), lambda: "through the tunnel" in ben.say("read"))


@pytest.mark.parametrize("plan", [TAILSCALE_4, TAILSCALE_6, WIREGUARD], ids=["tailscale4", "tailscale6", "wireguard"])
def test_boards_that_listen_in_a_vpn_meet_there(network, plan):
    addresses = homes_with_tunnels(network, plan)
    anna, *friends = addresses
    anna.found("--listen", endpoint(addresses[anna]))
    advice = anna.say("invite")
    assert f"connect to {endpoint(addresses[anna])}" in advice
    assert "VPN" in advice
    for friend in friends:
        friend.join(anna.invite(), "--listen", endpoint(addresses[friend]))
    assert_all_meet_in_the_vpn(network, addresses)


def test_boards_that_listen_everywhere_meet_by_their_names_in_a_vpn(network):
    addresses = homes_with_tunnels(network, TAILSCALE_4)
    for (board, ip), ip6 in zip(addresses.items(), TAILSCALE_6[0], strict=True):
        name = f"{board.name}.tail1234.ts.net"
        network.name_server.names[name] = [ip, ip6]
        board.settings["public"] = f"{name}:{PORT}"
    anna, *friends = addresses
    anna.found()
    assert f"connect to anna.tail1234.ts.net:{PORT}" in anna.say("invite")
    for friend in friends:
        friend.join(anna.invite())
    assert_all_meet_in_the_vpn(network, addresses)
