"""tree_model.py finds a wrong link count in a snapshot, unless stock's MDS may have caused it."""

import os
import sys
import tempfile
from pathlib import Path

sys.path.insert(0, str(Path(__file__).parent.parent))
import tree_model


def passes(path, surplus, under_stock):
    """Plants more links for a file in a snapshot, which is a plain copy here."""
    with tempfile.TemporaryDirectory() as scratch:
        folder, state = Path(scratch, "tree"), Path(scratch, "state.json")
        load = tree_model.Load(folder, 1)
        names = ["kept", "moved", "unlinked", "replaced", "replacing"]
        for name in names:
            load.create(name)
        (folder / ".snap").mkdir()
        load.snapshot()
        load.set_under_stock(under_stock)
        load.rename("moved", "elsewhere")
        load.remove("unlinked")
        load.rename("replacing", "replaced")
        tree_model.save(load, state)
        os.close(load.log)

        copy = folder / ".snap" / next(iter(load.snapshots))
        (copy / "crowd").mkdir()
        for name in [*names, "log"]:
            (copy / name).touch()
        for n in range(surplus):
            os.link(copy / path, Path(scratch, f"link{n}"))
        try:
            tree_model.check(folder, state)
        except SystemExit:
            return False
        return True


# No listing shows `.snap` in CephFS.
read_listing = tree_model.read_listing
tree_model.read_listing = lambda root: {p: v for p, v in read_listing(root).items() if not p.startswith(".snap")}

assert passes("kept", 0, under_stock=False)
assert not passes("kept", 1, under_stock=True)
for name in ("moved", "unlinked", "replaced"):
    assert passes(name, 1, under_stock=True), name
    assert not passes(name, 2, under_stock=True), name
    assert not passes(name, 1, under_stock=False), name
