"""Compares find with an index of sqlite3 on the same JSON, in turns. "make bench-embedded" runs it."""

from __future__ import annotations

import json
import sqlite3
import statistics
import tempfile
import time
from collections.abc import Callable
from contextlib import closing

import stardust

FILES, MATCHES, BATCH, QUERIES, ROUNDS = 200_000, 40, 2000, 50, 7
OWNERS = FILES // MATCHES


def fill(first: int) -> None:
    with db.transaction() as tx, sql:
        for i in range(first, first + BATCH):
            path, attributes = f"/docs/{i // 200}/{i}.pdf", {"owner": f"user{i % OWNERS}", "created": i, "labels": ["paid"]}
            tx.write_bytes(path, path.encode(), attributes=attributes)
            sql.execute("INSERT INTO file VALUES (?, ?, ?)", (path, json.dumps(attributes), path.encode()))


def ours(owner: str) -> list[object]:
    return [(node["path"], node["attributes"]) for node in db.find("/docs", {"owner": owner})]


def theirs(owner: str) -> list[object]:
    query = "SELECT path, attributes FROM file WHERE json_extract(attributes, '$.owner') = ? ORDER BY path"
    return [(path, json.loads(attributes)) for path, attributes in sql.execute(query, (owner,))]


def microseconds(find: Callable[[str], list[object]], first: int) -> float:
    began = time.perf_counter()
    for number in range(first, first + QUERIES):
        assert len(find(f"user{number * 131 % OWNERS}")) == MATCHES
    return (time.perf_counter() - began) / QUERIES * 1e6


with tempfile.TemporaryDirectory() as top, stardust.Database(top + "/db") as db, closing(sqlite3.connect(top + "/sql")) as sql:
    sql.executescript("PRAGMA journal_mode = WAL; PRAGMA synchronous = FULL; PRAGMA cache_size = -262144")
    sql.execute("CREATE TABLE file (path TEXT PRIMARY KEY, attributes TEXT, content BLOB)")
    sql.execute("CREATE INDEX owner ON file (json_extract(attributes, '$.owner'))")
    for start in range(0, FILES, BATCH):
        fill(start)
    for row, step in ("the first time", QUERIES), ("again", 0):
        rounds = [(microseconds(ours, number * step), microseconds(theirs, number * step)) for number in range(ROUNDS)]
        mine, other = (statistics.median(times) for times in zip(*rounds))
        print(f"Python, 40 matches {row}: {mine:.0f} µs, sqlite3 {other:.0f} µs: {mine / other:.1f}, goal 6")
