"""Deployments on real hosts: cargo xtask deploy [--short] [STORY]...

The stories are article, apply, gateways, power, day_two, cloud, backends, members, up_cloud, and each file in stories/.
The short form installs nothing from Debian on the hosts, so it has no stock MDS, no libvirt, no `up_cloud` and no stories/.
It cuts the power at four commands, not at all of them. A failure leaves the hosts' logs in target/lab.
The long form needs the folder of the client library in CLIENT_LIB, the guests' disk in GUEST_DISK,
and Debian's kernel in GUEST_KERNEL.
`debian13` and the stories `machine_*` and `package_*` need an apt repository in REPOSITORY.
`released_cloud` needs the program of release 0.2 in RELEASED, and `soak`, `released_upgrade` and `package_upgrade*`
that of the last release in LAST_RELEASED.
"""
import importlib, json, os, re, subprocess, sys, time
from pathlib import Path
import lab
from lab import LIBRARY, WORK, another_build, boot, prepare_libvirt, sh, shut_down, until, write
from storagelab import APPLY, THREE, check_data, cut_at_each_step, healthy, store_data, tree, write_file

IS_SHORT = "--short" in sys.argv
SHORT_CUTS = "dpkg --install|--mkfs|sfdisk.*gpt"


def describe(admin, **hosts):
    """Writes cluster.toml. A host is its roles, its OSDs, and more lines."""
    text = "".join(f"[hosts.{name}]\nroles = {roles.split()}\nosds = {osds.split()}\n" + "".join(m + "\n" for m in more)
                   for name, (roles, osds, *more) in hosts.items())
    write_file(admin, text)


def openstack(admin, line):
    return sh(f". {admin.root}/root/my-cluster/openrc; OS_CACERT={admin.root}$OS_CACERT timeout 120 openstack {line}")


def check_web_page(host, address):
    """Over TLS and as a user of its own, it shows the OSDs, but only after a login."""
    assert host("stat -c %U /proc/$(systemctl show -P MainPID 'loligo-dashboard@*')") == "loligo-dashboard"
    curl = f"curl -sSL --noproxy '*' -b {WORK}/cookies -c {WORK}/cookies --cacert {host.root}/var/lib/loligo/dashboard/ca.pem"
    login = sh(f"{curl} https://{address}/dashboard/storage/osds")
    assert "Ceph user" in login and "osd.0" not in login
    key = host("loligo ceph -n mon. -k /var/lib/ceph/mon/*/keyring auth get-or-create-key client.viewer mon 'allow r'")
    token = re.search('name="csrf" value="([^"]+)"', login)[1]
    sh(f"{curl} -d csrf={token} -d user=viewer --data-urlencode key={key} https://{address}/dashboard/login")
    until("the page shows the OSDs", lambda: "osd.0" in sh(f"{curl} https://{address}/dashboard/storage/osds"))


def deploy_as_the_article(ceph1, ceph2):
    ceph1("ceph-deploy install ceph{1,2,3}")
    ceph1("ceph-deploy new ceph{1,2,3}")
    ceph1("cat ceph.conf", "mon_initial_members = ceph1, ceph2, ceph3\nmon_host = 10.77.0.1,10.77.0.2,10.77.0.3\n")
    ceph1("ceph-deploy mon create ceph{1,2,3}")
    ceph1("ceph-deploy osd prepare ceph1:sdb", "bootstrap-osd keyring not found; run 'gatherkeys'", code=1)
    ceph1("ceph-deploy mon create-initial", "Storing ceph.client.admin.keyring")
    # The operator's own partitions: two journals on one disk of ceph1, and one for data on ceph2.
    ceph1("printf ',1G\\n,1G\\n' | sfdisk -q --no-tell-kernel /dev/sdd; udevadm settle; partx -u /dev/sdd; udevadm settle")
    ceph2("echo , | sfdisk -q --no-tell-kernel /dev/sdb; udevadm settle; partx -u /dev/sdb; udevadm settle; mkdir /srv/osd")
    ceph1("ceph-deploy --overwrite-conf osd prepare ceph1:/dev/sdb:/dev/sdd1 ceph1:/dev/sdc:/dev/sdd2")
    ceph1("ceph-deploy osd activate ceph1:/dev/sdb1:/dev/sdd1 ceph1:/dev/sdc1:/dev/sdd2")
    ceph1("ceph-deploy --overwrite-conf osd prepare ceph2:sdb1:sdd ceph2:/srv/osd:/srv/journal")
    ceph1("ceph-deploy osd activate ceph2:sdb1 ceph2:/srv/osd")
    ceph1("ceph-deploy osd create --data /dev/sdb ceph3")
    ceph1("ceph-deploy admin ceph1 ceph2 ceph3")
    ceph1("ceph-deploy mds create ceph1 ceph2")
    assert not ceph2.holds("dpkg -s ceph-mds"), "Debian's MDS was installed"
    # The article's release made a file system by itself.
    ceph1("ceph osd pool create meta 8 --autoscale-mode off; ceph osd pool create files 8 --autoscale-mode off")
    ceph1("ceph fs new cephfs meta files")
    store_data(ceph1)


