"""On an emulated machine with Debian 12, every role serves after the installation, Debian's updates and a reboot."""
# runs-alone

import roles
from lab import Lab
from machines import DEBIAN_12

HAS_COMPUTE_HOSTS = False
fetch = DEBIAN_12.build


def story(lab: Lab) -> None:
    roles.install_on_machine(lab, DEBIAN_12)
