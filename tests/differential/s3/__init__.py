"""The differential tester of S3, Swift, IAM and STS. `docs/develop/s3-differential.md` says how to run it.

| Module | Has |
|---|---|
| `wire`, `answers` | signatures and a small HTTP client; responses as facts |
| `stores`, `servers` | loligo, radosgw and MinIO as sides, and their processes |
| `iam_model`, `iam_shapes`, `s3_model` | the oracles for what neither program has, by botocore's models |
| `script`, `inputs` | how calls are written down, and the parameters and headers that are drawn |
| `objects`, `versions`, `uploads`, `buckets`, `access`, `ownership`, `swift`, `iam` | the themes. A sequence has one |
| `policies`, `dialects` | the grammar of policies, and their wording for each oracle |
| `themes` | the sequence of a seed |
"""
