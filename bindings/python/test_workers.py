"""Stopped holders, forks and pickles. Run by the tests of cmd/libstardust."""

import multiprocessing
import os
import pickle
import signal
import subprocess
import sys
import tempfile
import threading
import time
import unittest
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress

import stardust

PREFORKED = """
import os, signal, sys, time

def worker(name):
    # It forks before the library is loaded, as gunicorn does. The child writes when it is told to.
    (order, give), (hear, answer) = os.pipe(), os.pipe()
    pid = os.fork()
    if pid == 0:
        import stardust
        signal.alarm(300)
        db = stardust.Database(sys.argv[1], shared=True, lock_timeout=120)
        os.write(answer, b"o")
        os.read(order, 1)
        db.write_text(name, name)
        os.write(answer, b"w")
        time.sleep(300)
    os.close(answer)
    assert os.read(hear, 1) == b"o"
    return pid, give, hear

holder, *guests = [worker(str(number)) for number in range(13)]
try:
    for _, give, hear in guests[:6]:
        os.write(give, b"w")
        assert os.read(hear, 1) == b"w"
    os.kill(holder[0], signal.SIGSTOP)
    for _, give, _ in guests[6:]:
        os.write(give, b"w")
    time.sleep(0.5)  # for the writes to be sent
    os.kill(holder[0], signal.SIGKILL)
    for _, _, hear in guests[6:]:
        assert os.read(hear, 1) == b"w"
finally:
    for pid, _, _ in (holder, *guests):
        os.kill(pid, signal.SIGKILL)
        os.waitpid(pid, 0)
"""

HOLDER = """
import os, sys, stardust
db = stardust.Database(sys.argv[1], shared=True)
db.write_text("/held", "text")
print(flush=True)
for _ in sys.stdin:
    snapshot = db.snapshot()
    draft = db.open("/draft", "ab")
    draft.write(bytes(20 << 20))
    if os.fork() == 0:
        print(os.getpid(), flush=True)
        os.read(int(sys.argv[2]), 1)
        os._exit(0)
"""


class Case(unittest.TestCase):
    def setUp(self):
        directory = tempfile.TemporaryDirectory()
        self.addCleanup(directory.cleanup)
        self.path = os.path.join(directory.name, "db")

    def open(self, **options):
        db = stardust.Database(self.path, **options)
        self.addCleanup(db.close)
        return db

    def start_holder(self):
        """Its children live until the test's end."""
        theirs, ours = os.pipe()
        self.addCleanup(os.close, ours)
        command = [sys.executable, "-c", HOLDER, self.path, str(theirs)]
        holder = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, pass_fds=[theirs])
        os.close(theirs)
        self.addCleanup(holder.__exit__, None, None, None)
        self.addCleanup(holder.kill)
        holder.stdout.readline()
        return holder


def stop(process):
    process.send_signal(signal.SIGSTOP)
    os.waitpid(process.pid, os.WUNTRACED)


class StoppedHolder(Case):
    def test_each_write_ends_at_its_deadline_and_says_what_it_has_done(self):
        def stream(db):
            with db.open("/stream", "wb") as file:
                file.write(os.urandom(5 << 20))

        def transaction(db):
            with db.transaction() as tx:
                tx.mkdir("/transaction")

        writes = {
            "/file": lambda db: db.write_text("/file", "text"),
            "/directory": lambda db: db.mkdir("/directory"),
            "/renamed": lambda db: db.rename("/held", "/renamed"),
            "/created": lambda db: db.call("create", [{"name": "created"}]),
            "/stream": stream,
            "/transaction": transaction,
            "/atomically": lambda _: patient.atomically(lambda tx: tx.mkdir("/atomically"), timeout=0.3),
            "/no name": lambda db: db.put(b"payload"),
            "/no tag": lambda db: db.set_tag("tag"),
        }
        holder = self.start_holder()
        db, patient = self.open(shared=True, write_timeout=0.3), self.open(shared=True)
        stop(holder)
        with ThreadPoolExecutor(len(writes)) as threads:
            ended = {path: threads.submit(write, db) for path, write in writes.items()}
        self.assertEqual(db.read_text("/held"), "text")
        holder.send_signal(signal.SIGCONT)
        patient.write_text("/afterwards", "text")
        for path, write in ended.items():
            error = write.exception()
            if error.code != "unknown_outcome":
                self.assertIsInstance(error, TimeoutError, path)
                self.assertFalse(db.exists(path), path)

    def test_ctrl_c_and_close_work(self):
        self.addCleanup(signal.signal, signal.SIGALRM, signal.signal(signal.SIGALRM, signal.default_int_handler))
        holder = self.start_holder()
        db = self.open(shared=True)
        stop(holder)
        with self.assertRaises(KeyboardInterrupt) as caught:
            signal.setitimer(signal.ITIMER_REAL, 1)
            db.mkdir("/interrupted")
        self.assertEqual(caught.exception.__cause__.code, "unknown_outcome")
        with ThreadPoolExecutor(1) as threads:
            waiting = threads.submit(db.write_text, "/waiting", "text")
            time.sleep(0.2)
            db.close()
            self.assertIsInstance(waiting.exception(), stardust.Error)


