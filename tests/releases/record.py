#!/usr/bin/python3
"""Records what a release offers: record.py NUMBER COMMIT PROGRAM LIBRARY, with that commit's builds.

Commands, flags and routes are asked of the program, and C functions of the client library. Rust items and xtask's tasks
are read from the commit's source. The lists go to the folder NUMBER beside this script, and never change afterwards.
"""

import re
import subprocess
import sys
import tomllib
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


def routes(program: str) -> list[str]:
    return subprocess.check_output([program, "routes"], text=True).splitlines()


def c_functions(library: str) -> list[str]:
    symbols = subprocess.check_output(["nm", "--dynamic", "--defined-only", "--format=just-symbols", library], text=True)
    return sorted(name for name in symbols.split() if name.startswith(("rados_", "rbd_")))


def main() -> None:
    if len(sys.argv) != 5:
        sys.exit(__doc__)
    number, commit, program, library = sys.argv[1:]
    source = Source(commit)
    sources = {crate: source.files(crate) for crate in source.crates}
    lists = {
        "commands.txt": commands.record(Path(program), sources),
        "routes.txt": routes(program),
        "c-functions.txt": c_functions(library),
        "rust-api.txt": rust_api.record(sources),
        "xtask.txt": re.findall(r'Task \{\s*name: "([\w-]+)"', sources["xtask"]["main.rs"]),
    }
    (HERE / number).mkdir(exist_ok=True)
    for name, lines in lists.items():
        print(f"{name}: {len(lines)} lines")
        if not lines:
            sys.exit(f"nothing was found for {name}: has the form of the source changed?")
        (HERE / number / name).write_text("".join(f"{line}\n" for line in lines))
    compiled = sorted(path.relative_to(HERE) for path in HERE.glob("*/rust-api.txt"))
    (HERE / "rust-api.txt").write_text("".join(f'include!("{path}");\n' for path in compiled))


if __name__ == "__main__":
    main()
