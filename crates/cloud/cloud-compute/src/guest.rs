//! What a server's guest is told about itself: its host name, user data, metadata and config drive.

use crate::{input, others};
use base64::Engine;
use base64::engine::general_purpose::{GeneralPurpose, PAD, STANDARD};
use cloud_state::compute::{Disk, DiskOrder, GuestRecord, ImageProperties, Plug, Server, Source, Step};
use cloud_state::table::Row;
use cloud_state::{Ctx, State};
use host_state::Guest;
use http_core::{Fault, Fields};

/// The longest label of a DNS name.
const HOSTNAME_MAX: usize = 63;

/// The server gets a new root disk. Nothing that the guest on an earlier one knew or posted holds any more.
pub fn begin(state: &mut State, s: &Server) {
    if state.level() < GuestRecord::SINCE {
        return;
    }
    let record = GuestRecord {
        ec2_id: Some(format!("i-{:08x}", s.number)),
        image: s.image.as_deref().and_then(|id| others::image_properties(state, id)),
        password: None,
        ..state.compute.guest_record(&s.id)
    };
    state.compute.guests.put(record);
}

/// The properties of the image that the server's local root disk was made of.
pub fn image(state: &State, s: &Server) -> Option<ImageProperties> {
    let recorded = state.compute.guests.get(&s.id).and_then(|record| record.image.clone());
    recorded.or_else(|| others::image_properties(state, s.image.as_deref()?))
}

/// A property of the image that the server's root disk or boot volume was made of.
pub fn image_property(state: &State, s: &Server, key: &str) -> Option<String> {
    match s.disks.first().and_then(Disk::volume) {
        Some(volume) => others::volume_image(state, volume).remove(key),
        None => image(state, s)?.properties.remove(key),
    }
}

/// The facts that only the metadata have. The host's hypervisor needs none of them.
pub fn metadata(state: &State, s: &Server) -> Guest {
    let record = state.compute.guests.get(&s.id);
    let (floating_ip, security_groups) = others::exposure(state, s);
    Guest {
        ec2_id: record.and_then(|r| r.ec2_id.clone()),
        password: record.and_then(|r| r.password.clone()),
        reservation: s.reservation.clone(),
        floating_ip,
        security_groups,
        ..Guest::default()
    }
}

fn config_drive_name(s: &Server) -> String {
    format!("{}_disk.config", s.id)
}

/// Gives a server that has its root disk the config drive that its user or its image wants.
pub fn add_config_drive(state: &State, s: &mut Server) {
    s.config_drive |= image_property(state, s, "img_config_drive").is_some_and(|v| v == "mandatory");
    let id = config_drive_name(s);
    if s.config_drive && !s.disks.iter().any(|d| d.id == id) {
        let source = Source::Own(id.clone());
        s.disks.push(Disk { id, target: "hda".into(), source, tag: None, plug: Plug::Coming, grown: None });
    }
}

/// The step that writes the server's config drive anew, if it has one. The guest must not run meanwhile.
pub fn write_config_drive(s: &Server) -> Option<Step> {
    let name = config_drive_name(s);
    s.config_drive.then_some(Step::Disks(DiskOrder::Config { name, bytes: [], content: None }))
}

/// A host name made of a server's name, as Nova makes it. `suffix` tells the servers of one request apart.
pub fn default_hostname(name: &str, suffix: &str, id: &str) -> String {
    let allowed = |c: char| match c {
        ' ' | '_' | '.' | '-' => Some('-'),
        c => c.is_ascii_alphanumeric().then(|| c.to_ascii_lowercase()),
    };
    let name: String = name.chars().filter_map(allowed).take(HOSTNAME_MAX - suffix.len()).collect();
    match name.trim_matches('-') {
        "" => format!("server-{id}"),
        name => format!("{name}{suffix}"),
    }
}

/// The field `hostname`: one label of a DNS name, and from version 2.94 on a whole name.
pub fn hostname(ctx: &Ctx<'_>, f: Fields<'_>) -> Result<Option<String>, Fault> {
    let Some(name) = f.text("hostname", 1..=255)? else { return Ok(None) };
    let is_label = |label: &str| {
        (1..=HOSTNAME_MAX).contains(&label.len())
            && label.trim_matches('-') == label
            && label.bytes().all(|b| b.is_ascii_alphanumeric() || b == b'-')
    };
    if is_label(name) || ctx.is_from(94) && name.split('.').all(is_label) {
        return Ok(Some(name.to_owned()));
    }
    let why = "A host name has at most 63 letters, digits and inner dashes. Dots need version 2.94";
    Err(input::invalid("hostname", &name.into(), why))
}

/// The field `user_data`, as canonical base64: encoders break lines, and agents decode strictly.
pub fn user_data(f: Fields<'_>) -> Result<Option<String>, Fault> {
    const LENIENT: GeneralPurpose =
        GeneralPurpose::new(&base64::alphabet::STANDARD, PAD.with_decode_allow_trailing_bits(true));
    let text: String =
        f.text("user_data", 0..=65_535)?.unwrap_or_default().split_ascii_whitespace().collect();
    let data = LENIENT.decode(text).map_err(|_| Fault::bad_request("Userdata content cannot be decoded."))?;
    Ok((!data.is_empty()).then(|| STANDARD.encode(data)))
}
