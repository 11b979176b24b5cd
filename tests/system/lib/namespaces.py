"""Nodes as processes in network namespaces of their own, and links between them that can be cut.

The links are this program: each namespace has a TUN device whose packets it carries to the others, or drops, or holds
back. So TCP meets real silence, loss and delay, and nothing of it is left when the processes are gone.

`tests/system/partitions` and `tests/system/friends` use it. It needs root and /dev/net/tun.
"""

import ctypes
import fcntl
import heapq
import os
import random
import select
import signal
import socket
import struct
import subprocess
import sys
import threading
import time

PORT = 6969
CLONE_NEWNET = 0x40000000
SIOCADDRT, RTF_UP = 0x890B, 0x0001
TUNSETIFF, IFF_TUN, IFF_NO_PI = 0x400454CA, 0x0001, 0x1000
SIOCSIFADDR, SIOCSIFNETMASK, SIOCGIFFLAGS, SIOCSIFFLAGS, IFF_UP = 0x8916, 0x891C, 0x8913, 0x8914, 0x1
LIBC = ctypes.CDLL(None, use_errno=True)


def address(node):
    return f"10.77.0.{node}"


def configure(name, ip):
    """Gives an interface of this namespace its address, and switches it on."""
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as control:
        def request(code, text):
            place = struct.pack("!HH4s8x", 0, 0, socket.inet_aton(text))
            place = struct.pack("H", socket.AF_INET) + place[2:]
            fcntl.ioctl(control, code, struct.pack("16s16s", name, place))

        request(SIOCSIFADDR, ip)
        request(SIOCSIFNETMASK, "255.0.0.0" if name == b"lo" else "255.255.255.0")
        flags = fcntl.ioctl(control, SIOCGIFFLAGS, struct.pack("16sH14x", name, 0))
        flags = struct.unpack("16sH14x", flags)[1] | IFF_UP
        fcntl.ioctl(control, SIOCSIFFLAGS, struct.pack("16sH14x", name, flags))
        if name != b"lo":
            # All other addresses are behind the device, too: so a machine finds out which address of its own it uses.
            device = ctypes.create_string_buffer(name)
            anywhere = struct.pack("H14x", socket.AF_INET)
            route = struct.pack("Q16s16s16sHh4xQQh6xQQQH6x", 0, anywhere, anywhere, anywhere, RTF_UP, 0, 0, 0, 0,
                                ctypes.addressof(device), 0, 0, 0)
            fcntl.ioctl(control, SIOCADDRT, route)


def isolate(ip):
    """A new network namespace for this process; the device that is its only way out."""
    if LIBC.unshare(CLONE_NEWNET) != 0:
        raise OSError(ctypes.get_errno(), "unshare")
    device = os.open("/dev/net/tun", os.O_RDWR)
    fcntl.ioctl(device, TUNSETIFF, struct.pack("16sH14x", b"hn0", IFF_TUN | IFF_NO_PI))
    configure(b"hn0", ip)
    configure(b"lo", "127.0.0.1")
    return device


class Links:
    """Carries packets between the namespaces, in a thread."""

    def __init__(self, delay=0.0, loss=0.0):
        self.delay, self.loss = delay, loss
        self.devices = {}
        # Devices of machines that are gone. Only the thread that waits for them may close them.
        self.gone = []
        self.cut = set()
        self.late = []
        self.chance = random.Random(7)
        self.count = 0
        threading.Thread(target=self.carry, daemon=True).start()

    def join(self, ip, device):
        self.devices[ip] = device

    def leave(self, ip):
        self.gone.append(self.devices.pop(ip))

    def carry(self):
        while True:
            while self.gone:
                os.close(self.gone.pop())
            devices = dict(self.devices)
            wait = max(0.0, self.late[0][0] - time.monotonic()) if self.late else 0.05
            ready, _, _ = select.select(list(devices.values()), [], [], min(wait, 0.05))
            for device in ready:
                try:
                    self.take(os.read(device, 65536))
                except OSError:
                    continue
            while self.late and self.late[0][0] <= time.monotonic():
                _, _, target, packet = heapq.heappop(self.late)
                device = self.devices.get(target)
                if device is not None:
                    try:
                        os.write(device, packet)
                    except OSError:
                        pass

    def take(self, packet):
        if packet[0] >> 4 != 4:
            return
        source, target = socket.inet_ntoa(packet[12:16]), socket.inet_ntoa(packet[16:20])
        if (source, target) in self.cut or self.chance.random() < self.loss:
            return
        self.count += 1
        heapq.heappush(self.late, (time.monotonic() + self.delay, self.count, target, packet))


def spawn(command, ip, links, log, environment=None):
    """Runs a command in a namespace with this address. Returns its process id."""
    ours, theirs = socket.socketpair()
    child = os.fork()
    if child == 0:
        try:
            device = isolate(ip)
            socket.send_fds(theirs, [b"x"], [device])
            output = os.open(log, os.O_CREAT | os.O_WRONLY | os.O_APPEND)
            os.dup2(output, 1)
            os.dup2(output, 2)
            os.environ.update(environment or {})
            os.execv(command[0], command)
        except OSError as error:
            print(f"{command[0]}: {error}", file=sys.stderr)
        os._exit(1)
    theirs.close()
    _, devices, _, _ = socket.recv_fds(ours, 1, 1)
    ours.close()
    links.join(ip, devices[0])
    return child


def inside(child):
    """For `preexec_fn`: the command runs on the machine of this process."""
    def enter():
        with open(f"/proc/{child}/ns/net") as space:
            if LIBC.setns(space.fileno(), CLONE_NEWNET) != 0:
                raise OSError(ctypes.get_errno(), "setns")
    return enter


def stop(child, ip, links):
    """Ends a process that `spawn` has started."""
    os.kill(child, signal.SIGTERM)
    os.waitpid(child, 0)
    links.leave(ip)


def binary():
    """The program: that of HYPERNODE, or built now. Ends this script if there can be no namespaces."""
    if os.geteuid() != 0 or not os.path.exists("/dev/net/tun"):
        print("skipped, network namespaces cannot be made here")
        raise SystemExit(0)
    os.chdir(os.path.dirname(os.path.abspath(__file__)) + "/../../..")
    found = os.environ.get("HYPERNODE")
    if not found:
        subprocess.run(["cargo", "build", "--locked", "--release"], check=True)
        found = "target/release/hypernode"
    return os.path.abspath(found)
