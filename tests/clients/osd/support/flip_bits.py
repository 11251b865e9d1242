"""flip_bits.py FILE TEXT [NTH]: flips a bit wherever a sparse file has the text, or only at its NTH place.

It fails if the file does not have the text. With `none` for NTH, that is all it does.
"""

import mmap
import os
import sys
from collections.abc import Iterator


def places(fd: int, text: bytes) -> Iterator[int]:
    contents, end = mmap.mmap(fd, 0, prot=mmap.PROT_READ), 0
    while True:
        try:
            start = os.lseek(fd, end, os.SEEK_DATA)
        except OSError:
            return
        end = os.lseek(fd, start, os.SEEK_HOLE)
        found = contents.find(text, start, end)
        while found >= 0:
            yield found
            found = contents.find(text, found + 1, end)


def main(path: str, text: str, nth: str | None = None) -> None:
    fd = os.open(path, os.O_RDWR)
    found = list(places(fd, text.encode()))
    if not found:
        sys.exit(f"{path} does not have {text}")
    if nth == "none":
        return
    for offset in found if nth is None else [found[int(nth)]]:
        os.pwrite(fd, bytes([text.encode()[0] ^ 4]), offset)
    os.fsync(fd)


main(*sys.argv[1:])
