"""Hosts on one machine: Debian 12 under systemd-nspawn, with systemd, udev, sshd, and loop devices as disks.

The lab has namespaces of its own for network, mounts and processes. So its hosts reach no internet, and they end
with it. A host has no Python. Its root lies on an XFS that loses all unsynced writes at a power cut.
"""
import glob, json, os, shutil, signal, subprocess, sys, time
from pathlib import Path

HOME = Path("target/lab").absolute()
ROOT, WORK = HOME / "root", HOME / "work"
PACKAGES = "systemd,systemd-sysv,dbus,udev,openssh-server,iproute2,xfsprogs,fdisk,sudo,logrotate"
NAMES = {"ceph1": 1, "ceph2": 2, "ceph3": 3, "ceph4": 4, "store3": 3}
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


def build_root(downloads):
    """Makes the files that all hosts start from. `downloads` are put into apt's cache, in the place of a mirror."""
    if not (ROOT / "etc/lab").exists():
        sh(f"rm -rf --one-file-system {ROOT}; mmdebstrap --variant=minbase --include={PACKAGES} bookworm {ROOT} {mirror()}")
        sh(f"""cd {ROOT}; mkdir -p -m700 root/.ssh root/my-cluster; ssh-keygen -qN '' -t ed25519 -f root/.ssh/id_ed25519
            cp root/.ssh/id_ed25519.pub root/.ssh/authorized_keys
            echo "* $(cat etc/ssh/ssh_host_ed25519_key.pub)" >root/.ssh/known_hosts
            chroot . systemctl enable systemd-networkd
            chroot . systemctl mask timers.target getty.target systemd-logind systemd-networkd-wait-online e2scrub_reap
            : >etc/machine-id""")
        write(ROOT / "etc/hosts", "127.0.0.1 localhost\n" + "".join(f"10.77.0.{n} {name}\n" for name, n in NAMES.items()))
        # /sys stays read-only, so that no host changes this machine. udev works with that.
        for unit in ["udevd.service", "udevd-control.socket", "udevd-kernel.socket"]:
            write(ROOT / f"etc/systemd/system/systemd-{unit}.d/lab.conf", "[Unit]\nConditionPathIsReadWrite=\n")
        write(ROOT / "etc/lab", "")
    if downloads:
        apt = f"chroot {ROOT} apt-get -qq -oAcquire::Check-Valid-Until=false"
        sh(f"{apt} update; {apt} install --download-only --no-install-recommends {' '.join(downloads)}")


def enter(downloads):
    """Starts this program again inside the lab's namespaces."""
    if "LAB" not in os.environ:
        build_root(downloads)
        os.environ["LAB"] = f"loligo-lab-{os.getpid()}"
        os.execvp("unshare", ["unshare", "-m", "-n", "-p", "-f", "--kill-child", "--mount-proc", sys.executable, "-B", *sys.argv])
    sh("mount -t tmpfs lab /run; ip link set lo up; ip link add lab0 up type bridge; ip addr add 10.77.0.254/24 dev lab0")


class Disk:
    """A loop device. The kernel frees it when the lab has ended, however that happens."""

    def __init__(self, file, size):
        self.node = sh(f"truncate -s {size} {file}; losetup -fP --show {file}")
        self.held, self.name = open(self.node), Path(self.node).name
        sh(f"losetup -d {self.node}")

    def announce(self, action="add"):
        """Tells udev of the disk and its partitions, as a boot does."""
        for folder in [f"/sys/block/{self.name}", *glob.glob(f"/sys/block/{self.name}/{self.name}p*")]:
            Path(folder, "uevent").write_text(action)


