"""Fast commits, checksum_reads, errors about options, and the room that appends and seeks take. Run by the tests of cmd/libstardust."""

import asyncio
import errno
import itertools
import os
import pickle
import sys
import tempfile
import unittest
import zipfile
from pathlib import Path

import stardust
import stardust.aio


def forge(file, content):
    """Changes stored content by the polynomial of CRC32C, so that its block keeps its checksum."""
    stored = bytearray(file.read_bytes())
    for at, flip in enumerate(b"\xf1\x76\xec\x05\x01", stored.index(content[:32])):
        stored[at] ^= flip
    file.write_bytes(stored)


class Case(unittest.TestCase):
    def setUp(self):
        directory = tempfile.TemporaryDirectory()
        self.addCleanup(directory.cleanup)
        self.file = Path(directory.name, "db")

    def open(self, **options):
        db = stardust.Database(self.file, **options)
        self.addCleanup(db.close)
        return db


class Errors(Case):
    def test_an_error_can_be_rebuilt_from_its_message(self):
        with self.assertRaises(FileNotFoundError) as raised:
            self.open().read_bytes("/typo.csv")
        rebuilt = type(raised.exception)(f"while reading: {raised.exception}")  # as Dask does
        self.assertIsInstance(rebuilt, FileNotFoundError)
        self.assertIn("typo.csv", str(rebuilt))
        self.assertEqual((rebuilt.status, rebuilt.name, rebuilt.code, rebuilt.report), (stardust.NOT_FOUND, "not_found", "", None))

    def test_every_error_takes_the_arguments_of_oserror(self):
        for kind in [stardust.Error, *stardust.Error.__subclasses__()]:
            for arguments in (), ("text",), (ValueError("cause"),), (errno.EIO, "text"), (errno.EIO, "text", "/path"):
                built, plain = kind(*arguments), OSError(*arguments)
                for error in built, pickle.loads(pickle.dumps(built)):
                    self.assertIs(type(error), kind)
                    self.assertEqual((str(error), error.errno, error.filename), (str(plain), plain.errno, plain.filename))

    def test_an_error_names_the_options_of_python(self):
        secret = self.file.with_name("secret")
        stardust.Database(secret, passphrase="x").close()
        db = self.open()

        def in_transaction():
            with db.transaction() as tx:
                tx.write_text("/a", "", expected_entity=1)

        for call, expected in (
            (lambda: stardust.Database(secret), "give the argument passphrase"),
            (lambda: self.open(lock_timeout=0), "shared=True|on Windows"),
            (lambda: self.open(lock_timeout=-1), "^lock_timeout: "),
            (lambda: stardust.Database.temporary(recipients=[]), "^passphrase or recipients: "),
            (db.forget, "set keep_last to 1"),
            (lambda: db.forget(keep_within="soon"), "^keep_within: "),
            (lambda: db.write_text("/a", "", expected_revision=1, exclusive=True), "^exclusive: conflicts with expected_revision"),
            (lambda: db.write_text("/a", "", attributes={"stardust/x": 1}), "^attributes: "),
            (in_transaction, "expected_entity: give expected_revision too"),
            (lambda: db.read_text("/New: ExpectedRevision"), "/New: ExpectedRevision"),
        ):
            with self.subTest(expected), self.assertRaisesRegex(stardust.Error, expected):
                call()


class Options(Case):
    def test_fast_commits_are_on(self):
        with self.open() as db:
            self.assertIs(db.info()["fastCommits"], True)

    def test_aio_takes_both(self):
        async def use():
            async with stardust.aio.connect(self.file, checksum_reads=True) as db:
                await db.write_text("/f", "one")
                async with db.open("/f", "ab") as file:
                    await file.write(b"two")
                return await db.read_text("/f"), db.sync.info()["fastCommits"]

        self.assertEqual(asyncio.run(use()), ("onetwo", True))

    def test_what_extends_a_file_verifies_its_digest(self):
        content = os.urandom(200_000)
        with self.open() as db:
            db.write_bytes("/f", content)
        forge(self.file, content)
        db = self.open(checksum_reads=True)
        with db.open("/f", "rb") as file:
            self.assertEqual(file.read()[5:], content[5:])
        for mode in "ab", "ab+", "rb+":
            with self.assertRaisesRegex(OSError, "digest"), db.open("/f", mode) as file:
                file.write(b"more")
            with self.assertRaisesRegex(OSError, "digest"), db.open("/f", mode) as file:
                file.truncate(1000)


class RoomInAHolder(Case):
    def setUp(self):
        super().setUp()
        self.db = self.open(shared=True)

    def test_short_appends_store_little(self):
        for size in 20_000, 262_000, 5 << 20:
            content = os.urandom(size)
            self.db.write_bytes("/log", content)
            stored = []
            for _ in range(12):
                content += os.urandom(100)
                with self.db.open("/log", "ab") as log:
                    log.write(content[-100:])
                stored.append(self.db.info()["storedBytes"])
            growth = sorted(after - before for before, after in itertools.pairwise(stored))
            self.assertLessEqual(growth[-3], 1024)  # twice a chunk may have doubled
            for _ in range(3):
                self.assertEqual(self.db.read_bytes("/log"), content)

    def archive(self, view, content):
        with view.open("/a.zip", "wb") as file, zipfile.ZipFile(file, "w") as archive:
            archive.writestr("video", content)

    def test_a_seek_keeps_the_unchanged_chunks(self):
        content = os.urandom(16 << 20)
        with self.assertRaises(KeyError), self.db.transaction() as tx:
            self.archive(tx, content[::-1])
            raise KeyError
        self.archive(self.db, content)
        self.assertLess(self.file.stat().st_size, 26 << 20)
        self.db.write_bytes("/other", os.urandom(8 << 20))  # which would take space that was wrongly freed
        with self.db.open("/a.zip", "rb") as file:
            self.assertEqual(zipfile.ZipFile(file).read("video"), content)


@unittest.skipIf(sys.platform == "win32", "Windows has no guests")
class RoomInAGuest(RoomInAHolder):
    def setUp(self):
        super().setUp()
        self.db = self.open(shared=True)
