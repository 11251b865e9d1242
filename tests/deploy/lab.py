"""Hosts on one machine: Debian 12 under systemd-nspawn, with systemd, udev, sshd, and loop devices as disks.

The lab has namespaces of its own for network, mounts and processes. So its hosts reach no internet, and they end
with it. A host has no Python. Its root lies on an XFS that loses all unsynced writes at a power cut.
"""
import glob, json, os, shutil, signal, subprocess, sys, time, uuid
from pathlib import Path

HOME = Path("target/lab").absolute()
ROOT, COMPUTE_ROOT, WORK = HOME / "root", HOME / "compute-root", HOME / "work"
LIBRARY = WORK / "shared/lib/loligo/libloligo-client.so"
PACKAGES = "systemd,systemd-sysv,dbus,udev,openssh-server,iproute2,xfsprogs,fdisk,sudo,logrotate"
COMPUTE_PACKAGES = "libvirt-daemon-system qemu-system-x86 qemu-block-extra nftables haproxy ovmf netcat-openbsd"
NAMES = {"ceph1": 1, "ceph2": 2, "ceph3": 3, "ceph4": 4, "store3": 3, "compute1": 11, "compute2": 12, "compute3": 13,
         "host1": 21, "host2": 22, "host3": 23}
# The lab's own address in the physical network of the guests. Compute hosts reach that by the bridge br-public.
PUBLIC_GATEWAY = "10.77.1.254/24"
DISKS = {"sdb": "4G", "sdc": "4G", "sdd": "3G"}
ENV = ["env", "-i", "HOME=/root", "PATH=/usr/sbin:/usr/bin:/lab/bin"]


def sh(line):
    done = subprocess.run(["sh", "-ec", line], stdin=subprocess.DEVNULL, capture_output=True, text=True)
    assert done.returncode == 0, f"{line}\n{done.stdout[-2000:]}{done.stderr[-2000:]}"
    return done.stdout.strip()


def until(what, holds, seconds=120):
    end = time.monotonic() + seconds
    while not (value := holds()):
        assert time.monotonic() < end, f"after {seconds} s still not: {what}"
        time.sleep(0.1)
    return value


def write(path, text):
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(text)


def mirror():
    """The place from which this machine takes Debian 12. apt itself reads the sources, in both of their forms."""
    ask = "apt-get indextargets --format '$(REPO_URI)' 'Origin: Debian' 'Codename: bookworm' 'Component: main'"
    found = sh(ask) or sh(f"apt-get -qq update >&2; {ask}")
    assert found, "this machine's apt sources do not have Debian 12 (bookworm)"
    return found.split()[0]


def bootstrap(suite, root, packages):
    """With mounts of its own, which would outlive a run that is stopped."""
    sh(f"""rm -rf --one-file-system {root}
        unshare --mount mmdebstrap --variant=minbase --include={packages} {suite} {root} {mirror()}""")


def build_root(downloads):
    """Makes the files that all hosts start from. `downloads` are put into apt's cache, in the place of a mirror."""
    if not (ROOT / "etc/lab").exists():
        bootstrap("bookworm", ROOT, PACKAGES)
        sh(f"""cd {ROOT}; mkdir -p -m700 root/.ssh root/my-cluster; ssh-keygen -qN '' -t ed25519 -f root/.ssh/id_ed25519
            cp root/.ssh/id_ed25519.pub root/.ssh/authorized_keys
            echo "* $(cat etc/ssh/ssh_host_ed25519_key.pub)" >root/.ssh/known_hosts
            chroot . systemctl enable systemd-networkd
            chroot . systemctl mask timers.target getty.target systemd-logind systemd-networkd-wait-online e2scrub_reap
            : >etc/machine-id""")
        # /sys stays read-only, so that no host changes this machine. udev works with that.
        for unit in ["udevd.service", "udevd-control.socket", "udevd-kernel.socket"]:
            write(ROOT / f"etc/systemd/system/systemd-{unit}.d/lab.conf", "[Unit]\nConditionPathIsReadWrite=\n")
        write(ROOT / "etc/lab", "")
    if downloads:
        apt = f"chroot {ROOT} apt-get -qq -oAcquire::Check-Valid-Until=false"
        sh(f"{apt} update; {apt} install --download-only --no-install-recommends {' '.join(downloads)}")


def prepare_libvirt(root):
    """libvirt cannot make cgroups and device nodes inside a container."""
    write(root / "etc/libvirt/qemu.conf", "cgroup_controllers = []\nnamespaces = []\n")


