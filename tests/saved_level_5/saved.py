"""All parts of the saved cluster."""

from harness.cloud import Json
from saved_level_5.buckets import Buckets
from saved_level_5.cloud import Cloud
from saved_level_5.hosts import Hosts
from saved_level_5.site import Part, Site
from saved_level_5.steward import Steward
from saved_level_5.storage import Storage


class Saved:
    def __init__(self, site: Site) -> None:
        self.storage = Storage(site)
        self.steward = Steward(site)
        self.hosts = Hosts(site)
        # Each part may build on those before it.
        self.parts: list[Part] = [self.storage, Cloud(site), Buckets(), self.steward, self.hosts]

    def show(self) -> Json:
        return {type(part).__name__: part.show() for part in self.parts}
