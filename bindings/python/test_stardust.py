"""What a Python programmer expects of the package. Run by the tests of cmd/libstardust."""

from __future__ import annotations

import array
import copy
import errno
import io
import os
import pickle
import signal
import tarfile
import tempfile
import threading
import unittest
import zipfile
from collections.abc import Callable
from datetime import UTC, datetime, timedelta, timezone
from pathlib import Path, PurePosixPath
from typing import Any
from unittest import mock

import stardust


class Case(unittest.TestCase):
    def setUp(self) -> None:
        directory = tempfile.TemporaryDirectory()
        self.addCleanup(directory.cleanup)
        self.directory = Path(directory.name)
        self.db = stardust.Database(self.directory / "db")
        self.addCleanup(self.db.close)

    def refused(self, kind: type[BaseException], call: Callable[..., object], *arguments: object) -> Any:
        """Expects an exception, and that nothing is stored."""
        before = self.db.info()["lastRevision"]
        with self.assertRaises(kind, msg=repr(arguments)) as caught:
            call(*arguments)
        self.assertEqual(self.db.info()["lastRevision"], before)
        return caught.exception


class Files(Case):
    def test_a_file_appears_with_its_directories_when_it_is_closed(self) -> None:
        with self.db.open(PurePosixPath("/a/ü b.txt"), "wb") as file:
            file.write(b"one\ntwo\n")
            file.flush()
            self.assertEqual((file.tell(), self.db.listdir()), (8, []))
        self.assertEqual(list(self.db.open("a/ü b.txt")), ["one\n", "two\n"])
        self.assertEqual(self.db.stat("/a")["revision"], self.db.stat("/a/ü b.txt")["revision"])

    def test_modes_do_what_they_do_on_disk(self) -> None:
        steps = [("w", "utf-16"), ("a", "utf-16"), ("w", "utf-8-sig"), ("a", "utf-8-sig"), ("r+", "latin-1"),
                 ("a+", "utf-8"), ("w+", "utf-8")]
        local = self.directory / "local"
        for mode, encoding in steps:
            options = {"encoding": encoding, "newline": "\r\n"}
            with self.db.open("/f", mode, **options) as ours, open(local, mode, **options) as theirs:
                for file in ours, theirs:
                    print("Grüße", mode, file=file)
                self.assertEqual((ours.tell(), ours.mode), (theirs.tell(), theirs.mode))
            self.assertEqual(self.db.read_bytes("/f"), local.read_bytes(), mode)

    def test_an_exception_discards_what_was_written(self) -> None:
        def fail(mode: str) -> None:
            with self.db.open("/f", mode) as file:
                file.write(b"new" if "b" in mode else "new")
                raise KeyError

        self.db.write_text("/f", "old")
        for mode in "w", "wb", "a", "r+", "w+b":
            self.refused(KeyError, fail, mode)
        self.refused(LookupError, self.db.open, "/f", "w", -1, "no such encoding")
        self.assertEqual(self.db.read_text("/f"), "old")

    def test_archives_are_written_and_read(self) -> None:
        with self.db.open("/a.tgz", "wb") as file, tarfile.open(fileobj=file, mode="w:gz") as tar:
            tar.add(__file__, "test")
        with self.db.open("/a.tgz", "rb") as file, tarfile.open(fileobj=file) as tar:
            self.assertEqual(tar.getmember("test").size, os.path.getsize(__file__))
        for mode, adding in ("wb", "w"), ("r+b", "a"):
            with self.db.open("/a.zip", mode) as file, zipfile.ZipFile(file, adding) as archive:
                archive.writestr(adding, mode)
        with self.db.open("/a.zip", "rb") as file, zipfile.ZipFile(file) as archive:
            self.assertEqual([archive.read(name) for name in "wa"], [b"wb", b"r+b"])
        with self.db.upload() as upload:
            zipfile.ZipFile(upload, "w").close()
            self.assertTrue(zipfile.is_zipfile(self.db.open({"digest": upload.finish()["digest"]})))
        self.assertFalse(zipfile.is_zipfile(self.db.open({"digest": self.db.put(b"x")["digest"]})))

    def test_a_reader_is_a_raw_file(self) -> None:
        digest = self.db.put(bytes(range(16)))["digest"]["#sha256"]
        with self.db.open(f'digest "{digest}"') as reader:
            self.assertIsInstance(reader, io.RawIOBase)
            numbers = array.array("I", [0, 0])
            self.assertEqual((reader.readinto(numbers), numbers.tobytes()), (8, bytes(range(8))))
            self.assertEqual((reader.seek(-1, os.SEEK_END), reader.read(1 << 60), reader.read()), (15, b"\x0f", b""))
            self.assertEqual(reader.read_at(1 << 60, 14), b"\x0e\x0f")
            for offset, whence in (-1, 0), (1 << 64, 0), (0, 7), (0, 1 << 32):
                self.refused(ValueError, reader.seek, offset, whence)
            for length, offset in (-1, 0), (1, -1), (1, 1 << 64):
                self.refused(ValueError, reader.read_at, length, offset)
        self.refused(ValueError, reader.read)
        self.db.write_text("digest.txt", "a file")
        self.assertEqual(self.db.open("digest.txt").read(), "a file")

    def test_directories(self) -> None:
        self.db.makedirs("/a/b")
        self.db.mkdir("/a", exist_ok=True)
        for name in "xyz":
            self.db.write_bytes("/a/" + name, b"")
        self.db.rename("/a/x", "/a/b/x")
        with mock.patch("stardust._snapshot._PAGE", 2):
            self.assertEqual(list(self.db.walk()), [("/", ["a"], []), ("/a", ["b"], ["y", "z"]), ("/a/b", [], ["x"])])
        self.assertEqual((self.db.isdir("a"), self.db.isfile("a"), self.db.exists("/a/y/z")), (True, False, False))
        self.db.rmtree("/a")
        self.assertEqual(self.db.listdir(), [])