class Host:
    def __init__(self, name):
        self.name, self.dir, self.process = name, WORK / name, None
        self.root = self.dir / "root"
        sh(f"mkdir -p {self.root} {self.dir}/fs")
        self.system = Disk(self.dir / "system", "4G")
        self.disks = {name: Disk(self.dir / name, size) for name, size in DISKS.items()}
        trees = [t for t in ["/sys/fs/cgroup/systemd", "/sys/fs/cgroup/unified", "/sys/fs/cgroup"] if os.path.exists(f"{t}/cgroup.procs")]
        self.groups = " ".join(f"{tree}/{os.environ['LAB']}-{name}" for tree in trees)
        sh(f"mkfs.xfs -q {self.system.node}")
        self.mount()
        write(self.root / "etc/hostname", name + "\n")
        self.set_address(NAMES[name])

    def set_address(self, number):
        """It counts from the next boot on."""
        text = f"[Match]\nName=host0\n[Network]\nAddress=10.77.0.{number}/24\nLinkLocalAddressing=no\n"
        write(self.root / "etc/systemd/network/10-host0.network", text)

    def use_mirror(self):
        """Makes a mirror of the packages in apt's cache. `apt-get download` does not look into the cache itself."""
        sh(f"cp -r {ROOT}/var/cache/apt/archives {WORK}/shared/mirror; cd {WORK}/shared/mirror; dpkg-scanpackages . >Packages")
        self("echo 'deb [trusted=yes] copy:/lab/mirror ./' >/etc/apt/sources.list; apt-get -qq update")

    def mount(self):
        sh(f"""cd {self.dir}; mount {self.system.node} fs; mkdir -p fs/up fs/work
            mount -t overlay lab -o lowerdir={ROOT},upperdir=fs/up,workdir=fs/work root""")

    def power_on(self):
        # Events of all disks reach all hosts. Each makes nodes for its own only.
        rules = [f'''KERNEL=="{kernel}", ACTION!="remove", PROGRAM="/bin/sh -c 'test $$(stat -c %%Hr:%%Lr /dev/%k)x = %M:%mx || \
{{ rm -f /dev/%k; mknod -m 660 /dev/%k b %M %m; }}'", SYMLINK+="{link}", GOTO="own"\n'''
                 for name, disk in self.disks.items() for kernel, link in [(disk.name, name), (disk.name + "p*", name + "%n")]]
        write(self.root / "etc/udev/rules.d/00-lab.rules", "".join(rules) + 'ENV{UDEV_DISABLE_PERSISTENT_STORAGE_RULES_FLAG}="1"\nLABEL="own"\n')
        line = f"""sync -f {self.root}; ip link del vb-{self.name} 2>/dev/null || true
            for g in {self.groups}; do mkdir -p $g; echo $$ >$g/cgroup.procs; done
            exec systemd-nspawn -D {self.root} -b --register=no --keep-unit -M {self.name} --network-bridge=lab0 \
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

    def start(self, line):
        """Starts a shell line in the working folder. Its stdout and stderr come as one."""
        words = ["nsenter", "-t", self.pid, "-m", "-u", "-i", "-n", "-p", *ENV, "timeout", "900", "bash", "-ec", f"cd /root/my-cluster; {line}"]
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


class Lab:
    """Bare hosts. Each sees the program in /lab/bin, as an operator has it after a download."""

    def __init__(self, program):
        self.hosts = []
        sh(f"mkdir -p {WORK}; mount --make-shared -t tmpfs lab {WORK}; mkdir -p {WORK}/shared/bin; ln -s loligo {WORK}/shared/bin/ceph-deploy")
        shutil.copy(program, WORK / "shared/bin/loligo")

    def add(self, *names):
        new = [Host(name) for name in names]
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
                    logs = host.answer("journalctl -q -n60 -u 'ceph*' -u 'loligo*'; tail -n200 /var/log/ceph/*.log *.log")[0]
                    write(HOME / f"{host.name}.log", logs)
                os.kill(int(host.pid), signal.SIGKILL)
                host.ended()
            for disk in [host.system, *host.disks.values()]:
                disk.held.close()
        sh(f"umount -Rl {WORK}")
