//! From the settings of an image and a flavor to a [`Profile`]. The precedences are those of Nova's libvirt
//! driver.

use super::limits;
use super::settings::{Owner, Settings};
use cloud_state::compute::Size;
use cloud_state::compute::hardware::{Bus, Profile, Properties};
use host_state::hardware::{CPU_LIMITS, CpuModel, Firmware, Hardware, Hotplug, Nic, RngRate, Topology};
use http_core::Fault;

/// The controller for an image that names none.
pub const SCSI_MODEL: &str = "virtio-scsi";

/// Refuses a flavor whose specs would not all be obeyed.
pub fn check_flavor(specs: &Properties) -> Result<(), Fault> {
    Owner::Flavor.check(specs)?;
    let settings = Settings::of(&Properties::new(), specs);
    let all = [
        limits::local_disk(&settings),
        limits::nic(&settings, "inbound"),
        limits::nic(&settings, "outbound"),
    ];

    match all.iter().flat_map(|checked| &checked.problems).next() {
        Some(problem) => Err(Fault::bad_request(format!("The flavor's extra spec {problem}."))),
        None => Ok(()),
    }
}

/// The profile of a server, or the conflict among its settings.
pub fn resolve(image: &Properties, specs: &Properties, vcpus: u32) -> Result<Profile, Fault> {
    let settings = Settings::of(image, specs);
    let usual = Hardware::default();
    let text = |key: &str| settings.text(key).map(str::to_owned);
    let either = |image: &str, flavor: &str| settings.is_true(image) || settings.is_true(flavor);
    let bus = |key: &str| settings.text(key).and_then(Bus::parse);
    let uses_scsi = [bus("hw_disk_bus"), bus("hw_cdrom_bus")].contains(&Some(Bus::Scsi));

    let rate = |bytes| RngRate {
        bytes,
        period_ms: settings.number("hw_rng:rate_period").filter(|ms| *ms > 0).unwrap_or(1000),
    };
    let hotplug = hotplug(specs);
    let mut machine = Hardware {
        cpu: CpuModel::Host,
        custom_cpu: None,
        pci_devices: Vec::new(),
        topology: topology(&settings, hotplug.max_vcpus.unwrap_or(vcpus))?,
        hotplug,
        cpu_limits: limits::of_flavor(&settings, "quota:cpu_", &CPU_LIMITS),
        pmu: settings.agreed("hw_pmu", "hw:pmu")?.map(|is| is == "true"),
        hides_hypervisor: either("img_hide_hypervisor_id", "hw:hide_hypervisor_id"),
        machine: text("hw_machine_type").unwrap_or(usual.machine),
        firmware: Firmware::Bios,
        boot_menu: either("hw_boot_menu", "hw:boot_menu"),
        windows: settings.text("os_type") == Some("windows"),
        hpet: settings.is_true("hw_time_hpet"),
        scsi_model: text("hw_scsi_model").or_else(|| uses_scsi.then(|| SCSI_MODEL.into())),
        nic: Nic {
            model: text("hw_vif_model").unwrap_or(usual.nic.model),
            queues: nic_queues(&settings, vcpus)?,
            inbound: limits::nic(&settings, "inbound").limits,
            outbound: limits::nic(&settings, "outbound").limits,
        },
        video_model: text("hw_video_model").unwrap_or(usual.video_model),
        video_ram_mib: video_ram(&settings)?,
        input_bus: text("hw_input_bus").unwrap_or(usual.input_bus),
        rng: settings.text("hw_rng:allowed") != Some("false"),
        rng_rate: settings.number("hw_rng:rate_bytes").filter(|n| *n > 0).map(rate),
        watchdog: text("hw_watchdog_action")
            .or_else(|| text("hw:watchdog_action"))
            .filter(|a| a != "disabled"),
        pvpanic: false,
        free_page_reporting: false,
        guest_agent: settings.is_true("hw_qemu_guest_agent"),
        tpm: match settings.agreed("hw_tpm_version", "hw:tpm_version")? {
            Some(_) => Some(settings.agreed("hw_tpm_model", "hw:tpm_model")?.unwrap_or("tpm-tis").to_owned()),
            None => None,
        },
        shutdown_seconds: settings.number("os_shutdown_timeout").unwrap_or(usual.shutdown_seconds),
    };

    machine.firmware = firmware(&settings, machine.is_q35())?;
    let cdrom_bus = bus("hw_cdrom_bus").unwrap_or(if machine.is_q35() { Bus::Sata } else { Bus::Ide });
    if machine.is_q35()
        && let Some(key) = ["hw_disk_bus", "hw_cdrom_bus"].into_iter().find(|key| bus(key) == Some(Bus::Ide))
    {
        return Err(Fault::bad_request(format!("The image property {key}=ide needs hw_machine_type=pc.")));
    }

    let disk_bus = bus("hw_disk_bus").unwrap_or(Bus::Virtio);
    Ok(Profile { machine, disk_bus, cdrom_bus, disk_limits: limits::local_disk(&settings).limits })
}

