"""Runs schemathesis as the administrator against each service, at its first and its last microversion.

usage: schemathesis_run.py CLOUD_DIR [SERVICE]...

It fails at a status of 500 or more other than 501, and at a response that the description does not allow.
EXAMPLES_EACH requests (12) go to each operation, valid and invalid ones, from the seed SEED (1).
"""

import json
import os
import pathlib
import re
import subprocess
import sys
import time
import urllib.parse

from o_http import Cloud

HERE = pathlib.Path(__file__).parent
SCENE = HERE.parents[3] / "crates/cloud/cloud-core/src/fuzz"
SCENE_FILES = ["common", "volume_types", "project", "network_policies", "volume_groups"]
SERVICES = ["identity", "image", "volume", "network", "key-manager", "load-balancer", "compute", "placement"]
# So that no request changes or deletes the administrator's own records.
IDENTITY = """
POST /identity/v3/domains {"domain":{"name":"k"}} => domains
POST /identity/v3/projects {"project":{"name":"k","tags":["k"]}} => projects
POST /identity/v3/users {"user":{"name":"k"}} => users
POST /identity/v3/groups {"group":{"name":"k"}} => identity-groups
POST /identity/v3/roles {"role":{"name":"k"}} => roles
POST /identity/v3/roles {"role":{"name":"implied"}} => implies
POST /identity/v3/regions {"region":{"id":"k"}} => regions
POST /identity/v3/services {"service":{"type":"k"}} => services
POST /identity/v3/endpoints {"endpoint":{"interface":"public","service_id":"$services","url":"http://localhost/k"}} => endpoints
PUT /identity/v3/projects/$projects/users/$users/roles/$roles
POST /identity/v3/registered_limits {"registered_limits":[{"service_id":"$services","resource_name":"k","default_limit":1}]}
POST /identity/v3/limits {"limits":[{"service_id":"$services","project_id":"$projects","resource_name":"k","resource_limit":1}]}
POST /identity/v3/credentials {"credential":{"user_id":"$users","type":"cert","blob":"k"}}
"""
METADEFS = """
POST /image/v2/metadefs/namespaces {"namespace":"k","objects":[{"name":"k"}],"tags":[{"name":"k"}]}
POST /image/v2/metadefs/namespaces/k/properties {"name":"k","title":"k","type":"string"}
"""
CONFIG = """
[checks]
enabled = false
not_a_server_error = {enabled = true, expected-statuses = ["2xx", "3xx", "4xx", "501"]}
status_code_conformance.enabled = true
content_type_conformance.enabled = true
response_headers_conformance.enabled = true
response_schema_conformance.enabled = true
"""


def first_id(body):
    things = [body, *(v[0] if isinstance(v, list) and v else v for v in body.values())] if isinstance(body, dict) else []
    return next(
        (str(t[key]) for t in things if isinstance(t, dict) for key in ["id", "uuid", "alias", "namespace"] if key in t), None
    )


def furnish(cloud):
    """Makes one thing of each kind, by the fuzzer's lines. Returns their ids, by the segment before them in a path."""
    ids = {"project": cloud.project}
    for line in (IDENTITY + METADEFS + "".join((SCENE / f"{name}.txt").read_text() for name in SCENE_FILES)).splitlines():
        if not line or line.startswith("#") or "/agents" in line:
            continue
        call, _, name = line.partition(" => ")
        call = re.sub(r"\$([\w-]+)", lambda m: ids.get(m[1], "k"), call.replace("/v3/any/", "/v3/$project/"))
        method, path, *body = call.split(" ", 2)
        method, _, minor = method.partition("@")
        body = json.loads(body[0]) if body else b"no guest" * 512 if re.search("/(file|stage)$", path) else None
        headers = {"openstack-api-version": f"compute 2.{minor or 87}, volume 3.{minor or 70}"}
        # What the line names may still be in the making.
        for _ in range(20):
            status, said = cloud.ask(method, path, body, headers)
            if status not in (400, 409):
                break
            time.sleep(0.2)
        if status >= 300:
            print(f"without {call:.100}: {status} {said!s:.200}")
        elif name:
            ids[name] = first_id(said)
    assert {"servers", "volumes", "routers", "images"} <= ids.keys(), "FAILED: the cloud is not furnished"
    return ids


def parameters(cloud, ids, service, template, headers):
    """Values for a path's parameters: of things that were made, or else of the first in the list before."""
    path, values = [f"/{service}"], {}
    for segment in template.split("/")[1:]:
        if segment.startswith("{"):
            name, before = segment[1:-1], path[-1]
            if name == "kind":
                value = "networks"
            elif name == "project_id":
                value = ids["project" if before == "v3" else "projects"]
            else:
                value = ids.get(f"{service}-{before}") or ids.get(before)
                value = value or first_id(cloud.ask("GET", "/".join(path), None, headers)[1]) or "k"
            segment = values[name] = value
        path.append(urllib.parse.quote(segment, safe=""))
    return values


def run(cloud, ids, folder, service, version, selection):
    headers = {"openstack-api-version": f"{service} {version}"} if version else {}
    status, document = cloud.ask("GET", f"/{service}/openapi.json", None, headers)
    assert status == 200, f"FAILED: {service} has no description: {status} {document}"
    assert document["servers"] == [{"url": f"http://{cloud.address}/{service}"}]
    file = folder / f"log/openapi-{service}-{document['info']['version']}.json"
    file.write_text(json.dumps(document))
    values = {path: parameters(cloud, ids, service, path, headers) for path in document["paths"]}
    environment = os.environ | {"SCHEMATHESIS_HOOKS": "schemathesis_hooks", "PATH_PARAMETERS": json.dumps(values)}
    command = [pathlib.Path(sys.executable).parent / "schemathesis", "--config-file", "schemathesis.toml", "run", file]
    command += ["--url", document["servers"][0]["url"], "--header", f"X-Auth-Token: {cloud.token}", *selection]
    if version:
        command += ["--header", f"OpenStack-API-Version: {service} {document['info']['version']}"]
    command += ["--max-examples", os.environ.get("EXAMPLES_EACH", "12"), "--seed", os.environ.get("SEED", "1")]
    command += "--phases fuzzing --mode all --no-shrink --max-redirects 0 --generation-database none".split()
    command += "--generation-with-security-parameters false --suppress-health-check all --warnings off".split()
    result = subprocess.run(command, env=environment, cwd=folder, capture_output=True, text=True, check=False)
    operations = [op for item in document["paths"].values() for method, op in item.items() if method != "parameters"]
    typed, cases = sum(op["x-typed"] for op in operations), re.search(r"\d+ generated.*", result.stdout)
    title = " ".join([service, document["info"]["version"], *selection])
    print(f"-- {title}: {typed} of {len(operations)} typed; {cases and cases[0]}")
    if result.returncode:
        print(f"FAILED: {service}\n{result.stdout}{result.stderr}")
    sys.stdout.flush()
    return result.returncode == 0


def main():
    folder, services = pathlib.Path(sys.argv[1]), sys.argv[2:] or SERVICES
    cloud, first = Cloud(folder), {"volume": "3.0", "compute": "2.1", "placement": "1.0"}
    (folder / "schemathesis.toml").write_text(CONFIG)
    ids = furnish(cloud)
    runs = [
        (service, version) for service in services for version in (["latest", first[service]] if service in first else [None])
    ]
    # Deletions come last, or the other requests would find nothing.
    results = [
        run(cloud, ids, folder, *each, [which, "DELETE"]) for which in ["--exclude-method", "--include-method"] for each in runs
    ]
    sys.exit(not all(results))


if __name__ == "__main__":
    main()
