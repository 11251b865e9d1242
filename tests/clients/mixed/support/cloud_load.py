"""cloud_load.py DIR STOP COUNT: keeps a cloud busy until the file STOP exists, and counts its rounds in COUNT.

A request is repeated while the cloud is away. Every other failure ends the run, and so does a lost record.
"""

import http.client
import sys
import time
from pathlib import Path
from typing import Any

from o_http import LIMIT, Cloud, same


class PatientCloud(Cloud):
    """A client of a cloud that restarts."""

    def ask(self, method: str, path: str, body: Any = None) -> tuple[int, Any]:
        end, is_repeated = time.monotonic() + LIMIT, False
        while time.monotonic() < end:
            try:
                status, said = super().ask(method, path, body)
                if is_repeated and (method, status) == ("DELETE", 404):
                    return 204, None
                if status != 503:
                    return status, said
            except (OSError, http.client.HTTPException):
                pass
            is_repeated = True
            time.sleep(0.1)
        sys.exit(f"FAILED: the cloud does not answer {method} {path}")


def main(folder: str, stop: Path, count: Path) -> None:
    cloud = PatientCloud(folder)
    image = cloud.find("image", "saved")["id"]
    network = cloud.ok("GET", "/network/v2.0/networks?name=private")["networks"][0]["id"]
    server = {"name": "load", "flavorRef": "1", "imageRef": image, "networks": [{"uuid": network}]}
    flavor = {"ram": 64, "vcpus": 1, "disk": 1}
    acknowledged, rounds = set(), 0
    while not stop.exists():
        made = cloud.ok("POST", cloud.paths["server"], {"server": server})["server"]["id"]
        cloud.until("server", made, "ACTIVE")
        cloud.ok("DELETE", f"{cloud.paths['server']}/{made}")
        cloud.until("server", made, "gone")
        status, _ = cloud.ask("POST", "/compute/v2.1/flavors", {"flavor": {"name": f"round-{rounds}", **flavor}})
        # 409 answers a repetition whose first try was carried out.
        assert status in (200, 409), f"FAILED: a new flavor gets {status}"
        acknowledged.add(f"round-{rounds}")
        same(acknowledged - {f["name"] for f in cloud.ok("GET", "/compute/v2.1/flavors")["flavors"]}, set())
        rounds += 1
        with count.open("a") as file:
            print(rounds, file=file)
        time.sleep(0.3)


if __name__ == "__main__":
    main(sys.argv[1], Path(sys.argv[2]), Path(sys.argv[3]))