class Errors(Case):
    def test_they_are_those_of_the_os_module_and_pickle(self) -> None:
        db = self.db
        db.write_text("/d/f", "text")
        for kind, number, call, *arguments in [
            (FileNotFoundError, errno.ENOENT, db.open, "/none"),
            (FileNotFoundError, errno.ENOENT, db.open, "/none", "r+"),
            (FileNotFoundError, errno.ENOENT, db.mkdir, "/none/d"),
            (FileExistsError, errno.EEXIST, db.open, "/d/f", "x"),
            (FileExistsError, errno.EEXIST, db.mkdir, "/d"),
            (IsADirectoryError, errno.EISDIR, db.open, "/d", "w"),
            (IsADirectoryError, errno.EISDIR, db.remove, "/d"),
            (NotADirectoryError, errno.ENOTDIR, db.write_text, "/d/f/g", ""),
            (NotADirectoryError, errno.ENOTDIR, db.listdir, "/d/f"),
            (OSError, errno.ENOTEMPTY, db.rmdir, "/d"),
            (PermissionError, errno.EROFS, db.snapshot().open, "/d/f", "w"),
        ]:
            error = self.refused(kind, call, *arguments)
            again = pickle.loads(pickle.dumps(error))
            self.assertIsInstance(again, stardust.Error)
            self.assertEqual((again.errno, again.filename), (number, arguments[0]))
            self.assertEqual((type(again), str(again), again.args, vars(again)), (type(error), str(error), error.args, vars(error)))

    def test_a_message_begins_with_its_cause_and_ends_with_its_code(self) -> None:
        self.db.mkdir("/d")
        self.assertRegex(str(self.refused(FileExistsError, self.db.mkdir, "/d")), r'^[^:]*"/d".* \(name_taken\)$')
        for kind, path in (FileNotFoundError, "/none"), (ValueError, "/" + "n" * 5000):
            self.assertNotRegex(str(self.refused(kind, self.db.stat, path)), "not_found|invalid_argument|objects[.]")

    def test_bad_input(self) -> None:
        for path in "/a\0b", "/a/../b", "/\udcff", b"/\xff", "/" + "n" * 5000:
            self.refused(ValueError, self.db.write_text, path, "")
            self.refused(ValueError, self.db.open, path, "w")
        for mode in "", "rw", "wbt", "ww", "q":
            self.refused(ValueError, self.db.open, "/f", mode)
        self.refused(ValueError, stardust.Database, str(self.directory / "a\0b"))
        self.refused(ValueError, self.db.as_of, 1 << 64)
        self.refused(TypeError, self.db.put, 3)
        self.refused(TypeError, self.db.write_text, 3, "")
        self.refused(TypeError, copy.copy, self.db)

    def test_bad_patches_revisions_and_places(self) -> None:
        db = self.db
        db.write_text("/f", "")
        for patch in None, 3, [("a", 1)], b"a 1", {"a": object()}, {"a": b"bytes"}, {"a": {1, 2}}:
            self.refused(TypeError, db.patch, "/f", patch)
        for patch in {"a": float("nan")}, {"a": [float("inf")]}, {"a": "\udcff"}, "{a":
            self.refused(ValueError, db.patch, "/f", patch)
        for call, *arguments in [
            (db.patch, None, {}), (db.patch, "/f", {"a": 1}, "2"), (db.attributes, 1.0), (db.as_of, 1.5), (db.as_of, None),
            (db.set_tag, 3), (db.set_tag, "a", None), (db.import_, self.directory, None), (db.export, None, self.directory),
        ]:
            self.refused(TypeError, call, *arguments)
        self.refused(FileNotFoundError, db.import_, self.directory / "none", "/new")
        self.refused(ValueError, db.import_, self.directory, "/new", {"wokers": 1})
        self.refused(NotADirectoryError, db.import_, self.directory, "/f")
        self.refused(FileNotFoundError, db.export, "/none", self.directory / "out")
        db.close()
        for call, *arguments in (db.patch, "/f", {}), (db.attributes, "/f"), (db.set_tag, "a"), (db.as_of, "a"), (db.tags,):
            self.assertRaisesRegex(ValueError, "closed", call, *arguments)

    def test_a_closed_database_refuses_its_open_files(self) -> None:
        file = self.db.open("/f", "w")
        self.assertRaisesRegex(stardust.Error, "not_finished", self.db.close)
        self.assertRaisesRegex(ValueError, "closed", file.close)
        self.assertRaisesRegex(ValueError, "closed", self.db.exists, "/f")


