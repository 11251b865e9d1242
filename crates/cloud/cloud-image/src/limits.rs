//! The identity service's limits for images. As in Glance, an upload that was admitted may take its project
//! past a limit of size; the next one is refused. A download ends at that limit.

use cloud_api::Success;
use cloud_api::image::imports::{Usage, Usages};
use cloud_state::image::ImagesBy;
use cloud_state::{Ctx, Halt, State};
use http_core::Fault;

/// What a project's images use up.
#[derive(Clone, Copy)]
pub enum Resource {
    Count,
    /// Images whose files are arriving, or staged.
    Uploading,
    /// MiB.
    Size,
    /// MiB.
    Staged,
}

/// The resource's name and usage, if the project has a limit for it.
fn usage(state: &State, project: &str, resource: Resource) -> Option<(&'static str, Usage)> {
    let totals = state.image.images.totals(ImagesBy::Owner(project));
    let [stored, staged, uploading] = totals.amounts;
    let (name, usage) = match resource {
        Resource::Count => ("image_count_total", totals.count as u64),
        Resource::Uploading => ("image_count_uploading", uploading),
        Resource::Size => ("image_size_total", stored >> 20),
        Resource::Staged => ("image_stage_total", staged >> 20),
    };
    Some((name, Usage { limit: state.identity.limit("image", project, name)?, usage }))
}

/// Refuses more to a project that has reached the limit of one of these.
pub fn check(state: &State, project: &str, resources: &[Resource]) -> Result<(), Fault> {
    let mut usages = resources.iter().filter_map(|resource| usage(state, project, *resource));
    let Some((name, Usage { limit, usage })) = usages.find(|(_, of)| of.usage >= of.limit) else {
        return Ok(());
    };

    Err(Fault::new(
        413,
        format!("Project {project} has reached its limit of {limit} for {name}: it uses {usage}."),
    ))
}

/// Refuses a downloaded file of so many bytes, if the project has no room for it.
pub fn check_room(state: &State, project: &str, bytes: u64) -> Result<(), String> {
    match usage(state, project, Resource::Size) {
        Some((name, Usage { limit, usage })) if usage + bytes.div_ceil(1 << 20) > limit => Err(format!(
            "The file is too large for the project's quota: {name} is {limit} MiB, and {usage} MiB are in use."
        )),
        _ => Ok(()),
    }
}

/// `GET /v2/info/usage`.
pub fn show(ctx: &Ctx<'_>, state: &State) -> Result<Success<Usages>, Halt> {
    let all = [Resource::Count, Resource::Uploading, Resource::Size, Resource::Staged].into_iter();
    let usages = all.filter_map(|resource| usage(state, ctx.caller().project()?, resource));
    Ok(Success::new(Usages { usage: usages.map(|(name, usage)| (name.to_owned(), usage)).collect() }))
}
