"""Each module makes a lab of its own, as the fixture `lab`."""

import pytest


@pytest.fixture(autouse=True)
def balancers_go_with_their_test(lab):
    yield
    lab.delete_balancers()
