"""volume_api.py FOLDER METHOD PATH [JSON]: one call of a cloud's volume service, below the project's root."""

import json
import sys

from o_http import Cloud

folder, method, path, *body = sys.argv[1:]
cloud = Cloud(folder)
version = {"openstack-api-version": "volume 3.70"}
status, said = cloud.ask(method, f"/volume/v3/{cloud.project}/{path}", json.loads(body[0]) if body else None, version)
assert status < 300, f"FAILED: {method} {path}: {status} {said}"
print(json.dumps(said or None))
