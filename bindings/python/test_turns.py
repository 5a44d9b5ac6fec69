"""Exclusive transactions, and the writes that wait for them. Run by the tests of cmd/libstardust."""

import asyncio
import os
import signal
import threading
from concurrent.futures import ThreadPoolExecutor, wait
from contextvars import Context, copy_context
from unittest import mock

import stardust
from stardust._library import c
from test_workers import Case


def count(db):
    with db.transaction(exclusive=True) as tx:
        tx.write_text("/n", str(int(tx.read_text("/n")) + 1))


def write_in_pieces(db):
    with db.open("/new", "wb") as file:
        file.write(b"text")


def commit(db):
    with db.transaction() as tx:
        tx.mkdir("/new")


class Turns(Case):
    def setUp(self):
        super().setUp()
        self.db = self.open(shared=True)
        self.db.write_text("/n", "0")
        self.source = os.path.join(os.path.dirname(self.path), "in")
        os.makedirs(os.path.join(self.source, "new"))
        self.writes = [
            lambda db: db.write_text("/new", "text"), lambda db: db.write_bytes("/new", bytes(5 << 20)), write_in_pieces, commit, count,
            lambda db: db.mkdir("/new"), lambda db: db.rename("/n", "/new"), lambda db: db.remove("/n"),
            lambda db: db.patch("/n", {"a": 1}), lambda db: db.call("create", [{"name": "new"}]), lambda db: db.set_tag("tag"),
            lambda db: db.set_retention(keep_last=1), lambda db: db.forget(keep_last=1), lambda db: db.erase("/n"),
            lambda db: db.compact(), lambda db: db.import_(self.source, "/new"), lambda db: db.atomically(lambda tx: tx.mkdir("/new")),
        ]

    def test_threads_of_a_holder_and_a_guest_count_without_a_conflict(self):
        with ThreadPoolExecutor(8) as threads:
            list(threads.map(count, [self.db, self.open(shared=True)] * 20))
        self.assertEqual(self.db.read_text("/n"), "40")

    def test_a_commit_of_few_edits_needs_a_job_if_it_may_take_long(self):
        self.db.write_text("/d/file", "text")
        for edit in lambda tx: tx.listdir("/d"), lambda tx: tx.rmtree("/d"), lambda tx: tx.write_bytes("/large", os.urandom(1 << 20)):
            with self.db.transaction() as tx:
                tx.write_text("/n", "1")
                edit(tx)
                before = c.jobs_wait(0, 0)
            self.assertEqual(c.jobs_wait(before, 10_000) - before, 1)

    def test_an_interrupt_as_a_with_statement_begins_or_ends_frees_the_turn(self):
        for is_entered in False, True:
            transaction = self.db.transaction(exclusive=True)
            if is_entered:
                transaction.__enter__()
            step = transaction.__exit__ if is_entered else transaction.__enter__
            entered = mock.Mock(wraps=stardust._transaction.entered)
            entered.set.side_effect = KeyboardInterrupt, mock.DEFAULT
            with mock.patch("stardust._transaction.entered", entered):
                self.assertRaises(KeyboardInterrupt, step)
            count(self.db)

    def test_a_write_needs_a_job_only_if_it_must_wait(self):
        def jobs(*writes):
            before = c.jobs_wait(0, 0)
            for write in writes:
                write(self.db)
            return c.jobs_wait(0, 0) - before

        def put(db):
            written = db.write_text("/d/./put", "text")
            self.assertEqual(written, {name: value for name, value in db.stat("/d/put").items() if name != "modified"})

        self.assertEqual(jobs(put, count, commit, lambda db: db.atomically(lambda tx: tx.rmdir("/new"))), 0)
        with mock.patch.dict("sys.modules", gevent=None):
            self.assertEqual(jobs(put), 1)
        with ThreadPoolExecutor(1) as thread:
            with self.db.transaction(exclusive=True):
                waiting = thread.submit(put, self.db)
                self.assertFalse(wait([waiting], 0.3).done)
            waiting.result()
        self.assertEqual(self.db.read_text("/n"), "1")

    def test_a_new_thread_starts_outside_all_transactions(self):
        def write():
            written.append(self.db.write_text("/audit", "text"))

        written = []
        with self.db.transaction(exclusive=True):
            inherited = copy_context()  # as in free-threaded Python
            thread = threading.Thread(target=write, context=inherited)
            thread.start()
            with ThreadPoolExecutor(1) as pool:  # a context that is passed on purpose still counts
                self.assertRaises(ValueError, pool.submit(copy_context().run, write).result)
            thread.join(0.3)
        thread.join()
        self.assertEqual(len(written), 1)

    def test_the_writes_of_its_own_thread_raise_at_once(self):
        other = self.open(shared=True)
        early = other.open("/new", "w")
        with self.db.transaction(exclusive=True):
            self.assertRaisesRegex(ValueError, "exclusive", early.close)
            for write in self.writes:
                for db in self.db, other:
                    self.assertRaisesRegex(ValueError, "exclusive", write, db)
        begun = other.transaction(exclusive=True)
        self.assertRaisesRegex(ValueError, "exclusive", count, self.db)
        del begun
        count(self.db)
        self.assertEqual(self.db.listdir(), ["n"])

    def test_it_belongs_to_the_thread_of_its_with_statement_and_to_all_its_tasks(self):
        async def own():
            with await asyncio.get_running_loop().run_in_executor(pool, lambda: self.db.transaction(exclusive=True)):
                begun.set()
                self.assertIsInstance(pool.submit(count, hasty).exception(), TimeoutError)
                await asyncio.sleep(0)

        async def write():
            while not begun.is_set():
                await asyncio.sleep(0)
            self.assertRaisesRegex(ValueError, "another task's exclusive", count, self.db)

        async def both():
            await asyncio.gather(own(), write())

        begun, hasty = threading.Event(), self.open(shared=True, write_timeout=0.1)
        with ThreadPoolExecutor(1) as pool:
            asyncio.run(both())

    def test_a_wait_ends_at_its_timeout_and_names_its_cause(self):
        self.db.close()
        holder, guest = self.open(shared=True, write_timeout=2), self.open(shared=True, write_timeout=2)
        with holder.transaction(exclusive=True), ThreadPoolExecutor(len(self.writes)) as threads:
            for db in holder, guest:
                for ended in [threads.submit(write, db) for write in self.writes]:
                    self.assertIsInstance(ended.exception(), TimeoutError)
                    self.assertRegex(str(ended.exception()), "another transaction")
            self.assertIsInstance(threads.submit(holder.transaction, exclusive=True, timeout=0).exception(), TimeoutError)
        self.assertEqual(guest.listdir(), ["n"])

    def test_a_thread_of_a_pool_waits_for_the_transaction_that_it_has_begun_for_another(self):
        with ThreadPoolExecutor(1) as pool:
            first = pool.submit(Context().run, lambda: self.db.transaction(exclusive=True).__enter__()).result()
            second = pool.submit(Context().run, count, self.db)
            self.assertFalse(wait([second], 0.2).done)
            first.__exit__()
        self.assertEqual(self.db.read_text("/n"), "1")

    def test_a_file_that_gets_a_few_bytes_keeps_its_turn(self):
        with ThreadPoolExecutor(1) as pool, self.db.transaction(exclusive=True) as tx, tx.open("/slow", "w") as file:
            other = pool.submit(self.db.transaction, exclusive=True, timeout=23)
            while not wait([other], 1).done:
                file.write("x")
            self.assertRegex(str(other.exception()), f"process {os.getpid()} has had its turn")

    def test_a_page_depends_only_on_its_range(self):
        with ThreadPoolExecutor(1) as pool, self.db.transaction() as tx:
            tx.remove(tx.listdir(limit=1)[0])
            pool.submit(self.db.mkdir, "/z").result()
        self.assertEqual(self.db.listdir(), ["z"])

    def test_ctrl_c_ends_a_wait_and_leaves_no_turn(self):
        self.addCleanup(signal.signal, signal.SIGALRM, signal.signal(signal.SIGALRM, signal.default_int_handler))
        with ThreadPoolExecutor(1) as pool:
            other = pool.submit(self.db.transaction, exclusive=True).result()
        for write in count, write_in_pieces:
            with self.assertRaises(KeyboardInterrupt):
                signal.setitimer(signal.ITIMER_REAL, 0.2)
                write(self.db)
        other.close()
        count(self.db)
        self.assertEqual(self.db.listdir(), ["n"])

    def test_an_upload_is_stored_before_the_turn_and_named_in_it(self):
        before = self.db.put(b"before")
        with self.db.transaction(exclusive=True) as tx:
            tx.write_published("/a", before["digest"])
            tx.write_published("/b", self.db.put(b"within")["digest"]["#sha256"])
        self.assertEqual((self.db.read_text("/a"), self.db.read_text("/b")), ("before", "within"))
        for error, digest in (FileNotFoundError, "0" * 64), (ValueError, before):
            with self.assertRaises(error), self.db.transaction() as tx:
                tx.write_published("/c", digest)

    def test_an_upload_of_a_guest_passes_a_write_that_waits(self):
        guest = self.open(shared=True, write_timeout=20)
        with ThreadPoolExecutor(1) as pool, guest.transaction(exclusive=True):
            waiting = pool.submit(guest.set_tag, "tag")
            self.assertFalse(wait([waiting], 0.2).done)
            guest.put(b"text")
            self.assertFalse(waiting.done())

    def test_no_write_starts_a_thread(self):
        guest = self.open(shared=True, write_timeout=60)
        with mock.patch.object(threading.Thread, "start", side_effect=AssertionError):
            for write in count, write_in_pieces, lambda db: db.put(b"text"), lambda db: db.atomically(lambda tx: tx.remove("/new")):
                write(guest)

    def test_a_function_that_has_committed_is_not_run_again(self):
        def function(tx):
            tx.write_text("/n", str(int(tx.read_text("/n")) + 1))
            tx.commit()
            self.db.write_text("/n", "", expected_revision=1)

        self.assertRaisesRegex(stardust.Error, "stale_revision", self.db.atomically, function, timeout=5)
        self.assertEqual(self.db.read_text("/n"), "1")

    def test_an_expected_entity_tells_the_files_of_one_commit_apart(self):
        with self.db.transaction() as tx:
            tx.write_text("/a/f", "a")
            tx.write_text("/b/f", "b")
        seen = self.db.stat("/a/f")
        self.db.rename("/a", "/c")
        self.db.rename("/b", "/a")
        expects = {"expected_revision": seen["revision"], "expected_entity": seen["entity"]}

        def by_open(view):
            with view.open("/a/f", "wb", **expects) as file:
                file.write(b"mine")

        for write in by_open, lambda view: view.write_text("/a/f", "mine", **expects), lambda view: view.remove("/a/f", **expects):
            self.assertRaisesRegex(stardust.Error, "stale_revision", write, self.db)
            self.assertRaisesRegex(stardust.Error, "stale_revision", self.db.atomically, write)
        self.db.write_text("/c/f", "mine", **expects)
