//! [`ACTIONS`]: each call of IAM, and the entity that its right is about.
//!
//! A handler changes a copy of the sender's own directory, and does no I/O. So no call can reach another
//! account, and a refused one changes nothing.

mod absent;
mod edit;
mod entities;
mod policies;
mod providers;
mod users;

use super::account::Kind;
use super::query::Parameters;
use crate::call::Call;
use crate::error::{Code, Error, Result};
use crate::policy::Policy;
use edit::{Edit, Target};
use s3_store::iam::Directory;
use s3_store::registry::{Update, key};
use serde_json::Value;

/// Each gateway reads a directory whole.
const DIRECTORY_BYTES_MAX: usize = 512 << 10;

pub struct Action {
    pub name: &'static str,
    kind: Kind,
    target: Target,
    run: fn(&mut Edit<'_>) -> Result<Value>,
}

macro_rules! actions {
    ($($name:ident: $target:ident $kind:ident, $run:path;)*) => {
        pub static ACTIONS: &[Action] =
            &[$(Action { name: stringify!($name), kind: Kind::$kind, target: Target::$target, run: $run },)*];
    };
}

actions! {
    GetAccountSummary: All User, entities::summary;

    CreateUser: New User, entities::create;
    GetUser: OneOrSender User, users::get;
    UpdateUser: One User, entities::rename;
    DeleteUser: One User, entities::delete;
    ListUsers: All User, entities::list;
    TagUser: One User, entities::tag;
    UntagUser: One User, entities::untag;
    ListUserTags: One User, entities::list_tags;
    CreateAccessKey: OneOrSender User, users::create_key;
    UpdateAccessKey: OneOrSender User, users::update_key;
    DeleteAccessKey: OneOrSender User, users::delete_key;
    ListAccessKeys: OneOrSender User, users::list_keys;
    PutUserPolicy: One User, policies::put_inline;
    GetUserPolicy: One User, policies::get_inline;
    DeleteUserPolicy: One User, policies::delete_inline;
    ListUserPolicies: One User, policies::list_inline;
    AttachUserPolicy: One User, policies::attach;
    DetachUserPolicy: One User, policies::detach;
    ListAttachedUserPolicies: One User, policies::list_attached;
    ListGroupsForUser: One User, users::list_groups;
    ListSSHPublicKeys: OneOrSender User, absent::list;
    ListSigningCertificates: OneOrSender User, absent::list;
    ListServiceSpecificCredentials: OneOrSender User, absent::list;
    ListMFADevices: OneOrSender User, absent::list;
    ListVirtualMFADevices: All User, absent::list;
    GetLoginProfile: OneOrSender User, absent::login_profile;
    DeleteLoginProfile: OneOrSender User, absent::login_profile;

    CreateGroup: New Group, entities::create;
    GetGroup: One Group, users::get_group;
    UpdateGroup: One Group, entities::rename;
    DeleteGroup: One Group, entities::delete;
    ListGroups: All Group, entities::list;
    AddUserToGroup: One Group, users::join_group;
    RemoveUserFromGroup: One Group, users::leave_group;
    PutGroupPolicy: One Group, policies::put_inline;
    GetGroupPolicy: One Group, policies::get_inline;
    DeleteGroupPolicy: One Group, policies::delete_inline;
    ListGroupPolicies: One Group, policies::list_inline;
    AttachGroupPolicy: One Group, policies::attach;
    DetachGroupPolicy: One Group, policies::detach;
    ListAttachedGroupPolicies: One Group, policies::list_attached;

    CreateRole: New Role, entities::create_role;
    GetRole: One Role, entities::get;
    UpdateRole: One Role, entities::update_role;
    UpdateRoleDescription: One Role, entities::describe_role;
    UpdateAssumeRolePolicy: One Role, entities::update_trust;
    DeleteRole: One Role, entities::delete;
    ListRoles: All Role, entities::list;
    TagRole: One Role, entities::tag;
    UntagRole: One Role, entities::untag;
    ListRoleTags: One Role, entities::list_tags;
    PutRolePolicy: One Role, policies::put_inline;
    GetRolePolicy: One Role, policies::get_inline;
    DeleteRolePolicy: One Role, policies::delete_inline;
    ListRolePolicies: One Role, policies::list_inline;
    AttachRolePolicy: One Role, policies::attach;
    DetachRolePolicy: One Role, policies::detach;
    ListAttachedRolePolicies: One Role, policies::list_attached;
    ListInstanceProfilesForRole: One Role, absent::list;
    ListInstanceProfiles: All Role, absent::list;

    CreatePolicy: New Policy, policies::create;
    GetPolicy: One Policy, entities::get;
    DeletePolicy: One Policy, entities::delete;
    ListPolicies: All Policy, policies::list;
    TagPolicy: One Policy, entities::tag;
    UntagPolicy: One Policy, entities::untag;
    ListPolicyTags: One Policy, entities::list_tags;
    CreatePolicyVersion: One Policy, policies::create_version;
    GetPolicyVersion: One Policy, policies::get_version;
    SetDefaultPolicyVersion: One Policy, policies::set_default_version;
    DeletePolicyVersion: One Policy, policies::delete_version;
    ListPolicyVersions: One Policy, policies::list_versions;

    CreateOpenIDConnectProvider: New Provider, providers::create;
    GetOpenIDConnectProvider: One Provider, providers::get;
    DeleteOpenIDConnectProvider: One Provider, entities::delete;
    ListOpenIDConnectProviders: All Provider, providers::list;
    TagOpenIDConnectProvider: One Provider, entities::tag;
    UntagOpenIDConnectProvider: One Provider, entities::untag;
    ListOpenIDConnectProviderTags: One Provider, entities::list_tags;
    AddClientIDToOpenIDConnectProvider: One Provider, providers::add_client;
    RemoveClientIDFromOpenIDConnectProvider: One Provider, providers::remove_client;
    UpdateOpenIDConnectProviderThumbprint: One Provider, providers::set_thumbprints;
}

/// Checks the policy of a user, group, role or session before it is accepted.
pub fn check_identity_policy(document: &str) -> Result<()> {
    Policy::check_new_identity(document, &Vec::from_iter(ACTIONS.iter().map(|action| action.name)))
}

/// Checks the policy that a call brings. A trust policy names other accounts, which takes reads.
async fn check_document(edit: &Edit<'_>) -> Result<()> {
    let check_trust = async |parameter| {
        Policy::check_new_trust(edit.parameters.need(parameter)?, &edit.directory, &edit.call.store).await
    };
    match edit.action {
        "CreateRole" => check_trust("AssumeRolePolicyDocument").await,
        "UpdateAssumeRolePolicy" => check_trust("PolicyDocument").await,
        "PutUserPolicy" | "PutGroupPolicy" | "PutRolePolicy" | "CreatePolicy" | "CreatePolicyVersion" => {
            let document = edit.parameters.need("PolicyDocument")?;
            check_identity_policy(document)?;
            Policy::check_level(document, &edit.call.store).await
        }
        _ => Ok(()),
    }
}

fn check_size(directory: &Directory) -> Result<()> {
    if serde_json::to_vec(directory).expect("keys are text").len() > DIRECTORY_BYTES_MAX {
        let message = format!("An account's users, roles and policies may take {DIRECTORY_BYTES_MAX} bytes.");
        return Err(Error::new(Code::LimitExceeded, message));
    }
    Ok(())
}

pub async fn run(call: &Call, action: &Action, parameters: &Parameters) -> Result<Value> {
    // It could make itself a key that outlives it. A role gets such a right only on purpose.
    if call.who.actor.as_ref().is_some_and(|actor| actor.session.is_some() && actor.role_arn.is_none()) {
        return Err(Error::denied("A session without a role cannot call IAM."));
    }

    let config = call.store.config().await?;
    let record = key::iam(call.who.account().unwrap_or_default());
    let apply = async |update: &mut Update<'_>| {
        let old: Directory = update.get(&record).await?.ok_or(s3_store::Error::NoSuchUser)?;
        let mut edit = Edit {
            call,
            config: &config,
            parameters,
            action: action.name,
            kind: action.kind,
            directory: old.clone(),
            name: None,
        };
        edit.select(action.target)?;
        check_document(&edit).await?;

        let result = (action.run)(&mut edit)?;
        parameters.check_all_used()?;

        if edit.directory != old {
            // Even a full account can turn a key off, which takes one more byte.
            if !["Delete", "Detach", "Remove", "UpdateAccessKey"]
                .iter()
                .any(|verb| action.name.starts_with(verb))
            {
                check_size(&edit.directory)?;
            }
            update.put_directory(&edit.directory).await?;
        }
        Ok(result)
    };
    call.store.registry.update(apply).await
}
