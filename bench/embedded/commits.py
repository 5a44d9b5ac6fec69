"""Makes commits in one store of the benchmark beside this file, and prints the time of each file as a duration of Go."""

from __future__ import annotations

import hashlib
import os
import sqlite3
import sys
import time
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, closing, contextmanager
from typing import Protocol

import stardust

COUNTER = "/count"
store, file, job, series = sys.argv[1:]
FILES = 1000 if job == "together" else 400


class Transaction(Protocol):
    def read_bytes(self, path: str) -> bytes: ...
    def write_bytes(self, path: str, data: bytes) -> object: ...


class Plain:
    """Has the table of sqlite.go."""

    def __init__(self, sql: sqlite3.Connection) -> None:
        self.sql = sql

    @contextmanager
    def transaction(self) -> Iterator[Transaction]:
        self.sql.execute("BEGIN IMMEDIATE")
        yield self
        self.sql.execute("COMMIT")

    def put(self, path: str, data: bytes) -> None:
        self.write_bytes(path, data)

    def read_bytes(self, path: str) -> bytes:
        return bytes(self.sql.execute("SELECT content FROM file WHERE name = ?", (path,)).fetchone()[0])

    def write_bytes(self, path: str, data: bytes) -> None:
        self.sql.execute("INSERT INTO file VALUES (?, ?) ON CONFLICT DO UPDATE SET content = excluded.content", (path, data))


class Versioned(Plain):
    """Has the tables of versioned.go."""

    def put(self, path: str, data: bytes) -> None:
        with self.transaction():
            self.write_bytes(path, data)

    def read_bytes(self, path: str) -> bytes:
        return bytes(self.sql.execute("SELECT content FROM file JOIN payload USING (digest) WHERE name = ?", (path,)).fetchone()[0])

    def write_bytes(self, path: str, data: bytes) -> None:
        digest = hashlib.sha256(data).digest()
        self.sql.execute("INSERT OR IGNORE INTO payload VALUES (?, ?)", (digest, data))
        self.sql.execute("INSERT INTO version (name, digest) VALUES (?, ?)", (path, digest))
        self.sql.execute("INSERT INTO file VALUES (?, ?) ON CONFLICT DO UPDATE SET digest = excluded.digest", (path, digest))


def measure(put: Callable[[str, bytes], object], transaction: Callable[[], AbstractContextManager[Transaction]]) -> None:
    """Times the second of two passes, since Go's rows are of a store that is in use."""
    times = [run(f"/series{series}/{directory}", put, transaction) for directory in ("000", "001")]
    print(f"{times[-1] // FILES}ns", end="")


def run(directory: str, put: Callable[[str, bytes], object], transaction: Callable[[], AbstractContextManager[Transaction]]) -> int:
    """Does the job once, and returns its nanoseconds."""
    files = {f"{directory}/file{number:06}": os.urandom(1000) for number in range(FILES)}
    began = time.perf_counter_ns()
    if job == "put":
        for path, data in files.items():
            put(path, data)
    elif job == "together":
        with transaction() as tx:
            for path, data in files.items():
                tx.write_bytes(path, data)
    else:
        for _ in files:
            with transaction() as tx:
                tx.write_bytes(COUNTER, b"%d" % (int(tx.read_bytes(COUNTER)) + 1))
    return time.perf_counter_ns() - began


if store in ("SQLite", "versioned"):
    with closing(sqlite3.connect(file, isolation_level=None)) as connection:
        connection.executescript("PRAGMA synchronous = FULL; PRAGMA cache_size = -262144")
        peer = Plain(connection) if store == "SQLite" else Versioned(connection)
        measure(peer.put, peer.transaction)
else:
    with stardust.Database(file, shared=job == "guest", checksum_reads=store == "options") as db:
        measure(db.write_bytes, lambda: db.transaction(exclusive=True))
