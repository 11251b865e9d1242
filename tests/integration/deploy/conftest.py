"""The lab of hosts with systemd."""

from collections.abc import Iterator

import pytest

from harness.lab import BUILD_COMMAND, Lab, has_root, opened


@pytest.fixture(scope="module")
def lab() -> Iterator[Lab]:
    """`lab.add` boots hosts. Calling a host runs a shell line there, which must print the other arguments."""
    if not has_root():
        pytest.fail(f"the lab has no root file system; make it once, with a network: {BUILD_COMMAND}", pytrace=False)

    with opened() as lab:
        yield lab
