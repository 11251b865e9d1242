"""The saved cluster with the formats of level 5, and with the guards that are written at every level.

Each part makes its formats (`fill`), and may begin work that is still under way in the archive (`interrupt`). After the
archive is opened, it reports what it finds (`show`), and lets the program act on that (`use`).
"""
