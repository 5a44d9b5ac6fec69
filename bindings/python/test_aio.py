"""stardust.aio. Run by the tests of cmd/libstardust."""

import asyncio
import gc
import itertools
import os
import threading
import unittest
from contextlib import asynccontextmanager, suppress
from contextvars import Context
from unittest import mock

import stardust
import stardust.aio
from stardust._library import c
from test_workers import Case


async def count(db):
    async with db.transaction(exclusive=True) as tx:
        number = int(await tx.read_text("/n")) + 1
        await tx.write_text("/n", str(number))
        await tx.write_text("/copy", str(number))
    return number


async def stream(db):
    async with db.open("/new", "wb") as file:
        await file.write(b"one")
        await file.write(b"two")


async def commit(db):
    async with db.transaction() as tx:
        await stream(tx)


async def cancel(call):
    task = asyncio.ensure_future(call)
    await asyncio.sleep(0)
    task.cancel()
    await asyncio.wait([task])


WRITES = count, stream, commit, lambda db: db.write_text("/new", "onetwo")


class InAHolder(Case, unittest.IsolatedAsyncioTestCase):
    async def asyncSetUp(self):
        asyncio.get_running_loop().set_debug(False)
        self.db = stardust.aio.Database(self.open(shared=True))
        await self.db.write_text("/n", "0")

    @asynccontextmanager
    async def anothers_turn(self):
        turn = await asyncio.get_running_loop().run_in_executor(None, lambda: self.db.sync.transaction(exclusive=True))
        try:
            yield
        finally:
            turn.close()

    async def edit(self, view):
        large = os.urandom(5 << 20)
        await view.write_bytes("/d/large", large)
        await view.makedirs("/d/e/f")
        await view.write_text("/d/text", "é", exclusive=True)
        await view.rename("/d/text", "/d/a")
        await view.patch("/d/a", {"owner": "ada"})
        await view.rmdir("/d/e/f")
        self.assertEqual([await view.read_text("/d/a"), (await view.attributes("/d/a"))["owner"]], ["é", "ada"])
        self.assertEqual([await view.isfile("/d/a"), await view.isdir("/d/a"), (await view.stat("/d/a"))["size"]], [True, False, 2])
        self.assertEqual([step async for step in view.walk("/d")], [("/d", ["e"], ["a", "large"]), ("/d/e", [], [])])
        self.assertEqual(await view.listdir("/d", after="a", limit=1), ["e"])
        async with view.open("/d/large") as file:
            await file.seek(1)
            self.assertTrue(await file.read(2) + b"".join([piece async for piece in file]) == large[1:])
        await view.remove("/d/large")
        self.assertEqual([node["name"] async for node in view.scandir("/d")], ["a", "e"])
        await view.rmtree("/d")
        with self.assertRaises(FileNotFoundError):
            await view.read_bytes("/d/a")

    async def test_the_calls_by_path(self):
        await self.edit(self.db)
        async with self.db.transaction() as tx:
            await self.edit(tx)
            async with self.db.open("/n") as source:
                await tx.write_published("/copy", (await self.db.put(source))["digest"])
        async with stardust.aio.connect(self.path, shared=True) as db, db.open("/copy", "ab") as file:
            await file.write(b"1")
        async with self.db.as_of(tx.revision) as then:
            self.assertEqual([await then.read_text("/copy"), await self.db.read_text("/copy")], ["0", "01"])
        with self.assertRaisesRegex(stardust.Error, "stale_revision"):
            await self.db.write_text("/copy", "", expected_revision=tx.revision)

    async def test_an_exception_drops_a_file_and_a_transaction(self):
        with suppress(KeyError):
            async with self.db.open("/new", "wb") as file:
                await file.write(b"half")
                raise KeyError
        with self.assertRaises(TypeError):
            async with self.db.transaction(exclusive=True) as tx:
                await tx.mkdir("/new")
                with suppress(TypeError):
                    await tx.write_bytes("/text", "no bytes")
        self.assertEqual(await self.db.listdir(), ["n"])

    async def test_waiting_takes_no_thread(self):
        news = asyncio.ensure_future(self.db.changes((await self.db.stat("/n"))["revision"], "/copy"))
        async with self.anothers_turn():
            tasks = [asyncio.ensure_future(write(self.db)) for write in WRITES * 50]
            self.assertFalse((await asyncio.wait([news, *tasks], timeout=0.5))[0])
            self.assertEqual(await self.db.read_text("/n"), "0")
            self.assertLess(threading.active_count(), 40)
        self.assertEqual(sorted((await asyncio.gather(*tasks))[::len(WRITES)]), list(range(1, 51)))
        self.assertTrue((await news)["commits"])

    async def test_a_task_that_is_cancelled_at_any_await_writes_all_or_nothing(self):
        wait, left = asyncio.wait, 0

        async def cancelling(*arguments, **keywords):
            nonlocal left
            left -= 1
            if left in (0, -1):  # and once more during the cleanup
                asyncio.current_task().cancel()
            return await wait(*arguments, **keywords)

        await count(self.db)
        gc.collect()
        handles = stardust.live_handles()
        for write in WRITES:
            for step in itertools.count(1):
                left = step
                with mock.patch("asyncio.wait", cancelling):
                    task = asyncio.ensure_future(write(self.db))
                    await wait([task])
                async with self.db.transaction(exclusive=True, timeout=15) as tx:  # before a turn counts as abandoned
                    self.assertEqual(await tx.read_text("/n"), await tx.read_text("/copy"))
                    if await tx.exists("/new"):
                        self.assertEqual(await tx.read_text("/new"), "onetwo")
                if not task.cancelled():
                    task.result()
                    self.assertGreater(left, 0)
                    break
        gc.collect()
        self.assertEqual(stardust.live_handles(), handles)

    async def test_a_wait_ends_with_its_task_or_its_timeout(self):
        async with self.anothers_turn(), stardust.aio.connect(self.path, shared=True, write_timeout=0.3) as hasty:
            for write in WRITES:
                with self.assertRaises(asyncio.TimeoutError):
                    await asyncio.wait_for(write(self.db), 0.1)
                with self.assertRaisesRegex(stardust.Error, "timed_out|unknown_outcome"):
                    await write(hasty)
        await count(self.db)
        self.assertEqual(await self.db.listdir(), ["copy", "n"])

    async def test_a_write_that_would_wait_for_its_caller_raises(self):
        async with self.db.transaction(exclusive=True):
            for write in WRITES:
                with self.assertRaisesRegex(ValueError, "its caller's exclusive"):
                    await write(self.db)
            self.assertRaisesRegex(ValueError, "stardust.aio", Context().run, self.db.sync.mkdir, "/new")

    async def test_the_commit_after_a_cancelled_edit_raises_an_error(self):
        with self.assertRaisesRegex(stardust.Error, "an edit was cancelled"):
            async with self.db.transaction(exclusive=True) as tx:
                await tx.remove("/n")
                await cancel(tx.write_text("/new", "text"))
        self.assertEqual(await count(self.db), 1)

    async def test_an_open_that_fails_ends_its_transaction(self):
        for path, mode in ("/a\0", "wb"), ("/a/../b", "wb"), ("/a", "ab"), ("/a", "w"):
            with self.assertRaises(ValueError):
                async with self.db.transaction() as tx:
                    await tx.remove("/n")
                    with suppress(ValueError):
                        async with tx.open(path, mode):
                            pass
        self.assertEqual(await count(self.db), 1)

    async def test_a_failed_edit_frees_the_turn_and_leaves_the_content_to_another_thread(self):
        threads, release = set(), c.batch_release

        def record_thread(handle):
            threads.add(threading.current_thread())
            return release(handle)

        with mock.patch.object(c, "batch_release", record_thread), self.assertRaisesRegex(ValueError, "null byte"):
            async with self.db.transaction(exclusive=True) as tx:
                await tx.remove("/n")
                with suppress(ValueError):
                    await tx.write_text("/a\0", "text")
                with self.assertRaisesRegex(stardust.Error, "closed"):
                    await tx.mkdir("/new")
                self.assertEqual(await count(self.db), 1)
        self.assertNotIn(threading.current_thread(), threads)

    async def test_the_calls_of_a_file_keep_their_order_and_leave_no_gap(self):
        pieces = [bytes(5 << 20), *(b"%d" % number for number in range(20))]
        async with self.db.open("/new", "wb") as file:
            await asyncio.gather(*map(file.write, pieces))
        with self.assertRaisesRegex(stardust.Error, "canceled"):
            async with self.db.open("/new", "wb") as file, file._lock:
                await cancel(file.write(b"lost"))
        async with self.db.open("/new") as file:
            await cancel(file.read(3))
            self.assertTrue(await asyncio.gather(*(file.read(len(piece)) for piece in pieces)) == pieces)

    async def test_a_task_that_starts_at_the_end_of_a_transaction_writes(self):
        for exclusive in True, False:
            async with self.db.transaction(exclusive=exclusive) as tx:
                await stream(tx)
                task = asyncio.ensure_future(count(self.db))
            await task
        self.assertEqual(await self.db.read_text("/n"), "2")

    async def test_a_walk_leaves_out_what_its_own_task_has_removed(self):
        for path in "/d/a/deep/f", "/d/b/removed", "/d/b/renamed", "/d/b/others":
            await self.db.write_text(path, "")
        steps = self.db.walk("/d")
        await steps.__anext__()
        await self.db.rmtree("/d/a")
        await self.db.rename("/d/b/renamed", "/renamed")
        async with self.db.transaction() as tx:
            await tx.remove("/d/b/removed")
        await Context().run(asyncio.ensure_future, self.db.remove("/d/b/others"))
        self.assertEqual([step async for step in steps], [("/d/b", [], ["others"])])


class InAGuest(InAHolder):
    def setUp(self):
        super().setUp()
        self.open(shared=True)
