"""Keystone. No call changes the world's users and projects, or gives anybody the role `admin`."""

from base64 import urlsafe_b64encode

from differential.cloud.facts import SIGNED
from differential.cloud.templates import BOOL, NAMED, RENAMED, TEXT, Maybe, Mix, Often, One, reads, resource
from differential.cloud.templates import Operation as Op
from differential.cloud.world import PASSWORD

ADMIN = {"by": "admin"}
PATCHED = {"by": "admin", "update": "PATCH"}
SWITCHED = One(RENAMED, {"enabled": BOOL})
SUBJECT = {"X-Subject-Token": "{token}"}
TAGS = "/projects/{guest_project}/tags"
IMPLIES = "/roles/{own_role}/implies/{role}"
AFTER_GRANT = "login login assignments"
AFTER_LOGIN = "update_guest delete_guest revoke_grant update_guest_project password validate"


def listing(kind: str) -> One:
    return One({"name": f"{{{kind}.name}}"}, {"name__startswith": kind, "enabled": Maybe(BOOL)})


def grants(target: str, actor: str, inherited: bool = False) -> list[Op]:
    roles = f"{'/OS-INHERIT' if inherited else ''}/{target}/{actor}/roles"
    end = "/inherited_to_projects" if inherited else ""
    item = f"{roles}/{{role}}{end}"
    label = f"grant_{item}"
    is_usual = target.startswith("projects") and not inherited
    # Keystone lists inherited roles only for a domain.
    has_list = not (inherited and target.startswith("projects"))
    return [
        Op(
            f"PUT {item}",
            at_once=f"check_{label}",
            then=f"{AFTER_GRANT} revoke_{label}",
            weight=3 if is_usual else 1,
            label="grant" if is_usual else "",
            **ADMIN,
        ),
        Op(f"GET {item}", label=f"check_{label}", weight=0.05, **ADMIN),
        Op(f"DELETE {item}", label=f"revoke_{label}", then="validate login", weight=0.2, **ADMIN),
        *(reads(roles + end, **ADMIN) if has_list else []),
    ]


ACTORS = ["users/{guest}", "groups/{group}"]
TARGETS = ["projects/{guest_project}", "domains/{domain}"]