/// The room that a flavor gives its servers for a live resize.
pub fn hotplug(specs: &Properties) -> Hotplug {
    let settings = Settings::of(&Properties::new(), specs);
    Hotplug {
        max_vcpus: settings.number("hw:hotplug_max_vcpus").and_then(|count| count.try_into().ok()),
        max_memory_mib: settings.number("hw:hotplug_max_memory_mb"),
    }
}

/// Refuses a size that is beyond its own room.
pub fn check_hotplug(size: &Size) -> Result<(), Fault> {
    let room = hotplug(&size.specs);
    let key = if room.max_vcpus.is_some_and(|max| max < size.vcpus) {
        "hw:hotplug_max_vcpus"
    } else if room.max_memory_mib.is_some_and(|max| max < size.ram_mib) {
        "hw:hotplug_max_memory_mb"
    } else {
        return Ok(());
    };
    Err(Fault::bad_request(format!("The flavor's extra spec {key} is less than the flavor's own size.")))
}

/// True if two flavors ask for the same hardware, apart from their sizes.
pub fn have_same_settings(one: &Properties, other: &Properties) -> bool {
    Owner::Flavor.accepted(one).eq(Owner::Flavor.accepted(other))
}

fn firmware(settings: &Settings, is_q35: bool) -> Result<Firmware, Fault> {
    let is_uefi = settings.text("hw_firmware_type") == Some("uefi");
    match settings.agreed("os_secure_boot", "os:secure_boot")? {
        Some("required" | "optional") if is_uefi && is_q35 => Ok(Firmware::SecureUefi),
        Some("required") => Err(Fault::bad_request(
            "os_secure_boot or os:secure_boot is required. That needs the image properties \
             hw_firmware_type=uefi and hw_machine_type=q35.",
        )),
        _ => Ok(if is_uefi { Firmware::Uefi } else { Firmware::Bios }),
    }
}

/// Only virtio has several queues. As in Nova, the flag is no error with another model: a flavor serves all
/// images.
fn nic_queues(settings: &Settings, vcpus: u32) -> Result<u32, Fault> {
    /// Linux's bound for a tap.
    const QUEUES_MAX: u32 = 256;
    let is_on = settings.agreed("hw_vif_multiqueue_enabled", "hw:vif_multiqueue_enabled")? == Some("true");
    let is_virtio = settings.text("hw_vif_model").is_none_or(|model| model == "virtio");
    Ok(if is_on && is_virtio { vcpus.min(QUEUES_MAX) } else { 1 })
}

fn video_ram(settings: &Settings) -> Result<Option<u64>, Fault> {
    let Some(mib) = settings.number("hw_video_ram").filter(|n| *n > 0) else { return Ok(None) };
    let needs = if !matches!(settings.text("hw_video_model"), Some("vga" | "qxl" | "bochs" | "vmvga")) {
        "hw_video_model=vga, qxl, bochs or vmvga"
    } else if settings.number("hw_video:ram_max_mb") < Some(mib) {
        "a flavor with a hw_video:ram_max_mb that allows it"
    } else {
        return Ok(Some(mib));
    };
    Err(Fault::bad_request(format!("The image property hw_video_ram={mib} needs {needs}.")))
}

