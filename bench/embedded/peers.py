"""Compares Python's calls on files of 1 KB with AgentFS and diskcache, in turns. "make bench-embedded" runs it.

Every write is durable when it returns, so both peers have SQLite's synchronous=FULL.
AgentFS has only an asynchronous interface, so Stardust is measured with both of its own.
Each read of AgentFS also commits the time of access.
"""

from __future__ import annotations

import asyncio
import inspect
import os
import statistics
import tempfile
import time
from collections.abc import Callable
from dataclasses import dataclass

import diskcache  # type: ignore[import-not-found]
import stardust
import stardust.aio
from agentfs_sdk import AgentFS, AgentFSOptions  # type: ignore[import-not-found]

FILES, ROUNDS = 500, 5
SYNCHRONOUS_FULL = 2


@dataclass
class Store:
    """The calls of one side. Each may return an awaitable."""

    write: Callable[[str, bytes], object]
    read: Callable[[str], object]


async def result_of(value: object) -> object:
    return await value if inspect.isawaitable(value) else value


async def microseconds(store: Store, files: dict[str, bytes], writes: bool) -> float:
    began = time.perf_counter()
    for name, content in files.items():
        if writes:
            await result_of(store.write(name, content))
        elif await result_of(store.read(name)) != content:
            raise AssertionError(f"{name} has other content")
    return (time.perf_counter() - began) / len(files) * 1e6


async def compare(stores: dict[str, Store]) -> None:
    rows = ("put", "overwrite", "read", "read again")
    times: dict[str, dict[str, list[float]]] = {row: {side: [] for side in stores} for row in rows}
    for number in range(ROUNDS):
        files: dict[str, bytes] = {}
        for row in rows:
            writes = not row.startswith("read")
            if writes:
                files = {f"/{number}/file{file}": os.urandom(1000) for file in range(FILES)}
            for side, store in stores.items():
                times[row][side].append(await microseconds(store, files, writes))
    print("| µs for each file |", " | ".join(stores), "|")
    print("| --- " * (1 + len(stores)) + "|")
    for row, sides in times.items():
        print(f"| {row} |", " | ".join(f"{statistics.median(rounds):,.0f}" for rounds in sides.values()), "|")


async def main(top: str) -> None:
    agent = await AgentFS.open(AgentFSOptions(path=top + "/agentfs"))
    # FULL is the default of AgentFS's engine. Setting it by that name would turn flushes off.
    setting = await agent.get_database().execute("PRAGMA synchronous")
    assert await setting.fetchall() == [(SYNCHRONOUS_FULL,)]
    with stardust.Database(top + "/db") as db, diskcache.Cache(top + "/cache", sqlite_synchronous=SYNCHRONOUS_FULL) as cache:
        async with stardust.aio.connect(top + "/aio") as asynchronous:
            await compare({
                "Stardust": Store(db.write_bytes, db.read_bytes),
                "diskcache": Store(cache.set, cache.get),
                "Stardust, asyncio": Store(asynchronous.write_bytes, asynchronous.read_bytes),
                "AgentFS": Store(agent.fs.write_file, lambda name: agent.fs.read_file(name, encoding=None)),
            })
    await agent.close()


with tempfile.TemporaryDirectory() as directory:
    asyncio.run(main(directory))
