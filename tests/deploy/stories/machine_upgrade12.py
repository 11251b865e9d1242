"""On an emulated machine with Debian 12, every role serves after an upgrade from the package of LAST_RELEASED."""
# runs-alone

import roles
from lab import Lab
from machines import DEBIAN_12

HAS_COMPUTE_HOSTS = False
fetch = DEBIAN_12.build


def story(lab: Lab) -> None:
    roles.upgrade(lab, DEBIAN_12)
