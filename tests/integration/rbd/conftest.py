import pytest


@pytest.fixture
def data_pool(cluster, pool):
    """A second pool, for the data of images in `pool`."""
    name = f"{pool}.data"
    cluster.create_pool(name)
    yield name
    cluster.remove_pool(name)
