"""Files that are left open, or are many. Run by the tests of cmd/libstardust."""

import gc
import io
import json
import os
import subprocess
import sys
import tarfile
import tracemalloc
import warnings
from concurrent.futures import ThreadPoolExecutor

import stardust
from test_stardust import Case

WRITING = "w", "wb", "a", "ab", "r+", "r+b", "w+b", "a+b"


def write(file):
    file.write(b"new" if "b" in file.mode else "new")
    file.flush()


def dropped_by_close(db):
    """Closes a database, and returns the paths in its error."""
    try:
        db.close()
    except stardust.Error as error:
        return error.report["paths"] if error.code == "not_finished" else error
    return []


class Wrapped(Case):
    def test_an_exception_discards_a_file_that_its_wrapper_closes(self):
        self.db.write_text("/f", "old")
        with self.assertRaises(KeyError), self.db.open("/f", "wb") as raw, io.TextIOWrapper(raw) as text:
            text.write("half")
            raise KeyError
        self.assertEqual(self.db.read_text("/f"), "old")

    def test_an_exception_that_is_handled_discards_nothing(self):
        with self.db.open("/inside", "wb") as file:
            try:
                raise KeyError
            except KeyError:
                file.write(b"new")
                file.close()
        try:
            raise KeyError
        except KeyError:
            with self.db.open("/outside", "wb") as raw:
                with io.TextIOWrapper(raw) as text:
                    text.write("new")
                self.assertEqual(self.db.read_text("/outside"), "new")
        self.assertEqual(self.db.read_text("/inside"), "new")

    def test_a_close_that_the_program_asks_for_stores_whatever_follows(self):
        with self.assertRaises(KeyError), self.db.open("/f", "wb") as file:
            try:
                raise KeyError
            except KeyError:
                file.write(b"whole")
                file.close()
                raise
        self.assertEqual(self.db.read_text("/f"), "whole")

    def test_an_exception_that_looks_like_success_counts_as_a_dropped_file(self):
        def sink():
            with self.db.open("/sink", "w") as file:
                file.write((yield))

        for mode in "w", "wb":
            with self.assertWarnsRegex(stardust.DataDroppedWarning, "SystemExit"), self.assertRaises(SystemExit), self.db.open(mode, mode):
                sys.exit(0)
        with self.assertRaises(SystemExit), self.db.open("/failed", "w"):
            sys.exit(3)
        with self.assertWarnsRegex(stardust.DataDroppedWarning, "GeneratorExit"):
            next(sink())
        self.assertEqual(self.db.listdir(), [])
        self.assertEqual(dropped_by_close(self.db), ["/sink", "w", "wb"])


class Read(Case):
    def test_a_stat_has_what_the_write_has_returned_and_the_time(self):
        (self.directory / "in").mkdir()
        (self.directory / "in" / "f").touch()
        os.utime(self.directory / "in" / "f", (1.5, 1.5))
        self.db.import_(self.directory / "in")
        self.assertEqual(self.db.stat("f")["modified"], "1970-01-01T00:00:01.5Z")
        for path, node in ("/d/é/.", self.db.makedirs("/d/é")), ("d//f", self.db.write_text("/d/f", "text")):
            self.assertEqual({**self.db.stat(path), "modified": ""}, {**node, "modified": ""})
            self.assertIn(node, self.db.scandir("/d"))

    def test_a_snapshot_and_an_open_file_keep_their_revisions(self):
        first = self.db.write_text("/f", "one")["revision"]
        self.db.write_text("/f", "two")
        with stardust.Database(self.directory / "db", read_only=True) as reader:
            with reader.as_of(first) as past, reader.open("/f") as file:
                self.db.write_text("/f", "three")
                self.assertEqual(self.db.forget(keep_last=1)["forgotten"], 0)
                self.assertEqual((past.read_text("/f"), file.read()), ("one", "two"))
            self.assertEqual(self.db.forget(keep_last=1)["forgotten"], 2)


