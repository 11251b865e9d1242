"""Debian's Horizon on loopback, for the cloud of `loligo up --dir D`. By hand: horizon_server.py D PORT."""

import os
import socketserver
import sys
import warnings
from wsgiref import simple_server

from o_http import openrc


class Server(socketserver.ThreadingMixIn, simple_server.WSGIServer):
    daemon_threads = True


class QuietHandler(simple_server.WSGIRequestHandler):
    def log_message(self, *_: object) -> None:
        pass


def horizon(folder: str, port: int = 0) -> simple_server.WSGIServer:
    """Its settings are Debian's, but for the cloud's address."""
    # Its policy files bring hundreds of warnings, and its settings switch filters off.
    warnings.showwarning = lambda *_: None
    os.environ["DJANGO_SETTINGS_MODULE"] = "openstack_dashboard.settings"
    from django.conf import settings
    from django.contrib.staticfiles.handlers import StaticFilesHandler
    from django.core.wsgi import get_wsgi_application

    settings.OPENSTACK_KEYSTONE_URL = openrc(folder)["OS_AUTH_URL"]
    settings.ALLOWED_HOSTS = ["127.0.0.1"]
    application = StaticFilesHandler(get_wsgi_application())
    return simple_server.make_server("127.0.0.1", port, application, Server, QuietHandler)


if __name__ == "__main__":
    horizon(sys.argv[1], int(sys.argv[2])).serve_forever()
