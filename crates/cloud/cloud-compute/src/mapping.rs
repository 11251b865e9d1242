//! [`Mapping`]: the disks that a request wants, in all forms that clients send: `block_device_mapping_v2`,
//! the older `block_device_mapping`, and an image alone.

use crate::input;
use crate::others::Origin;
use cloud_state::Ctx;
use cloud_state::compute::hardware::DriveRequest;
use cloud_state::compute::{FileSystem, Size};
use http_core::{Fault, Fields};
use serde_json::{Map, Value};

/// The most disks of one server.
const DISKS_MAX: usize = 20;

/// Where the bytes of a disk shall be.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Place {
    /// In an image that goes with the server.
    Own,
    Volume,
}

/// One disk.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Mapping {
    pub origin: Origin,
    pub place: Place,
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
    pub kind: Option<String>,
}

fn invalid(why: &str) -> Fault {
    Fault::bad_request(format!("Block Device Mapping is Invalid: {why}"))
}

/// One of the newer form.
fn read(ctx: &Ctx<'_>, f: Fields<'_>) -> Result<Mapping, Fault> {
    let mut known = vec![
        "source_type",
        "destination_type",
        "uuid",
        "image_id",
        "volume_id",
        "snapshot_id",
        "volume_size",
        "device_name",
        "boot_index",
        "delete_on_termination",
        "guest_format",
        "no_device",
        "disk_bus",
        "device_type",
        "connection_info",
    ];
    known.extend((ctx.version.is_some_and(|v| v.1 == 32) || ctx.is_from(42)).then_some("tag"));
    known.extend(ctx.is_from(67).then_some("volume_type"));
    input::only(f, &known)?;
    let uuid = f.text("uuid", 1..=255)?.map(str::to_owned);
    let need = || uuid.clone().ok_or_else(|| invalid("Missing device UUID."));
    let origin = match f.text("source_type", 1..=255)? {
        Some("volume") => Origin::Volume(need()?),
        Some("image") => Origin::Image(need()?),
        Some("snapshot") => Origin::Snapshot(need()?),
        Some("blank") if uuid.is_some() => return Err(invalid("Invalid device UUID.")),
        Some("blank") => Origin::Blank,
        _ => return Err(invalid("Invalid source_type field.")),
    };
    let place = match (f.text("destination_type", 1..=255)?, &origin) {
        (Some("local"), Origin::Volume(_) | Origin::Snapshot(_)) => {
            return Err(invalid("Mapping a volume or snapshot to local is not supported."));
        }
        (Some("local"), _) | (None, Origin::Image(_) | Origin::Blank) => Place::Own,
        (Some("volume") | None, _) => Place::Volume,
        _ => return Err(invalid("Invalid destination_type field.")),
    };
    let boot = input::number(f, "boot_index", i64::from(i32::MIN)..=i64::from(i32::MAX))?.filter(|n| *n >= 0);
    let gib = input::count(f, "volume_size", 0)?.filter(|n| *n > 0);
    if matches!(origin, Origin::Image(_)) && place == Place::Own && boot != Some(0) {
        return Err(invalid("Mapping image to local is not supported."));
    }
    if matches!(origin, Origin::Image(_)) && place == Place::Volume && gib.is_none() {
        return Err(invalid("Images with destination_type 'volume' need to have a non-zero size specified"));
    }
    if origin == Origin::Blank && place == Place::Volume && gib.is_none() {
        return Err(invalid("Blank volumes (source: 'blank', dest: 'volume') need to have non-zero size"));
    }
    let guest_format = f.text("guest_format", 0..=255)?.filter(|name| !name.is_empty());
    // Nova formats only blank local disks.
    let format = guest_format.filter(|_| origin == Origin::Blank && place == Place::Own).map(|name| {
        FileSystem::parse(name).ok_or_else(|| invalid(&format!("{name} format is not supported")))
    });
    Ok(Mapping {
        drive: DriveRequest::read(f)?,
        origin,
        // (A disk of the host that would outlive its server could be found by nobody.)
        dies: input::flag(f, "delete_on_termination")?.unwrap_or(false) || place == Place::Own,
        place,
        gib,
        boot,
        is_swap: guest_format == Some("swap"),
        format: format.transpose()?.filter(|format| *format != FileSystem::Swap),
        tag: f.text("tag", 1..=60)?.map(str::to_owned),
        kind: f.text("volume_type", 0..=255)?.filter(|t| !t.is_empty()).map(str::to_owned),
    })
}

