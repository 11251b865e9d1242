"""An agent's folder on another machine would run the same guests a second time."""

import shutil
import uuid
from pathlib import Path

from harness.built import LOLIGO
from harness.cloud import Login
from harness.wait import LIMIT_SECONDS, wait_until

AS_MACHINE = 'mount --bind "$0" /etc/machine-id; exec "$@"'


def test_a_copy_of_an_agents_folder_needs_a_secret_of_its_own(own_cluster, background):
    cluster = own_cluster()
    cluster.up("--osds 1 --osd-size 1G --cloud --fake-hypervisor")
    cloud = Login.administrator(cluster.dir)

    def admit(folder):
        Path(folder, "secret").write_text(cloud.ok("POST", "/compute/agents", {"agent": {"host": "host"}})["agent"]["secret"])

    def start(machine):
        """The agent, and whether it serves."""
        socket = Path(machine, "agent.asok")
        socket.unlink(missing_ok=True)

        flags = ["--dir", machine, "--host", "host", "--cloud", f"http://{cloud.address}/compute"]
        agent = background.start(
            machine, "unshare --mount sh -ec", AS_MACHINE, f"{machine}.id", LOLIGO, "agent", "-d", "--fake", *flags
        )
        wait_until(f"the agent of {machine}", lambda: socket.exists() or agent.poll() is not None)
        return agent, agent.poll() is None

    for machine in "original", "clone":
        Path(f"{machine}.id").write_text(uuid.uuid4().hex)
    Path("original").mkdir()
    admit("original")

    for _ in range(2):
        agent, serves = start("original")
        assert serves
        agent.terminate()
        agent.wait(LIMIT_SECONDS)

    shutil.copytree("original", "clone", ignore=shutil.ignore_patterns("*.asok"))
    assert not start("clone")[1]
    assert "comes from another machine" in background.log("clone")

    # This shuts the original out.
    admit("clone")
    assert start("clone")[1]
