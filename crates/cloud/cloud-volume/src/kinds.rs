//! Types of volumes, with their extra specs and the projects that may use private ones.

use crate::common::{
    answer_list, body, checked, flag, invalid, is_admin, lost, metadata, need_admin, whole, words,
};
use cloud_state::list::Candidates;
use cloud_state::vault::mac;
use cloud_state::volume::{GroupsBy, Metadata, Tables, TypesBy, VolumeType, VolumesBy};
use cloud_state::{Ctx, Reply, State, When};
use http_core::{Answer, Fault, Fields};
use serde_json::{Map, Value, json};

/// The type of volumes whose user names none.
const DEFAULT: &str = "__DEFAULT__";
/// Extra specs that all users see.
const OPEN_SPECS: &[&str] = &["multiattach", "replication_enabled", "RESKEY:availability_zones"];

fn is_open(ctx: &Ctx<'_>, kind: &VolumeType) -> bool {
    let project = ctx.caller().project();
    kind.is_public || is_admin(ctx) || project.is_some_and(|p| kind.projects.iter().any(|o| o == p))
}

fn json(ctx: &Ctx<'_>, kind: &VolumeType) -> Value {
    let admin = is_admin(ctx);
    let mut specs = kind.specs.clone();
    specs.retain(|key, _| admin || OPEN_SPECS.contains(&key.as_str()));
    let mut body = json!({
        "id": kind.id, "name": kind.name, "is_public": kind.is_public, "description": kind.description,
        "extra_specs": specs,
    });
    if admin {
        body["qos_specs_id"] = json!(kind.qos);
    }
    body["os-volume-type-access:is_public"] = kind.is_public.into();
    body
}