def build_compute_root():
    """The same files with libvirt and QEMU, which saves each compute host a minute. Its mirror has only noVNC."""
    stamp = COMPUTE_ROOT / "etc/lab-compute"
    if stamp.exists() and stamp.read_text() == COMPUTE_PACKAGES:
        return
    apt = "chroot . apt-get -qq -oAcquire::Check-Valid-Until=false"
    sh(f"""rm -rf --one-file-system {COMPUTE_ROOT}; cp -a {ROOT}/. {COMPUTE_ROOT}; cd {COMPUTE_ROOT}; {apt} update
        export DEBIAN_FRONTEND=noninteractive
        unshare -m -p -f --mount-proc=proc {apt} -oDpkg::Options::=--force-unsafe-io install --no-install-recommends {COMPUTE_PACKAGES}
        {apt} download novnc; mkdir srv/mirror; mv novnc_*.deb srv/mirror; (cd srv/mirror; dpkg-scanpackages . >Packages)
        echo 'deb [trusted=yes] copy:/srv/mirror ./' >etc/apt/sources.list; {apt} update; {apt} clean; rm -f var/lib/dbus/machine-id""")
    prepare_libvirt(COMPUTE_ROOT)
    network = COMPUTE_ROOT / "etc/systemd/network"
    write(network / "20-public.netdev", "[NetDev]\nName=br-public\nKind=bridge\n")
    write(network / "20-public.network", "[Match]\nName=br-public\n[Network]\nLinkLocalAddressing=no\n")
    write(network / "20-public0.network", "[Match]\nName=public0\n[Network]\nBridge=br-public\n")
    write(stamp, COMPUTE_PACKAGES)


def build_other_root(suite):
    """The files of all hosts of one release of Debian. They have what all roles need, and the first root's keys."""
    root = HOME / f"{suite}-root"
    stamp = root / "etc/lab"
    packages = ",".join([PACKAGES, "swtpm-tools", "nfs-ganesha", "nfs-ganesha-ceph", *COMPUTE_PACKAGES.split()])
    if stamp.exists() and stamp.read_text() == packages:
        return
    bootstrap(suite, root, packages)
    sh(f"""cd {COMPUTE_ROOT}; cp -a --parents root/.ssh root/my-cluster etc/ssh/ssh_host_* etc/machine-id etc/systemd/network \\
            etc/systemd/system/systemd-udevd*.d etc/libvirt/qemu.conf {root}
        cd {root}; rm -f var/lib/dbus/machine-id; chroot . systemctl enable systemd-networkd
        chroot . systemctl mask timers.target getty.target systemd-logind systemd-networkd-wait-online e2scrub_reap nfs-ganesha""")
    write(stamp, packages)


def enter(downloads, has_compute_hosts, suites=()):
    """Starts this program again inside the lab's namespaces."""
    if "LAB" not in os.environ:
        build_root(downloads)
        if has_compute_hosts:
            build_compute_root()
        for suite in suites:
            build_other_root(suite)
        os.environ["LAB"] = f"loligo-lab-{os.getpid()}"
        os.execvp("unshare", ["unshare", "-m", "-n", "-p", "-f", "--kill-child", "--mount-proc", sys.executable, "-B", *sys.argv])
    sh(f"""mount -t tmpfs lab /run; ip link set lo up
        ip link add lab0 address 02:77:00:00:00:fe up type bridge; ip addr add 10.77.0.254/24 dev lab0
        ip link add lab1 address 02:77:00:00:01:fe up type bridge; ip addr add {PUBLIC_GATEWAY} dev lab1""")


class Disk:
    """A loop device. The kernel frees it when the lab has ended, however that happens."""

    # A story sets it before it adds hosts. Each disk then lies in a file system of its own, `folder`, which can freeze.
    can_hang = False

    def __init__(self, file, size):
        if self.can_hang and file.name in DISKS:
            self.folder = f"{file}.d"
            # Without `discard`, space that an OSD has freed would stay in the lab's memory.
            sh(f"truncate -s 5G {file}; mkfs.xfs -q {file}; mkdir {self.folder}; mount -o loop,discard {file} {self.folder}")
            file = f"{self.folder}/disk"
        self.node = sh(f"truncate -s {size} {file}; losetup -fP --show {file}")
        self.held, self.name = open(self.node), Path(self.node).name
        sh(f"losetup -d {self.node}")

    def announce(self, action="add"):
        """Tells udev of the disk and its partitions, as a boot does."""
        for folder in [f"/sys/block/{self.name}", *glob.glob(f"/sys/block/{self.name}/{self.name}p*")]:
            Path(folder, "uevent").write_text(action)


