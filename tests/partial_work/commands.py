"""The program's own list of its commands, and why `scenarios.py` need not interrupt some of them."""

import re
import tomllib
from collections.abc import Iterator
from pathlib import Path

from harness.built import LOLIGO
from harness.process import attempt, everything_printed

ENTRIES = tomllib.loads(Path(__file__).with_name("commands.toml").read_text())


def interrupted_elsewhere() -> dict[str, str]:
    """Commands that another test interrupts, each with that test."""
    return {command: test for test, commands in ENTRIES["interrupted_elsewhere"].items() for command in commands}


def without_scenario() -> list[str]:
    kinds = [commands for commands in ENTRIES.values() if isinstance(commands, list)]
    return [command for commands in kinds for command in commands] + list(interrupted_elsewhere())


def help_of(command: str) -> str:
    return everything_printed(attempt(LOLIGO, *command.split(), "-h"))


def below(command: str) -> Iterator[str]:
    """The commands at the leaves of this one."""
    section = re.split(r"\n[Cc]ommands.*\n", help_of(command), maxsplit=1)[1:]
    names = re.findall(r"^  ([a-z][\w-]*)", "".join(section).partition("\n\n")[0], re.MULTILINE)
    # `cloud` is a daemon that also has commands.
    if not names or command == "cloud":
        yield command

    for name in names:
        if name != "help":
            yield from below(f"{command} {name}")


def of_rados() -> set[str]:
    """Its help has lines such as `getxattr OBJECT NAME, rmxattr OBJECT NAME`."""
    usages = re.findall(r"^  ([a-z].*?)(?:  |$)", help_of("rados"), re.MULTILINE)
    return {usage.split()[0] for line in usages for usage in line.split(", ") if usage[0].islower()}


def of_rbd() -> list[str]:
    section = help_of("rbd").partition("\ncommands:\n")[2].partition("\n\n")[0]
    return re.findall(r"^  (\S+(?: [^\s(]+)*)(?: \(.*?\))?  ", section, re.MULTILINE)


def of_radosgw_admin() -> list[str]:
    return re.findall(r"^  ([a-z]+(?: [a-z]+)*)", help_of("radosgw-admin"), re.MULTILINE)


def of_program() -> Iterator[str]:
    """Without their other spellings. `ceph` counts as one: it only hands its commands to the daemons."""
    stock_forms = {"rados": of_rados, "rbd": of_rbd, "radosgw-admin": of_radosgw_admin}
    top = help_of("")
    yield from re.findall(r"`(mon [\w-]+)`", top)

    for name in re.findall(r"^  ([a-z][\w-]*)", top, re.MULTILINE):
        if name in stock_forms:
            yield from (f"{name} {command}" for command in stock_forms[name]())
        elif name == "ceph":
            yield name
        elif name != "help":
            yield from below(name)
