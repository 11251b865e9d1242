"""A small real guest: Debian's kernel with busybox and one script, on a disk that UEFI or a BIOS boots."""

import re
import shutil
from pathlib import Path

from harness.built import GUEST_KERNEL
from harness.process import run


def make_disk(init: str, module_names: str) -> bytes:
    """A FAT file system, whose script the firmware's shell runs, and with syslinux for a BIOS.

    Its parts are left in the working directory.
    """
    [version] = [modules.name for modules in (GUEST_KERNEL / "lib/modules").iterdir()]
    root = Path("root").absolute()
    modules = root / "lib/modules" / version
    for folder in "bin", "dev", "proc", "sys", modules:
        (root / folder).mkdir(parents=True)

    shutil.copy(GUEST_KERNEL / "bin/busybox", root / "bin")
    (root / "init").write_text(init)
    (root / "init").chmod(0o755)
    needed = run(f"modprobe -C /dev/null -S {version} --show-depends -a {module_names}", "-d", GUEST_KERNEL)
    for file in re.findall(r"(?m)^insmod (\S+)", needed):
        shutil.copy(file, modules)
    run("depmod -b", root, version)
    run("cpio --create --format=newc -D", root, "-O", "initrd", stdin=run("find", root, "-mindepth", 1, "-printf", "%P\n"))

    shutil.copy(GUEST_KERNEL / f"boot/vmlinuz-{version}", "linux.efi")
    flags = "initrd=initrd console=ttyS0 quiet panic=-1 no_timer_check cryptomgr.notests mitigations=off"
    Path("startup.nsh").write_text(f"fs0:\r\nlinux.efi {flags}\r\n")
    Path("syslinux.cfg").write_text(f"DEFAULT guest\nLABEL guest\nLINUX linux.efi\nAPPEND {flags}\n")
    run("mkfs.fat -C disk 24576")
    run("mcopy -i disk linux.efi initrd startup.nsh syslinux.cfg ::")
    run("syslinux --install disk")
    return Path("disk").read_bytes()
