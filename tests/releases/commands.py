"""Finds the commands and flags of a program, for `record.py` and for `test_released_interfaces.py`.

A line of `commands.txt` is `COMMAND: WORD...`, where the words are flags, parameters or subcommands. Recording and
checking ask a program in the same way: by the help that it generates from its tables, by the command descriptions of
a small cluster of its own, and by trying each word that neither shows.
"""

import json
import os
import re
import socket
import subprocess
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import rados

Commands = dict[str, set[str]]

FLAG = re.compile(r"(?<![\w-])--?[A-Za-z][\w.-]*\b")
# A parser that gets past the word before these stops at them, so no daemon starts and no command runs.
STOP = ["--no-such-flag"] * 2
DAEMONS = ["loligo mon", "loligo osd", "loligo mds", "loligo cloud", "loligo agent"]
# These have parsers of their own. All other commands are clap's.
HAND_PARSED = [*DAEMONS, "loligo hostnet", "loligo ceph", "loligo rados", "loligo rbd"]
LINKS = "links to loligo"


def flags_of(text: str) -> set[str]:
    """The flags at the starts of a help's lines."""
    return set(FLAG.findall(" ".join(re.findall(r"^ +(-\S+(?: \S+)*)", text, re.MULTILINE)))) - {"--OPTION"}


def described(service: str, descriptions: bytes) -> Iterator[tuple[str, set[str]]]:
    """The commands in an answer to `get_command_descriptions`, with their parameters and each choice of those."""
    for description in json.loads(descriptions).values():
        prefix = [part for part in description["sig"] if isinstance(part, str)]
        parameters = [part for part in description["sig"] if isinstance(part, dict)]
        choices = {f"{p['name']}={c}" for p in parameters for c in p.get("strings", "").split("|") if c}
        yield " ".join([service, *prefix]), {p["name"] for p in parameters} | choices


class Program:
    """A build of loligo with its running cluster."""

    def __init__(self, path: Path, folder: Path) -> None:
        self.path, self.folder = path, folder
        self.conf = folder / "ceph.conf"
        self.env = {"PATH": os.environ["PATH"], "CEPH_CONF": str(self.conf)}

    def says(self, *argv: str) -> str:
        """Runs the program under the name `argv[0]`."""
        done = subprocess.run(
            argv, executable=self.path, cwd=self.folder, env=self.env, input=b"", capture_output=True, timeout=60
        )
        return (done.stdout + done.stderr).decode()

    def clap_commands(self, command: str) -> Iterator[tuple[str, set[str]]]:
        text = self.says(*command.split(), "-h")
        # The program's own help has a heading for each group of commands.
        section = text if command == "loligo" else text.partition("\nCommands:\n")[2].partition("\n\n")[0]
        below = set(re.findall(r"^  ([a-z]\S*)", section, re.MULTILINE)) - {"help"}
        below.update(re.findall(r"[\w-]+", " ".join(re.findall(r"\[alias(?:es)?: (.*)\]$", section, re.MULTILINE))))
        yield command, flags_of(text) | below
        for name in sorted(below):
            if f"{command} {name}" not in HAND_PARSED:
                yield from self.clap_commands(f"{command} {name}")

    def client_commands(self) -> Iterator[tuple[str, set[str]]]:
        yield "loligo ceph", flags_of(self.says("loligo", "ceph", "-h").partition("Local commands:")[0])
        section = self.says("loligo", "rbd", "help").partition("\ncommands:\n")[2].partition("\n\n")[0]
        for name, alias in re.findall(r"^  (\S+(?: [^\s(]+)*)(?: \((.*?)\))?  ", section, re.MULTILINE):
            flags = flags_of(self.says("loligo", "rbd", "help", *name.split()))
            yield from ((f"loligo rbd {spelling}", flags) for spelling in (name, alias) if spelling)

    def service_commands(self) -> Iterator[tuple[str, set[str]]]:
        request = json.dumps({"prefix": "get_command_descriptions"})
        with rados.Rados(conffile=str(self.conf)) as cluster:
            yield from described("ceph", cluster.mon_command(request, b"", timeout=60)[1])
            yield from described("ceph tell osd", cluster.osd_command(0, request, b"", timeout=60)[1])
        for kind in ("mon", "osd", "mds"):
            path = min(self.folder.glob(f"run/*{kind}.*.asok"))
            with socket.socket(socket.AF_UNIX) as admin:
                admin.connect(str(path))
                admin.sendall(request.encode() + b"\0")
                answer = admin.makefile("rb")
                yield from described(f"ceph daemon {kind}", answer.read(int.from_bytes(answer.read(4), "big")))

    def listed(self) -> Commands:
        """All that the program tells of itself."""
        found = [*self.clap_commands("loligo"), *self.clap_commands("loligo mon rebuild")]
        found += [*self.client_commands(), *self.service_commands()]
        usage = self.says("loligo", "cloud", "--help").lower().partition("\ncommands")[2].partition("\n\n")[0]
        for name in sorted(set(re.findall(r"^  ([\w-]+)", usage, re.MULTILINE)) - {"help"}):
            found += self.clap_commands(f"loligo cloud {name}")
        # Its flags change the host's network, so none is tried, and its usage must do.
        found.append(("loligo hostnet", flags_of(self.says("loligo", "hostnet", *STOP))))
        commands: Commands = {}
        for command, words in found:
            commands.setdefault(command, set()).update(words)
        return commands

    def accepts(self, command: str, word: str) -> bool:
        """Tries a word that the program does not list. The error for an unknown word names it."""
        argv = command.split()
        if command == LINKS:
            return self.says(word, "-h") != self.says("loligo", "-h").replace("Usage: loligo", f"Usage: {word}")
        if command in DAEMONS:
            needed = {"cloud": ["--dir", "."], "agent": ["--dir", ".", "--cloud", "-", "--host", "-"]}
            argv += [*needed.get(argv[1], []), word, *STOP]
            return f"unrecognized command-line argument: {word}\n" not in self.says(*argv)
        if command == "loligo rados":
            said = self.says(*argv, word, *["1"] * word.startswith("-"))
            return f"unrecognized command {word};" not in said and "is not in loligo's rados" not in said
        if command == "loligo rbd":
            return f"unrecognised option '{word}'" not in self.says(*argv, "list", word, *STOP)
        if argv[0] != "loligo" or " ".join(argv[:2]) in ("loligo ceph", "loligo rbd", "loligo hostnet"):
            return False
        said = self.says(*argv, word, "-h")
        return "unexpected argument" not in said and "unrecognized subcommand" not in said


