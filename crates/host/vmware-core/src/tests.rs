//! What each part of a VM's files becomes: hardware, a note or a refusal.

use super::descriptor::{Data, Part};
use super::fuzz::{DESCRIPTOR, MANIFEST, OVF, VMX};
use super::ovf::Choice;
use super::*;
use proptest::prelude::*;
use proptest::sample::Index;

fn vmx_with(lines: &str) -> Result<Guest, String> {
    vmx::parse(format!("{VMX}{lines}").as_bytes())
}

fn ovf_text(from: &str, to: &str) -> String {
    assert!(OVF.contains(from), "{from}");
    OVF.replacen(from, to, 1)
}

fn ovf_with(from: &str, to: &str) -> Result<Guest, String> {
    ovf::parse(ovf_text(from, to).as_bytes(), Choice::default())
}

fn slots(guest: &Guest) -> String {
    Vec::from_iter(guest.disks.iter().map(|disk| disk.slot.to_string())).join(" ")
}

/// All that an operator is told about a guest.
fn told(guest: Result<Guest, String>) -> String {
    guest.map_or_else(|why| why, |guest| format!("{:?} {:?}", guest.notes, guest.disks))
}

#[test]
fn a_vmx_keeps_its_disks_cards_and_firmware() {
    let guest = vmx_with("").unwrap();
    assert_eq!(guest.name, "Bücher 50%");
    assert_eq!(guest.description, "The \"books\"\nof 2026");
    assert_eq!((guest.vcpus, guest.sockets, guest.ram_mib), (4, 2, 4096));
    assert_eq!(slots(&guest), "scsi0:2 scsi0:10");
    assert_eq!(guest.disks[0].content, Content::File("books.vmdk".to_owned()));
    assert_eq!(guest.notes, [""; 0]);

    let cards = Vec::from_iter(
        guest.cards.iter().map(|card| (card.mac.as_deref().unwrap(), card.port_group.as_str())),
    );
    assert_eq!(cards, [("00:50:56:8a:00:01", "VM Network"), ("00:50:56:00:00:02", "dvportgroup-21")]);

    let hardware = Hardware::of(&guest, Virtio::NONE).unwrap();
    let properties = Vec::from_iter(hardware.properties.iter().map(|(key, value)| format!("{key}={value}")));
    assert_eq!(
        properties.join(" "),
        "hw_cpu_max_sockets=2 hw_disk_bus=sata hw_firmware_type=uefi hw_machine_type=q35 hw_tpm_version=2.0 \
         hw_video_model=vga hw_vif_model=vmxnet3 os_secure_boot=required os_type=windows"
    );
}

#[test]
fn an_ovf_gives_the_same_guest_as_its_vmx() {
    let mut guest = ovf_with("", "").unwrap();
    assert_eq!(Vec::from_iter(guest.disks.iter().map(|disk| disk.capacity)), [1 << 30, 1 << 20]);

    guest.disks.iter_mut().for_each(|disk| disk.capacity = 0);
    assert_eq!(Ok(guest), vmx_with(""));
}

#[test]
fn files_are_read_as_windows_saves_them() {
    type Parser = fn(&[u8]) -> String;
    let parsers: [(&str, Parser); 3] = [
        (VMX, |bytes| format!("{:?}", vmx::parse(bytes).unwrap())),
        (OVF, |bytes| format!("{:?}", ovf::parse(bytes, Choice::default()).unwrap())),
        (&DESCRIPTOR.replace("books", "Bücher"), |bytes| format!("{:?}", descriptor::parse(bytes).unwrap())),
    ];

    for (text, parse) in parsers {
        let windows = text.replace('\n', "\r\n").replace("UTF-8", "windows-1252");
        let marked = format!("\u{feff}{windows}");
        let code_page = Vec::from_iter(windows.chars().map(|c| c as u8));
        let wide = Vec::from_iter(marked.encode_utf16().flat_map(u16::to_le_bytes));

        for bytes in [&code_page, marked.as_bytes(), &wide] {
            assert_eq!(parse(bytes), parse(text.as_bytes()));
        }
    }

    // The second byte of this character is that of a backslash.
    let japanese = b".encoding = \"Shift_JIS\"\nmemsize = \"64\"\ndisplayName = \"\x95\x5c\"\n";
    assert_eq!(vmx::parse(japanese).unwrap().name, "表");

    let mislabelled = Vec::from_iter(VMX.chars().map(|c| c as u8));
    assert!(told(vmx::parse(&mislabelled)).contains("no text in UTF-8"));
}

