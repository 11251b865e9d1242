"""What format level 4 adds to a saved cluster. Its maps turn Ceph 16's clients away, so only LOLIGO reads its storage.

main.py fill DIR         makes it
main.py append DIR       changes it, for the journals
main.py show DIR         prints it as JSON
main.py interrupt DIR    begins what only an agent can end, and checks that each new table of the cloud has a row
main.py check DIR        compares it with DIR/level_4.json, and uses it
"""

import json
import sys
from pathlib import Path

import buckets
import openstack
import steward
import storage
from contents import differences
from o_http import wait


def main(action, folder):
    cloud = openstack.Part(folder)
    parts = {"storage": storage.Part(), "cloud": cloud, "s3": buckets.Part(folder), "steward": steward.Part(folder)}

    def show():
        return {name: part.show() for name, part in parts.items()}

    match action:
        case "fill":
            steward.fill_files()
            for part in parts.values():
                part.fill()
        case "append":
            parts["storage"].append()
        case "show":
            print(json.dumps(show(), indent=1))
        case "interrupt":
            cloud.interrupt()
        case "check":
            saved = json.loads((folder / "level_4.json").read_text())
            # The agent has to start the server and the balancer again.
            wait("what differs", lambda: differences(saved, show()), [])
            for part in parts.values():
                part.use()
        case _:
            sys.exit(__doc__)


if __name__ == "__main__":
    main(sys.argv[1], Path(sys.argv[2]))