/// Of the topologies that fit, the one with the most sockets, and then the most cores.
fn topology(settings: &Settings, vcpus: u32) -> Result<Option<Topology>, Fault> {
    let mut named = Vec::new();
    let [sockets, cores, threads] = ["sockets", "cores", "threads"].map(|level| {
        let mut get = |key: String| settings.number(&key).inspect(|n| named.push(format!("{key}={n}")));
        let exact = get(format!("hw:cpu_{level}")).or_else(|| get(format!("hw_cpu_{level}")));
        let bounds = [get(format!("hw:cpu_max_{level}")), get(format!("hw_cpu_max_{level}")), exact];
        exact.unwrap_or(1)..=bounds.into_iter().flatten().min().unwrap_or(u64::MAX)
    });

    if named.is_empty() {
        return Ok(None);
    }

    let small = (1..=vcpus.isqrt()).filter(|n| vcpus.is_multiple_of(*n));
    let divisors: Vec<u32> = small.flat_map(|n| [n, vcpus / n]).collect();
    let splits = divisors.iter().flat_map(|&s| divisors.iter().map(move |&c| (s, c)));
    let best = splits
        .filter(|&(s, c)| (vcpus / s).is_multiple_of(c))
        .map(|(s, c)| (s, c, vcpus / s / c))
        .filter(|&(s, c, t)| {
            sockets.contains(&u64::from(s))
                && cores.contains(&u64::from(c))
                && threads.contains(&u64::from(t))
        })
        .max();

    let Some((sockets, cores, threads)) = best else {
        return Err(Fault::bad_request(format!("No topology of {vcpus} vCPUs has {}.", named.join(", "))));
    };
    Ok(Some(Topology { sockets, cores, threads }))
}

#[cfg(test)]
mod tests {
    use super::super::settings::{SETTINGS, Values};
    use super::*;
    use host_state::hardware::DISK_LIMITS;
    use std::collections::BTreeSet;

    /// Keys with a colon are the flavor's.
    fn of(settings: &str, vcpus: u32) -> Result<Profile, String> {
        let pairs = settings.split(' ').filter_map(|pair| pair.split_once('='));
        let (specs, image): (Properties, Properties) =
            pairs.map(|(k, v)| (k.to_owned(), v.to_owned())).partition(|(k, _)| k.contains(':'));
        let checked = Owner::Image.check(&image).and_then(|()| check_flavor(&specs));
        checked.and_then(|()| resolve(&image, &specs, vcpus)).map_err(|fault| fault.message)
    }

    #[test]
    fn the_manual_lists_exactly_the_table() {
        let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../docs/cloud/servers.md");
        let page = std::fs::read_to_string(path).unwrap();
        let section = |title: &str| page.split("\n## ").find(|s| s.starts_with(title)).unwrap();
        let rows = |title: &str| -> BTreeSet<String> {
            let rows = section(title).lines().filter(|line| line.starts_with('|')).skip(2);
            let cell = |cell: &str| cell.trim().replace('`', "");
            rows.map(|row| row.split('|').skip(1).take(3).map(cell).collect::<Vec<_>>().join("|")).collect()
        };

        let table = |always: bool| -> BTreeSet<String> {
            let all = SETTINGS.iter().filter(|s| matches!(s.2, Values::Always(_)) == always);
            all.map(|(image, flavor, values)| format!("{image}|{flavor}|{}", values.text())).collect()
        };
        assert_eq!(rows("Settings"), table(false));
        assert_eq!(rows("Always true"), table(true));

        for family in [Owner::Image, Owner::Flavor].into_iter().flat_map(Owner::families) {
            assert!(section("Refused").contains(&format!("`{family}")), "{family}");
        }

        for key in DISK_LIMITS {
            assert!(section("Volumes").contains(&format!("`{}`", key.trim_end_matches("_max"))), "{key}");
        }
    }