/// One of the older form: a volume, or a snapshot that becomes one.
fn read_old(f: Fields<'_>, is_first: bool) -> Result<Mapping, Fault> {
    let origin = match (f.text("volume_id", 1..=255)?, f.text("snapshot_id", 1..=255)?) {
        (Some(volume), _) => Origin::Volume(volume.to_owned()),
        (_, Some(snapshot)) => Origin::Snapshot(snapshot.to_owned()),
        _ => return Err(invalid("Missing device UUID.")),
    };
    Ok(Mapping {
        origin,
        place: Place::Volume,
        drive: DriveRequest::default(),
        gib: input::count(f, "volume_size", 0)?.filter(|n| *n > 0),
        boot: is_first.then_some(0),
        dies: input::flag(f, "delete_on_termination")?.unwrap_or(false),
        is_swap: false,
        format: None,
        tag: None,
        kind: None,
    })
}

fn objects<'a>(f: Fields<'a>, name: &str) -> Result<Vec<&'a Map<String, Value>>, Fault> {
    let all = f.list(name, DISKS_MAX)?.unwrap_or_default().iter();
    all.map(|v| v.as_object().ok_or_else(|| input::invalid(name, v, "It is not of type 'object'"))).collect()
}

/// The disks of a new server, the one that it starts from first.
pub fn disks(ctx: &Ctx<'_>, f: Fields<'_>, image: Option<&str>) -> Result<Vec<Mapping>, Fault> {
    let (new, old) = (objects(f, "block_device_mapping_v2")?, objects(f, "block_device_mapping")?);
    if !new.is_empty() && !old.is_empty() {
        let says = "Using different block_device_mapping syntaxes is not allowed in the same request.";
        return Err(Fault::bad_request(says));
    }
    let mut all = Vec::new();
    for one in new.into_iter().map(Fields).filter(|f| f.get("no_device").is_none()) {
        all.push(read(ctx, one)?);
    }
    for (n, one) in old.into_iter().map(Fields).enumerate() {
        all.push(read_old(one, n == 0 && image.is_none())?);
    }
    if let Some(image) = image {
        let origin = Origin::Image(image.to_owned());
        // Some clients name the image beside a boot volume. The volume is the root disk then.
        let is_there =
            all.iter().any(|m| m.boot == Some(0) && (m.place == Place::Volume || m.origin == origin));
        if !is_there {
            let root = Mapping {
                origin,
                place: Place::Own,
                drive: DriveRequest::default(),
                gib: None,
                boot: Some(0),
                dies: true,
                is_swap: false,
                format: None,
                tag: None,
                kind: None,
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
    if all.len() > DISKS_MAX {
        return Err(invalid("You specified more local devices than the limit allows"));
    }
    Ok(all)
}

/// The disks that go with a server are no larger than its flavor says: no quota counts them.
pub fn check_sizes(disks: &[Mapping], size: &Size) -> Result<(), Fault> {
    let root = disks.first().filter(|d| d.place == Place::Own).and_then(|d| d.gib);
    if size.disk_gib > 0 && root > Some(size.disk_gib) {
        return Err(invalid("The root disk requested is larger than the flavor allows."));
    }
    let others =
        |is_swap| disks.iter().skip(1).filter(move |d| d.place == Place::Own && d.is_swap == is_swap);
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
    let has_ephemeral = disks.iter().skip(1).any(|d| d.place == Place::Own && !d.is_swap);
    let has_swap = disks.iter().any(|d| d.is_swap);
    let blank = |is_swap| Mapping {
        origin: Origin::Blank,
        place: Place::Own,
        gib: None,
        boot: None,
        dies: true,
        is_swap,
        format: None,
        tag: None,
        kind: None,
        drive: DriveRequest::default(),
    };
    disks.extend((size.ephemeral_gib > 0 && !has_ephemeral).then(|| blank(false)));
    disks.extend((size.swap_mib > 0 && !has_swap).then(|| blank(true)));
    disks.sort_by_key(|d| (d.boot.unwrap_or(i64::MAX), d.place == Place::Volume, d.is_swap));
}

#[cfg(test)]
mod tests {
    use super::*;
    use cloud_state::{Here, Options};
    use http_core::{Method, Microversion, Params, Request};
    use serde_json::json;
    use std::cell::Cell;
    use types::Utime;

    fn of(minor: u16, body: &Value, image: Option<&str>) -> Result<Vec<Mapping>, Fault> {
        let (request, here) = (Request::new(Method::Post, "/"), Here::new(Options::default(), [0; 32]));
        let ctx = Ctx {
            is_new: true,
            now: Utime::ZERO,
            request: &request,
            params: Params::default(),
            root: String::new(),
            version: Some(Microversion(2, minor)),
            here: &here,
            caller: None,
            done: &[],
            draws: Cell::new(0),
        };
        disks(&ctx, Fields(body.as_object().unwrap()), image)
    }

    #[test]
    fn clients_write_the_same_disk_in_many_ways() {
        let volume = Origin::Volume("v".into());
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
        assert_eq!((all.len(), all[1].gib, &all[1].place), (2, Some(1), &Place::Volume));
        assert_eq!(of(1, &json!({}), Some("i")).unwrap()[0].place, Place::Own);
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
