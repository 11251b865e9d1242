//! [`ObservedDomain`]: the little that is read back from libvirt's description of a domain.

use super::{BadXml, DeviceName, Element, IoThreads, Vnc};

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ObservedDomain {
    /// Disks and network cards.
    pub devices: Vec<ObservedDevice>,
    pub io_threads: IoThreads,
    /// The VNC console, while the domain runs.
    pub vnc: Option<Vnc>,
    /// The file that gets what the guest writes to its serial port.
    pub console_log: Option<String>,
    /// The pseudoterminal of its serial port, while the domain runs.
    pub serial_pty: Option<String>,
}

/// A device in a domain.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ObservedDevice {
    /// How we find it.
    pub name: DeviceName,
    /// How libvirt and QEMU call it while the domain runs, in events as well.
    pub alias: Option<String>,
    /// Pool and image, path, or tap.
    pub source: String,
    /// All that libvirt says of it: to unplug it, libvirt wants to hear that again.
    pub element: Element,
}

/// The copy of a disk that is under way.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Mirror {
    /// The pool and image, or the path, that it goes to.
    pub source: String,
    /// The disk can switch to it, and was not asked to yet.
    pub is_ready: bool,
}

/// The name in the `<source>` of a disk, or of its mirror.
fn source_of(element: &Element) -> Option<&str> {
    let source = element.child("source")?;
    ["name", "file", "dev"].iter().find_map(|kind| source.attribute(kind))
}

impl ObservedDomain {
    /// Reads a description.
    pub fn read(xml: &str) -> Result<ObservedDomain, BadXml> {
        Ok(ObservedDomain::of(&Element::parse(xml)?))
    }

    /// The same of a document that was read.
    pub fn of(domain: &Element) -> ObservedDomain {
        let devices = domain.child("devices").map_or(&[][..], |d| &d.children);
        let log = |d: &Element| Some(d.inside("log", "file")?.to_owned());
        let pty = |d: &Element| Some(d.inside("source", "path")?.to_owned());
        ObservedDomain {
            devices: devices.iter().filter_map(ObservedDevice::of).collect(),
            io_threads: IoThreads::of(domain),
            vnc: devices.iter().find_map(Vnc::of),
            console_log: devices.iter().filter(|d| d.name == "serial").find_map(log),
            serial_pty: devices.iter().filter(|d| d.name == "serial").find_map(pty),
        }
    }

    /// The device with this name.
    pub fn device(&self, name: &DeviceName) -> Option<&ObservedDevice> {
        self.devices.iter().find(|d| d.name.is(name))
    }
}

impl ObservedDevice {
    /// Its copy, if it is a disk that has one.
    pub fn mirror(&self) -> Option<Mirror> {
        let mirror = self.element.child("mirror")?;
        let source = source_of(mirror).unwrap_or_default().to_owned();
        Some(Mirror { source, is_ready: mirror.attribute("ready") == Some("yes") })
    }

    pub(crate) fn of(element: &Element) -> Option<ObservedDevice> {
        let (name, source) = match element.name.as_str() {
            "disk" => (DeviceName::Disk(element.inside("target", "dev")?.to_owned()), source_of(element)),
            "interface" => {
                let mac = element.inside("mac", "address")?.to_owned();
                (DeviceName::Interface(mac), element.inside("target", "dev"))
            }
            _ => return None,
        };

        let alias = element.inside("alias", "name").map(str::to_owned);
        Some(ObservedDevice {
            name,
            alias,
            source: source.unwrap_or_default().to_owned(),
            element: element.clone(),
        })
    }
}