def await_mds_pair(ceph1):
    until("one MDS is active", lambda: re.search(r"\{0=ceph[12]=up:active\} 1 up:standby", ceph1("ceph mds stat")))


def check_as_the_article(ceph1):
    healthy(ceph1, 5)
    ceph1("ceph -s", "HEALTH_OK", "quorum ceph1,ceph2,ceph3", "5 osds: 5 up")
    ceph1("ceph mon_status -f json", '"quorum":[0,1,2]', '"outside_quorum":[]', '"addr":"10.77.0.3:6789/0"')
    assert tree(ceph1) == {"ceph1": [0, 1], "ceph2": [2, 3], "ceph3": [4]}
    await_mds_pair(ceph1)
    check_data(ceph1)


def article(hosts):
    ceph1, ceph2, ceph3 = hosts.add(*THREE)
    files = "find /usr /etc -xdev -name '*loligo*' -o -name '*ceph*' | sort; dpkg-divert --list"
    bare = ceph3(files)
    ceph1("ceph-deploy new ceph1 nohost", "[nohost][ERROR ] connecting to host", "next: ", code=1)
    deploy_as_the_article(ceph1, ceph2)
    check_as_the_article(ceph1)
    ceph1("ceph -v", "ceph version 20.2.4")
    ceph1("findmnt /var/lib/ceph/osd/ceph-0", "xfs", "noatime", "inode64")
    ceph1("cd /var/lib/ceph/osd; test ceph-0/journal -ef /dev/sdd1; test ceph-1/journal -ef /dev/sdd2")
    assert set(ceph1("stat -c %a *.keyring /etc/ceph/*.keyring /var/lib/ceph/*/*/keyring").split()) == {"600"}
    assert all(1 << 20 < osd["kb"] < 4 << 20 for osd in ceph1.ceph("osd df")["nodes"]), "an OSD claims room that it lacks"
    ceph1("ceph osd dump", "v2:10.77.0.3:680")
    ceph1("logrotate -f /etc/logrotate.conf")
    until("the log is open again", lambda: ceph1.holds("ls -l /proc/$(systemctl show -P MainPID ceph-osd@0)/fd | grep 'osd.0.log$'"))

    ceph1("ceph-deploy disk zap ceph1:sdd", "is in use by osd.", code=1)
    ceph3("mkfs.ext4 -q /dev/sdc; mount /dev/sdc /mnt; echo precious >/mnt/file")
    ceph1("ceph-deploy osd create --zap-disk ceph3:sdc", "mounted on /mnt", code=1)
    ceph3("umount /mnt")
    ceph1("ceph-deploy osd create ceph3:sdd:sdc", "Has a FileSystem", "ceph-deploy disk zap ceph3:/dev/sdc", code=1)
    ceph1("ceph-deploy disk list ceph3", "osd.4", "Has a FileSystem, ext4", "3072 MiB: free")
    ceph3("mount /dev/sdc /mnt; cat /mnt/file; umount /mnt", "precious")

    if not IS_SHORT:
        for flag, is_ours in [("--stock", False), ("", True)]:
            ceph1(f"ceph-deploy mds switch {flag} ceph1 ceph2")
            await_mds_pair(ceph1)
            assert [is_ours] == ["loligo" in version for version in ceph1.ceph("mds versions")]

    # All hosts reboot, and two disks swap their names.
    shut_down(*hosts.hosts)
    ceph1.disks["sdb"], ceph1.disks["sdd"] = ceph1.disks["sdd"], ceph1.disks["sdb"]
    boot(*hosts.hosts)
    check_as_the_article(ceph1)
    # Stock's MDS has brought the package ceph-common, whose commands come before ours.
    ceph1("ceph -v", "ceph version 20.2.4" if IS_SHORT else "ceph version 16.2.15")

    ceph1("ceph-deploy purgedata ceph3", "still installed", code=1)
    ceph1("echo no | script -qec 'ceph-deploy purge ceph3' /dev/null", "mon.ceph3, osd.4 will stop", "nothing was changed", code=1)
    ceph1("ceph-deploy purge ceph{1,2,3}")
    ceph1("ceph-deploy purgedata ceph{1,2,3}")
    ceph1("ceph-deploy forgetkeys")
    assert ceph3(files) == bare, ceph3(files)
    ceph1("ceph-deploy disk zap ceph{1,2,3}:sd{b,c,d} --yes-i-really-mean-it")
    ceph2("rm -r /srv/*")
    deploy_as_the_article(ceph1, ceph2)
    check_as_the_article(ceph1)
    if not IS_SHORT:
        ceph3("apt-get -qq install --no-install-recommends ceph-common; test ! -L /usr/bin/ceph; ceph -s; dpkg -r ceph-common")
        ceph3("readlink /usr/bin/ceph", "loligo")
        healthy(ceph3, 5)


