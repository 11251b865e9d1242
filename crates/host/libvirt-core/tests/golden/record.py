#!/usr/bin/python3
"""Records what stock's libvirt client and libvirtd say to each other: `record.py SOCKET DISK CONSOLE >rpc.tsv`.

A proxy stands between both. One line: name, request and answer (or event) in hex, without the length word.
DISK is a small raw file whose boot sector gives devices up (tests/clients/v_hypervisor.sh makes one).
"""
import os, socket, struct, sys, threading, time
import libvirt, libvirt_qemu

SOCKET, DISK, CONSOLE = sys.argv[1:]
PROXY = f"/tmp/libvirt-proxy-{os.getpid()}"
ID = "00000000-0000-4000-8000-000000000001"
frames, lock = [], threading.Lock()


def pump(source, sink, side):
    """Hands bytes on, and keeps each whole frame."""
    held = b""
    while data := source.recv(65536):
        held += data
        while len(held) >= 4 and len(held) >= (size := struct.unpack(">I", held[:4])[0]):
            with lock:
                frames.append((side, held[4:size]))
            held = held[size:]
        sink.sendall(data)


def serve(listener):
    while True:
        client, _ = listener.accept()
        daemon = socket.socket(socket.AF_UNIX)
        daemon.connect(SOCKET)
        for pair in ((client, daemon, "c"), (daemon, client, "d")):
            threading.Thread(target=pump, args=pair, daemon=True).start()


listener = socket.socket(socket.AF_UNIX)
listener.bind(PROXY)
listener.listen()
threading.Thread(target=serve, args=(listener,), daemon=True).start()


def record(name, call):
    """Makes a call; prints its exchanges. A refusal is an answer, too."""
    with lock:
        frames.clear()
    try:
        result = call()
    except libvirt.libvirtError:
        result = None
    time.sleep(0.1)
    with lock:
        seen = list(frames)
    answers = {struct.unpack(">I", f[16:20])[0]: f for side, f in seen if side == "d" and f[15] == 1}
    for side, f in seen:
        program, _, procedure, kind, serial, _ = struct.unpack(">IIIIII", f[:24])
        if program == 0x6B656570:
            continue
        if side == "c":
            print(f"{name}\t{f.hex()}\t{answers.get(serial, b'').hex()}")
        elif kind == 2:
            print(f"event {procedure}\t\t{f.hex()}")
    return result


DOMAIN = f"""<domain type='qemu'><name>golden</name><uuid>{ID}</uuid><memory unit='MiB'>32</memory><vcpu>1</vcpu><os><type arch='x86_64' machine='pc'>hvm</type></os><features><acpi/></features>
<devices><disk type='file'><driver name='qemu' type='raw'/><source file='{DISK}'/><target dev='vda' bus='virtio'/></disk><serial type='pty'><log file='{CONSOLE}' append='off'/></serial><graphics type='vnc' autoport='yes' listen='127.0.0.1'/></devices></domain>"""
DEVICE = f"<disk type='file'><driver name='qemu' type='raw'/><source file='{DISK}.b'/><target dev='vdb' bus='virtio'/></disk>"
SECRET = "<secret ephemeral='yes' private='yes'><uuid>00000000-0000-4000-8000-000000000002</uuid><usage type='ceph'><name>golden</name></usage></secret>"
with open(DISK + ".b", "wb") as f:
    f.truncate(8 << 20)

libvirt.registerErrorHandler(lambda *_: None, None)
libvirt.virEventRegisterDefaultImpl()


def events():
    while True:
        libvirt.virEventRunDefaultImpl()


c = record("open", lambda: libvirt.open(f"qemu+unix:///system?socket={PROXY}"))
threading.Thread(target=events, daemon=True).start()
LIVE, CONFIG = libvirt.VIR_DOMAIN_AFFECT_LIVE, libvirt.VIR_DOMAIN_AFFECT_CONFIG
none = lambda *_: None
record("hypervisor version", c.getVersion)
record("library version", c.getLibVersion)
record("host name", c.getHostname)
record("node", c.getInfo)
record("free memory", c.getFreeMemory)
record("no domain", lambda: c.lookupByUUIDString(ID))
record("no domain by name", lambda: c.lookupByName("golden"))
for event in ("LIFECYCLE", "DEVICE_REMOVED", "DEVICE_REMOVAL_FAILED", "BLOCK_JOB_2", "MIGRATION_ITERATION", "JOB_COMPLETED"):
    record("register", lambda: c.domainEventRegisterAny(None, getattr(libvirt, f"VIR_DOMAIN_EVENT_ID_{event}"), none, None))