#[test]
fn an_unknown_field_is_named_wherever_it_stands_and_its_value_is_not() {
    let mut guests = Vec::new();
    for owner in ["", "scsi0.", "scsi0:2.", "ethernet1.", "guestinfo."] {
        guests.push(vmx_with(&format!("{owner}novelty = \"secret\"")));
    }
    for (at, _) in OVF.match_indices("</Item>") {
        let text = format!("{}<novelty>secret</novelty>{}", &OVF[..at], &OVF[at..]);
        guests.push(ovf::parse(text.as_bytes(), Choice::default()));
    }
    for end in ["</VirtualHardwareSection>", "</VirtualSystem>", "</Envelope>"] {
        guests.push(ovf_with(end, &format!("<novelty>secret</novelty>{end}")));
    }
    for element in ["<File ", "<Disk "] {
        guests.push(ovf_with(element, &format!("{element}novelty=\"secret\" ")));
    }
    guests.push(ovf_with(
        "<vmw:Config",
        "<vmw:ExtraConfig vmw:key=\"novelty\" vmw:value=\"secret\"/><vmw:Config",
    ));

    for guest in guests {
        let notes = guest.unwrap().notes.join("\n");
        assert!(notes.contains("novelty"), "{notes}");
        assert!(!notes.contains("secret"), "{notes}");
    }
}

#[test]
fn each_loss_and_each_refusal_of_a_vmx_names_its_cause() {
    for (lines, cause) in [
        ("pciPassthru0.present = TRUE\npciPassthru0.id = 1", "without its device pcipassthru0"),
        ("ide1:0.present = TRUE\nide1:0.fileName = \"a.ISO\"", "without the CD in ide1:0"),
        ("scsi0:3.present = FALSE\nscsi0:3.fileName = \"old.vmdk\"", "old.vmdk does not come"),
        (
            "scsi1.present = FALSE\nscsi1:0.present = TRUE\nscsi1:0.fileName = \"a.vmdk\"",
            "a.vmdk does not come",
        ),
        ("sched.mem.min = \"4096\"", "sched.mem.min"),
        ("bios.bootOrder = \"ethernet0,hdd\"", "not from the network"),
        ("scsi0:2.mode = \"independent-nonpersistent\"", "does not keep writes"),
        ("scsi0:2.sharing = \"multi-writer\"", "shared with other VMs"),
        ("scsi0.sharedBus = \"physical\"", "shared with other VMs"),
        ("scsi0:10.deviceType = \"scsi-passthru\"", "device of its host"),
        ("MEMSIZE = \"1\"", "MEMSIZE is there twice"),
        ("ethernet2.present = maybe", "ethernet2.present"),
        ("ethernet2.present = TRUE\nethernet2.address = \"00:50\"", "no MAC address"),
        ("a = \"b", "line 43"),
    ] {
        let message = told(vmx_with(lines));
        assert!(message.contains(cause), "{lines}: {message}");
    }

    for (from, to, cause) in [
        ("windows2019srv-64", "arm-ubuntu-64", "only x86_64"),
        ("\"efi\"", "\"coreboot\"", "coreboot"),
        ("\"4096\"", "\"0\"", "0 MiB"),
        ("memSize", "encryption.data", "it is encrypted"),
        ("coresPerSocket = \"2\"", "coresPerSocket = \"3\"", "do not fill sockets"),
        ("cleanShutdown = \"TRUE\"", "cleanShutdown = \"FALSE\"", "power cut"),
    ] {
        let message = told(vmx::parse(VMX.replace(from, to).as_bytes()));
        assert!(message.contains(cause), "{to}: {message}");
    }

    assert!(vmx_with("checkpoint.vmState = \"books.vmss\"").unwrap().is_suspended);
    assert!(!vmx_with("checkpoint.vmState = \"\"").unwrap().is_suspended);
}

#[test]
fn each_loss_and_each_refusal_of_an_ovf_names_its_cause() {
    for (from, to, cause) in [
        ("<Name>", "<ProductSection><Property ovf:key=\"ip0\"/></ProductSection><Name>", "first boot: ip0"),
        ("<Name>", "<EulaSection/><Name>", "licence agreement"),
        ("vmware.vtpm", "vmware.pci.passthrough", "without its device item 8"),
        ("<Disk ", "<Disk ovf:parentRef=\"disk2\" ", "differences from another disk"),
        ("<File ", "<File ovf:compression=\"gzip\" ", "must be unpacked"),
        ("ovf:id=\"file2\"", "ovf:id=\"file1\"", "2 elements <File>"),
        ("disk/disk1", "disk/other", "0 elements <Disk>"),
        ("\"1048576\"", "\"${size}\"", "no number"),
        ("2^30</rasd", "2^64</rasd", "no unit of bytes"),
        ("<Envelope", "<!DOCTYPE a [<!ENTITY b \"c\">]><Envelope", "a document type"),
        ("</Envelope>", "", "ends early"),
    ] {
        let message = told(ovf_with(from, to));
        assert!(message.contains(cause), "{to}: {message}");
    }
}

