"""The tester of restores, which knows no field.

It builds random servers and volumes with the calls of the differential tester, and backs one up. It then changes or
destroys that, restores it, and compares all that the APIs, the host and the disks show with what they showed before.
The restore's result must name each difference.

| Module | Has |
|---|---|
| `site` | the cloud, with new projects for each seed |
| `builder` | the calls that build and change things |
| `observe` | all that can be seen of a server or a volume |
| `judge` | the comparison, and the differences that need no word |
| `ways` | one trip for each way of restoring. A new way is a function in `WAYS` |
"""
