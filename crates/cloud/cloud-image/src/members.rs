//! Projects that an image is shared with. The owner adds them, and each says for itself whether its lists
//! show the image.

use crate::policy as rule;
use crate::visibility::{find, is_owner};
use cloud_api::image::members::{ImageMember, ImageMembers, MemberUpdate, NewMember};
use cloud_api::{NoContent, Success};
use cloud_route::Deferred;
use cloud_state::image::{Image, Member, MemberStatus, Visibility};
use cloud_state::{Ctx, Halt, State, ToChange};
use http_core::Fault;

const COUNT_MAX: usize = 128;

fn view(member: &Member) -> ImageMember {
    ImageMember {
        member_id: member.project.clone(),
        image_id: member.image.clone(),
        status: member.status.word().to_owned(),
        created_at: member.created.utime(),
        updated_at: member.updated.utime(),
        schema: "/v2/schemas/member".to_owned(),
    }
}

/// The owner sees all members, and each of them sees itself.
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

/// While an image is not shared, its members are kept only for its owner.
fn has_members_for(ctx: &Ctx<'_>, image: &Image) -> bool {
    image.visibility == Visibility::Shared || ctx.caller().sees(&image.owner)
}

fn find_member<'s>(ctx: &Ctx<'_>, state: &'s State, image: &Image) -> Result<&'s Member, Fault> {
    let member = visible_members(ctx, state, image).into_iter().find(|m| m.project == ctx.param("member_id"));
    member.filter(|_| has_members_for(ctx, image)).ok_or_else(|| lost(ctx))
}

/// `GET /v2/images/{image_id}/members`.
pub fn list(ctx: &Ctx<'_>, state: &State) -> Result<Success<ImageMembers>, Halt> {
    let image = find(ctx, state, ctx.param("image_id"))?;
    shared(image)?;
    let members = visible_members(ctx, state, image).into_iter().map(view).collect();
    Ok(Success::new(ImageMembers { members, schema: "/v2/schemas/members".to_owned() }))
}

/// `GET /v2/images/{image_id}/members/{member_id}`.
pub fn show(ctx: &Ctx<'_>, state: &State) -> Result<Success<ImageMember>, Halt> {
    let image = find(ctx, state, ctx.param("image_id"))?;
    Ok(Success::new(view(find_member(ctx, state, image)?)))
}

/// `POST /v2/images/{image_id}/members`.
pub fn add(
    ctx: &Ctx<'_>,
    state: &mut State,
    Deferred(body): Deferred<NewMember>,
) -> Result<Success<ImageMember>, Halt> {
    let image = find(ctx, state, ctx.param("image_id"))?.to_change(ctx, rule::ADD_MEMBER)?;
    shared(&image)?;
    let project = body?.project?;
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
    let answer = Success::new(view(&member));
    state.image.members.put(member);
    Ok(answer)
}

/// `PUT /v2/images/{image_id}/members/{member_id}`: the member says whether it wants the image.
pub fn answer(
    ctx: &Ctx<'_>,
    state: &mut State,
    Deferred(body): Deferred<MemberUpdate>,
) -> Result<Success<ImageMember>, Halt> {
    let image = find(ctx, state, ctx.param("image_id"))?;
    let refused = || Fault::forbidden(format!("Not allowed to update members for image {}.", image.id));
    if (is_owner(ctx, image) && !ctx.caller().is_admin()) || !has_members_for(ctx, image) {
        return Err(refused().into());
    }

    let mut member =
        find_member(ctx, state, image)?.to_change(ctx, rule::MODIFY_MEMBER).map_err(|_| refused())?;

    let status = MemberStatus::parse(&body?.status?);
    let wrong =
        || Fault::bad_request("Incorrect request: Status must be \"pending\", \"accepted\" or \"rejected\".");
    member.status = status.ok_or_else(wrong)?;
    member.updated = ctx.now.into();

    let answer = Success::new(view(&member));
    state.image.members.put(member);
    Ok(answer)
}

/// `DELETE /v2/images/{image_id}/members/{member_id}`.
pub fn remove(ctx: &Ctx<'_>, state: &mut State) -> Result<NoContent, Halt> {
    let image = find(ctx, state, ctx.param("image_id"))?.to_change(ctx, rule::DELETE_MEMBER)?;
    if !state.image.members.remove_for_cloud(&Member::key_of(&image.id, ctx.param("member_id"))) {
        return Err(lost(ctx).into());
    }
    Ok(NoContent::EMPTY)
}