PEOPLE = [
    *resource("/domains", "domain", "domain", NAMED, SWITCHED, listing("domain"), then="update_domain delete_domain", **PATCHED),
    *resource(
        "/projects",
        "guest_project",
        "project",
        Mix(NAMED, {"tags": Maybe(["{tag}"])}),
        SWITCHED,
        listing("guest_project"),
        then="grant project",
        **PATCHED,
    ),
    Op(
        "POST /projects child",
        {"project": Mix(NAMED, One({"parent_id": "{guest_project}"}, {"domain_id": "{domain}"}))},
        makes="project",
        then="update_guest_project delete_guest_project",
        **ADMIN,
    ),
    *reads("/projects/{project}", query=One({}, {"parents_as_ids": ""}, {"subtree_as_ids": ""})),
    Op(f"PUT {TAGS}", {"tags": One([], ["red", "blue"])}, weight=0.5, **ADMIN),
    Op(f"PUT {TAGS}/{{tag}}", at_once="project_has_tag", then="untag_project", **ADMIN),
    Op(f"GET {TAGS}/{{tag}}", label="project_has_tag", weight=0.1, **ADMIN),
    Op(f"DELETE {TAGS}/{{tag}}", label="untag_project", weight=0.2, **ADMIN),
    Op(f"DELETE {TAGS}", weight=0.5, **ADMIN),
    *reads(TAGS, "/groups/{group}/users", "/users/{guest}/groups", "/users/{guest}/projects", **ADMIN),
    *resource(
        "/users",
        "guest",
        "user",
        Mix(NAMED, {"password": PASSWORD, "default_project_id": Maybe("{guest_project}"), "email": Maybe("user@example.org")}),
        One(RENAMED, {"enabled": BOOL}, {"password": PASSWORD}, {"options": {"lock_password": True}}),
        listing("guest"),
        then="grant join",
        **PATCHED,
    ),
    *reads(
        "/users/{user}",
        "/users/{me}/projects",
        "/users/{me}/groups",
        "/auth/projects",
        "/auth/domains",
        "/auth/system",
        "/auth/catalog",
    ),
    Op(
        "POST /users/{guest}/password",
        {"user": {"original_password": One(PASSWORD, PASSWORD, "wrong"), "password": "another"}},
        label="password",
        then="validate login",
        weight=0.5,
    ),
    *resource("/groups", "group", "group", NAMED, RENAMED, {"name": "{group.name}"}, then="join", **PATCHED),
    Op("PUT /groups/{group}/users/{guest}", label="join", at_once="is_in_group", then=f"{AFTER_GRANT} part", **ADMIN),
    Op("GET /groups/{group}/users/{guest}", label="is_in_group", weight=0.1, **ADMIN),
    Op("DELETE /groups/{group}/users/{guest}", label="part", then="validate login", weight=0.3, **ADMIN),
    *(operation for target in TARGETS for actor in ACTORS for kind in (False, True) for operation in grants(target, actor, kind)),
    *(operation for actor in ACTORS for operation in grants("system", actor)),
    Op(
        "GET /role_assignments",
        query=Mix(
            One({"user.id": "{guest}", "effective": Often("")}, {"scope.project.id": "{project}"}), {"include_names": Maybe(True)}
        ),
        label="assignments",
        **ADMIN,
    ),
    Op(
        "POST /auth/tokens",
        {
            "auth": {
                "identity": {"methods": ["password"], "password": {"user": {"id": "{guest}", "password": PASSWORD}}},
                "scope": Often(
                    {"project": {"id": "{guest_project}"}},
                    {"project": {"id": "{guest_project}"}},
                    {"domain": {"id": "{domain}"}},
                    {"system": {"all": True}},
                ),
            }
        },
        makes="token",
        label="login",
        then=AFTER_LOGIN,
        weight=2,
    ),
    Op("GET /auth/tokens", headers=SUBJECT, label="validate", **ADMIN),
    Op("DELETE /auth/tokens", headers=SUBJECT, at_once="validate", weight=0.5, **ADMIN),
]

CREDENTIALS = "/users/{me}/application_credentials"
RULE = {"service": "compute", "method": "GET", "path": "/v2.1/servers"}
TRUST = {
    "trustor_user_id": "{me}",
    "trustee_user_id": "{leaver}",
    "project_id": "{mine}",
    "impersonation": BOOL,
    "roles": [{"id": "{role}"}],
    "remaining_uses": Maybe(1),
}
SIGNED_REQUESTS = {
    "/s3tokens": {"token": urlsafe_b64encode(SIGNED).decode(), "signature": "{ec2_key.s3_signature}"},
    "/ec2tokens": {
        "verb": "GET",
        "host": "example.org",
        "path": "/",
        "params": {"SignatureMethod": "HmacSHA256", "SignatureVersion": "2"},
        "signature": "{ec2_key.ec2_signature}",
    },
}
LIMIT = {"service_id": "{service}", "resource_name": "{key}", "description": Maybe(TEXT)}

