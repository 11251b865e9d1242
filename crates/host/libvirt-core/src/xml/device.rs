//! Devices that can be plugged in and out: [`Disk`] and [`Interface`].

use super::{Element, IoThreads, machine};
use core::net::SocketAddr;
use host_state::hardware::{DISK_LIMITS, DiskOptions, Limits, NIC_LIMITS, Nic};
use std::fmt;
use uuid::Uuid;

/// A disk, or a drive with a medium.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Disk {
    /// Its name for libvirt, such as `vdb`. The guest may call it something else.
    pub target: String,
    /// `virtio`, `scsi`, `sata`, `ide`, `usb`.
    pub bus: String,
    /// True for a CD drive, which can only be read.
    pub cdrom: bool,
    /// Where its bytes are.
    pub source: Source,
    /// The libvirt secret with the passphrase, if those bytes are a LUKS container. QEMU decrypts them.
    pub luks_secret: Option<Uuid>,
    /// The serial number that the guest can read: a volume's id.
    pub serial: Option<String>,
    /// Boot order, access and limits.
    pub options: DiskOptions,
}

/// Where a disk's bytes are. The format is always `raw`: no guest can make QEMU open something else.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Source {
    /// An image in a Ceph cluster.
    Rbd(Rbd),
    /// A LUN that QEMU's own initiator logs in to.
    Iscsi(Iscsi),
    /// A file on the host.
    File(String),
}

/// A LUN of an iSCSI target, and how to connect to it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Iscsi {
    /// Target and LUN: `iqn.2010-10.org.openstack:volume-.../0`.
    pub name: String,
    /// Where the target listens.
    pub portal: SocketAddr,
    /// The CHAP user.
    pub user: String,
    /// The libvirt secret with the user's secret.
    pub secret: Uuid,
}

/// An image in a Ceph cluster, and how to connect to it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rbd {
    /// Pool and image: `volumes/volume-...`.
    pub image: String,
    /// The user that opens it, without `client.`.
    pub user: String,
    /// The libvirt secret with the user's key.
    pub secret: Uuid,
    /// The monitors now: host, and the port that speaks v1 or v2. Taken anew each time, never kept.
    pub monitors: Vec<(String, u16)>,
}

/// A network card.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Interface {
    pub mac: String,
    /// The host's end.
    pub tap: String,
    /// The bridge that libvirt plugs the tap into. Without one the tap is there already, and libvirt leaves
    /// it where it is.
    pub bridge: Option<String>,
    /// Largest packet.
    pub mtu: u16,
    /// Model and limits.
    pub nic: Nic,
}

/// Something to plug in.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Device {
    Disk(Disk),
    /// A network card.
    Interface(Interface),
}

/// The name by which a device is found in a domain.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DeviceName {
    /// By its target.
    Disk(String),
    /// By its address.
    Interface(String),
}

impl DeviceName {
    /// True for the same device. (Addresses are written with large letters, too.)
    pub(super) fn is(&self, other: &DeviceName) -> bool {
        match (self, other) {
            (DeviceName::Interface(a), DeviceName::Interface(b)) => a.eq_ignore_ascii_case(b),
            _ => self == other,
        }
    }
}

impl fmt::Display for DeviceName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            DeviceName::Disk(target) => write!(f, "disk {target}"),
            DeviceName::Interface(mac) => write!(f, "interface {mac}"),
        }
    }
}

impl Device {
    pub fn name(&self) -> DeviceName {
        match self {
            Device::Disk(d) => DeviceName::Disk(d.target.clone()),
            Device::Interface(i) => DeviceName::Interface(i.mac.clone()),
        }
    }

    /// The image, file or tap behind it. Two devices with one name and one source are the same.
    pub fn source(&self) -> &str {
        match self {
            Device::Disk(d) if d.options.is_empty => "",
            Device::Disk(d) => d.source.name(),
            Device::Interface(i) => &i.tap,
        }
    }

    /// Its description for a domain with these threads. libvirt refuses a disk that names any other.
    pub fn element(&self, io_threads: IoThreads) -> Element {
        match self {
            Device::Disk(d) => d.element(io_threads),
            Device::Interface(i) => i.element(),
        }
    }
}

impl Source {
    /// Pool and image, target and LUN, or the path.
    pub fn name(&self) -> &str {
        match self {
            Source::Rbd(rbd) => &rbd.image,
            Source::Iscsi(iscsi) => &iscsi.name,
            Source::File(path) => path,
        }
    }
}

impl Disk {
    pub(super) fn element(&self, io_threads: IoThreads) -> Element {
        let options = &self.options;

        // (The guest's flushes reach the disk, so nothing that it may rely on stays in the cache.)
        let mut driver = Element::new("driver")
            .with("name", "qemu")
            .with("type", "raw")
            .with("cache", if options.shared { "none" } else { options.cache.name() })
            .with("discard", if options.ignores_discard { "ignore" } else { "unmap" });
        if let Some(thread) = io_threads.of_disk(&self.bus, &self.target) {
            driver = driver.with("iothread", thread);
        }

        Element::new("disk")
            .with("type", self.kind())
            .with("device", if self.cdrom { "cdrom" } else { "disk" })
            .holding([driver])
            .holding(self.medium())
            .holding([Element::new("target").with("dev", &self.target).with("bus", &self.bus)])
            .holding(self.serial.iter().map(|s| Element::text("serial", s)))
            .holding(machine::tune("iotune", &options.limits, &DISK_LIMITS))
            .holding((self.cdrom || options.read_only).then(|| Element::new("readonly")))
            .holding(options.shared.then(|| Element::new("shareable")))
            .holding(options.boot_order.map(|order| Element::new("boot").with("order", order)))
            .holding(self.scsi_address())
    }

