//! Our domains beside those that stock Nova made on the same storage, as libvirt shows them while they run.
//!
//! Elements are compared one by one. [`DIFFERENCES`] has all that is not equal, with its reason.

use libvirt_core::xml::{
    Device, DeviceName, Disk, DiskOptions, Domain, Element, Flavor, Hardware, Interface, Listen, Nic,
    NovaMetadata, ObservedDomain, Port, Rbd, Source, Vnc,
};
use std::collections::BTreeSet;
use uuid::Uuid;

/// The reason, and what differs: `-` only the recorded one has it, `+` only ours, `!` both, but not equal.
const DIFFERENCES: &[(&str, &[&str])] = &[
    (
        "libvirt names and places devices when a domain starts",
        &[
            "- /domain/devices/disk/address",
            "- /domain/devices/disk/alias",
            "- /domain/devices/disk/source@index",
            "- /domain/devices/input/address",
            "- /domain/devices/input/alias",
            "- /domain/devices/interface/address",
            "- /domain/devices/interface/alias",
            "- /domain/devices/memballoon/address",
            "- /domain/devices/memballoon/alias",
            "- /domain/devices/rng/address",
            "- /domain/devices/rng/alias",
            "- /domain/devices/serial/alias",
            "- /domain/devices/serial/source",
            "- /domain/devices/video/address",
            "- /domain/devices/video/alias",
            "- /domain/devices/graphics@port",
            "- /domain@id",
        ],
    ),
    (
        "libvirt adds what every domain has, with the values that we want",
        &[
            "- /domain/currentMemory",
            "- /domain/devices/audio",
            "- /domain/devices/console",
            "- /domain/devices/controller",
            "- /domain/devices/emulator",
            "- /domain/devices/graphics/listen",
            "- /domain/devices/input",
            "- /domain/devices/serial/target",
            "- /domain/devices/video/model@heads",
            "- /domain/devices/video/model@primary",
            "- /domain/on_crash",
            "- /domain/on_poweroff",
            "- /domain/on_reboot",
            "- /domain/resource",
            "- /domain/seclabel",
            "- /domain/vcpu@placement",
        ],
    ),
    (
        "libvirt writes down which processor and which version of the machine QEMU took for its defaults",
        &[
            "! /domain/os/type@machine 'pc-i440fx-7.2' 'pc'",
            "- /domain/cpu/feature",
            "- /domain/cpu/model",
            "- /domain/cpu/topology@dies",
            "- /domain/cpu@check",
            "- /domain/cpu@match",
            "- /domain/cpu@mode",
        ],
    ),
    (
        "Nova names QEMU's own network code, which libvirt takes anyway where there is no KVM",
        &["- /domain/devices/interface/driver"],
    ),
    (
        "Nova leaves all disks to QEMU's main loop",
        &["+ /domain/iothreads", "+ /domain/devices/disk/driver@iothread"],
    ),
    (
        "the recorder's placeholder for a date left the old text behind it",
        &["! /domain/metadata/nova:instance '2026-01-02 00:00:00' ''"],
    ),
];

fn id(n: u128) -> Uuid {
    Uuid::from_u128(0x4000_8000_0000_0000_0000 + n)
}

fn disk(target: &str, image: String, secret: u128) -> Disk {
    let rbd = Rbd {
        image,
        user: "cinder".to_owned(),
        secret: id(secret),
        monitors: vec![("127.0.0.1".to_owned(), 6789); 3],
    };

    let source = Source::Rbd(rbd);
    Disk {
        target: target.to_owned(),
        bus: "virtio".to_owned(),
        cdrom: false,
        source,
        luks_secret: None,
        serial: None,
        options: DiskOptions::default(),
    }
}

fn volume(target: &str, n: u128, secret: u128) -> Disk {
    let serial = Some(id(n).to_string());
    Disk { serial, ..disk(target, format!("volumes/volume-{}", id(n)), secret) }
}

/// The common part of the three servers; `people` are the ids of user and project.
fn server(name: &str, title: &str, flavor: &str, disk_gib: u64, people: [u128; 2]) -> Domain {
    let admin = |n: u128| (id(n).simple().to_string(), "admin".to_owned());
    Domain {
        name: name.to_owned(),
        uuid: id(1),
        accelerated: false,
        memory_mib: 192,
        vcpus: 1,
        hardware: Hardware::default(),
        about: Some(NovaMetadata {
            version: "26.2.2".to_owned(),
            name: title.to_owned(),
            created: "2026-01-02 00:00:00".to_owned(),
            flavor: Flavor {
                name: flavor.to_owned(),
                memory_mib: 192,
                disk_gib,
                swap_mib: 0,
                ephemeral_gib: 0,
                vcpus: 1,
            },
            user: admin(people[0]),
            project: admin(people[1]),
            image: None,
            ports: Vec::new(),
        }),
        disks: Vec::new(),
        interfaces: Vec::new(),
        console_log: Some(format!("/var/lib/nova/instances/{}/console.log", id(1))),
        vnc: Some(Listen::Address("127.0.0.1".to_owned())),
        library_path: None,
    }
}

