"""The store and the administrator of a script's cloud, for the tests of what a project may do with its backups."""

import os
from pathlib import Path

from stewards import T

from harness.backups import Store, User

OWN = os.environ["OWN"]
STORE = Path(T, "near")
NEAR = Store(STORE, Path(T, "key"))


def set_up():
    """Gives the cloud a store and a flavor, and returns its administrator once the steward serves the API."""
    admin = User.administrator(Path(OWN))
    NEAR.backup("store add near")
    admin.add_flavor()
    admin.await_steward()
    return admin
