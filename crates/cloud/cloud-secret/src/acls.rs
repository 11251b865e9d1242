//! The ACL of a secret or a container: further users who may read it, and whether its project may.

use crate::entity::{of_path, store, to_change, url};
use crate::policy;
use cloud_api::{Success, secret as api};
use cloud_state::key_manager::{Acl, Details};
use cloud_state::{Ctx, Halt, State};

pub fn show<T: Details>(ctx: &Ctx<'_>, state: &State) -> Result<Success<api::Acl>, Halt> {
    let acl = of_path::<T>(ctx, state, policy::MANAGE)?.acl.as_ref();
    let read = api::ReadAcl {
        project_access: acl.is_none_or(|acl| acl.has_project_access),
        users: acl.map(|acl| acl.users.clone()),
        created: acl.map(|acl| acl.created.utime()),
        updated: acl.map(|acl| acl.updated.utime()),
    };
    Ok(Success::new(api::Acl { read }))
}

/// What a request leaves out stays as it is if `keeps` is true, and else gets its default.
fn set<T: Details>(
    ctx: &Ctx<'_>,
    state: &mut State,
    new: Option<api::AclSettings>,
    keeps: bool,
) -> Result<Success<api::AclSet>, Halt> {
    let mut entity = to_change::<T>(ctx, state, policy::MANAGE)?;
    let created = entity.acl.as_ref().map_or(ctx.now.into(), |acl| acl.created);
    let kept = entity.acl.take().filter(|_| keeps);

    entity.acl = match new {
        None => kept,
        Some(new) => Some(Acl {
            has_project_access: new
                .project_access
                .unwrap_or(kept.as_ref().is_none_or(|acl| acl.has_project_access)),
            users: new.users.or(kept.map(|acl| acl.users)).unwrap_or_default(),
            created,
            updated: ctx.now.into(),
        }),
    };

    let acl_ref = url::<T>(ctx, &entity.id) + "/acl";
    store(state, entity);
    Ok(Success::new(api::AclSet { acl_ref }))
}

pub fn replace<T: Details>(
    ctx: &Ctx<'_>,
    state: &mut State,
    body: api::SetAcl,
) -> Result<Success<api::AclSet>, Halt> {
    set::<T>(ctx, state, body.read, false)
}

pub fn update<T: Details>(
    ctx: &Ctx<'_>,
    state: &mut State,
    body: api::SetAcl,
) -> Result<Success<api::AclSet>, Halt> {
    set::<T>(ctx, state, body.read, true)
}

pub fn delete<T: Details>(ctx: &Ctx<'_>, state: &mut State) -> Result<Success<api::AclSet>, Halt> {
    set::<T>(ctx, state, None, false)
}
