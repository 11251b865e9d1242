//! The parts of a domain that follow from its [`Hardware`]: firmware, features, clock, controllers and the
//! devices that are never unplugged.

use super::Element;
use host_state::hardware::{CPU_LIMITS, Firmware, Hardware, Limits};
use host_state::pci::PciFunction;

/// On q35 each device needs a PCI Express port, and no port can be added while the guest runs.
const SPARE_PORTS: usize = 16;
/// Ports for USB, SCSI, serial, tablet, balloon, RNG and the bridge to PCI.
const BUILT_IN_PORTS: usize = 7;

/// The limits that have one of these names, in their order. No other name gets into the XML.
pub(super) fn named<'a>(limits: &'a Limits, names: &'a [&str]) -> impl Iterator<Item = (&'a str, u64)> {
    names.iter().filter_map(|name| Some((*name, *limits.get(*name)?)))
}

/// `<parent><name>value</name>...</parent>`, unless there are no limits.
pub(super) fn tune(parent: &str, limits: &Limits, names: &[&str]) -> Option<Element> {
    let tune = Element::new(parent).holding(named(limits, names).map(|(name, n)| Element::text(name, n)));
    (!tune.children.is_empty()).then_some(tune)
}

pub(super) fn cputune(hardware: &Hardware) -> Option<Element> {
    /// Linux's default.
    const PERIOD_US: u64 = 100_000;
    let mut limits = hardware.cpu_limits.clone();

    // A libvirt without cgroups ignores shares, but refuses to start a domain with a period.
    if limits.contains_key("shares") {
        limits.entry("period".into()).or_insert(PERIOD_US);
    }

    tune("cputune", &limits, &CPU_LIMITS)
}

fn yes_no(is: bool) -> &'static str {
    if is { "yes" } else { "no" }
}

fn switch(name: &str, is_on: bool) -> Element {
    Element::new(name).with("state", if is_on { "on" } else { "off" })
}

/// libvirt chooses among the host's UEFI firmwares, and keeps the variables until the domain is undefined.
pub(super) fn os(hardware: &Hardware, has_boot_order: bool) -> Element {
    let kind = Element::text("type", "hvm").with("arch", "x86_64").with("machine", &hardware.machine);
    let mut os = Element::new("os").holding([kind]);
    if hardware.firmware != Firmware::Bios {
        let secure = yes_no(hardware.firmware == Firmware::SecureUefi);
        let feature = |name| Element::new("feature").with("enabled", secure).with("name", name);
        let features = ["enrolled-keys", "secure-boot"].map(feature);
        os = os.with("firmware", "efi").holding([Element::new("firmware").holding(features)]);
    }

    os.holding((!has_boot_order).then(|| Element::new("boot").with("dev", "hd")))
        .holding(hardware.boot_menu.then(|| Element::new("bootmenu").with("enable", "yes")))
        .holding([Element::new("smbios").with("mode", "sysinfo")])
}

pub(super) fn features(hardware: &Hardware, accelerated: bool) -> Element {
    // These need nothing of the host's processor. Without synthetic timers, an idle Windows polls the RTC.
    let hyperv = || {
        let enlightenments = ["vpindex", "runtime", "synic", "stimer", "frequencies", "tlbflush", "ipi"];
        let spinlocks = switch("spinlocks", true).with("retries", 8191);
        let vendor =
            hardware.hides_hypervisor.then(|| switch("vendor_id", true).with("value", "1234567890ab"));
        Element::new("hyperv")
            .holding([switch("relaxed", true), switch("vapic", true), spinlocks])
            .holding(enlightenments.map(|name| switch(name, true)))
            .holding(vendor)
    };

    let hidden = || Element::new("kvm").holding([switch("hidden", true)]);
    Element::new("features")
        .holding([Element::new("acpi"), Element::new("apic"), switch("vmcoreinfo", true)])
        .holding((hardware.windows && accelerated).then(hyperv))
        .holding(hardware.hides_hypervisor.then(hidden))
        .holding(hardware.pmu.map(|is_on| switch("pmu", is_on)))
        .holding((hardware.firmware == Firmware::SecureUefi).then(|| switch("smm", true)))
}

