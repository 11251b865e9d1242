"""The trips of everything. Each has a site of its own, which is lost, and a second cluster."""

import contextlib
import json
import os
import tempfile
from collections.abc import Iterator
from pathlib import Path
from typing import Any
from unittest import mock

from harness import process
from harness.built import LOLIGO
from harness.cluster import Cluster, loligo
from harness.hooks import CLUSTERS
from harness.sample_tree import describe
from round_trip import observe
from round_trip.files import Tree
from round_trip.judge import Result, judge, judge_exactly, judge_records, judge_status
from round_trip.site import SMALL, STORE, Site
from round_trip.tenant import IDENTITIES, WITH_BUCKETS, WITH_BUCKETS_OF_S3, Tenant
from round_trip.trip import Trip


@contextlib.contextmanager
def new_cluster() -> Iterator[Cluster]:
    """CEPH_CONF leads to it meanwhile."""
    cluster = Cluster()
    CLUSTERS.append(cluster)
    try:
        with mock.patch.dict(os.environ, CEPH_CONF=str(cluster.conf)):
            yield cluster
    finally:
        CLUSTERS.remove(cluster)
        cluster.remove()


class LostSite:
    """All that a random site showed when it was saved. Only its store is left."""

    def __init__(self, folder: Path, seed: int, deck: list[Any]) -> None:
        with new_cluster() as cluster, contextlib.closing(Site(cluster, folder)) as self.site:
            trip = Trip(self.site, seed)
            self.draw = trip.random
            try:
                self.build(trip, deck)
            finally:
                print("\n".join(trip.log))

            # A user's first call of STS gives it an account, so the look comes first.
            self.remember()
            loligo("backup create cloud --store", STORE)

    def build(self, trip: Trip, deck: list[Any]) -> None:
        site = self.site
        trip.build("server")
        trip.builder.furnish(self.draw.randrange(5, 15))
        for volume in site.volumes():
            observe.scribble(site, trip.see("volume", volume["id"]), self.draw)

        self.tenants = [Tenant(site.gateway, self.draw, themes) for themes in (IDENTITIES, IDENTITIES, deck)]
        trip.log += [f"{tenant.owner()}: {tenant.theme.__name__}" for tenant in self.tenants]
        Tree(site.files, self.draw).change(self.draw.randrange(10, 30))

    def remember(self) -> None:
        site = self.site
        self.servers = {server["id"]: observe.see_server(site, server["id"]) for server in site.servers()}
        self.records = observe.see_records(site)
        self.of_tenants = [tenant.see() for tenant in self.tenants]
        self.files = describe(site.files)

        disks = [disk for sight in self.servers.values() for disk in sight.disks if "content" in disk.facts]
        images = [disk.image for disk in disks] + [f"volumes/volume-{volume['id']}" for volume in site.volumes()]
        images += [f"images/{image['id']}" for image in self.records["/images"].values() if image.get("size")]
        self.contents = {image: observe.content(site, image) for image in images}

    def move_to(self, cluster: Cluster) -> None:
        self.site.connect(cluster)
        for tenant in self.tenants:
            tenant.move_to(cluster)

    def judge_storage(self, result: Result) -> list[str]:
        """Of disks, S3 and files. What the result leaves out is not compared."""
        said = "\n".join(result.left_out)
        wrong = judge_exactly("the disks", self.contents, {image: observe.content(self.site, image) for image in self.contents})

        for tenant, before in zip(self.tenants, self.of_tenants, strict=True):
            if not any(name in said for name in before):
                wrong += judge_exactly(tenant.theme.__name__, before, tenant.see())
        if "fs:cephfs:/" not in said:
            wrong += judge_exactly("the files", self.files, describe(self.site.files))
        return wrong


def into_an_empty_cluster(_: Site, seed: int) -> list[str]:
    with tempfile.TemporaryDirectory() as folder:
        lost = LostSite(Path(folder), seed, WITH_BUCKETS)
        site = lost.site

        with new_cluster() as cluster, contextlib.closing(site):
            source = ["--restore-from", site.store.folder, "--key-file", site.store.key]
            ended = process.attempt(LOLIGO, "up", "--dir", cluster.dir, *SMALL.split(), "--fake-hypervisor", "--json", *source)
            assert ended.stdout, ended.stderr.decode()

            result = Result.of_document(ended, json.loads(ended.stdout)["restore"])
            lost.move_to(cluster)
            site.log_in_again()
            site.await_checked_guests()
            site.settle()

            wrong = judge_status(result) + lost.judge_storage(result)
            for server, before in lost.servers.items():
                wrong += judge(before, observe.see_server(site, server), result, is_in_place=True)
            return wrong + judge_records(lost.records, observe.see_records(site), ended.stderr.decode())


class Residents:
    """What a used cluster has of its own. Some of it has the names of what was saved."""

    def __init__(self, lost: LostSite, cluster: Cluster) -> None:
        draw = lost.draw
        self.site = lost.site
        # The saved things that it stands in the way of.
        self.obstacles: list[str] = []

        cluster.create_pool("volumes", pgs=1)
        loligo("rbd create -s 8M volumes/resident")
        observe.mark(self.site, "volumes/resident", draw)

        self.has_files = draw.random() < 0.3
        if self.has_files:
            (self.site.files / "resident").write_bytes(draw.randbytes(100))
            self.obstacles.append("fs:cephfs:/")

        self.tenants = [Tenant(self.site.gateway, draw, WITH_BUCKETS_OF_S3)]
        for saved, seen in zip(lost.tenants, lost.of_tenants, strict=True):
            if draw.random() < 0.7:
                # As `up --s3` or a script makes a user again, with other keys.
                namesake = saved.namesake(self.site.gateway)
                if draw.random() < 0.25:
                    namesake.add_bucket(draw.choice([saved.names.value("one"), "resident"]))
                    self.tenants.append(namesake)
                    self.obstacles += seen
        print(f"in the way: {self.obstacles}")

    def see(self) -> dict[str, Any]:
        seen = {tenant.owner(): tenant.see() for tenant in self.tenants}
        seen["image"] = observe.content(self.site, "volumes/resident")
        return seen | ({"files": describe(self.site.files)} if self.has_files else {})


def into_a_used_cluster(_: Site, seed: int) -> list[str]:
    """`restore-all` brings no cloud's records, and without those nobody logs in to Swift."""
    with tempfile.TemporaryDirectory() as folder:
        lost = LostSite(Path(folder), seed, WITH_BUCKETS_OF_S3)

        with new_cluster() as cluster, contextlib.closing(lost.site):
            cluster.up(SMALL, "--s3", "--fs")
            lost.move_to(cluster)
            residents = Residents(lost, cluster)
            before = residents.see()

            # A mount would keep what it has cached of the empty root.
            lost.site.unmount()
            result = Result.of_command(process.attempt(LOLIGO, "backup", "restore-all", "--json", *lost.site.store.flags))
            print("\n".join(result.left_out + result.notes))

            wrong = judge_status(result, residents.obstacles) + lost.judge_storage(result)
            return wrong + judge_exactly("what was there", before, residents.see())
