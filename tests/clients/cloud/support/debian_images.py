"""Builds FOLDER/bios.qcow2 and FOLDER/uefi.qcow2: one Debian with cloud-init, behind a loader for one firmware each.

A disk has a FAT partition with loader, kernel and initrd, and the root file system. Packages come from this machine's
apt sources. Nothing is mounted.
"""

import shutil
import subprocess
import sys
from pathlib import Path

PACKAGES = (
    "linux-image-amd64,zstd,systemd-sysv,systemd-boot-efi,udev,dbus,cloud-init,netplan.io,isc-dhcp-client,"
    "openssh-server,sudo,e2fsprogs,iproute2,curl"
)
UNUSED = ["/usr/share/doc", "/usr/share/locale", "*/kernel/sound", "*/drivers/gpu", "*/drivers/media", "*/net/wireless"]
# The initrd's drivers. cloud-init looks for the config drive before udev has loaded others.
MODULES = "virtio_pci virtio_blk ext4 crc32c_generic ata_piix sr_mod"
KERNEL_OPTIONS = "root=LABEL=root rw console=ttyS0 no_timer_check cryptomgr.notests"
# In MiB.
BOOT_START, ROOT_START, DISK_SIZE = 1, 64, 1536
# The guest has no way out, and makes only the cheapest host key.
CLOUD_CONFIG = "{manage_etc_hosts: true, locale: false, ntp: {enabled: false}, ssh_genkeytypes: [ed25519]}"


def run(*words: object, stdin: str = "") -> None:
    subprocess.run([str(word) for word in words], input=stdin, text=True, stdout=subprocess.DEVNULL, check=True)


def install(root: Path) -> None:
    apt = Path("/etc/apt")
    sources = [*apt.glob("sources.list"), *apt.glob("sources.list.d/*.list"), *apt.glob("sources.list.d/*.sources")]
    options = [f"--dpkgopt=path-exclude={path}/*" for path in UNUSED] + ["--dpkgopt=force-unsafe-io"]
    settings = root.with_name("initramfs.conf")
    settings.write_text("MODULES=list\n")
    options += [
        '--setup-hook=mkdir -p "$1/etc/initramfs-tools/conf.d" "$1/usr/share/initramfs-tools/modules.d"',
        f"--setup-hook=copy-in {settings} /etc/initramfs-tools/conf.d",
        f'--setup-hook=echo {MODULES} | xargs -n 1 >"$1/usr/share/initramfs-tools/modules.d/test"',
    ]
    run("mmdebstrap", "--quiet", "--variant=apt", f"--include={PACKAGES}", *options, "bookworm", root, *sources)
    (root / "etc/cloud/cloud.cfg.d/10_test.cfg").write_text(CLOUD_CONFIG)
    (root / "etc/machine-id").write_text("")
    (root / "etc/resolv.conf").write_text("")
    run("systemctl", "--quiet", f"--root={root}", "enable", "systemd-networkd")
    run("systemctl", "--quiet", f"--root={root}", "mask", "apt-daily.timer", "apt-daily-upgrade.timer")


def loader_files(root: Path, firmware: str) -> dict[str, bytes]:
    if firmware == "bios":
        return {"syslinux.cfg": f"DEFAULT vmlinuz initrd=initrd.img {KERNEL_OPTIONS}\n".encode()}
    return {
        "EFI/BOOT/BOOTX64.EFI": (root / "usr/lib/systemd/boot/efi/systemd-bootx64.efi").read_bytes(),
        "loader/entries/debian.conf": f"linux /vmlinuz\ninitrd /initrd.img\noptions {KERNEL_OPTIONS}\n".encode(),
    }


def make_disk(root: Path, firmware: str, image: Path) -> None:
    raw, boot = image.with_suffix(".raw"), image.with_suffix(".boot")
    run("truncate", f"--size={DISK_SIZE}M", raw)
    label, boot_type = ("dos", "type=e,bootable") if firmware == "bios" else ("gpt", "type=uefi")
    table = f"label: {label}\nstart={BOOT_START}M,size={ROOT_START - BOOT_START}M,{boot_type}\nstart={ROOT_START}M\n"
    run("sfdisk", "--quiet", "--no-tell-kernel", raw, stdin=table)
    run("mkfs.vfat", "--offset", BOOT_START * 2048, "-F", 16, raw, (ROOT_START - BOOT_START) * 1024)
    files = loader_files(root, firmware) | {name: (root / name).read_bytes() for name in ["vmlinuz", "initrd.img"]}
    for name, content in files.items():
        (boot / name).parent.mkdir(parents=True, exist_ok=True)
        (boot / name).write_bytes(content)
    run("mcopy", "-s", "-i", f"{raw}@@{BOOT_START}M", *boot.iterdir(), "::")
    if firmware == "bios":
        run("syslinux", "--offset", BOOT_START << 20, "--install", raw)
        run("dd", "if=/usr/lib/syslinux/mbr/mbr.bin", f"of={raw}", "conv=notrunc", "status=none")
    # The last MiB is left to GPT's second table.
    run("mkfs.ext4", "-qF", "-L", "root", "-d", root, "-E", f"offset={ROOT_START << 20}", raw, f"{DISK_SIZE - ROOT_START - 1}M")
    run("qemu-img", "convert", "-f", "raw", "-O", "qcow2", raw, image)
    raw.unlink()


def main(folder: Path) -> None:
    root = folder / "root"
    # apt downloads as a user of its own.
    folder.chmod(0o755)
    install(root)
    for firmware in "bios", "uefi":
        make_disk(root, firmware, folder / f"{firmware}.qcow2")
    shutil.rmtree(root)


if __name__ == "__main__":
    main(Path(sys.argv[1]))
