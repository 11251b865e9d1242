#!/usr/bin/python3
"""Records what a release offers: record.py COMMIT PROGRAM, where PROGRAM is that commit's build of loligo.

Commands and flags are asked of the program. Routes, C functions, Rust items and xtask's tasks are read from the
commit's source. The lists go to the folder COMMIT beside this script, and never change afterwards.
"""

import re
import subprocess
import sys
import tomllib
from collections.abc import Iterator
from pathlib import Path, PurePosixPath

import commands
import rust_api

HERE = Path(__file__).resolve().parent


class Source:
    """The files of a commit."""

    def __init__(self, commit: str) -> None:
        self.commit = commit
        self.paths = self.git("ls-tree", "-r", "--name-only", "--full-tree", commit).splitlines()
        manifests = [path for path in self.paths if path.endswith("/Cargo.toml")]
        self.crates = {tomllib.loads(self.read(m))["package"]["name"]: str(PurePosixPath(m).parent) for m in manifests}

    @staticmethod
    def git(*args: str) -> str:
        return subprocess.check_output(["git", "-C", HERE, *args], text=True)

    def read(self, path: str) -> str:
        return self.git("show", f"{self.commit}:{path}")

    def files(self, crate: str) -> dict[str, str]:
        """A crate's files without their tests, by path below `src`. Empty if the commit has no such crate."""
        if crate not in self.crates:
            return {}
        folder = f"{self.crates[crate]}/src/"
        paths = [path for path in self.paths if path.startswith(folder) and path.endswith(".rs")]
        tests = re.compile(r"^#\[cfg\(test\)\]\nmod tests \{", re.MULTILINE)
        return {path.removeprefix(folder): tests.split(self.read(path))[0] for path in paths}


def routes(source: Source) -> Iterator[str]:
    route = re.compile(r'\b(?:(read|get|post|put|delete|of_agent)\(|(Get|Post|Put|Patch|Delete),)\s*"(/[^"]*)"')
    # A service is a crate; in earlier releases it is a folder of cloud-core.
    files = source.files("cloud-core")
    for crate in source.crates:
        if crate.startswith("cloud-"):
            files |= {f"{crate.removeprefix('cloud-')}/{path}": text for path, text in source.files(crate).items()}
    for path, text in files.items():
        service, _, name = path.partition("/")
        if name == "routes.rs":
            for helper, method, pattern in route.findall(text.partition("pub const ROUTES")[2]):
                verb = method or {"read": "get", "of_agent": "post"}.get(helper, helper)
                yield f"{verb.upper()} /{service}{pattern}"


def c_functions(source: Source) -> list[str]:
    """As `nm -D` prints them. A name alone on its line is the argument of a macro that defines the function."""
    text = "".join(source.files("capi").values())
    names = re.findall(r'(?:extern "C" fn |^    (?=\w+,$))((?:rados|rbd)_\w+)', text, re.MULTILINE)
    return sorted(name + "@@LIBRADOS_14.2.0" * name.startswith("rados_") for name in names)


def main() -> None:
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    commit, program = sys.argv[1:]
    source = Source(commit)
    sources = {crate: source.files(crate) for crate in source.crates}
    lists = {
        "commands.txt": commands.record(Path(program), sources),
        "routes.txt": list(routes(source)),
        "c-functions.txt": c_functions(source),
        "rust-api.txt": rust_api.record(sources),
        "xtask.txt": re.findall(r'Task \{\s*name: "([\w-]+)"', sources["xtask"]["main.rs"]),
    }
    (HERE / commit).mkdir(exist_ok=True)
    for name, lines in lists.items():
        print(f"{name}: {len(lines)} lines")
        if lines:
            (HERE / commit / name).write_text("".join(f"{line}\n" for line in lines))


if __name__ == "__main__":
    main()