class Unclosed(Case):
    def setUp(self):
        super().setUp()
        self.db.write_text("/f", "old")

    def dropped(self, call):
        """Returns the warnings of a call, and expects it to store nothing."""
        with warnings.catch_warnings(record=True) as caught:
            warnings.simplefilter("always")
            call()
            gc.collect()
        with stardust.Database(self.directory / "db", read_only=True) as db:
            self.assertEqual(db.read_text("/f"), "old")
        return [(one.category, one.filename, "'/f'" in str(one.message)) for one in caught]

    def test_a_file_that_is_collected_is_dropped_and_fails_the_close(self):
        def in_a_cycle(mode):
            cycle = [self.db.open("/f", mode)]
            cycle.append(cycle)
            write(cycle[0])

        def failed_dump():
            with self.assertRaises(TypeError):
                json.dump({"a": 1, "b": object()}, self.db.open("/f", "w"))

        calls = [failed_dump, lambda: io.TextIOWrapper(self.db.open("/f", "wb")).write("new")]
        calls += [lambda mode=mode: write(self.db.open("/f", mode)) for mode in WRITING]
        calls += [lambda mode=mode: in_a_cycle(mode) for mode in WRITING]
        for number, call in enumerate(calls):
            self.assertEqual(self.dropped(call), [(stardust.DataDroppedWarning, __file__, True)], number)
        self.assertEqual(self.dropped(lambda: self.db.open("/f", "r+").read()), [])
        self.assertEqual(dropped_by_close(self.db), ["/f"])

    def test_the_database_closes_and_then_names_its_open_files_once(self):
        files = [self.db.open(f"/f{mode}" if "r" not in mode else "/f", mode) for mode in WRITING]
        for file in files:
            write(file)
        self.assertEqual(dropped_by_close(self.db), ["/f", "/fa", "/fa+b", "/fab", "/fw", "/fw+b", "/fwb"])
        self.assertEqual((dropped_by_close(self.db), self.dropped(files.clear)), ([], []))
        with stardust.Database(self.directory / "db", lock_timeout=0) as db:
            self.assertEqual(db.listdir(), ["f"])

    def test_a_file_that_was_given_up_or_only_read_does_not_fail_the_close(self):
        with self.assertRaises(KeyError), self.db.open("/f", "w"):
            raise KeyError
        with self.assertRaisesRegex(ValueError, "not finished"), self.db.transaction() as tx:
            tx.open("/f", "w").write("new")
        with self.db.open("/f", "r+") as file, self.db.upload() as upload:
            upload.write(file.read().encode())
            self.assertEqual(dropped_by_close(self.db), [])

    def test_a_program_that_ends_with_a_dropped_file_fails(self):
        self.db.close()
        for program, status, names_it in [
            ("db = opened(); file = db.open('/f', 'w'); file.write('new')", 120, True),
            ("db = opened(); json.dump(1, db.open('/f', 'w')); sys.exit()", 120, True),
            ("json.dump(1, opened().open('/f', 'w'))", 120, True),
            ("with opened() as db: json.dump(1, db.open('/f', 'w'))", 1, True),
            ("with opened() as db, db.open('/f', 'w'): sys.exit(0)", 120, True),
            ("with opened() as db: file = db.open('/f', 'w'); sys.exit(3)", 3, False),
            ("db = opened(); file = db.open('/f', 'w'); raise KeyError", 1, True),
            ("db = opened(); file = db.open('/f', 'w')\nwith contextlib.suppress(stardust.Error): db.close()", 0, False),
            ("db = opened(); late = db.open('/late', 'w')", 0, False),
        ]:
            start = (
                "import atexit, contextlib, json, sys; late = None; atexit.register(lambda: late and late.close())\n"
                "import stardust; opened = lambda: stardust.Database(sys.argv[1]); print('flushed')\n"
            )
            ended = subprocess.run([sys.executable, "-W", "ignore", "-c", start + program, self.directory / "db"], capture_output=True, text=True, check=False)
            outcome = ended.returncode, "written to '/f' is dropped" in ended.stderr, ended.stdout
            self.assertEqual(outcome, (status, names_it, "flushed\n"), program + "\n" + ended.stderr)
            self.dropped(lambda: None)

    def test_a_wrapper_that_is_collected_leaves_the_file_to_its_with_statement(self):
        with self.db.open("/f", "wb") as file:
            json.dump("one", io.TextIOWrapper(file))
            file.write(b" two")
        self.assertEqual(self.db.read_text("/f"), '"one" two')

    def test_no_file_passes_for_a_local_one(self):
        for mode in ("r", "rb", *WRITING):
            with self.db.open("/f", mode) as file:
                self.assertEqual((file.name, f"{file.name}"), ("/f", "/f"))
                self.assertRaises(TypeError, os.fspath, file.name)
                self.assertRaises(io.UnsupportedOperation, file.fileno)
        local = self.directory / "local"  # tarfile leaves out what it takes for the archive itself
        local.write_text("content")
        with self.db.open(local, "wb") as file, tarfile.open(fileobj=file, mode="w") as tar:
            tar.add(local, "member")
        with self.db.open(local, "rb") as file, tarfile.open(fileobj=file) as tar:
            self.assertEqual(tar.getnames(), ["member"])


