//! A guest's disks and network cards.

use super::file::{Fields, stem};
use super::firewall::Filter;
use core::net::IpAddr;

/// The options of a disk that need not come.
const HARMLESS_OF_DISK: &[&str] = &[
    // They say how the host reaches the image. The cloud chooses that for all disks.
    "aio cache discard iothread format=raw",
    // They concern Proxmox's own backups and replication.
    "backup replicate",
    // These features are off.
    "ssd=0 shared=0",
];

/// An image may differ so much from its `size=`, since Proxmox rounds sizes.
const SIZE_TOLERANCE: u64 = 1 << 20;

/// A disk of the guest.
pub struct Disk {
    /// Such as `scsi0`.
    pub key: String,
    /// Its image's name.
    pub image: String,
    /// Proxmox's name of the pool.
    pub storage: String,
    pub(super) bytes: Option<u64>,
    pub(super) is_read_only: bool,
}

impl Disk {
    /// Refuses an image of another size than the file says. It is probably an old copy, or another guest's.
    pub fn check_size(&self, image_bytes: u64) -> Result<(), String> {
        match self.bytes {
            Some(bytes) if bytes.abs_diff(image_bytes) >= SIZE_TOLERANCE => Err(format!(
                "{} has a size of {} MiB, but the image {} has {} MiB: check --storage {}=BACKEND, or run \
                 `qm rescan` if the image was resized",
                self.key,
                bytes >> 20,
                self.image,
                image_bytes >> 20,
                self.storage
            )),
            _ => Ok(()),
        }
    }
}

/// A card of the guest.
pub struct Card {
    /// Such as `net0`.
    pub key: String,
    pub(super) model: String,
    pub(super) mac: String,
    /// `vmbr0`, or with its tag `vmbr0.20`.
    pub bridge: String,
    /// From its `ipconfig`.
    pub addresses: Vec<IpAddr>,
    /// Likewise.
    pub gateways: Vec<IpAddr>,
    pub(super) is_unplugged: bool,
    pub(super) has_firewall: bool,
    pub(super) filter: Filter,
}

fn take_volume(options: &mut Fields) -> String {
    options.take("file").or_else(|| options.take("volume")).unwrap_or_default()
}

/// The storage and the image of a volume. A linked clone is written as its parent, a slash, and its own name.
fn split_volume(volume: &str) -> Option<(&str, &str)> {
    let (storage, name) = volume.split_once(':').filter(|_| !volume.starts_with('/'))?;
    Some((storage, name.rsplit('/').next().unwrap_or(name)))
}

fn read_disk(key: String, mut options: Fields, notes: &mut Vec<String>) -> Result<Option<Disk>, String> {
    let volume = take_volume(&mut options);
    let bytes = options.size("size")?;

    if options.take("media").is_some_and(|media| media == "cdrom") {
        if volume.contains("-cloudinit") {
            notes.push(format!(
                "It comes without its cloud-init drive {key}. Its cloud-init finds a new instance here, and makes \
                 new SSH host keys."
            ));
        } else if volume != "none" {
            notes.push(format!("It comes without its CD {key}."));
        }

        options.finish(HARMLESS_OF_DISK, notes);
        return Ok(None);
    }

    let Some((storage, image)) = split_volume(&volume) else {
        return Err(format!("{key} is a device of its host: move it to Ceph"));
    };
    if !image.starts_with("vm-") && !image.starts_with("base-") {
        return Err(format!("{image} is no name of Proxmox's"));
    }
    if options.is_set("snapshot")? {
        return Err(format!("{key} has snapshot=1, which discards all writes; here they would stay"));
    }

    if options.flag("backup")? == Some(false) {
        notes.push(format!(
            "Its {key} has backup=0, but a backup of the server has all its disks. To leave it out, back up only \
             the other volumes."
        ));
    }

    let is_read_only = options.is_set("ro")?;
    options.finish(HARMLESS_OF_DISK, notes);
    Ok(Some(Disk { key, image: image.to_owned(), storage: storage.to_owned(), bytes, is_read_only }))
}

