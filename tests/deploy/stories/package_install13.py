"""On Debian 13, every role serves a client after the package's installation, and after a reboot."""

import roles

SUITE = "trixie"
story = roles.install_in_container
