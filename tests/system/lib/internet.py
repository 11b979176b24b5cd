"""A small internet made of network namespaces: machines with IPv4 and IPv6, a name server, and home routers with NAT and a firewall.

`tests/system/homes` uses it. The calling process must have network, mount and PID namespaces of its own. Its network is the backbone, so the public
addresses here lead nowhere else, and nothing is left when it ends.
"""

import ipaddress
import os
import socket
import struct
import subprocess
import threading
import time
import uuid

GATEWAY = {4: "11.0.0.1", 6: "fe80::1"}
NAME_SERVERS = ["11.0.0.53", "2a00::53"]
BOOT_SECONDS = 5

# The chains that are empty here are filled by miniupnpd.
ROUTER_RULES = """
table inet filter {
    chain miniupnpd { }
    chain prerouting_miniupnpd { }
    chain postrouting_miniupnpd { }
    chain input { type filter hook input priority 0; iifname eth0 meta l4proto tcp drop; }
    chain forward { type filter hook forward priority 0; policy drop; iifname lan accept; ct state established,related accept; ct status dnat accept; jump miniupnpd; }
    chain prerouting { type nat hook prerouting priority -100; jump prerouting_miniupnpd; }
    chain postrouting { type nat hook postrouting priority 100; meta nfproto ipv4 oifname eth0 masquerade; }
}
"""
MINIUPNPD = """ext_ifname=eth0
listening_ip=lan
enable_natpmp=yes
enable_upnp=no
upnp_table_name=filter
upnp_nat_table_name=filter
upnp_forward_chain=miniupnpd
upnp_nat_chain=prerouting_miniupnpd
upnp_nat_postrouting_chain=postrouting_miniupnpd
allow 1024-65535 0.0.0.0/0 1024-65535
"""
# New IPv6 addresses are usable at once, without the search for duplicates.
SETUP = "ip link set lo up; echo 0 >/proc/sys/net/ipv6/conf/default/accept_dad"
FORWARD = "echo 1 >/proc/sys/net/ipv4/ip_forward; echo 1 >/proc/sys/net/ipv6/conf/all/forwarding"


def sh(script, prefix=(), text=None):
    subprocess.run([*prefix, "sh", "-ec", script], input=text, text=True, check=True)


def version(ip):
    return ipaddress.ip_address(ip).version


def begin():
    """Makes this namespace the backbone. Returns its name server."""
    sh(f"mount -t tmpfs none /run; {SETUP}; {FORWARD}")
    # The file may be a link into /run.
    settings = os.path.realpath("/etc/resolv.conf")
    sh(f"mkdir -p {os.path.dirname(settings)}; [ -e {settings} ] || touch {settings}; cat >/run/names; mount --bind /run/names {settings}",
       text="".join(f"nameserver {ip}\n" for ip in NAME_SERVERS))
    # Packets to addresses that nobody has get no answer, as on the real internet.
    sh("ip route add blackhole default; ip -6 route add blackhole default")
    for ip in [GATEWAY[4], *NAME_SERVERS]:
        # Without nodad, an IPv6 address cannot be bound for a moment.
        sh(f"ip address add {ip} dev lo {'nodad' if version(ip) == 6 else ''}")
    return NameServer()


class Machine:
    """A namespace with one cable, to the backbone or to a home router. It has no address yet."""

    def __init__(self, name, router=None):
        self.name, self.router, self.routes = name, router, []
        self.prefix = ["ip", "netns", "exec", name]
        sh(f"ip netns add {name}")
        self.sh(SETUP)
        cable = f"ip link add name {name} type veth peer name eth0 netns {name}; ip link set dev {name} up"
        if router:
            router.sh(f"{cable} master lan")
        else:
            sh(f"{cable}; ip address add {GATEWAY[6]}/64 dev {name}")
        self.sh("ip link set eth0 up")

    def sh(self, script, text=None):
        sh(script, self.prefix, text)

    def boot(self):
        """From now on its programs see a kernel that has just started: a new boot id, and an uptime of a few seconds."""
        boot_id, offset = uuid.uuid4(), BOOT_SECONDS - int(time.monotonic())
        sh(f"echo {boot_id} >/run/{boot_id}")
        # `ip netns exec` gives each program mounts of its own.
        script = f'mount -n --bind /run/{boot_id} /proc/sys/kernel/random/boot_id; exec "$@"'
        self.prefix += ["sh", "-ec", script, "boot", "unshare", "--time", f"--boottime={offset}", f"--monotonic={offset}"]

    def set_addresses(self, *ips):
        """The machine loses its addresses and gets these."""
        self.sh("ip address flush dev eth0 scope global; ip route flush exact 0/0; ip -6 route flush exact ::/0")
        while self.routes:
            sh(f"ip route del {self.routes.pop()}")
        for ip in ips:
            if self.router:
                length, gateway = (24, "192.168.1.1") if version(ip) == 4 else (64, GATEWAY[6])
                self.sh(f"ip address add {ip}/{length} dev eth0; ip route add default via {gateway} dev eth0")
            else:
                self.sh(f"ip address add {ip} dev eth0; ip route add default via {GATEWAY[version(ip)]} dev eth0 onlink")
                self.routes.append(f"{ip} dev {self.name}")
                sh(f"ip route add {self.routes[-1]}")