    #[test]
    fn each_setting_changes_the_profile() {
        // Rescues and snapshots read these.
        let of_actions = ["hw_rescue_bus", "hw_rescue_device", "os_require_quiesce"];
        for (image, flavor, values) in SETTINGS {
            let samples: Vec<String> = match values {
                Values::Always(_) => continue,
                Values::OneOf(all) => all.iter().map(|v| (*v).into()).collect(),
                Values::Flag => vec!["yes".into(), "False".into()],
                Values::Number(min, _) => vec![(min + 1).to_string(), (min + 3).to_string()],
                Values::Machine => vec!["pc".into(), "q35".into(), "pc-q35-7.2".into()],
            };

            for key in [image, flavor].into_iter().filter(|k| !k.is_empty() && !of_actions.contains(k)) {
                let context = match *key {
                    k if k.contains("secure_boot") => "hw_firmware_type=uefi hw_machine_type=q35",
                    k if k.contains("tpm_model") => "hw_tpm_version=2.0",
                    k if k.contains("max_cores") => "hw:cpu_sockets=1",
                    k if k.contains("max_threads") => "hw:cpu_sockets=2 hw:cpu_cores=1",
                    k if k.contains("vif_") => "quota:vif_inbound_average=9 quota:vif_outbound_average=9",
                    k if k.contains("ram") => "hw_video_model=vga hw_video_ram=2 hw_video:ram_max_mb=9",
                    _ => "hw_rng:rate_bytes=9",
                };
                let results = samples.iter().map(|value| of(&format!("{context} {key}={value}"), 8));
                let distinct: BTreeSet<String> = results.map(|profile| format!("{profile:?}")).collect();
                // `optional` is `required` where that is possible.
                assert_eq!(distinct.len(), samples.len() - usize::from(key.contains("secure_boot")), "{key}");
            }
        }
    }

    #[test]
    fn the_properties_of_public_images_are_accepted() {
        let settings = "architecture=x86_64 hw_disk_bus=scsi hw_scsi_model=virtio-scsi hw_rng_model=virtio \
            hw_watchdog_action=reset hw_video_model=virtio hw_vif_multiqueue_enabled=True os_type=Linux \
            hw_qemu_guest_agent=yes os_require_quiesce=yes os_distro=debian os_version=12 hw_vif_model= \
            hypervisor_type=qemu hw_rng:allowed=True scs:cpu-type=shared-core";
        let profile = of(settings, 2).unwrap();
        assert_eq!((profile.disk_bus, profile.machine.nic.model.as_str()), (Bus::Scsi, "virtio"));
    }

    #[test]
    fn a_refusal_names_the_setting() {
        for settings in [
            "hw_tpm_version=1.2",
            "hw_disk_bus=xen",
            "architecture=aarch64",
            "hw_machine_type=q35,accel=kvm",
            "hw_cdrom_bus=ide hw_machine_type=q35",
            "os_secure_boot=required hw_firmware_type=uefi",
            "hw_video_ram=16 hw_video_model=vga",
            "hw_pmu=true hw:pmu=false",
            "hw_mem_encryption=yes",
            "hw:cpu_policy=dedicated",
            "hw:cpu_cores=3",
            "resources:VGPU=1",
            "quota:disk_total_iops_sec=-1",
            "quota:disk_read_iops_sec=1 quota:disk_total_iops_sec=1",
            "quota:vif_inbound_peak=1",
        ] {
            let refusal = of(settings, 4).unwrap_err();
            assert!(refusal.contains(settings.split('=').next().unwrap()), "{settings}: {refusal}");
        }
    }

    #[test]
    fn a_topology_has_as_many_sockets_as_it_may() {
        for (settings, expected) in [
            ("hw:cpu_max_sockets=2", (2, 6, 1)),
            ("hw_cpu_threads=2", (6, 1, 2)),
            ("hw_cpu_sockets=4 hw:cpu_sockets=1 hw_cpu_max_cores=8", (1, 6, 2)),
            ("hw_cpu_max_sockets=12 hw:cpu_max_sockets=5", (4, 3, 1)),
        ] {
            let t = of(settings, 12).unwrap().machine.topology.unwrap();
            assert_eq!((t.sockets, t.cores, t.threads), expected, "{settings}");
        }
    }
}
