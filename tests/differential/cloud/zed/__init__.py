"""Stock OpenStack Zed from Debian's packages, on loopback, as cheap as an oracle can be.

APIs, policies, schedulers, managers and databases are stock's, with their default rules. Each service is one process
(`serve`), whose messages need no queue (`bus`), and whose drivers keep no disks and run no guests (`drivers`).
"""

import contextlib
import hashlib
import json
import os
import signal
import socket
import subprocess
import sys
import urllib.request
from pathlib import Path

from differential.cloud.zed import settings
from differential.cloud.zed.settings import PASSWORD, PORTS, SERVICES, url
from harness.built import ROOT
from harness.wait import wait_until

DATABASES = [*SERVICES, "nova_api", "nova_cell0"]


def listens(port: int) -> bool:
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


class Zed:
    """The databases in its folder outlast `down`, because their schemas take a minute to make."""

    def __init__(self, folder: Path) -> None:
        self.dir = folder

    def up(self) -> None:
        """Starts what does not run."""
        self.dir.mkdir(parents=True, exist_ok=True)
        settings.write(self.dir)
        self._start_database()
        self._start("memcached", "memcached", "-u", "root", "-l", "127.0.0.1", "-p", PORTS["memcached"], "-t", 1)

        self._once("schemas", self._make_schemas)
        self._serve("keystone")
        self._once("catalog", self._make_catalog)
        for service in SERVICES:
            self._serve(service)

    def down(self, *daemons: str) -> None:
        for daemon in daemons or [*reversed(SERVICES), "memcached", "mariadb"]:
            file = self.dir / f"{daemon}.pid"
            if file.exists() and listens(PORTS[daemon]):
                # Only the database has anything to save.
                os.kill(int(file.read_text()), signal.SIGTERM if daemon == "mariadb" else signal.SIGKILL)
                wait_until(f"the end of {daemon}", lambda daemon=daemon: not listens(PORTS[daemon]))
            file.unlink(missing_ok=True)

    def keep(self) -> None:
        """Copies all tables, for `restore`."""
        with self._database() as sql:
            for table in self._checksums(sql):
                database = table.split(".")[0]
                sql.execute(f"CREATE DATABASE IF NOT EXISTS kept_{database}")
                sql.execute(f"CREATE OR REPLACE TABLE kept_{table} ENGINE=Aria TRANSACTIONAL=0 AS SELECT * FROM {table}")
            (self.dir / "checksums.json").write_text(json.dumps(self._checksums(sql)))

    def restore(self) -> None:
        """Undoes all calls since `keep`, while the services run."""
        kept = json.loads((self.dir / "checksums.json").read_text())
        with self._database() as sql:
            sql.execute("SET foreign_key_checks = 0, sql_mode = NO_AUTO_VALUE_ON_ZERO")
            for table, checksum in self._checksums(sql).items():
                if checksum != kept[table]:
                    sql.execute(f"DELETE FROM {table}")
                    sql.execute(f"INSERT INTO {table} SELECT * FROM kept_{table}")
        urllib.request.urlopen(f"{url('keystone')}/forget", b"").close()

    @contextlib.contextmanager
    def _database(self):
        import MySQLdb

        connection = MySQLdb.connect(unix_socket=str(self.dir / "mariadb.sock"), user="root", autocommit=True)
        with contextlib.closing(connection):
            yield connection.cursor()

    @staticmethod
    def _checksums(sql) -> dict[str, int]:
        sql.execute("SELECT table_schema, table_name FROM information_schema.tables WHERE table_schema IN %s", [DATABASES])
        tables = [f"{database}.`{table}`" for database, table in sql.fetchall()]
        sql.execute(f"CHECKSUM TABLE {', '.join(tables)}")
        return {table: checksum for table, (_, checksum) in zip(tables, sql.fetchall(), strict=True)}

    def forget_token(self, token: str) -> None:
        """The services would believe a token for an hour after Keystone has ceased to."""
        with socket.create_connection(("127.0.0.1", PORTS["memcached"])) as memcached:
            memcached.sendall(f"delete tokens/{hashlib.sha256(token.encode()).hexdigest()}\r\n".encode())
            assert memcached.recv(16) in (b"DELETED\r\n", b"NOT_FOUND\r\n")

    def _once(self, step: str, work) -> None:
        done = self.dir / f"{step}.done"
        if not done.exists():
            work()
            done.touch()

    def _run(self, *words: object) -> None:
        with open(self.dir / "setup.log", "a") as log:
            subprocess.run(list(map(str, words)), stdout=log, stderr=log, check=True)

    def _start(self, daemon: str, *words: object) -> None:
        if listens(PORTS[daemon]):
            return

        environment = {"PATH": "/usr/sbin:/usr/bin", "LANG": "C.UTF-8", "PYTHONPATH": str(ROOT / "tests")}
        with open(self.dir / f"{daemon}.log", "w") as log:
            command = list(map(str, words))
            process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log, env=environment)
        (self.dir / f"{daemon}.pid").write_text(str(process.pid))

        wait_until(f"{daemon} to listen", lambda: listens(PORTS[daemon]) or process.poll() is not None)
        assert process.poll() is None, f"{daemon} has ended: see {log.name}"

    def _serve(self, service: str) -> None:
        self._start(service, sys.executable, "-B", "-m", "differential.cloud.zed.serve", service, self.dir)

    def _start_database(self) -> None:
        common = ["--no-defaults", "--user=root", f"--datadir={self.dir}/mariadb", "--innodb-log-file-size=16M"]
        if not (self.dir / "mariadb").exists():
            self._run("mysql_install_db", *common, "--auth-root-authentication-method=normal", "--skip-test-db")

        address = [f"--socket={self.dir}/mariadb.sock", "--bind-address=127.0.0.1", f"--port={PORTS['mariadb']}"]
        cheap = ["--innodb-flush-log-at-trx-commit=0", "--innodb-doublewrite=0", "--innodb-file-per-table=0", "--debug-no-sync"]
        cheap += ["--table-definition-cache=2000", "--optimizer-search-depth=1"]
        self._start("mariadb", "mariadbd", *common, *address, *cheap, "--character-set-server=utf8mb3")

    def _manage(self, program: str, *words: object) -> None:
        service = program.split("-")[0]
        self._run(program, "--config-file", self.dir / f"{service}.conf", *words)

    def _make_schemas(self) -> None:
        with self._database() as sql:
            for name in DATABASES:
                sql.execute(f"CREATE DATABASE IF NOT EXISTS {name}")

        self._manage("keystone-manage", "db_sync")
        for keys in "fernet_setup", "credential_setup":
            self._manage("keystone-manage", keys, "--keystone-user", "root", "--keystone-group", "root")
        endpoint = ["--bootstrap-region-id", settings.REGION, "--bootstrap-public-url", f"{url('keystone')}/v3"]
        self._manage("keystone-manage", "bootstrap", "--bootstrap-password", PASSWORD, *endpoint)

        self._manage("glance-manage", "db_sync")
        self._manage("cinder-manage", "db", "sync")
        with self._database() as sql:
            # In whole seconds, chance would decide which of two is the newer one.
            sql.execute("ALTER TABLE cinder.backups MODIFY created_at DATETIME(6), MODIFY data_timestamp DATETIME(6)")
            sql.execute("ALTER TABLE cinder.snapshots MODIFY created_at DATETIME(6)")
        self._manage("placement-manage", "db", "sync")
        self._manage("neutron-db-manage", "--subproject", "neutron", "upgrade", "heads")

        self._manage("nova-manage", "api_db", "sync")
        self._manage("nova-manage", "cell_v2", "map_cell0", "--database_connection", settings.database("nova_cell0"))
        self._manage("nova-manage", "cell_v2", "create_cell", "--name", "cell1")
        self._manage("nova-manage", "db", "sync")

    def _make_catalog(self) -> None:
        from keystoneauth1 import identity, session
        from keystoneclient.v3 import client

        domains = {"user_domain_id": "default", "project_domain_id": "default"}
        login = identity.Password(f"{url('keystone')}/v3", "admin", password=PASSWORD, project_name="admin", **domains)
        keystone = client.Client(session=session.Session(auth=login), interface="public")

        project = keystone.projects.create("service", "default")
        user = keystone.users.create("service", domain="default", password=PASSWORD)
        for role in keystone.roles.find(name="admin"), keystone.roles.create("service"):
            keystone.roles.grant(role, user=user, project=project)

        for name, (kind, path) in settings.CATALOG.items():
            service = keystone.services.create(name, type=kind)
            for interface in "public", "internal":
                keystone.endpoints.create(service, url(name) + path, interface=interface, region=settings.REGION)


@contextlib.contextmanager
def running(folder: Path):
    zed = Zed(folder)
    try:
        zed.up()
        yield zed
    finally:
        zed.down()
