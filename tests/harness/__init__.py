"""What the tests of `tests/integration` share. `docs/develop/testing.md` has an example.

| Module | Has |
|---|---|
| `fixtures` | what a test asks for by name: a shared cluster and its services, or a cluster of its own |
| `hooks` | the namespaces of a run, the long form, and the logs of a failure |
| `cluster`, `cloud` | a folder of `loligo up` with its daemons; a login at its cloud |
| `process`, `wait` | commands, kills, and the one way to wait |
| `built` | where the programs under test are |

The other modules each serve one subject, and say which.
"""
