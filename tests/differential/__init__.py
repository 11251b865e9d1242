"""Differential testers: stock and loligo get the same random calls, and must answer alike.

`engine` knows no subject. Each other folder has one subject's calls, sides and list of known differences.
"""
