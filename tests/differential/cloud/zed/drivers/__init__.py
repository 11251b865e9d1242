"""Drivers that do nothing, and succeed where RBD, libvirt and Open vSwitch would."""
