"""What a program needs to run for years. Run by the tests of cmd/libstardust."""

import os
import pathlib
import pickle
import subprocess
import sys
import threading
import time
import unittest
from datetime import timedelta
from unittest import mock

import stardust
from test_workers import Case


def holders(directory, secret):
    return [file.name for file in pathlib.Path(directory).iterdir() if file.is_file() and secret[:32] in file.read_bytes()]


class Upkeep(Case):
    def expires(self, db, seconds=60):
        first = db.write_text("/f", "first")["revision"]
        deadline = time.monotonic() + seconds
        while time.monotonic() < deadline:
            db.write_text("/f", str(time.monotonic()))
            try:
                db.as_of(first).close()
            except stardust.Error as error:
                return error.code == "forgotten"
            time.sleep(0.1)
        return False

    def test_a_policy_is_stored_once(self):
        db = self.open()
        self.assertIsNone(db.retention())
        db.set_retention(keep_within=timedelta(days=30), keep_monthly=-1)
        revision = db.info()["lastRevision"]
        db.set_retention(keep_within="30d", keep_monthly=-1)
        self.assertEqual((db.retention(), db.info()["lastRevision"]), ({"keepWithin": "30d", "keepMonthly": -1}, revision))
        self.assertRaises(stardust.Error, db.set_retention)
        db.remove_retention()
        self.assertIsNone(db.retention())

    def test_only_maintain_applies_the_policy(self):
        holder = self.open(shared=True)
        holder.set_retention(keep_within="1s")
        self.assertFalse(self.expires(holder, 2.5))
        guest = self.open(shared=True, maintain=True)
        self.assertTrue(self.expires(holder))
        holder.close()
        self.assertTrue(self.expires(guest))

    def test_a_maintained_database_is_read_elsewhere(self):
        db = self.open(maintain=True)
        db.write_text("/f", "text")
        with pickle.loads(pickle.dumps(db)) as other:
            self.assertEqual(other.read_text("/f"), "text")

    def imported(self, db):
        """Imports a secret, and removes it."""
        secret = os.urandom(5000)
        media = pathlib.Path(self.path + "-media")
        media.mkdir()
        (media / "scan[1].pdf").write_bytes(secret)
        (media / "scan1.pdf").write_bytes(b"another user's")
        db.import_(media, "/media")
        db.remove("/media/scan[1].pdf")
        return secret

    def test_a_guest_erases_an_imported_file(self):
        self.start_holder()
        db = self.open(shared=True)
        secret = self.imported(db)
        self.assertEqual(db.erase("/media/scan[1].pdf", dry_run=True)["paths"], ["/media/scan[1].pdf"])
        self.assertEqual(holders(os.path.dirname(self.path), secret), ["db"])
        self.assertEqual(db.erase("/media/scan[1].pdf")["stays"], [])
        self.assertEqual(holders(os.path.dirname(self.path), secret), [])
        self.assertEqual(db.listdir("/media"), ["scan1.pdf"])
        self.assertRaises(FileNotFoundError, db.erase, "/media/scan[1].pdf")
        self.assertEqual(db.erase("/media/scan[1].pdf", missing_ok=True)["paths"], [])

    def test_one_compaction_serves_several_erases(self):
        db = self.open()
        secret = self.imported(db)
        for path in "/media/scan[1].pdf", "/media/scan1.pdf":
            self.assertEqual([stay["reason"] for stay in db.erase(path, compact=False)["stays"]], ["uncompacted"])
        db.compact()
        self.assertEqual((db.listdir("/media"), holders(os.path.dirname(self.path), secret)), ([], []))

    def test_an_erase_names_the_file_that_keeps_the_content(self):
        db = self.open()
        for path in "/a", "/b":
            db.write_text(path, "the same")
        with self.assertRaises(stardust.Error) as caught:
            db.erase("/a")
        self.assertEqual((caught.exception.code, db.exists("/a")), ("incomplete", False))
        [stay] = caught.exception.report["stays"]
        self.assertEqual((stay["reason"], stay["path"], stay["bytes"]), ("shared", "/b", 8))

    def test_an_export_that_leaves_a_file_out_does_the_rest_and_raises(self):
        db, local = self.open(), pathlib.Path(self.path).parent / "site"
        local.mkdir()
        (local / "index").write_text("damaged")
        for name in "index", "other":
            db.write_text(name, "good")
        with self.assertRaises(stardust.Error) as caught:
            db.export("/", local)
        [problem] = caught.exception.report["problems"]
        self.assertEqual((caught.exception.code, problem["path"], (local / "other").read_text()), ("incomplete", "index", "good"))

    def test_imports_from_new_paths_pile_up_until_their_series_end(self):
        db = self.open()

        def night(number, options=None):
            local = pathlib.Path(self.path).parent / f"night-{number}"
            local.mkdir()
            (local / "f").write_text(str(number))
            db.import_(local, "/site", options)

        for number in range(9):
            night(number)
        with self.assertRaises(stardust.Error) as caught:
            db.forget(keep_last=1)
        self.assertEqual((caught.exception.code, caught.exception.report["piles"]), ("incomplete", [{"destination": "/site", "series": 8}]))
        night(9, {"series": "site"})
        piled = [series["id"] for series in caught.exception.report["series"] if series.get("piled")]
        self.assertEqual([series["kept"] for series in db.forget(keep_last=1, end_series=piled)["series"]], [1, 1])

    def test_a_series_is_named_and_ended(self):
        db = self.open()
        self.imported(db)
        [series] = db.forget(keep_last=1)["series"]
        self.assertEqual(series["deleted"], "/media/scan[1].pdf")
        self.assertRaises(FileNotFoundError, db.forget, end_series="/unknown")
        db.forget(keep_last=1, end_series=series["id"])
        self.assertEqual(db.history("/media/scan[1].pdf"), [])

    def test_the_log_reaches_logging_while_the_program_does_nothing(self):
        with self.assertLogs("stardust", "INFO") as log:
            self.open(maintain=True).set_retention(keep_last=2)
            deadline = time.monotonic() + 60
            while not log.output and time.monotonic() < deadline:
                time.sleep(0.05)
        self.assertRegex(log.output[0], "^INFO:stardust:applying the retention policy path=.* policy=")

    def test_a_program_can_wait_for_all_of_its_threads(self):
        before = set(threading.enumerate())
        self.test_the_log_reaches_logging_while_the_program_does_nothing()
        for thread in set(threading.enumerate()) - before:
            thread.join(30)
        self.assertFalse([thread for thread in threading.enumerate() if thread.name.startswith(("stardust-log", "Dummy"))])

    def test_a_warning_of_the_open_is_logged_at_once(self):
        self.open(shared=True)
        with self.assertLogs("stardust", "WARNING") as log:
            self.open(options="plugins {objects {}} compression none", shared=True)
        self.assertIn("compression has no effect", log.output[0])


