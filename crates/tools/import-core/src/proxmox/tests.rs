//! What each line of a guest's file becomes: a record, a note or a refusal.

use super::*;
use crate::field;

const SMBIOS: &str = "smbios1: uuid=0f9a2b64-1d6c-4c0e-9f0a-3d1f0c1b2a3e";

/// A guest with each kind of line that has options.
const FULL: &str = "\
#Books
agent: 1
bios: ovmf
boot: order=ide2;scsi10;net0
cores: 2
efidisk0: c:vm-1-disk-0,pre-enrolled-keys=1
ide2: none,media=cdrom
ipconfig0: ip=10.0.0.5/24,gw=10.0.0.1,ip6=auto
machine: q35
memory: current=4096
net0: virtio=BC:24:11:00:00:01,bridge=vmbr0,tag=20
ostype: win11
scsi10: c:base-9-disk-0/vm-1-disk-1,size=8G
scsi2: c:vm-1-disk-2
scsihw: virtio-scsi-single
smbios1: uuid=0f9a2b64-1d6c-4c0e-9f0a-3d1f0c1b2a3e
tpmstate0: c:vm-1-disk-3,version=v2.0
unused0: c:vm-1-disk-4
";

/// A guest with one disk, and these lines.
fn guest(lines: &str) -> Result<Guest, String> {
    Guest::parse(&format!("{SMBIOS}\nvirtio0: c:vm-1-disk-0,size=1G\n{lines}"))
}

fn resources_for(guest: &Guest) -> CloudResources {
    let disks = vec![("b".to_owned(), 1); guest.disks.len()];
    let cards = vec![("n".to_owned(), json!([])); guest.cards.len()];
    CloudResources { disks, cards, ..CloudResources::default() }
}

fn plan(lines: &str) -> Plan {
    let guest = guest(lines).unwrap();
    guest.plan(&resources_for(&guest))
}

fn notes(plan: &Plan) -> String {
    Vec::from_iter(plan.findings.iter().map(|finding| finding.message.as_str())).join("\n")
}

fn pairs<T: FromIterator<(String, String)>>(text: &str) -> T {
    let pairs = text.split_whitespace().filter_map(|pair| pair.split_once('='));
    pairs.map(|(from, to)| (from.to_owned(), to.to_owned())).collect()
}

#[test]
fn a_guest_keeps_its_disks_cards_and_firmware() {
    let guest = Guest::parse(&format!("{FULL}\n[before]\nmemory: 1\n")).unwrap();
    assert_eq!(Vec::from_iter(guest.disks.iter().map(|disk| &disk.image)), ["vm-1-disk-1", "vm-1-disk-2"]);
    assert_eq!(guest.cards[0].bridge, "vmbr0.20");
    assert_eq!(guest.cards[0].addresses, [core::net::IpAddr::from([10, 0, 0, 5])]);

    let plan = guest.plan(&resources_for(&guest));
    let properties = &plan.of(Kind::Volume)[0]["volume_image_metadata"];
    let keys =
        ["hw_firmware_type", "hw_machine_type", "os_secure_boot", "hw_tpm_version", "hw_disk_bus", "os_type"];
    assert_eq!(keys.map(|key| field(properties, key)), ["uefi", "q35", "optional", "2.0", "scsi", "windows"]);
    assert_eq!(plan.ids(Kind::Flavor), ["proxmox-2-4096"]);

    // They are about the snapshot, the unused disk and the UEFI variables.
    assert_eq!(plan.findings.len(), 3, "{}", notes(&plan));
}

#[test]
fn an_unknown_key_and_an_unknown_option_of_each_key_are_named() {
    let mut texts = vec![format!("{FULL}novelty: 1\n"), format!("{FULL}[special:novelty]\n")];
    for line in FULL.lines().filter(|line| !line.starts_with('#') && !line.starts_with("ostype")) {
        texts.push(FULL.replace(line, &format!("{line},novelty=1")));
    }

    for text in texts {
        let message = match Guest::parse(&text) {
            Ok(guest) => notes(&guest.plan(&resources_for(&guest))),
            Err(why) => why,
        };
        assert!(message.contains("novelty"), "{text}\n{message}");
    }
}