class Host:
    line_seconds = 900

    def __init__(self, name, suite=None):
        self.name, self.dir, self.process = name, WORK / name, None
        self.root, self.is_compute = self.dir / "root", name.startswith(("compute", "host"))
        self.files = HOME / f"{suite}-root" if suite else COMPUTE_ROOT if self.is_compute else ROOT
        # The lab's end of each cable, and its bridge.
        self.cables = {f"vb-{name}": "lab0"} | ({f"vp-{name}": "lab1"} if self.is_compute else {})
        sh(f"mkdir -p {self.root} {self.dir}/fs")
        self.system = Disk(self.dir / "system", "4G")
        self.disks = {disk: Disk(self.dir / disk, size) for disk, size in DISKS.items() if not name.startswith("compute")}
        trees = [t for t in ["/sys/fs/cgroup/systemd", "/sys/fs/cgroup/unified", "/sys/fs/cgroup"] if os.path.exists(f"{t}/cgroup.procs")]
        self.groups = " ".join(f"{tree}/{os.environ['LAB']}-{name}" for tree in trees)
        sh(f"mkfs.xfs -q {self.system.node}")
        self.mount()
        write(self.root / "etc/hostname", name + "\n")
        write(self.root / "etc/hosts", "127.0.0.1 localhost\n" + "".join(f"10.77.0.{n} {host}\n" for host, n in NAMES.items()))
        self.set_address(NAMES[name])
        if self.is_compute:
            # libvirt migrates no guest between two hosts with one UUID.
            write(self.root / "etc/libvirt/libvirtd.conf", f'host_uuid = "{uuid.uuid4()}"\n')

    def set_address(self, number):
        """It counts from the next boot on."""
        self.address = f"10.77.0.{number}"
        text = f"[Match]\nName=host0\n[Network]\nAddress={self.address}/24\nLinkLocalAddressing=no\n"
        write(self.root / "etc/systemd/network/10-host0.network", text)

    def use_mirror(self):
        """Makes a mirror of the packages in apt's cache. `apt-get download` does not look into the cache itself."""
        sh(f"cp -r {ROOT}/var/cache/apt/archives {WORK}/shared/mirror; cd {WORK}/shared/mirror; dpkg-scanpackages . >Packages")
        self("echo 'deb [trusted=yes] copy:/lab/mirror ./' >/etc/apt/sources.list; apt-get -qq update")

    def mount(self):
        sh(f"""cd {self.dir}; mount {self.system.node} fs; mkdir -p fs/up fs/work
            mount -t overlay lab -o lowerdir={self.files},upperdir=fs/up,workdir=fs/work root""")

    def power_on(self):
        # Events of all disks reach all hosts. Each makes nodes for its own only.
        rules = [f'''KERNEL=="{kernel}", ACTION!="remove", PROGRAM="/bin/sh -c 'test $$(stat -c %%Hr:%%Lr /dev/%k)x = %M:%mx || \
{{ rm -f /dev/%k; mknod -m 660 /dev/%k b %M %m; }}'", SYMLINK+="{link}", GOTO="own"\n'''
                 for name, disk in self.disks.items() for kernel, link in [(disk.name, name), (disk.name + "p*", name + "%n")]]
        write(self.root / "etc/udev/rules.d/00-lab.rules", "".join(rules) + 'ENV{UDEV_DISABLE_PERSISTENT_STORAGE_RULES_FLAG}="1"\nLABEL="own"\n')
        public = f"--network-veth-extra=vp-{self.name}:public0" if self.is_compute else ""
        line = f"""sync -f {self.root}; for cable in {' '.join(self.cables)}; do ip link del $cable 2>/dev/null || true; done
            for g in {self.groups}; do mkdir -p $g; echo $$ >$g/cgroup.procs; done
            exec systemd-nspawn -D {self.root} -b --register=no --keep-unit -M {self.name} --network-bridge=lab0 {public} \
                --console=pipe --link-journal=no --resolv-conf=off --bind-ro={WORK}/shared:/lab"""
        with open(self.dir / "console", "w") as log:
            self.process = subprocess.Popen(["sh", "-ec", line], stdin=subprocess.DEVNULL, stdout=log, stderr=log)

    def init(self):
        """The pid of its systemd."""
        assert self.process.poll() is None, f"{self.name} has ended:\n" + (self.dir / "console").read_text()
        return sh(f"pgrep -x systemd -P {self.process.pid} || true")

    def await_boot(self):
        self.pid = until(f"{self.name} has a systemd", self.init)
        until(f"{self.name} runs udev", lambda: self.holds("systemctl is-active systemd-udevd"))
        for disk in self.disks.values():
            disk.announce()
        until(f"{self.name} runs sshd", lambda: self.holds("udevadm settle; systemctl is-active ssh; ip -4 addr show host0 | grep inet"))
        self.restore_link()

    def cut_link(self):
        """Its packets go nowhere, and nobody is told."""
        sh("; ".join(f"ip link set {cable} nomaster" for cable in self.cables))

    def restore_link(self):
        sh("; ".join(f"ip link set {cable} master {bridge} up" for cable, bridge in self.cables.items()))

    def kill(self, unit):
        """Kills a unit's process. It stays down until the unit is started."""
        self(f"systemctl kill --kill-whom=main --signal=KILL {unit}; systemctl stop {unit}")

    def ended(self):
        self.process.wait(120)
        self.process = None
        sh(f"find {self.groups} -depth -type d -delete")

    def cut_power(self):
        """Unsynced writes to its root and to the file systems of its OSDs are lost."""
        mounts = [line.split() for line in Path(f"/proc/{self.pid}/mounts").read_text().splitlines()]
        held = [os.open(f"/proc/{self.pid}/root{m[1]}", os.O_RDONLY) for m in mounts if m[2] == "xfs"]
        os.kill(int(self.pid), signal.SIGKILL)
        self.ended()
        for fd in held:
            sh(f"xfs_io -xc shutdown /proc/{os.getpid()}/fd/{fd}")
            os.close(fd)
        sh(f"cd {self.dir}; xfs_io -xc shutdown fs; umount root fs")
        self.mount()

    def start(self, line, wrapper=()):
        """Starts a shell line in the working folder. Its stdout and stderr come as one. `wrapper` runs outside the host."""
        words = [*wrapper, "nsenter", "-t", self.pid, "-m", "-u", "-i", "-n", "-p", *ENV, "timeout", str(self.line_seconds)]
        words += ["bash", "-ec", f"cd /root/my-cluster; {line}"]
        return subprocess.Popen(words, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)

    def answer(self, line):
        process = self.start(line)
        return process.communicate()[0].strip(), process.returncode

    def holds(self, line):
        return self.answer(line)[1] == 0

    def __call__(self, line, *words, code=0):
        """Runs a line, which must end with this code and say these words."""
        began = time.monotonic()
        said, got = self.answer(line)
        if "deploy " in line:
            print(f"  {time.monotonic() - began:5.1f} s  {line}", flush=True)
        assert got == code and all(w in said for w in words), f"{self.name}: {line}\nwanted {code} {words}, got {got}:\n{said[-3000:]}"
        return said

    def ceph(self, words):
        return json.loads(self(f"loligo ceph --connect-timeout 60 {words} -f json 2>/dev/null"))


