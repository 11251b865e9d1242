"""The administrator of the shared cloud, with a steward beside it."""

import pytest

from harness.backups import User


@pytest.fixture(scope="session")
def shared_admin(shared_cloud, shared_cluster):
    shared_cluster.up("--steward")
    admin = User(shared_cloud.openrc)
    admin.add_flavor()
    return admin
