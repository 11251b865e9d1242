//! The description of a guest that comes in by a live migration.

use super::{Domain, Element, ObservedDevice, ObservedDomain, padding};

/// Parts of a domain that belong to its host. libvirt fills in those that the target does not name.
/// `cputune` must fit the host's version of cgroups.
const HOST_PARTS: [&str; 4] = ["seclabel", "resource", "cputune", "qemu:commandline"];
/// The same among its devices.
const HOST_DEVICES: [&str; 2] = ["emulator", "graphics"];

/// Takes the children with these names from `own`.
fn replace(element: &mut Element, own: Option<&Element>, names: &[&str]) {
    let is_named = |child: &Element| names.contains(&child.name.as_str());
    element.children.retain(|child| !is_named(child));
    element.children.extend(own.iter().flat_map(|own| &own.children).filter(|c| is_named(c)).cloned());
}

impl Domain {
    /// The description of a running guest, as this host must start it to take it over. All that the guest can
    /// see stays: the machine's version, the processor's features, the devices' addresses. Paths, secrets,
    /// monitors and libraries become those of `self`.
    ///
    /// # Errors
    /// If it is another guest, or has a disk or a network card that `self` lacks.
    pub fn incoming(&self, mut running: Element) -> Result<Element, String> {
        let own = self.element();
        for part in ["name", "uuid"] {
            if running.child(part) != own.child(part) {
                return Err(format!("the incoming guest has another {part} than {}", self.name));
            }
        }

        if running.attribute("type") != own.attribute("type") {
            return Err("a guest cannot move between KVM and emulation while it runs".to_owned());
        }

        // The memory keeps its size, but no argument of the source reaches this host's QEMU.
        let is_padded = padding::is_padded(&running);
        running.attributes.retain(|(name, _)| name == "type");
        replace(&mut running, Some(&own), &HOST_PARTS);
        if is_padded {
            padding::pad(&mut running);
        }

        let known = ObservedDomain::of(&own);
        let own = own.child("devices");
        for devices in running.children.iter_mut().filter(|c| c.name == "devices") {
            replace(devices, own, &HOST_DEVICES);
            for device in &mut devices.children {
                if let Some(found) = ObservedDevice::of(device) {
                    let same = known.device(&found.name).filter(|own| own.source == found.source);
                    let same =
                        same.ok_or_else(|| format!("the server does not have the guest's {}", found.name))?;
                    replace(device, Some(&same.element), &["auth", "source"]);
                } else if matches!(device.name.as_str(), "serial" | "console") {
                    replace(device, own.and_then(|own| own.child("serial")), &["source", "log"]);
                } else if device.name == "channel" {
                    replace(device, None, &["source"]);
                }
            }
        }

        Ok(running)
    }
}
