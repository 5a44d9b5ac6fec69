"""Compares Python's read of 1 KB with that of a plain file, in turns. "make bench-embedded" runs it."""

from __future__ import annotations

import os
import statistics
import tempfile
import time
from collections.abc import Callable

import stardust

NAMES = [f"/file{number}" for number in range(2000)]


def microseconds(read: Callable[[str], bytes]) -> float:
    began = time.perf_counter()
    for name in NAMES:
        assert len(read(name)) == 1000
    return (time.perf_counter() - began) / len(NAMES) * 1e6


def read_plain(name: str) -> bytes:
    with open(directory + name, "rb") as file:
        return file.read()


with tempfile.TemporaryDirectory() as directory, stardust.Database(directory + "/db") as db:
    with db.transaction() as tx:
        for path in NAMES:
            content = os.urandom(1000)
            tx.write_bytes(path, content)
            with open(directory + path, "wb") as plain:
                plain.write(content)
    rounds = [(microseconds(db.read_bytes), microseconds(read_plain)) for _ in range(7)]
    ours, theirs = (statistics.median(times) for times in zip(*rounds))
    print(f"Python: {ours:.0f} µs, a plain file {theirs:.0f} µs: {ours / theirs:.2f}, goal 2")