def in_child(function, *arguments):
    """Starts a forked process, and returns a function that waits for its exit code."""
    child = multiprocessing.get_context("fork").Process(target=function, args=arguments)
    child.start()

    def wait():
        child.join(300)
        child.kill()
        return child.exitcode

    return wait


@unittest.skipUnless(sys.platform == "linux", "only there does a child let go, and load the library again")
class Forks(Case):
    def test_a_child_keeps_nothing_of_a_killed_holder_alive(self):
        holder = self.start_holder()
        db = self.open(shared=True, write_timeout=60)
        db.write_text("/before", "text")
        print(file=holder.stdin, flush=True)
        child = f"/proc/{int(holder.stdout.readline())}"
        holder.kill()
        holder.wait()
        for fd in os.listdir(child + "/fd"):
            self.assertNotRegex(os.readlink(f"{child}/fd/{fd}"), r"socket:|\.stardust-" if int(fd) > 2 else "^$")
            with open(f"{child}/fdinfo/{fd}") as info:
                self.assertNotIn("lock:", info.read())
        with open(child + "/maps") as maps:
            self.assertNotIn("db-shm", maps.read())
        db.write_text("/held", "new")
        self.assertEqual(db.forget(keep_last=1)["kept"], 1)

    def test_a_child_reads_what_it_has_inherited_while_the_parent_keeps_its_lock(self):
        def work():
            self.assertEqual((db.read_text("/f"), snapshot.read_text("/f"), own.read(6)), ("new", "old", head))
            self.assertRaisesRegex(stardust.Error, "in_use", db.write_text, "/f", "")
            self.assertRaisesRegex(ValueError, "forked", file.close)
            db.close()

        db = self.open(lock_timeout=0)
        db.write_text("/f", "old")
        snapshot = db.snapshot()
        db.write_text("/f", "new")
        with open(self.path, "rb", buffering=0) as own, db.open("/open", "wb") as file:
            head = os.pread(own.fileno(), 6, 0)
            file.write(b"text")
            self.assertEqual(in_child(work)(), 0)
        self.assertEqual(db.read_text("/open"), "text")

    def test_children_and_grandchildren_write_beside_a_busy_parent(self):
        def work(name, depth):
            content = os.urandom(100_000)
            db.write_bytes(name, content)
            self.assertEqual(db.read_bytes(name), content)
            db.atomically(lambda tx: tx.write_text("/count", str(int(tx.read_text("/count")) + 1)), timeout=200)
            with suppress(BrokenPipeError):  # a signal passes through the handlers of each copy of the library
                os.write(broken, b"x")
            if depth:
                self.assertEqual(in_child(work, name + "+", depth - 1)(), 0)

        def load():
            while not over.is_set():
                db.write_bytes("/busy", os.urandom(1000))
                db.listdir()

        db = self.open(shared=True, lock_timeout=120)
        db.write_text("/count", "0")
        unread, broken = os.pipe()
        os.close(unread)
        self.addCleanup(os.close, broken)
        rounds = 200 if os.environ.get("STARDUST_LONG") else 2
        over = threading.Event()
        with ThreadPoolExecutor(1) as threads:
            busy = threads.submit(load)
            try:
                for number in range(rounds):
                    children = [in_child(work, f"/jobs/{number}-{i}", depth) for i, depth in enumerate([0, 0, 2])]
                    self.assertEqual([wait() for wait in children], [0, 0, 0])
            finally:
                over.set()
            busy.result()
        self.assertEqual((int(db.read_text("/count")), len(db.listdir("/jobs")), db.check()["damaged"]), (5 * rounds, 5 * rounds, 0))


class Preforked(unittest.TestCase):
    @unittest.skipUnless(hasattr(os, "fork"), "it forks")
    def test_no_worker_takes_the_write_of_another_for_its_own(self):
        with tempfile.TemporaryDirectory() as directory:
            path = os.path.join(directory, "db")
            env = {**os.environ, "PYTHONPATH": os.path.dirname(os.path.dirname(stardust.__file__))}
            subprocess.run([sys.executable, "-c", PREFORKED, path], env=env, check=True, timeout=600)
            with stardust.Database(path) as db:
                self.assertEqual(sorted(map(int, db.listdir())), list(range(1, 13)))


class Pickles(Case):
    def test_a_database_and_a_snapshot_open_again_in_a_spawned_worker(self):
        db = self.open(passphrase="secret", shared=True)
        db.write_text("/f", "old")
        with db.snapshot() as snapshot:
            db.write_text("/f", "new")
            program = "import pickle, sys; db, then = pickle.load(sys.stdin.buffer); db.write_text('/g', then.read_text('/f'))"
            subprocess.run([sys.executable, "-c", program], input=pickle.dumps((db, snapshot)), check=True)
        self.assertEqual(db.read_text("/g"), "old")

    def test_one_without_shared_writes_once_the_first_is_closed(self):
        db = self.open(lock_timeout=0)
        db.write_text("/f", "text")
        with pickle.loads(pickle.dumps(db)) as again, again.open("/f") as file:
            self.assertRaisesRegex(stardust.Error, "in_use", again.mkdir, "/d")
            db.close()
            again.mkdir("/d")
            self.assertEqual((file.read(), again.listdir()), ("text", ["d", "f"]))
        self.assertRaisesRegex(ValueError, "closed", pickle.loads(pickle.dumps(db)).listdir)