/// The disks. The one that the guest boots from is first.
pub fn disks(keys: &mut Fields, notes: &mut Vec<String>) -> Result<Vec<Disk>, String> {
    let mut disks: Vec<Disk> = Vec::new();
    for key in keys.numbered(&["ide", "sata", "scsi", "virtio"]) {
        let options = keys.options(&key, "file")?;
        let Some(disk) = read_disk(key, options, notes)? else { continue };
        if let Some(twin) = disks.iter().find(|twin| twin.storage == disk.storage && twin.image == disk.image)
        {
            return Err(format!("{} and {} are the same image", twin.key, disk.key));
        }
        disks.push(disk);
    }
    if disks.is_empty() {
        return Err("it has no disk".to_owned());
    }

    let mut boot = keys.options("boot", "legacy")?;
    let boot_disk = keys.take("bootdisk");
    let order = boot.take("order").or(boot_disk).unwrap_or_default();
    let position = |key: &str| order.split(';').position(|device| device == key).unwrap_or(usize::MAX);
    disks.sort_by_key(|disk| position(&disk.key));

    // The older form has a letter for each kind of device: `c` for the disk, and `n` for the network.
    let legacy = boot.take("legacy").unwrap_or_default();
    let mut before_disk = order.split(';').take(position(&disks[0].key));
    if before_disk.any(|device| stem(device) == "net")
        || legacy.chars().take_while(|c| *c != 'c').any(|c| c == 'n')
    {
        notes.push(format!("It boots from {} here, not from the network.", disks[0].key));
    }
    boot.finish(&[], notes);
    Ok(disks)
}

/// The storage and the image of each disk that the guest owns, but does not use.
pub fn unused(keys: &mut Fields, notes: &mut Vec<String>) -> Result<Vec<(String, String)>, String> {
    let mut unused = Vec::new();
    for key in keys.numbered(&["unused"]) {
        let mut options = keys.options(&key, "file")?;
        let volume = take_volume(&mut options);
        notes.push(format!("It comes without {key}. The image {volume} stays where it is."));
        options.finish(&[], notes);
        unused.extend(split_volume(&volume).map(|(storage, image)| (storage.to_owned(), image.to_owned())));
    }

    Ok(unused)
}

/// The addresses in these options of an `ipconfig`, without their prefixes' lengths.
fn addresses(config: &mut Fields, options: [&str; 2]) -> Result<Vec<IpAddr>, String> {
    let mut addresses = Vec::new();
    for option in options {
        let is_mode = |text: &str| matches!(text, "dhcp" | "auto" | "manual");
        let Some(text) = config.take(option).filter(|text| !is_mode(text)) else { continue };
        let address = text.split('/').next().unwrap_or_default();
        addresses.push(address.parse().map_err(|_| format!("{option}={text} is no address"))?);
    }

    Ok(addresses)
}

fn read_card(key: String, keys: &mut Fields, notes: &mut Vec<String>) -> Result<Card, String> {
    let mut options = keys.options(&key, "model")?;

    // Proxmox writes `virtio=MAC`, and also reads `model=virtio,macaddr=MAC`.
    let is_mac = |value: &str| value.len() == 17 && value.split(':').count() == 6;
    let mac_option = options.find(is_mac).ok_or_else(|| format!("{key} has no MAC address"))?;
    let mac = options.take(&mac_option).unwrap_or_default();
    let model = match mac_option.as_str() {
        "macaddr" => options.take("model").ok_or_else(|| format!("{key} has no model"))?,
        _ => mac_option,
    };

    let mut bridge = options.take("bridge").ok_or_else(|| format!("{key} has no bridge"))?;
    if let Some(tag) = options.number("tag")? {
        bridge = format!("{bridge}.{tag}");
    }
    if let Some(vlans) = options.take("trunks") {
        notes.push(format!(
            "Its {key} comes without trunks={vlans}. Make a trunk of its port for these VLANs."
        ));
    }
    let has_firewall = options.is_set("firewall")?;
    let is_unplugged = options.is_set("link_down")?;
    if is_unplugged {
        notes.push(format!("Its {key} has link_down, so its port comes disabled."));
    }
    options.finish(&[], notes);

    let config_key = key.replace("net", "ipconfig");
    let mut config = keys.options(&config_key, "ip")?;
    let in_config = |why| format!("{config_key}: {why}");
    let own = addresses(&mut config, ["ip", "ip6"]).map_err(in_config)?;
    let gateways = addresses(&mut config, ["gw", "gw6"]).map_err(in_config)?;
    config.finish(&[], notes);
    if !own.iter().any(IpAddr::is_ipv4) {
        notes.push(format!(
            "Its {config_key} names no IPv4 address, so this cloud gives {key} no DHCP lease. If the guest uses \
             dhcp, give its port an address."
        ));
    }

    Ok(Card {
        key,
        model,
        mac,
        bridge,
        addresses: own,
        gateways,
        is_unplugged,
        has_firewall,
        filter: Filter::Closed,
    })
}

/// The cards, in their order.
pub fn cards(keys: &mut Fields, notes: &mut Vec<String>) -> Result<Vec<Card>, String> {
    keys.numbered(&["net"]).into_iter().map(|key| read_card(key, keys, notes)).collect()
}
