//! The paths of identity, each with its rule, what the rule looks at, and its handler.

use crate::{
    catalog, credentials, ec2, enroll, grants, groups, limits, login, openid, policy as rule, projects,
    roles, tokens, trusts, user_credentials, users,
};
use cloud_api::object::Object;
use cloud_api::{Invalid, Minor, Wire};
use cloud_route::{Handler, route, under};
use cloud_state::rights::Target;
use cloud_state::service::May::{Everybody, Rule};
use cloud_state::service::{Absent, Content, Entry, Run, Signature, change, read};
use cloud_state::{Ctx, State};
use http_core::Method::{Delete, Patch, Post, Put};
use http_core::{Fault, Route};

/// A list: whoever has a token for a domain sees what is in that domain.
fn own_domain(ctx: &Ctx<'_>, _: &State) -> Target {
    Target { domains: ctx.only_domain().map(str::to_owned).into_iter().collect(), ..Target::default() }
}

fn subject(ctx: &Ctx<'_>, state: &State) -> Target {
    Target { user: tokens::subject(ctx, state).map(|t| t.user), ..Target::default() }
}

/// Everything that the path names.
fn named(ctx: &Ctx<'_>, state: &State) -> Target {
    let all = &state.identity;
    let project = all.projects.get(ctx.param("project_id")).or(all.projects.get(ctx.param("domain_id")));
    let user = ctx.param("user_id");
    let domains = [
        project.map(|p| p.domain_id().to_owned()),
        all.users.get(user).map(|u| u.domain.clone()),
        all.groups.get(ctx.param("group_id")).map(|g| g.domain.clone()),
        all.roles.get(ctx.param("role_id")).and_then(|r| r.domain.clone()),
    ];

    Target {
        user: (!user.is_empty()).then(|| user.to_owned()),
        project: project.map(|p| p.id.clone()),
        domains: domains.into_iter().flatten().collect(),
        ..Target::default()
    }
}

/// The owner is who the credential belongs to, whatever user the path names (CVE-2020-12691 was of that
/// kind).
fn credential(ctx: &Ctx<'_>, state: &State) -> Target {
    let user = state.identity.credentials.get(ctx.param("credential_id")).map(|c| c.user.clone());
    Target { user: user.or_else(|| Some(ctx.param("user_id").to_owned())), ..Target::default() }
}

fn access_rule(ctx: &Ctx<'_>, state: &State) -> Target {
    let user = state.identity.access_rules.get(ctx.param("access_rule_id")).map(|r| r.user.clone());
    Target { user: user.or_else(|| Some(ctx.param("user_id").to_owned())), ..Target::default() }
}

fn refusal(Invalid { field, reason, .. }: Invalid) -> Fault {
    Fault::bad_request(match field {
        Some(field) => format!("Invalid input for field '{field}': {reason}"),
        None => reason,
    })
}

/// A login's body is free-form: each method reads its own part, and only after those before it have passed.
fn login_signatures(minor: Minor) -> Vec<Signature> {
    let request = Some(Content::json(Object::schema(minor)));
    vec![Signature { request, ..Handler::<&State, ()>::signature(login::login, minor) }]
}

/// The parts of Keystone's API that this cloud lacks. An empty list would say that there are none.
pub const ABSENT: &[Absent] = &[
    ("/v3/OS-OAUTH1", "OAuth1"),
    ("/v3/users/{user_id}/OS-OAUTH1", "OAuth1"),
    ("/v3/OS-OAUTH2", "OAuth2"),
    ("/v3/OS-FEDERATION", "federation, but for the provider in cloud.conf"),
    ("/v3/auth/OS-FEDERATION", "federation, but for the provider in cloud.conf"),
    ("/v3/OS-EP-FILTER", "endpoint groups and filters"),
    ("/v3/policies", "policies"),
    ("/v3/endpoints/{endpoint_id}/OS-ENDPOINT-POLICY", "policies"),
    ("/v3/domains/config", "an API for the configuration of domains"),
    ("/v3/domains/{domain_id}/config", "an API for the configuration of domains"),
    ("/v3/OS-REVOKE", "a list of revocations"),
    ("/v3/auth/tokens/OS-PKI", "PKI tokens"),
    ("/v3/OS-SIMPLE-CERT", "PKI tokens"),
];

