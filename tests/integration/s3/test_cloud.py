"""S3 in a cloud: the catalog, EC2 keys, a project's buckets, `openstack container` and `object`, and the web page."""

import json
import os
from datetime import datetime
from pathlib import Path

import pytest
import requests
from botocore.exceptions import ClientError

from harness.browser import chromium
from harness.s3 import Gateway, client, default_url, new_ec2_user, refused, service_client, session_keys
from harness.wait import wait_for, wait_until


@pytest.fixture
def new_user(cloud, project, name):
    """Gives the id and the keys of a new user of the project."""
    return lambda role: new_ec2_user(cloud, project, f"{name}-{role}", role)


@pytest.fixture
def photos(new_user, name):
    """The project's bucket, with the object `one`."""
    owner = client(keys=new_user("admin")[1])
    owner.create_bucket(Bucket=name)
    owner.put_object(Bucket=name, Key="one", Body=b"123")
    return name


def public_url(login, service_type):
    catalog = login.ok("GET", "/identity/v3/auth/catalog")["catalog"]
    [service] = [service for service in catalog if service["type"] == service_type]
    [url] = [endpoint["url"] for endpoint in service["endpoints"] if endpoint["interface"] == "public"]
    return url


def get_by_swift(login, path):
    return requests.get(f"{default_url()}/swift/v1/{path}", headers={"x-auth-token": login.token})


def test_the_catalog_has_the_gateway(cloud, store):
    assert public_url(cloud, "s3") == default_url()
    assert public_url(cloud, "object-store") == f"{default_url()}/swift/v1/AUTH_{cloud.project}"


def test_a_container_of_openstacks_client_is_a_bucket(cloud, member, store, name):
    large = os.urandom(5 << 20)
    Path("large").write_bytes(large)
    member.openstack("container create", name)
    member.openstack("container set --property color=red", name)
    member.openstack("object create", name, "large")
    member.openstack("object set --property kind=test", name, "large")

    assert [listed["Bytes"] for listed in member.openstack_json("object list --long", name)] == [len(large)]
    assert '"kind": "test"' in member.openstack("object show -f json", name, "large").lower()
    assert '"color": "red"' in member.openstack("container show -f json", name).lower()
    assert member.openstack_json("object store account show")["Containers"] == "1"
    member.openstack("object save --file back", name, "large")
    assert Path("back").read_bytes() == large

    s3 = client(keys=new_ec2_user(cloud, member.project, f"{name}-s3")[1])
    got = s3.get_object(Bucket=name, Key="large")
    assert got["Body"].read() == large
    assert got["Metadata"] == {"kind": "test"}

    s3.put_object(Bucket=name, Key="by-s3", Body=b"123")
    assert get_by_swift(member, f"AUTH_{member.project}/{name}/by-s3").content == b"123"

    member.openstack("container delete --recursive", name)
    assert member.openstack_json("container list") == []


def test_swift_ignores_the_timestamp_that_a_client_sends_back(member, store, name):
    container = f"{default_url()}/swift/v1/AUTH_{member.project}/{name}"
    token = {"x-auth-token": member.token}
    requests.put(container, headers=token).raise_for_status()

    requests.put(f"{container}/one", b"1", headers=token | {"x-timestamp": "1000000000.00000"}).raise_for_status()
    assert float(requests.head(f"{container}/one", headers=token).headers["x-timestamp"]) > 1e9


def test_a_form_is_checked_when_it_is_its_keys_first_request(new_user, photos):
    # No cache can vouch for the key.
    form = client(keys=new_user("member")[1]).generate_presigned_post(photos, "by-form")
    forged = form["fields"] | {"x-amz-signature": "0" * 64}
    assert requests.post(form["url"], forged, files={"file": b"x"}).status_code == 403
    assert requests.post(form["url"], form["fields"], files={"file": b"x"}).status_code == 204


def test_a_member_writes_for_the_project_and_a_reader_only_reads(project, new_user, photos):
    member = client(keys=new_user("member")[1])
    member.put_object(Bucket=photos, Key="two", Body=b"456")
    assert member.list_buckets()["Owner"]["ID"] == project

    reader = client(keys=new_user("reader")[1])
    assert reader.get_object(Bucket=photos, Key="two")["Body"].read() == b"456"
    refused("AccessDenied", reader.put_object, Bucket=photos, Key="two")
    refused("AccessDenied", reader.create_bucket, Bucket=f"{photos}-second")


def test_an_administrator_of_another_project_is_a_stranger(cloud, project, photos, name):
    other = cloud.ok("POST", "/identity/v3/projects", {"project": {"name": f"{name}-other"}})["project"]["id"]
    stranger = client(keys=new_ec2_user(cloud, other, name, "admin")[1])
    assert stranger.list_buckets()["Buckets"] == []
    refused("AccessDenied", stranger.get_object, Bucket=photos, Key="one")
    assert get_by_swift(cloud, f"AUTH_{project}").status_code == 403