fn with_port(domain: &mut Domain, port: u128, address: &str) {
    let addresses = vec![address.parse().expect("an address")];
    domain.about.as_mut().expect("a server").ports = vec![Port { uuid: id(port), addresses }];
    domain.interfaces = vec![Interface {
        mac: "fa:16:3e:00:00:01".to_owned(),
        tap: "tap00000000-00".to_owned(),
        bridge: Some("brq00000000-00".to_owned()),
        mtu: 1500,
        nic: Nic::default(),
    }];
}

fn image_and_volume() -> Domain {
    let mut d = server("instance-0000000f", "wk-s1", "wk.small", 1, [6, 7]);
    with_port(&mut d, 3, "10.90.0.158");
    d.about.as_mut().expect("a server").image = Some(id(2));
    d.disks = vec![disk("vda", format!("vms/{}_disk", id(1)), 4), volume("vdb", 5, 4)];
    d
}

fn boot_from_volume() -> Domain {
    let mut d = server("instance-0000002b", "wk-s2", "wk.bfv", 0, [5, 6]);
    with_port(&mut d, 2, "10.90.0.75");
    d.disks = vec![volume("vda", 4, 3)];
    d
}

fn many_disks() -> Domain {
    let mut d = server("instance-0000002f", "wk-s4", "wk.big", 2, [5, 6]);
    d.memory_mib = 256;
    let about = d.about.as_mut().expect("a server");
    about.image = Some(id(2));
    about.flavor = Flavor { memory_mib: 256, swap_mib: 64, ephemeral_gib: 1, ..about.flavor.clone() };

    let of_server = |target, suffix: &str| disk(target, format!("vms/{}_disk{suffix}", id(1)), 3);
    let config = Disk { bus: "ide".to_owned(), cdrom: true, ..of_server("hda", ".config") };
    d.disks = vec![
        of_server("vda", ""),
        of_server("vdb", ".eph0"),
        of_server("vdc", ".swap"),
        volume("vdd", 4, 3),
        config,
    ];
    d
}

fn compare(stock: &Element, ours: &Element, path: &str, found: &mut BTreeSet<String>) {
    let path = format!("{path}/{}", stock.name);
    if stock.text != ours.text {
        found.insert(format!("! {path} '{}' '{}'", stock.text, ours.text));
    }

    for (name, value) in &stock.attributes {
        match ours.attribute(name) {
            None => drop(found.insert(format!("- {path}@{name}"))),
            Some(own) if own != value => drop(found.insert(format!("! {path}@{name} '{value}' '{own}'"))),
            Some(_) => {}
        }
    }

    for (name, _) in ours.attributes.iter().filter(|(name, _)| stock.attribute(name).is_none()) {
        found.insert(format!("+ {path}@{name}"));
    }

    let names: BTreeSet<&str> =
        stock.children.iter().chain(&ours.children).map(|c| c.name.as_str()).collect();
    for name in names {
        let of = |e: &Element| e.children.iter().filter(|c| c.name == name).cloned().collect::<Vec<_>>();
        let theirs = of(stock);
        let own = of(ours);
        theirs.iter().zip(&own).for_each(|(a, b)| compare(a, b, &path, found));
        match theirs.len().cmp(&own.len()) {
            std::cmp::Ordering::Less => drop(found.insert(format!("+ {path}/{name}"))),
            std::cmp::Ordering::Equal => {}
            std::cmp::Ordering::Greater => drop(found.insert(format!("- {path}/{name}"))),
        }
    }
}