class History(Case):
    def test_versions_are_read_and_forgotten(self) -> None:
        for text in "one", "two", "three":
            self.db.write_text("/f", text)
        self.db.mkdir("/later")

        def contents() -> list[str]:
            return [self.db.as_of(version["since"]).read_text("/f") for version in self.db.history("/f")]

        self.assertEqual(self.db.forget(keep_within=timedelta(days=1))["forgotten"], 0)
        self.assertEqual(self.db.forget(keep_last=1, dry_run=True)["forgotten"], 3)
        self.assertEqual(contents(), ["one", "two", "three"])
        self.refused(ValueError, self.db.forget)
        self.db.forget(keep_last=1)
        self.assertIn("sizeAfter", self.db.compact())
        self.assertEqual(contents(), ["three"])

    def test_a_time_is_a_revision(self) -> None:
        self.db.write_text("/f", "old")
        between = datetime.now(UTC)
        self.db.write_text("/f", "new")
        first = self.db.history("/f")[0]["time"]
        in_microseconds = datetime.fromisoformat(first[:-1].ljust(26, "0")[:26] + "+00:00")
        local = between.astimezone().replace(tzinfo=None)
        for moment in between, between.astimezone(timezone(timedelta(hours=-7))), local, first, in_microseconds:
            self.assertEqual(self.db.as_of(moment).read_text("/f"), "old", moment)
        tomorrow = local.date() + timedelta(days=1)
        self.db.set_tag(str(tomorrow), between)
        self.assertEqual([self.db.as_of(day).read_text("/f") for day in (tomorrow, str(tomorrow))], ["new", "old"])
        self.refused(FileNotFoundError, self.db.as_of, between - timedelta(days=1))

    def test_keys(self) -> None:
        path = self.directory / "secret"
        with stardust.Database(path, passphrase="first") as db:
            db.write_text("/f", "secret")
            key = db.add_passphrase("second", "spare")
            db.remove_key(1)
            self.assertEqual(db.keys(), [key])
        self.assertRaises(PermissionError, stardust.Database, path, passphrase="first")
        with stardust.Database(path, passphrase="second", read_only=True) as db:
            self.assertEqual(db.read_text("/f"), "secret")
            self.assertRaises(PermissionError, db.remove, "/f")


class LongCalls(Case):
    def test_transfers_exclude_and_delete_behind_guards(self) -> None:
        local = self.directory / "in"
        local.mkdir()
        for name in "a", "b", "c.tmp":
            (local / name).write_text(name)
        with self.assertRaises(stardust.Error) as refusal:
            self.db.export("/", local, {"delete": True})
        self.assertEqual(refusal.exception.code, "empty_source")
        options = {"delete": True, "exclude": ["*.tmp"]}
        self.assertEqual(self.db.import_(local, "/", options)["created"], 2)
        (local / "b").unlink()
        report = self.db.import_(local, "/", {**options, "host": "another"})
        self.assertEqual((report["removed"], report["warnings"][0]["code"]), (1, "shared_directory"))
        self.db.export("/", local, {"delete": True})
        self.assertEqual(os.listdir(local), ["a"])

    def test_a_signal_handler_s_exception_ends_the_call(self) -> None:
        source = self.directory / "in"
        source.mkdir()
        with open(source / "large", "wb") as file:
            file.truncate(1 << 36)  # takes minutes, unless it is stopped
        self.addCleanup(signal.signal, signal.SIGINT, signal.signal(signal.SIGINT, signal.default_int_handler))
        for watch in {}, {"progress": lambda _: None}, {"cancel": stardust.Cancel()}:
            with self.assertRaises(KeyboardInterrupt):
                threading.Timer(0.1, os.kill, (os.getpid(), signal.SIGINT)).start()
                self.db.import_(source, **watch)
        self.assertEqual(self.db.listdir(), [])

    def test_a_callback_cannot_wait_for_its_own_call(self) -> None:
        self.db.write_text("/f", "text")
        for call in self.db.close, self.db.check:
            self.refused(ValueError, self.db.check, lambda _, call=call: call())
