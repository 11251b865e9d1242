"""The trips of a server or a volume: build, back up, change or destroy, restore, and compare."""

import json
import re
from collections.abc import Callable
from dataclasses import replace

from differential.engine.calls import Answer, Call, Names
from differential.engine.sides import play_call
from harness import process
from harness.backups import API
from harness.built import LOLIGO
from harness.cluster import loligo
from harness.wait import wait_for, wait_until
from round_trip import observe
from round_trip.builder import Builder
from round_trip.judge import Result, judge, judge_others
from round_trip.observe import Part, Sight
from round_trip.site import STORE, Site

# All that the manual lets a restore leave out although nothing that it needs has gone.
LIMITS = re.compile(r"trunk_details|only the network's owner may choose it|disallowed by policy")
# The action that ends each status in which a server cannot be stopped.
RESUMPTIONS = {"PAUSED": "unpause", "SUSPENDED": "resume", "RESCUE": "unrescue"}


class Refused(Exception):
    """The restore was not made, and has said why."""


class Trip:
    def __init__(self, site: Site, seed: int) -> None:
        self.site = site
        self.names = Names(site.begin(), site.absent)
        self.builder = Builder(seed, self.send)
        self.random = self.builder.random
        self.member = site.users["member_a"]
        self.log: list[str] = []

        self.by_member = self.random.random() < 0.6
        # Calls were drawn between the backup and the restore, which may have taken away what it needs.
        self.is_disturbed = False
        self.backup = ""

    def send(self, call: Call) -> Answer:
        self.log.append(f"{call.caller} {call.operation} {dict(call.arguments)}")
        answer = play_call(self.site, call, self.names)
        assert answer is not None
        self.log[-1] = f"{answer.outcome} {self.log[-1]}"

        made = [name for name in self.names.values if name.startswith(f"{call.result}.")]
        return replace(answer, results=dict.fromkeys(made, ""))

    def see(self, kind: str, item: str) -> Sight:
        return observe.see_server(self.site, item) if kind == "server" else Sight(None, [], [observe.see_volume(self.site, item)])

    def build(self, kind: str) -> str:
        subject = self.builder.subject = self.builder.make_server() if kind == "server" else self.builder.make_volume()
        self.builder.change(self.random.randrange(3, 12 if kind == "server" else 6))
        self.builder.take_away("image")
        item = self.names.value(f"{subject.name}.id")
        observe.scribble(self.site, self.see(kind, item), self.random)
        return item

    def save(self, kind: str) -> Sight:
        """Builds a server or a volume, and backs it up."""
        item = self.build(kind)
        loligo("backup create", f"{kind}:{item}", "--store", STORE)
        [listed] = wait_until("the backup to be listed", lambda: self.member.backups(f"item_id={item}"))
        self.backup = listed["id"]
        self.log.append(f"backup of {kind} {item}")
        return self.see(kind, item)

    def disturb(self, saved: Sight) -> None:
        observe.scribble(self.site, saved, self.random)
        if self.random.random() < 0.5:
            self.is_disturbed = True
            self.builder.change(self.random.randrange(2, 6))

    def act(self, server: str, action: str) -> None:
        self.site.ask("compute", "POST", f"/servers/{server}/action", {action: None})
        self.site.settle()

    def confirm_resize(self, server: str) -> None:
        """As in Nova, a confirmation shows no task. So a drawn one may be under way, and this one is then refused."""
        self.site.request("admin", "compute", "POST", f"/servers/{server}/action", {"confirmResize": None})

        def is_resized() -> bool:
            return self.site.ask("compute", "GET", f"/servers/{server}")["server"]["status"] == "VERIFY_RESIZE"

        wait_for("the confirmation of a resize", is_resized, False)

    def stop_all(self) -> None:
        for server in self.site.servers():
            if server["locked"]:
                self.act(server["id"], "unlock")
            if server["status"] in RESUMPTIONS:
                self.act(server["id"], RESUMPTIONS[server["status"]])
            if server["status"] == "VERIFY_RESIZE":
                self.confirm_resize(server["id"])

        for server in self.site.servers():
            if server["status"] == "ACTIVE":
                self.act(server["id"], "os-stop")

    def destroy(self, saved: Sight) -> None:
        """Ports and volumes may outlive their server."""
        if saved.server:
            self.site.ask("compute", "DELETE", f"/servers/{saved.server.id}")
            self.site.settle()

        for card in saved.cards:
            if self.random.random() < 0.7:
                self.site.request("admin", "network", "DELETE", f"/ports/{card.id}")
        for disk in saved.disks:
            if "volume" in disk.facts and (not saved.server or self.random.random() < 0.7):
                self.site.request("admin", "volume", "DELETE", f"/volumes/{disk.id}?cascade=true")

        self.site.settle()
        self.log.append("destroyed")

    def take_away(self, saved: Sight) -> None:
        """Deletes some of what a restore needs, and gives some addresses to other ports."""
        self.is_disturbed = True
        self.builder.take_away("floatingip", "security_group", "server_group", "keypair", "network")

        for card in saved.cards:
            if self.random.random() < 0.4:
                port = {key: card.facts["port"][key] for key in ("network_id", "fixed_ips", "project_id")}
                self.site.request("admin", "network", "POST", "/ports", {"port": port})

    def restore_by_api(self, mode: str, disk: str) -> Result:
        request = {"backup_id": self.backup, "mode": mode} | ({"disk": disk} if disk else {})
        status, body = self.member.ask("POST", f"{API}/restores", request)
        if status != 202:
            assert status < 500, f"{status} {body}"
            raise Refused(json.dumps(body))

        ended = self.member.ended(body["restore"])
        if ended["status"] != "done":
            raise Refused(ended["reason"])

        left_out = ended.get("left_out", [])
        return Result(not left_out, left_out, ended["notes"], ended["item_id"])

    def restore_by_command(self, mode: str, disk: str) -> Result:
        """The administrator's. What it makes anew goes into the member's project."""
        openrc = self.member.write_openrc(self.site.folder / "openrc")
        words = ["--in-place"] if mode == "in_place" else ["--new", "--openrc", openrc]
        words += ["--disk", disk] if disk else []

        ended = process.attempt(LOLIGO, "backup", "restore", self.backup, "--store", STORE, "--json", *words)
        if not ended.stdout or not json.loads(ended.stdout)["restored"]:
            raise Refused(ended.stderr)
        return Result.of_command(ended)

    def restore(self, saved: Sight, mode: str, disk: Part | None = None) -> list[str]:
        """Gives what is wrong with the result."""
        is_in_place = mode == "in_place"
        waiting = {port["id"] for port in self.site.ports() if not port["device_id"]}
        involved = {part.id for part in saved.parts() if is_in_place or part.id in waiting}
        others = observe.see_others(self.site, involved)

        self.log.append(f"restore {mode} {disk.device if disk else ''} by {'the member' if self.by_member else 'the command'}")
        try:
            result = (self.restore_by_api if self.by_member else self.restore_by_command)(mode, disk.device if disk else "")
        except Refused as refusal:
            self.log.append(f"refused: {refusal}")
            wrong = [] if self.is_disturbed else [f"it was refused: {refusal}"]
            return wrong + judge_others(others, observe.see_others(self.site, involved))

        self.site.settle()
        self.log += [f"left out: {text}" for text in result.left_out] + [f"note: {text}" for text in result.notes]
        wrong = self.compare(saved, result, is_in_place, disk) + judge_others(others, observe.see_others(self.site, involved))

        if result.is_whole == bool(result.left_out):
            wrong.append("its status does not say whether it is whole")
        if not self.is_disturbed:
            wrong += [f"it has left out without need: {text}" for text in result.left_out if not LIMITS.search(text)]
        return wrong

    def compare(self, saved: Sight, result: Result, is_in_place: bool, disk: Part | None) -> list[str]:
        if saved.server and not disk:
            return judge(saved, self.see("server", saved.server.id if is_in_place else result.item), result, is_in_place)

        before = disk or saved.disks[0]
        if is_in_place and "volume" not in before.facts:
            # A resize may have grown it.
            is_same = observe.content(self.site, before.image)["blocks"] == before.facts["content"]["blocks"]
            return [] if is_same else [f"the content of {before.device} differs"]

        after = observe.see_volume(self.site, before.id if is_in_place else result.item)
        return judge(Sight(None, [], [before]), Sight(None, [], [after]), result, is_in_place)


def in_place(kind: str) -> Callable[[Trip], list[str]]:
    def way(trip: Trip) -> list[str]:
        saved = trip.save(kind)
        trip.disturb(saved)
        trip.stop_all()
        return trip.restore(saved, "in_place")

    return way


def after_deletion(kind: str) -> Callable[[Trip], list[str]]:
    def way(trip: Trip) -> list[str]:
        saved = trip.save(kind)
        if trip.random.random() < 0.3:
            trip.disturb(saved)
        trip.destroy(saved)
        if trip.random.random() < 0.4:
            trip.take_away(saved)
        return trip.restore(saved, "new")

    return way


def as_copy(trip: Trip) -> list[str]:
    saved = trip.save("server")
    trip.disturb(saved)
    return trip.restore(saved, "new")


def one_disk(trip: Trip) -> list[str]:
    saved = trip.save("server")
    trip.disturb(saved)
    trip.stop_all()
    disk = trip.random.choice([disk for disk in saved.disks if "content" in disk.facts])
    return trip.restore(saved, trip.random.choice(["in_place", "new"]), disk)
