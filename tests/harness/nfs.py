"""The NFS cluster of `up --nfs`: commands as ceph-csi and Manila send them, and files by libcephfs."""

import json
from typing import Any

import cephfs
import rados

from harness.wait import LIMIT_SECONDS

CLUSTER = "shares"


class NfsCluster:
    def __init__(self, client: rados.Rados) -> None:
        self.client = client

    def send(self, words: str, data: Any = "", **arguments: Any) -> tuple[int, str, str]:
        """The errno, the output and the status text of `ceph nfs WORDS`. `data` is its input: text, or JSON."""
        command = {"prefix": f"nfs {words}", "cluster_id": CLUSTER, **arguments}
        text = data if isinstance(data, str) else json.dumps(data)
        code, output, status = self.client.mgr_command(json.dumps(command), text.encode())
        return -code, output.decode(), status

    def ok(self, words: str, data: Any = "", **arguments: Any) -> Any:
        """The output of a command that must succeed; parsed, if it is JSON."""
        code, output, status = self.send(words, data, **arguments)
        assert code == 0, (words, arguments, status)
        return json.loads(output) if output[:1] in ("[", "{") else output.strip()

    def objects(self) -> rados.Ioctx:
        """The cluster's namespace of the pool."""
        pool = self.client.open_ioctx(".nfs")
        pool.set_namespace(CLUSTER)
        return pool

    def reload(self) -> None:
        """Has the daemon read those objects again."""
        with self.objects() as pool:
            pool.notify(f"conf-nfs.{CLUSTER}", "", LIMIT_SECONDS * 1000)


def make_files(files: dict[str, str]) -> None:
    """Each path with its text, and with its folders."""
    with cephfs.LibCephFS(conffile="") as fs:
        for path, text in files.items():
            folder = path.rpartition("/")[0]
            if folder:
                fs.mkdirs(folder, 0o777)

            file = fs.open(path, "w", 0o644)
            fs.write(file, text.encode(), 0)
            fs.close(file)

        fs.sync_fs()
