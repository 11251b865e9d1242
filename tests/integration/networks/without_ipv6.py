"""Runs a command for which socket(AF_INET6, ...) fails, as on a kernel with ipv6.disable=1."""

import ctypes
import errno
import os
import platform
import socket
import struct
import sys

PR_SET_SECCOMP = 22
SECCOMP_MODE_FILTER = ctypes.c_ulong(2)
SYS_SOCKET = {"x86_64": 41, "aarch64": 198}[platform.machine()]

LOAD = 0x20
JUMP_IF_EQUAL = 0x15
RETURN = 0x06
SECCOMP_RET_ERRNO = 0x50000
SECCOMP_RET_ALLOW = 0x7FFF0000

# The call's number is at offset 0, and its first argument at 16.
FILTER = [
    (LOAD, 0, 0, 0),
    (JUMP_IF_EQUAL, 0, 3, SYS_SOCKET),
    (LOAD, 0, 0, 16),
    (JUMP_IF_EQUAL, 0, 1, socket.AF_INET6),
    (RETURN, 0, 0, SECCOMP_RET_ERRNO | errno.EAFNOSUPPORT),
    (RETURN, 0, 0, SECCOMP_RET_ALLOW),
]

code = ctypes.create_string_buffer(b"".join(struct.pack("HBBI", *step) for step in FILTER))
program = struct.pack("HP", len(FILTER), ctypes.addressof(code))
assert ctypes.CDLL(None).prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, program) == 0
os.execvp(sys.argv[1], sys.argv[1:])
