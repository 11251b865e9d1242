//! [`Domain`]: a virtual machine as it should be defined.
//!
//! libvirt fills in the rest: addresses on buses, controllers, aliases, the path of QEMU.

use super::{Disk, Element, Interface, IoThreads, Listen, NovaMetadata, cpu, machine, padding};
use host_state::hardware::{Hardware, Topology};
use uuid::Uuid;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Domain {
    /// Its name on the host: `instance-0000000f`.
    pub name: String,
    /// The server's id.
    pub uuid: Uuid,
    /// By the processor's own means (KVM), or emulated.
    pub accelerated: bool,
    pub memory_mib: u64,
    pub vcpus: u32,
    /// The rest of the machine.
    pub hardware: Hardware,
    /// The server behind it, in words for tools.
    pub about: Option<NovaMetadata>,
    /// Its disks; it starts from the first.
    pub disks: Vec<Disk>,
    /// Its network cards.
    pub interfaces: Vec<Interface>,
    /// The file that gets what the guest writes to its serial port.
    pub console_log: Option<String>,
    /// Where QEMU serves the VNC console.
    pub vnc: Option<Listen>,
    /// A folder that QEMU searches for shared libraries before the system's.
    pub library_path: Option<String>,
}

impl Domain {
    /// For libvirt.
    pub fn element(&self) -> Element {
        let has_boot_order = self.disks.iter().any(|d| d.options.boot_order.is_some());
        let io_threads = IoThreads::for_vcpus(self.vcpus);

        Element::new("domain")
            .with("type", if self.accelerated { "kvm" } else { "qemu" })
            .holding([Element::text("name", &self.name), Element::text("uuid", self.uuid)])
            .holding(self.about.iter().map(|a| Element::new("metadata").holding([a.element()])))
            .holding(self.size_elements())
            .holding([io_threads.element()])
            .holding(machine::cputune(&self.hardware))
            .holding([
                self.smbios(),
                machine::os(&self.hardware, has_boot_order),
                machine::features(&self.hardware, self.accelerated),
                self.cpu(),
                machine::clock(&self.hardware, self.accelerated),
                self.devices(io_threads),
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

    fn cpu(&self) -> Element {
        let cpu = cpu::of_domain(&self.hardware, self.accelerated);
        let Topology { sockets, cores, threads } =
            self.hardware.topology.unwrap_or(Topology { sockets: self.max_vcpus(), cores: 1, threads: 1 });
        let topology = Element::new("topology").with("sockets", sockets);
        cpu.holding([topology.with("cores", cores).with("threads", threads)]).holding(self.numa())
    }

    fn devices(&self, io_threads: IoThreads) -> Element {
        let serial = |path: &String| {
            let log = Element::new("log").with("file", path).with("append", "off");
            Element::new("serial").with("type", "pty").holding([log])
        };
        Element::new("devices")
            .holding(self.disks.iter().map(|disk| disk.element(io_threads)))
            .holding(machine::controllers(&self.hardware, self.disks.len() + self.interfaces.len()))
            .holding(self.interfaces.iter().map(Interface::element))
            .holding(machine::host_devices(&self.hardware))
            .holding(self.console_log.iter().map(serial))
            .holding(self.vnc.iter().map(Listen::element))
            .holding(machine::built_in_devices(&self.hardware))
    }
}

/// Sets the variable for this domain's QEMU alone.
fn library_path(folder: &str) -> Element {
    padding::command_line()
        .holding([Element::new("qemu:env").with("name", "LD_LIBRARY_PATH").with("value", folder)])
}
