"""One client of Ceph that stays connected while the monitors are replaced.

usage: client.py FOLDER [FILE_SYSTEM_POOL]

It works in rounds until FOLDER/stop exists, and writes the number of each finished round to FOLDER/rounds.
A round has a command for the monitors and one for the manager. With a pool, it also writes an object and a file.
"""

import json
import sys
import time
from pathlib import Path

import cephfs
import rados

folder = Path(sys.argv[1])
cluster = rados.Rados(conffile=str(folder / "ceph.conf"))
cluster.connect()
global_id = cluster.get_instance_id()
(folder / "global_id").write_text(f"{global_id}\n")

pool = None
if len(sys.argv) > 2:
    pool = cluster.open_ioctx(sys.argv[2])
    mount = cephfs.LibCephFS(rados_inst=cluster)
    mount.mount()
    held = mount.open("/held", "w", 0o644)

rounds = 0
while not (folder / "stop").exists():
    rounds += 1
    text = str(rounds).encode()
    command = {"prefix": "config-key set", "key": "rounds", "val": str(rounds)}
    code, _, why = cluster.mon_command(json.dumps(command), b"")
    assert code == 0, why
    code, _, why = cluster.mgr_command(json.dumps({"prefix": "pg stat"}), b"")
    assert code == 0, why

    if pool:
        pool.write_full("rounds", text)
        assert pool.read("rounds") == text
        mount.mkdir(f"/{rounds}", 0o755)
        mount.write(held, text, 0)
        mount.fsync(held, 0)

    (folder / "rounds.new").write_bytes(text)
    (folder / "rounds.new").rename(folder / "rounds")
    time.sleep(0.3)

assert cluster.get_instance_id() == global_id
if pool:
    mount.close(held)
    mount.shutdown()
cluster.shutdown()