/// KVM's guests lose ticks while others run: the old timers must not make their clocks go wrong.
pub(super) fn clock(hardware: &Hardware, accelerated: bool) -> Element {
    let timer = |name, key, value| Element::new("timer").with("name", name).with(key, value);
    let clock = Element::new("clock").with("offset", if hardware.windows { "localtime" } else { "utc" });
    if !accelerated {
        return clock;
    }

    clock
        .holding([
            timer("pit", "tickpolicy", "delay"),
            timer("rtc", "tickpolicy", "catchup"),
            timer("hpet", "present", yes_no(hardware.hpet)),
        ])
        .holding(hardware.windows.then(|| timer("hypervclock", "present", "yes")))
}

/// The controllers that libvirt would not add, or not in time for hot plugging. `devices` is the number of
/// disks and network cards.
pub(super) fn controllers(hardware: &Hardware, devices: usize) -> Vec<Element> {
    let controller = |kind, model: &str| Element::new("controller").with("type", kind).with("model", model);
    let mut all: Vec<Element> =
        hardware.scsi_model.iter().map(|model| controller("scsi", model).with("index", 0)).collect();
    if hardware.is_q35() {
        all.push(controller("pci", "pcie-root"));
        let ports = devices + host_devices(hardware).len() + BUILT_IN_PORTS + SPARE_PORTS;
        all.extend(vec![controller("pci", "pcie-root-port"); ports]);
        if !matches!(hardware.nic.model.as_str(), "virtio" | "e1000e") {
            all.push(controller("pci", "pcie-to-pci-bridge"));
        }
    }

    all
}

/// The PCI functions that are passed through. The agent has bound them to VFIO, so libvirt leaves their
/// drivers alone.
pub(super) fn host_devices(hardware: &Hardware) -> Vec<Element> {
    let hostdev = |function: &PciFunction| {
        let at = function.address;
        let address = Element::new("address")
            .with("domain", format!("{:#06x}", at.domain))
            .with("bus", format!("{:#04x}", at.bus))
            .with("slot", format!("{:#04x}", at.slot))
            .with("function", format!("{:#x}", at.function));
        let parts = [Element::new("driver").with("name", "vfio"), Element::new("source").holding([address])];
        Element::new("hostdev")
            .with("mode", "subsystem")
            .with("type", "pci")
            .with("managed", "no")
            .holding(parts)
    };
    hardware.pci_devices.iter().flat_map(|device| &device.functions).map(hostdev).collect()
}

pub(super) fn built_in_devices(hardware: &Hardware) -> Vec<Element> {
    let virtio = |name| Element::new(name).with("model", "virtio");
    let mut video = Element::new("model").with("type", &hardware.video_model);
    if let Some(mib) = hardware.video_ram_mib {
        video = video.with("vram", mib.saturating_mul(1024));
    }

    let mut balloon = virtio("memballoon").holding([Element::new("stats").with("period", 10)]);
    if hardware.free_page_reporting {
        balloon = balloon.with("freePageReporting", "on");
    }

    let mut all = vec![
        Element::new("input").with("type", "tablet").with("bus", &hardware.input_bus),
        Element::new("video").holding([video]),
        balloon,
    ];

    if hardware.rng {
        let rate = hardware.rng_rate;
        let rate = rate.map(|r| Element::new("rate").with("bytes", r.bytes).with("period", r.period_ms));
        let source = Element::text("backend", "/dev/urandom").with("model", "random");
        all.push(virtio("rng").holding(rate).holding([source]));
    }

    if let Some(action) = &hardware.watchdog {
        all.push(Element::new("watchdog").with("model", "i6300esb").with("action", action));
    }

    if hardware.pvpanic {
        all.push(Element::new("panic").with("model", "isa"));
    }

    if let Some(model) = &hardware.tpm {
        let backend = Element::new("backend").with("type", "emulator").with("version", "2.0");
        all.push(Element::new("tpm").with("model", model).holding([backend]));
    }

    if hardware.guest_agent {
        let target = Element::new("target").with("type", "virtio").with("name", "org.qemu.guest_agent.0");
        all.push(Element::new("channel").with("type", "unix").holding([target]));
    }

    all
}
