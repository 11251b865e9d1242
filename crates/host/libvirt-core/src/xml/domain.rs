//! [`Domain`]: a virtual machine as it should be defined.
//!
//! libvirt fills in the rest: addresses on buses, controllers, aliases, the path of QEMU.

use super::{About, Disk, Element, Interface, Listen};
use uuid::Uuid;

/// See the module's documentation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Domain {
    /// Its name on the host: `instance-0000000f`.
    pub name: String,
    /// The server's id.
    pub uuid: Uuid,
    /// By the processor's own means (KVM), or emulated.
    pub accelerated: bool,
    /// Memory in MiB.
    pub memory_mib: u64,
    /// Processors.
    pub vcpus: u32,
    /// Which processor the guest sees.
    pub cpu: Cpu,
    /// The server behind it, in words for tools.
    pub about: Option<About>,
    /// Its disks; it starts from the first.
    pub disks: Vec<Disk>,
    /// Its network cards.
    pub interfaces: Vec<Interface>,
    /// The file that gets what the guest writes to its serial port.
    pub console_log: Option<String>,
    /// The place at which QEMU shows the screen.
    pub vnc: Option<Listen>,
    /// A folder that QEMU searches for shared libraries before the system's.
    pub library_path: Option<String>,
}

/// Which processor the guest sees.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Cpu {
    /// QEMU's default, which all hosts can give.
    Default,
    /// The host's, as far as it has a name: servers move among hosts of one kind.
    HostModel,
    /// The host's.
    HostPassthrough,
    /// One by its name.
    Model(String),
}

impl Domain {
    /// For libvirt.
    pub fn element(&self) -> Element {
        let kib = self.memory_mib.saturating_mul(1024);
        let boot = Element::new("boot").with("dev", "hd");
        Element::new("domain")
            .with("type", if self.accelerated { "kvm" } else { "qemu" })
            .holding([Element::text("name", &self.name), Element::text("uuid", self.uuid)])
            .holding(self.about.iter().map(|a| Element::new("metadata").holding([a.element()])))
            .holding([
                Element::text("memory", kib).with("unit", "KiB"),
                Element::text("vcpu", self.vcpus),
                self.smbios(),
                Element::new("os").holding([
                    Element::text("type", "hvm").with("arch", "x86_64").with("machine", "pc"),
                    boot,
                    Element::new("smbios").with("mode", "sysinfo"),
                ]),
                Element::new("features").holding([
                    Element::new("acpi"),
                    Element::new("apic"),
                    Element::new("vmcoreinfo").with("state", "on"),
                ]),
                self.cpu.element(self.vcpus),
                self.clock(),
                self.devices(),
            ])
            .holding(self.library_path.as_deref().map(library_path))
    }

    /// The maker's name as the guest reads it. cloud-init knows by the product that metadata are to be had.
    fn smbios(&self) -> Element {
        let entry = |name, text: &str| Element::text("entry", text).with("name", name);
        let uuid = self.uuid.to_string();
        let system = Element::new("system")
            .holding([entry("manufacturer", "OpenStack Foundation"), entry("product", "OpenStack Nova")])
            .holding(self.about.iter().map(|a| entry("version", &a.version)))
            .holding([entry("serial", &uuid), entry("uuid", &uuid), entry("family", "Virtual Machine")]);
        Element::new("sysinfo").with("type", "smbios").holding([system])
    }

    /// KVM's guests lose ticks while others run: the old timers must not make their clocks go wrong.
    fn clock(&self) -> Element {
        let timer = |name, key, value| Element::new("timer").with("name", name).with(key, value);
        let timers = [
            timer("pit", "tickpolicy", "delay"),
            timer("rtc", "tickpolicy", "catchup"),
            timer("hpet", "present", "no"),
        ];
        Element::new("clock").with("offset", "utc").holding(timers.into_iter().filter(|_| self.accelerated))
    }

    fn devices(&self) -> Element {
        let virtio = |name| Element::new(name).with("model", "virtio");
        let serial = |path: &String| {
            let log = Element::new("log").with("file", path).with("append", "off");
            Element::new("serial").with("type", "pty").holding([log])
        };
        let random = Element::text("backend", "/dev/urandom").with("model", "random");
        Element::new("devices")
            .holding(self.disks.iter().map(Disk::element))
            .holding(self.interfaces.iter().map(Interface::element))
            .holding(self.console_log.iter().map(serial))
            .holding([Element::new("input").with("type", "tablet").with("bus", "usb")])
            .holding(self.vnc.iter().map(Listen::element))
            .holding([
                Element::new("video").holding([Element::new("model").with("type", "virtio")]),
                virtio("memballoon").holding([Element::new("stats").with("period", 10)]),
                virtio("rng").holding([random]),
            ])
    }
}

/// Sets the variable for this domain's QEMU alone. libvirt logs such a domain as tainted (`custom-argv`).
fn library_path(folder: &str) -> Element {
    Element::new("qemu:commandline")
        .with("xmlns:qemu", "http://libvirt.org/schemas/domain/qemu/1.0")
        .holding([Element::new("qemu:env").with("name", "LD_LIBRARY_PATH").with("value", folder)])
}

impl Cpu {
    fn element(&self, vcpus: u32) -> Element {
        let cpu = Element::new("cpu");
        let cpu = match self {
            Cpu::Default => cpu,
            Cpu::HostModel => cpu.with("mode", "host-model"),
            Cpu::HostPassthrough => cpu.with("mode", "host-passthrough"),
            Cpu::Model(name) => {
                cpu.with("mode", "custom").with("match", "exact").holding([Element::text("model", name)])
            }
        };
        // (Each processor its own socket, as Nova has it.)
        cpu.holding([Element::new("topology").with("sockets", vcpus).with("cores", 1).with("threads", 1)])
    }
}
