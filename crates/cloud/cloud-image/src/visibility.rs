//! The callers that see an image, and the form in which they see it.

use cloud_api::image as api;
use cloud_state::image::{Image, Member, Status, Visibility};
use cloud_state::{Ctx, State};
use http_core::Fault;

pub fn is_owner(ctx: &Ctx<'_>, image: &Image) -> bool {
    ctx.caller().project() == Some(image.owner.as_str())
}

pub fn membership<'s>(ctx: &Ctx<'_>, state: &'s State, image: &Image) -> Option<&'s Member> {
    let project = ctx.caller().project()?;
    state.image.members.get(&Member::key_of(&image.id, project))
}

/// An image that the caller may see.
pub fn find<'s>(ctx: &Ctx<'_>, state: &'s State, id: &str) -> Result<&'s Image, Fault> {
    let sees = |i: &&Image| {
        i.status != Status::Deleted
            && (ctx.caller().sees(&i.owner)
                || matches!(i.visibility, Visibility::Public | Visibility::Community)
                || i.visibility == Visibility::Shared && membership(ctx, state, i).is_some())
    };
    let image = state.image.images.get(id).filter(sees);
    image.ok_or_else(|| Fault::not_found(format!("No image found with ID {id}")))
}

/// An image as clients see it.
pub fn view(ctx: &Ctx<'_>, state: &State, image: &Image) -> api::Image {
    // (A staged file is not shown before its import, but for its size.)
    let content = image.content.as_ref();
    let known = content.filter(|_| image.has_file());
    let md5 = known.map(|c| &c.checksum).filter(|sum| !sum.is_empty());
    let sha512 = known.map(|c| &c.sha512).filter(|sum| !sum.is_empty());
    let has_failed_import = image.status == Status::Queued
        && image.import.as_ref().is_some_and(|import| import.failure.is_some());

    // Stock's services would clone the file by its URL.
    let store = &state.storage().images;
    let may_read = image.status != Status::Deactivated || ctx.caller().is_admin();
    let has_url = known.is_some() && may_read && image.refusal().is_none() && store.show_direct_url;
    let ceph = ctx.local.ceph.as_ref().filter(|_| has_url);

    api::Image {
        properties: image.properties.clone(),
        name: image.name.clone(),
        disk_format: image.disk_format.clone(),
        container_format: image.container_format.clone(),
        visibility: image.visibility.word().to_owned(),
        size: content.map(|c| c.size),
        virtual_size: known.and_then(|_| image.virtual_size()),
        status: image.status.word().to_owned(),
        checksum: md5.cloned(),
        protected: image.protected,
        min_ram: image.min_ram,
        min_disk: image.min_disk,
        owner: image.owner.as_str().into(),
        os_hidden: image.hidden,
        os_hash_algo: sha512.map(|_| "sha512".to_owned()),
        os_hash_value: sha512.cloned(),
        id: image.id.as_str().into(),
        created_at: image.created.utime(),
        updated_at: image.updated.utime(),
        os_glance_format_mismatch: image.refusal().map(str::to_owned),
        os_glance_failed_import: has_failed_import.then(|| "rbd".to_owned()),
        direct_url: ceph.map(|ceph| format!("rbd://{}/{}/{}/snap", ceph.fsid, store.pool.name, image.id)),
        tags: image.tags.iter().cloned().collect(),
        path: format!("/v2/images/{}", image.id),
        file: format!("/v2/images/{}/file", image.id),
        schema: "/v2/schemas/image".to_owned(),
    }
}
