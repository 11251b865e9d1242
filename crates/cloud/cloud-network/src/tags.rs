//! Tags, which are the same for every kind of resource that has them.

use crate::input::{self, bad, fault};
use crate::visibility::Visibility;
use crate::{networks, policy as rule, subnets};
use cloud_api::network::{SetTags, Tags};
use cloud_api::{Created, NoContent, Success};
use cloud_state::network::{Meta, Tables};
use cloud_state::rights::Rule;
use cloud_state::{Ctx, Halt, State, ToChange};
use http_core::Fault;

const TAGS_MAX: usize = 50;

/// Runs `change` on the tags of whatever the path names, and keeps the result.
fn with(
    ctx: &Ctx<'_>,
    all: &mut Tables,
    rule: Rule,
    change: impl FnOnce(&mut Vec<String>) -> Result<(), Fault>,
) -> Result<Vec<String>, Fault> {
    let visibility = Visibility::of(ctx);
    let id = ctx.param("id");
    let apply = |meta: &mut Meta| {
        let before = meta.tags.clone();
        change(&mut meta.tags)?;
        if meta.tags != before {
            meta.touch(ctx.now);
        }
        Ok::<_, Fault>(meta.tags.clone())
    };

    macro_rules! row {
        ($found:expr, $table:ident) => {{
            let mut row = $found.to_change(ctx, rule)?;
            let tags = apply(&mut row.meta)?;
            all.$table.put(row);
            Ok(tags)
        }};
    }

    match ctx.param("kind") {
        "networks" => row!(networks::find(all, &visibility, id)?, networks),
        "subnets" => row!(subnets::find(all, &visibility, id)?, subnets),
        "ports" => row!(crate::ports::find(all, &visibility, id)?, ports),
        "routers" => row!(crate::routers::find(all, &visibility, id)?, routers),
        "floatingips" => row!(crate::floating::find(all, &visibility, id)?, floating),
        "subnetpools" => row!(crate::pools::find(all, &visibility, id)?, pools),
        "security-groups" => row!(crate::groups::find(all, &visibility, id)?, groups),
        "trunks" => row!(crate::trunks::find(all, &visibility, id)?, trunks),
        "network_segment_ranges" if visibility.is_admin => {
            let mut range = crate::segment_ranges::find(all, id)?.clone();
            let tags = apply(&mut range.meta)?;
            all.segment_ranges.put(range);
            Ok(tags)
        }
        "policies" => row!(crate::qos::find(all, &visibility, id)?, qos),
        _ => Err(fault(404, "HTTPNotFound", "The resource could not be found.")),
    }
}

/// `GET /v2.0/{kind}/{id}/tags`.
pub fn list(ctx: &Ctx<'_>, state: &State) -> Result<Success<Tags>, Halt> {
    // (The copy is dropped.)
    let tags = with(ctx, &mut state.network.clone(), rule::GET_TAGS, |_| Ok(()))?;
    Ok(Success::new(Tags { tags }))
}

/// `GET /v2.0/{kind}/{id}/tags/{tag}`.
pub fn has(ctx: &Ctx<'_>, state: &State) -> Result<NoContent, Halt> {
    let tag = ctx.param("tag");
    let tags = with(ctx, &mut state.network.clone(), rule::GET_TAGS, |_| Ok(()))?;
    if tags.iter().any(|t| t == tag) { Ok(NoContent::EMPTY) } else { Err(missing(tag).into()) }
}

fn missing(tag: &str) -> Fault {
    fault(404, "TagNotFound", format!("Tag {tag} could not be found."))
}

fn full() -> Fault {
    bad(format!("Invalid input for tags. Reason: more than {TAGS_MAX} items."))
}

/// `PUT /v2.0/{kind}/{id}/tags`.
pub fn replace(ctx: &Ctx<'_>, state: &mut State, body: SetTags) -> Result<Success<Tags>, Halt> {
    let new = input::distinct("tags", body.tags)?;
    let tags = with(ctx, &mut state.network, rule::UPDATE_TAGS, |tags| {
        *tags = new;
        Ok(())
    })?;
    Ok(Success::new(Tags { tags }))
}

/// `PUT /v2.0/{kind}/{id}/tags/{tag}`.
pub fn add(ctx: &Ctx<'_>, state: &mut State) -> Result<Created<()>, Halt> {
    let tag = ctx.param("tag");
    if tag.is_empty() || tag.chars().count() > 255 {
        return Err(bad("Invalid input for tag. Reason: it has 1 to 255 characters.").into());
    }

    with(ctx, &mut state.network, rule::UPDATE_TAGS, |tags| {
        if tags.iter().all(|t| t != tag) {
            if tags.len() >= TAGS_MAX {
                return Err(full());
            }
            tags.push(tag.to_owned());
        }
        Ok(())
    })?;
    Ok(Created::EMPTY)
}

/// `DELETE /v2.0/{kind}/{id}/tags/{tag}`.
pub fn remove(ctx: &Ctx<'_>, state: &mut State) -> Result<NoContent, Halt> {
    let tag = ctx.param("tag");
    with(ctx, &mut state.network, rule::DELETE_TAGS, |tags| {
        let at = tags.iter().position(|t| t == tag).ok_or_else(|| missing(tag))?;
        tags.remove(at);
        Ok(())
    })?;
    Ok(NoContent::EMPTY)
}

/// `DELETE /v2.0/{kind}/{id}/tags`.
pub fn clear(ctx: &Ctx<'_>, state: &mut State) -> Result<NoContent, Halt> {
    with(ctx, &mut state.network, rule::DELETE_TAGS, |tags| {
        tags.clear();
        Ok(())
    })?;
    Ok(NoContent::EMPTY)
}
