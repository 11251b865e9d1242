//! Types of volumes, with their extra specs and the projects that may use private ones.

use crate::common::{Body, CountedPage, counted_page, invalid, lost};
use crate::policy as rule;
use cloud_api::volume::types::{
    self as api, ExtraSpecs, SavedVolumeTypeResponse, VolumeTypeAccessList, VolumeTypeResponse,
};
use cloud_api::{Accepted, Success};
use cloud_route::Deferred;
use cloud_state::list::Candidates;
use cloud_state::vault::mac;
use cloud_state::volume::{GroupsBy, Metadata, Tables, TypesBy, VolumeType, VolumesBy};
use cloud_state::{Ctx, Halt, State, Timestamp};
use http_core::Fault;
use types::Fsid;

/// The type of volumes whose user names none.
const DEFAULT: &str = "__DEFAULT__";
/// Extra specs that all users see.
const OPEN_SPECS: &[&str] = &["multiattach", "replication_enabled", "RESKEY:availability_zones"];

fn is_open(ctx: &Ctx<'_>, volume_type: &VolumeType) -> bool {
    let project = ctx.caller().project();
    volume_type.is_public
        || ctx.caller().is_admin()
        || project.is_some_and(|p| volume_type.projects.iter().any(|o| o == p))
}

fn visible_specs(ctx: &Ctx<'_>, volume_type: &VolumeType) -> Metadata {
    let mut specs = volume_type.specs.clone();
    specs.retain(|key, _| {
        rule::TYPES_EXTRA_SPECS_READ_SENSITIVE.allows(ctx) || OPEN_SPECS.contains(&key.as_str())
    });
    specs
}

fn view(ctx: &Ctx<'_>, volume_type: &VolumeType) -> api::VolumeType {
    api::VolumeType {
        id: volume_type.id.as_str().into(),
        name: volume_type.name.clone(),
        is_public: volume_type.is_public,
        description: volume_type.description.clone(),
        extra_specs: visible_specs(ctx, volume_type),
        qos_specs_id: rule::ACCESS_TYPES_QOS_SPECS_ID.allows(ctx).then(|| volume_type.qos.clone()),
        access_is_public: volume_type.is_public,
    }
}

/// The types of a new cloud.
pub fn begin(all: &mut Tables, now: Timestamp, random: &[u8; 32]) {
    let digest = mac(random, &[b"volume type"]);
    all.types.put(VolumeType {
        id: Fsid(std::array::from_fn(|n| digest[n])).to_string(),
        name: DEFAULT.into(),
        description: Some("Default Volume Type".into()),
        is_public: true,
        projects: Vec::new(),
        specs: Metadata::new(),
        qos: None,
        created: now,
    });
}

fn by_name<'s>(all: &'s Tables, name: &str) -> Option<&'s VolumeType> {
    all.types.by(TypesBy::Name(name)).next()
}

/// The default of the caller's project, or else the cloud's.
fn default<'s>(ctx: &Ctx<'_>, all: &'s Tables) -> Option<&'s VolumeType> {
    let own = ctx.caller().project().and_then(|project| all.default_types.get(project));
    own.map_or_else(|| by_name(all, DEFAULT), |own| all.types.get(&own.volume_type))
}

/// True if volumes have this type, or are on their way to it.
pub fn has_volumes(all: &Tables, id: &str) -> bool {
    all.volumes.totals(VolumesBy::Type(id)).count > 0
        || all.moves.iter().any(|m| m.volume_type.as_deref() == Some(id))
}

/// The type of a new volume: the one that is asked for, that of its source (by its id), or the usual one.
pub fn choose<'s>(
    ctx: &Ctx<'_>,
    state: &'s State,
    requested: Option<&str>,
    source: Option<&str>,
) -> Result<&'s VolumeType, Fault> {
    let all = &state.volume;
    let is_id = |t: &str| t.len() == 36 && t.bytes().filter(|b| *b == b'-').count() == 4;
    match (requested, source) {
        (Some(requested), _) => {
            let found =
                all.types.get(requested).or_else(|| by_name(all, requested)).filter(|t| is_open(ctx, t));
            found.ok_or_else(|| match is_id(requested) {
                true => lost("Volume type", requested),
                false => lost("Volume type with name", requested),
            })
        }
        (None, Some(id)) => all.types.get(id).ok_or_else(|| lost("Volume type", id)),
        (None, None) => default(ctx, all).ok_or_else(|| invalid("there is no default volume type")),
    }
}

fn find<'s>(ctx: &Ctx<'_>, state: &'s State) -> Result<&'s VolumeType, Fault> {
    let id = ctx.param("type_id");
    let all = &state.volume;
    let found = if id == "default" { default(ctx, all) } else { all.types.get(id) };
    found.filter(|t| is_open(ctx, t)).ok_or_else(|| lost("Volume type", id))
}

