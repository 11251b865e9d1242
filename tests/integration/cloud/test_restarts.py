"""Guests that crash or shut down under a real libvirt, with and without their agent."""

import signal

import pytest

from harness.compute_hosts import Site
from harness.process import kill, run, succeeds
from harness.wait import wait_for, wait_until

pytestmark = pytest.mark.long

ACPI_CONTROL_PORT = "0x604"
PVPANIC_PORT = "0x505"


class Host(Site):
    """A cloud with one host, whose guests are emulated."""

    def virsh(self, *words):
        return run("virsh --connect", self.uri, *words).strip()

    def state(self, server):
        return self.virsh("domstate", server["id"])

    def qemu(self, server):
        domain = server["OS-EXT-SRV-ATTR:instance_name"]
        return int((self.cluster.dir / f"libvirt/run/qemu/{domain}.pid").read_text())

    def write_port(self, server, width, port, value):
        """As the guest's kernel would. QEMU may be gone before virsh has its answer."""
        succeeds("virsh --connect", self.uri, "qemu-monitor-command", "--hmp", server["id"], f"o /{width} {port} {value}")

    def shut_down(self, server):
        """Powers off by ACPI, which works once the firmware has set that up."""

        def is_off():
            self.write_port(server, "h", ACPI_CONTROL_PORT, "0x2000")
            return self.state(server) == "shut off"

        wait_until("the guest to shut down", is_off)

    def crashes(self, server):
        """The texts of the crashes in the server's history, the newest first."""
        actions = self.cloud.openstack_json("server event list", server["id"])
        requests = [action["Request ID"] for action in actions if action["Action"] == "crash"]
        return [self.cloud.openstack("server event show -f json", server["id"], request) for request in requests]

    def wait_for_restart(self, server, crashes):
        wait_for("the crash's event", lambda: len(self.crashes(server)), crashes)
        wait_for("the guest to run", lambda: self.state(server), "running")
        return self.crashes(server)[0]


@pytest.fixture(scope="module")
def host(module_cluster):
    host = Host(module_cluster, "--steward")
    yield host
    host.delete_servers()


def test_a_guest_restarts_after_each_kind_of_crash(host, name):
    server = host.boot(name)

    kill(host.qemu(server))
    assert "without a shutdown. It restarts after 2 s." in host.wait_for_restart(server, 1)

    kill(host.qemu(server), by=signal.SIGTERM)
    assert "by a signal. It has crashed 2 times in a row." in host.wait_for_restart(server, 2)

    host.write_port(server, "b", PVPANIC_PORT, 1)
    assert "has panicked" in host.wait_for_restart(server, 3)

    def warnings():
        return " ".join(host.cluster.health_checks().get("CLOUD_SERVER_CRASHED", []))

    wait_until("the warning", lambda: server["id"] in warnings())
    assert f"server {server['id']} has crashed" in host.cluster.log("agent")
    assert host.cloud.find("server", name)["status"] == "ACTIVE"


def test_a_guest_that_shuts_down_stays_off(host, name):
    server = host.boot(name)

    host.shut_down(server)
    host.cloud.until("server", name, "SHUTOFF")
    assert host.crashes(server) == []


def test_an_agent_judges_the_ends_that_it_has_missed(host, name):
    crashed = host.boot(f"{name}-crashed")
    shut_down = host.boot(f"{name}-shut-down")

    host.cluster.kill("agent")
    kill(host.qemu(crashed))
    host.shut_down(shut_down)
    host.cluster.up()

    assert "without a shutdown" in host.wait_for_restart(crashed, 1)
    host.cloud.until("server", shut_down["id"], "SHUTOFF")
    assert host.crashes(shut_down) == []
