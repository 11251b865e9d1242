"""A command that fails or is killed halfway leaves whole what it was to replace."""

import os
import stat
import subprocess
from pathlib import Path

import pytest

from harness.built import LOLIGO
from harness.cluster import loligo, loligo_refuses
from harness.process import attempt, kill, refused, run, run_bytes
from harness.wait import wait_until

OLD = os.urandom(6 << 20)
NEW = os.urandom(6 << 20)


def put(pool, data):
    Path("source").write_bytes(data)
    loligo("rados -p", pool, "put", "object", "source")


def get(pool):
    return run_bytes("rados -p", pool, "get", "object", "-")


def mode(file):
    return stat.S_IMODE(os.stat(file).st_mode)


@pytest.fixture
def export(pool):
    """An export of the pool, whose one object has OLD and a key."""
    put(pool, OLD)
    loligo("rados -p", pool, "setomapval", "object", "key", "old")
    loligo("rados -p", pool, "export", "export")
    return Path("export")


@pytest.fixture
def paused(cluster, export):
    cluster.ceph("osd pause")
    yield
    cluster.ceph("osd unpause")


@pytest.fixture
def usual_umask():
    former = os.umask(0o022)
    yield
    os.umask(former)


def test_only_a_command_that_succeeds_replaces_its_output_file(pool):
    file = Path("file")
    file.write_text("precious")

    loligo_refuses(1, "No such file", "rados -p", pool, "get", "absent", file)
    loligo_refuses(2, "ENOENT", "ceph auth get client.absent -o", file)
    assert file.read_text() == "precious"

    loligo("ceph fsid -o", file)
    assert file.read_text().strip() == run("ceph fsid").strip()


def test_only_its_owner_can_read_a_new_file_with_secrets(cluster, usual_umask):
    loligo("ceph auth get client.admin -o keyring")
    loligo("ceph config-key dump -o keys")
    loligo("ceph config generate-minimal-conf -o conf")
    assert mode("keyring") == 0o600
    assert mode("keys") == 0o600
    assert mode("conf") == 0o644

    os.chmod("keyring", 0o640)
    loligo("ceph auth get-key client.admin -o keyring")
    assert mode("keyring") == 0o640


@pytest.mark.parametrize("command", ["export", "ls --output"])
def test_a_killed_command_leaves_the_former_file_and_no_other(pool, export, paused, background, command):
    before = export.read_bytes()
    writer = background.start("writer", LOLIGO, "rados", "-p", pool, *command.split(), export)

    def is_writing():
        """The kernel shows a file without a name as `FOLDER/#INODE (deleted)`."""
        return f"{Path.cwd()}/#" in attempt("ls -l", f"/proc/{writer.pid}/fd").stdout.decode()

    wait_until("the partial file", is_writing)
    kill(writer.pid)
    assert export.read_bytes() == before
    assert sorted(os.listdir()) == ["export", "source", "writer.log"]


@pytest.mark.parametrize(
    "command", ["put object /absent/file", "append object /absent/file", "getomapval object key /absent/file"]
)
def test_a_file_that_cannot_be_opened_fails_the_command(pool, command):
    loligo("rados -p", pool, "setomapval", "object", "key", "value")
    loligo_refuses(1, "/absent/file.*No such file", "rados -p", pool, *command.split())


def test_a_new_object_of_several_requests_is_absent_or_whole(pool):
    large = NEW * 13
    Path("source").write_bytes(large)
    with subprocess.Popen([LOLIGO, "rados", "-p", pool, "put", "object", "-"], stdin=subprocess.PIPE) as writer:
        writer.stdin.write(large[: 74 << 20])
        writer.stdin.flush()
        writer.kill()
    loligo_refuses(1, "No such file", "rados -p", pool, "stat", "object")

    loligo("rados -p", pool, "put", "object", "source")
    assert get(pool) == large
    assert run("rados -p", pool, "ls").split() == ["object"]


def test_an_empty_input_at_an_offset_erases_nothing(pool):
    put(pool, b"0123456789")
    loligo("rados -p", pool, "put", "object", "/dev/null", "--offset", "4")
    assert get(pool) == b"0123456789"

    loligo("rados -p", pool, "put", "object", "/dev/null", "--offset", "12")
    assert get(pool) == b"0123456789\0\0"


def test_an_object_that_cannot_be_staged_is_written_only_in_place(pool):
    longest = "x" * 2048
    Path("source").write_bytes(NEW * 11)
    loligo("rados -p", pool, "put", longest, "-", stdin="old")

    loligo_refuses(1, "cannot stage", "rados -p", pool, "put", longest, "source")
    assert run("rados -p", pool, "get", longest, "-") == "old"

    loligo("rados -p", pool, "put", longest, "source", "--in-place")
    assert run("rados -p", pool, "stat", longest).endswith(f"size {11 * len(NEW)}\n")


def test_a_copy_of_a_pool_keeps_the_locators_of_its_objects(cluster, pool):
    cluster.create_pool(f"{pool}-copy")
    loligo("rados -p", pool, "--object-locator", "key", "put", "object", "-", stdin="bytes")

    loligo("rados cppool", pool, f"{pool}-copy")
    assert run("rados -p", f"{pool}-copy", "--object-locator", "key", "get", "object", "-") == "bytes"
    cluster.remove_pool(f"{pool}-copy")


def test_a_pool_of_another_application_is_not_initialized_for_images(cluster, name):
    cluster.create_pool(name, application="cephfs")
    loligo_refuses(1, "different application", "rbd pool init", name)
    cluster.remove_pool(name)


def test_an_import_replaces_all_of_an_object_or_nothing(pool, export):
    put(pool, NEW)
    loligo("rados -p", pool, "setomapval", "object", "other", "new")

    Path("cut").write_bytes(export.read_bytes()[: 5 << 20])
    loligo_refuses(1, "Unexpected EOF", "rados -p", pool, "import", "cut")
    assert get(pool) == NEW

    loligo("rados -p", pool, "import", export)
    assert get(pool) == OLD
    assert run("rados -p", pool, "listomapkeys", "object").split() == ["key"]


def test_an_imported_object_of_several_requests_arrives_whole(pool):
    large = os.urandom(30 << 20)
    put(pool, large)
    loligo("rados -p", pool, "export", "export")
    loligo("rados -p", pool, "rm", "object")

    loligo("rados -p", pool, "import", "--no-overwrite", "export")
    assert get(pool) == large


@pytest.fixture
def image(pool):
    """It has the bytes of the file `small`."""
    Path("small").write_bytes(OLD[: 100 << 10])
    loligo("rbd import --no-progress small", f"{pool}/image")
    return f"{pool}/image"


def test_a_failed_export_of_an_image_leaves_no_file(image):
    without_space = ["bash -c", "trap '' XFSZ; ulimit -f 64; exec \"$@\"", "bash"]
    refused(27, "too large", *without_space, LOLIGO, "rbd", "export", "--no-progress", image, "exported")
    assert not Path("exported").exists()


def test_images_and_diffs_are_read_from_pipes_that_have_a_name(pool, image):
    piped = f"{pool}/piped"
    data = NEW[: 10 << 10]
    loligo("rbd import --no-progress /dev/fd/0", piped, stdin=data)
    assert run_bytes(LOLIGO, "rbd", "export", "--no-progress", piped, "-") == data

    diff = run_bytes(LOLIGO, "rbd", "export-diff", "--no-progress", image, "-")
    loligo("rbd import-diff --no-progress /dev/fd/0", piped, stdin=diff)
    loligo("rbd export --no-progress", piped, "exported")
    assert Path("exported").read_bytes() == Path("small").read_bytes()
