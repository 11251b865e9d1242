//! `/v3/credentials`: secrets that a user keeps here. Only the user and administrators see them.

use crate::lists::{link, page};
use crate::{factors, policy as rule, projects, users};
use cloud_api::identity::credentials::{
    CreateCredential, CredentialResponse, CredentialView, Credentials, UpdateCredential,
};
use cloud_api::{Created, Json, NoContent, Success};
use cloud_state::identity::{AssignmentTarget, Tables, UserCredential, UserCredentialsBy};
use cloud_state::rights::Target;
use cloud_state::{Ctx, Halt, State, ToChange};
use data_encoding::HEXLOWER;
use http_core::Fault;
use levels::CloudLevel;
use sha2::{Digest, Sha256};

/// The type of EC2 keys.
pub const EC2: &str = "ec2";
/// Credentials of one user.
const CREDENTIALS_MAX: usize = 100;

/// The id of the credential that has this access key, as in Keystone.
pub fn ec2_id(access: &str) -> String {
    HEXLOWER.encode(&Sha256::digest(access))
}

/// The access key and the secret key of a credential of the type `ec2`.
pub fn ec2_keys(credential: &UserCredential) -> Option<(String, String)> {
    let blob: Json =
        serde_json::from_str(&credential.blob).ok().filter(|_| credential.credential_type == EC2)?;
    let key = |name: &str| blob[name].as_str().filter(|key| !key.is_empty()).map(str::to_owned);
    key("access").zip(key("secret"))
}

/// Refuses all but the user's own login and administrators.
pub fn check_access(ctx: &Ctx<'_>, user: &str) -> Result<(), Fault> {
    rule::MANAGE_CREDENTIALS.check_on(ctx, &Target::user(user))
}

fn check(all: &Tables, credential: &UserCredential) -> Result<(), Fault> {
    if let Some(project) = &credential.project {
        projects::find(all, project)?;
    }

    if credential.credential_type == factors::TOTP {
        factors::totp_key(&credential.blob)?;
    }

    let is_whole =
        |(access, _): (String, String)| ec2_id(&access) == credential.id && credential.project.is_some();
    if credential.credential_type == EC2 && !ec2_keys(credential).is_some_and(is_whole) {
        return Err(Fault::bad_request(
            "A credential of the type ec2 needs a project_id, and a blob with 'access' and 'secret'. \
             Its access key cannot be changed.",
        ));
    }

    Ok(())
}

/// Refuses EC2 keys for a project in which their user has no role: they would sign there as soon as the user
/// gets one. An administrator may make them in advance, as in Keystone.
fn check_role(ctx: &Ctx<'_>, all: &Tables, credential: &UserCredential) -> Result<(), Fault> {
    let Some(project) = credential.project.as_ref().filter(|_| credential.credential_type == EC2) else {
        return Ok(());
    };
    if ctx.caller().is_admin()
        || !all.roles_at(&credential.user, &AssignmentTarget::Project(project.clone())).is_empty()
    {
        return Ok(());
    }

    Err(Fault::forbidden(format!("User {} has no role in project {project}.", credential.user)))
}

/// Stores a new credential.
pub fn add(ctx: &Ctx<'_>, state: &mut State, credential: UserCredential) -> Result<(), Fault> {
    check_access(ctx, &credential.user)?;
    state.check_level(CloudLevel::V2, "credentials")?;
    let all = &mut state.identity;
    users::find(all, &credential.user)?;
    check(all, &credential)?;
    check_role(ctx, all, &credential)?;

    if all.user_credentials.totals(UserCredentialsBy::User(&credential.user)).count >= CREDENTIALS_MAX {
        return Err(Fault::forbidden(format!(
            "This user has {CREDENTIALS_MAX} credentials, which is the limit."
        )));
    }
    if all.user_credentials.get(&credential.id).is_some() {
        return Err(Fault::conflict("Conflict occurred attempting to store credential - Duplicate entry."));
    }

    all.user_credentials.put(credential);
    Ok(())
}

