"""Runs under replicate --live, and stops that for a while. The reads that wait must hold up nothing else."""

import asyncio
import os
import signal
import sys
import time
import unittest
from contextlib import contextmanager

import gevent
import stardust.aio

check = unittest.TestCase()
db = stardust.Database(sys.argv[1], shared=True)
hasty = stardust.Database(sys.argv[1], shared=True, write_timeout=0.1)
db.write_text("/f", "text")
CALLS = ("read_text", "/f"), ("stat", "/f"), ("exists", "/g"), ("listdir", "/"), ("attributes", "/f")
with db.snapshot() as snapshot:
    expected = [getattr(snapshot, name)(path) for name, path in CALLS]


@contextmanager
def outage():
    os.kill(os.getppid(), signal.SIGSTOP)
    try:
        time.sleep(0.3)  # for all its threads to stop
        yield
    finally:
        os.kill(os.getppid(), signal.SIGCONT)


async def with_asyncio(db):
    async with db.as_of() as before:
        with outage():
            reads = asyncio.gather(*(getattr(db, name)(path) for name, path in CALLS * 8))
            for call in db.read_text("/f"), db.changes("latest"), db.open("/f", "ab").__aenter__(), db.find().__anext__():
                with check.assertRaises(asyncio.TimeoutError):
                    await asyncio.wait_for(call, 0.05)
            assert await before.read_text("/f") == "text"
    assert await reads == expected * 8
    assert [node["path"] async for node in db.find()] == ["/f"]
    async with db.open("/f", "ab") as file:
        await file.write(b"!")
    async with db.open("/f") as file:
        assert await file.read() == b"text!"


with outage():
    greenlets = [gevent.spawn(getattr(db, name), path) for name, path in CALLS]
    opened = gevent.spawn(db.open, "/f")
    found = gevent.spawn(db.find)
    assert not gevent.wait([*greenlets, opened, found], timeout=0.05)
    check.assertRaises(TimeoutError, hasty.open, "/f", "a")
assert [greenlet.get() for greenlet in greenlets] == expected
assert [node["path"] for node in found.get()] == ["/f"]
with opened.get() as file:
    assert file.read() == "text"
asyncio.run(with_asyncio(stardust.aio.Database(db)))
hasty.close()
db.close()