type Pair = (&'static str, fn() -> Domain);

const RECORDED: [Pair; 3] = [
    (include_str!("../golden/domain-image-and-volume.xml"), image_and_volume),
    (include_str!("../golden/domain-boot-from-volume.xml"), boot_from_volume),
    (include_str!("../golden/domain-ephemeral-swap-configdrive.xml"), many_disks),
];

#[test]
fn our_domains_mean_what_stocks_mean() {
    let mut found = BTreeSet::new();
    for (stock, ours) in RECORDED {
        let stock = Element::parse(stock).expect("it was recorded");
        let ours = Element::parse(&ours().element().to_xml()).expect("we wrote it");
        compare(&stock, &ours, "", &mut found);
    }

    let known: BTreeSet<String> =
        DIFFERENCES.iter().flat_map(|(_, all)| all.iter().map(|what| (*what).to_owned())).collect();
    let new: Vec<&String> = found.difference(&known).collect();
    let gone: Vec<&String> = known.difference(&found).collect();
    assert!(new.is_empty() && gone.is_empty(), "not in the list: {new:#?}\nnot there any more: {gone:#?}");
}

#[test]
fn devices_and_consoles_are_read_back() {
    let observed = ObservedDomain::read(RECORDED[0].0).expect("it was recorded");
    let find =
        |name| observed.device(&name).map(|d| (d.alias.as_deref().unwrap_or_default(), d.source.as_str()));
    let volume = format!("volumes/volume-{}", id(5));
    assert_eq!(find(DeviceName::Disk("vdb".to_owned())), Some(("virtio-disk1", &*volume)));

    let card = DeviceName::Interface("FA:16:3E:00:00:01".to_owned());
    assert_eq!(find(card), Some(("net0", "tap00000000-00")));
    assert_eq!(find(DeviceName::Disk("vdc".to_owned())), None);
    assert_eq!(observed.vnc, Some(Vnc::Port("127.0.0.1".to_owned(), 5900)));
    assert!(observed.serial_pty.is_some_and(|path| path.starts_with("/dev/pts/")));
    assert!(observed.console_log.is_some_and(|l| l.ends_with("/console.log")));
}

#[test]
fn what_only_kvm_or_a_full_host_can_run_is_described() {
    let mut domain = Domain { accelerated: true, ..image_and_volume() };
    assert!(domain.element().to_xml().contains("<cpu><topology"));

    let limit = |name: &str| [(name.to_owned(), 2000), ("x/><y".to_owned(), 1)].into();
    domain.hardware = Hardware {
        cpu: host_state::hardware::CpuModel::Host,
        windows: true,
        cpu_limits: limit("shares"),
        ..Hardware::default()
    };

    domain.interfaces[0].nic.inbound = limit("average");
    let xml = domain.element().to_xml();
    for part in [
        "<cpu mode='host-model'>",
        "<hyperv><relaxed state='on'/>",
        "<synic state='on'/><stimer state='on'/>",
        "<timer name='hypervclock' present='yes'/>",
        "<cputune><shares>2000</shares><period>100000</period></cputune>",
        "<bandwidth><inbound average='2000'/></bandwidth>",
    ] {
        assert!(xml.contains(part), "{part} in {xml}");
    }
}

#[test]
fn a_chosen_cpu_model_is_described_with_its_flags() {
    use host_state::cpu::CustomCpu;
    let xml = |accelerated, model: Option<&str>| {
        let flags = [("pcid".to_owned(), true), ("sse4.2".to_owned(), false)].into();
        let custom_cpu = Some(CustomCpu { model: model.map(str::to_owned), flags });
        let hardware =
            Hardware { cpu: host_state::hardware::CpuModel::Host, custom_cpu, ..Hardware::default() };
        Domain { accelerated, hardware, ..image_and_volume() }.element().child("cpu").unwrap().to_xml()
    };

    let flags = "<feature policy='require' name='pcid'/><feature policy='disable' name='sse4.2'/>";
    let custom = format!("<cpu mode='custom' check='none'><model>EPYC</model>{flags}<topology");
    assert!(xml(true, Some("EPYC")).starts_with(&custom) && xml(false, Some("EPYC")).starts_with(&custom));
    assert!(xml(true, None).starts_with(&format!("<cpu mode='host-model'>{flags}<topology")));

    // libvirt refuses a feature that is named twice.
    let emulated = xml(false, None);
    assert!(emulated.contains("Opteron_G3") && emulated.matches("sse4.2").count() == 1, "{emulated}");
}

#[test]
fn shares_fit_the_cgroups_of_each_host() {
    let with = |shares: u64, is_v2: bool| {
        let mut domain = image_and_volume();
        domain.hardware.cpu_limits = [("shares".to_owned(), shares), ("quota".to_owned(), 50_000)].into();
        if is_v2 {
            domain.hardware.fit_cgroup_v2();
        }
        domain
    };

    let tune = |domain: Element| domain.child("cputune").unwrap().to_xml();
    for (shares, weight) in [(2, 2), (10_000, 10_000), (10_001, 10_000), (262_144, 10_000)] {
        let expected = tune(with(weight, false).element());
        assert_eq!(tune(with(shares, true).element()), expected);
        // Also for a guest that comes from a host with cgroup v1.
        assert_eq!(tune(with(shares, true).incoming(with(shares, false).element()).unwrap()), expected);
    }
}

#[test]
fn a_library_path_becomes_a_variable_of_qemu() {
    let plain = boot_from_volume();
    assert!(!plain.element().to_xml().contains("qemu:"));

    let xml = Domain { library_path: Some("/usr/lib/loligo".to_owned()), ..plain }.element().to_xml();
    assert!(xml.ends_with(
        "<qemu:commandline xmlns:qemu='http://libvirt.org/schemas/domain/qemu/1.0'>\
         <qemu:env name='LD_LIBRARY_PATH' value='/usr/lib/loligo'/></qemu:commandline></domain>"
    ));
}

#[test]
fn an_incoming_guest_keeps_its_hardware_and_gets_the_targets_paths_and_secrets() {
    let running = Element::parse(include_str!("../golden/domain-image-and-volume.xml")).expect("it is XML");
    let mut target = image_and_volume();
    (target.console_log, target.library_path) = (Some("/here/console".into()), Some("/here/lib".into()));
    target.vnc = Some(Listen::Socket);
    for disk in &mut target.disks {
        let Source::Rbd(rbd) = &mut disk.source else { panic!("{disk:?}") };
        (rbd.secret, rbd.monitors) = (id(0xbeef), vec![("192.0.2.9".into(), 3300)]);
    }
    let incoming = target.incoming(running.clone()).expect("the same guest");
    let xml = incoming.to_xml();
    for (part, count) in [("/here/console", 2), ("/here/lib", 1), ("beef", 2), ("192.0.2.9", 2)] {
        assert_eq!(xml.matches(part).count(), count, "{part} in {xml}");
    }
    for gone in ["/var/lib/nova", "<seclabel", "<emulator", "127.0.0.1"] {
        assert!(!xml.contains(gone), "{gone} in {xml}");
    }
    assert_eq!(["os", "cpu"].map(|n| incoming.child(n)), ["os", "cpu"].map(|n| running.child(n)));
    let addresses = |domain: &Element| -> Vec<Element> {
        let devices = &domain.child("devices").expect("devices").children;
        devices.iter().filter_map(|device| device.child("address")).cloned().collect()
    };
    assert_eq!(addresses(&incoming), addresses(&running));

    let refusal = |change: fn(&mut Domain)| {
        let mut other = target.clone();
        change(&mut other);
        other.incoming(running.clone()).expect_err("another guest")
    };
    assert!(refusal(|d| d.disks[1] = volume("vdb", 9, 4)).contains("disk vdb"));
    assert!(refusal(|d| d.interfaces.clear()).contains("interface"));
    assert!(refusal(|d| d.uuid = id(9)).contains("another uuid"));
    assert!(refusal(|d| d.accelerated ^= true).contains("KVM"));
}

/// The I/O thread of each disk, or `-`.
fn threads_of_disks(domain: &Element) -> String {
    let disks = domain.child("devices").unwrap().children.iter().filter(|device| device.name == "disk");
    disks.map(|disk| disk.inside("driver", "iothread").unwrap_or("-")).collect()
}

#[test]
fn virtio_disks_take_the_io_threads_in_turn() {
    for (vcpus, count, threads) in [(1, "1", "1111-"), (3, "3", "1231-"), (64, "4", "1234-")] {
        let domain = Domain { vcpus, ..many_disks() }.element();
        assert_eq!(domain.child("iothreads").unwrap().text, count);
        assert_eq!(threads_of_disks(&domain), threads);
    }
}

#[test]
fn a_running_guest_keeps_its_io_threads_or_their_lack() {
    let own = Domain { vcpus: 2, ..image_and_volume() };
    let without_threads = Element::parse(RECORDED[0].0).unwrap();

    for (running, threads, plugged) in [(without_threads, "--", None), (own.element(), "12", Some("1"))] {
        let moved = own.incoming(running.clone()).unwrap();
        assert_eq!(moved.child("iothreads"), running.child("iothreads"));
        assert_eq!(threads_of_disks(&moved), threads);

        let disk = Device::Disk(volume("vdc", 9, 4)).element(ObservedDomain::of(&moved).io_threads);
        assert_eq!(disk.inside("driver", "iothread"), plugged);
    }
}
