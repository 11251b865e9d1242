//! The type that a project's volumes get if they name none (from 3.62 on).

use crate::common::lost;
use crate::policy as rule;
use crate::volume_types;
use cloud_api::volume::types::{self as api, DefaultTypeList, DefaultTypeResponse, SetDefaultType};
use cloud_api::{NoContent, Success};
use cloud_state::rights::Rule;
use cloud_state::volume::DefaultType;
use cloud_state::{Ctx, Halt, State};
use http_core::Fault;
use levels::CloudLevel;

fn view(row: &DefaultType) -> api::DefaultType {
    api::DefaultType { project_id: row.project.clone(), volume_type_id: row.volume_type.clone() }
}

fn project<'c>(ctx: &'c Ctx<'_>, state: &State, rule: Rule) -> Result<&'c str, Fault> {
    rule.check(ctx)?;
    let id = ctx.param("target_id");
    state.identity.projects.get(id).map(|_| id).ok_or_else(|| lost("Project", id))
}

/// `GET /v3/default-types`.
pub fn list(ctx: &Ctx<'_>, state: &State) -> Result<Success<DefaultTypeList>, Halt> {
    rule::DEFAULT_GET_ALL.check(ctx)?;
    Ok(Success::new(DefaultTypeList { default_types: state.volume.default_types.iter().map(view).collect() }))
}

/// `GET /v3/default-types/{target_id}`.
pub fn show(ctx: &Ctx<'_>, state: &State) -> Result<Success<DefaultTypeResponse>, Halt> {
    let project = project(ctx, state, rule::DEFAULT_GET)?;
    let row =
        state.volume.default_types.get(project).ok_or_else(|| lost("Default type of project", project))?;
    Ok(Success::new(DefaultTypeResponse { default_type: view(row) }))
}

/// `PUT /v3/default-types/{target_id}`.
pub fn set(
    ctx: &Ctx<'_>,
    state: &mut State,
    body: SetDefaultType,
) -> Result<Success<DefaultTypeResponse>, Halt> {
    let project = project(ctx, state, rule::DEFAULT_SET_OR_UPDATE)?.to_owned();
    state.check_level(CloudLevel::V2, "default types")?;

    let name = &body.default_type.volume_type;
    let unknown = |_| Fault::bad_request(format!("Volume type {name} could not be found."));
    let volume_type = volume_types::choose(ctx, state, Some(name), None).map_err(unknown)?.id.clone();
    let row = DefaultType { project, volume_type };
    let default_type = view(&row);
    state.volume.default_types.put(row);
    Ok(Success::new(DefaultTypeResponse { default_type }))
}

/// `DELETE /v3/default-types/{target_id}`.
pub fn unset(ctx: &Ctx<'_>, state: &mut State) -> Result<NoContent, Halt> {
    let project = project(ctx, state, rule::DEFAULT_UNSET)?;
    state.volume.default_types.remove(project);
    Ok(NoContent::EMPTY)
}
