"""A node on a disk that is full, read-only, missing or copied.

Nothing that it has acknowledged is lost, it says what is wrong and what to do, and it goes on when it can.
"""

import json
import shutil

import pytest
from lib.cluster import Cluster
from lib.commands import REPOSITORY, attempt, run
from lib.waiting import wait

IO_ERROR = 74


@pytest.fixture
def net(network):
    """A network of one node. It is not founded yet, so that a test can mount the node's disk first."""
    return Cluster(network, 1)


def fill(disk, bytes_left=0):
    # This fails if the node takes the last bytes first.
    attempt("sh", "-c", f"head -c {shutil.disk_usage(disk).free - bytes_left} /dev/zero >>{disk}/ballast")


def wait_for_blocks(node):
    """Waits until the node has forged two more blocks, and returns its tip."""
    before = wait("the node", 90, node.status, pause=0.2)["tip"]["height"]
    return wait("blocks", 90, lambda: (tip := node.status()["tip"])["height"] > before + 1 and tip)


def failure(node):
    """What `status` says if the node is worse than degraded."""
    done = node.attempt("status")
    return done.stdout + done.stderr if done.returncode > 1 else ""


def stop_cleanly(node):
    node.stop()
    assert node.process.wait() == 0


def assert_fails(code, *words, saying=""):
    done = attempt(*words, seconds=60)
    assert done.returncode == code and saying in done.stdout + done.stderr, done


def assert_makes_no_node(net, disk):
    assert_fails(IO_ERROR, net[1].program, "key", "new", disk / "second.pem")
    assert_fails(IO_ERROR, net[1].program, "init", "--network", net.file, "--dir", disk / "second")


def test_database_goes_on_after_a_full_disk(network):
    disk = network.directory / "disk"
    network.mount_tmpfs(disk, 4)
    # With the packages of a plain `cargo test`, so that its build is reused.
    words = ["cargo", "test", "--locked", "--test", "it", "--", "--exact", "store::store_goes_on_after_a_refused_write"]
    assert "1 passed" in run("env", "-C", REPOSITORY, f"HYPERNODE_TEST_SMALL_DISK={disk}", *words, seconds=None)


def test_commands_leave_no_half_files_on_a_full_disk(network, net):
    net.found(None)
    node, disk = net[1], network.directory / "disk"
    network.mount_tmpfs(disk, 1)
    fill(disk)
    assert_makes_no_node(net, disk)
    assert_fails(IO_ERROR, node.program, "pow-ledger", "new", disk / "dummy.db")
    assert_fails(IO_ERROR, node.program, "devnet", "--dir", disk / "devnet", "--nodes", "1", "--rounds", "1")
    assert not {it.name for it in disk.rglob("*")} & {"key.pem", "second.pem", "hypernode.toml", "dummy.db"}
    assert_fails(IO_ERROR, "sh", "-c", f'"$0" config example >{disk}/example.toml', node.program)
    # A write through a memory map would end a new node by a signal.
    assert_fails(IO_ERROR, "env", f"HYPERNODE_DATA_DIR={disk}/data", *node.command("run"), saying="no space is left")
    words = node.command("sign-state", "wait")
    assert_fails(IO_ERROR, "env", f"HYPERNODE_SIGN_DIR={disk}/sign", *words, saying="free some space")


def test_node_loses_nothing_on_a_full_disk(network, net):
    node, disk = net[1], net[1].directory
    network.mount_tmpfs(disk, 8)
    net.found(None, slots=4)
    # The node takes what its small files leave free as its reserve, which lasts for some twenty blocks.
    fill(disk, 80 * 1024)
    node.start()
    wait_for_blocks(node)
    fill(disk)
    said = wait("the failure", 90, lambda: failure(node))
    assert "no space is left" in said and "free some space" in said
    (disk / "ballast").unlink()
    wait("the recovery", 90, lambda: not failure(node))
    tip = wait_for_blocks(node)

    fill(disk)
    node.kill()
    # A sign state keeps its length, so it can be written when nothing else can.
    (net.directory / "export").write_text(node.run("sign-state", "export", "--retire"))
    node.run("sign-state", "wait")
    node.run("sign-state", "import", net.directory / "export")
    node.start()
    wait("the node to answer or to give up", 90, lambda: node.process.poll() is not None or node.status())
    (disk / "ballast").unlink()
    if node.process.poll() is not None:
        assert node.process.returncode == IO_ERROR
        node.start()
    wait_for_blocks(node)
    assert node.ask("block", str(tip["height"]))["hash"] == tip["hash"]

    halt_by_a_wrong_checkpoint(net, node)
    fill(disk)
    # The node's reserve has room for this.
    node.run("halt", "clear")
    assert node.run("halt", "show") == "not halted\n"
    (disk / "ballast").unlink()
    node.start()
    wait_for_blocks(node)
    stop_cleanly(node)


