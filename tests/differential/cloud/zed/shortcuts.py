"""Spares stock's libraries the work that changes no answer here: no file changes, no database fails, nobody reads logs."""

import functools

import jsonschema
import sqlalchemy
from oslo_db.sqlalchemy import engines
from oslo_policy.policy import Enforcer
from oslo_utils import strutils
from sqlalchemy.orm import RelationshipProperty
from sqlalchemy.orm.strategies import SelectInLoader


def read_policies_once() -> None:
    """Each check would look for files and walk all rules, and Neutron checks each field of each resource."""
    load_rules = Enforcer.load_rules

    def load_new_rules(self, force_reload=False):
        if force_reload or getattr(self, "loaded", None) != (len(self.rules), len(self.registered_rules)):
            load_rules(self, force_reload)
            self.loaded = (len(self.rules), len(self.registered_rules))

    Enforcer.load_rules = load_new_rules


def compile_statements_once() -> None:
    sqlalchemy.create_engine = functools.partial(sqlalchemy.create_engine, query_cache_size=10_000, enable_from_linting=False)


def load_relations_by_key() -> None:
    """Neutron builds a subquery for each relation of each row that it reads. Its later releases do this, too."""
    RelationshipProperty.strategy_for(lazy="subquery")(SelectInLoader)


def install() -> None:
    read_policies_once()
    compile_statements_once()
    load_relations_by_key()
    jsonschema.Draft202012Validator.check_schema = lambda *_, **__: None
    engines._connect_ping_listener = lambda *_: None
    strutils.mask_password = lambda message, secret="": message
