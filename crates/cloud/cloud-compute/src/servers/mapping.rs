//! [`Mapping`]: the disks that a request wants, in all forms that clients send: `block_device_mapping_v2`,
//! the older `block_device_mapping`, and an image alone.

use crate::other_services::VolumeSource;
use cloud_api::compute::create::{
    BlockDevice, DISKS_MAX, DestinationType, LegacyBlockDevice, NewServer, SourceType,
};
use cloud_state::compute::hardware::{Bus, DriveRequest};
use cloud_state::compute::{FileSystem, Size};
use http_core::Fault;

/// The most disks of one server that are no volumes.
const LOCAL_DISKS_MAX: usize = 20;

/// Where the bytes of a disk shall be.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Destination {
    /// In an image that goes with the server.
    Own,
    Volume,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Mapping {
    pub origin: VolumeSource,
    pub destination: Destination,
    pub drive: DriveRequest,
    /// Its size. That of a server's own swap disk is in MiB, as in Nova.
    pub gib: Option<u64>,
    /// The server starts from the one with 0.
    pub boot: Option<i64>,
    /// It goes with the server.
    pub dies: bool,
    pub is_swap: bool,
    /// `guest_format` of an ephemeral disk.
    pub format: Option<FileSystem>,
    pub tag: Option<String>,
    /// Type of a new volume.
    pub volume_type: Option<String>,
}

fn invalid(why: &str) -> Fault {
    Fault::bad_request(format!("Block Device Mapping is Invalid: {why}"))
}

/// Clients send the empty text for a field that they do not set.
fn non_empty(text: &Option<String>) -> Option<&str> {
    text.as_deref().filter(|text| !text.is_empty())
}

fn drive(device: &BlockDevice) -> Result<DriveRequest, Fault> {
    let refusal =
        |name: &str, value: &str, known: &str| invalid(&format!("{name}={value}. It can be {known}."));
    let bus = |value: &str| {
        Bus::parse(&value.to_lowercase())
            .ok_or_else(|| refusal("disk_bus", value, "virtio, scsi, sata, ide, usb"))
    };

    let cdrom = |value: &str| match value.to_lowercase().as_str() {
        "disk" => Ok(false),
        "cdrom" => Ok(true),
        _ => Err(refusal("device_type", value, "disk, cdrom")),
    };

    Ok(DriveRequest {
        bus: non_empty(&device.disk_bus).map(bus).transpose()?,
        cdrom: non_empty(&device.device_type).map(cdrom).transpose()?,
    })
}

fn mapping(device: &BlockDevice) -> Result<Mapping, Fault> {
    let origin = match (device.source_type, device.uuid.clone()) {
        (Some(SourceType::Volume), Some(id)) => VolumeSource::Volume(id),
        (Some(SourceType::Image), Some(id)) => VolumeSource::Image(id),
        (Some(SourceType::Snapshot), Some(id)) => VolumeSource::Snapshot(id),
        (Some(SourceType::Blank), None) => VolumeSource::Blank,
        (Some(SourceType::Blank), Some(_)) => return Err(invalid("Invalid device UUID.")),
        (Some(_), None) => return Err(invalid("Missing device UUID.")),
        (None, _) => return Err(invalid("Invalid source_type field.")),
    };

    let destination = match (device.destination_type, &origin) {
        (Some(DestinationType::Local), VolumeSource::Volume(_) | VolumeSource::Snapshot(_)) => {
            return Err(invalid("Mapping a volume or snapshot to local is not supported."));
        }
        (Some(DestinationType::Local), _) | (None, VolumeSource::Image(_) | VolumeSource::Blank) => {
            Destination::Own
        }
        (Some(DestinationType::Volume) | None, _) => Destination::Volume,
    };

    let boot = device.boot_index.filter(|n| *n >= 0);
    let gib = device.volume_size.filter(|n| *n > 0);
    if matches!(origin, VolumeSource::Image(_)) && destination == Destination::Own && boot != Some(0) {
        return Err(invalid("Mapping image to local is not supported."));
    }

    if matches!(origin, VolumeSource::Image(_)) && destination == Destination::Volume && gib.is_none() {
        return Err(invalid("Images with destination_type 'volume' need to have a non-zero size specified"));
    }
    if origin == VolumeSource::Blank && destination == Destination::Volume && gib.is_none() {
        return Err(invalid("Blank volumes (source: 'blank', dest: 'volume') need to have non-zero size"));
    }
    let guest_format = non_empty(&device.guest_format);

    // Nova formats only blank local disks.
    let format =
        guest_format.filter(|_| origin == VolumeSource::Blank && destination == Destination::Own).map(
            |name| FileSystem::parse(name).ok_or_else(|| invalid(&format!("{name} format is not supported"))),
        );
    Ok(Mapping {
        drive: drive(device)?,
        origin,
        // (A disk of the host that would outlive its server could be found by nobody.)
        dies: device.delete_on_termination || destination == Destination::Own,
        destination,
        gib,
        boot,
        is_swap: guest_format == Some("swap"),
        format: format.transpose()?.filter(|format| *format != FileSystem::Swap),
        tag: device.tag.clone(),
        volume_type: non_empty(&device.volume_type).map(str::to_owned),
    })
}