/// A credential that the caller may use.
pub fn find<'s>(ctx: &Ctx<'_>, all: &'s Tables, id: &str) -> Result<&'s UserCredential, Fault> {
    let found = all.user_credentials.get(id);
    let found = found.ok_or_else(|| Fault::not_found(format!("Could not find credential: {id}.")))?;
    check_access(ctx, &found.user).map(|()| found)
}

pub fn remove(ctx: &Ctx<'_>, state: &mut State, id: &str) -> Result<(), Fault> {
    let credential = find(ctx, &state.identity, id)?.to_change(ctx, rule::MANAGE_CREDENTIALS)?;
    state.identity.user_credentials.delete(credential);
    Ok(())
}

fn view(ctx: &Ctx<'_>, credential: &UserCredential) -> CredentialView {
    CredentialView {
        id: credential.id.clone(),
        user_id: credential.user.clone(),
        project_id: credential.project.clone(),
        credential_type: credential.credential_type.clone(),
        blob: credential.blob.clone(),
        links: link(ctx, &format!("/v3/credentials/{}", credential.id)),
    }
}

/// `POST /v3/credentials`.
pub fn create(
    ctx: &Ctx<'_>,
    state: &mut State,
    body: CreateCredential,
) -> Result<Created<CredentialResponse>, Halt> {
    let new = body.credential;
    let mut credential = UserCredential {
        id: ctx.new_id(),
        user: new.user_id,
        project: new.project_id,
        credential_type: new.credential_type,
        blob: new.blob,
    };

    if let Some((access, _)) = ec2_keys(&credential) {
        credential.id = ec2_id(&access);
    }

    let response = CredentialResponse { credential: view(ctx, &credential) };
    add(ctx, state, credential)?;
    Ok(Created::new(response))
}

/// `GET /v3/credentials`.
pub fn list(ctx: &Ctx<'_>, state: &State) -> Result<Success<Credentials>, Halt> {
    let all = &state.identity.user_credentials;
    let caller = ctx.caller();
    check_access(ctx, &caller.token.user)?;

    let user = if caller.is_admin() { ctx.request.query("user_id") } else { Some(caller.token.user.clone()) };
    let candidates =
        user.map_or_else(|| all.select_all(), |user| all.select([UserCredentialsBy::User(&user)]));
    let (credentials, links) =
        page(ctx, &["user_id", "type"], candidates.seek(None, true).map(|c| view(ctx, c)))?;
    Ok(Success::new(Credentials { credentials, links }))
}

/// `GET /v3/credentials/{credential_id}`.
pub fn show(ctx: &Ctx<'_>, state: &State) -> Result<Success<CredentialResponse>, Halt> {
    let credential = view(ctx, find(ctx, &state.identity, ctx.param("credential_id"))?);
    Ok(Success::new(CredentialResponse { credential }))
}

/// `PATCH /v3/credentials/{credential_id}`.
pub fn update(
    ctx: &Ctx<'_>,
    state: &mut State,
    body: UpdateCredential,
) -> Result<Success<CredentialResponse>, Halt> {
    let old =
        find(ctx, &state.identity, ctx.param("credential_id"))?.to_change(ctx, rule::MANAGE_CREDENTIALS)?;
    let new = body.credential;

    // Its keys would sign as another user (CVE-2020-12691).
    if new.user_id.is_some_and(|user| user != old.user) {
        return Err(Fault::bad_request("The user of a credential cannot be changed.").into());
    }

    let credential = UserCredential {
        project: new.project_id.unwrap_or(old.project),
        credential_type: new.credential_type.unwrap_or(old.credential_type),
        blob: new.blob.unwrap_or(old.blob),
        ..old
    };
    check(&state.identity, &credential)?;
    check_role(ctx, &state.identity, &credential)?;

    let response = CredentialResponse { credential: view(ctx, &credential) };
    state.identity.user_credentials.put(credential);
    Ok(Success::new(response))
}

/// `DELETE /v3/credentials/{credential_id}`.
pub fn delete(ctx: &Ctx<'_>, state: &mut State) -> Result<NoContent, Halt> {
    remove(ctx, state, ctx.param("credential_id"))?;
    Ok(NoContent::EMPTY)
}
