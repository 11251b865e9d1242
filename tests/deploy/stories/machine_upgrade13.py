"""On an emulated machine with Debian 13, every role serves after an upgrade from the package of LAST_RELEASED."""
# runs-alone

import roles
from lab import Lab
from machines import DEBIAN_13

HAS_COMPUTE_HOSTS = False
fetch = DEBIAN_13.build


def story(lab: Lab) -> None:
    roles.upgrade(lab, DEBIAN_13)
