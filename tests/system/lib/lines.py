"""Bad lines between the nodes of a cluster that have machines of their own."""

import collections
import contextlib
import fcntl
import random
import select
import struct
import threading
import time

from . import internet

TUNSETIFF, IFF_TUN, IFF_NO_PI = 0x400454CA, 0x0001, 0x1000


@contextlib.contextmanager
def unheard(senders, receivers):
    """Packets from the senders to the receivers are lost meanwhile. The other direction works."""
    rules = [f"from {sender.ip} to {receiver.ip} blackhole" for sender in senders for receiver in receivers]
    internet.sh("; ".join(f"ip rule add {it}" for it in rules))
    yield
    internet.sh("; ".join(f"ip rule del {it}" for it in rules))


@contextlib.contextmanager
def slow_lines(net, delay_seconds, loss=0):
    """Delays each packet between the nodes, and loses a share of them.

    Not every kernel has netem, so the packets take a detour through a TUN device and a thread.
    """
    is_over, chance, queue = threading.Event(), random.Random(7), collections.deque()

    def carry(device):
        while not is_over.is_set():
            if select.select([device], [], [], max(0, queue[0][0] - time.monotonic()) if queue else 0.1)[0]:
                packet = device.read(65536)
                if chance.random() >= loss:
                    queue.append((time.monotonic() + delay_seconds, packet))
            while queue and queue[0][0] <= time.monotonic():
                device.write(queue.popleft()[1])

    with open("/dev/net/tun", "r+b", buffering=0) as device:
        fcntl.ioctl(device, TUNSETIFF, struct.pack("16sH22x", b"slow", IFF_TUN | IFF_NO_PI))
        internet.sh("ip link set slow up; ip route add default dev slow table 7")
        # With this filter, the kernel would drop packets that come back from the detour.
        internet.sh("echo 0 | tee /proc/sys/net/ipv4/conf/*/rp_filter >/dev/null")
        for node in net:
            internet.sh(f"ip rule add iif {node.machine.name} table 7")
        thread = threading.Thread(target=carry, args=[device])
        thread.start()
        try:
            yield
        finally:
            is_over.set()
            thread.join()