/// The first route that fits is taken.
pub const ROUTES: &[Route<Entry>] = &[
    read("/", Everybody, catalog::versions),
    read("/v3", Everybody, catalog::version),
    Route {
        method: Post,
        path: "/v3/auth/tokens",
        entry: Entry {
            may: Everybody,
            run: Run::MostlyRead(login::answer, login::counting),
            signatures: login_signatures,
        },
    },
    route!(Get, "/v3/auth/tokens", Rule(rule::VALIDATE_TOKEN, subject), tokens::validate),
    route!(Delete, "/v3/auth/tokens", Rule(rule::REVOKE_TOKEN, subject), tokens::revoke),
    route!(Get, "/v3/auth/catalog", rule::GET_AUTH_CATALOG, tokens::catalog),
    route!(Get, "/v3/auth/projects", rule::GET_AUTH_PROJECTS, tokens::projects),
    route!(Get, "/v3/auth/domains", rule::GET_AUTH_DOMAINS, tokens::domains),
    read("/v3/auth/system", under(rule::GET_AUTH_SYSTEM), tokens::system),
    route!(Get, "/v3/auth/OS-FEDERATION/openid", Everybody, openid::show),
    route!(Post as Read, "/v3/auth/OS-FEDERATION/openid/requests", Everybody, openid::begin),
    route!(Post, "/v3/auth/OS-FEDERATION/openid/tokens", Everybody, openid::finish),
    route!(
        Post,
        "/v3/OS-FEDERATION/identity_providers/{idp_id}/protocols/{protocol_id}/auth",
        Everybody,
        openid::by_access_token
    ),
    // Domains and projects.
    route!(Get, "/v3/domains", rule::LIST_DOMAINS, projects::list_domains),
    route!(Post, "/v3/domains", rule::CREATE_DOMAIN, projects::create_domain),
    route!(Get, "/v3/domains/{domain_id}", Rule(rule::GET_DOMAIN, named), projects::show_domain),
    route!(Patch, "/v3/domains/{domain_id}", Rule(rule::UPDATE_DOMAIN, named), projects::update_domain),
    route!(Delete, "/v3/domains/{domain_id}", Rule(rule::DELETE_DOMAIN, named), projects::delete_domain),
    route!(Get, "/v3/projects", Rule(rule::LIST_PROJECTS, own_domain), projects::list),
    route!(Post, "/v3/projects", rule::CREATE_PROJECT, projects::create),
    route!(Get, "/v3/projects/{project_id}", Rule(rule::GET_PROJECT, named), projects::show),
    route!(Patch, "/v3/projects/{project_id}", Rule(rule::UPDATE_PROJECT, named), projects::update),
    route!(Delete, "/v3/projects/{project_id}", Rule(rule::DELETE_PROJECT, named), projects::delete),
    read("/v3/projects/{project_id}/tags", Rule(rule::LIST_PROJECT_TAGS, named), projects::tags),
    change(Put, "/v3/projects/{project_id}/tags", Rule(rule::UPDATE_PROJECT_TAGS, named), projects::set_tags),
    change(
        Delete,
        "/v3/projects/{project_id}/tags",
        Rule(rule::DELETE_PROJECT_TAGS, named),
        projects::drop_tags,
    ),
    read("/v3/projects/{project_id}/tags/{tag}", Rule(rule::GET_PROJECT_TAG, named), projects::tag),
    change(
        Put,
        "/v3/projects/{project_id}/tags/{tag}",
        Rule(rule::CREATE_PROJECT_TAG, named),
        projects::add_tag,
    ),
    change(
        Delete,
        "/v3/projects/{project_id}/tags/{tag}",
        Rule(rule::DELETE_PROJECT_TAG, named),
        projects::drop_tag,
    ),
    // Users and groups.
    route!(Get, "/v3/users", Rule(rule::LIST_USERS, own_domain), users::list),
    route!(Post, "/v3/users", rule::CREATE_USER, users::create),
    route!(Get, "/v3/users/{user_id}", Rule(rule::GET_USER, named), users::show),
    route!(Patch, "/v3/users/{user_id}", Rule(rule::UPDATE_USER, named), users::update),
    route!(Delete, "/v3/users/{user_id}", Rule(rule::DELETE_USER, named), users::delete),
    route!(Post, "/v3/users/{user_id}/password", Everybody, users::change_password),
    read("/v3/users/{user_id}/groups", Rule(rule::LIST_GROUPS_FOR_USER, named), groups::of_user),
    route!(Get, "/v3/users/{user_id}/projects", Rule(rule::LIST_USER_PROJECTS, named), users::projects),
    read("/v3/groups", Rule(rule::LIST_GROUPS, own_domain), groups::list),
    change(Post, "/v3/groups", under(rule::CREATE_GROUP), groups::create),
    read("/v3/groups/{group_id}", Rule(rule::GET_GROUP, named), groups::show),
    change(Patch, "/v3/groups/{group_id}", Rule(rule::UPDATE_GROUP, named), groups::update),
    change(Delete, "/v3/groups/{group_id}", Rule(rule::DELETE_GROUP, named), groups::delete),
    route!(Get, "/v3/groups/{group_id}/users", Rule(rule::LIST_USERS_IN_GROUP, named), groups::users),
    read("/v3/groups/{group_id}/users/{user_id}", Rule(rule::CHECK_USER_IN_GROUP, named), groups::has),
    change(Put, "/v3/groups/{group_id}/users/{user_id}", Rule(rule::ADD_USER_TO_GROUP, named), groups::add),
    change(
        Delete,
        "/v3/groups/{group_id}/users/{user_id}",
        Rule(rule::REMOVE_USER_FROM_GROUP, named),
        groups::remove,
    ),
    // Roles.
    route!(Get, "/v3/roles", rule::LIST_ROLES, roles::list),
    route!(Post, "/v3/roles", rule::CREATE_ROLE, roles::create),
    route!(Get, "/v3/roles/{role_id}", rule::GET_ROLE, roles::show),
    route!(Patch, "/v3/roles/{role_id}", rule::UPDATE_ROLE, roles::update),
    route!(Delete, "/v3/roles/{role_id}", rule::DELETE_ROLE, roles::delete),
    read("/v3/role_inferences", under(rule::LIST_ROLE_INFERENCE_RULES), roles::inferences),
    read("/v3/roles/{role_id}/implies", under(rule::LIST_IMPLIED_ROLES), roles::implies),
    read("/v3/roles/{role_id}/implies/{implied_id}", under(rule::GET_IMPLIED_ROLE), roles::implied),
    change(Put, "/v3/roles/{role_id}/implies/{implied_id}", under(rule::CREATE_IMPLIED_ROLE), roles::imply),
    change(
        Delete,
        "/v3/roles/{role_id}/implies/{implied_id}",
        under(rule::DELETE_IMPLIED_ROLE),
        roles::imply_no_more,
    ),
    // Grants.
    route!(Get, "/v3/role_assignments", Rule(rule::LIST_ROLE_ASSIGNMENTS, own_domain), grants::assignments),
    route!(Get, "/v3/system/users/{user_id}/roles", rule::LIST_SYSTEM_GRANTS, grants::list),
    route!(Get, "/v3/system/users/{user_id}/roles/{role_id}", rule::CHECK_SYSTEM_GRANT, grants::check),
    route!(Put, "/v3/system/users/{user_id}/roles/{role_id}", rule::CREATE_SYSTEM_GRANT, grants::add),
    route!(Delete, "/v3/system/users/{user_id}/roles/{role_id}", rule::REVOKE_SYSTEM_GRANT, grants::remove),
    route!(Get, "/v3/system/groups/{group_id}/roles", rule::LIST_SYSTEM_GRANTS, grants::list),
    route!(Get, "/v3/system/groups/{group_id}/roles/{role_id}", rule::CHECK_SYSTEM_GRANT, grants::check),
    route!(Put, "/v3/system/groups/{group_id}/roles/{role_id}", rule::CREATE_SYSTEM_GRANT, grants::add),
    route!(Delete, "/v3/system/groups/{group_id}/roles/{role_id}", rule::REVOKE_SYSTEM_GRANT, grants::remove),
    route!(
        Get,
        "/v3/domains/{domain_id}/users/{user_id}/roles",
        Rule(rule::LIST_GRANTS, named),
        grants::list
    ),
    route!(
        Get,
        "/v3/domains/{domain_id}/users/{user_id}/roles/{role_id}",
        Rule(rule::CHECK_GRANT, named),
        grants::check
    ),
    route!(
        Put,
        "/v3/domains/{domain_id}/users/{user_id}/roles/{role_id}",
        Rule(rule::CREATE_GRANT, named),
        grants::add
    ),
    route!(
        Delete,
        "/v3/domains/{domain_id}/users/{user_id}/roles/{role_id}",
        Rule(rule::REVOKE_GRANT, named),
        grants::remove
    ),
    route!(
        Get,
        "/v3/OS-INHERIT/domains/{domain_id}/users/{user_id}/roles/inherited_to_projects",
        Rule(rule::LIST_GRANTS, named),
        grants::list
    ),
    route!(
        Get,
        "/v3/OS-INHERIT/domains/{domain_id}/users/{user_id}/roles/{role_id}/inherited_to_projects",
        Rule(rule::CHECK_GRANT, named),
        grants::check
    ),
    route!(
        Put,
        "/v3/OS-INHERIT/domains/{domain_id}/users/{user_id}/roles/{role_id}/inherited_to_projects",
        Rule(rule::CREATE_GRANT, named),
        grants::add
    ),
    route!(
        Delete,
        "/v3/OS-INHERIT/domains/{domain_id}/users/{user_id}/roles/{role_id}/inherited_to_projects",
        Rule(rule::REVOKE_GRANT, named),
        grants::remove
    ),
    route!(
        Get,
        "/v3/domains/{domain_id}/groups/{group_id}/roles",
        Rule(rule::LIST_GRANTS, named),
        grants::list
    ),
    route!(
        Get,
        "/v3/domains/{domain_id}/groups/{group_id}/roles/{role_id}",
        Rule(rule::CHECK_GRANT, named),
        grants::check
    ),
    route!(
        Put,
        "/v3/domains/{domain_id}/groups/{group_id}/roles/{role_id}",
        Rule(rule::CREATE_GRANT, named),
        grants::add
    ),
    route!(
        Delete,
        "/v3/domains/{domain_id}/groups/{group_id}/roles/{role_id}",
        Rule(rule::REVOKE_GRANT, named),
        grants::remove
    ),
    route!(
        Get,
        "/v3/OS-INHERIT/domains/{domain_id}/groups/{group_id}/roles/inherited_to_projects",
        Rule(rule::LIST_GRANTS, named),
        grants::list
    ),
    route!(
        Get,
        "/v3/OS-INHERIT/domains/{domain_id}/groups/{group_id}/roles/{role_id}/inherited_to_projects",
        Rule(rule::CHECK_GRANT, named),
        grants::check
    ),
    route!(
        Put,
        "/v3/OS-INHERIT/domains/{domain_id}/groups/{group_id}/roles/{role_id}/inherited_to_projects",
        Rule(rule::CREATE_GRANT, named),
        grants::add
    ),
    route!(
        Delete,
        "/v3/OS-INHERIT/domains/{domain_id}/groups/{group_id}/roles/{role_id}/inherited_to_projects",
        Rule(rule::REVOKE_GRANT, named),
        grants::remove
    ),
    route!(
        Get,
        "/v3/projects/{project_id}/users/{user_id}/roles",
        Rule(rule::LIST_GRANTS, named),
        grants::list
    ),
    route!(
        Get,
        "/v3/projects/{project_id}/users/{user_id}/roles/{role_id}",
        Rule(rule::CHECK_GRANT, named),
        grants::check
    ),
    route!(
        Put,
        "/v3/projects/{project_id}/users/{user_id}/roles/{role_id}",
        Rule(rule::CREATE_GRANT, named),
        grants::add
    ),
    route!(
        Delete,
        "/v3/projects/{project_id}/users/{user_id}/roles/{role_id}",
        Rule(rule::REVOKE_GRANT, named),
        grants::remove
    ),
    route!(
        Get,
        "/v3/OS-INHERIT/projects/{project_id}/users/{user_id}/roles/inherited_to_projects",
        Rule(rule::LIST_GRANTS, named),
        grants::list
    ),
    route!(
        Get,
        "/v3/OS-INHERIT/projects/{project_id}/users/{user_id}/roles/{role_id}/inherited_to_projects",
        Rule(rule::CHECK_GRANT, named),
        grants::check
    ),
    route!(
        Put,
        "/v3/OS-INHERIT/projects/{project_id}/users/{user_id}/roles/{role_id}/inherited_to_projects",
        Rule(rule::CREATE_GRANT, named),
        grants::add
    ),
    route!(
        Delete,
        "/v3/OS-INHERIT/projects/{project_id}/users/{user_id}/roles/{role_id}/inherited_to_projects",
        Rule(rule::REVOKE_GRANT, named),
        grants::remove
    ),
    route!(
        Get,
        "/v3/projects/{project_id}/groups/{group_id}/roles",
        Rule(rule::LIST_GRANTS, named),
        grants::list
    ),
    route!(
        Get,
        "/v3/projects/{project_id}/groups/{group_id}/roles/{role_id}",
        Rule(rule::CHECK_GRANT, named),
        grants::check
    ),
    route!(
        Put,
        "/v3/projects/{project_id}/groups/{group_id}/roles/{role_id}",
        Rule(rule::CREATE_GRANT, named),
        grants::add
    ),
    route!(
        Delete,
        "/v3/projects/{project_id}/groups/{group_id}/roles/{role_id}",
        Rule(rule::REVOKE_GRANT, named),
        grants::remove
    ),
    route!(
        Get,
        "/v3/OS-INHERIT/projects/{project_id}/groups/{group_id}/roles/inherited_to_projects",
        Rule(rule::LIST_GRANTS, named),
        grants::list
    ),
    route!(
        Get,
        "/v3/OS-INHERIT/projects/{project_id}/groups/{group_id}/roles/{role_id}/inherited_to_projects",
        Rule(rule::CHECK_GRANT, named),
        grants::check
    ),
    route!(
        Put,
        "/v3/OS-INHERIT/projects/{project_id}/groups/{group_id}/roles/{role_id}/inherited_to_projects",
        Rule(rule::CREATE_GRANT, named),
        grants::add
    ),
    route!(
        Delete,
        "/v3/OS-INHERIT/projects/{project_id}/groups/{group_id}/roles/{role_id}/inherited_to_projects",
        Rule(rule::REVOKE_GRANT, named),
        grants::remove
    ),
    // The catalogue.
    read("/v3/regions", under(rule::LIST_REGIONS), catalog::regions),
    change(Post, "/v3/regions", under(rule::CREATE_REGION), catalog::create_region),
    read("/v3/regions/{region_id}", under(rule::GET_REGION), catalog::region),
    change(Put, "/v3/regions/{region_id}", under(rule::CREATE_REGION), catalog::create_region),
    change(Patch, "/v3/regions/{region_id}", under(rule::UPDATE_REGION), catalog::update_region),
    route!(Delete, "/v3/regions/{region_id}", rule::DELETE_REGION, catalog::delete_region),
    route!(Get, "/v3/services", rule::LIST_SERVICES, catalog::services),
    route!(Post, "/v3/services", rule::CREATE_SERVICE, catalog::create_service),
    route!(Get, "/v3/services/{service_id}", rule::GET_SERVICE, catalog::service),
    route!(Patch, "/v3/services/{service_id}", rule::UPDATE_SERVICE, catalog::update_service),
    route!(Delete, "/v3/services/{service_id}", rule::DELETE_SERVICE, catalog::delete_service),
    route!(Get, "/v3/endpoints", rule::LIST_ENDPOINTS, catalog::endpoints),
    route!(Post, "/v3/endpoints", rule::CREATE_ENDPOINT, catalog::create_endpoint),
    route!(Get, "/v3/endpoints/{endpoint_id}", rule::GET_ENDPOINT, catalog::endpoint),
    route!(Patch, "/v3/endpoints/{endpoint_id}", rule::UPDATE_ENDPOINT, catalog::update_endpoint),
    route!(Delete, "/v3/endpoints/{endpoint_id}", rule::DELETE_ENDPOINT, catalog::delete_endpoint),
    // Application credentials.
    route!(
        Get,
        "/v3/users/{user_id}/application_credentials",
        Rule(rule::LIST_APPLICATION_CREDENTIALS, named),
        credentials::list
    ),
    route!(
        Post,
        "/v3/users/{user_id}/application_credentials",
        Rule(rule::CREATE_APPLICATION_CREDENTIAL, named),
        credentials::create
    ),
    route!(
        Get,
        "/v3/users/{user_id}/application_credentials/{credential_id}",
        Rule(rule::GET_APPLICATION_CREDENTIAL, credential),
        credentials::show
    ),
    route!(
        Delete,
        "/v3/users/{user_id}/application_credentials/{credential_id}",
        Rule(rule::DELETE_APPLICATION_CREDENTIAL, credential),
        credentials::delete
    ),
    route!(Get, "/v3/users/{user_id}/access_rules", Rule(rule::LIST_ACCESS_RULES, named), credentials::rules),
    route!(
        Get,
        "/v3/users/{user_id}/access_rules/{access_rule_id}",
        Rule(rule::GET_ACCESS_RULE, access_rule),
        credentials::rule
    ),
    route!(
        Delete,
        "/v3/users/{user_id}/access_rules/{access_rule_id}",
        Rule(rule::DELETE_ACCESS_RULE, access_rule),
        credentials::delete_rule
    ),
    // Trusts and credentials. Their handlers check who takes part in one.
    route!(Get, "/v3/OS-TRUST/trusts", rule::USE_TRUSTS, trusts::list),
    route!(Post, "/v3/OS-TRUST/trusts", rule::USE_TRUSTS, trusts::create),
    route!(Get, "/v3/OS-TRUST/trusts/{trust_id}", rule::USE_TRUSTS, trusts::show),
    route!(Delete, "/v3/OS-TRUST/trusts/{trust_id}", rule::USE_TRUSTS, trusts::delete),
    route!(Get, "/v3/OS-TRUST/trusts/{trust_id}/roles", rule::USE_TRUSTS, trusts::roles),
    route!(Get, "/v3/OS-TRUST/trusts/{trust_id}/roles/{role_id}", rule::USE_TRUSTS, trusts::role),
    route!(Put, "/v3/users/{user_id}/totp", rule::USE_CREDENTIALS, enroll::totp),
    route!(Get, "/v3/credentials", rule::USE_CREDENTIALS, user_credentials::list),
    route!(Post, "/v3/credentials", rule::USE_CREDENTIALS, user_credentials::create),
    route!(Get, "/v3/credentials/{credential_id}", rule::USE_CREDENTIALS, user_credentials::show),
    route!(Patch, "/v3/credentials/{credential_id}", rule::USE_CREDENTIALS, user_credentials::update),
    route!(Delete, "/v3/credentials/{credential_id}", rule::USE_CREDENTIALS, user_credentials::delete),
    route!(Get, "/v3/users/{user_id}/credentials/OS-EC2", Rule(rule::USE_EC2_KEYS, named), ec2::list),
    route!(Post, "/v3/users/{user_id}/credentials/OS-EC2", Rule(rule::USE_EC2_KEYS, named), ec2::create),
    route!(
        Get,
        "/v3/users/{user_id}/credentials/OS-EC2/{access}",
        Rule(rule::USE_EC2_KEYS, named),
        ec2::show
    ),
    route!(
        Delete,
        "/v3/users/{user_id}/credentials/OS-EC2/{access}",
        Rule(rule::USE_EC2_KEYS, named),
        ec2::delete
    ),
    route!(Post as Read, "/v3/s3tokens", rule::S3TOKENS_VALIDATE, ec2::check_signature),
    // Its handler applies the rule `ec2tokens_validate`, with one exception.
    route!(Post as Read, "/v3/ec2tokens", Everybody, crate::ec2_tokens::create),
    // Limits.
    route!(Get, "/v3/registered_limits", rule::LIST_LIMITS, limits::list_registered),
    route!(Post, "/v3/registered_limits", rule::MODIFY_LIMITS, limits::register),
    route!(Get, "/v3/registered_limits/{limit_id}", rule::LIST_LIMITS, limits::show_registered),
    route!(Patch, "/v3/registered_limits/{limit_id}", rule::MODIFY_LIMITS, limits::update_registered),
    route!(Delete, "/v3/registered_limits/{limit_id}", rule::MODIFY_LIMITS, limits::delete_registered),
    route!(Get, "/v3/limits/model", rule::LIST_LIMITS, limits::model),
    route!(Get, "/v3/limits", rule::LIST_LIMITS, limits::list),
    route!(Post, "/v3/limits", rule::MODIFY_LIMITS, limits::create),
    route!(Patch, "/v3/limits/{limit_id}", rule::MODIFY_LIMITS, limits::update),
    route!(Delete, "/v3/limits/{limit_id}", rule::MODIFY_LIMITS, limits::delete),
    route!(Get, "/v3/limits/{limit_id}", Rule(rule::GET_LIMIT, limits::holder), limits::show),
];