def apply(hosts):
    ceph1, ceph2, ceph3 = hosts.add(*THREE)
    ceph2("useradd -m -p '*' ops; cp -r /root/.ssh ~ops; chown -R ops ~ops; echo 'ops ALL=NOPASSWD: ALL' >/etc/sudoers.d/ops")
    until("users may log in", lambda: ceph2.holds("systemctl is-active systemd-user-sessions"))
    ceph3("dpkg --purge xfsprogs")
    describe(ceph1, ceph1=("mon admin", "sdb:sdd sdc:sdd"), ceph2=("mon", "sdb sdc", "ssh = 'ops@10.77.0.2'"), ceph3=("mon", "sdb sdc"))
    ceph1(f"{APPLY} --dry-run", "[ceph3] prepare an OSD on /dev/sdc")
    assert ceph1("ls") == "cluster.toml" and not ceph3.holds("ls -d /etc/ceph || ls /usr/bin/loligo")
    # The client library travels with the program. No guest loads it here, so any bytes do.
    write(LIBRARY, "first")
    ceph1(APPLY, "HEALTH_OK", "the web page is at https://10.77.0.2:8443/dashboard/")
    write(LIBRARY, "second")
    ceph1("/lab/bin/ceph-deploy install ceph2", "install loligo")
    assert [host("cat /usr/lib/loligo/librbd.so.1") for host in hosts.hosts] == ["first", "second", "first"]
    ceph1("/usr/bin/ceph-deploy install ceph2")
    store_data(ceph1)
    healthy(ceph1, 6)
    check_web_page(ceph2, "10.77.0.2:8443")
    assert not re.search("install|prepare|start|mon\\.|ceph.conf", ceph1(APPLY)), "the second run has work"

    # Stock's fio writes and verifies, from before the upgrade until after it.
    ceph1("rbd create data/load --size 16M")
    folder = ceph1.root / "root/my-cluster"
    load = subprocess.Popen(["sh", "-ec", f"""cd {WORK}; export CEPH_CONF={folder}/ceph.conf
        export CEPH_ARGS='--rbd_cache=false --keyring {folder}/ceph.client.admin.keyring'; n=0
        until [ -e stop ]; do n=$((n + 1))
            fio --name=load --ioengine=rbd --pool=data --rbdname=load --rw=randwrite --bs=4k --iodepth=8 --randseed=$n \
                --verify=crc32c --verify_fatal=1 --verify_state_save=0 --output=fio.log
            echo $n >passes
        done"""])
    until("fio has made a pass", (WORK / "passes").exists)
    new = another_build("new")
    ceph1(f"{new} deploy upgrade", "restart mon.ceph3", "restart osd.5", "HEALTH_OK", "deploy finalize")
    ceph1(f"{new} deploy finalize --yes", "finalize the storage")
    write(WORK / "stop", "")
    assert load.wait(120) == 0, (WORK / "fio.log").read_text()
    print(f"  fio: {sh(f'cat {WORK}/passes')} passes without an error")
    for host in hosts.hosts:
        said = host(f"for p in $(systemctl show -P MainPID 'ceph-*@*'); do cmp /proc/$p/exe {new}; echo new; done")
        assert said.split() == ["new"] * 3
        # The new program has no library beside it, so the hosts keep theirs.
        host("cat /usr/lib/loligo/librados.so.2", "first")
    check_data(ceph1)

    # The web page follows its monitor through an upgrade and a power cut, and the file moves and ends it.
    ceph2(f"cmp /proc/$(systemctl show -P MainPID loligo-dashboard@ceph2)/exe {new}")
    ceph2.cut_power()
    boot(ceph2)
    until("the page is back", lambda: ceph2.holds("ss -ltn | grep :8443"))
    healthy(ceph1, 6)
    file = folder / "cluster.toml"
    hosts_text = file.read_text()
    write(file, f"dashboard_port = 9443\n{hosts_text}")
    ceph1(APPLY)
    check_web_page(ceph2, "10.77.0.2:9443")
    write(file, f"dashboard = false\n{hosts_text}")
    ceph1(APPLY)
    assert not ceph2.holds("ss -ltn | grep 443") and not ceph2.holds("systemctl is-enabled loligo-dashboard@ceph2")


