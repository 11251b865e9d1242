"""Runs the program that LOLIGO names, and reads its reports."""

import json
import os
import shlex
import subprocess


def loligo(line, stdin=b""):
    done = subprocess.run([os.environ["LOLIGO"], *shlex.split(line)], input=stdin, capture_output=True)
    assert done.returncode == 0, f"FAILED: {line}: {done.stderr.decode()}"
    return done.stdout


def said(line, code):
    """All that a command prints, which must end with this code."""
    words = [os.environ["LOLIGO"], *shlex.split(line)]
    done = subprocess.run(words, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
    assert done.returncode == code, f"FAILED: {line}: {done.stdout}"
    return done.stdout


def report(line):
    return json.loads(loligo(line))


def without(rows, *keys):
    return [{key: value for key, value in row.items() if key not in keys} for row in rows]
