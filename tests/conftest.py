"""Gives every test the fixtures and hooks of the harness."""

import sys

import pytest

sys.dont_write_bytecode = True
pytest.register_assert_rewrite("harness")
pytest_plugins = ["harness.hooks", "harness.fixtures"]
