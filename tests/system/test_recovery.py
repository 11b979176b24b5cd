"""Kills, freezes and cuts off one, two or all of four members under steady writes, and times their recovery.

--size is the number of faults. With it, faults last 1 to 30 s, and all members must serve a write and a read within
10 s of each repair, which needs a machine that is not overloaded. benches/etcd-recovery does the same to etcd.
Without it, there are four short faults, and the members get a minute. Nobody may be banned in either case.

The variable SEED draws other faults, so that several runs can go side by side.
"""

from lib.cluster import Cluster
from lib.recovery import MEMBERS, RECOVERY_SECONDS, Outage, draw_faults, run_faults

SHORT_FAULTS = [
    [Outage(7, "freeze", 1), Outage(7, "freeze", 2)],
    [Outage(7, "freeze", 2), Outage(7, "freeze", 4)],
    [Outage(2, "kill", 1), Outage(8, "cut", 3)],
    [Outage(1, "kill", member) for member in range(1, MEMBERS + 1)],
]


def test_members_recover_and_ban_nobody(network, size):
    net = Cluster(network, MEMBERS, etcd="127.0.0.1:2379")
    net.found("programs", slots=5, own_machines=True)
    net.start()
    net.wait_for_switch()
    times = run_faults(net, draw_faults(size) if size else SHORT_FAULTS)
    assert not [line for node in net for line in node.log.read_text().splitlines() if "banned for" in line]
    assert not size or max(times) <= RECOVERY_SECONDS
