//! A domain's processors and memory, and its room for more while it runs.

use super::{Domain, Element};
use host_state::hardware::GuestSize;

/// Each growth takes one, until the guest starts anew. QEMU keeps 1 GiB of addresses for each.
const DIMM_SLOTS: usize = 32;

fn kib(name: &str, mib: u64) -> Element {
    Element::text(name, mib.saturating_mul(1024)).with("unit", "KiB")
}

impl Domain {
    pub(super) fn max_vcpus(&self) -> u32 {
        self.vcpus.max(self.hardware.hotplug.max_vcpus.unwrap_or(0))
    }

    /// QEMU refuses slots that could take no memory.
    fn max_memory_mib(&self) -> Option<u64> {
        self.hardware.hotplug.max_memory_mib.filter(|max| *max > self.memory_mib)
    }

    pub(super) fn size_elements(&self) -> Vec<Element> {
        let mut vcpu = Element::text("vcpu", self.max_vcpus());
        if self.vcpus < self.max_vcpus() {
            vcpu = vcpu.with("current", self.vcpus);
        }

        let max_memory = self.max_memory_mib().map(|mib| kib("maxMemory", mib).with("slots", DIMM_SLOTS));
        max_memory.into_iter().chain([kib("memory", self.memory_mib), vcpu]).collect()
    }

    /// libvirt adds a DIMM only to a NUMA node.
    pub(super) fn numa(&self) -> Option<Element> {
        self.max_memory_mib()?;
        let cell = Element::new("cell")
            .with("id", 0)
            .with("cpus", format!("0-{}", self.max_vcpus().saturating_sub(1)))
            .with("memory", self.memory_mib.saturating_mul(1024))
            .with("unit", "KiB");
        Some(Element::new("numa").holding([cell]))
    }
}

/// The size in libvirt's description of a domain, whose memory is in KiB and includes its DIMMs.
pub fn size_of(domain: &Element) -> Option<GuestSize> {
    let vcpu = domain.child("vcpu")?;
    let vcpus = vcpu.attribute("current").unwrap_or(&vcpu.text).parse().ok()?;
    let memory_kib: u64 = domain.child("memory")?.text.parse().ok()?;
    Some(GuestSize { vcpus, memory_mib: memory_kib / 1024 })
}

/// The next DIMM of a running domain. It names its slot, so libvirt refuses it if an earlier call, whose
/// answer was late, has added it meanwhile.
pub fn next_dimm(domain: &Element, mib: u64) -> Element {
    let devices = domain.child("devices").into_iter().flat_map(|devices| &devices.children);
    let slot = devices.filter(|device| device.name == "memory").count();

    let target = Element::new("target").holding([kib("size", mib), Element::text("node", 0)]);
    let address = Element::new("address").with("type", "dimm").with("slot", slot);
    Element::new("memory").with("model", "dimm").holding([target, address])
}
