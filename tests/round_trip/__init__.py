"""The tester of restores, which knows no field.

It builds random servers, volumes, buckets and files, mostly with the calls of the differential testers, and backs
them up. It then changes or destroys them, restores them, and compares all that the APIs, the host, the disks and a
mount show with what they showed before. The restore's result must name each difference.

| Module | Has |
|---|---|
| `site` | the cloud with its S3 and its file system, and new projects for each seed |
| `builder`, `observe` | the calls that build and change things in the cloud, and all that can be seen of those |
| `tenant` | the same for S3, Swift, IAM and topics |
| `files` | the draws of a tree of files |
| `judge` | the comparisons, and the differences that need no word |
| `trip`, `storage_ways`, `whole_ways` | the trips of a server or a volume, of a bucket or a folder, and of everything |
| `ways` | the table of those. A new way is a row in `WAYS` |
"""
