"""A small real guest: Debian's kernel with busybox and one script, on a disk that UEFI or a BIOS boots."""

import re
import shutil
from pathlib import Path

from harness.built import GUEST_KERNEL
from harness.process import run

FLAGS = "console=ttyS0 quiet panic=-1 no_timer_check cryptomgr.notests mitigations=off"


def make_initrd(init: str, module_names: str, packages: Path = GUEST_KERNEL) -> Path:
    """Writes `initrd` into the working directory. Returns the kernel among the unpacked packages."""
    [version] = [modules.name for modules in (packages / "lib/modules").iterdir()]
    root = Path("root").absolute()
    modules = root / "lib/modules" / version
    for folder in "bin", "dev", "proc", "sys", modules:
        (root / folder).mkdir(parents=True)

    shutil.copy(packages / "bin/busybox", root / "bin")
    (root / "init").write_text(init)
    (root / "init").chmod(0o755)
    needed = run(f"modprobe -C /dev/null -S {version} --show-depends -a {module_names}", "-d", packages)
    for file in re.findall(r"(?m)^insmod (\S+)", needed):
        shutil.copy(file, modules)
    run("depmod -b", root, version)
    run("cpio --create --format=newc -D", root, "-O", "initrd", stdin=run("find", root, "-mindepth", 1, "-printf", "%P\n"))
    return packages / f"boot/vmlinuz-{version}"


def make_signed_cd(file: Path, label: str, init: str, module_names: str, packages: Path) -> None:
    """An ISO that starts under secure boot, by Debian's shim, GRUB and kernel."""
    cd = Path("cd")
    for folder in ".disk", "boot/grub":
        (cd / folder).mkdir(parents=True)

    shutil.copy(make_initrd(init, module_names, packages), cd / "linux")
    shutil.copy("initrd", cd)
    # GRUB finds its CD by this file.
    (cd / ".disk/info").write_text(label)
    (cd / "boot/grub/grub.cfg").write_text(f"linux /linux {FLAGS}\ninitrd /initrd\nboot\n")

    run("mkfs.fat -C cd/efi.img 8192")
    run("mmd -i cd/efi.img ::EFI ::EFI/BOOT")
    run("mcopy -i cd/efi.img", packages / "usr/lib/shim/shimx64.efi.signed", "::EFI/BOOT/BOOTX64.EFI")
    run("mcopy -i cd/efi.img", packages / "usr/lib/grub/x86_64-efi-signed/gcdx64.efi.signed", "::EFI/BOOT/grubx64.efi")
    run(f"xorriso -as mkisofs -quiet -r -V {label} -e efi.img -no-emul-boot -o", file, cd)


def make_disk(init: str, module_names: str) -> bytes:
    """A FAT file system, whose script the firmware's shell runs, and with syslinux for a BIOS.

    Its parts are left in the working directory.
    """
    shutil.copy(make_initrd(init, module_names), "linux.efi")
    flags = f"initrd=initrd {FLAGS}"
    Path("startup.nsh").write_text(f"fs0:\r\nlinux.efi {flags}\r\n")
    Path("syslinux.cfg").write_text(f"DEFAULT guest\nLABEL guest\nLINUX linux.efi\nAPPEND {flags}\n")
    run("mkfs.fat -C disk 24576")
    run("mcopy -i disk linux.efi initrd startup.nsh syslinux.cfg ::")
    run("syslinux --install disk")
    return Path("disk").read_bytes()
