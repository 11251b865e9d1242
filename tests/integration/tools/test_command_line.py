"""Our commands find a real cluster by --dir, by the variable, and by the released flags, and each prints JSON."""

import json
import os
import re
import shutil
import socket
from pathlib import Path

import pytest

from harness.built import LOLIGO
from harness.cluster import loligo, loligo_refuses
from harness.process import arguments, attempt, run

IQN = "iqn.2025-01.com.example:disk"
PASSWORD = "hunter2-hunter2"


def document(*words, **options):
    """With --json, a command prints one document."""
    return json.loads(loligo(*words, "--json", **options))


def document_of_failure(*words):
    done = attempt(LOLIGO, *arguments(*words), "--json")
    assert done.returncode != 0
    return json.loads(done.stdout)


def sourced(folder):
    """The variables of a shell that has read the folder's file `env`."""
    printed = run("sh -ec", '. "$1/env"; env -0', "sh", folder)
    return dict(pair.split("=", 1) for pair in printed.split("\0") if pair)


@pytest.fixture(scope="module")
def folder(module_cluster, tmp_path_factory):
    """The folder of a cluster with one of each thing. No variable leads there."""
    module_cluster.up("--osds 1 --osd-size 1G --cloud --fake-hypervisor --empty --s3 --steward")
    env = sourced(module_cluster.dir)
    files = tmp_path_factory.mktemp("files")

    loligo("ceph osd pool create iscsi 1", env=env)
    loligo("ceph osd pool create disks 1", env=env)
    loligo("rbd create --size 4M disks/one", env=env)
    loligo("backup store add nas --url", files / "nas", "--key-file", module_cluster.dir / "nas.key", env=env)
    loligo("schedule add nightly backup rbd:disks/one --when daily --store nas", env=env)

    # This mail server refuses every connection.
    with socket.socket() as smtp:
        smtp.bind(("127.0.0.1", 0))
        url = f"smtps://127.0.0.1:{smtp.getsockname()[1]}"
        (files / "secret").write_text(f"{PASSWORD}\n")
        loligo("notify add ops --mail ops@example.org --user ops --smtp", url, "--password-file", files / "secret", env=env)

        yield module_cluster.dir
        loligo("notify rm ops", env=env)

    shutil.rmtree(files)


@pytest.fixture
def loligo_dir(folder, monkeypatch):
    monkeypatch.setenv("LOLIGO_DIR", str(folder))


@pytest.fixture
def login(folder):
    """The image is exported during the test. This is what `iscsi login add` has printed."""
    env = sourced(folder)
    loligo("iscsi export add", IQN, "disks/one", env=env)
    yield document("iscsi login add", IQN, "user", env=env)
    loligo("iscsi export rm", IQN, env=env)


def fail_ssh(reason):
    Path("ssh").write_text(f"#!/bin/sh\necho '{reason}' >&2; exit 255\n")
    Path("ssh").chmod(0o755)


@pytest.fixture
def working(folder, tmp_path, monkeypatch):
    """A working folder of `deploy`, whose ceph.conf names no keyring. Its ssh is a mock that reaches no host."""
    fail_ssh("no route")
    monkeypatch.setenv("PATH", str(tmp_path), prepend=os.pathsep)

    working = Path("working")
    working.mkdir()
    (working / "ceph.conf").write_text(re.sub(".*keyring.*\n", "", (folder / "ceph.conf").read_text()))
    (working / "ceph-deploy-hosts").write_text("host1:host1\n")
    shutil.copy(folder / "ceph.client.admin.keyring", working)
    shutil.copy(folder / "openrc", working)
    return working


def check_reports(*flags):
    running = {daemon["name"] for daemon in document("status", *flags)["daemons"] if daemon["pid"]}
    assert running >= {"mon.a", "osd.0", "cloud"}

    levels = document("finalize --dry-run", *flags)
    assert levels["storage"]["lagging"] == []
    assert levels["cloud"]["lagging"] == []

    assert "nas" in [store["name"] for store in document("backup store list", *flags)]
    assert "nightly" in document("schedule list", *flags)["schedules"]
    assert document("notify list", *flags)[0]["mail"] == ["ops@example.org"]
    assert document("iscsi export list", *flags)[0]["image"] == "disks/one"
    assert document("s3 check", *flags)["buckets"] == 0
    assert document("tls status", *flags)["mode"] == "off"
    assert document("import status", *flags)["uncommitted"] == 0

    cloud = document("cloud member list", *flags)
    assert cloud["has_majority"]
    assert cloud["members"][0]["role"] == "leader"


def test_the_file_env_names_the_folder_and_the_administrator(folder):
    env = sourced(folder)
    assert env["LOLIGO_DIR"] == str(folder)
    assert env["OS_USERNAME"] == "admin"


def test_dir_wins_over_both_variables(folder, login, monkeypatch):
    monkeypatch.setenv("LOLIGO_DIR", "/nowhere")
    monkeypatch.setenv("CEPH_CONF", "/nowhere")
    check_reports("--dir", folder)


def test_the_variable_alone_is_enough(loligo_dir, login):
    check_reports()


def test_the_released_flags_win_over_the_variable(folder, login, monkeypatch):
    monkeypatch.setenv("LOLIGO_DIR", "/nowhere")
    assert document("iscsi export ls --conf", folder / "ceph.conf")[0]["logins"][0]["user"] == "user"
    assert document("tls --openrc", folder / "openrc", "status")["mode"] == "off"
    assert document("cloud member list --dir", folder / "cloud")["has_majority"]