def test_wrong_keys_and_those_of_a_disabled_user_are_refused(cloud, new_user):
    user, keys = new_user("member")
    client(keys=keys).list_buckets()
    refused("SignatureDoesNotMatch", client(keys=(keys[0], "wrong")).list_buckets)
    refused("InvalidAccessKeyId", client(keys=("unknown", "wrong")).list_buckets)

    # A new gateway has not kept the cloud's word.
    cloud.ok("PATCH", f"/identity/v3/users/{user}", {"user": {"enabled": False}})
    with Gateway() as gateway:
        refused("SignatureDoesNotMatch", client(gateway.url, keys).list_buckets)


def test_a_members_session_ends_with_its_user(cloud, new_user):
    user, keys = new_user("member")
    session = session_keys(service_client("sts", keys=keys).get_session_token())
    with Gateway() as gateway:
        client(gateway.url, session).list_buckets()

    cloud.ok("DELETE", f"/identity/v3/users/{user}")
    with Gateway() as gateway:
        refused("InvalidToken", client(gateway.url, session).list_buckets)


def ask_with_token(login, **parameters):
    """The keys and the end of a session that a token of the cloud asks for."""
    response = requests.post(default_url(), parameters, headers={"accept": "application/json", "x-auth-token": login.token})
    action = parameters["Action"]
    result = response.json()[f"{action}Response"][f"{action}Result"]
    return session_keys(result), datetime.fromisoformat(result["Credentials"]["Expiration"])


def test_each_kind_of_session_ends_when_its_member_loses_the_role(cloud, store, member):
    created = member.ok("POST", f"/identity/v3/users/{member.user}/credentials/OS-EC2", {"tenant_id": member.project})
    keys = (created["credential"]["access"], created["credential"]["secret"])
    iam = service_client("iam", keys=keys)
    trust = {"Statement": {"Effect": "Allow", "Action": "sts:AssumeRole", "Principal": {"AWS": "*"}}}
    role = iam.create_role(RoleName="all", AssumeRolePolicyDocument=json.dumps(trust), MaxSessionDuration=43200)["Role"]
    rights = {"Statement": {"Effect": "Allow", "Action": "*", "Resource": "*"}}
    iam.put_role_policy(RoleName="all", PolicyName="all", PolicyDocument=json.dumps(rights))

    wanted = {"RoleArn": role["Arn"], "RoleSessionName": "job"}
    own, _ = ask_with_token(member, Action="GetSessionToken")
    of_token, end = ask_with_token(member, Action="AssumeRole", DurationSeconds=43200, **wanted)
    of_key = session_keys(service_client("sts", keys=keys).assume_role(**wanted))
    chained = session_keys(service_client("sts", keys=of_key).assume_role(**wanted))
    for session in (own, of_token, of_key, chained):
        client(keys=session).list_buckets()

    token = member.ok("GET", "/identity/v3/auth/tokens", headers={"x-subject-token": member.token})["token"]
    roles = {granted["name"]: granted["id"] for granted in cloud.ok("GET", "/identity/v3/roles")["roles"]}
    grants = f"/identity/v3/projects/{member.project}/users/{member.user}/roles"
    cloud.ok("PUT", f"{grants}/{roles['reader']}")
    cloud.ok("DELETE", f"{grants}/{roles['member']}")

    # A new gateway has no answer of the cloud in its cache.
    with Gateway() as gateway:
        for session in (of_token, of_key, chained):
            refused("InvalidToken", client(gateway.url, session).list_buckets)

    cloud.ok("DELETE", f"{grants}/{roles['reader']}")
    with Gateway() as gateway:
        refused("InvalidToken", client(gateway.url, own).list_buckets)
    assert end <= datetime.fromisoformat(token["expires_at"])


def test_a_session_ends_when_its_key_moves_to_another_project(cloud, new_user):
    user, keys = new_user("member")
    session = session_keys(service_client("sts", keys=keys).get_session_token())

    [role] = cloud.ok("GET", "/identity/v3/roles?name=member")["roles"]
    [key] = cloud.ok("GET", f"/identity/v3/credentials?user_id={user}")["credentials"]
    cloud.ok("PUT", f"/identity/v3/projects/{cloud.project}/users/{user}/roles/{role['id']}")
    cloud.ok("PATCH", f"/identity/v3/credentials/{key['id']}", {"credential": {"project_id": cloud.project}})
    with Gateway() as gateway:
        refused("InvalidToken", client(gateway.url, session).list_buckets)


def test_a_members_key_signs_for_topics(new_user):
    sns = service_client("sns", keys=new_user("member")[1], region_name="default")
    assert sns.list_topics()["Topics"] == []


