//! Glance's records. `rbd` says whether the pool has the image.

use crate::compute::note_machine_type;
use crate::record::{Import, Record, check_new, need, refuse};
use cloud_state::image::{Content, Image, Member, MemberStatus, Status, Visibility};
use http_core::Fault;

const FIELDS: &str = "id owner name status visibility disk_format container_format protected os_hidden min_disk \
    min_ram tags size virtual_size checksum os_hash_algo os_hash_value created_at updated_at self file schema \
    direct_url locations stores os_glance_importing_to_stores os_glance_failed_import rbd";

pub fn image(import: &mut Import<'_>, r: Record<'_>) -> Result<(), Fault> {
    let status = match Status::parse(r.str("status")) {
        Some(status @ (Status::Queued | Status::Active | Status::Deactivated)) => status,
        _ => return refuse(format!("It is {:.30}. Let that end, or delete it.", r.str("status"))),
    };
    let size = r.or_zero("size")?;
    let is_sha512 = r.str("os_hash_algo") == "sha512";
    // The image of a server that starts from a volume only lists snapshots.
    if status != Status::Queued && size > 0 && !r.flag("rbd", false) {
        return refuse(
            "The pool of images lacks its file. Copy it to Glance's RBD store, or upload it here.",
        );
    }
    let virtual_size = r.optional("virtual_size")?;
    if virtual_size.is_none() && size > 0 && !matches!(r.str("disk_format"), "raw" | "iso") {
        import.note("The size of the disk in it is unknown. Set its min_disk.");
    }
    let content = (status != Status::Queued).then(|| Content {
        size,
        virtual_size: virtual_size.unwrap_or(size),
        checksum: r.text("checksum"),
        sha512: if is_sha512 { r.text("os_hash_value") } else { String::new() },
        refusal: None,
    });
    note_machine_type(import, r.str("hw_machine_type"));
    if r.nonempty("cinder_encryption_key_id").is_some() {
        import.note(
            "It is encrypted, and its key is in Barbican, so its disks cannot be read here. At the source, \
             make a volume of it, and retype that to a plain type.",
        );
    }

    // Glance shows an image's properties among its own fields. They are always text.
    let is_property = |key: &String| r.nullable(key).is_some();
    let properties = r.without(FIELDS).into_iter().filter(|(key, _)| is_property(key)).collect();

    let created = r.created()?;
    let row = Image {
        id: r.uuid("id")?,
        owner: r.text("owner"),
        name: r.nullable("name"),
        status,
        visibility: r.choice("visibility", Visibility::parse)?,
        disk_format: r.nullable("disk_format"),
        container_format: r.nullable("container_format"),
        protected: r.flag("protected", false),
        hidden: r.flag("os_hidden", false),
        min_disk: r.or_zero("min_disk")?,
        min_ram: r.or_zero("min_ram")?,
        tags: r.texts("tags").into_iter().collect(),
        properties,
        content,
        writer: None,
        import: None,
        why: None,
        since: created,
        created,
        updated: r.time("updated_at")?.unwrap_or(created),
    };
    check_new(&import.state.image.images, &row.id)?;
    import.state.image.images.put(row);
    Ok(())
}

pub fn member(import: &mut Import<'_>, r: Record<'_>) -> Result<(), Fault> {
    let all = &mut import.state.image;
    let created = r.created()?;
    all.members.put(Member {
        image: need(&all.images, "image", r.str("image_id"))?.id.clone(),
        project: r.id("member_id")?,
        status: r.choice("status", MemberStatus::parse)?,
        created,
        updated: r.time("updated_at")?.unwrap_or(created),
    });
    Ok(())
}
