"""The differential tester of S3, Swift, IAM and STS. `docs/develop/s3-differential.md` says how to run it.

| Module | Has |
|---|---|
| `wire`, `answers` | signatures and a small HTTP client; responses as facts |
| `stores`, `servers` | loligo, radosgw and MinIO as sides, and their processes |
| `iam_model` | the oracle for IAM, which follows AWS's documentation |
| `script`, `inputs` | how calls are written down, and the parameters and headers that are drawn |
| `objects`, `versions`, `uploads`, `buckets`, `access`, `swift`, `iam` | the themes, of which each sequence has one |
| `policies` | the grammar of policies |
| `themes` | the sequence of a seed |
"""
