"""Users for the tests of the web page, and a client of the page without a browser."""

import contextlib
import html
import http.client
import re
import urllib.parse

from harness.cloud import Login
from harness.wait import LIMIT_SECONDS

PASSWORD = "a long password"


def add_member(admin: Login, name: str, project: str = "") -> str:
    """Gives a new or existing user the role `member` in a new project. Returns the project's id."""
    made = admin.ok("POST", "/identity/v3/projects", {"project": {"name": project or name}})["project"]["id"]
    if users := admin.ok("GET", f"/identity/v3/users?name={name}")["users"]:
        user = users[0]
    else:
        user = admin.ok("POST", "/identity/v3/users", {"user": {"name": name, "password": PASSWORD}})["user"]

    [role] = admin.ok("GET", "/identity/v3/roles?name=member")["roles"]
    admin.ok("PUT", f"/identity/v3/projects/{made}/users/{user['id']}/roles/{role['id']}")
    return made


class Client:
    """It keeps the cookie, the headers of the last answer, and the CSRF token of the last page."""

    def __init__(self, host: str, user: str, password: str = PASSWORD) -> None:
        self.host = host
        self.cookie = ""
        self.csrf = ""

        self.ask("/dashboard/login")
        status, _ = self.ask("/dashboard/login", {"user": user, "password": password, "domain": "Default"})
        assert status == 303, f"{user} cannot log in"
        self.ask("/dashboard/")

    def ask(self, path: str, form: dict[str, str] | None = None, headers: dict[str, str] | None = None) -> tuple[int, str]:
        """Status and body of a GET, or of a form's POST."""
        body = None if form is None else urllib.parse.urlencode({"csrf": self.csrf} | form)
        with contextlib.closing(http.client.HTTPConnection(self.host, timeout=LIMIT_SECONDS)) as connection:
            connection.request("GET" if form is None else "POST", path, body, {"cookie": self.cookie} | (headers or {}))
            response = connection.getresponse()
            text = response.read().decode()

        self.headers = response.headers
        self.cookie = response.getheader("set-cookie", self.cookie).split(";")[0]
        if token := re.search(r'name="csrf" value="([^"]+)"', text):
            self.csrf = token[1]

        return response.status, text


def links(page: str) -> set[str]:
    """The pages of the dashboard that a page leads to."""
    return {html.unescape(url) for url in re.findall(r'<a [^>]*href="(/dashboard/[^"]*)"', page)}