def boot(*hosts):
    for host in hosts:
        host.power_on()
    for host in hosts:
        host.await_boot()


def shut_down(*hosts):
    for host in hosts:
        os.kill(int(host.pid), signal.SIGRTMIN + 4)
    for host in hosts:
        host.ended()


def another_build(name):
    """A program with other bytes. Hosts tell builds apart by nothing else."""
    sh(f"cd {WORK}/shared; cp bin/loligo {name}; echo {name} >>{name}")
    return f"/lab/{name}"


class Lab:
    """Bare hosts. Each sees the program in /lab/bin, as an operator has it after a download."""

    def __init__(self, program, suite=None):
        self.hosts, self.suite = [], suite
        sh(f"mkdir -p {WORK}; mount --make-shared -t tmpfs lab {WORK}; mkdir -p {WORK}/shared/bin; ln -s loligo {WORK}/shared/bin/ceph-deploy")
        shutil.copy(program, WORK / "shared/bin/loligo")

    def ship_client_lib(self):
        """Puts our librbd beside the program, so that the hosts get it."""
        sh(f'mkdir -p {LIBRARY.parent}; strip -o {LIBRARY} "${{CLIENT_LIB:?}}/{LIBRARY.name}"')

    def add(self, *names):
        new = [Host(name, self.suite) for name in names]
        self.hosts += new
        boot(*new)
        return new

    def __enter__(self):
        return self

    def __exit__(self, failure, *_):
        for host in self.hosts:
            if host.process and host.process.poll() is None:
                host.pid = host.init()
                if failure:
                    logs = host.answer("journalctl -q -n200 -u 'ceph*' -u 'loligo*' -u libvirtd; tail -n200 *.log "
                                       "/var/log/{ceph,loligo,libvirt/qemu}/*.log /var/lib/loligo/agent/servers/*/*.log")[0]
                    write(HOME / f"{host.name}.log", logs)
                os.kill(int(host.pid), signal.SIGKILL)
                host.ended()
            for disk in [host.system, *host.disks.values()]:
                disk.held.close()
        sh(f"umount -Rl {WORK}")
