"""Transactions on the threads of FastAPI. Run by the tests of cmd/libstardust."""

import asyncio
import threading
import unittest
from contextlib import contextmanager

from fastapi.concurrency import contextmanager_in_threadpool, run_in_threadpool

import stardust.aio
from test_workers import Case


class Dependencies(Case, unittest.IsolatedAsyncioTestCase):
    async def test_a_write_that_would_wait_for_its_own_dependency_raises(self):
        db = self.open(shared=True)

        @contextmanager
        def dependency():
            with db.transaction(exclusive=True) as tx:
                yield tx

        async with contextmanager_in_threadpool(dependency()):
            with self.assertRaisesRegex(ValueError, "make it on tx"):
                await run_in_threadpool(db.mkdir, "/own")
            with self.assertRaisesRegex(ValueError, "make it on tx"):
                await stardust.aio.Database(db).mkdir("/own")
            self.assertRaisesRegex(ValueError, "block the thread", db.mkdir, "/own")
            other = asyncio.ensure_future(run_in_threadpool(db.mkdir, "/other"))
            self.assertFalse((await asyncio.wait([other], timeout=0.1))[0])
        await other
        self.assertEqual(db.listdir(), ["other"])

    async def test_the_loop_may_wait_for_a_transaction_that_ends_without_it(self):
        db, begun, may_end = self.open(shared=True), threading.Event(), threading.Event()

        def handler():
            with db.transaction(exclusive=True):
                begun.set()
                may_end.wait()

        request = asyncio.ensure_future(run_in_threadpool(handler))
        await run_in_threadpool(begun.wait)
        threading.Timer(0.1, may_end.set).start()
        db.mkdir("/new")
        await request
        self.assertEqual(db.listdir(), ["new"])