#[test]
fn each_loss_has_a_note() {
    let card = "net0: virtio=BC:24:11:00:00:01,bridge=vmbr0";
    for (lines, note) in [
        (format!("{card},trunks=10;20"), "trunks=10;20"),
        (format!("{card},mtu=9000"), "net0 comes without mtu"),
        (format!("{card},rate=10"), "net0 comes without rate"),
        (format!("{card},queues=4"), "net0 comes without queues"),
        (format!("{card}\nipconfig0: ip=dhcp"), "no DHCP lease"),
        (format!("{card}\nboot: order=net0;virtio0"), "not from the network"),
        ("ipconfig3: ip=10.0.0.1/8".to_owned(), "without ipconfig3"),
        ("protection: 1".to_owned(), "without protection"),
        ("localtime: 1".to_owned(), "without localtime"),
        ("hostpci0: 01:00".to_owned(), "without hostpci0"),
        ("serial0: /dev/ttyS0".to_owned(), "without serial0"),
        ("sata0: c:vm-1-disk-1,serial=X".to_owned(), "sata0 comes without serial"),
        ("sata0: c:vm-1-disk-1,backup=0".to_owned(), "sata0 has backup=0"),
        ("ide2: c:vm-1-cloudinit,media=cdrom".to_owned(), "cloud-init"),
        ("cpu: host,flags=+aes".to_owned(), "+aes"),
        (format!("#{}", "x".repeat(256)), "description is cut"),
        ("[PENDING]\ncores: 9".to_owned(), "pending changes"),
    ] {
        let message = notes(&plan(&lines));
        assert!(message.contains(note), "{lines}: {message}");
    }

    assert_eq!(notes(&plan("protection: 0\nlocaltime: 0\nnuma: 0\n[special:cloudinit]\nname: x")), "");
}

#[test]
fn each_mode_of_an_ipconfig_is_accepted() {
    for (config, addresses) in [
        ("ip=10.0.0.5/24,ip6=manual", 1),
        ("ip=manual,ip6=2001:db8::5/64", 1),
        ("ip=manual", 0),
        ("ip=dhcp,ip6=dhcp", 0),
        ("ip6=auto", 0),
    ] {
        let guest = guest(&format!("net0: virtio=BC:24:11:00:00:01,bridge=vmbr0\nipconfig0: {config}"));
        assert_eq!(guest.map(|guest| guest.cards[0].addresses.len()), Ok(addresses), "{config}");
    }
}

#[test]
fn a_description_is_decoded_in_both_of_its_forms() {
    for lines in ["#B%C3%BCcher%3A\n#all", "description: B%C3%BCcher%3A%0Aall%0A"] {
        assert_eq!(plan(lines).of(Kind::Server)[0]["description"], "Bücher:\nall");
    }
}

#[test]
fn what_was_closed_comes_closed() {
    let card = "net0: virtio=BC:24:11:00:00:01,bridge=vmbr0";
    assert_eq!(plan(&format!("{card},link_down=1")).of(Kind::Port)[0]["admin_state_up"], false);
    assert_eq!(plan("virtio1: c:vm-1-disk-1,ro=on").of(Kind::Volume)[1]["metadata"]["readonly"], "True");

    let guest = guest(&format!("{card},firewall=1")).unwrap();
    for is_unfiltered in [false, true] {
        let plan = guest.plan(&CloudResources { is_unfiltered, ..resources_for(&guest) });
        assert_eq!(plan.of(Kind::Port)[0]["port_security_enabled"], !is_unfiltered);
        assert!(notes(&plan).contains("firewall"));
    }
}

#[test]
fn only_a_card_with_a_firewall_gets_its_rules() {
    let cards = "net0: virtio=BC:24:11:00:00:01,bridge=b,firewall=1\nnet1: virtio=BC:24:11:00:00:02,bridge=b";
    let plan_with = |text: &str| {
        let mut guest = guest(cards).unwrap();
        guest.apply(&Firewall { guest: FirewallFile::parse(text).unwrap(), cluster: None }).unwrap();
        guest.plan(&resources_for(&guest))
    };
    let filtered = |plan: &Plan| [0, 1].map(|n| plan.of(Kind::Port)[n]["port_security_enabled"] == true);

    let on = plan_with("[OPTIONS]\nenable: 1\npolicy_out: DROP\n[RULES]\nIN SSH(ACCEPT)");
    assert_eq!(filtered(&on), [true, false]);
    assert_eq!(on.of(Kind::Port)[0]["security_groups"], json!(on.ids(Kind::SecurityGroup)));
    assert_eq!(on.of(Kind::SecurityGroupRule).len(), 2);

    let changed = plan_with("[OPTIONS]\nenable: 1\npolicy_out: DROP");
    assert_eq!(changed.ids(Kind::SecurityGroup), on.ids(Kind::SecurityGroup));
    assert_ne!(changed.of(Kind::SecurityGroup), on.of(Kind::SecurityGroup));

    assert_eq!(filtered(&plan_with("[OPTIONS]\nenable: 0")), [false, false]);
}