def gateways(hosts):
    ceph1, ceph2, _ = hosts.add(*THREE)

    def apply(pools, second="mon iscsi", more=""):
        describe(ceph1, ceph1=("mon admin iscsi", "sdb"), ceph2=(second, "sdb"), ceph3=("mon", "sdb"))
        file = ceph1.root / "root/my-cluster/cluster.toml"
        write(file, f"iscsi_pools = {pools}\n" + file.read_text() + more)
        ceph1(f"{APPLY} --yes")

    def read(address):
        return sh(f"timeout 60 qemu-img dd -f raw bs=1M if=iscsi://user%twelve.bytes@{address}/iqn.2025-01.test:data/0 "
                  f"of={WORK}/copy && cmp {WORK}/copy {ceph1.root}/root/my-cluster/data")

    apply(["other"])
    store_data(ceph1)
    ceph1("loligo iscsi export add iqn.2025-01.test:data data/data")
    ceph1("echo twelve.bytes | loligo iscsi login add iqn.2025-01.test:data user --secret-file -")
    apply(["data"])
    ceph1("loligo iscsi gateway ls", "10.77.0.1:3260  up", "10.77.0.2:3260  up")
    read("10.77.0.2")
    process = "systemctl show -P MainPID loligo-iscsi"
    assert ceph2(f"stat -c %U /proc/$({process})") == "loligo-iscsi"
    before = ceph1(process)
    apply(["data"], second="mon")
    assert ceph1(process) == before and "10.77.0.2" not in ceph1("loligo iscsi gateway ls")
    ceph1.cut_power()
    boot(ceph1)
    until("the gateway is back", lambda: ceph1.holds("loligo iscsi gateway ls | grep -w up"))
    read("10.77.0.1")

    apply(["data", "san"], second="mon cloud", more="[backends.san]\ntarget_protocol = 'iscsi'\ntarget_ip_address = '10.77.0.1'\n")
    openstack(ceph1, "volume type create --property volume_backend_name=san san")
    volume = openstack(ceph1, "volume create --type san --size 1 -f value -c id one").strip()
    until("the volume is there", lambda: "available" in openstack(ceph1, "volume list -f value -c Status"))
    token, project = openstack(ceph1, "token issue -f value -c id -c project_id").split()
    request = json.dumps({"attachment": {"volume_uuid": volume, "connector": {"host": "elsewhere"}}})
    attached = sh(f"curl -sS --noproxy '*' --cacert {ceph1.root}/root/my-cluster/ca.pem -H 'X-Auth-Token: {token}' -d '{request}' "
                  "-H 'Content-Type: application/json' -H 'OpenStack-API-Version: volume 3.54' "
                  f"https://10.77.0.2:5000/volume/v3/{project}/attachments")
    assert "connection_info" in attached, attached
    info = json.loads(attached)["attachment"]["connection_info"]
    url = "iscsi://{auth_username}%{auth_password}@{target_portal}/{target_iqn}/0".format(**info)
    assert "1 GiB" in sh(f"timeout 60 qemu-img info -f raw '{url}'")