/// The path's type, for an administrator.
pub fn find_own(ctx: &Ctx<'_>, state: &State) -> Result<VolumeType, Fault> {
    rule::TYPES_MANAGE.check(ctx)?;
    find(ctx, state).cloned()
}

/// `GET /v3/{project_id}/types`.
pub fn list(ctx: &Ctx<'_>, state: &State) -> Result<Success<api::VolumeTypes>, Halt> {
    let is_public = ctx.public_filter()?;
    let fits = |t: &&VolumeType| match is_public {
        None => true,
        Some(true) => t.is_public || t.projects.iter().any(|p| ctx.caller().project() == Some(p)),
        Some(false) => !t.is_public,
    };

    // A filter must not reveal specs that the caller may not see.
    let mut all: Vec<VolumeType> = state.volume.types.iter().filter(fits).cloned().collect();
    for t in &mut all {
        t.specs = visible_specs(ctx, t);
    }

    let all = Candidates::Unordered(all.iter().collect());
    let CountedPage { items, links, count } =
        counted_page(ctx, state, "Volume type", &all, |t| view(ctx, t))?;
    Ok(Success::new(api::VolumeTypes { volume_types: items, links, count }))
}

/// `GET /v3/{project_id}/types/{type_id}`.
pub fn show(ctx: &Ctx<'_>, state: &State) -> Result<Success<VolumeTypeResponse>, Halt> {
    Ok(Success::new(VolumeTypeResponse { volume_type: view(ctx, find(ctx, state)?) }))
}

fn free_name(state: &State, name: &str) -> Result<(), Fault> {
    match by_name(&state.volume, name) {
        Some(_) => Err(Fault::conflict(format!("Volume Type {name} already exists."))),
        None => Ok(()),
    }
}

fn save(state: &mut State, volume_type: VolumeType) -> api::SavedVolumeType {
    state.volume.types.put(volume_type.clone());
    let VolumeType { id, name, is_public, specs, description, .. } = volume_type;
    api::SavedVolumeType {
        id: id.as_str().into(),
        name,
        is_public,
        extra_specs: specs,
        description,
        access_is_public: None,
    }
}

/// `POST /v3/{project_id}/types`.
pub fn create(
    ctx: &Ctx<'_>,
    state: &mut State,
    Deferred(body): Deferred<Body<api::NewVolumeType>>,
) -> Result<Success<SavedVolumeTypeResponse>, Halt> {
    rule::TYPE_CREATE.check(ctx)?;
    let Body(body) = body?;
    let name = body.name?.trim().to_owned();
    free_name(state, &name)?;

    let volume_type = VolumeType {
        id: ctx.new_uuid(),
        name,
        description: body.description?,
        is_public: body.is_public?.unwrap_or(true),
        projects: Vec::new(),
        specs: body.extra_specs?.unwrap_or_default(),
        qos: None,
        created: ctx.now.into(),
    };

    let access_is_public = Some(volume_type.is_public);
    let volume_type = api::SavedVolumeType { access_is_public, ..save(state, volume_type) };
    Ok(Success::new(SavedVolumeTypeResponse { volume_type }))
}

/// `PUT /v3/{project_id}/types/{type_id}`.
pub fn update(
    ctx: &Ctx<'_>,
    state: &mut State,
    Deferred(body): Deferred<Body<api::VolumeTypeUpdate>>,
) -> Result<Success<SavedVolumeTypeResponse>, Halt> {
    let mut volume_type = find_own(ctx, state)?;
    let Body(body) = body?;
    if let Some(name) = body.name?.as_deref().map(str::trim).filter(|n| *n != volume_type.name) {
        free_name(state, name)?;
        name.clone_into(&mut volume_type.name);
    }

    volume_type.description = body.description?.or(volume_type.description);
    volume_type.is_public = body.is_public?.unwrap_or(volume_type.is_public);
    Ok(Success::new(SavedVolumeTypeResponse { volume_type: save(state, volume_type) }))
}

/// `DELETE /v3/{project_id}/types/{type_id}`.
pub fn delete(ctx: &Ctx<'_>, state: &mut State) -> Result<Accepted, Halt> {
    let volume_type = find_own(ctx, state)?;
    let all = &mut state.volume;
    if has_volumes(all, &volume_type.id) || all.groups.totals(GroupsBy::VolumeType(&volume_type.id)).count > 0
    {
        let message = format!(
            "Target volume type is still in use. Volume Type {} has volumes or groups.",
            volume_type.id
        );
        return Err(Fault::bad_request(message).into());
    }

    if volume_type.name == DEFAULT || all.default_types.iter().any(|d| d.volume_type == volume_type.id) {
        return Err(Fault::bad_request("The volume type that others default to cannot be deleted.").into());
    }

    all.encryption_specs.remove(&volume_type.id);
    all.types.remove(&volume_type.id);
    Ok(Accepted::EMPTY)
}

