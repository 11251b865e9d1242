"""The program has each release's commands and flags, and the client library has each release's C functions."""

import functools

import pytest
from releases.commands import DAEMONS, HAND_PARSED, LINKS, Program

from harness.built import CLIENT_LIB, LOLIGO
from harness.process import run
from harness.releases import RECORDS, releases_since


@pytest.fixture(scope="module")
def program(module_cluster):
    module_cluster.up("--osds 1 --osd-size 1G --fs")
    return Program(LOLIGO.resolve(), module_cluster.dir)


@pytest.fixture(scope="module")
def listed(program):
    """The words of each command, as far as the program tells of them."""
    return {command: set() for command in [LINKS, *HAND_PARSED]} | program.listed()


@pytest.fixture(scope="module")
def accepts(program):
    """Tries a word, once for all releases."""
    return functools.cache(program.accepts)


# Release 0.2 brought the client library.
@pytest.mark.parametrize("release", releases_since("0.2"))
@pytest.mark.parametrize("library", ["librados.so.2", "librbd.so.1"])
def test_the_library_has_the_c_functions_of_a_release(library, release):
    released = (RECORDS / release / "c-functions.txt").read_text().split()
    exported = run("nm --dynamic --defined-only --format=just-symbols", CLIENT_LIB / library).split()
    assert sorted(set(released) - set(exported)) == []


@pytest.mark.parametrize("command", [LINKS, *DAEMONS, "loligo rados", "loligo rbd", "loligo deploy"])
def test_the_probe_refuses_an_unknown_word(accepts, command):
    """If the words of a refusal changed, the probe would pass everything."""
    assert not accepts(command, "--never-a-flag")


@pytest.mark.parametrize("release", releases_since("0.1"))
def test_the_program_has_the_commands_and_flags_of_a_release(listed, accepts, release):
    lines = (RECORDS / release / "commands.txt").read_text().splitlines()
    assert lines

    lost = []
    for line in lines:
        command, _, words = line.partition(":")
        if command not in listed:
            lost.append(command)
            continue

        for word in words.split():
            if word not in listed[command] and not accepts(command, word):
                lost.append(f"{command}: {word}")

    assert lost == []