def with_power_cuts(admin, victim, line, name=None):
    cut_at_each_step(admin, victim, f"{line} --verbose", f"[{name or victim.name}]", SHORT_CUTS if IS_SHORT else "")


def power(hosts):
    # The victim has the monitor that founds the cluster.
    ceph1, _, admin = hosts.add(*THREE)
    describe(admin, ceph1=("mon admin", "sdb:sdd"), ceph2=("mon", "sdb"), ceph3=("mon admin", "sdb"))
    with_power_cuts(admin, ceph1, APPLY)
    store_data(admin)
    healthy(admin, 3)
    assert len(ceph1("partx -g /dev/sdd").splitlines()) == 1, "a journal partition was made twice"
    if IS_SHORT:
        return
    with_power_cuts(admin, ceph1, f"{another_build('new')} deploy upgrade")
    ceph1("mkdir /srv/osd; sync -f /srv")
    with_power_cuts(admin, ceph1, "ceph-deploy osd create ceph1:/srv/osd")
    with_power_cuts(admin, ceph1, f"ceph-deploy --yes osd replace {tree(admin)['ceph1'][0]} ceph1:sdc")
    for line in ["disk zap ceph1:sdb", "mon destroy ceph1", "mon add ceph1", "mds create ceph1"]:
        with_power_cuts(admin, ceph1, f"ceph-deploy {line}")
    healthy(admin, 4)
    with_power_cuts(admin, ceph1, "ceph-deploy host rename ceph1 store1:ceph1", "store1")
    admin("ceph-deploy host rename store1 ceph1")
    # One OSD and the MDS go, and a cloud comes.
    describe(admin, ceph1=("mon cloud compute", "sdc", "hypervisor = 'fake'"), ceph2=("mon", "sdb"), ceph3=("mon admin", "sdb"))
    with_power_cuts(admin, ceph1, f"{APPLY} --yes")
    until("the agent is up", lambda: openstack(admin, "compute service list -f value -c State") == "up")
    until("the leader knows both others", lambda: admin.ceph("status")["mgrmap"]["num_standbys"] == 2)
    healthy(admin, 3)
    check_data(admin)
    for line in ["purge ceph1", "purgedata ceph1 --yes-i-really-mean-it"]:
        with_power_cuts(admin, ceph1, f"ceph-deploy {line}")
    assert not ceph1.holds("ls /usr/bin/loligo || ls /var/lib/ceph")


def day_two(hosts):
    ceph1, ceph2, ceph3, ceph4 = hosts.add(*THREE, "ceph4")
    wanted = {"ceph1": ("mon admin", "sdb sdc"), "ceph2": ("mon", "sdb"), "ceph3": ("mon", "sdb")}
    describe(ceph1, **wanted)
    ceph1(APPLY)
    store_data(ceph1)
    if not IS_SHORT:
        ceph1("ceph-deploy --yes host remove ceph3", "are still needed", code=1)
        healthy(ceph1, 4)

    # A disk dies, and a blank one gets its name.
    [dead] = tree(ceph1)["ceph2"]
    ceph2.cut_power()
    ceph2.disks = {"sdb": ceph2.disks["sdc"]}
    boot(ceph2)
    ceph1(f"{APPLY} --dry-run", f"a disk of osd.{dead} is missing")
    ceph1(f"ceph-deploy --yes osd replace {dead} ceph2:sdb")
    healthy(ceph1, 4)
    assert tree(ceph1)["ceph2"] == [dead]

    before = tree(ceph1)["ceph3"], [pg["up"] for pg in ceph1.ceph("pg dump pgs")["pg_stats"]]
    ceph1("ceph-deploy host rename ceph3 store3")
    healthy(ceph1, 4, ["ceph1", "ceph2", "store3"])
    assert before == (tree(ceph1)["store3"], [pg["up"] for pg in ceph1.ceph("pg dump pgs")["pg_stats"]]), "data has moved"

    # The same host comes back with another address.
    shut_down(ceph3)
    ceph3.set_address(33)
    boot(ceph3)
    ceph1("sed -i 's/.3 store3/.33 store3/' /etc/hosts")
    ceph1("ceph-deploy mon move store3")
    ceph2("grep mon_host /etc/ceph/ceph.conf", "10.77.0.33")
    healthy(ceph1, 4, ["ceph1", "ceph2", "store3"])

    # One edit: a dead host goes, its successor comes, and a living disk goes.
    ceph2.cut_power()
    until("its OSD is down", lambda: ceph1.ceph("osd stat")["num_up_osds"] == 3)
    describe(ceph1, ceph1=("mon admin", "sdb"), store3=("mon", "sdb"), ceph4=("mon", "sdb"))
    ceph1(APPLY, f"this goes: ceph2: osd.{dead}", "nothing was changed", code=1)
    ceph1(f"{APPLY} --yes")
    healthy(ceph1, 3, ["ceph1", "ceph4", "store3"])
    assert sorted(tree(ceph1)) == ["ceph1", "ceph4", "store3"]

    # A host is installed anew, and its disk still has its OSD.
    ceph1("ceph-deploy purge ceph4; ceph-deploy purgedata ceph4; ceph-deploy install ceph4")
    ceph1(f"ceph-deploy osd activate ceph4:sdb; {APPLY}")
    healthy(ceph1, 3, ["ceph1", "ceph4", "store3"])
    check_data(ceph1)
    if not IS_SHORT:
        rare_days(ceph1, ceph3, ceph4)


