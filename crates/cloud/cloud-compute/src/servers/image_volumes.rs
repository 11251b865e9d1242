//! The volumes that an image lists in its property `block_device_mapping`, for a new server.

use crate::input;
use crate::other_services::{self, ImageInfo};
use cloud_api::compute::create::{BlockDevice, DestinationType, NewServer, SourceType};
use cloud_api::{Minor, Parse};
use cloud_image::of_servers::{self, VolumeMapping};
use cloud_state::{Ctx, State};
use http_core::Fault;
use serde_json::Value;

/// An entry of an image's list, as a request would have it.
fn block_device(mapping: &VolumeMapping) -> Result<BlockDevice, Fault> {
    const FIELDS: &[&str] = &[
        "source_type",
        "destination_type",
        "volume_size",
        "volume_type",
        "boot_index",
        "delete_on_termination",
        "device_type",
        "disk_bus",
        "tag",
    ];

    let mut device = mapping.clone();
    device.retain(|name, _| FIELDS.contains(&name.as_str()));
    let source = mapping.get("source_type").and_then(Value::as_str).unwrap_or_default();
    device.extend(mapping.get(&format!("{source}_id")).map(|id| ("uuid".to_owned(), id.clone())));
    BlockDevice::parse(&device.into(), Minor::MAX).map_err(|e| input::refusal(e.within(of_servers::MAPPING)))
}

/// Refuses a root volume that is smaller than its image's `min_disk`.
fn check_root_size(state: &State, root: &BlockDevice, min_disk_gib: u64) -> Result<(), Fault> {
    let snapshot = root.uuid.as_ref().and_then(|id| state.volume.snapshots.get(id));
    match root.volume_size.filter(|gib| *gib > 0).or(snapshot.map(|snapshot| snapshot.size)) {
        Some(gib) if gib < min_disk_gib => Err(Fault::bad_request(format!(
            "Volume is smaller than the minimum size specified in image metadata. It has {gib} GiB, and \
             min_disk is {min_disk_gib}."
        ))),
        _ => Ok(()),
    }
}

/// The image that a request makes its root disk of, if it makes that of an image.
pub fn root_image(request: &NewServer) -> Option<String> {
    match request.block_devices.iter().find(|device| device.boot_index == Some(0)) {
        Some(root) if root.source_type == Some(SourceType::Image) => root.uuid.clone(),
        Some(_) => None,
        None => request.image.clone(),
    }
}

/// Adds to a request the volumes that its image lists. The request's own disks keep their boot indexes.
/// Gives what the image needs, if one of them takes its place as the root disk.
pub fn add(ctx: &Ctx<'_>, state: &State, request: &mut NewServer) -> Result<Option<ImageInfo>, Fault> {
    let is_root = |d: &BlockDevice| d.boot_index == Some(0);
    let own = &mut request.block_devices;
    let image_root = own.iter().position(|d| is_root(d) && d.source_type == Some(SourceType::Image));
    let Some(id) = image_root.map_or(&request.image, |n| &own[n].uuid).clone() else { return Ok(None) };
    let listed = of_servers::volume_mappings(ctx, state, &id);
    let mut listed = listed.iter().map(block_device).collect::<Result<Vec<_>, _>>()?;

    let mut needs = None;
    if let Some(root) = listed.iter_mut().find(|d| is_root(d)) {
        request.image = None;
        let replaced = image_root.map(|n| own.remove(n));
        if let Some(wanted) = replaced.filter(|d| d.destination_type == Some(DestinationType::Volume)) {
            root.volume_size = root.volume_size.max(wanted.volume_size);
            (root.delete_on_termination, root.volume_type) =
                (wanted.delete_on_termination, wanted.volume_type);
        }

        let image = other_services::image_properties(state, &id).unwrap_or_default();
        check_root_size(state, root, image.min_disk_gib)?;
        needs = Some(ImageInfo { min_ram_mib: image.min_ram_mib, ..ImageInfo::default() });
    }

    listed.retain(|d| d.boot_index.is_none_or(|n| n < 0 || own.iter().all(|own| own.boot_index != Some(n))));
    own.extend(listed);
    Ok(needs)
}