def test_ceph_conf_and_an_openrc_in_the_current_folder_are_taken(folder, monkeypatch):
    assert "nightly" in document("schedule ls", env={"CEPH_CONF": folder / "ceph.conf"})["schedules"]

    monkeypatch.chdir(folder)
    assert "mode: off" in loligo("tls status")


def test_no_cluster_and_two_clusters_are_refused(folder, tmp_path):
    loligo_refuses(1, "by --dir DIR, or set LOLIGO_DIR", "status")
    loligo_refuses(1, f"names {tmp_path}, which has no ceph.conf", "schedule list --dir", tmp_path)
    loligo_refuses(1, "not both", "tls --dir", folder, "status", "--openrc", folder / "openrc")
    loligo_refuses(2, "is a folder of .loligo up", "deploy status --dir", folder)

    other = shutil.copy(folder / "ceph.conf", tmp_path / "other.conf")
    loligo_refuses(1, "unset one of them", "schedule list", env={"LOLIGO_DIR": folder, "CEPH_CONF": other})


def test_a_hand_back_that_stops_nothing_is_refused(folder):
    loligo_refuses(1, "nothing can be handed back", "import hand-back --all --dir", folder)


def test_a_working_folder_of_deploy_serves_the_commands_that_need_no_host(working):
    assert "nightly" in document("schedule list --dir", working)["schedules"]
    assert document("tls status --dir", working)["mode"] == "off"

    loligo_refuses(1, "loligo deploy finalize --dir", "finalize --dir", working)
    loligo_refuses(1, "only a cluster of .loligo up", "down --dir", working)
    loligo_refuses(1, 'on a host with the role "cloud"', "cloud member list --dir", working)


def test_the_status_of_lost_hosts_is_printed_and_fails(working):
    hosts = document_of_failure("status --dir", working)
    assert [host["host"] for host in hosts if "no route" in host["error"]] == ["a", "host1"]


@pytest.mark.parametrize(
    "reason, advice",
    [
        ("ssh: connect to host host1 port 22: No route to host", "host is up"),
        ("root@host1: Permission denied (publickey).", "ssh-copy-id host1"),
    ],
    ids=["no route", "no key"],
)
def test_the_advice_fits_the_reason_why_ssh_has_failed(working, reason, advice):
    fail_ssh(reason)
    loligo_refuses(1, f"next: .*{advice}", "deploy disk list host1 --dir", working)


def test_a_new_login_prints_its_secret(login):
    assert len(login["secret"]) >= 12
    assert login["mutual_secret"] is None


def test_an_empty_list_is_a_document(loligo_dir):
    assert document("iscsi export list") == []


def test_lists_hold_no_secrets(folder, loligo_dir):
    secrets = [PASSWORD, *(folder / "nas.key").read_text().splitlines()]
    for kind in ["backup store", "notify"]:
        listed = loligo(f"{kind} list --json")
        assert [secret for secret in secrets if secret in listed] == []


def test_each_step_in_the_life_of_a_backup_prints_json(folder, loligo_dir):
    loligo("rbd create --size 4M disks/saved", env=sourced(folder))
    created = document("backup create rbd:disks/saved --store nas")
    assert created["is_ok"]
    assert created["made"] == 1
    [backup] = [listed["id"] for listed in document("backup ls --store nas") if listed["item"] == "rbd:disks/saved"]

    verified = document("backup verify --store nas")
    assert verified["is_ok"]
    assert verified["findings"] == []

    planned = document("backup restore", backup, "--to", "disks/two", "--dry-run")
    assert planned["is_dry_run"]
    assert planned["restored"] == [{"kind": "rbd", "name": "disks/two"}]

    in_place = document("backup restore", backup, "--in-place")
    assert in_place["is_ok"]
    assert in_place["restored"][0]["name"] == "disks/saved"
    assert document("backup undo-restore disks/saved", in_place["restored"][0]["former_id"])["restored"][0]["former_id"]

    new = document("backup restore", backup, "--new")["restored"][0]
    assert new["kind"] == "volume"
    assert new["id"]

    assert document("backup rm", backup, "--store", "nas")["forgotten"] == [backup]
    assert document("backup prune --store nas")["is_ok"]


def test_the_run_of_a_schedule_prints_json(loligo_dir):
    ran = document("schedule run nightly")
    assert ran["is_ok"]
    assert ran["made"] == 1
    assert document("backup check") == []


def test_the_commands_of_the_cloud_print_json(folder, loligo_dir):
    assert document("cloud backup records")["records"] > 0
    restored = document("cloud restore records --dir restored")
    assert restored["records"] > 0
    assert restored["fences_former_members"]

    assert [finding for finding in document("cloud backend check") if finding["is_error"]] == []

    host = json.loads((folder / "cloud.json").read_text())["host"]
    assert document("cloud host reserve", host, "--cpus", 1)["reserved"]["cpus"] == 1
    assert document("cloud host drain", host)["servers"] == []


def test_up_prints_json(folder, loligo_dir):
    started = document("up --dir", folder)
    assert started["openrc"] == str(folder / "openrc")
    assert started["web_page"]
    assert started["s3_endpoint"]
    assert not started["restore"]


def test_the_status_of_a_stopped_cluster_is_printed_and_fails(module_cluster, loligo_dir, request):
    request.addfinalizer(module_cluster.up)
    module_cluster.killed.update(module_cluster.daemons())
    assert document("down")["stopped"] >= 5

    daemons = document_of_failure("status")["daemons"]
    assert [daemon["name"] for daemon in daemons if daemon["is_running"]] == []
