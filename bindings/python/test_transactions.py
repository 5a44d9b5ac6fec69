"""Transactions, conditions and interrupts. Run by the tests of cmd/libstardust."""

import io
import os
import shutil
import signal
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from unittest import mock

import stardust
from stardust._library import c
from test_stardust import Case


class Transactions(Case):
    def test_edits_see_each_other_and_are_one_revision(self):
        self.db.write_bytes("/live/f", bytes(300_000))
        content, revision = self.db.read_version("/live/f")
        with self.db.transaction() as tx:
            tx.require("/live/f", revision)
            with tx.open("/next/f", "wb") as file:
                file.write(content + b"!")
            tx.patch("/next/f", {"owner": "ada"})
            tx.rmtree("/live")
            tx.rename("/next", "/live", exclusive=True)
            self.assertEqual(self.db.read_bytes("/live/f"), content)
        self.assertEqual(self.db.read_version("/live/f"), (content + b"!", tx.revision))
        self.assertEqual((self.db.listdir(), self.db.attributes("/live/f")["owner"]), (["live"], "ada"))
        self.assertRaisesRegex(ValueError, "closed", tx.mkdir, "/late")

    def test_it_reads_one_revision_with_its_own_edits(self):
        self.db.write_text("/d/old", "old")
        with self.db.transaction() as tx:
            self.assertFalse(tx.exists("/d/new"))
            tx.write_bytes("/d/new", bytes(300_000))
            tx.rename("/d", "/e")
            tx.patch("/e/old", {"owner": "ada"})
            with tx.open("/e/old") as file:
                self.assertEqual((file.read(), tx.read_bytes("/e/new")), ("old", bytes(300_000)))
            self.assertEqual(list(tx.walk()), [("/", ["e"], []), ("/e", [], ["new", "old"])])
            self.assertEqual((tx.stat("/e/new")["size"], tx.attributes("/e/old")["owner"]), (300_000, "ada"))
        self.assertEqual(self.db.listdir("/e"), ["new", "old"])

    def test_a_read_does_not_hide_an_edit_that_is_refused(self):
        with self.assertRaisesRegex(FileNotFoundError, "edit 1"), self.db.transaction() as tx:
            tx.remove("/none")
            tx.exists("/other")
            self.fail()

    def test_a_conflict_runs_the_function_again_until_the_deadline(self):
        def archive(tx):
            names = tx.listdir("/inbox")
            tx.write_text("/archive", " ".join(names))
            tx.rmtree("/inbox")
            if len(names) < enough:
                rival.submit(self.db.write_text, f"/inbox/{len(names)}", "").result()
            return names

        self.db.mkdir("/inbox")
        with ThreadPoolExecutor(1) as rival:
            enough = 2
            self.assertEqual(self.db.atomically(archive), ["0", "1"])
            self.db.mkdir("/inbox")
            enough = 1_000_000
            self.assertRaisesRegex(stardust.Error, "stale_revision|timed_out", self.db.atomically, archive, timeout=0.5)
        self.assertEqual(self.db.read_text("/archive"), "0 1")

    def test_a_timeout_during_a_call_that_succeeds_is_raised_by_the_next(self):
        def write_and_return_late(*arguments):
            result = write_file(*arguments)
            time.sleep(0.5)
            return result

        write_file = c.batch_write_file_if_entity
        for then in lambda _: None, lambda tx: tx.mkdir("/d"), lambda tx: tx.exists("/d"):
            with mock.patch.object(c, "batch_write_file_if_entity", write_and_return_late), self.assertRaises(TimeoutError):
                self.db.atomically(lambda tx, then=then: (tx.write_text("/f", "late"), then(tx)), timeout=0.25)
        self.assertEqual(self.db.listdir(), [])

    def after_a_conflict(self, edit):
        """Runs edit twice in atomically."""
        def function(tx):
            first = not tx.read_text("/rival")
            edit(tx)
            if first:
                rival.submit(self.db.write_text, "/rival", "was here").result()

        self.db.write_text("/rival", "")
        with ThreadPoolExecutor(1) as rival:
            self.db.atomically(function)

    def test_a_second_try_does_not_store_a_used_up_stream(self):
        def copy(tx):
            with tx.open("/f", "wb") as file:
                shutil.copyfileobj(body, file)

        body = io.BytesIO(b"new")
        self.db.write_text("/f", "old")
        for edit in copy, lambda tx: tx.write_bytes("/f", body.read()), lambda tx: tx.read_text("/f") and copy(tx):
            body.seek(0)
            self.assertRaisesRegex(ValueError, "'/f' would be empty", self.after_a_conflict, edit)
            self.assertEqual(self.db.read_text("/f"), "old")

    def test_a_second_try_may_store_a_file_that_is_rightly_empty(self):
        self.after_a_conflict(lambda tx: tx.write_text("/index", "" if tx.read_text("/rival") else "pending"))
        self.assertEqual(self.db.read_text("/index"), "")

    def test_a_conflict_that_no_writer_has_caused_is_raised_at_once(self):
        calls = []
        stale = self.db.write_text("/f", "old")["revision"]
        self.db.write_text("/f", "new")
        self.assertRaisesRegex(stardust.Error, "stale_revision", self.db.atomically, lambda tx: calls.append(tx.require("/f", stale)))
        self.assertEqual(len(calls), 1)

    def test_a_listing_and_a_walk_read_one_revision(self):
        with self.db.transaction() as tx:
            for number in range(1500):
                tx.mkdir(f"/d/{number}", parents=True)
        listing, walk = self.db.scandir("/d"), self.db.walk()
        next(listing), next(walk)
        self.db.rmtree("/d")
        self.assertEqual((len(list(listing)), len(next(walk)[1])), (1499, 1500))

    def test_a_walk_leaves_out_what_is_erased_meanwhile(self):
        self.db.write_text("/erased/x", "1")
        self.db.write_text("/kept/x", "2")
        walk = self.db.walk()
        next(walk)
        self.db.erase("/erased")
        self.assertEqual(list(walk), [("/kept", [], ["x"])])

    def test_a_walk_leaves_out_what_its_own_loop_has_taken_away(self):
        for name in "a/1", "b/removed", "b/renamed", "b/batch", "b/again", "b/theirs", "b/c/1":
            self.db.write_text(name, "")
        walk = self.db.walk()
        next(walk)
        self.db.remove("b/removed")
        self.db.rename("/b/renamed", "/renamed")
        with self.db.transaction() as tx:
            tx.remove("b/batch")
            tx.rmtree("b/c")
            tx.remove("b/again")
            tx.write_text("b/again", "")
        with ThreadPoolExecutor(1) as other:
            other.submit(self.db.remove, "b/theirs")
        self.assertEqual(list(walk), [("/a", [], ["1"]), ("/b", [], ["again", "theirs"])])

    def test_a_walk_follows_the_directories_that_its_caller_renames(self):
        self.db.write_text("/A/B/x", "1")
        seen = []
        for top, directories, files in self.db.walk():
            seen += files
            for number, name in enumerate(directories):
                directories[number] = name.lower()
                self.db.rename(f"{top.rstrip('/')}/{name}", f"{top.rstrip('/')}/{name.lower()}")
        self.assertEqual((seen, self.db.read_text("/a/b/x")), (["x"], "1"))

    def test_listings_go_through_the_scandir_of_a_subclass(self):
        class Hiding(stardust.Database):
            def scandir(self, path="/"):
                return (node for node in super().scandir(path) if node["name"] != "hidden")

        with Hiding.temporary() as db:
            db.write_text("/hidden", "")
            db.write_text("/shown", "")
            self.assertEqual((db.listdir(), list(db.walk())), (["shown"], [("/", [], ["shown"])]))

    def test_an_async_function_is_refused(self):
        async def late(tx):
            tx.mkdir("/d")

        self.assertRaisesRegex(TypeError, "async", self.db.atomically, late)

    def test_any_failure_commits_nothing(self):
        def swallowed(tx):
            with suppress(TypeError):
                tx.write_bytes("/second", "text")

        def given_up(tx):
            with suppress(KeyError), tx.open("/second", "w"):
                raise KeyError

        for error, pattern, edit in (
            (FileExistsError, "edit 2", lambda tx: tx.require_free("/first")),
            (FileNotFoundError, "edit 2", lambda tx: tx.remove("/none")),
            (TypeError, "bytes", swallowed),
            (ValueError, "not finished", given_up),
            (ValueError, "not be part", lambda _: self.db.write_text("/beside", "")),
            (ValueError, "not be part", lambda _: self.db.atomically(lambda inner: inner.mkdir("/beside"))),
        ):
            with self.assertRaisesRegex(error, pattern), self.db.transaction() as tx:
                tx.write_text("/first", "text")
                edit(tx)
        self.assertEqual((self.db.listdir(), self.db.info()["payloads"]), ([], 0))

    def test_a_write_that_a_with_statement_warns_of_is_refused_in_atomically(self):
        def nested(_):
            with self.db.transaction() as inner:
                inner.mkdir("/beside")

        self.db.mkdir("/d")
        for write in nested, lambda _: self.db.set_tag("tag"), lambda _: self.db.remove_tag("tag"):
            self.assertRaisesRegex(ValueError, "not be part", self.db.atomically, write)
            with self.assertWarnsRegex(UserWarning, "no part"), self.db.transaction() as tx:
                write(tx)
        self.assertEqual(self.db.listdir(), ["beside", "d"])

    def test_writes_moves_and_removals_expect_a_revision(self):
        db = self.db
        stale = db.write_text("/f", "old")["revision"]
        db.write_text("/f", "new", expected_revision=stale)
        for call, *arguments in (db.write_text, "/f", ""), (db.write_text, "/gone", ""), (db.open, "/f", "a"), (db.rename, "/f", "/g"), (db.remove, "/f"):
            self.assertRaisesRegex(stardust.Error, "stale_revision", call, *arguments, expected_revision=stale)
        self.assertEqual(db.read_text("/f"), "new")

    def test_an_interrupt_leaves_no_lock_and_ends_a_wait(self):
        self.addCleanup(signal.signal, signal.SIGALRM, signal.signal(signal.SIGALRM, signal.default_int_handler))
        with tempfile.TemporaryDirectory() as directory:
            path = os.path.join(directory, "db")
            with self.assertRaises(KeyboardInterrupt):
                signal.setitimer(signal.ITIMER_REAL, 0.05)
                db = stardust.Database(path, passphrase="takes longer")
                with db:
                    signal.pause()
            with stardust.Database(path, passphrase="takes longer", lock_timeout=0), self.assertRaises(KeyboardInterrupt):
                signal.setitimer(signal.ITIMER_REAL, 0.1)
                stardust.Database(path, passphrase="takes longer", lock_timeout=3600)
