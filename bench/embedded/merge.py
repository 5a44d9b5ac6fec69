"""Prints what a branch costs, and the merge of 50 edits, among few files and many. Times are CPU time; merges take turns."""

import os
import statistics
import time
from contextlib import ExitStack

import stardust

EDITS, ROUNDS = 50, 9


def bytes_on_disk(db: stardust.Database) -> int:
    db.compact()
    return os.stat(db.info()["path"]).st_blocks * 512


def branch(db: stardust.Database, files: int) -> None:
    with db.transaction() as tx:
        for i in range(files):
            tx.write_text(f"/app/{i % EDITS}/{i}", "old")
    size = bytes_on_disk(db)
    began = time.process_time()
    db.branch("/app", "/try")
    print(f"a branch of {files} files: {time.process_time() - began:.2f} s, {(bytes_on_disk(db) - size) // files} bytes each")


def merge(db: stardust.Database, text: str) -> float:
    for i in range(EDITS):
        db.write_text(f"/try/{i}/{i}", text)
    began = time.process_time()
    db.merge("/try", "/app")
    return time.process_time() - began


with ExitStack() as stack:
    databases = {files: stack.enter_context(stardust.Database.temporary()) for files in (5_000, 50_000)}
    for count, database in databases.items():
        branch(database, count)
    rounds = [{files: merge(db, str(i)) for files, db in databases.items()} for i in range(ROUNDS)]
    for count in databases:
        print(f"a merge among {count} files: {statistics.median(one[count] for one in rounds) * 1000:.0f} ms")