d = record("define", lambda: c.defineXMLFlags(DOMAIN, libvirt.VIR_DOMAIN_DEFINE_VALIDATE))
record("lookup", lambda: c.lookupByUUIDString(ID))
record("create", lambda: d.createWithFlags(0))
record("create twice", lambda: d.createWithFlags(0))
record("state", d.state)
record("list", lambda: c.listAllDomains(3))
record("xml", lambda: d.XMLDesc(0))
record("statistics", lambda: c.getAllDomainStats(libvirt.VIR_DOMAIN_STATS_STATE | libvirt.VIR_DOMAIN_STATS_BLOCK, 0))
record("attach", lambda: d.attachDeviceFlags(DEVICE, LIVE | CONFIG))
record("block information", lambda: d.blockInfo("vdb"))
record("block resize", lambda: d.blockResize("vdb", 16 << 20, libvirt.VIR_DOMAIN_BLOCK_RESIZE_BYTES))
record("block limits", lambda: d.setBlockIoTune("vdb", {"total_iops_sec": 100, "total_bytes_sec": 1 << 20}, LIVE))
record("update", lambda: d.updateDeviceFlags(DEVICE, LIVE))
record("detach from configuration", lambda: d.detachDeviceFlags(DEVICE, CONFIG))
time.sleep(1)
record("detach", lambda: d.detachDeviceAlias("virtio-disk1", LIVE))
record("suspend", d.suspend)
record("resume", d.resume)
record("reset", d.reset)
record("reboot", lambda: d.reboot(0))
record("nmi", d.injectNMI)
record("set processors", lambda: d.setVcpusFlags(1, LIVE))
record("set memory", lambda: d.setMemoryFlags(32 << 10, LIVE))
record("freeze", lambda: d.fsFreeze(["/", "/home"]))
record("thaw", lambda: d.fsThaw())
record("password", lambda: d.setUserPassword("root", "secret", 0))
record("job", d.jobStats)
record("abort job", d.abortJob)
record("post-copy", d.migrateStartPostCopy)
record("migration speed", lambda: d.migrateSetMaxSpeed(100))
record("migration downtime", lambda: d.migrateSetMaxDowntime(500))
with open(DISK + ".c", "wb") as f:
    f.truncate(os.path.getsize(DISK))
flags = libvirt.VIR_DOMAIN_BLOCK_COPY_REUSE_EXT | libvirt.VIR_DOMAIN_BLOCK_COPY_TRANSIENT_JOB
record("block copy", lambda: d.blockCopy("vda", DEVICE.replace(".b'", ".c'"), None, flags))
record("monitor", lambda: libvirt_qemu.qemuMonitorCommand(d, '{"execute":"query-status"}', 0))
record("block job", lambda: d.blockJobInfo("vda"))
record("abort block job", lambda: d.blockJobAbort("vda"))
flags = libvirt.VIR_MIGRATE_PEER2PEER | libvirt.VIR_MIGRATE_LIVE
record("migrate", lambda: d.migrateToURI3("qemu+unix:///system?socket=/nowhere", {"migrate_uri": "tcp:[::1]", "bandwidth": 7}, flags))
s = record("define secret", lambda: c.secretDefineXML(SECRET))
record("set secret", lambda: s.setValue(b"value"))
record("secret by usage", lambda: c.secretLookupByUsage(libvirt.VIR_SECRET_USAGE_TYPE_CEPH, "golden"))
record("secret by id", lambda: c.secretLookupByUUIDString("00000000-0000-4000-8000-000000000002"))
record("undefine secret", s.undefine)
record("shutdown", lambda: d.shutdownFlags(0))
record("save", lambda: d.managedSave(0))
record("destroy", lambda: d.destroyFlags(0))
record("undefine", lambda: d.undefineFlags(libvirt.VIR_DOMAIN_UNDEFINE_MANAGED_SAVE | libvirt.VIR_DOMAIN_UNDEFINE_NVRAM))
record("close", c.close)
os.unlink(PROXY)
os.unlink(DISK + ".b")
os.unlink(DISK + ".c")
