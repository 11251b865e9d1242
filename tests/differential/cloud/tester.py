"""Draws sequences at stock, keeps them with its answers, and tells which routes they have reached."""

import functools
import re
from collections.abc import Iterable, Sequence
from dataclasses import replace
from pathlib import Path

from differential.cloud.decks import OPERATIONS, THEMES
from differential.cloud.draw import Draw, simpler
from differential.cloud.sides import PREFIXES, ROOT, Cloud, Loligo
from differential.engine import known, recorded
from differential.engine.calls import REFERENCE, Answer, Call, Names, Transcript
from differential.engine.campaign import Campaign, Finding
from differential.engine.judge import judge
from differential.engine.recorded import Recording
from differential.engine.sides import play, play_call

KNOWN = known.load(Path(__file__).with_name("known.toml"))
RECORDED = Path(__file__).with_name("recorded.jsonl")
ORACLE = "zed"

# Routes that only loligo has, that answer 501 there, or that Zed lacks.
NOT_SHARED = re.compile(
    r"compute \w+ /(?!v2|$).*|compute POST /v2.1/os-volumes_boot"
    r"|identity .*(OS-FEDERATION.*|/totp|/OS-INHERIT/projects/.*/roles/inherited_to_projects)"
    r"|image \w+ /(v2/uploads|v2/info/stores.*|v2|\{anything\})"
    r"|network .*/default-security-group-rules.*"
    r"|placement (PUT|POST|DELETE) .*"
)

# Routes of both that no deck has.
NOT_DRAWN = re.compile(
    # Each side has one host, which must stay.
    r"compute DELETE /v2.1/os-services/.*|compute .*/migrations/\{migration_id\}.*"
    # Stock has no agents, and no host that binds a port.
    r"|network GET /v2.0/(agents/.*|ports/.*/bindings/.*)"
    # A draw can neither sign, nor take a URL apart.
    r"|identity POST /v3/(ec2|s3)tokens|compute GET /v2.1/os-console-auth-tokens/.*"
)


def campaign(ours: Loligo, stock: Cloud | None = None) -> Campaign:
    return Campaign(ours, KNOWN, {ORACLE: stock} if stock else {}, simpler=simpler)


def draw(stock: Cloud, seed: int) -> Recording:
    calls: list[Call] = []
    transcript: Transcript = []
    names = Names(stock.begin(), stock.absent)

    def send(call: Call) -> Answer:
        answer = play_call(stock, call, names)
        assert answer is not None
        calls.append(call)
        transcript.append(answer)

        # The draw only asks whether the call has made a thing.
        made = [name for name in names.values if name.startswith(f"{call.result}.")]
        return replace(answer, results=dict.fromkeys(made, ""))

    Draw(seed, send).run()
    return Recording(f"seed {seed} ({THEMES[seed % len(THEMES)].name})", calls, {ORACLE: transcript})


def cached(folder: Path, stock: Cloud, seed: int) -> Recording:
    """Stock needs far more time for a sequence than loligo, so its answers are kept for the next mend."""
    file = folder / f"{seed}.jsonl"
    if not file.exists():
        folder.mkdir(exist_ok=True)
        recorded.save(file, [draw(stock, seed)])
    return recorded.load(file)[0]


def needed(calls: Sequence[Call]) -> list[Call]:
    """The last call, and the earlier ones that make or change what it uses, directly or not."""
    kept = [calls[-1]]
    for call in reversed(calls[:-1]):
        uses = [scope for later in kept for scope in later.uses]
        named = {name for later in kept for name in REFERENCE.findall(str(later.arguments))}
        if any(change.startswith(scope) for change in call.changes for scope in uses) or f"{call.result}.id" in named:
            kept.insert(0, call)
    return kept


def shrink(run: Campaign, findings: Sequence[Finding]) -> Recording:
    """Each try of the engine plays a whole sequence at stock, so it starts with a good guess."""
    first = min(findings, key=lambda finding: finding.difference.index)
    guess = run.record(first.recording.title, needed(first.recording.calls[: first.difference.index + 1]))
    for difference in judge(guess.calls, play(run.ours, guess.calls), guess.oracles).differences:
        if difference.signature == first.difference.signature:
            return run.shrink([Finding(guess, difference)])
    return run.shrink(findings)


def shared_routes(ours: Loligo) -> set[str]:
    """By our own description of each service, in the newest microversion of Zed, and in the oldest for Nova's proxies."""
    routes = set()
    for service in PREFIXES:
        oldest = {"OpenStack-API-Version": "compute 2.1"}
        for headers in [{}, oldest] if service == "compute" else [{}]:
            description = ours.request(ours.sessions["admin"], service, "GET", f"{ROOT}openapi.json", None, headers).body
            for path, item in description["paths"].items():
                routes |= {f"{service} {method.upper()} {path}" for method in item if method != "parameters"}

    return {route for route in routes if not NOT_SHARED.fullmatch(route)}


@functools.cache
def pattern_of(route: str) -> re.Pattern[str]:
    return re.compile(re.sub(r"\\\{.*?\\\}", "[^/]+", re.escape(route)))


def route_of(operation: str, routes: Iterable[str]) -> str | None:
    """Of several that fit, the one with the fewest parameters."""
    service, method, path = operation.split()[:3]
    path = path.replace(ROOT, "/") if path.startswith(ROOT) else PREFIXES[service].format("{}") + path
    line = f"{service} {method} {path.rstrip('/') or '/'}"
    fitting = [route for route in routes if pattern_of(route).fullmatch(line)]
    return min(fitting, key=lambda route: route.count("{"), default=None)


def coverage(run: Campaign, routes: set[str]) -> str:
    drawn = {route_of(operation.title, routes) for operation in OPERATIONS}
    reached = {route_of(operation, routes) for operation, count in run.succeeded.items() if count} - {None}
    return "\n".join(
        [
            run.summary({operation.title for operation in OPERATIONS}),
            f"{len(reached)} of {len(routes)} routes were reached with success.",
            f"Routes that were never reached: {', '.join(sorted(routes & drawn - reached)) or 'none'}.",
            f"Routes without an operation: {', '.join(sorted(routes - drawn)) or 'none'}.",
        ]
    )