def rare_days(ceph1, store3, ceph4):
    mons = ["ceph1", "ceph4", "store3"]
    ceph1("rm ceph*; ceph-deploy config pull ceph4; ceph-deploy gatherkeys ceph4; ceph-deploy status", "mon.store3: running")
    ceph1("ceph-deploy mgr create ceph1", "no manager is made")
    ceph1("ceph-deploy uninstall ceph4; ceph-deploy status", "mon.ceph4: stopped")
    ceph1(APPLY)
    healthy(ceph1, 3, mons)

    [old] = tree(ceph1)["ceph4"]
    ceph1(f"ceph-deploy osd create ceph4:sdc:sdd; ceph-deploy --yes osd remove {old}; ceph-deploy disk zap ceph4 sdb")
    [new] = tree(ceph1)["ceph4"]
    ceph4(f"systemctl stop ceph-osd@{new}")
    ceph1(f"ceph-deploy --yes osd replace {new} ceph4:sdb:sdd1 --zap-journal; ceph-deploy osd list ceph4", "on /dev/sdb:/dev/sdd1")
    healthy(ceph1, 3, mons)

    # All hosts move to another network.
    ceph1("echo 'public_network = 10.78.0.0/24, 10.77.0.0/24' >>ceph.conf; ceph-deploy config push ceph1 ceph4 store3")
    for n, host in enumerate([ceph1, ceph4, store3], 1):
        host(f"ip address add 10.78.0.{n}/24 dev host0")
    for n, name in enumerate(mons, 1):
        ceph1(f"ceph-deploy mon move {name} --address 10.78.0.{n}")
    for host in [ceph1, ceph4, store3]:
        host("ip address flush dev host0 to 10.77.0.0/24")
    healthy(ceph1, 3, mons)
    check_data(ceph1)


