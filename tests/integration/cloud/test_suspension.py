"""The saved memory of real guests: it is encrypted, and no failure loses it."""

import pytest

from harness.compute_hosts import VERSION, Site
from harness.process import run
from harness.wait import wait_until

pytestmark = pytest.mark.long

# The guest's firmware has it in its memory.
MARKER = b"SeaBIOS"


class Host(Site):
    """A cloud with one host. Its guests print a dot for each write to their disks."""

    def virsh(self, *words):
        return run("virsh --connect", self.uri, *words).strip()

    @property
    def save_folder(self):
        return self.cluster.dir / "libvirt/lib/qemu/save"

    def boot_number(self, server):
        """It lies in the guest's memory, and rises if the guest boots anew."""
        return self.virsh("qemu-monitor-command", "--hmp", server["id"], "xp /1xb 0x8000").split()[-1]

    def wait_for_writes(self, server):
        console = self.cluster.dir / f"agent/servers/{server['id']}/console.log"
        before = console.read_text().count(".")
        wait_until("the guest to write", lambda: console.read_text().count(".") > before + 20)

    def assert_resumes(self, server):
        self.begin(server, "resume")
        self.wait_until_active(server)
        self.wait_for_writes(server)
        assert self.boot_number(server) == "0x01"
        assert not list(self.save_folder.iterdir())

    def begin(self, server, action):
        self.cloud.ok("POST", f"{self.cloud.paths['server']}/{server['id']}/action", {action: None}, VERSION)

    def wait_until_active(self, server):
        """It may show an error until then."""
        wait_until("the server to be active", lambda: self.cloud.find("server", server["id"])["status"] == "ACTIVE")

    def wait_for_fault(self, server, text):
        def has_it():
            shown = self.cloud.find("server", server["id"])
            return shown["status"] == "ERROR" and text in shown["fault"]["message"]

        wait_until(f"the fault {text}", has_it)


@pytest.fixture(scope="module")
def host(module_cluster):
    return Host(module_cluster, "--osds 1")


@pytest.fixture
def server(host, name):
    server = host.boot(name)
    host.wait_for_writes(server)
    yield server
    host.delete_servers()


def test_the_memory_is_encrypted_and_outlasts_all_daemons(host, server):
    host.act(server, {"suspend": None}, "SUSPENDED")
    assert host.virsh("domstate", server["id"]) == "shut off"
    [file] = host.save_folder.iterdir()
    assert file.stat().st_size > 500_000
    assert MARKER not in file.read_bytes()

    host.cluster.kill("agent", "libvirtd", "cloud")
    host.cluster.up()
    host.assert_resumes(server)

    host.act(server, {"suspend": None}, "SUSPENDED")
    host.cluster.down()
    host.cluster.up()
    host.assert_resumes(server)


def test_a_hard_reboot_and_a_deletion_discard_it(host, server):
    host.act(server, {"suspend": None}, "SUSPENDED")
    host.act(server, {"reboot": {"type": "HARD"}}, "ACTIVE")
    host.wait_for_writes(server)
    assert host.boot_number(server) == "0x02"
    assert not list(host.save_folder.iterdir())

    host.act(server, {"suspend": None}, "SUSPENDED")
    host.delete_servers()
    assert not list(host.save_folder.iterdir())


def test_a_managed_save_of_an_earlier_release_resumes(host, server):
    """Its server has no file of ours. The marker is in the clear here, so the other test would find it."""
    host.cluster.kill("agent")
    host.begin(server, "suspend")
    host.virsh("managedsave", server["id"])
    [file] = host.save_folder.iterdir()
    assert MARKER in file.read_bytes()

    host.cluster.up()
    host.cloud.until("server", server["id"], "SUSPENDED")
    host.assert_resumes(server)


def test_a_full_disk_leaves_the_guest_resumable(host, server):
    run("mount -t tmpfs -o size=256k tmpfs", host.save_folder)
    try:
        host.begin(server, "suspend")
        host.wait_for_fault(server, "No space left on device")
        host.assert_resumes(server)

        # With room, the next try succeeds.
        host.begin(server, "suspend")
        host.wait_for_fault(server, "No space left on device")
        run("mount -o remount,size=64m", host.save_folder)
        wait_until("the next try", lambda: host.cloud.find("server", server["id"])["status"] == "SUSPENDED")
        host.assert_resumes(server)
    finally:
        run("umount", host.save_folder)


def test_the_agent_may_die_while_libvirt_saves(host, server):
    host.begin(server, "suspend")
    # A pause would miss the stream, which is short. The test's time limit catches a hang.
    while not any(host.save_folder.iterdir()):
        pass
    host.cluster.kill("agent")

    host.cluster.up()
    host.cloud.until("server", server["id"], "SUSPENDED")
    host.assert_resumes(server)


def test_a_damaged_file_starts_no_guest(host, server):
    host.act(server, {"suspend": None}, "SUSPENDED")
    [file] = host.save_folder.iterdir()
    whole = file.read_bytes()
    file.write_bytes(whole[:400_000] + bytes([whole[400_000] ^ 1]) + whole[400_001:])

    host.begin(server, "resume")
    host.wait_for_fault(server, "it is damaged")
    assert host.virsh("domstate", server["id"]) == "shut off"

    file.write_bytes(whole)
    host.wait_until_active(server)
    host.wait_for_writes(server)
    assert host.boot_number(server) == "0x01"