#[test]
fn disks_of_one_name_get_two_ids_and_the_first_is_that_of_release_0_4() {
    let ids = plan("virtio1: other:vm-1-disk-0").ids(Kind::Volume);
    assert_eq!(ids[0], "64e5e12c-4861-43aa-9731-418c8d3f0198");
    assert_ne!(ids[1], ids[0]);
}

/// The cloud's digest of a record also depends on the order of its fields.
#[test]
fn records_have_the_fields_of_release_0_4_in_its_order() {
    let plan = plan("net0: virtio=BC:24:11:00:00:01,bridge=vmbr0");
    let fields = |record: &Value| Vec::from_iter(record.as_object().unwrap().keys().cloned()).join(" ");
    let volume = &plan.of(Kind::Volume)[0];

    assert_eq!(
        fields(&plan.of(Kind::Port)[0]),
        "id name project_id network_id mac_address fixed_ips port_security_enabled device_id device_owner created_at"
    );
    assert_eq!(
        fields(volume),
        "id name status size created_at os-vol-tenant-attr:tenant_id user_id volume_type bootable \
         volume_image_metadata attachments rbd"
    );
    assert_eq!(
        fields(&volume["volume_image_metadata"]),
        "hw_machine_type hw_firmware_type hw_disk_bus hw_vif_model hw_video_model hw_cpu_sockets hw_cpu_cores"
    );
    assert_eq!(
        fields(&plan.of(Kind::Server)[0]),
        "id name OS-EXT-SRV-ATTR:hostname status created description tags tenant_id user_id flavor addresses \
         OS-EXT-SRV-ATTR:root_device_name drives os-extended-volumes:volumes_attached"
    );
}

#[test]
fn a_storage_is_a_backend_only_by_its_name_or_by_the_operator() {
    let find = |lines: &str, named: &str, backends: &str| {
        guest(lines).unwrap().backends(&pairs::<Vec<_>>(named), &pairs(backends))
    };
    assert_eq!(find("", "", "c=volumes d=fast").unwrap(), ["c"]);
    assert_eq!(find("", "", "ceph=volumes d=c").unwrap(), ["d"]);
    assert_eq!(find("", "c=d", "c=volumes d=fast").unwrap(), ["d"]);

    for (lines, named, backends, cause) in [
        ("", "", "ceph=volumes", "give --storage c=BACKEND"),
        ("", "", "c=volumes d=c", "give --storage c=BACKEND"),
        ("", "c=typo", "ceph=volumes", "backends are ceph"),
        ("unused0: ceph:vm-1-disk-0", "c=ceph", "ceph=volumes", "the unused ceph:vm-1-disk-0"),
    ] {
        let why = find(lines, named, backends).unwrap_err();
        assert!(why.contains(cause), "{why}");
    }
}

#[test]
fn an_image_of_another_size_is_refused() {
    for (size, bytes) in [("3G", 3 << 30), ("1.5G", 3 << 29), ("2252M", 2252 << 20), ("528K", 1 << 20)] {
        let guest = guest(&format!("virtio1: c:vm-1-disk-1,size={size}")).unwrap();
        assert_eq!(guest.disks[1].check_size(bytes), Ok(()));
        assert!(guest.disks[1].check_size(bytes + (1 << 20)).is_err(), "{size}");
    }
}

#[test]
fn a_refusal_names_the_cause() {
    for (line, cause) in [
        ("lock: backup", "lock"),
        ("template: 1", "template"),
        ("arch: aarch64", "aarch64"),
        ("sata0: /dev/sdb", "sata0"),
        ("sata0: c:vm-1-disk-0", "same image"),
        ("sata0: c:vm-1-disk-1,snapshot=1", "snapshot=1"),
        ("sata0: c:vm-1-disk-1,size=big", "size of sata0"),
        ("sata0: c:vm-1-disk-1,ro=1,ro=0", "ro twice"),
        ("net0: virtio=BC:24:11:00:00:01,bridge=b,link_down=maybe", "link_down of net0"),
        ("virtio0: c:vm-1-disk-1", "twice"),
        ("x y", "line 3"),
    ] {
        let why = guest(line).err().unwrap();
        assert!(why.contains(cause), "{why}");
    }
}
