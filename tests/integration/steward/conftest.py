from pathlib import Path

import pytest

from harness.process import run


@pytest.fixture
def emulated(tmp_path):
    """Hides KVM in the mounts of this run, as the demo does. `up` would else build a guest to try it."""
    has_kvm = Path("/dev/kvm").exists()
    if has_kvm:
        (tmp_path / "kvm").touch(mode=0)
        run("mount --bind", tmp_path / "kvm", "/dev/kvm")

    yield
    if has_kvm:
        run("umount /dev/kvm")
