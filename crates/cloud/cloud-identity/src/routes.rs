//! The paths of identity, each with its rule, what the rule looks at, and its handler.

use crate::{
    catalog, credentials, ec2, enroll, grants, groups, limits, login, openid, projects, roles, tokens,
    trusts, user_credentials, users,
};
use cloud_api::object::Object;
use cloud_api::{Invalid, Minor, Wire};
use cloud_route::{Handler, route};
use cloud_state::rights::Target;
use cloud_state::service::May::{Everybody, Rule};
use cloud_state::service::{Absent, Content, Entry, Run, Signature, change, read};
use cloud_state::{Ctx, State};
use http_core::Method::{Delete, Patch, Post, Put};
use http_core::{Fault, Route};

fn none(_: &Ctx<'_>, _: &State) -> Target {
    Target::default()
}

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
    route!(Get, "/v3/auth/tokens", Rule("validate_token", subject), tokens::validate),
    route!(Delete, "/v3/auth/tokens", Rule("revoke_token", subject), tokens::revoke),
    route!(Get, "/v3/auth/catalog", Rule("get_auth_catalog", none), tokens::catalog),
    route!(Get, "/v3/auth/projects", Rule("get_auth_projects", none), tokens::projects),
    route!(Get, "/v3/auth/domains", Rule("get_auth_domains", none), tokens::domains),
    read("/v3/auth/system", Rule("get_auth_system", none), tokens::system),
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
    route!(Get, "/v3/domains", Rule("list_domains", none), projects::list_domains),
    route!(Post, "/v3/domains", Rule("create_domain", none), projects::create_domain),
    route!(Get, "/v3/domains/{domain_id}", Rule("get_domain", named), projects::show_domain),
    route!(Patch, "/v3/domains/{domain_id}", Rule("update_domain", named), projects::update_domain),
    route!(Delete, "/v3/domains/{domain_id}", Rule("delete_domain", named), projects::delete_domain),
    route!(Get, "/v3/projects", Rule("list_projects", own_domain), projects::list),
    route!(Post, "/v3/projects", Rule("create_project", none), projects::create),
    route!(Get, "/v3/projects/{project_id}", Rule("get_project", named), projects::show),
    route!(Patch, "/v3/projects/{project_id}", Rule("update_project", named), projects::update),
    route!(Delete, "/v3/projects/{project_id}", Rule("delete_project", named), projects::delete),
    read("/v3/projects/{project_id}/tags", Rule("list_project_tags", named), projects::tags),
    change(Put, "/v3/projects/{project_id}/tags", Rule("update_project_tags", named), projects::set_tags),
    change(Delete, "/v3/projects/{project_id}/tags", Rule("delete_project_tags", named), projects::drop_tags),
    read("/v3/projects/{project_id}/tags/{tag}", Rule("get_project_tag", named), projects::tag),
    change(Put, "/v3/projects/{project_id}/tags/{tag}", Rule("create_project_tag", named), projects::add_tag),
    change(
        Delete,
        "/v3/projects/{project_id}/tags/{tag}",
        Rule("delete_project_tag", named),
        projects::drop_tag,
    ),
    // Users and groups.
    route!(Get, "/v3/users", Rule("list_users", own_domain), users::list),
    route!(Post, "/v3/users", Rule("create_user", none), users::create),
    route!(Get, "/v3/users/{user_id}", Rule("get_user", named), users::show),
    route!(Patch, "/v3/users/{user_id}", Rule("update_user", named), users::update),
    route!(Delete, "/v3/users/{user_id}", Rule("delete_user", named), users::delete),
    route!(Post, "/v3/users/{user_id}/password", Everybody, users::change_password),
    read("/v3/users/{user_id}/groups", Rule("list_groups_for_user", named), groups::of_user),
    route!(Get, "/v3/users/{user_id}/projects", Rule("list_user_projects", named), users::projects),
    read("/v3/groups", Rule("list_groups", own_domain), groups::list),
    change(Post, "/v3/groups", Rule("create_group", none), groups::create),
    read("/v3/groups/{group_id}", Rule("get_group", named), groups::show),
    change(Patch, "/v3/groups/{group_id}", Rule("update_group", named), groups::update),
    change(Delete, "/v3/groups/{group_id}", Rule("delete_group", named), groups::delete),
    route!(Get, "/v3/groups/{group_id}/users", Rule("list_users_in_group", named), groups::users),
    read("/v3/groups/{group_id}/users/{user_id}", Rule("check_user_in_group", named), groups::has),
    change(Put, "/v3/groups/{group_id}/users/{user_id}", Rule("add_user_to_group", named), groups::add),
    change(
        Delete,
        "/v3/groups/{group_id}/users/{user_id}",
        Rule("remove_user_from_group", named),
        groups::remove,
    ),
    // Roles.
    route!(Get, "/v3/roles", Rule("list_roles", none), roles::list),
    route!(Post, "/v3/roles", Rule("create_role", none), roles::create),
    route!(Get, "/v3/roles/{role_id}", Rule("get_role", none), roles::show),
    route!(Patch, "/v3/roles/{role_id}", Rule("update_role", none), roles::update),
    route!(Delete, "/v3/roles/{role_id}", Rule("delete_role", none), roles::delete),
    read("/v3/role_inferences", Rule("list_role_inference_rules", none), roles::inferences),
    read("/v3/roles/{role_id}/implies", Rule("list_implied_roles", none), roles::implies),
    read("/v3/roles/{role_id}/implies/{implied_id}", Rule("get_implied_role", none), roles::implied),
    change(Put, "/v3/roles/{role_id}/implies/{implied_id}", Rule("create_implied_role", none), roles::imply),
    change(
        Delete,
        "/v3/roles/{role_id}/implies/{implied_id}",
        Rule("delete_implied_role", none),
        roles::imply_no_more,
    ),
    // Grants.
    route!(Get, "/v3/role_assignments", Rule("list_role_assignments", own_domain), grants::assignments),
    route!(Get, "/v3/system/users/{user_id}/roles", Rule("list_system_grants", none), grants::list),
    route!(
        Get,
        "/v3/system/users/{user_id}/roles/{role_id}",
        Rule("check_system_grant", none),
        grants::check
    ),
    route!(Put, "/v3/system/users/{user_id}/roles/{role_id}", Rule("create_system_grant", none), grants::add),
    route!(
        Delete,
        "/v3/system/users/{user_id}/roles/{role_id}",
        Rule("revoke_system_grant", none),
        grants::remove
    ),
    route!(Get, "/v3/system/groups/{group_id}/roles", Rule("list_system_grants", none), grants::list),
    route!(
        Get,
        "/v3/system/groups/{group_id}/roles/{role_id}",
        Rule("check_system_grant", none),
        grants::check
    ),
    route!(
        Put,
        "/v3/system/groups/{group_id}/roles/{role_id}",
        Rule("create_system_grant", none),
        grants::add
    ),
    route!(
        Delete,
        "/v3/system/groups/{group_id}/roles/{role_id}",
        Rule("revoke_system_grant", none),
        grants::remove
    ),
    route!(Get, "/v3/domains/{domain_id}/users/{user_id}/roles", Rule("list_grants", named), grants::list),
    route!(
        Get,
        "/v3/domains/{domain_id}/users/{user_id}/roles/{role_id}",
        Rule("check_grant", named),
        grants::check
    ),
    route!(
        Put,
        "/v3/domains/{domain_id}/users/{user_id}/roles/{role_id}",
        Rule("create_grant", named),
        grants::add
    ),
    route!(
        Delete,
        "/v3/domains/{domain_id}/users/{user_id}/roles/{role_id}",
        Rule("revoke_grant", named),
        grants::remove
    ),
    route!(
        Get,
        "/v3/OS-INHERIT/domains/{domain_id}/users/{user_id}/roles/inherited_to_projects",
        Rule("list_grants", named),
        grants::list
    ),
    route!(
        Get,
        "/v3/OS-INHERIT/domains/{domain_id}/users/{user_id}/roles/{role_id}/inherited_to_projects",
        Rule("check_grant", named),
        grants::check
    ),
    route!(
        Put,
        "/v3/OS-INHERIT/domains/{domain_id}/users/{user_id}/roles/{role_id}/inherited_to_projects",
        Rule("create_grant", named),
        grants::add
    ),
    route!(
        Delete,
        "/v3/OS-INHERIT/domains/{domain_id}/users/{user_id}/roles/{role_id}/inherited_to_projects",
        Rule("revoke_grant", named),
        grants::remove
    ),
    route!(Get, "/v3/domains/{domain_id}/groups/{group_id}/roles", Rule("list_grants", named), grants::list),
    route!(
        Get,
        "/v3/domains/{domain_id}/groups/{group_id}/roles/{role_id}",
        Rule("check_grant", named),
        grants::check
    ),
    route!(
        Put,
        "/v3/domains/{domain_id}/groups/{group_id}/roles/{role_id}",
        Rule("create_grant", named),
        grants::add
    ),
    route!(
        Delete,
        "/v3/domains/{domain_id}/groups/{group_id}/roles/{role_id}",
        Rule("revoke_grant", named),
        grants::remove
    ),
    route!(
        Get,
        "/v3/OS-INHERIT/domains/{domain_id}/groups/{group_id}/roles/inherited_to_projects",
        Rule("list_grants", named),
        grants::list
    ),
    route!(
        Get,
        "/v3/OS-INHERIT/domains/{domain_id}/groups/{group_id}/roles/{role_id}/inherited_to_projects",
        Rule("check_grant", named),
        grants::check
    ),
    route!(
        Put,
        "/v3/OS-INHERIT/domains/{domain_id}/groups/{group_id}/roles/{role_id}/inherited_to_projects",
        Rule("create_grant", named),
        grants::add
    ),
    route!(
        Delete,
        "/v3/OS-INHERIT/domains/{domain_id}/groups/{group_id}/roles/{role_id}/inherited_to_projects",
        Rule("revoke_grant", named),
        grants::remove
    ),
    route!(Get, "/v3/projects/{project_id}/users/{user_id}/roles", Rule("list_grants", named), grants::list),
    route!(
        Get,
        "/v3/projects/{project_id}/users/{user_id}/roles/{role_id}",
        Rule("check_grant", named),
        grants::check
    ),
    route!(
        Put,
        "/v3/projects/{project_id}/users/{user_id}/roles/{role_id}",
        Rule("create_grant", named),
        grants::add
    ),
    route!(
        Delete,
        "/v3/projects/{project_id}/users/{user_id}/roles/{role_id}",
        Rule("revoke_grant", named),
        grants::remove
    ),
    route!(
        Get,
        "/v3/OS-INHERIT/projects/{project_id}/users/{user_id}/roles/inherited_to_projects",
        Rule("list_grants", named),
        grants::list
    ),
    route!(
        Get,
        "/v3/OS-INHERIT/projects/{project_id}/users/{user_id}/roles/{role_id}/inherited_to_projects",
        Rule("check_grant", named),
        grants::check
    ),
    route!(
        Put,
        "/v3/OS-INHERIT/projects/{project_id}/users/{user_id}/roles/{role_id}/inherited_to_projects",
        Rule("create_grant", named),
        grants::add
    ),
    route!(
        Delete,
        "/v3/OS-INHERIT/projects/{project_id}/users/{user_id}/roles/{role_id}/inherited_to_projects",
        Rule("revoke_grant", named),
        grants::remove
    ),
    route!(
        Get,
        "/v3/projects/{project_id}/groups/{group_id}/roles",
        Rule("list_grants", named),
        grants::list
    ),
    route!(
        Get,
        "/v3/projects/{project_id}/groups/{group_id}/roles/{role_id}",
        Rule("check_grant", named),
        grants::check
    ),
    route!(
        Put,
        "/v3/projects/{project_id}/groups/{group_id}/roles/{role_id}",
        Rule("create_grant", named),
        grants::add
    ),
    route!(
        Delete,
        "/v3/projects/{project_id}/groups/{group_id}/roles/{role_id}",
        Rule("revoke_grant", named),
        grants::remove
    ),
    route!(
        Get,
        "/v3/OS-INHERIT/projects/{project_id}/groups/{group_id}/roles/inherited_to_projects",
        Rule("list_grants", named),
        grants::list
    ),
    route!(
        Get,
        "/v3/OS-INHERIT/projects/{project_id}/groups/{group_id}/roles/{role_id}/inherited_to_projects",
        Rule("check_grant", named),
        grants::check
    ),
    route!(
        Put,
        "/v3/OS-INHERIT/projects/{project_id}/groups/{group_id}/roles/{role_id}/inherited_to_projects",
        Rule("create_grant", named),
        grants::add
    ),
    route!(
        Delete,
        "/v3/OS-INHERIT/projects/{project_id}/groups/{group_id}/roles/{role_id}/inherited_to_projects",
        Rule("revoke_grant", named),
        grants::remove
    ),
    // The catalogue.
    read("/v3/regions", Rule("list_regions", none), catalog::regions),
    change(Post, "/v3/regions", Rule("create_region", none), catalog::create_region),
    read("/v3/regions/{region_id}", Rule("get_region", none), catalog::region),
    change(Put, "/v3/regions/{region_id}", Rule("create_region", none), catalog::create_region),
    change(Patch, "/v3/regions/{region_id}", Rule("update_region", none), catalog::update_region),
    change(Delete, "/v3/regions/{region_id}", Rule("delete_region", none), catalog::delete_region),
    route!(Get, "/v3/services", Rule("list_services", none), catalog::services),
    route!(Post, "/v3/services", Rule("create_service", none), catalog::create_service),
    route!(Get, "/v3/services/{service_id}", Rule("get_service", none), catalog::service),
    route!(Patch, "/v3/services/{service_id}", Rule("update_service", none), catalog::update_service),
    route!(Delete, "/v3/services/{service_id}", Rule("delete_service", none), catalog::delete_service),
    route!(Get, "/v3/endpoints", Rule("list_endpoints", none), catalog::endpoints),
    route!(Post, "/v3/endpoints", Rule("create_endpoint", none), catalog::create_endpoint),
    route!(Get, "/v3/endpoints/{endpoint_id}", Rule("get_endpoint", none), catalog::endpoint),
    route!(Patch, "/v3/endpoints/{endpoint_id}", Rule("update_endpoint", none), catalog::update_endpoint),
    route!(Delete, "/v3/endpoints/{endpoint_id}", Rule("delete_endpoint", none), catalog::delete_endpoint),
    // Application credentials.
    route!(
        Get,
        "/v3/users/{user_id}/application_credentials",
        Rule("list_application_credentials", named),
        credentials::list
    ),
    route!(
        Post,
        "/v3/users/{user_id}/application_credentials",
        Rule("create_application_credential", named),
        credentials::create
    ),
    route!(
        Get,
        "/v3/users/{user_id}/application_credentials/{credential_id}",
        Rule("get_application_credential", credential),
        credentials::show
    ),
    route!(
        Delete,
        "/v3/users/{user_id}/application_credentials/{credential_id}",
        Rule("delete_application_credential", credential),
        credentials::delete
    ),
    route!(Get, "/v3/users/{user_id}/access_rules", Rule("list_access_rules", named), credentials::rules),
    route!(
        Get,
        "/v3/users/{user_id}/access_rules/{access_rule_id}",
        Rule("get_access_rule", access_rule),
        credentials::rule
    ),
    route!(
        Delete,
        "/v3/users/{user_id}/access_rules/{access_rule_id}",
        Rule("delete_access_rule", access_rule),
        credentials::delete_rule
    ),
    // Trusts and credentials. Their handlers check who takes part in one.
    route!(Get, "/v3/OS-TRUST/trusts", Rule("use_trusts", none), trusts::list),
    route!(Post, "/v3/OS-TRUST/trusts", Rule("use_trusts", none), trusts::create),
    route!(Get, "/v3/OS-TRUST/trusts/{trust_id}", Rule("use_trusts", none), trusts::show),
    route!(Delete, "/v3/OS-TRUST/trusts/{trust_id}", Rule("use_trusts", none), trusts::delete),
    route!(Get, "/v3/OS-TRUST/trusts/{trust_id}/roles", Rule("use_trusts", none), trusts::roles),
    route!(Get, "/v3/OS-TRUST/trusts/{trust_id}/roles/{role_id}", Rule("use_trusts", none), trusts::role),
    route!(Put, "/v3/users/{user_id}/totp", Rule("use_credentials", none), enroll::totp),
    route!(Get, "/v3/credentials", Rule("use_credentials", none), user_credentials::list),
    route!(Post, "/v3/credentials", Rule("use_credentials", none), user_credentials::create),
    route!(Get, "/v3/credentials/{credential_id}", Rule("use_credentials", none), user_credentials::show),
    route!(Patch, "/v3/credentials/{credential_id}", Rule("use_credentials", none), user_credentials::update),
    route!(
        Delete,
        "/v3/credentials/{credential_id}",
        Rule("use_credentials", none),
        user_credentials::delete
    ),
    route!(Get, "/v3/users/{user_id}/credentials/OS-EC2", Rule("use_ec2_keys", named), ec2::list),
    route!(Post, "/v3/users/{user_id}/credentials/OS-EC2", Rule("use_ec2_keys", named), ec2::create),
    route!(Get, "/v3/users/{user_id}/credentials/OS-EC2/{access}", Rule("use_ec2_keys", named), ec2::show),
    route!(
        Delete,
        "/v3/users/{user_id}/credentials/OS-EC2/{access}",
        Rule("use_ec2_keys", named),
        ec2::delete
    ),
    route!(Post as Read, "/v3/s3tokens", Rule("s3tokens_validate", none), ec2::check_signature),
    // Its handler applies the rule `ec2tokens_validate`, with one exception.
    route!(Post as Read, "/v3/ec2tokens", Everybody, crate::ec2_tokens::create),
    // Limits.
    route!(Get, "/v3/registered_limits", Rule("list_limits", none), limits::list_registered),
    route!(Post, "/v3/registered_limits", Rule("modify_limits", none), limits::register),
    route!(Get, "/v3/registered_limits/{limit_id}", Rule("list_limits", none), limits::show_registered),
    route!(Patch, "/v3/registered_limits/{limit_id}", Rule("modify_limits", none), limits::update_registered),
    route!(
        Delete,
        "/v3/registered_limits/{limit_id}",
        Rule("modify_limits", none),
        limits::delete_registered
    ),
    route!(Get, "/v3/limits/model", Rule("list_limits", none), limits::model),
    route!(Get, "/v3/limits", Rule("list_limits", none), limits::list),
    route!(Post, "/v3/limits", Rule("modify_limits", none), limits::create),
    route!(Patch, "/v3/limits/{limit_id}", Rule("modify_limits", none), limits::update),
    route!(Delete, "/v3/limits/{limit_id}", Rule("modify_limits", none), limits::delete),
    route!(Get, "/v3/limits/{limit_id}", Rule("get_limit", limits::holder), limits::show),
];