class Many(Case):
    def test_appends_of_several_threads_all_arrive(self):
        def append(number):
            with self.db.open("/log", "a+" if number % 4 == 0 else "a") as file:
                print(number, file=file)

        with ThreadPoolExecutor(8) as threads:
            list(threads.map(append, range(40)))
        self.assertEqual(sorted(map(int, self.db.read_text("/log").split())), list(range(40)))

    def test_one_thread_has_more_files_open_than_fit_in_memory(self):
        content = os.urandom(1 << 20)
        with stardust.Database(self.directory / "small", {"plugins": {"objects": {}}, "memoryBudget": 32 << 20}) as db:
            files = [db.open(str(number), "wb") for number in range(40)]
            for file in files:
                file.write(file.name.encode() + content)
            for file in reversed(files):
                file.close()
            files = [db.open(str(number), "rb") for number in range(40)]
            beginnings = [file.read(10) for file in files]
            for beginning, file in zip(beginnings, files):
                self.assertTrue(beginning + file.read() == file.name.encode() + content)
                file.close()

    def test_a_size_beyond_the_largest_file_is_refused_and_stores_nothing(self):
        self.db.write_text("/f", "old")
        for mode in "wb", "r+b", "ab":
            with self.assertRaisesRegex(stardust.Error, "16 TiB.*too_large"), self.db.open("/f", mode) as file:
                file.truncate((16 << 40) + 1)
        with self.assertRaisesRegex(stardust.Error, "too_large"), self.db.open("/f", "wb") as file:
            file.seek(16 << 40)
            file.write(b"x")
        self.assertEqual(self.db.read_text("/f"), "old")

    def test_a_large_file_seeks_outside_of_python_s_memory(self):
        piece = os.urandom(1 << 20)
        tracemalloc.start()
        self.addCleanup(tracemalloc.stop)
        for mode in "wb", "r+b":
            with self.db.open("/f", mode) as file:
                for _ in range(20):
                    file.write(piece)
                    file.seek(1 << 20, os.SEEK_CUR)
                file.seek(3)
                file.write(mode.encode())
        self.assertLess(tracemalloc.get_traced_memory()[1], 30 << 20)
        self.assertTrue(self.db.read_bytes("/f") == piece[:3] + b"r+b" + piece[6:] + (bytes(1 << 20) + piece) * 19)

    def test_a_database_in_use_is_refused_at_once_on_request(self):
        error = self.refused(OSError, lambda: stardust.Database(self.directory / "db", lock_timeout=0))
        self.assertEqual(error.code, "in_use")
        self.refused(ValueError, lambda: stardust.Database(self.directory / "db", lock_timeout=-1))
        self.refused(TypeError, lambda: stardust.Database(self.directory / "db", lock_timeout="1"))