#[test]
fn what_was_closed_or_unplugged_is_known_as_such() {
    let guest =
        vmx_with("ethernet0.filter4.name = \"vmware-sfw\"\nethernet1.startConnected = FALSE").unwrap();
    let states = Vec::from_iter(guest.cards.iter().map(|card| (card.is_filtered, card.is_unplugged)));
    assert_eq!(states, [(true, false), (false, true)]);

    assert!(vmx_with("ethernet0.opaqueNetwork.id = \"a\"").unwrap().cards[0].is_filtered);
    assert!(ovf_with("Allocation>true", "Allocation>false").unwrap().cards[0].is_unplugged);

    let filter = "<vmw:ExtraConfig vmw:key=\"ethernet1.filter4.name\" vmw:value=\"a\"/><vmw:Config";
    assert!(ovf_with("<vmw:Config", filter).unwrap().cards[1].is_filtered);
}

#[test]
fn the_boot_disk_comes_first() {
    let arranged = |mut guest: Guest, skipped: &[Slot], boot_disk| {
        guest.arrange_disks(skipped, boot_disk).map(|()| slots(&guest))
    };
    let [first, second, third] = ["scsi0:2", "scsi0:10", "ide0:0"].map(|slot| slot.parse::<Slot>().unwrap());

    let three =
        vmx_with("ide0:0.present = TRUE\nide0:0.fileName = a.vmdk\nbios.hddOrder = \"ide0:0\"").unwrap();
    assert_eq!(arranged(three.clone(), &[], None).unwrap(), "ide0:0 scsi0:2 scsi0:10");
    assert_eq!(arranged(three.clone(), &[], Some(second)).unwrap(), "scsi0:10 scsi0:2 ide0:0");
    assert_eq!(arranged(three.clone(), &[third], None).unwrap(), "scsi0:2 scsi0:10");
    assert!(arranged(three, &[first, second, third], None).unwrap_err().contains("no disk"));

    let ordered =
        ovf_with("<Name>", "<vmw:BootOrderSection vmw:instanceId=\"4\" vmw:type=\"disk\"/><Name>").unwrap();
    assert_eq!(arranged(ordered.clone(), &[], None).unwrap(), "scsi0:10 scsi0:2");
    assert!(arranged(ordered, &[], Some(third)).unwrap_err().contains("no disk ide0:0"));
}

#[test]
fn the_operator_chooses_among_vms_and_configurations() {
    let options = "<DeploymentOptionSection><Configuration ovf:id=\"large\"/>\
        <Configuration ovf:id=\"small\" ovf:default=\"true\"/></DeploymentOptionSection>";
    let large = "<Item ovf:configuration=\"huge large\"><InstanceID>2</InstanceID><ResourceType>4</ResourceType>\
        <VirtualQuantity>16</VirtualQuantity></Item>";
    let bound = large.replace("ovf:configuration=\"huge large\"", "ovf:bound=\"max\"").replace("16", "99");

    let text = ovf_text("<vmw:Config", &format!("{large}{bound}<vmw:Config"))
        .replace("<VirtualSystem ", &format!("{options}<VirtualSystemCollection><VirtualSystem "))
        .replace("</Envelope>", "<VirtualSystem ovf:id=\"web\"/></VirtualSystemCollection></Envelope>");
    let memory = |vm, configuration| {
        ovf::parse(text.as_bytes(), Choice { vm, configuration }).map(|guest| guest.ram_mib)
    };

    assert_eq!(memory(Some("books"), None), Ok(4096));
    assert_eq!(memory(Some("books"), Some("large")), Ok(16384));
    assert!(memory(None, None).unwrap_err().contains("books, web"));
    assert!(memory(Some("books"), Some("tiny")).unwrap_err().contains("large, small"));
}

#[test]
fn a_guest_without_virtio_gets_devices_that_it_knows() {
    let text = "memsize=64\nide0:0.present=1\nide0:0.fileName=a\nscsi0:0.present=1\nscsi0:0.fileName=b\n\
        ethernet0.present=1\nethernet0.virtualDev=vmxnet\nethernet1.present=1\nethernet1.virtualDev=e1000e";
    let guest = vmx::parse(text.as_bytes()).unwrap();

    let emulated = Hardware::of(&guest, Virtio::NONE).unwrap();
    assert_eq!((emulated.buses, emulated.card_model), (vec!["sata", "ide"], "e1000e"));
    assert!(emulated.notes.join("").contains("ethernet0 is of the model e1000e here, not vmxnet"));

    let uefi = Hardware::of(&Guest { firmware: Firmware::Uefi, ..guest.clone() }, Virtio::NONE).unwrap();
    assert_eq!(uefi.buses, ["sata", "sata"]);

    let virtio = Hardware::of(&guest, Virtio::ALL).unwrap();
    assert_eq!((virtio.buses, virtio.card_model), (vec!["virtio", "virtio"], "virtio"));
}

