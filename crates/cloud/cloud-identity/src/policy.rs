//! The rules of identity. A test walks those of the routes with every kind of caller, and compares with
//! `tests/golden/policy.txt`.

use cloud_state::identity::Caller;
use cloud_state::rights::Grant::{
    self, Admin, DomainReader, InDomain, InProject, Owner, Service, SystemAdmin, SystemReader,
};
use cloud_state::rights::{ADMIN, ANYBODY, Target};
use http_core::Fault;

const READER: &[Grant] = &[Admin, SystemReader];
const DOMAINS_READER: &[Grant] = &[Admin, SystemReader, DomainReader];

fn refusal(rule: &str) -> Fault {
    Fault::forbidden(format!("You are not authorized to perform the requested action: identity:{rule}."))
}

/// EC2 keys have all of their user's roles, so a token of a trust or of an application credential, which has
/// fewer, must neither read nor make them.
fn is_own_login(caller: &Caller, target: &Target) -> bool {
    let token = &caller.token;
    target.user.as_ref() == Some(&token.user) && token.trust.is_none() && token.credential.is_none()
}

cloud_state::rules! {
    refusal;
    GET_AUTH_CATALOG = "get_auth_catalog", ANYBODY;
    GET_AUTH_PROJECTS = "get_auth_projects", ANYBODY;
    GET_AUTH_DOMAINS = "get_auth_domains", ANYBODY;
    GET_AUTH_SYSTEM = "get_auth_system", ANYBODY;
    VALIDATE_TOKEN = "validate_token", &[Admin, SystemReader, Service, Owner];
    REVOKE_TOKEN = "revoke_token", &[Admin, Owner];
    LIST_DOMAINS = "list_domains", READER;
    GET_DOMAIN = "get_domain", &[Admin, SystemReader, InDomain];
    CREATE_DOMAIN = "create_domain", ADMIN;
    UPDATE_DOMAIN = "update_domain", ADMIN;
    DELETE_DOMAIN = "delete_domain", ADMIN;
    LIST_PROJECTS = "list_projects", DOMAINS_READER;
    // (S3's gateways ask whether the owners of their buckets still exist.)
    GET_PROJECT = "get_project", &[Admin, SystemReader, Service, DomainReader, InProject];
    LIST_USER_PROJECTS = "list_user_projects", &[Admin, SystemReader, DomainReader, Owner];
    CREATE_PROJECT = "create_project", ADMIN;
    UPDATE_PROJECT = "update_project", ADMIN;
    DELETE_PROJECT = "delete_project", ADMIN;
    LIST_PROJECT_TAGS = "list_project_tags", &[Admin, SystemReader, DomainReader, InProject];
    GET_PROJECT_TAG = "get_project_tag", &[Admin, SystemReader, DomainReader, InProject];
    UPDATE_PROJECT_TAGS = "update_project_tags", ADMIN;
    CREATE_PROJECT_TAG = "create_project_tag", ADMIN;
    DELETE_PROJECT_TAGS = "delete_project_tags", ADMIN;
    DELETE_PROJECT_TAG = "delete_project_tag", ADMIN;
    LIST_USERS = "list_users", DOMAINS_READER;
    GET_USER = "get_user", &[Admin, SystemReader, DomainReader, Owner];
    CREATE_USER = "create_user", ADMIN;
    UPDATE_USER = "update_user", ADMIN;
    DELETE_USER = "delete_user", ADMIN;
    LIST_GROUPS = "list_groups", DOMAINS_READER;
    GET_GROUP = "get_group", DOMAINS_READER;
    LIST_GROUPS_FOR_USER = "list_groups_for_user", &[Admin, SystemReader, DomainReader, Owner];
    CREATE_GROUP = "create_group", ADMIN;
    UPDATE_GROUP = "update_group", ADMIN;
    DELETE_GROUP = "delete_group", ADMIN;
    LIST_USERS_IN_GROUP = "list_users_in_group", DOMAINS_READER;
    CHECK_USER_IN_GROUP = "check_user_in_group", DOMAINS_READER;
    ADD_USER_TO_GROUP = "add_user_to_group", ADMIN;
    REMOVE_USER_FROM_GROUP = "remove_user_from_group", ADMIN;
    LIST_ROLES = "list_roles", READER;
    GET_ROLE = "get_role", READER;
    CREATE_ROLE = "create_role", ADMIN;
    UPDATE_ROLE = "update_role", ADMIN;
    DELETE_ROLE = "delete_role", ADMIN;
    LIST_ROLE_INFERENCE_RULES = "list_role_inference_rules", READER;
    LIST_IMPLIED_ROLES = "list_implied_roles", READER;
    GET_IMPLIED_ROLE = "get_implied_role", READER;
    CREATE_IMPLIED_ROLE = "create_implied_role", ADMIN;
    DELETE_IMPLIED_ROLE = "delete_implied_role", ADMIN;
    LIST_GRANTS = "list_grants", DOMAINS_READER;
    CHECK_GRANT = "check_grant", DOMAINS_READER;
    CREATE_GRANT = "create_grant", ADMIN;
    REVOKE_GRANT = "revoke_grant", ADMIN;
    LIST_SYSTEM_GRANTS = "list_system_grants", READER;
    CHECK_SYSTEM_GRANT = "check_system_grant", READER;
    CREATE_SYSTEM_GRANT = "create_system_grant", ADMIN;
    REVOKE_SYSTEM_GRANT = "revoke_system_grant", ADMIN;
    LIST_ROLE_ASSIGNMENTS = "list_role_assignments", DOMAINS_READER;
    LIST_REGIONS = "list_regions", ANYBODY;
    GET_REGION = "get_region", ANYBODY;
    CREATE_REGION = "create_region", ADMIN;
    UPDATE_REGION = "update_region", ADMIN;
    DELETE_REGION = "delete_region", ADMIN;
    LIST_SERVICES = "list_services", READER;
    GET_SERVICE = "get_service", READER;
    CREATE_SERVICE = "create_service", ADMIN;
    UPDATE_SERVICE = "update_service", ADMIN;
    DELETE_SERVICE = "delete_service", ADMIN;
    LIST_ENDPOINTS = "list_endpoints", READER;
    GET_ENDPOINT = "get_endpoint", READER;
    CREATE_ENDPOINT = "create_endpoint", ADMIN;
    UPDATE_ENDPOINT = "update_endpoint", ADMIN;
    DELETE_ENDPOINT = "delete_endpoint", ADMIN;
    LIST_APPLICATION_CREDENTIALS = "list_application_credentials", &[Admin, SystemReader, Owner];
    GET_APPLICATION_CREDENTIAL = "get_application_credential", &[Admin, SystemReader, Owner];
    // (Nobody makes one for somebody else: it logs in as its owner.)
    CREATE_APPLICATION_CREDENTIAL = "create_application_credential", &[Owner];
    DELETE_APPLICATION_CREDENTIAL = "delete_application_credential", &[Admin, Owner];
    LIST_ACCESS_RULES = "list_access_rules", &[SystemReader, Owner];
    GET_ACCESS_RULE = "get_access_rule", &[SystemReader, Owner];
    DELETE_ACCESS_RULE = "delete_access_rule", &[SystemAdmin, Owner];
    USE_TRUSTS = "use_trusts", ANYBODY;
    USE_CREDENTIALS = "use_credentials", ANYBODY;
    USE_EC2_KEYS = "use_ec2_keys", &[Admin, Owner];
    // (Whoever has seen one signed URL must not learn more by it: CVE-2025-65073.)
    S3TOKENS_VALIDATE = "s3tokens_validate", &[Admin, Service];
    EC2TOKENS_VALIDATE = "ec2tokens_validate", &[Admin, Service];
    LIST_LIMITS = "list_limits", ANYBODY;
    GET_LIMIT = "get_limit", &[Admin, SystemReader, Service, DomainReader, InProject];
    MODIFY_LIMITS = "modify_limits", ADMIN;
    // Those that only handlers check.
    LIST_ALL_TRUSTS = "list_trusts", READER;
    DELETE_TRUST = "delete_trust", &[Admin, Owner];
    MANAGE_CREDENTIALS = "manage_credentials", &[Admin, Grant::If(is_own_login)];
    LIST_ALL_LIMITS = "list_all_limits", &[Admin, SystemReader, Service];
}
