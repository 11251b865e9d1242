//! Projects that an image is shared with. The owner adds them, and each says for itself whether its lists
//! show the image.

use crate::policy as rule;
use crate::visibility::find;
use cloud_state::image::{Image, Member, MemberStatus, Visibility};
use cloud_state::{Ctx, Reply, State, ToChange};
use http_core::{Answer, Fault, Fields};
use serde_json::{Value, json};

const COUNT_MAX: usize = 128;

/// The members that the caller may see: the owner all, each of them himself.
fn visible_members<'s>(ctx: &Ctx<'_>, state: &'s State, image: &Image) -> Vec<&'s Member> {
    let all = state.image.members.starting(&Member::key_of(&image.id, ""));
    let sees_all = ctx.caller().sees(&image.owner);
    all.filter(|m| sees_all || ctx.caller().project() == Some(m.project.as_str())).collect()
}

fn shared(image: &Image) -> Result<(), Fault> {
    match image.visibility {
        Visibility::Shared => Ok(()),
        _ => Err(Fault::forbidden("Only shared images have members.")),
    }
}

fn lost(ctx: &Ctx<'_>) -> Fault {
    let member = ctx.param("member_id");
    let image = ctx.param("image_id");
    Fault::not_found(format!("{member} not found in the member list of the image {image}."))
}

fn find_member<'s>(ctx: &Ctx<'_>, state: &'s State, image: &Image) -> Result<&'s Member, Fault> {
    let member = visible_members(ctx, state, image).into_iter().find(|m| m.project == ctx.param("member_id"));
    member.ok_or_else(|| lost(ctx))
}

/// `GET /v2/images/{image_id}/members`.
pub fn list(ctx: &Ctx<'_>, state: &State) -> Reply {
    let image = find(ctx, state, ctx.param("image_id"))?;
    shared(image)?;
    let all: Vec<Value> = visible_members(ctx, state, image).into_iter().map(Member::json).collect();
    Ok(Answer::json(200, &json!({"members": all, "schema": "/v2/schemas/members"})))
}

/// `GET /v2/images/{image_id}/members/{member_id}`.
pub fn show(ctx: &Ctx<'_>, state: &State) -> Reply {
    let image = find(ctx, state, ctx.param("image_id"))?;
    Ok(Answer::json(200, &find_member(ctx, state, image)?.json()))
}

/// `POST /v2/images/{image_id}/members`.
pub fn add(ctx: &Ctx<'_>, state: &mut State) -> Reply {
    let image = find(ctx, state, ctx.param("image_id"))?.to_change(ctx, rule::ADD_MEMBER)?;
    shared(&image)?;
    let body = Fields::whole(ctx.request)?;
    let project = Fields(&body).need_text("member", 1..=255)?.to_owned();
    if state.image.members.get(&Member::key_of(&image.id, &project)).is_some() {
        return Err(Fault::conflict(format!("{project} is a member of image {} already.", image.id)).into());
    }

    if visible_members(ctx, state, &image).len() >= COUNT_MAX {
        return Err(
            Fault::new(413, "The limit has been exceeded on the number of allowed image members.").into()
        );
    }

    let now = ctx.now.into();
    let member =
        Member { image: image.id, project, status: MemberStatus::Pending, created: now, updated: now };
    let answer = Answer::json(200, &member.json());
    state.image.members.put(member);
    Ok(answer)
}

/// `PUT /v2/images/{image_id}/members/{member_id}`: the member says whether it wants the image.
pub fn answer(ctx: &Ctx<'_>, state: &mut State) -> Reply {
    let image = find(ctx, state, ctx.param("image_id"))?;
    let refused = |_| Fault::forbidden(format!("Not allowed to update members for image {}.", image.id));
    let mut member = find_member(ctx, state, image)?.to_change(ctx, rule::MODIFY_MEMBER).map_err(refused)?;

    let body = Fields::whole(ctx.request)?;
    let status = MemberStatus::parse(Fields(&body).need_text("status", 1..=255)?);
    let wrong =
        || Fault::bad_request("Incorrect request: Status must be \"pending\", \"accepted\" or \"rejected\".");
    (member.status, member.updated) = (status.ok_or_else(wrong)?, ctx.now.into());

    let answer = Answer::json(200, &member.json());
    state.image.members.put(member);
    Ok(answer)
}

/// `DELETE /v2/images/{image_id}/members/{member_id}`.
pub fn remove(ctx: &Ctx<'_>, state: &mut State) -> Reply {
    let image = find(ctx, state, ctx.param("image_id"))?.to_change(ctx, rule::DELETE_MEMBER)?;
    if !state.image.members.remove_for_cloud(&Member::key_of(&image.id, ctx.param("member_id"))) {
        return Err(lost(ctx).into());
    }
    Ok(Answer::empty(204))
}
