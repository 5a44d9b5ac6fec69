"""Transactions, conditions and interrupts. Run by the tests of cmd/libstardust."""

import math
import os
import signal
import tempfile
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress

import stardust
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

    def test_atomically_calls_its_function_once_while_other_writers_wait(self):
        def store(tx):
            count = int(tx.read_text("/count"))
            for path, content in uploads:
                tx.write_bytes(path, content)
                count += 1
            tx.write_text("/count", str(count))
            self.assertIsInstance(rival.submit(self.db.transaction, exclusive=True, timeout=0).exception(), TimeoutError)
            self.db.put(self.db.read_bytes("/count"))  # neither waits for the lock
            return count

        self.db.write_text("/count", "0")
        uploads = ((f"/scan{number}", b"content") for number in range(2))
        with ThreadPoolExecutor(1) as rival:
            self.assertEqual(self.db.atomically(store), 2)
        self.assertEqual(self.db.listdir(), ["count", "scan0", "scan1"])

    def test_a_timeout_during_a_call_that_succeeds_is_raised_by_the_next(self):
        for then in lambda _: None, lambda tx: tx.mkdir("/d"), lambda tx: tx.exists("/d"):
            def function(tx, then=then):
                tx.write_text("/f", "late")
                tx._waits.check_timeout(began=-math.inf)
                then(tx)

            self.assertRaises(TimeoutError, self.db.atomically, function, timeout=60)
        self.assertEqual(self.db.listdir(), [])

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

    def test_no_write_on_the_database_outlives_a_transaction(self):
        def nested(_):
            with self.db.transaction() as inner:
                inner.mkdir("/beside")

        self.db.mkdir("/d")
        self.db.set_tag("old")
        with tempfile.TemporaryDirectory() as source:
            for write in (
                nested, lambda _: self.db.set_tag("new"), lambda _: self.db.remove_tag("old"), lambda _: self.db.import_(source, "/imported"),
                lambda _: self.db.call("create", {"nodes": [{"name": "called"}]}),
            ):
                self.assertRaisesRegex(ValueError, "make it on tx", self.db.atomically, write)
                with self.assertRaisesRegex(ValueError, "not be part.* or after the transaction"), self.db.transaction() as tx:
                    write(tx)
        self.assertEqual((self.db.listdir(), [tag["name"] for tag in self.db.tags()]), (["d"], ["old"]))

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
