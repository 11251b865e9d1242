"""What happens around the tests: namespaces, the long form, crashes of daemons, and the logs of a failure."""

import os
import shutil
import sys
from collections.abc import Generator
from pathlib import Path
from typing import Any

import pytest

from harness.built import IS_LONG, TARGET
from harness.cluster import Cluster

# The clusters that exist now.
CLUSTERS: list[Cluster] = []
# The folders of the network labs that exist now.
LAB_FOLDERS: list[Path] = []

LOG_LINES = 25

# The shell stays as the first process, which reaps the daemons. With its end the kernel kills all that are left.
ISOLATE = """ip link set lo up
mkdir -p /run/netns
mount -t tmpfs netns /run/netns
"$@"
exit $?"""

ENVIRONMENT = {
    "LOLIGO_ISOLATED": "1",
    # Only `up --steward` starts a steward.
    "LOLIGO_NO_STEWARD": "1",
    "LOLIGO_COUNT_HEAP": "1",
    "PYTHONDONTWRITEBYTECODE": "1",
    # No client looks for keys anywhere but in its environment.
    "AWS_EC2_METADATA_DISABLED": "true",
    "AWS_CONFIG_FILE": "/dev/null",
    "AWS_SHARED_CREDENTIALS_FILE": "/dev/null",
}


def leads_elsewhere(variable: str) -> bool:
    """Whether it could send a client to the developer's own cluster, cloud or proxy."""
    is_proxy = variable.lower().endswith("_proxy")
    return is_proxy or variable.startswith(("OS_", "AWS_")) or variable in ("CEPH_CONF", "CEPH_ARGS", "LOLIGO_DIR")


@pytest.hookimpl(tryfirst=True)
def pytest_cmdline_main(config: pytest.Config) -> None:
    """Starts pytest again with a network, mounts and processes of its own."""
    if "LOLIGO_ISOLATED" in os.environ:
        return

    # These run no test.
    if config.option.help or config.option.collectonly or config.option.showfixtures:
        return

    if os.geteuid() != 0:
        raise pytest.UsageError("these tests mount file systems and make networks, so they need root")

    # Otherwise the new process would print into this one's capture.
    config.pluginmanager.getplugin("capturemanager").stop_global_capturing()

    inherited = {name: value for name, value in os.environ.items() if not leads_elsewhere(name)}
    unshare = ["unshare", "--net", "--mount", "--pid", "--mount-proc", "--kill-child", "sh", "-ec", ISOLATE, "sh"]
    again = [sys.executable, "-m", "pytest", *config.invocation_params.args]
    os.execvpe("unshare", unshare + again, inherited | ENVIRONMENT)


def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    for item in items:
        if item.get_closest_marker("long") and not IS_LONG:
            item.add_marker(pytest.mark.skip(reason="the long tier runs it"))


@pytest.hookimpl(trylast=True)
def pytest_runtest_call() -> None:
    """After a test that has passed so far, no daemon may have died by itself."""
    for cluster in CLUSTERS:
        assert cluster.crashed() == [], f"daemons of {cluster.dir} have died"


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_makereport(item: pytest.Item) -> Generator[None, Any, None]:
    """Shows the ends of the logs with a failure, and keeps them whole in `target/test/failed`."""
    report = (yield).get_result()
    if not report.failed:
        return

    logs = [log for cluster in CLUSTERS for log in sorted(cluster.dir.glob("log/*.log"))]
    logs += [log for folder in LAB_FOLDERS for log in sorted(folder.glob("*/*.log"))]
    if folder := getattr(item, "funcargs", {}).get("tmp_path"):
        logs += sorted([*folder.glob("*.log"), *folder.glob("*/*.log")])

    kept = TARGET / "test/failed" / item.originalname[:100]
    shutil.rmtree(kept, ignore_errors=True)
    for log in logs:
        copy = kept / log.relative_to("/tmp" if log.is_relative_to("/tmp") else "/")
        copy.parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(log, copy)
        report.sections.append((str(copy), tail(copy)))


def tail(log: Path) -> str:
    return "\n".join(log.read_text(errors="replace").splitlines()[-LOG_LINES:])
