"""What all differential testers share.

A subject draws a sequence of symbolic calls from a seed. Each side plays it by itself, and gives a transcript in
which ids and times are mapped. A pure function then judges our transcript by those of the oracles, which may be
recorded. Later state is compared by further calls that read it, so a subject ends each sequence with such calls.

| Module | Has |
|---|---|
| `calls` | calls, answers, and the names of results |
| `sides` | what a subject implements for each program, and how a sequence is played |
| `judge` | the comparison, and the signature of a difference |
| `known` | a subject's list of known differences, and the manual's table |
| `shrink` | the search for the fewest calls that show a difference |
| `recorded` | sequences with the oracles' answers, which need no stock |
| `campaign` | many sequences, with their coverage and their report |
"""
