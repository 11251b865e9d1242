"""Runs a tutorial of docs/start in one shell, and compares the output with the page's.

In a `console` block, a line that begins with `$ ` is a command, and the lines after it are all that it prints.
`...` stands for any text in a line; alone, for any lines. Blank lines and the width of spaces do not count.
A command with the comment `# repeat until` is repeated. A `toml` block is the file that its first line names.
"""

import os
import re
import signal
import subprocess
import tempfile
import time
from pathlib import Path

PAGES = Path(__file__).resolve().parents[4] / "docs/start"
REPEAT_SECONDS = 120 * int(os.environ.get("PATIENCE", 1))


def steps(page):
    """Each command, with the output that the page shows."""
    for language, block in re.findall(r"^```(\w*)\n(.*?)^```$", page, re.M | re.S):
        if language == "toml":
            name = block.splitlines()[0].removeprefix("# ")
            yield f"cat >{name} <<'END'\n{block}END", ""
        elif language == "console":
            assert block.startswith("$ "), block
            for step in re.split(r"^\$ ", block, flags=re.M)[1:]:
                command, _, shown = step.partition("\n")
                yield command, shown


def lines(text):
    return [" ".join(line.split()) for line in text.splitlines() if line.strip()]


def matches(shown, output):
    def pattern(line):
        return r"(?:.*\n)*" if line == "..." else ".*".join(map(re.escape, line.split("..."))) + r"\n"

    return re.fullmatch("".join(map(pattern, lines(shown))), "".join(f"{line}\n" for line in lines(output))) is not None


def run(page, folder, programs, ssh_config):
    """Runs the page's text in `folder`. `programs` leads the PATH, and ssh reads only `ssh_config`."""
    assert matches("a ...\n...\nd", "a  b\n\nc\nd") and not matches("a", "a\nb") and not matches("a ... c", "a b\nc")
    with tempfile.TemporaryDirectory() as temporary:
        work = Path(temporary)
        (work / "ssh_config").write_text(f"{ssh_config}\nHost *\nBatchMode yes\nLogLevel error\nConnectTimeout 30\n"
                                         f"StrictHostKeyChecking accept-new\nUserKnownHostsFile {work}/known_hosts\n")
        (work / "ssh").write_text(f'#!/bin/sh\nexec /usr/bin/ssh -F {work}/ssh_config "$@"\n')
        (work / "ssh").chmod(0o755)
        of_harness = ("OS_", "CEPH_", "LOLIGO_NO_STEWARD")
        environment = {key: value for key, value in os.environ.items() if not key.startswith(of_harness)}
        environment["PATH"] = f"{work}:{programs}:{environment['PATH']}"
        with subprocess.Popen(["bash"], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, cwd=folder,
                              env=environment) as shell:
            try:
                follow(page, shell, work / "output")
            except BaseException:
                shell.send_signal(signal.SIGKILL)
                raise


def follow(page, shell, output_file):
    def attempt(command):
        print(f"{{ {command}\n}} </dev/null >{output_file} 2>&1; echo $?", file=shell.stdin, flush=True)
        return shell.stdout.readline().strip(), output_file.read_text(errors="replace")

    all_steps = list(steps(page))
    assert all_steps, "the page has no commands"
    for command, shown in all_steps:
        print(f"-- {command.splitlines()[0]}", flush=True)
        deadline = time.monotonic() + REPEAT_SECONDS * ("# repeat until" in command)
        while True:
            status, output = attempt(command)
            if status == "0" and matches(shown, output):
                break
            assert time.monotonic() < deadline, f"{command}\nexit {status}, with:\n{output}\nThe page shows:\n{shown}"
            time.sleep(2)
        print(output, end="", flush=True)