    fn kind(&self) -> &'static str {
        if self.options.is_empty || matches!(self.source, Source::File(_)) { "file" } else { "network" }
    }

    fn medium(&self) -> Vec<Element> {
        if self.options.is_empty { Vec::new() } else { self.source.elements(self.luks_secret) }
    }

    /// A drive as libvirt has described it, with this one's medium. libvirt refuses any other difference.
    pub fn inserted_into(&self, drive: &Element) -> Element {
        const OF_MEDIUM: [&str; 4] = ["auth", "source", "backingStore", "encryption"];

        let mut kept = drive.children.clone();
        kept.retain(|child| !OF_MEDIUM.contains(&child.name.as_str()));
        for child in &mut kept {
            child.attributes.retain(|(name, _)| name != "tray");

            // An empty drive has no format, and libvirt must never guess one.
            if child.name == "driver" && child.attribute("type").is_none() {
                child.attributes.push(("type".into(), "raw".into()));
            }
        }

        let changed = Element::new("disk").with("type", self.kind()).with("device", "cdrom");
        changed.holding(self.medium()).holding(kept)
    }

    /// Left to itself, libvirt would put the eighth disk on a further controller, of another model.
    fn scsi_address(&self) -> Option<Element> {
        /// libvirt keeps this unit for the controller itself.
        const RESERVED: u32 = 7;

        let letter_index = |letter: &u8| u32::from(letter - b'a');
        let index = match (self.bus.as_str(), self.target.as_bytes()) {
            ("scsi", [b's', b'd', only @ b'a'..=b'z']) => letter_index(only),
            ("scsi", [b's', b'd', high @ b'a'..=b'z', low @ b'a'..=b'z']) => {
                (letter_index(high) + 1) * 26 + letter_index(low)
            }
            _ => return None,
        };
        let unit = index + u32::from(index >= RESERVED);
        Some(Element::new("address").with("type", "drive").with("controller", 0).with("unit", unit))
    }
}

impl Source {
    fn elements(&self, luks_secret: Option<Uuid>) -> Vec<Element> {
        // Inside `<source>`, so that the target of a migration replaces it with its own.
        let encryption = luks_secret.map(|uuid| {
            let secret = Element::new("secret").with("type", "passphrase").with("uuid", uuid);
            Element::new("encryption").with("format", "luks").holding([secret])
        });

        let (protocol, secret_kind, user, secret, hosts) = match self {
            Source::File(path) => return vec![Element::new("source").with("file", path).holding(encryption)],
            Source::Rbd(rbd) => ("rbd", "ceph", &rbd.user, rbd.secret, rbd.monitors.clone()),
            Source::Iscsi(Iscsi { portal, user, secret, .. }) => {
                ("iscsi", "iscsi", user, *secret, vec![(portal.ip().to_string(), portal.port())])
            }
        };

        let secret = Element::new("secret").with("type", secret_kind).with("uuid", secret);
        let host = |(host, port): &(String, u16)| Element::new("host").with("name", host).with("port", port);
        let source = Element::new("source").with("protocol", protocol).with("name", self.name());
        vec![
            Element::new("auth").with("username", user).holding([secret]),
            source.holding(hosts.iter().map(host)).holding(encryption),
        ]
    }
}

impl Interface {
    pub(super) fn element(&self) -> Element {
        let kind = if self.bridge.is_some() { "bridge" } else { "ethernet" };
        let target = Element::new("target").with("dev", &self.tap);
        let target = if self.bridge.is_some() { target } else { target.with("managed", "no") };
        Element::new("interface")
            .with("type", kind)
            .holding([Element::new("mac").with("address", &self.mac)])
            .holding(self.bridge.iter().map(|b| Element::new("source").with("bridge", b)))
            .holding([target, Element::new("model").with("type", &self.nic.model)])
            .holding([Element::new("mtu").with("size", self.mtu)])
            .holding((self.nic.queues > 1).then(|| Element::new("driver").with("queues", self.nic.queues)))
            .holding(self.bandwidth())
    }

    fn bandwidth(&self) -> Option<Element> {
        let direction = |name, limits: &Limits| {
            let all = machine::named(limits, &NIC_LIMITS);
            (!limits.is_empty()).then(|| all.fold(Element::new(name), |e, (key, n)| e.with(key, n)))
        };
        let bandwidth = Element::new("bandwidth")
            .holding(direction("inbound", &self.nic.inbound))
            .holding(direction("outbound", &self.nic.outbound));
        (!bandwidth.children.is_empty()).then_some(bandwidth)
    }
}
