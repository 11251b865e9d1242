"""Calls librbd's functions for mirroring, and prints what they give. Ids and times are left out."""

import re
import sys

import rados
import rbd


def show(name, call):
    try:
        value = call()
        value = list(value) if hasattr(value, "__next__") or type(value).__name__.endswith("Iterator") else value
    except rbd.Error as error:
        value = f"errno {error.errno}"
    text = re.sub(r"[0-9a-f]{8}-[0-9a-f-]{27}|datetime\.datetime\([^)]*\)|(?<=')[0-9a-f]{8,}(?=')", "ID", repr(value))
    print(name, text)
    return value


def snapshots(image):
    return [image.snap_get_mirror_namespace(snap["id"]) for snap in image.list_snaps() if "mirror" in snap]


with rados.Rados(conffile="") as cluster, cluster.open_ioctx(sys.argv[1]) as io:
    pool = rbd.RBD()
    show("mode", lambda: pool.mirror_mode_get(io))
    show("peer without a mode", lambda: pool.mirror_peer_add(io, "far", "client.far"))
    pool.mirror_site_name_set(cluster, "near")
    show("site", lambda: pool.mirror_site_name_get(cluster))
    pool.mirror_mode_set(io, rbd.RBD_MIRROR_MODE_IMAGE)
    show("uuid", lambda: pool.mirror_uuid_get(io))
    peer = show("peer", lambda: pool.mirror_peer_add(io, "far", "client.far"))
    show("the same peer", lambda: pool.mirror_peer_add(io, "far", "client.far"))
    pool.mirror_peer_set_client(io, peer, "client.other")
    pool.mirror_peer_set_cluster(io, peer, "further")
    show("peers", lambda: pool.mirror_peer_list(io))
    show("no attributes", lambda: pool.mirror_peer_get_attributes(io, peer))
    pool.mirror_peer_set_attributes(io, peer, {"mon_host": "192.0.2.1", "key": "k"})
    show("attributes", lambda: pool.mirror_peer_get_attributes(io, peer))
    pool.create(io, "disk", 8 << 20)
    with rbd.Image(io, "disk") as image:
        show("info", image.mirror_image_get_info)
        show("a snapshot too early", image.mirror_image_create_snapshot)
        image.mirror_image_enable(rbd.RBD_MIRROR_IMAGE_MODE_SNAPSHOT)
        show("mode", image.mirror_image_get_mode)
        show("info", image.mirror_image_get_info)
        show("status", image.mirror_image_get_status)
        show("instance", image.mirror_image_get_instance_id)
        show("snapshot", image.mirror_image_create_snapshot)
        show("snapshots", lambda: snapshots(image))
        show("infos", lambda: pool.mirror_image_info_list(io))
        show("statuses", lambda: pool.mirror_image_status_list(io))
        show("summary", lambda: pool.mirror_image_status_summary(io))
        show("instances", lambda: pool.mirror_image_instance_id_list(io))
        show("no mode while in use", lambda: pool.mirror_mode_set(io, rbd.RBD_MIRROR_MODE_DISABLED))
        show("resync of a primary", image.mirror_image_resync)
        show("promotion of a primary", lambda: image.mirror_image_promote(False))
        image.mirror_image_demote()
        show("demoted", image.mirror_image_get_info)
        show("write", lambda: image.write(b"x", 0))
        show("disable", lambda: image.mirror_image_disable(False))
        image.mirror_image_promote(False)
        show("write", lambda: image.write(b"x", 0))
        image.mirror_image_disable(False)
        show("disabled", lambda: (image.mirror_image_get_info(), snapshots(image)))
    pool.remove(io, "disk")
    pool.mirror_peer_remove(io, peer)
    show("disabled", lambda: pool.mirror_mode_set(io, rbd.RBD_MIRROR_MODE_DISABLED))