class Calls(Case):
    def run_program(self, program):
        """Runs it in the test's directory, which is also the one for temporary files."""
        directory = os.path.dirname(self.path)
        env = {**os.environ, "TMPDIR": directory, "PYTHONPATH": os.path.dirname(os.path.dirname(stardust.__file__))}
        return subprocess.run([sys.executable, "-c", "import stardust; " + program], cwd=directory, env=env, check=True, capture_output=True, timeout=300)

    def test_a_finalizer_can_write_while_the_program_ends(self):
        self.run_program(
            "\nclass Cache:"
            "\n    def __init__(self): self.db = stardust.Database('other', write_timeout=60)"
            "\n    def __del__(self): self.db.write_bytes('/state', b'saved')"
            "\ncache = Cache()"
        )
        with stardust.Database(os.path.join(os.path.dirname(self.path), "other")) as db:
            self.assertEqual(db.read_bytes("/state"), b"saved")

    def test_a_program_that_ends_with_messages_in_the_log_prints_nothing(self):
        program = (
            "import os, time; stardust._log._POLL = 1000; os.kept = stardust.Database('other', maintain=True); "
            "os.kept.set_retention(keep_last=2); time.sleep(0.5)"
        )
        self.assertEqual(self.run_program(program).stderr, b"")

    def test_a_wait_sees_another_process(self):
        db = self.open(shared=True)
        first = db.write_text("/in/a", "text")["revision"]
        elsewhere = db.write_text("/out", "other")["revision"]
        self.assertEqual(db.changes(first, "/in", timeout=0.01), {"revision": elsewhere, "commits": []})
        cursor = db.changes(first, timeout=0)["cursor"]
        self.assertEqual(db.changes(cursor, timeout=0), {"revision": elsewhere, "cursor": cursor, "commits": []})
        writer = threading.Thread(target=self.run_program, args=["stardust.Database('db', shared=True).rename('/in/a', '/in/b')"])
        writer.start()
        news = db.changes(first, "/in")
        writer.join()
        [change] = news["commits"][0]["changes"]
        self.assertEqual((change["action"], change["from"], change["path"]), ("moved", "/in/a", "/in/b"))
        db.erase("/in/b")
        self.assertEqual([commit["erased"] for commit in db.changes(news["revision"], timeout=0)["commits"]], [1])

    def test_a_wait_is_told_of_forgotten_revisions(self):
        db = self.open()
        revisions = [db.write_text("/f", text)["revision"] for text in "abc"]
        db.forget(keep_last=1)
        with self.assertRaises(stardust.Error) as raised:
            db.changes(revisions[0])
        self.assertEqual(raised.exception.code, "forgotten")

    def test_a_page_fetches_only_its_entries(self):
        db = self.open()
        with db.transaction() as tx:
            for name in "abcdefgh":
                tx.mkdir(name)
            self.assertEqual(tx.listdir(after="b", limit=2), ["c", "d"])
        with mock.patch("stardust._snapshot._PAGE", 2):
            for after, limit, want in ("", 1, "a"), ("a", 2, "bc"), ("bb", 3, "cde"), ("b", 4, "cdef"), ("c", None, "defgh"), ("h", 5, ""):
                self.assertEqual("".join(db.listdir(after=after, limit=limit)), want)
        with mock.patch.object(stardust._library.c, "list", wraps=stardust._library.c.list) as fetch:
            db.listdir(after="f", limit=1)
        self.assertEqual([call.args[2:4] for call in fetch.call_args_list], [(b"f", 1)])
        self.assertRaises(ValueError, db.listdir, limit=0)

    def test_a_temporary_database_leaves_nothing(self):
        with stardust.Database.temporary(shared=True) as db, stardust.Database.temporary() as other:
            db.write_text("/f", "text")
            with pickle.loads(pickle.dumps(db)) as same:
                self.assertEqual((same.listdir(), other.listdir()), (["f"], []))
            directory = os.path.dirname(db.info()["path"])
            self.assertTrue(os.path.exists(directory))
        self.assertFalse(os.path.exists(directory))
        self.run_program("import ctypes; ctypes.pythonapi.Py_IncRef(ctypes.py_object(stardust.Database.temporary()))")  # never collected
        self.assertEqual(os.listdir(os.path.dirname(self.path)), [])

    def test_memory_is_refused(self):
        self.assertIn(b"Database.temporary()", self.run_program("pass\ntry: stardust.Database(':memory:')\nexcept ValueError as error: print(error)").stdout)
        self.assertEqual(os.listdir(os.path.dirname(self.path)), [])


if __name__ == "__main__":
    unittest.main()
