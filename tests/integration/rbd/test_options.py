"""A pool's options shape each new image. Options that no client would read are refused."""

import json

from harness.cluster import loligo, loligo_refuses


def info(image):
    return json.loads(loligo("rbd info --format json", image))


def test_new_images_clones_and_copies_follow_the_pool(pool, data_pool):
    loligo("rbd pool init", pool)
    loligo("rbd create --size 1M", f"{pool}/old")
    loligo("rbd snap create --no-progress", f"{pool}/old@s")

    layout = {"order": 20, "stripe_unit": 65536, "stripe_count": 4, "data_pool": data_pool}
    for option, value in (layout | {"features": 1, "clone_format": 2}).items():
        loligo("rbd config pool set", pool, f"rbd_default_{option}", value)

    loligo("rbd create --size 1M", f"{pool}/new")
    new = info(f"{pool}/new")
    assert {field: new[field] for field in layout} == layout
    assert "exclusive-lock" not in new["features"]

    # A clone of version 1 would need a protected snapshot.
    loligo("rbd clone", f"{pool}/old@s", f"{pool}/clone")
    loligo("rbd cp --no-progress", f"{pool}/old", f"{pool}/copy")
    assert info(f"{pool}/clone")["data_pool"] == data_pool
    assert info(f"{pool}/copy")["data_pool"] == data_pool


def test_an_option_that_nobody_would_read_is_refused(pool):
    image = f"{pool}/disk"
    loligo("rbd create --size 1M", image)

    loligo_refuses(22, "cannot be set for one pool", "rbd config pool set", pool, "rbd_default_pool", "x")
    loligo_refuses(22, "cannot be set for one image", "rbd config image set", image, "rbd_default_order", 20)
    loligo_refuses(22, "setting metadata failed", "rbd image-meta set", image, "conf_rbd_cache", "maybe")
