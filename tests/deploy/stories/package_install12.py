"""On Debian 12, every role serves a client after the package's installation, and after a reboot."""

import roles

SUITE = "bookworm"
story = roles.install_in_container
