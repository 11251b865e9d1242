"""Draws sequences at stock, keeps them with its answers, and tells which routes they have reached."""

import functools
import re
from collections.abc import Collection, Iterable, Sequence
from dataclasses import replace
from pathlib import Path

from differential.cloud.decks import OPERATIONS, theme_of
from differential.cloud.draw import Draw, simpler
from differential.cloud.side_effects import with_side_effects
from differential.cloud.sides import PREFIXES, ROOT, Cloud, Loligo
from differential.cloud.verdicts import ORACLE, CloudCampaign
from differential.engine import known, recorded
from differential.engine.calls import REFERENCE, Answer, Call, Names, Transcript
from differential.engine.campaign import Campaign, Finding
from differential.engine.judge import Difference
from differential.engine.known import Known
from differential.engine.recorded import Recording
from differential.engine.sides import play, play_call

KNOWN = known.load(Path(__file__).with_name("known.toml"))
RECORDED = Path(__file__).with_name("recorded.jsonl")
# What does not fit into CI's time.
RECORDED_LONG = Path(__file__).with_name("recorded_long.jsonl")

# Routes that only loligo has, that answer 501 there, or that Zed lacks.
NOT_SHARED = re.compile(
    r"compute \w+ /(?!v2|$).*|compute POST /v2.1/os-volumes_boot"
    r"|identity .*(OS-FEDERATION.*|/totp|/OS-INHERIT/projects/.*/roles/inherited_to_projects)"
    r"|image \w+ /(v2/uploads|v2/info/stores.*|v2/info/catalog|v2|\{anything\})"
    r"|network .*/default-security-group-rules.*"
    r"|placement (PUT|POST|DELETE) .*"
)

# Routes of both that no deck has.
NOT_DRAWN = re.compile(
    # Each side has one host, which must stay.
    r"compute DELETE /v2.1/os-services/.*|compute .*/migrations/\{migration_id\}.*"
    # Stock has no agents.
    r"|network GET /v2.0/agents/.*"
)


def campaign(ours: Loligo, stock: Cloud | None = None) -> Campaign:
    return CloudCampaign(ours, KNOWN, {ORACLE: stock} if stock else {}, simpler=simpler)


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
    return Recording(f"seed {seed} ({theme_of(seed).name})", calls, {ORACLE: transcript})


def cached(folder: Path, stock: Cloud, seed: int) -> Recording:
    """Stock needs far more time for a sequence than loligo, so its answers are kept for the next mend."""
    file = folder / f"{seed}.jsonl"
    if not file.exists():
        folder.mkdir(exist_ok=True)
        recorded.save(file, [draw(stock, seed)])
    return recorded.load(file)[0]


def needed(calls: Sequence[Call], places: Collection[int]) -> list[Call]:
    """The calls at these places, and the earlier ones that make or change what they use, directly or not."""
    changes = [call.changes for call in with_side_effects(calls)]
    kept: list[Call] = []
    for place in range(max(places), -1, -1):
        call = calls[place]
        uses = tuple(scope for later in kept for scope in later.uses)
        named = {name for later in kept for name in REFERENCE.findall(str(later.arguments))}
        if place in places or any(change.startswith(uses) for change in changes[place]) or f"{call.result}.id" in named:
            kept.insert(0, call)
    return kept


def cut(run: Campaign, findings: Sequence[Finding]) -> Recording:
    """A part of one sequence that shows all these findings. Unlike shrinking, it asks stock only once."""
    whole = findings[0].recording
    places = {finding.difference.index for finding in findings}
    part = run.record(whole.title, needed(whole.calls, places))

    def kinds(differences: Iterable[Difference]) -> set[tuple[str, Known | None]]:
        return {(difference.signature, known.explain(KNOWN, difference)) for difference in differences}

    shown = kinds(run.verdict(part, play(run.ours, part.calls)).differences)
    if shown >= kinds(finding.difference for finding in findings):
        return part

    end = max(places) + 1
    return Recording(whole.title, whole.calls[:end], {ORACLE: whole.oracles[ORACLE][:end]})


def shrink(run: Campaign, findings: Sequence[Finding]) -> Recording:
    """Each try of the engine plays a whole sequence at stock, so it starts with a good guess."""
    first = min(findings, key=lambda finding: finding.difference.index)
    guess = cut(run, [first])
    return run.shrink([Finding(guess, replace(first.difference, index=len(guess.calls) - 1))])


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
