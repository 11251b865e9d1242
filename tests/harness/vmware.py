"""VMs as VMware keeps and exports them. qemu-img writes their disks, and judges their copies."""

import hashlib
import random
import tarfile
from dataclasses import dataclass
from pathlib import Path

from harness.process import run

MIB = 1 << 20
PORT_GROUPS = ("VM Network", "Bücher & Co")
MACS = ("00:50:56:8a:00:01", "00:0c:29:00:00:02")

ESXI_DESCRIPTOR = """# Disk DescriptorFile
version=1
encoding="UTF-8"
CID=7e8f4a1c
parentCID=ffffffff
createType="vmfs"

RW {sectors} VMFS "{name}-flat.vmdk"

ddb.adapterType = "lsilogic"
ddb.thinProvisioned = "1"
"""


def make_raw(path: Path, size: int, step: int = 3 * MIB + 512) -> Path:
    """A sparse disk, with other bytes at each step and at its end."""
    generator = random.Random(path.name)
    with path.open("wb") as disk:
        for offset in [*range(0, size - 5000, step), size - 5000]:
            disk.seek(offset)
            disk.write(generator.randbytes(5000))

    return path


def to_vmdk(raw: Path, path: Path, subformat: str) -> None:
    run("qemu-img convert -f raw -O vmdk -o", f"subformat={subformat}", raw, path)


def item(kind: int, number: int, **fields: object) -> str:
    all_fields = {"InstanceID": number, "ResourceType": kind} | fields
    return "<Item>" + "".join(f"<rasd:{key}>{value}</rasd:{key}>" for key, value in all_fields.items()) + "</Item>"


@dataclass
class Vm:
    """It has two cards, and these raw disks. Each method writes its files into a new folder."""

    name: str
    disks: list[Path]
    firmware: str = "bios"

    def write_vmx(self, folder: Path) -> Path:
        keys = {".encoding": "UTF-8", "displayName": self.name, "memSize": "256", "firmware": self.firmware}
        keys |= {"annotation": "The books|0Aof 2026", "scsi0.present": "TRUE", "scsi0.virtualDev": "pvscsi"}
        for unit in range(len(self.disks)):
            keys |= {f"scsi0:{unit}.present": "TRUE", f"scsi0:{unit}.fileName": f"disk{unit}.vmdk"}
        for number, (group, mac) in enumerate(zip(PORT_GROUPS, MACS, strict=True)):
            card = {"present": "TRUE", "virtualDev": "vmxnet3", "networkName": group, "generatedAddress": mac}
            keys |= {f"ethernet{number}.{key}": value for key, value in card.items()}

        (folder / "vm.vmx").write_text("".join(f'{key} = "{value}"\n' for key, value in keys.items()))
        return folder / "vm.vmx"

    def as_esxi(self, folder: Path) -> Path:
        folder.mkdir()
        for unit, raw in enumerate(self.disks):
            run("cp --sparse=always", raw, folder / f"disk{unit}-flat.vmdk")
            descriptor = ESXI_DESCRIPTOR.format(sectors=raw.stat().st_size // 512, name=f"disk{unit}")
            (folder / f"disk{unit}.vmdk").write_text(descriptor)

        return self.write_vmx(folder)

    def as_workstation(self, folder: Path, subformat: str) -> Path:
        """With the code page and the line ends of Windows."""
        folder.mkdir()
        for unit, raw in enumerate(self.disks):
            to_vmdk(raw, folder / f"disk{unit}.vmdk", subformat)

        vmx = self.write_vmx(folder)
        vmx.write_text(vmx.read_text().replace("UTF-8", "windows-1252"), encoding="cp1252", newline="\r\n")
        return vmx

    def as_ovf(self, folder: Path) -> Path:
        folder.mkdir()
        files = ""
        disks = ""
        items = item(3, 1, VirtualQuantity=1) + item(4, 2, VirtualQuantity=256) + item(6, 3, Address=0)
        for unit, raw in enumerate(self.disks):
            to_vmdk(raw, folder / f"disk{unit}.vmdk", "streamOptimized")
            files += f'<File ovf:id="file{unit}" ovf:href="disk{unit}.vmdk"/>'
            disks += f'<Disk ovf:diskId="d{unit}" ovf:fileRef="file{unit}" ovf:capacity="{raw.stat().st_size}"/>'
            items += item(17, 10 + unit, Parent=3, AddressOnParent=unit, HostResource=f"ovf:/disk/d{unit}")
        for number, (group, mac) in enumerate(zip(PORT_GROUPS, MACS, strict=True)):
            items += item(10, 20 + number, Address=mac, Connection=group.replace("&", "&amp;"), ResourceSubType="VmxNet3")

        (folder / "vm.ovf").write_text(
            f"""<?xml version="1.0" encoding="UTF-8"?>
<Envelope xmlns="http://schemas.dmtf.org/ovf/envelope/1" xmlns:ovf="http://schemas.dmtf.org/ovf/envelope/1"
  xmlns:rasd="http://schemas.dmtf.org/wbem/wscim/1/cim-schema/2/CIM_ResourceAllocationSettingData"
  xmlns:vmw="http://www.vmware.com/schema/ovf">
<References>{files}</References>
<DiskSection>{disks}</DiskSection>
<VirtualSystem ovf:id="{self.name}">
<AnnotationSection><Annotation>The books&#10;of 2026</Annotation></AnnotationSection>
<VirtualHardwareSection>{items}<vmw:Config vmw:key="firmware" vmw:value="{self.firmware}"/></VirtualHardwareSection>
</VirtualSystem>
</Envelope>
"""
        )
        return folder / "vm.ovf"

    def as_ova(self, folder: Path) -> Path:
        self.as_ovf(folder)
        write_manifest(folder)
        return pack(folder)


def write_manifest(folder: Path) -> None:
    lines = [f"SHA256({file.name})= {hashlib.sha256(file.read_bytes()).hexdigest()}\n" for file in folder.iterdir()]
    (folder / "vm.mf").write_text("".join(lines))


def pack(folder: Path) -> Path:
    """An OVA of a folder's files, beside that folder."""
    ova = folder.with_suffix(".ova")
    with tarfile.open(ova, "w", format=tarfile.USTAR_FORMAT) as archive:
        for file in sorted(folder.iterdir(), reverse=True):
            archive.add(file, file.name)

    return ova


def assert_same_bytes(raw: Path, volume: str, conf: Path) -> None:
    """The volume may be longer, if the rest is zeros."""
    run("qemu-img compare -f raw -F raw", raw, f"rbd:volumes/volume-{volume}:conf={conf}")
