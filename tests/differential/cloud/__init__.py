"""The differential tester of the cloud: stock Zed and loligo get the same random calls.

| Module | Has |
|---|---|
| `decks`, `templates` | the operations of each service, and their language |
| `draw` | the choice of operations, callers and things |
| `world` | the projects, users and networks that each sequence starts with |
| `sides`, `facts` | how each cloud is asked, and what is compared of an answer |
| `verdicts` | the traits that tell the cause of a difference |
| `zed` | stock's services |
| `tester` | recordings, their shrinking, and the coverage of routes |
"""
