"""Compares Python's calls on files of 1 KB with those of sqlite3, in turns. "make bench-embedded" runs it."""

from __future__ import annotations

import os
import sqlite3
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from contextlib import closing
from functools import partial

import stardust

FILES, ROUNDS = 2000, 7
NAMES = [f"/0/file{number}" for number in range(FILES)]
HOLDER = "import stardust, sys; db = stardust.Database(sys.argv[1], shared=True); print(flush=True); sys.stdin.read()"

Round = Callable[[int], object]  # makes FILES calls, or one about so many files


def compare(row: str, ours: Round, theirs: Round, goal: float | None = None, peer: str = "sqlite3") -> None:
    def microseconds(work: Round, number: int) -> float:
        began = time.perf_counter()
        work(number)
        return (time.perf_counter() - began) / FILES * 1e6

    rounds = [(microseconds(ours, number), microseconds(theirs, number)) for number in range(ROUNDS)]
    mine, other = (statistics.median(times) for times in zip(*rounds))
    print(f"Python, {row}: {mine:.1f} µs, {peer} {other:.1f} µs: {mine / other:.1f}" + (f", goal {goal}" if goal else ""))


def each(call: Callable[[str], object]) -> Round:
    return lambda _: [call(name) for name in NAMES]


def fill(db: stardust.Database, top: str, number: int) -> None:
    with db.transaction() as tx:
        for file in range(FILES):
            tx.write_bytes(f"{top}/{number}/file{file}", os.urandom(1000))


def insert(number: int) -> None:
    with sql:
        for file in range(FILES):
            sql.execute("INSERT INTO file VALUES (?, ?)", (f"/{number}/file{file}", os.urandom(1000)))


def select(column: str) -> Round:
    query = f"SELECT {column} FROM file WHERE path = ?"
    return each(lambda name: sql.execute(query, (name,)).fetchone())


def open_and_read(name: str) -> bytes:
    with db.open(name, "rb") as file:
        return file.read()


with tempfile.TemporaryDirectory() as top, stardust.Database(top + "/db") as db, closing(sqlite3.connect(top + "/sql")) as sql:
    sql.executescript("PRAGMA journal_mode = WAL; PRAGMA synchronous = FULL; PRAGMA cache_size = -262144")
    sql.execute("CREATE TABLE file (path TEXT PRIMARY KEY, content BLOB)")
    compare("a file of a batch", partial(fill, db, ""), insert)
    compare("reread", each(db.read_bytes), select("content"))
    compare("open and read", each(open_and_read), select("content"), 1.5)
    compare("stat", each(db.stat), select("length(content)"), 1)
    compare("a listed name", lambda _: db.listdir("/0"), lambda _: sql.execute("SELECT path FROM file WHERE path < '/1'").fetchall(), 4)
    with subprocess.Popen([sys.executable, "-c", HOLDER, top + "/held"], stdin=subprocess.PIPE, stdout=subprocess.PIPE) as holder:
        assert holder.stdout and holder.stdout.readline()
        with stardust.Database(top + "/held", shared=True) as guest:
            compare("a file of a guest's batch", partial(fill, guest, ""), partial(fill, db, "/more"), 2, "the holder")
