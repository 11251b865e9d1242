"""Runs openstacksdk's functional tests of our services, and judges them by sdk_expected.txt.

usage: sdk_run.py CLOUD_DIR [REGEX]
"""

import importlib
import os
import pathlib
import re
import sys
import time
import types
import unittest

from tenants import add_private_network, furnish

from harness.suite import Group, flatten, judge, name_of

PACKAGE = "openstack.tests.functional"
# The least passes of each group, in a run without a pattern.
GROUPS = {"identity": 16, "image": 22, "block_storage": 20, "compute": 16, "network": 101, "placement": 1, "cloud": 147}

folder, pattern = pathlib.Path(sys.argv[1]), sys.argv[2] if sys.argv[2:] else ""
os.environ |= {"OS_CLIENT_CONFIG_FILE": str(furnish(folder)), "OS_TEST_TIMEOUT": "300", "OS_LOG_CAPTURE": "1"}
os.environ |= {"OPENSTACKSDK_FUNC_TEST_TIMEOUT": "60", "PATH": f"{pathlib.Path(sys.executable).parent}:{os.environ['PATH']}"}
add_private_network(folder)
# The tests share their projects, and one uploads a file of the SDK's repository.
os.environ.setdefault("WORKERS", "1")
os.chdir(folder)
pathlib.Path("CONTRIBUTING.rst").write_text("no guest" * 512)
# The SDK polls every two seconds.
clock = vars(time) | {"sleep": lambda seconds: time.sleep(min(seconds, 0.3))}
importlib.import_module("openstack.utils").time = types.SimpleNamespace(**clock)

root, loader = pathlib.Path(importlib.import_module(PACKAGE).__file__).parent, unittest.TestLoader()
tests = [test for group in GROUPS for test in flatten(loader.discover(root / group, top_level_dir=root.parents[2]))]
assert not loader.errors, f"FAILED: {loader.errors[0]}"
tests = [test for test in tests if re.search(pattern, name_of(test))]
expected = pathlib.Path(__file__).parent / "sdk_expected.txt"
groups = [Group(name, f"{PACKAGE}.{name}.", 0 if pattern else least) for name, least in GROUPS.items()]
sys.exit(not judge(tests, expected, groups, folder / "log/sdk.tsv"))