// ---- extra specs ------------------------------------------------------------------------------------------

/// `GET .../extra_specs`.
pub fn specs(ctx: &Ctx<'_>, state: &State) -> Result<Success<ExtraSpecs>, Halt> {
    Ok(Success::new(ExtraSpecs { extra_specs: visible_specs(ctx, find(ctx, state)?) }))
}

/// `POST .../extra_specs`.
pub fn add_specs(
    ctx: &Ctx<'_>,
    state: &mut State,
    Deferred(body): Deferred<Body<api::NewExtraSpecs>>,
) -> Result<Success<ExtraSpecs>, Halt> {
    let mut volume_type = find_own(ctx, state)?;
    let specs = body?.0.specs?;
    let answer = Success::new(ExtraSpecs { extra_specs: specs.clone() });
    volume_type.specs.extend(specs);
    state.volume.types.put(volume_type);
    Ok(answer)
}

fn no_spec(ctx: &Ctx<'_>) -> Fault {
    let id = ctx.param("type_id");
    let key = ctx.param("key");
    Fault::not_found(format!("Volume Type {id} has no extra specs with key {key}."))
}

/// `GET .../extra_specs/{key}`.
pub fn spec(ctx: &Ctx<'_>, state: &State) -> Result<Success<Metadata>, Halt> {
    let volume_type = find(ctx, state)?;
    let key = ctx.param("key");
    let pair = visible_specs(ctx, volume_type).remove_entry(key).ok_or_else(|| no_spec(ctx))?;
    Ok(Success::new([pair].into()))
}

/// `PUT .../extra_specs/{key}`.
pub fn set_spec(
    ctx: &Ctx<'_>,
    state: &mut State,
    Deferred(body): Deferred<api::NewExtraSpecs>,
) -> Result<Success<Metadata>, Halt> {
    let mut volume_type = find_own(ctx, state)?;
    let key = ctx.param("key");
    let specs = body?.specs?;
    if specs.len() != 1 || !specs.contains_key(key) {
        return Err(Fault::bad_request("Request body and URI mismatch").into());
    }

    let answer = Success::new(specs.clone());
    volume_type.specs.extend(specs);
    state.volume.types.put(volume_type);
    Ok(answer)
}

/// `DELETE .../extra_specs/{key}`.
pub fn remove_spec(ctx: &Ctx<'_>, state: &mut State) -> Result<Accepted, Halt> {
    let mut volume_type = find_own(ctx, state)?;
    volume_type.specs.remove(ctx.param("key")).ok_or_else(|| no_spec(ctx))?;
    state.volume.types.put(volume_type);
    Ok(Accepted::EMPTY)
}

// ---- private types ----------------------------------------------------------------------------------------

/// `GET .../os-volume-type-access`.
pub fn access(ctx: &Ctx<'_>, state: &State) -> Result<Success<VolumeTypeAccessList>, Halt> {
    let volume_type = find_own(ctx, state)?;
    if volume_type.is_public {
        return Err(Fault::not_found("Access list not available for public volume types.").into());
    }

    let one =
        |project_id| api::VolumeTypeAccess { volume_type_id: volume_type.id.as_str().into(), project_id };
    let volume_type_access = volume_type.projects.iter().cloned().map(one).collect();
    Ok(Success::new(VolumeTypeAccessList { volume_type_access }))
}

/// `POST /v3/{project_id}/types/{type_id}/action`.
pub fn action(
    ctx: &Ctx<'_>,
    state: &mut State,
    Deferred(body): Deferred<api::VolumeTypeAction>,
) -> Result<Accepted, Halt> {
    let mut volume_type = find_own(ctx, state)?;
    let body = body?;
    if volume_type.is_public {
        return Err(
            Fault::bad_request("Type access modification is not applicable to public volume type.").into()
        );
    }

    if let Some(who) = body.add {
        let project = who.project?;
        if volume_type.projects.contains(&project) {
            let message =
                format!("Volume type access for {} / {project} combination already exists.", volume_type.id);
            return Err(Fault::conflict(message).into());
        }
        volume_type.projects.push(project);
    } else if let Some(who) = body.remove {
        let project = who.project?;
        let before = volume_type.projects.len();
        volume_type.projects.retain(|p| *p != project);
        if volume_type.projects.len() == before {
            let message =
                format!("Volume type access not found for {} / {project} combination.", volume_type.id);
            return Err(Fault::not_found(message).into());
        }
    } else {
        return Err(Fault::bad_request("There is no such action").into());
    }

    state.volume.types.put(volume_type);
    Ok(Accepted::EMPTY)
}