def halt_by_a_wrong_checkpoint(net, node):
    """Leaves the node stopped, and the network file as it was."""
    seal, original = wait("a seal", 90, lambda: node.ask("seal", "1")), net.file.read_text()
    stop_cleanly(node)
    entry = {key: seal[key] for key in ("index", "round", "height", "block")}
    entry |= {"state": "11" * 32, "history": seal["history_root"]}
    entry |= {key: seal[f"{key}_digest"] for key in ("registry", "signers", "voters")}
    lines = [f"{key} = {json.dumps(value)}" for key, value in entry.items()]
    net.file.write_text("\n".join([original, "[[checkpoint]]", *lines]))
    node.start()
    wait("the halt", 90, lambda: node.status()["health"] == "halted")
    stop_cleanly(node)
    net.file.write_text(original)


def test_node_loses_nothing_on_a_read_only_disk(network, net):
    node, disk = net[1], net[1].directory
    image = network.mount_ext4(disk, 24)
    net.found(None, slots=4)
    node.start()
    tip = wait_for_blocks(node)
    # This is what ext4 does when the medium fails.
    run("mount", "-o", "remount,abort", disk)
    wait("the failure", 90, lambda: "Read-only" in failure(node))
    node.stop()
    assert node.ask("sign-state", "show")["block"], "docs/operate/move.md advises to take the sign state along"
    assert_makes_no_node(net, disk)
    assert_fails(IO_ERROR, *node.command("run"))

    run("umount", disk)
    attempt("fsck.ext4", "-p", image)
    network.mount(image, disk)
    node.start()
    wait_for_blocks(node)
    assert node.ask("block", str(tip["height"]))["hash"] == tip["hash"]
    stop_cleanly(node)


def test_missing_disk_gets_no_database_in_its_place(network, net):
    net.found(None)
    node, disk = net[1], network.directory / "disk"
    node.config.write_text(node.config.read_text().replace('data_dir = "data"', f'data_dir = "{disk}/data"'))
    # The second disk is an empty one in the place of the first.
    for _ in range(2):
        network.mount_tmpfs(disk, 8)
        node.start()
        wait("the node", 90, node.status, pause=0.2)
        stop_cleanly(node)
        run("umount", disk)
        assert_fails(75, *node.command("run"), saying="is not mounted")
        assert_fails(2, *node.command("check"), saying="is not mounted")
        assert not any(disk.iterdir())
    (node.directory / "sign/data-disk").unlink()
    node.start()
    wait("a new database, which the owner has asked for", 90, node.status, pause=0.2)


def test_copied_sign_state_is_noticed_by_the_generation_of_its_inode(network, net):
    node, other = net[1], network.directory / "other"
    for disk in node.directory, other:
        # Such small inodes have no time of birth.
        network.mount_ext4(disk, 8, "-I", "128")
    net.found(None)
    node.run("sign-state", "wait")
    original = node.directory / "sign/sign-state"
    inode = original.stat().st_ino
    # Each file gets the next inode, so these take all before that of the original.
    for filler in range((other / "lost+found").stat().st_ino + 1, inode):
        (other / str(filler)).touch()
    run("cp", "-a", original, f"{original}.lock", other)
    assert (other / "sign-state").stat().st_ino == inode
    assert_fails(1, "env", f"HYPERNODE_SIGN_DIR={other}", *node.command("sign-state", "export"), saying="copy")
    node.run("sign-state", "export")
