"""Projects and users for the tests of the web page, and a client of the page without a browser."""

import html
import http.client
import os
import re
import urllib.parse

from o_http import LIMIT, Cloud

PASSWORD = "a long password"


def address(admin: Cloud) -> str:
    """DASHBOARD may name another way to the page, such as a proxy."""
    return os.environ.get("DASHBOARD", admin.address)


def add_member(admin: Cloud, name: str, project: str = "") -> str:
    """Makes a user with the role `member` in a new project, and gives the project's id."""
    made = admin.ok("POST", "/identity/v3/projects", {"project": {"name": project or name}})["project"]["id"]
    users = admin.ok("GET", f"/identity/v3/users?name={name}")["users"]
    user = users[0] if users else admin.ok("POST", "/identity/v3/users", {"user": {"name": name, "password": PASSWORD}})["user"]
    role = admin.ok("GET", "/identity/v3/roles?name=member")["roles"][0]
    admin.ok("PUT", f"/identity/v3/projects/{made}/users/{user['id']}/roles/{role['id']}")
    return made


class Client:
    """It keeps the cookie, and the CSRF token of the last page."""

    def __init__(self, host: str, user: str, password: str = PASSWORD) -> None:
        self.host, self.cookie, self.csrf = host, "", ""
        self.ask("/dashboard/login")
        assert self.ask("/dashboard/login", {"user": user, "password": password, "domain": "Default"})[0] == 303
        self.ask("/dashboard/")

    def ask(self, path: str, form: dict[str, str] | None = None, headers: dict[str, str] | None = None) -> tuple[int, str]:
        """Status and body of a GET, or of a form's POST."""
        body = None if form is None else urllib.parse.urlencode({"csrf": self.csrf} | form)
        connection = http.client.HTTPConnection(self.host, timeout=LIMIT)
        connection.request("GET" if form is None else "POST", path, body, {"cookie": self.cookie} | (headers or {}))
        response = connection.getresponse()
        text, self.headers = response.read().decode(), response.headers
        connection.close()
        self.cookie = response.getheader("set-cookie", self.cookie).split(";")[0]
        if token := re.search(r'name="csrf" value="([^"]+)"', text):
            self.csrf = token[1]
        return response.status, text


def links(page: str) -> set[str]:
    """The pages of the dashboard that a page leads to."""
    return {html.unescape(url) for url in re.findall(r'<a [^>]*href="(/dashboard/[^"]*)"', page)}
