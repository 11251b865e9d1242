//! What a server's guest is told about itself: its host name, metadata and config drive.

use crate::other_services;
use cloud_api::compute::fields::LABEL_MAX;
use cloud_state::State;
use cloud_state::compute::{Disk, DiskJob, GuestRecord, ImageProperties, Plug, Server, Source, Step};
use cloud_state::table::Row;
use host_state::Guest;

/// The server gets a new root disk. Nothing that the guest on an earlier one knew or posted holds any more.
pub fn begin(state: &mut State, s: &Server) {
    if state.level() < GuestRecord::SINCE {
        return;
    }

    let record = GuestRecord {
        ec2_id: Some(format!("i-{:08x}", s.number)),
        image: s.image.as_deref().and_then(|id| other_services::image_properties(state, id)),
        password: None,
        ..state.compute.guest_record(&s.id)
    };
    state.compute.guests.put(record);
}

/// The properties of the image that the server's local root disk was made of.
pub fn image(state: &State, s: &Server) -> Option<ImageProperties> {
    let recorded = state.compute.guests.get(&s.id).and_then(|record| record.image.clone());
    recorded.or_else(|| other_services::image_properties(state, s.image.as_deref()?))
}

/// A property of the image that the server's root disk or boot volume was made of.
pub fn image_property(state: &State, s: &Server, key: &str) -> Option<String> {
    match s.disks.first().and_then(Disk::volume) {
        Some(volume) => other_services::volume_image(state, volume).remove(key),
        None => image(state, s)?.properties.remove(key),
    }
}

pub fn is_windows(state: &State, s: &Server) -> bool {
    image_property(state, s, "os_type").is_some_and(|os| os.eq_ignore_ascii_case("windows"))
}

/// The facts that only the metadata have. The host's hypervisor needs none of them.
pub fn metadata(state: &State, s: &Server) -> Guest {
    let record = state.compute.guests.get(&s.id);
    let (floating_ip, security_groups) = other_services::exposure(state, s);
    Guest {
        ec2_id: record.and_then(|r| r.ec2_id.clone()),
        password: record.and_then(|r| r.password.clone()),
        reservation: s.reservation.clone(),
        floating_ip,
        security_groups,
        ..Guest::default()
    }
}

/// The property by which an image asks for a config drive.
pub const CONFIG_DRIVE: &str = "img_config_drive";

/// By the value of that property.
pub fn needs_config_drive(property: Option<&String>) -> bool {
    property.is_some_and(|value| value == "mandatory")
}

fn config_drive_name(s: &Server) -> String {
    format!("{}_disk.config", s.id)
}

/// Gives a server that has its root disk the config drive that its user or its image wants.
pub fn add_config_drive(state: &State, s: &mut Server) {
    s.config_drive |= needs_config_drive(image_property(state, s, CONFIG_DRIVE).as_ref());
    let id = config_drive_name(s);
    if s.config_drive && !s.disks.iter().any(|d| d.id == id) {
        let source = Source::Own(id.clone());
        s.disks.push(Disk { id, target: "hda".into(), source, tag: None, plug: Plug::Coming, grown: None });
    }
}

/// The step that writes the server's config drive anew, if it has one. The guest must not run meanwhile.
pub fn write_config_drive(s: &Server) -> Option<Step> {
    let name = config_drive_name(s);
    s.config_drive.then_some(Step::Disks(DiskJob::Config { name, bytes: [], content: None }))
}

/// A host name made of a server's name, as Nova makes it. `suffix` tells the servers of one request apart.
pub fn default_hostname(name: &str, suffix: &str, id: &str) -> String {
    let allowed = |c: char| match c {
        ' ' | '_' | '.' | '-' => Some('-'),
        c => c.is_ascii_alphanumeric().then(|| c.to_ascii_lowercase()),
    };
    let name: String = name.chars().filter_map(allowed).take(LABEL_MAX - suffix.len()).collect();
    match name.trim_matches('-') {
        "" => format!("server-{id}"),
        name => format!("{name}{suffix}"),
    }
}