fn legacy_mapping(device: &LegacyBlockDevice, is_first: bool) -> Result<Mapping, Fault> {
    let origin = match (&device.volume_id, &device.snapshot_id) {
        (Some(volume), _) => VolumeSource::Volume(volume.to_owned()),
        (_, Some(snapshot)) => VolumeSource::Snapshot(snapshot.to_owned()),
        _ => return Err(invalid("Missing device UUID.")),
    };

    Ok(Mapping {
        origin,
        destination: Destination::Volume,
        drive: DriveRequest::default(),
        gib: device.volume_size.filter(|n| *n > 0),
        boot: is_first.then_some(0),
        dies: device.delete_on_termination,
        is_swap: false,
        format: None,
        tag: None,
        volume_type: None,
    })
}

/// The disks of a new server, the one that it starts from first.
pub fn disks(request: &NewServer) -> Result<Vec<Mapping>, Fault> {
    let new = &request.block_devices;
    let old = &request.legacy_block_devices;
    let image = request.image.as_deref();
    if !new.is_empty() && !old.is_empty() {
        let message = "Using different block_device_mapping syntaxes is not allowed in the same request.";
        return Err(Fault::bad_request(message));
    }

    let mut all = Vec::new();
    for device in new.iter().filter(|device| device.no_device.is_none()) {
        all.push(mapping(device)?);
    }

    for (n, device) in old.iter().enumerate() {
        all.push(legacy_mapping(device, n == 0 && image.is_none())?);
    }

    if let Some(image) = image {
        let origin = VolumeSource::Image(image.to_owned());

        // Some clients name the image beside a boot volume. The volume is the root disk then.
        let is_there = all
            .iter()
            .any(|m| m.boot == Some(0) && (m.destination == Destination::Volume || m.origin == origin));
        if !is_there {
            let root = Mapping {
                origin,
                destination: Destination::Own,
                drive: DriveRequest::default(),
                gib: None,
                boot: Some(0),
                dies: true,
                is_swap: false,
                format: None,
                tag: None,
                volume_type: None,
            };
            all.insert(0, root);
        }
    }

    all.sort_by_key(|m| m.boot.unwrap_or(i64::MAX));
    let boots: Vec<i64> = all.iter().filter_map(|m| m.boot).collect();
    if boots.is_empty() || boots.iter().zip(0..).any(|(is, should)| *is != should) {
        return Err(invalid(
            "Boot sequence for the instance and image/block device mapping combination is not valid.",
        ));
    }

    if all.len() > DISKS_MAX
        || all.iter().filter(|m| m.destination == Destination::Own).count() > LOCAL_DISKS_MAX
    {
        return Err(invalid("You specified more local devices than the limit allows"));
    }

    Ok(all)
}

/// The disks that go with a server are no larger than its flavor says: no quota counts them.
pub fn check_sizes(disks: &[Mapping], size: &Size) -> Result<(), Fault> {
    let root = disks.first().filter(|d| d.destination == Destination::Own).and_then(|d| d.gib);
    if size.disk_gib > 0 && root > Some(size.disk_gib) {
        return Err(invalid("The root disk requested is larger than the flavor allows."));
    }

    let others = |is_swap| {
        disks.iter().skip(1).filter(move |d| d.destination == Destination::Own && d.is_swap == is_swap)
    };
    if others(true).count() > 1 {
        return Err(invalid("More than one swap drive requested."));
    }

    if others(true).any(|d| d.gib > Some(size.swap_mib)) {
        return Err(invalid("Swap drive requested is larger than instance type allows."));
    }
    if others(false).map(|d| d.gib.unwrap_or(size.ephemeral_gib)).sum::<u64>() > size.ephemeral_gib {
        return Err(invalid("Ephemeral disks requested are larger than the instance type allows."));
    }

    Ok(())
}