@contextmanager
def started(path: Path) -> Iterator[Program]:
    path = path.resolve()
    with tempfile.TemporaryDirectory() as folder:
        try:
            up = [path, "up", "--dir", folder, "--osds", "1", "--osd-size", "1G", "--fs"]
            subprocess.run(up, stdout=subprocess.DEVNULL, check=True)
            yield Program(path, Path(folder))
        finally:
            subprocess.run([path, "down", "--dir", folder], stdout=subprocess.DEVNULL, check=True)


def candidates(program: Program, listed: Commands, sources: dict[str, dict[str, str]]) -> Commands:
    """Words that a release may accept without listing them. Most are string literals of its parsers."""
    files = {f"{crate}/{path}": text for crate, texts in sources.items() for path, text in texts.items()}

    def literals(paths: str, pattern: str = r'"(-{0,2}[A-Za-z][\w.-]*)"') -> set[str]:
        return {word for path, text in files.items() if re.search(paths, path) for word in re.findall(pattern, text)}

    found = {LINKS: literals("^(cli|loligo)/main.rs", r'Some\("([\w-]+)"\) =>')}
    shared = {("-" if len(word) == 1 else "--") + word.replace("_", "-") for word in literals("^runtime/flags.rs")}
    present = {f"loligo {name}" for name in listed["loligo"]}
    for daemon in present & set(DAEMONS):
        usage = set(FLAG.findall(program.says(*daemon.split(), "--help")))
        found[daemon] = usage | shared if daemon in ("loligo mon", "loligo osd") else usage
    if "loligo rados" in present:
        found["loligo rados"] = literals("rados(-cli)?/(mod|lib).rs") | {"-m", "-k"}
        for arm in literals("rados(-cli)?/options.rs", r'(".*") => (?:Text|Number|Switch)'):
            found["loligo rados"].update(FLAG.findall(arm))
        usage = program.says("loligo", "rbd", "help").partition("options of all commands")[2]
        found["loligo rbd"] = flags_of(usage) | {w for w in literals("rbd(-cli)?/settings.rs") if w[0] == "-"}
    hidden = " ".join(literals("^deploy/(args|volume).rs", r"(?m)^ *#\[arg\(.*(?:alias|hide).*"))
    for command in listed:
        if command.startswith(("loligo deploy", "loligo volume")):
            found[command] = {f"--{word}" for word in re.findall(r'"([\w.-]+)"', hidden)}
    return found


def record(path: Path, sources: dict[str, dict[str, str]]) -> list[str]:
    """The lines of `commands.txt`. `sources` has the files of each of the release's crates."""
    with started(path) as program:
        commands = program.listed()
        for command, words in candidates(program, commands, sources).items():
            commands.setdefault(command, set()).update(word for word in words if program.accepts(command, word))
    return [" ".join([f"{command}:", *sorted(words)]) for command, words in sorted(commands.items())]