#[test]
fn a_descriptor_gives_its_parts_in_their_order() {
    let parts = descriptor::parse(DESCRIPTOR.as_bytes()).unwrap();
    let expected = [
        Part { bytes: 1 << 20, data: Data::Flat { name: "books-flat.vmdk".to_owned(), offset: 0 } },
        Part { bytes: 4096, data: Data::Zeros },
        Part { bytes: 8192, data: Data::Flat { name: "parts/a=b.vmdk".to_owned(), offset: 2048 } },
        Part { bytes: 65536, data: Data::Sparse { name: "books-s001.vmdk".to_owned() } },
    ];
    assert_eq!(parts, expected);
    assert_eq!(descriptor::parse(descriptor::write(&parts).as_bytes()).unwrap(), expected);
}

#[test]
fn a_descriptor_that_is_not_the_whole_plain_disk_is_refused() {
    for (from, to, cause) in [
        ("parentCID=ffffffff", "parentCID=0badcafe", "snapshot"),
        ("version=1", "parentFileNameHint=\"base.vmdk\"", "snapshot"),
        (" VMFS ", " SESPARSE ", "snapshot"),
        (" VMFS ", " VMFSRDM ", "cannot be read"),
        ("\"vmfs\"", "\"vmfsPassthroughRawDeviceMap\"", "device of its host"),
        ("books-flat.vmdk", "vsan://52a1", "vSAN"),
        ("version=1", "encryption.keySafe=\"a\"", "encrypted"),
        ("version=1", "ddb.iofilters = \"vmwarevmcrypt\"", "encrypted"),
        ("RDONLY", "NOACCESS", "neither a setting nor an extent"),
        ("RW 8 ", "RW 36028797018963967 ", "too large"),
        ("books-flat.vmdk", "../other/other-flat.vmdk", "outside the VM's folder"),
    ] {
        let why = descriptor::parse(DESCRIPTOR.replace(from, to).as_bytes()).unwrap_err();
        assert!(why.contains(cause), "{to}: {why}");
    }
}

#[test]
fn no_name_leads_out_of_the_folder() {
    for name in
        ["/a", "../a", "b/../../a", "..\\a", "C:\\a", "\\\\host\\a", "file:///a", "[store 1] b/a", "", "a\0"]
    {
        assert!(paths::inside(name).is_err(), "{name}");
    }
    assert_eq!(paths::beside("b/c.vmdk", ".\\d\\[1] a:b.vmdk").unwrap(), "b/d/[1] a:b.vmdk");

    let names = ["a b", "Disk", "twin", "TWIN"];
    let found = ["a%20b", "disk", "TWIN", "Twin"].map(|wanted| paths::best_match(&names, wanted));
    assert_eq!(found, [Some("a b"), Some("Disk"), Some("TWIN"), None]);
}

#[test]
fn a_snapshot_is_known_by_its_number() {
    assert_eq!(paths::snapshot_of("db-1.vmdk", "D:\\vms\\DB-1-000002.vmdk"), Some("DB-1-000002.vmdk"));
    for path in ["db-1.vmdk", "db-2-000002.vmdk", "db-1-backup.vmdk", "db-1-000002/other.vmdk"] {
        assert_eq!(paths::snapshot_of("db-1.vmdk", path), None, "{path}");
    }
}

#[test]
fn a_manifest_has_no_line_that_is_passed_over() {
    assert_eq!(manifest::parse(MANIFEST.as_bytes()).unwrap()[0].name, "books (1).ovf");
    for (from, to) in [("SHA1", "MD5"), ("SHA1", "SHA256"), ("da39", "xx39"), ("=", "")] {
        assert!(manifest::parse(MANIFEST.replace(from, to).as_bytes()).unwrap_err().contains("line 1"));
    }
}

#[test]
fn each_sample_is_accepted_by_one_parser() {
    assert_eq!(Vec::from_iter(fuzz::samples().iter().map(|sample| fuzz::run(sample))), [1; 4]);
}

const SPLICES: &str =
    "(|[\"<>=/\\\\|%:.#\n é\0]|\\.\\./|0|65535|18446744073709551615|-1|\\|F|scsi0:2|\\^99|</Item>){1,3}";

proptest! {
    #![proptest_config(ProptestConfig::with_cases(1000))]

    #[test]
    fn no_changed_file_makes_a_parser_panic(
        sample: Index,
        changes in prop::collection::vec((any::<Index>(), 0..8_usize, SPLICES), 1..4),
    ) {
        let mut bytes = sample.get(&fuzz::samples()).clone();
        for (place, length, text) in changes {
            let at = place.index(bytes.len());
            bytes.splice(at..bytes.len().min(at + length), text.bytes());
        }
        fuzz::run(&bytes);
    }
}
