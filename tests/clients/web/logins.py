"""See logins.sh."""

import os
import re
import signal
import subprocess

from cluster import FOLDER, SCRATCH, check, loligo, send
from glewlwyd import Provider
from o_http import openrc
from playwright.sync_api import expect

from harness.browser import TIMEOUT_MS, chromium

expect.set_options(timeout=TIMEOUT_MS)
RC = openrc(FOLDER)
URL = RC["OS_AUTH_URL"].split("/identity")[0] + "/dashboard/"
provider = Provider(SCRATCH, os.environ["PROVIDER"])
for client in "cloud", "another":
    provider.add_client(client, f"{URL}sso/callback")
for user, groups in ("ann", ["shop", "unknown"]), ("joe", ["unknown"]), ("admin2", ["shop"]):
    provider.add_user(user, groups)


def openstack(line, env=RC, code=0):
    done = subprocess.run(["openstack", *line.split()], env=os.environ | env, capture_output=True, text=True)
    assert done.returncode == code, done.stderr
    return done.stdout + done.stderr


def by_provider(user, code, client="cloud"):
    env = {
        "OS_AUTH_TYPE": "v3oidcpassword", "OS_AUTH_URL": RC["OS_AUTH_URL"], "OS_CACERT": str(SCRATCH / "ca.pem"),
        "OS_IDENTITY_PROVIDER": "staff", "OS_PROTOCOL": "openid", "OS_CLIENT_ID": client, "OS_CLIENT_SECRET": "its-secret",
        "OS_ACCESS_TOKEN_ENDPOINT": f"{provider.url}/api/oidc/token", "OS_OPENID_SCOPE": "openid",
        "OS_USERNAME": user, "OS_PASSWORD": "long enough", "OS_PROJECT_NAME": "shop", "OS_PROJECT_DOMAIN_NAME": "Default",
    }
    return openstack("server list", env, code)


(SCRATCH / "disk").write_bytes(b"x" * 4096)
for line in [
    "project create shop", "group create shop", "role add --group shop --project shop member",
    "user create --password p --project shop admin2", "group add user shop admin2",
    f"image create --public --file {SCRATCH}/disk disk",
]:
    openstack(line)
openstack("--os-compute-api-version 2.37 server create --image disk --flavor 1 --nic none one",
          RC | {"OS_USERNAME": "admin2", "OS_PASSWORD": "p", "OS_PROJECT_NAME": "shop"})

with chromium(ignore_https_errors=True) as browser:
    page, main = browser.page, browser.page.locator("main")

    print("-- single sign-on")
    page.goto(f"{URL}sso/callback?code=x&state=another")
    expect(main).to_contain_text("not begun in this browser")
    page.goto(URL)
    check(browser, "login-sso")
    browser.click("Log in with staff")
    page.locator("#username").fill("ann")
    page.locator("#password").fill("long enough")
    page.keyboard.press("Enter")
    page.get_by_role("button", name="Continue").first.click()
    page.wait_for_url(URL)
    # The provider's page asks whether somebody is logged in.
    browser.errors[:] = [error for error in browser.errors if not error.startswith(provider.url)]
    browser.sees("body", "ann")
    browser.sees("main", "one")

    print("-- the same by the command line")
    assert " one " in by_provider("ann", 0)
    assert "refuses the login" in by_provider("ann", 1, client="another")
    assert "in no group" in by_provider("joe", 1)
    assert "Another user is called admin2" in by_provider("admin2", 1)

    print("-- graphs outlast a restart")
    browser.go("Servers")
    browser.click("one")
    browser.click("Graphs")
    line = page.locator("path.series1").first
    expect(line).to_have_attribute("d", re.compile("^M"), timeout=120_000)
    check(browser, "graphs")
    graphs = page.url
    page.goto("about:blank")
    for daemon in "cloud", "agent":
        send(daemon, signal.SIGKILL)
    loligo("up", "--dir", FOLDER)
    page.goto(graphs)
    assert line.get_attribute("d").startswith("M")

    print("-- who leaves the group at the provider loses the project")
    provider.ask("PUT", "user/ann", provider.ask("GET", "user/ann") | {"groups": ["unknown"]})
    by_provider("ann", 1)
    page.goto(URL)

    print("-- TOTP")
    login = {"User": "admin2", "Password": "p"}
    browser.submit(login)
    page.goto(f"{URL}password")
    browser.click("Set up an authenticator")
    check(browser, "totp")
    secret = page.get_by_label("Secret", exact=True).input_value()

    def passcode():
        return {"Passcode": subprocess.check_output(["oathtool", "--totp", "--base32", secret], text=True).strip()}

    browser.submit({"Passcode": "1", "Password": "p"})
    expect(main).to_contain_text("The passcode is wrong")
    browser.submit({"Password": "p"} | passcode())
    browser.submit(login)
    expect(page.get_by_role("alert")).to_contain_text("needs a second factor")
    browser.submit(login | passcode())
    browser.sees("body", "admin2")
