"""A plugin of pytest: each name below `localhost` is loopback, as for browsers. The C library would ask DNS."""

import socket

plain_getaddrinfo = socket.getaddrinfo


def getaddrinfo(host, *arguments, **options):
    return plain_getaddrinfo("127.0.0.1" if host.endswith(".localhost") else host, *arguments, **options)


socket.getaddrinfo = getaddrinfo
