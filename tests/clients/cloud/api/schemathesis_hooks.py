"""schemathesis' hooks: most requests name things that exist, or all would end at the first look-up."""

import itertools
import json
import os

import schemathesis

PARAMETERS = json.loads(os.environ["PATH_PARAMETERS"])
COUNT = itertools.count()

schemathesis.serializer.alias("application/openstack-images-v2.1-json-patch", "application/json")


@schemathesis.hook
def before_call(_context, case, **_):
    if next(COUNT) % 5:
        case.path_parameters = PARAMETERS[case.operation.path]


@schemathesis.hook
def filter_failure(_context, _failure, case, response):
    """OpenAPI cannot say that a response's body is optional, so the description says it by an extension."""
    described = case.operation.definition.raw["responses"].get(str(response.status_code), {})
    return bool(response.content) or not described.get("x-may-be-empty")
