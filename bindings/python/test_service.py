"""What a program needs to run for years. Run by the tests of cmd/libstardust."""

import os
import pathlib
import pickle
import time
import unittest
from datetime import timedelta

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

    def test_an_erase_names_the_file_that_keeps_the_content(self):
        db = self.open()
        for path in "/a", "/b":
            db.write_text(path, "the same")
        [stay] = db.erase("/a")["stays"]
        self.assertEqual((stay["reason"], stay["path"], stay["bytes"]), ("shared", "/b", 8))

    def test_a_series_is_named_and_ended(self):
        db = self.open()
        self.imported(db)
        [series] = db.forget(keep_last=1)["series"]
        self.assertEqual(series["deleted"], "/media/scan[1].pdf")
        self.assertRaises(FileNotFoundError, db.forget, end_series="/unknown")
        db.forget(keep_last=1, end_series=series["id"])
        self.assertEqual(db.history("/media/scan[1].pdf"), [])


if __name__ == "__main__":
    unittest.main()
