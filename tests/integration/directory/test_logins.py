"""Users of small OpenLDAP servers log in, have a role through nested groups, and lose it again."""

import base64
import hashlib
import hmac

import pytest

from harness.corp import LOCK, OPENLDAP, V3, Operator
from harness.directories import PASSWORD, Slapd, make_certificate
from harness.wait import wait_for, wait_until

EVERYTHING = {"token", "application credential", "EC2 key", "trust"}


@pytest.fixture
def first(tmp_path):
    make_certificate(tmp_path)
    server = Slapd(tmp_path, "ldap1")
    yield server
    server.kill()


@pytest.fixture
def second(tmp_path, first):
    """A replica that gets none of the first server's later changes."""
    server = Slapd(tmp_path, "ldap2", replica_of=first)
    yield server
    server.kill()


@pytest.fixture
def options(first, second):
    return OPENLDAP | LOCK | {"url": f"{first.url},{second.plain_url}"}


@pytest.fixture
def operator(cloud, cluster, tmp_path, name, options):
    """The domain of the test's name has the directory."""
    operator = Operator(cluster.dir, tmp_path, name)
    assert f"{name}: 3 users and 1 groups" in operator.apply(options)
    yield operator
    operator.directory("remove", name)


@pytest.fixture
def shop(operator, name):
    return operator.project_for("cloud-users", name)


@pytest.fixture
def local_user(cloud, name):
    return cloud.ok("POST", f"{V3}/users", {"user": {"name": name, "password": "p"}})["user"]["id"]


@pytest.fixture
def access(cloud, operator, options, shop, local_user):
    """Tells which of ann's ways into the project work. The directory is read every second."""
    operator.apply(options | {"sync_interval": 1})
    _, ann = operator.log_in("ann", project=shop)

    new = {"application_credential": {"name": "ci", "secret": "s"}}
    credential = ann.ok("POST", f"{V3}/users/{ann.user}/application_credentials", new)["application_credential"]["id"]

    key = ann.ok("POST", f"{V3}/users/{ann.user}/credentials/OS-EC2", {"tenant_id": shop})["credential"]
    signature = base64.b64encode(hmac.digest(key["secret"].encode(), b"GET", hashlib.sha1)).decode()
    signed = {"access": key["access"], "token": base64.b64encode(b"GET").decode(), "signature": signature}

    new = {"trustor_user_id": ann.user, "trustee_user_id": local_user, "project_id": shop, "roles": [{"name": "member"}]}
    trust = ann.ok("POST", f"{V3}/OS-TRUST/trusts", {"trust": new | {"impersonation": False}})["trust"]["id"]
    trustee = {"user": {"id": local_user, "password": "p"}}

    def working():
        statuses = {
            "token": ann.ask("GET", "/compute/v2.1/servers")[0],
            "application credential": operator.authenticate("application_credential", {"id": credential, "secret": "s"})[0],
            "EC2 key": cloud.ask("POST", f"{V3}/s3tokens", {"credentials": signed})[0],
            "trust": operator.authenticate("password", trustee, {"OS-TRUST:trust": {"id": trust}})[0],
        }
        return {way for way, status in statuses.items() if status < 300}

    assert working() == EVERYTHING
    return working


def test_an_enabled_user_logs_in_and_has_the_role_of_a_nested_group(operator, shop):
    assert operator.status("ann", project=shop) == 201
    assert operator.status("ANN", project=shop) == 201
    assert operator.authenticate("password", {"user": {"id": operator.all("users")["ann"]["id"], "password": PASSWORD}})[0] == 201

    assert operator.status("eve") == 201
    assert operator.status("eve", project=shop) == 401
    assert operator.status("bob") == 401
    assert operator.status("bob", project=shop) == 401


def test_wrong_passwords_and_names_with_a_meaning_in_ldap_are_refused(operator, first):
    for password in ["", "wrong", "\0", PASSWORD + "\0"]:
        assert operator.status("ann", password) == 401

    for user in ["", "*", "an*", "ann)(uid=*", "ann\0", "\\61nn", first.dn("ann"), "x" * 4000]:
        assert operator.status(user) == 401


def test_a_name_is_looked_up_without_regard_to_case(cloud, operator):
    for kind, asked in ("users", "ANN"), ("groups", "Cloud-Users"):
        listed = cloud.ok("GET", f"/identity/v3/{kind}?name={asked}")[kind]
        assert {found["name"] for found in listed} == {asked.lower()}


def test_a_login_brings_a_new_user_and_its_groups_at_once(operator, first, shop):
    first.add(first.person("n(e)w*"))
    first.replace(first.dn("web"), "member", first.dn("ann"), first.dn("engineers"), first.dn("n(e)w*"))
    assert operator.status("n(e)w*", project=shop) == 201

    operator.directory("sync", operator.corp)
    assert sorted(operator.all("users")) == ["ann", "bob", "eve", "n(e)w*"]


def test_only_the_options_of_a_user_can_be_written(cloud, operator, local_user, name):
    user = f"/users/{operator.all('users')['ann']['id']}"
    group = f"/groups/{operator.all('groups')['cloud-users']['id']}"
    local_group = cloud.ok("POST", f"{V3}/groups", {"group": {"name": name}})["group"]["id"]

    for method, path, body in [
        ("POST", "/users", {"user": {"name": "x", "domain_id": operator.domain()}}),
        ("POST", "/groups", {"group": {"name": "x", "domain_id": operator.domain()}}),
        ("PATCH", user, {"user": {"password": "another"}}),
        ("PATCH", user, {"user": {"enabled": False}}),
        ("PATCH", user, {"user": {"email": "x@example.com"}}),
        ("POST", f"{user}/password", {"user": {"original_password": PASSWORD, "password": "another"}}),
        ("PATCH", group, {"group": {"name": "x"}}),
        ("PUT", f"{group}/users/{local_user}", None),
        ("PUT", f"/groups/{local_group}{user}", None),
        ("DELETE", user, None),
        ("DELETE", group, None),
        ("DELETE", group + user, None),
    ]:
        assert cloud.ask(method, V3 + path, body)[0] == 403, f"{method} {path} {body}"

    cloud.ok("PATCH", V3 + user, {"user": {"options": {"multi_factor_auth_enabled": False}}})


def test_access_ends_outside_of_the_group_and_comes_back(first, access):
    first.replace(first.dn("engineers"), "member", first.dn("eve"))
    wait_for("the end of access", access, set())

    first.replace(first.dn("engineers"), "member", first.dn("web"))
    wait_for("access", access, EVERYTHING)


def test_a_disabled_user_loses_all_access_and_her_token_for_good(first, access):
    first.replace(first.dn("ann"), "employeeType", "TRUE")
    wait_for("the end of access", access, set())

    first.replace(first.dn("ann"), "employeeType")
    wait_for("access", access, EVERYTHING - {"token"})


def test_a_deleted_user_loses_all_access_until_the_second_server_has_her(operator, first, shop, access):
    first.delete("ann")
    first.delete("eve")
    wait_for("the removals", lambda: sorted(operator.all("users")), ["ann (removed)", "bob"])
    assert access() == set()

    first.kill()
    assert operator.status("ann", project=shop) == 201
    wait_until("the alert", lambda: f"has a server down: {first.url}" in operator.health())
    assert access() == EVERYTHING - {"token"}


def test_without_any_server_only_logins_by_the_directory_fail(operator, first, second, access, name):
    first.kill()
    second.kill()
    wait_until("the alert", lambda: "cannot be read" in operator.health())

    assert operator.status("ann") == 503
    assert operator.status(name, "p", domain="Default") == 201
    assert access() == EVERYTHING
