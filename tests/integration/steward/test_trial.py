"""A backup of `storage` has all RBD images. Its restored copy neither writes to the original's store nor speaks for it."""

import json

import pytest

from harness.alert_receivers import Mock
from harness.backups import NEVER, Store, assert_has, write
from harness.cluster import loligo, loligo_refuses
from harness.wait import wait_until

SMALL = "--osds 1 --osd-size 1G --steward"
PAUSED = "STEWARD_PAUSED"


@pytest.fixture
def real(own_cluster):
    cluster = own_cluster()
    cluster.up(SMALL)
    cluster.create_pool("disks", pgs=1)
    loligo("rbd create -s 8M disks/one")
    write("disks/one", 1)
    return cluster


@pytest.fixture
def store(real, tmp_path):
    store = Store(tmp_path / "store", tmp_path / "key")
    store.backup("store add here")
    return store


@pytest.fixture
def mock(tmp_path):
    mock = Mock(tmp_path)
    yield mock
    mock.close()


def test_the_whole_storage_has_each_image_that_is_not_excluded_by_name(real, store, own_cluster):
    real.ceph("osd pool create untagged 1")
    real.create_pool("scratch", pgs=1)
    loligo("rbd namespace create disks/inner")
    for image in "disks/inner/two", "untagged/three", "disks/cache", "scratch/four":
        loligo("rbd create -s 8M", image)
    write("disks/inner/two", 2)

    store.backup("create storage except:pool:scratch except:rbd:disks/cache")
    saved = {backup["item"] for backup in store.backups("rbd:")}
    assert saved == {"rbd:disks/one", "rbd:disks/inner/two", "rbd:untagged/three"}
    store.refuses("needs a backup of cloud or storage", "create pool:disks except:rbd:disks/cache")
    real.down()

    own_cluster().up("--osds 1 --osd-size 1G")
    store.backup("restore-all")
    assert_has("disks/one", 1)
    assert_has("disks/inner/two", 2)
    assert loligo("rbd ls untagged").split() == ["three"]


def test_a_copy_is_paused_until_its_original_is_declared_gone_and_no_restore_chooses_between_them(real, store, mock, own_cluster):
    loligo("schedule add nightly backup storage pool:disks --store here", *NEVER)
    mock.add_target("watchdog", "--format", "heartbeat")
    loligo("schedule run nightly")
    original = real.ceph("fsid").strip()
    real.down()
    mock.requests.clear()

    copy = own_cluster()
    copy.up(SMALL)
    store.backup("restore-all")
    [warning] = wait_until("the warning", lambda: copy.health_checks().get(PAUSED))
    assert original in warning
    loligo_refuses(1, "loligo steward resume", "schedule run nightly")
    store.refuses("loligo steward resume", "create rbd:disks/one")
    store.refuses("loligo steward resume", "forget --of-cluster", original)
    store.refuses("is this cluster", "forget --of-cluster", copy.ceph("fsid").strip())
    assert json.loads(loligo("schedule list --json"))["runs"] == {}
    assert not mock.requests

    loligo("steward resume")
    wait_until("a heartbeat", lambda: mock.requests["watchdog"])
    wait_until("the warning to end", lambda: PAUSED not in copy.health_checks())
    write("disks/one", 2)
    loligo("schedule run nightly")

    loligo("rbd trash mv disks/one")
    store.refuses(original, "restore-all")
    store.backup("restore-all", original)
    assert_has("disks/one", 1)
    assert json.loads(loligo("schedule list --json"))["paused"] == []
