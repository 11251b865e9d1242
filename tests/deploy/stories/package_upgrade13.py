"""On Debian 13, every role serves a client after an upgrade from the package of LAST_RELEASED."""

import roles

SUITE = "trixie"
story = roles.upgrade