def cloud(hosts):
    ceph1, ceph2, _ = hosts.add(*THREE)
    real = "fake" if IS_SHORT else "qemu"
    prepare_libvirt(ceph2.root)
    if not IS_SHORT:
        hosts.ship_client_lib()
    describe(ceph1, ceph1=("mon admin cloud", "sdb"),
             ceph2=("mon compute", "sdb", f"hypervisor = '{real}'", "client_lib = true" * (not IS_SHORT)),
             ceph3=("mon compute", "sdb", "hypervisor = 'fake'"))
    # The lab's mirror lacks ovmf, as a host without a mirror does.
    ceph1(APPLY, "Storing openrc", "https://10.77.0.1:5000/dashboard/", *["UEFI guests will not start", "no page for browsers"] * (not IS_SHORT))
    assert "into the cloud" not in ceph1(APPLY)
    ceph1("loligo tls status; grep CACERT openrc", "mode: required", "/root/my-cluster/ca.pem")
    ceph1("(echo 'tls = false'; cat cluster.toml) >plain.toml; loligo deploy apply plain.toml", "cannot be turned off", code=1)
    until("both agents are up", lambda: openstack(ceph1, "compute service list -f value -c State").split() == ["up", "up"])
    sh(f"truncate -s 1M {WORK}/image")
    openstack(ceph1, f"image create --file {WORK}/image blank")
    openstack(ceph1, "flavor create --ram 64 --disk 1 --swap 16 --ephemeral 1 small")
    create = "--os-compute-api-version 2.74 server create --flavor small --image blank --nic none --host ceph2 --wait one"
    assert openstack(ceph1, f"{create} -f value -c status") == "ACTIVE"
    ceph1("rbd ls vms", "_disk.swap", "_disk.eph0")
    if not IS_SHORT:
        ceph2("virsh list", "running")
        ceph2("cat /proc/$(cat /run/libvirt/qemu/instance-*.pid)/maps", "/usr/lib/loligo/libloligo-client.so")


def backends(hosts):
    """Backends come with the file, and go with it."""
    ceph1, *_ = hosts.add(*THREE)

    def apply(tables, *expected, code=0):
        describe(ceph1, ceph1=("mon admin cloud", "sdb"), ceph2=("", "sdb"), ceph3=("", "sdb"))
        file = ceph1.root / "root/my-cluster/cluster.toml"
        write(file, f"{file.read_text()}\n{tables}")
        ceph1(APPLY, *expected, code=code)
        return [line.split()[0] for line in ceph1("loligo cloud backend list --dir /var/lib/loligo/cloud").splitlines()[1:]]

    by_files = "[backends.same]\nrbd_ceph_conf = 'ceph.conf'\nrbd_keyring_conf = 'ceph.client.cinder.keyring'\n"
    assert apply(f"[backends.fast]\nrbd_store_chunk_size = 1\n{by_files}") == ["ceph", "fast", "same"]
    openstack(ceph1, "volume type create fast --property volume_backend_name=fast")
    volume = openstack(ceph1, "volume create --size 1 --type fast one -f value -c id")
    until("the volume is made", lambda: ceph1.holds(f"rbd info fast/volume-{volume} | grep 'order 20'"))
    assert apply("[backends.fast]\nrbd_chunk_size = 1\n", "rbd_chunk_size means nothing", code=1) == ["ceph", "fast", "same"]
    assert apply("[backends]\n", "It is disabled, not removed") == ["ceph", "fast"]


def members(hosts):
    """Three members from one file. The leader loses its power, and later its role."""
    ceph1, ceph2, _ = three = hosts.add(*THREE)

    def apply(without=None):
        roles = {name: "mon" + " cloud" * (name != without) for name in THREE}
        describe(ceph1, ceph1=(roles["ceph1"] + " admin", "sdb"), ceph2=(roles["ceph2"], "sdb"),
                 ceph3=(roles["ceph3"] + " compute", "sdb", "hypervisor = 'fake'"))
        file = ceph1.root / "root/my-cluster/cluster.toml"
        write(file, "cloud_address = '10.77.0.100'\n" + file.read_text())
        return ceph1(f"{APPLY} --yes")

    def roles():
        return sorted(line.split()[1] for line in ceph2("loligo cloud member list --dir /var/lib/loligo/cloud").splitlines()[1:-1])

    apply()
    ceph1("cat openrc; ! ls *.join", "//10.77.0.100:5000/")
    assert roles() == ["follower", "follower", "leader"]
    assert "join the cloud" not in apply()
    leader = next(host for host in three if host.holds("ip -4 address | grep 10.77.0.100"))
    leader.cut_power()
    until("another holds the address", lambda: any(h.holds("ip -4 address | grep 10.77.0.100") for h in three if h != leader))
    boot(leader)
    until("the monitors have a quorum", lambda: len(ceph1.ceph("status")["quorum"]) == 3)
    until("all members are up", lambda: leader.holds("loligo cloud member list --dir /var/lib/loligo/cloud"))
    ceph1("loligo deploy finalize --yes")
    assert openstack(ceph1, "volume create --size 1 one -f value -c name") == "one"
    apply(without="ceph1")
    assert roles() == ["follower", "leader"] and not ceph1.holds("ls /var/lib/loligo/cloud")
    until("the volume is made", lambda: openstack(ceph1, "volume show one -f value -c status") == "available")
    assert openstack(ceph1, "compute service list -f value -c State") == "up"


