#!/usr/bin/env python3
"""Takes the answers that the scenarios here are compared with out of a recording of stock's services.

record.py CORPUS-FOLDER   (its README has the format)
"""
import json, os, sys

here = os.path.dirname(os.path.abspath(__file__))


def template(target):
    parts = []
    for part in target.split("?")[0].split("/"):
        parts.append("{key}" if part.startswith("$k") else "{id}" if part.startswith("$") else part)
    return "/".join(parts)


for name in ["compute", "placement"]:
    wanted = set()
    for line in open(f"{here}/{name}.txt"):
        if line.startswith("#") or line.startswith("settle") or not line.strip():
            continue
        call, target, status, *rest = line.rsplit(" => ", 1)[0].split(" ", 3)
        method, minor = call.split("@")
        action = next(iter(json.loads(rest[0])), "") if rest and target.endswith("/action") else ""
        wanted.add((f"{method} {template(target)}", action, int(minor), int(status)))
    with open(f"{here}/{name}.jsonl", "w") as out:
        for line in open(f"{sys.argv[1]}/{name}.jsonl"):
            d = json.loads(line)
            version = d.get("version", "")
            minor = int(version.split(".")[1]) if "." in version else (1 if name == "compute" else 0)
            key = (d["call"], d.get("action", ""), minor, d["status"])
            if key in wanted and d["response"].get("body") is not None:
                one = {"call": key[0], "action": key[1], "minor": minor, "status": key[3], "body": d["response"]["body"]}
                print(json.dumps(one, separators=(",", ":")), file=out)
