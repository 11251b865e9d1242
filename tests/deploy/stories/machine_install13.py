"""On an emulated machine with Debian 13, every role serves after the installation, Debian's updates and a reboot."""
# runs-alone

import roles
from lab import Lab
from machines import DEBIAN_13

HAS_COMPUTE_HOSTS = False
fetch = DEBIAN_13.build


def story(lab: Lab) -> None:
    roles.install_on_machine(lab, DEBIAN_13)
