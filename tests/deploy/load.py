"""Load that runs through a story: changes at the cloud's API, and writes in a guest."""

import itertools
import threading
import time

import requests
from lab import until

REGIONS = "/identity/v3/regions"
CLIENTS = 4


class ApiLoad:
    """Clients that create regions with the HTTP library of OpenStack's clients. Half of them keep their connections.

    With `repeats` they send a request again, with its Idempotency-Key, until it is answered. Without, each
    request is sent once, and must succeed.
    """

    def __init__(self, api, repeats):
        self.api, self.repeats, self.url = api, repeats, f"https://{api.address}{REGIONS}"
        self.acknowledged, self.times, self.failures, self.ends = {}, [], [], False
        self.threads = [threading.Thread(target=self.client, args=(n,), daemon=True) for n in range(CLIENTS)]
        for thread in self.threads:
            thread.start()

    def create(self, session, name):
        headers = {"x-auth-token": self.api.token} | ({"idempotency-key": name} if self.repeats else {})
        options = {"headers": headers, "verify": self.api.ca, "timeout": 1 if self.repeats else 60}
        while True:
            try:
                response = session.post(self.url, json={"region": {"description": name}}, **options)
                if response.status_code != 503 or not self.repeats:
                    response.raise_for_status()
                    return response.json()["region"]["id"]
            except (requests.ConnectionError, requests.Timeout, requests.exceptions.ChunkedEncodingError):
                if not self.repeats:
                    raise
            time.sleep(0.05)

    def client(self, number):
        session = requests.Session()
        session.trust_env = False
        for n in itertools.takewhile(lambda _: not self.ends, itertools.count()):
            name = f"{number}-{n}"
            try:
                self.acknowledged[self.create(session, name)] = name
                self.times.append(time.monotonic())
            except requests.RequestException as e:
                self.failures.append(f"{time.strftime('%T')} {name}: {e}")
            if number % 2:
                session.close()
            time.sleep(0.05)

    def longest_pause(self):
        """Waits for further changes, and returns the longest time without one since the last call."""
        before = len(self.times)
        until("changes go on", lambda: self.failures or len(self.times) > before + 40)
        assert not self.failures, self.failures
        times, self.times = sorted(self.times), self.times[-1:]
        return max(b - a for a, b in itertools.pairwise(times))

    def check(self, members):
        """Stops. Each member must have each acknowledged change once, and no other. Returns their number."""
        self.ends = True
        for thread in self.threads:
            thread.join(120)
            assert not thread.is_alive(), "a request is never answered"
        assert not self.failures, self.failures
        for member in members:
            regions = self.api("GET", REGIONS, address=f"{member.address}:5000")["regions"]
            found = {region["id"]: region["description"] for region in regions if region["description"]}
            assert found == self.acknowledged, f"{member.name}: {found.items() ^ self.acknowledged.items()}"
        return len(self.acknowledged)


class DiskLoad:
    """A guest writes to a new volume and reads it back, inside one ssh connection."""

    def __init__(self, guest):
        self.guest, (_, device) = guest, guest.attach_volume()
        self.process = guest.start(f"""n=0
            until [ -e /tmp/stop ]; do n=$((n + 1)); head -c 65536 /dev/urandom >/tmp/block
                dd if=/tmp/block of={device} bs=64k seek=$n oflag=direct conv=fsync 2>/dev/null
                dd if={device} bs=64k skip=$n count=1 iflag=direct 2>/dev/null | cmp - /tmp/block; echo $n; sleep 1
            done""")
        assert self.process.stdout.readline() == "1\n", "the guest does not write"

    def check(self):
        """Stops, and returns the number of verified writes."""
        self.guest("touch /tmp/stop")
        output = self.process.communicate(timeout=120)[0]
        assert self.process.returncode == 0, output[-1000:]
        return int(output.split()[-1])