def test_a_denial_for_one_member_holds_for_its_sessions_and_spares_the_others(project, new_user, photos):
    user, keys = new_user("member")
    member = client(keys=keys)
    principal = {"AWS": f"arn:aws:iam::{project}:user/{user}"}
    denial = {"Effect": "Deny", "Action": "s3:GetObject", "Resource": "*", "Principal": principal}

    def is_policy_accepted():
        try:
            return member.put_bucket_policy(Bucket=photos, Policy=json.dumps({"Statement": denial}))
        except ClientError as error:
            assert "is nobody" in str(error)
            return False

    # The gateway notes a member in the background, after its first request.
    wait_until("policies to know the member", is_policy_accepted)
    session = client(keys=session_keys(service_client("sts", keys=keys).get_session_token()))
    refused("AccessDenied", member.get_object, Bucket=photos, Key="one")
    refused("AccessDenied", session.get_object, Bucket=photos, Key="one")
    client(keys=new_user("reader")[1]).head_object(Bucket=photos, Key="one")
    session.delete_bucket_policy(Bucket=photos)


@pytest.mark.long
def test_a_cluster_alone_gets_users_and_buckets_by_clicks(own_s3):
    cluster = own_s3("--osds 1")
    with chromium() as browser:
        browser.page.goto((cluster.dir / "dashboard/url").read_text().strip())
        browser.submit({"Ceph user": "client.admin", "Key": cluster.ceph("auth get-key client.admin").strip()})

        browser.go("S3 users")
        browser.click("Create user")
        browser.submit({"Name": ".."})
        browser.sees(".form .error", "more than dots")
        browser.submit({"Name": "carol"})
        browser.click("Create key")
        wait_for("the second key", browser.page.locator("main tbody tr").count, 2)
        browser.audit()

        browser.click("Buckets")
        upload_download_and_delete(browser)


@pytest.mark.long
def test_a_project_gets_keys_and_buckets_by_clicks(cloud, store, name):
    user = cloud.new_member(name, "admin")
    owner = client(keys=new_ec2_user(cloud, user.project, f"{name}-s3")[1])
    owner.create_bucket(Bucket=name)
    for key in ["by-s3", "other"]:
        owner.put_object(Bucket=name, Key=key, Body=b"123")

    with chromium() as browser:
        browser.page.goto(f"http://{cloud.address}/dashboard/")
        browser.submit({"User": name, "Password": user.openrc["OS_PASSWORD"]})

        browser.go("S3 keys")
        browser.click("Create key")
        browser.sees("main", "Secret key")
        browser.audit()

        try_limited_key(browser, name)
        browser.go("Buckets")
        upload_download_and_delete(browser)


def try_limited_key(browser, bucket):
    browser.go("Limited keys")
    browser.click("Create limited key")
    browser.audit()
    browser.submit({"Name": "gallery", "Buckets": bucket, "Prefix": "by-", "Expires": "soon"})
    browser.sees(".form .error", "is a time")
    browser.submit({"Expires": "2020-01-01"})
    browser.sees(".form .error", "in the past")
    browser.submit({"Expires": "2100-01-01"})
    browser.sees("main", "only this once")

    limited = client(keys=browser.page.locator("main code").all_inner_texts()[-2:])
    limited.get_object(Bucket=bucket, Key="by-s3")
    limited.list_objects(Bucket=bucket, Prefix="by-")
    refused("AccessDenied", limited.list_objects, Bucket=bucket)
    refused("AccessDenied", limited.get_object, Bucket=bucket, Key="other")
    refused("AccessDenied", limited.put_object, Bucket=bucket, Key="by-s3")

    browser.go("Limited keys")
    browser.click("gallery")
    browser.sees("main", f"arn:aws:s3:::{bucket}/by-*")
    browser.sees("main", "2100-01-01")
    browser.audit()
    browser.click("Delete")
    browser.submit()
    browser.sees("main", "No limited keys yet")


def upload_download_and_delete(browser):
    """From the list of buckets. The object's name and content are hostile."""
    key = "<img src=x onerror=alert(1)> 100% ü.html"
    content = b"<script>alert(1)</script>" * 400_000
    main = browser.page.locator("main")

    browser.click("Create bucket")
    browser.submit({"Name": "No Name"})
    browser.sees(".form .error", "small letters")
    browser.submit({"Name": "pages"})

    browser.click("Upload")
    browser.fill({"Name": "folder/"})
    browser.page.get_by_label("File").set_input_files({"name": key, "mimeType": "text/html", "buffer": content})
    browser.page.locator(".form button").click()
    browser.sees("main h1", "folder/")
    assert main.locator("h1").inner_text() == "folder/"
    browser.audit()
    browser.shot("objects")

    link = main.get_by_role("link", name=key, exact=True)
    headers = browser.page.request.get(link.evaluate("link => link.href")).headers
    assert headers["content-type"] == "application/octet-stream"
    assert "sandbox" in headers["content-security-policy"]
    with browser.page.expect_download() as download:
        link.click()
    assert Path(download.value.path()).read_bytes() == content

    browser.click("Delete", browser.row(key))
    browser.submit()
    browser.click("pages")
    browser.click("Buckets")
    browser.click("Delete", browser.row("pages"))
    browser.submit()
    main.get_by_role("link", name="pages").wait_for(state="detached")
