"""On Debian 12, every role serves a client after an upgrade from the package of LAST_RELEASED."""

import roles

SUITE = "bookworm"
story = roles.upgrade
