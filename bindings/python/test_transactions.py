"""Transactions, conditions and interrupts. Run by the tests of cmd/libstardust."""

import os
import signal
import tempfile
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
        ):
            with self.assertRaisesRegex(error, pattern), self.db.transaction() as tx:
                tx.write_text("/first", "text")
                edit(tx)
        self.assertEqual((self.db.listdir(), self.db.info()["payloads"]), ([], 0))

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