/// The types of a new cloud.
pub fn begin(all: &mut Tables, now: When, dice: &[u8; 32]) {
    let id: String = mac(dice, &[b"volume type"])[..16].iter().map(|b| format!("{b:02x}")).collect();
    all.types.put(VolumeType {
        id: [&id[..8], &id[8..12], &id[12..16], &id[16..20], &id[20..]].join("-"),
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
    asked: Option<&str>,
    source: Option<&str>,
) -> Result<&'s VolumeType, Fault> {
    let all = &state.volume;
    let is_id = |t: &str| t.len() == 36 && t.bytes().filter(|b| *b == b'-').count() == 4;
    match (asked, source) {
        (Some(asked), _) => {
            let found = all.types.get(asked).or_else(|| by_name(all, asked)).filter(|t| is_open(ctx, t));
            found.ok_or_else(|| match is_id(asked) {
                true => lost("Volume type", asked),
                false => lost("Volume type with name", asked),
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
    need_admin(ctx, "volume_extension:types_manage")?;
    find(ctx, state).cloned()
}

/// `GET /v3/{project_id}/types`.
pub fn list(ctx: &Ctx<'_>, state: &State) -> Reply {
    let is_public = ctx.public_filter()?;
    let fits = |t: &&VolumeType| match is_public {
        None => true,
        Some(true) => t.is_public || t.projects.iter().any(|p| ctx.caller().project() == Some(p)),
        Some(false) => !t.is_public,
    };
    // A filter must not reveal specs that the caller may not see.
    let mut all: Vec<VolumeType> = state.volume.types.iter().filter(fits).cloned().collect();
    for t in &mut all {
        t.specs.retain(|key, _| is_admin(ctx) || OPEN_SPECS.contains(&key.as_str()));
    }
    answer_list(ctx, state, "volume_types", "Volume type", Candidates::Unordered(all.iter().collect()), |t| {
        json(ctx, t)
    })
}
/// `GET /v3/{project_id}/types/{type_id}`.
pub fn show(ctx: &Ctx<'_>, state: &State) -> Reply {
    Ok(Answer::json(200, &json!({"volume_type": json(ctx, find(ctx, state)?)})))
}

fn free_name(state: &State, name: &str) -> Result<(), Fault> {
    match by_name(&state.volume, name) {
        Some(_) => Err(Fault::conflict(format!("Volume Type {name} already exists."))),
        None => Ok(()),
    }
}
/// `POST /v3/{project_id}/types`.
pub fn create(ctx: &Ctx<'_>, state: &mut State) -> Reply {
    need_admin(ctx, "volume_extension:type_create")?;
    let body = body(ctx, "volume_type")?;
    let f = Fields(&body);
    let name = f.need_text("name", 1..=255)?.trim().to_owned();
    free_name(state, &name)?;
    let kind = VolumeType {
        id: ctx.new_uuid(),
        name,
        description: words(f, "description")?,
        is_public: flag(f, "os-volume-type-access:is_public")?.unwrap_or(true),
        projects: Vec::new(),
        specs: metadata(f, "extra_specs")?.unwrap_or_default(),
        qos: None,
        created: ctx.now.into(),
    };
    let answer = Answer::json(
        200,
        &json!({"volume_type": {
            "id": kind.id, "name": kind.name, "is_public": kind.is_public, "extra_specs": kind.specs,
            "description": kind.description, "os-volume-type-access:is_public": kind.is_public,
        }}),
    );
    state.volume.types.put(kind);
    Ok(answer)
}
/// `PUT /v3/{project_id}/types/{type_id}`.
pub fn update(ctx: &Ctx<'_>, state: &mut State) -> Reply {
    let mut kind = find_own(ctx, state)?;
    let body = body(ctx, "volume_type")?;
    let f = Fields(&body);
    if let Some(name) = f.text("name", 1..=255)?.map(str::trim).filter(|n| *n != kind.name) {
        free_name(state, name)?;
        name.clone_into(&mut kind.name);
    }
    kind.description = words(f, "description")?.or(kind.description);
    kind.is_public = flag(f, "is_public")?.unwrap_or(kind.is_public);
    let answer = Answer::json(
        200,
        &json!({"volume_type": {
            "id": kind.id, "name": kind.name, "is_public": kind.is_public, "extra_specs": kind.specs,
            "description": kind.description,
        }}),
    );
    state.volume.types.put(kind);
    Ok(answer)
}
/// `DELETE /v3/{project_id}/types/{type_id}`.
pub fn delete(ctx: &Ctx<'_>, state: &mut State) -> Reply {
    let kind = find_own(ctx, state)?;
    let all = &mut state.volume;
    if has_volumes(all, &kind.id) || all.groups.totals(GroupsBy::VolumeType(&kind.id)).count > 0 {
        let says =
            format!("Target volume type is still in use. Volume Type {} has volumes or groups.", kind.id);
        return Err(Fault::bad_request(says).into());
    }
    if kind.name == DEFAULT || all.default_types.iter().any(|d| d.volume_type == kind.id) {
        return Err(Fault::bad_request("The volume type that others default to cannot be deleted.").into());
    }
    all.encryption_specs.remove(&kind.id);
    all.types.remove(&kind.id);
    Ok(Answer::empty(202))
}

// ---- extra specs ------------------------------------------------------------------------------------------

/// `GET .../extra_specs`.
pub fn specs(ctx: &Ctx<'_>, state: &State) -> Reply {
    Ok(Answer::json(200, &json!({"extra_specs": json(ctx, find(ctx, state)?)["extra_specs"]})))
}
/// `POST .../extra_specs`.
pub fn add_specs(ctx: &Ctx<'_>, state: &mut State) -> Reply {
    let mut kind = find_own(ctx, state)?;
    let specs = checked(&body(ctx, "extra_specs")?)?;
    let answer = Answer::json(200, &json!({"extra_specs": specs}));
    kind.specs.extend(specs);
    state.volume.types.put(kind);
    Ok(answer)
}
fn no_spec(ctx: &Ctx<'_>) -> Fault {
    let (id, key) = (ctx.param("type_id"), ctx.param("key"));
    Fault::not_found(format!("Volume Type {id} has no extra specs with key {key}."))
}
/// `GET .../extra_specs/{key}`.
pub fn spec(ctx: &Ctx<'_>, state: &State) -> Reply {
    let (kind, key) = (find(ctx, state)?, ctx.param("key"));
    let value = json(ctx, kind)["extra_specs"].get(key).cloned().ok_or_else(|| no_spec(ctx))?;
    Ok(Answer::json(200, &json!({key: value})))
}
/// `PUT .../extra_specs/{key}`.
pub fn set_spec(ctx: &Ctx<'_>, state: &mut State) -> Reply {
    let (mut kind, key) = (find_own(ctx, state)?, ctx.param("key"));
    let specs = checked(&whole(ctx)?)?;
    if specs.len() != 1 || !specs.contains_key(key) {
        return Err(Fault::bad_request("Request body and URI mismatch").into());
    }
    let answer = Answer::json(200, &json!(specs));
    kind.specs.extend(specs);
    state.volume.types.put(kind);
    Ok(answer)
}
/// `DELETE .../extra_specs/{key}`.
pub fn remove_spec(ctx: &Ctx<'_>, state: &mut State) -> Reply {
    let mut kind = find_own(ctx, state)?;
    kind.specs.remove(ctx.param("key")).ok_or_else(|| no_spec(ctx))?;
    state.volume.types.put(kind);
    Ok(Answer::empty(202))
}

// ---- private types ----------------------------------------------------------------------------------------

/// `GET .../os-volume-type-access`.
pub fn access(ctx: &Ctx<'_>, state: &State) -> Reply {
    let kind = find_own(ctx, state)?;
    if kind.is_public {
        return Err(Fault::not_found("Access list not available for public volume types.").into());
    }
    let one = |p: &String| json!({"volume_type_id": kind.id, "project_id": p});
    Ok(Answer::json(200, &json!({"volume_type_access": kind.projects.iter().map(one).collect::<Vec<_>>()})))
}
/// `POST /v3/{project_id}/types/{type_id}/action`.
pub fn action(ctx: &Ctx<'_>, state: &mut State) -> Reply {
    let mut kind = find_own(ctx, state)?;
    let all: Map<String, Value> = whole(ctx)?;
    let f = Fields(&all);
    if kind.is_public {
        return Err(
            Fault::conflict("Type access modification is not applicable to public volume type.").into()
        );
    }
    if let Some(who) = f.object("addProjectAccess")? {
        let project = who.need_text("project", 1..=255)?;
        if kind.projects.iter().any(|p| p == project) {
            let says = format!("Volume type access for {} / {project} combination already exists.", kind.id);
            return Err(Fault::conflict(says).into());
        }
        kind.projects.push(project.to_owned());
    } else if let Some(who) = f.object("removeProjectAccess")? {
        let project = who.need_text("project", 1..=255)?;
        let before = kind.projects.len();
        kind.projects.retain(|p| p != project);
        if kind.projects.len() == before {
            let says = format!("Volume type access not found for {} / {project} combination.", kind.id);
            return Err(Fault::not_found(says).into());
        }
    } else {
        return Err(Fault::bad_request("There is no such action").into());
    }
    state.volume.types.put(kind);
    Ok(Answer::empty(202))
}