SETUP = [
    *resource("/roles", "own_role", "role", NAMED, RENAMED, {"name": "{own_role.name}"}, then="imply", **PATCHED),
    Op("POST /roles grantable", {"role": Mix(NAMED, {"domain_id": Maybe("{domain}")})}, makes="role", weight=0.5, **ADMIN),
    Op(f"PUT {IMPLIES}", label="imply", at_once="implied", then="imply_no_more delete_own_role", **ADMIN),
    Op(f"GET {IMPLIES}", label="implied", weight=0.1, **ADMIN),
    Op(f"DELETE {IMPLIES}", label="imply_no_more", weight=0.3, **ADMIN),
    *reads("/roles/{own_role}/implies", "/role_inferences", **ADMIN),
    *resource(
        "/regions",
        "region",
        "region",
        {"description": Maybe(TEXT)},
        {"description": TEXT},
        {"parent_region_id": "{region}"},
        **PATCHED,
    ),
    Op("PUT /regions/{name}", {"region": {"parent_region_id": Often("{region}")}}, makes="region", then="delete_region", **ADMIN),
    *resource(
        "/services",
        "service",
        "service",
        Mix(NAMED, {"type": "custom"}),
        SWITCHED,
        {"type": "custom"},
        then="endpoint",
        **PATCHED,
    ),
    *resource(
        "/endpoints",
        "endpoint",
        "endpoint",
        {
            "service_id": "{service}",
            "interface": One("public", "admin"),
            "url": "http://example.org/",
            "region_id": Often("{region}"),
        },
        One({"enabled": BOOL}, {"interface": "internal"}),
        {"service_id": "{service}"},
        then="delete_region delete_service",
        **PATCHED,
    ),
    *resource(
        CREDENTIALS,
        "application_credential",
        "application_credential",
        Mix(NAMED, {"roles": Maybe([{"id": "{role}"}]), "unrestricted": Maybe(True), "access_rules": Often([RULE])}),
        None,
        then="application_login application_login",
        weight=2,
    ),
    Op(
        "POST /auth/tokens application",
        {
            "auth": {
                "identity": {
                    "methods": ["application_credential"],
                    "application_credential": {"id": "{application_credential}", "secret": "{application_credential.secret}"},
                }
            }
        },
        makes="token",
        label="application_login",
        then="delete_application_credential validate",
    ),
    Op("GET /users/{me}/access_rules", makes="access_rule"),
    *reads("/users/{me}/access_rules/{access_rule}", "/users/{user}/application_credentials"),
    Op("DELETE /users/{me}/access_rules/{access_rule}", label="delete_access_rule"),
    *resource("/OS-TRUST/trusts", "trust", "trust", TRUST, None, {"trustor_user_id": Often("{me}")}),
    *reads("/OS-TRUST/trusts/{trust}/roles", "/OS-TRUST/trusts/{trust}/roles/{role}"),
    *resource(
        "/credentials",
        "credential",
        "credential",
        {"user_id": "{me}", "type": "cert", "blob": "some text", "project_id": Maybe("{mine}")},
        One({"blob": "new"}, {"user_id": "{leaver}"}),
        update="PATCH",
    ),
    *resource(
        "/users/{me}/credentials/OS-EC2",
        "ec2_key",
        "",
        {"tenant_id": One("{mine}", "{mine}", "{mine}", "{theirs}")},
        None,
        then="check_signature check_signature",
    ),
    *(
        Op(f"POST {path}", {"credentials": {"access": "{ec2_key}", **signed}}, label="check_signature", weight=0.5, **ADMIN)
        for path, signed in SIGNED_REQUESTS.items()
    ),
    Op(
        "POST /registered_limits",
        {"registered_limits": [Mix(LIMIT, {"default_limit": 5})]},
        makes="registered_limit",
        at_once="limit",
        **ADMIN,
    ),
    Op(
        "PATCH /registered_limits/{registered_limit}",
        {"registered_limit": One({"default_limit": 7}, {"resource_name": "k3"})},
        **ADMIN,
    ),
    Op("DELETE /registered_limits/{registered_limit}", label="delete_registered_limit", **ADMIN),
    Op(
        "POST /limits",
        {"limits": [Mix(LIMIT, {"project_id": "{mine}", "resource_limit": 3})]},
        makes="limit",
        then="delete_limit",
        **ADMIN,
    ),
    Op("PATCH /limits/{limit}", {"limit": {"resource_limit": 4}}, **ADMIN),
    Op("DELETE /limits/{limit}", label="delete_limit", at_once="delete_registered_limit", weight=0.5, **ADMIN),
    *reads("/registered_limits", "/registered_limits/{registered_limit}", "/limits", "/limits/{limit}", "/limits/model"),
    *reads("/^", "/^v3", label="about"),
]

FURTHER = [
    Op("DELETE /projects/{first}/users/{leaver}/roles/{member}", label="leave"),
    Op("GET /projects", query={"name__contains": "project"}, label="state_guest_project"),
]
