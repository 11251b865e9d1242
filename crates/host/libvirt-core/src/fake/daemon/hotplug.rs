//! More processors and memory for a running guest, within the room that it has started with.

use super::{Daemon, devices, refuse};
use crate::refusal::{ErrorNumber, Refusal};
use crate::xml::Element;
use uuid::Uuid;

fn number(element: Option<&Element>) -> u64 {
    element.and_then(|element| element.text.parse().ok()).unwrap_or(0)
}

impl Daemon {
    pub(super) fn set_processors(&mut self, uuid: Uuid, count: u32) -> Result<(), Refusal> {
        let xml = &mut self.idle(uuid)?.xml;
        if u64::from(count) > number(xml.child("vcpu")) {
            return refuse(ErrorNumber::INVALID_ARG, "requested vcpus is greater than max allowable vcpus");
        }

        for vcpu in xml.children.iter_mut().filter(|child| child.name == "vcpu") {
            vcpu.attributes = vec![("current".to_owned(), count.to_string())];
        }
        Ok(())
    }

    pub(super) fn add_dimm(&mut self, uuid: Uuid, dimm: Element) -> Result<(), Refusal> {
        let xml = &mut self.idle(uuid)?.xml;
        let kib = number(xml.child("memory")) + number(dimm.child("target").and_then(|t| t.child("size")));
        if kib > number(xml.child("maxMemory")) {
            return refuse(
                ErrorNumber::OPERATION_FAILED,
                "the device would exceed domain's maxMemory config",
            );
        }

        let slots: usize = xml.inside("maxMemory", "slots").and_then(|slots| slots.parse().ok()).unwrap_or(0);
        let slot = dimm.inside("address", "slot").and_then(|slot| slot.parse::<usize>().ok());
        let Some(devices) = devices(xml) else { return Ok(()) };
        let used = devices.iter().filter(|device| device.name == "memory").count();
        if used >= slots || slot.is_some_and(|slot| slot < used) {
            return refuse(ErrorNumber::OPERATION_FAILED, "no free memory device slot available");
        }
        devices.push(dimm);

        for memory in xml.children.iter_mut().filter(|child| child.name == "memory") {
            memory.text = kib.to_string();
        }
        Ok(())
    }
}
