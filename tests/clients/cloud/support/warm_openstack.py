#!/usr/bin/python3 -IS
"""Debian's `openstack`, forked from a server that has its modules loaded. Beside Heat it has twenty plugins, and
takes four seconds to start.

usage: warm_openstack.py --serve; then the same with the arguments of `openstack`
"""

import contextlib
import gc
import importlib
import io
import json
import os
import socket
import sys

SOCKET = "/run/warm-openstack"


def serve(listener):
    importlib.import_module("site").main()
    shell = importlib.import_module("openstackclient.shell")

    # A command that only prints loads all plugins.
    with contextlib.redirect_stdout(io.StringIO()):
        shell.main(["module", "list"])
    gc.freeze()

    while True:
        connection, _ = listener.accept()
        if os.fork() == 0:
            request, streams, _, _ = socket.recv_fds(connection, 1 << 20, 3)
            arguments, environment, folder = json.loads(request)
            for number, stream in enumerate(streams):
                os.dup2(stream, number)
            os.environ.clear()
            os.environ.update(environment)
            os.chdir(folder)
            importlib.import_module("logging").getLogger().handlers.clear()

            try:
                status = shell.main(arguments)
            except SystemExit as end:
                status = end.code
            sys.stdout.flush()
            connection.send(b"1" if status else b"0")
            os._exit(0)
        connection.close()
        os.wait()


endpoint = socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET)
if sys.argv[1:] == ["--serve"]:
    endpoint.bind(SOCKET)
    endpoint.listen()
    if os.fork() == 0:
        serve(endpoint)
else:
    endpoint.connect(SOCKET)
    socket.send_fds(endpoint, [json.dumps([sys.argv[1:], dict(os.environ), os.getcwd()]).encode()], [0, 1, 2])
    sys.exit(int(endpoint.recv(1) or 1))
