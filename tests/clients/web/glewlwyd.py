"""Glewlwyd, unpacked in a folder, as a provider of OpenID Connect."""

import atexit
import http.cookiejar
import json
import shutil
import socket
import ssl
import subprocess
import urllib.error
import urllib.request

from o_http import wait

TYPES = {"html": "text/html", "css": "text/css", "js": "application/javascript", "json": "application/json"}
LIST = {"multiple": True, "read": True, "write": True, "profile-read": True, "profile-write": False}


class Provider:
    def __init__(self, folder, url):
        self.url, own, port = url, folder / "provider", int(url.rsplit(":", 1)[1])
        shutil.copytree("/usr/share/glewlwyd/webapp", folder / "pages", ignore=shutil.ignore_patterns("config.json"))
        shutil.copy("/usr/share/glewlwyd/templates/config.json", folder / "pages")
        with open(own / "usr/share/dbconfig-common/data/glewlwyd/install/sqlite3") as schema:
            subprocess.run(["sqlite3", folder / "db"], stdin=schema, check=True)
        modules = {"user": "user", "client": "client", "user_auth_scheme": "scheme", "plugin": "plugin"}
        options = {f"{kind}_module_path": f"{own}/usr/lib/glewlwyd/{name}" for kind, name in modules.items()} | {
            "port": port, "bind_address": "127.0.0.1", "external_url": url, "login_url": "login.html", "api_prefix": "api",
            "static_files_path": f"{folder}/pages/", "log_mode": "console", "log_level": "WARNING", "cookie_secure": 1,
            "admin_scope": "g_admin", "profile_scope": "g_profile", "hash_algorithm": "SHA512", "use_secure_connection": True,
            "secure_connection_key_file": f"{folder}/provider.key", "secure_connection_pem_file": f"{folder}/provider.pem",
        }
        types = ", ".join(f'{{extension = ".{end}"; mime_type = "{kind}"}}' for end, kind in TYPES.items())
        lines = [f"{name} = {json.dumps(value)}" for name, value in options.items()]
        lines += [f'database = {{type = "sqlite3"; path = "{folder}/db"}}', f"static_files_mime_types = ({types})"]
        (folder / "provider.conf").write_text("\n".join(lines) + "\n")
        self.process = subprocess.Popen([own / "usr/bin/glewlwyd", "-c", folder / "provider.conf"])
        atexit.register(self.process.kill)
        wait("the provider listens", lambda: socket.socket().connect_ex(("127.0.0.1", port)), 0)

        tls = urllib.request.HTTPSHandler(context=ssl.create_default_context(cafile=folder / "ca.pem"))
        self.opener = urllib.request.build_opener(tls, urllib.request.HTTPCookieProcessor(http.cookiejar.CookieJar()))
        self.ask("POST", "auth", {"username": "admin", "password": "password"})
        users = self.ask("GET", "mod/user/database")
        users["parameters"]["data-format"] |= {"groups": LIST, "login": LIST | {"multiple": False}}
        self.ask("PUT", "mod/user/database", users)
        self.ask("PUT", "mod/user/database/reset")
        self.ask("PUT", "scope/openid", self.ask("GET", "scope/openid") | {"password_required": True})
        enabled = ["auth-type-code-enabled", "auth-type-password-enabled", "auth-type-refresh-enabled", "allow-non-oidc"]
        enabled += ["pkce-allowed", "pkce-required", "introspection-revocation-allowed"]
        parameters = dict.fromkeys([*enabled, "introspection-revocation-allow-target-client"], True) | {
            "iss": f"{url}/api/oidc", "jwt-type": "rsa", "jwt-key-size": "256", "subject-type": "public",
            "key": (folder / "provider.key").read_text(), "allowed-scope": ["openid"], "access-token-duration": 3600,
            "cert": subprocess.check_output(["openssl", "pkey", "-pubout", "-in", folder / "provider.key"], text=True),
            "claims": [{"name": key, "user-property": key, "type": "string", "mandatory": True} for key in ("login", "groups")],
        }
        self.ask("POST", "mod/plugin", {"module": "oidc", "name": "oidc", "parameters": parameters})

    def ask(self, method, path, body=None):
        data, headers = body and json.dumps(body).encode(), {"content-type": "application/json"}
        try:
            with self.opener.open(urllib.request.Request(f"{self.url}/api/{path}", data, headers, method=method)) as response:
                return json.loads(response.read() or "null")
        except urllib.error.HTTPError as error:
            raise AssertionError(f"{path}: {error.code} {error.read()}") from error

    def add_client(self, name, callback):
        self.ask("POST", "client", {
            "client_id": name, "name": name, "confidential": True, "password": "its-secret", "redirect_uri": [callback],
            "authorization_type": ["code", "password"], "token_endpoint_auth_method": ["client_secret_basic"],
        })

    def add_user(self, name, groups):
        user = {"username": name, "login": name, "password": "long enough", "scope": ["openid"], "groups": groups}
        self.ask("POST", "user", user)