def up_cloud(hosts):
    """The README's five minutes on a host whose systemd runs libvirt, beside a domain and rules of somebody else."""
    host, = hosts.add("ceph1")
    prepare_libvirt(host.root)
    host.use_mirror()
    write(host.root / "other.xml", "<domain type='qemu'><name>other</name><memory>32768</memory><os><type>hvm</type></os></domain>")
    host(f"""DEBIAN_FRONTEND=noninteractive apt-get -qq -oDpkg::Options::=--force-confold install --no-install-recommends {' '.join(LIBVIRT)}
        virsh create --paused /other.xml; nft add table inet other""")
    state = "virsh list --all; ip -br link; ip netns; nft list ruleset"
    before = host(state)
    host("loligo up --dir /srv/cloud --cloud", "qemu:///system", "UEFI guests will not start")
    address = host(""". /srv/cloud/openrc; umask 077; openstack keypair create key >key
        timeout 120 openstack server create --image tiny --boot-from-volume 1 --flavor m1.tiny --network private --security-group ssh --key-name key --wait one
        ip=$(openstack floating ip create -f value -c floating_ip_address public); openstack server add floating ip one $ip; echo $ip""").split()[-1]
    ssh = f"ssh -i key -oConnectTimeout=5 -oStrictHostKeyChecking=no -oUserKnownHostsFile=/dev/null root@{address}"
    until("the guest writes a file", lambda: host.holds(f"{ssh} 'echo kept >/file; sync'"))
    host(". /srv/cloud/openrc; openstack console log show one", "one is ready")
    host("loligo down --dir /srv/cloud")
    assert host(state) == before, f"{before}\nis now\n{host(state)}"
    host("loligo up --dir /srv/cloud")
    until("the guest has its file", lambda: host.holds(f"{ssh} grep kept /file"))


STORIES = {story.__name__: story for story in [article, apply, gateways, power, day_two, cloud, backends, members] + [up_cloud] * (not IS_SHORT)}
FILES = [] if IS_SHORT else sorted(file.stem for file in Path(__file__).parent.glob("stories/*.py"))
MODULES = {name: importlib.import_module(f"stories.{name}") for name in FILES}
STORIES |= {name: module.story for name, module in MODULES.items()}
LIBVIRT = ["libvirt-daemon-system", "qemu-system-x86", "nftables", "haproxy"]
DOWNLOADS = LIBVIRT + """ceph-mds qemu-block-extra python3-openstackclient syslinux syslinux-common mtools dosfstools cpio kmod
    dropbear-bin linux-image-cloud-amd64 busybox-static novnc""".split()

program, *names = [word for word in sys.argv[1:] if word != "--short"]
if not set(names) <= set(STORIES):
    sys.exit(__doc__)
names = names or list(STORIES)
modules = [MODULES[name] for name in names if name in MODULES]
downloads = [] if IS_SHORT or len(modules) == len(names) else DOWNLOADS
if "LAB" not in os.environ:
    for module in modules:
        getattr(module, "fetch", lambda: None)()
# A file may name the packages that its hosts install, another release of Debian for them, and that it needs no compute host.
lab.enter(downloads + [package for module in modules for package in getattr(module, "DOWNLOADS", [])],
          has_compute_hosts=any(getattr(module, "HAS_COMPUTE_HOSTS", True) for module in modules),
          suites={module.SUITE for module in modules if hasattr(module, "SUITE")})
failed = []
for name in names:
    print(f"== {name}{' (short form)' * IS_SHORT}", flush=True)
    began = time.monotonic()
    try:
        with lab.Lab(program, getattr(MODULES.get(name), "SUITE", None)) as hosts:
            STORIES[name](hosts)
        print(f"ok after {time.monotonic() - began:.0f} s", flush=True)
    except AssertionError:
        failed.append(name)
        print(f"FAILED: {name}", flush=True)
        sys.excepthook(*sys.exc_info())
sys.exit(f"failed: {' '.join(failed)}" if failed else 0)