/// Adds the flavor's ephemeral and swap disks, unless the request has its own. As in Nova, local disks come
/// before volumes: cloud-init writes their names into `fstab`, and a detached volume must not shift these.
pub fn add_flavor_disks(disks: &mut Vec<Mapping>, size: &Size) {
    let has_ephemeral = disks.iter().skip(1).any(|d| d.destination == Destination::Own && !d.is_swap);
    let has_swap = disks.iter().any(|d| d.is_swap);
    let blank = |is_swap| Mapping {
        origin: VolumeSource::Blank,
        destination: Destination::Own,
        gib: None,
        boot: None,
        dies: true,
        is_swap,
        format: None,
        tag: None,
        volume_type: None,
        drive: DriveRequest::default(),
    };

    disks.extend((size.ephemeral_gib > 0 && !has_ephemeral).then(|| blank(false)));
    disks.extend((size.swap_mib > 0 && !has_swap).then(|| blank(true)));
    disks.sort_by_key(|d| (d.boot.unwrap_or(i64::MAX), d.destination == Destination::Volume, d.is_swap));
}

#[cfg(test)]
mod tests {
    use super::*;
    use cloud_api::Parse;
    use serde_json::{Value, json};

    fn of(minor: u16, body: &Value, image: Option<&str>) -> Result<Vec<Mapping>, Fault> {
        let mut body = body.clone();
        (body["name"], body["flavorRef"], body["networks"]) = (json!("s"), json!(1), json!([]));
        let request = NewServer::parse(&body, minor).map_err(crate::input::refusal)?;
        disks(&NewServer { image: image.map(str::to_owned), ..request })
    }

    #[test]
    fn clients_write_the_same_disk_in_many_forms() {
        let volume = VolumeSource::Volume("v".into());
        for (body, image) in [
            (
                json!({"block_device_mapping_v2": [{"uuid": "v", "source_type": "volume", "destination_type": "volume", "boot_index": "0"}]}),
                None,
            ),
            (
                json!({"block_device_mapping_v2": [{"uuid": "v", "source_type": "volume", "boot_index": 0, "delete_on_termination": "False"}]}),
                None,
            ),
            (json!({"block_device_mapping": [{"volume_id": "v", "device_name": "vda"}]}), None),
        ] {
            let all = of(1, &body, image).unwrap();
            assert_eq!(
                (all.len(), &all[0].origin, all[0].boot, all[0].dies),
                (1, &volume, Some(0), false),
                "{body}"
            );
        }

        // As `openstack server create --image --block-device` sends it.
        let both = json!({"block_device_mapping_v2": [
            {"uuid": "i", "source_type": "image", "destination_type": "local", "boot_index": 0, "delete_on_termination": true},
            {"source_type": "blank", "destination_type": "volume", "volume_size": "1", "delete_on_termination": true},
        ]});
        let all = of(79, &both, Some("i")).unwrap();
        assert_eq!((all.len(), all[1].gib, &all[1].destination), (2, Some(1), &Destination::Volume));
        assert_eq!(of(1, &json!({}), Some("i")).unwrap()[0].destination, Destination::Own);
    }

    #[test]
    fn what_cannot_start_is_refused() {
        let one = |m: Value| json!({"block_device_mapping_v2": [m]});
        for body in [
            json!({}),
            one(json!({"source_type": "volume", "boot_index": 0})),
            one(json!({"source_type": "volume", "uuid": "v", "boot_index": 1})),
            one(json!({"source_type": "volume", "uuid": "v", "boot_index": -1})),
            one(json!({"source_type": "volume", "uuid": "v", "boot_index": null})),
            one(json!({"source_type": "blank", "destination_type": "volume", "boot_index": 0})),
            one(json!({"source_type": "image", "uuid": "i", "destination_type": "volume", "boot_index": 0})),
            one(json!({"source_type": "x", "uuid": "i"})),
            one(json!({"source_type": "volume", "uuid": "v", "boot_index": 0, "tag": "too early"})),
            json!({"block_device_mapping_v2": [1]}),
            json!({"block_device_mapping_v2": [{"source_type": "volume", "uuid": "v"}], "block_device_mapping": [{"volume_id": "v"}]}),
        ] {
            assert_eq!(of(1, &body, None).unwrap_err().status, 400, "{body}");
        }
    }
}