class Router(Machine):
    """The router of home number N: 12.N.0.1 outside, 192.168.1.0/24 and 2a01:N::/64 inside. It lets no connection in."""

    def __init__(self, number):
        super().__init__(f"router{number}")
        self.number, self.ip, self.prefix6 = number, f"12.{number}.0.1", f"2a01:{number}::"
        self.set_addresses(self.ip, f"2a02:{number}::1")
        sh(f"ip route add {self.prefix6}/64 via 2a02:{number}::1 dev {self.name} onlink")
        self.sh(f"{FORWARD}; ip link add name lan address 02:00:00:00:00:01 type bridge mcast_snooping 0; ip link set lan up")
        for ip in ["192.168.1.1/24", f"{self.prefix6}1/64", f"{GATEWAY[6]}/64"]:
            self.sh(f"ip address add {ip} dev lan")
        self.sh("nft -f -", ROUTER_RULES)

    def forward(self, port, ip):
        """Its owner forwards a port by hand."""
        self.sh(f"nft add rule inet filter prerouting iifname eth0 tcp dport {port} dnat ip to {ip}")

    def lose_forwarding(self):
        """It is reset to its factory settings. It also picks random ports now, so no hole can be punched."""
        self.sh("nft flush chain inet filter prerouting")
        self.sh("nft add rule inet filter prerouting jump prerouting_miniupnpd")
        self.sh("nft insert rule inet filter postrouting meta nfproto ipv4 oifname eth0 masquerade fully-random")
        self.forget_connections()

    def change_address(self):
        """Its provider gives it another IPv4 address. Packets to the old one are lost, and forwarded ports stay."""
        self.ip = str(ipaddress.ip_address(self.ip) + 256)
        self.set_addresses(self.ip, f"2a02:{self.number}::1")
        self.forget_connections()

    def forget_connections(self):
        self.sh("conntrack --flush 2>/dev/null")

    def answer_pcp(self, miniupnpd, log):
        """Runs the program with which OpenWrt and many other routers answer PCP and NAT-PMP."""
        sh(f"cat >/run/{self.name}.conf", text=MINIUPNPD)
        command = [miniupnpd, "-d", "-f", f"/run/{self.name}.conf", "-P", f"/run/{self.name}.pid"]
        subprocess.Popen(self.prefix + command, stdout=log, stderr=log)


class NameServer:
    """Answers DNS questions. `names` has a list of addresses for each name, `delays` the seconds that the answer takes (None: for ever)."""

    def __init__(self):
        self.names, self.delays, self.asked = {}, {}, []
        for ip in NAME_SERVERS:
            server = socket.socket(socket.AF_INET if version(ip) == 4 else socket.AF_INET6, socket.SOCK_DGRAM)
            server.bind((ip, 53))
            threading.Thread(target=self.serve, args=[server], daemon=True).start()

    def serve(self, server):
        while True:
            question, client = server.recvfrom(512)
            labels, at = [], 12
            while question[at]:
                labels.append(question[at + 1:at + 1 + question[at]].decode())
                at += 1 + question[at]
            name, kind = ".".join(labels), question[at + 2]
            self.asked.append(name)
            found = [ipaddress.ip_address(ip).packed for ip in self.names.get(name, []) if {4: 1, 6: 28}[version(ip)] == kind]
            flags = 0x8180 if name in self.names else 0x8183
            answer = question[:2] + struct.pack("!5H", flags, 1, len(found), 0, 0) + question[12:at + 5]
            answer += b"".join(struct.pack("!3HIH", 0xC00C, kind, 1, 0, len(ip)) + ip for ip in found)
            if (delay := self.delays.get(name, 0)) is not None:
                threading.Timer(delay, server.sendto, [answer, client]).start()


class Victim:
    """A server on the backbone that has nothing to do with the network. It counts the connections that it gets."""

    def __init__(self, ip, port):
        sh(f"ip address add {ip} dev lo")
        self.count, self.server = 0, socket.create_server((ip, port))
        threading.Thread(target=self.serve, daemon=True).start()

    def serve(self):
        while True:
            self.server.accept()[0].close()
            self.count += 1
