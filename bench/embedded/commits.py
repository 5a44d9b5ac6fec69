"""Makes commits in one store of the benchmark beside this file, and prints the time of each as a duration of Go."""

from __future__ import annotations

import os
import sqlite3
import sys
import time
from collections.abc import Callable
from contextlib import closing

import stardust

COMMITS = 400
store, file, job, series = sys.argv[1:]


def measure(put: Callable[[str, bytes], object], count_up: Callable[[], None]) -> None:
    files = {f"/series{series}/000/file{number:06}": os.urandom(1000) for number in range(COMMITS)}
    began = time.perf_counter_ns()
    for name, content in files.items():
        if job == "put":
            put(name, content)
        else:
            count_up()
    print(f"{(time.perf_counter_ns() - began) // COMMITS}ns", end="")


def count_up_ours() -> None:
    with db.transaction(exclusive=True) as tx:
        tx.write_bytes("/count", b"%d" % (int(tx.read_bytes("/count")) + 1))


def count_up_theirs() -> None:
    sql.execute("BEGIN IMMEDIATE")
    (old,) = sql.execute("SELECT content FROM file WHERE name = ?", ("/count",)).fetchone()
    sql.execute("UPDATE file SET content = ? WHERE name = ?", (b"%d" % (int(old) + 1), "/count"))
    sql.execute("COMMIT")


if store == "SQLite":
    with closing(sqlite3.connect(file, isolation_level=None)) as sql:
        sql.executescript("PRAGMA synchronous = FULL; PRAGMA cache_size = -262144")
        measure(lambda name, content: sql.execute("INSERT INTO file VALUES (?, ?)", (name, content)), count_up_theirs)
else:
    with stardust.Database(file, fast_commits=store == "options", checksum_reads=store == "options") as db:
        measure(db.write_bytes, count_up_ours)
