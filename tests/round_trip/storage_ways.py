"""The trips of one bucket, and of one folder."""

import random
import shutil

from harness import process
from harness.built import LOLIGO
from harness.cluster import loligo
from harness.s3 import admin
from harness.sample_tree import describe
from round_trip.files import Tree
from round_trip.judge import Result, judge_bucket, judge_exactly, judge_status
from round_trip.site import STORE, Site
from round_trip.tenant import WITH_BUCKETS, Tenant


def save(site: Site, selector: str) -> str:
    loligo("backup create", selector, "--store", STORE)
    return site.store.newest(selector)


def restore(backup: str, target: str) -> Result:
    return Result.of_command(process.attempt(LOLIGO, "backup", "restore", backup, "--store", STORE, "--json", "--to", target))


def one_bucket(site: Site, seed: int) -> list[str]:
    """It comes back beside its original, or under its own name if it could be deleted."""
    draw = random.Random(seed)
    tenant = Tenant(site.gateway, draw, WITH_BUCKETS)
    name = tenant.names.value("one")
    [full_name] = [found for found in admin("bucket list") if found.endswith(name)]
    print(f"{tenant.theme.__name__}: {len(tenant.earlier)} calls, and a backup of {full_name}")

    backup = save(site, f"bucket:{full_name}")
    saved = tenant.see_bucket(name, name)
    tenant.play(tenant.later)

    # Object Lock keeps some buckets.
    removal = [LOLIGO, "radosgw-admin", "bucket", "rm", "--purge-objects", "--bucket", full_name]
    is_deleted = draw.random() < 0.4 and process.succeeds(*removal)
    new_name = name if is_deleted else name.replace("one", "new")
    original = tenant.see_bucket(name, name)

    result = restore(backup, f"bucket:{new_name}")
    wrong = judge_status(result) + judge_bucket(saved, tenant.see_bucket(name, new_name), result)
    return wrong if is_deleted else wrong + judge_exactly("the original", original, tenant.see_bucket(name, name))


def one_folder(site: Site, seed: int) -> list[str]:
    draw = random.Random(seed)
    name = f"folder-{site.next_number()}"
    tree = Tree(site.files / name, draw)
    tree.root.mkdir()

    # The second backup builds on the first.
    for _ in range(draw.choice([1, 2])):
        tree.change(draw.randrange(5, 30))
        backup = save(site, f"fs:cephfs:/{name}")
    saved = describe(tree.root)

    tree.change(5)
    original = describe(tree.root)
    result = restore(backup, f"fs:cephfs:/{name}-restored")
    wrong = judge_status(result) + judge_exactly("the files", saved, describe(site.files / f"{name}-restored"))
    wrong += judge_exactly("the original", original, describe(tree.root))

    shutil.rmtree(tree.root)
    return wrong
