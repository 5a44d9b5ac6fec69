"""Python with a bucket's URL. The endpoint is the line of line_linux_test.go, in front of MinIO."""

import asyncio
import datetime
import json
import multiprocessing
import os
import pickle
import shutil
import signal
import subprocess
import sys
import threading
import urllib.request
from pathlib import Path

import fsspec
import numpy
import pandas
import pytest
import stardust
import stardust.aio
from django.conf import settings
from django.core.exceptions import ImproperlyConfigured
from django.core.files.base import ContentFile
from django.db.migrations.writer import MigrationWriter
from stardust.django import StardustStorage
from stardust.fsspec import StardustFileSystem

ENDPOINT, KEY, SECRET = (os.environ["AWS_" + name] for name in ("ENDPOINT_URL", "ACCESS_KEY_ID", "SECRET_ACCESS_KEY"))
FILES = {f"/data/{number}": os.urandom(20_000) for number in range(30)}
LARGE = os.urandom(3_000_000)
FOREVER = 86_400  # seconds; a wait that nothing else ends would outlast the test

settings.configure()
fsspec.register_implementation("stardust", StardustFileSystem)


def line(command):
    with urllib.request.urlopen(f"{ENDPOINT}/_{command}") as answer:
        return json.loads(answer.read() or "null")


def downloads():
    return [request for request in line("requests") if request.startswith("GET") and "/packs/" in request]


@pytest.fixture
def new_machine(tmp_path, monkeypatch):
    """Gives a function after which databases open with an empty cache. The variable changes long after the import."""

    def switch():
        cache = tmp_path / f"cache-{os.urandom(4).hex()}"
        monkeypatch.setenv("XDG_CACHE_HOME", str(cache))
        return cache

    return switch


@pytest.fixture
def url(new_machine):
    """Gives the URL of a database with FILES and LARGE, of which this machine has cached nothing."""
    url = f"s3://lab/{os.urandom(8).hex()}"
    new_machine()
    with stardust.Database(url, create=True) as db, db.transaction() as tx:
        for path, data in {**FILES, "/large": LARGE}.items():
            tx.write_bytes(path, data)
    new_machine()
    line("requests")
    yield url
    line("mode/pass")


def test_a_write_is_seen_at_once_on_another_machine(url, new_machine):
    with stardust.Database(url) as one:
        new_machine()
        with stardust.Database(url, read_only=True) as two:
            for number in range(3):
                one.write_text("/data/0", str(number), attributes={"number": number})
                assert two.read_text("/data/0") == str(number)
                one.write_bytes("/large", LARGE[number:])
                assert two.read_bytes("/large") == LARGE[number:]
                one.mkdir(f"/{number}")
                assert two.isdir(f"/{number}")
                one.patch("/large", {"patched": number})
                assert [match["path"] for match in two.find("/", {"patched": number})] == ["/large"]
            with pytest.raises(PermissionError):
                two.write_text("/new", "")
            assert two.info()["path"] == url


def test_history_branches_and_retention_work_as_on_a_file(url, new_machine):
    with stardust.Database(url) as db:
        db.set_tag("first")
        db.branch("/data", "/trial")
        db.write_text("/trial/0", "changed")
        db.merge("/trial", "/data")
        assert db.read_text("/data/0") == "changed"
        db.undo("latest")
        db.erase("/large")
        assert db.forget(keep_last=1)["forgotten"] > 0
        assert db.compact()["bucketFreed"] >= 0
    new_machine()
    with stardust.Database(url) as db, db.as_of("first") as first:
        assert db.read_bytes("/data/0") == first.read_bytes("/data/0") == FILES["/data/0"]
        assert not first.exists("/large")


def test_a_watch_sees_another_machine(url, new_machine):
    with stardust.Database(url) as one:
        new_machine()
        with stardust.Database(url) as two:
            before = two.write_text("/start", "").commit
            writer = threading.Timer(0.2, one.write_text, ("/news", ""))
            writer.start()
            assert two.changes(before)["commits"][0]["changes"][0]["path"] == "/news"
            writer.join()


def test_a_mistyped_url_is_an_error_and_makes_nothing(url):
    for mistyped in url + "x", "s3://missing/store":
        with pytest.raises(FileNotFoundError, match="no_database"):
            stardust.Database(mistyped)
    with pytest.raises(ValueError, match="create=True"):
        StardustFileSystem(database=url + "x").exists("a")
    with pytest.raises(ImproperlyConfigured, match="create=True"):
        StardustStorage(url + "x").delete("a")
    with pytest.raises(ValueError, match="supported"):
        stardust.Database("s4://lab/store")
    assert not [request for request in line("requests") if request.startswith("PUT")]


def test_credentials_come_from_options_or_from_the_environment_as_it_is_now(url, new_machine, monkeypatch, tmp_path):
    cache = new_machine()
    monkeypatch.setenv("AWS_SECRET_ACCESS_KEY", "wrong-secret")
    with pytest.raises(PermissionError, match="access_denied") as refused:
        stardust.Database(url, outage_timeout=FOREVER)
    assert "wrong-secret" not in str(refused.value)
    (tmp_path / "credentials").write_text(f"[lab]\naws_access_key_id = {KEY}\naws_secret_access_key = {SECRET}\n")
    monkeypatch.setenv("AWS_SHARED_CREDENTIALS_FILE", str(tmp_path / "credentials"))
    monkeypatch.setenv("AWS_ENDPOINT_URL", "http://127.0.0.1:1")
    for options in {"key": KEY, "secret": SECRET, "endpoint_url": ENDPOINT}, {"profile": "lab", "client_kwargs": {"endpoint_url": ENDPOINT}}:
        with stardust.Database(url, storage_options=options, outage_timeout=0) as db:
            assert db.read_bytes("/large") == LARGE
        files = pickle.loads(pickle.dumps(StardustFileSystem(database=url, target_options=options)))
        assert files.cat_file("data/1") == FILES["/data/1"]
    assert not [path for path in cache.rglob("*") if path.is_file() and SECRET.encode() in path.read_bytes()]


def test_credentials_that_only_read_are_enough(url):
    line("mode/read-only")
    with stardust.Database(url, outage_timeout=FOREVER) as db:
        assert db.read_bytes("/large") == LARGE
        assert not [request for request in line("requests") if request.startswith("PUT")]
        with pytest.raises(PermissionError, match="access_denied"):
            db.write_text("/new", "")
        assert not db.exists("/new")


def test_an_encrypted_database_leaves_nothing_readable(url, new_machine):
    sealed, marker = url + "-sealed", b"a marker 4711" + os.urandom(50_000)
    with stardust.Database(sealed, create=True, passphrase="first") as db:
        db.write_bytes("/file", marker)
        db.add_passphrase("second")
    cache = new_machine()
    for where, keys, code in (sealed, {}, "key_required"), (url, {"passphrase": "first"}, "not_encrypted"):
        with pytest.raises(stardust.Error) as refused:
            stardust.Database(where, **keys)
        assert refused.value.code == code
    with stardust.Database(sealed, passphrase="second") as one, pickle.loads(pickle.dumps(one)) as two:
        assert two.read_bytes("/file") == marker
        two.close()
        line("requests")
        assert one.read_bytes("/file") == marker
        assert not downloads()
    assert not [path for path in cache.rglob("*") if path.is_file() and marker[:20] in path.read_bytes()]


def keep(given):
    global view
    view = given


def load(path):
    return view.read_bytes(path)


@pytest.mark.filterwarnings("ignore:.*fork:DeprecationWarning")
def test_a_second_epoch_downloads_nothing(url):
    with stardust.Database(url) as db, db.snapshot() as snapshot:
        for epoch, (method, given) in enumerate([("fork", snapshot), ("fork", db), ("spawn", snapshot)]):
            with multiprocessing.get_context(method).Pool(2, keep, (given,)) as pool:
                assert pool.map(load, FILES) == list(FILES.values())
                pool.close()
                pool.join()
            requests = len(downloads())
            assert requests == 0 if epoch else 0 < requests < len(FILES)  # the first epoch fetches whole packs


def test_a_forked_child_keeps_no_slot_of_its_dead_parent(url, new_machine):
    cache = new_machine()
    program = "import os, sys, stardust; db = stardust.Database(sys.argv[1]); os.fork() or (print(flush=True), sys.stdin.read()); os._exit(0)"
    with subprocess.Popen([sys.executable, "-c", program, url], stdin=subprocess.PIPE, stdout=subprocess.PIPE) as parent:
        parent.stdout.readline()
        assert parent.wait() == 0
        stardust.Database(url).close()
    assert len(list(cache.rglob("slot-*/replica"))) == 1


def test_fsspec_opens_once_and_reads_a_list_together(url):
    files = StardustFileSystem(database=url)
    files.pipe_file("new", b"text")
    line("requests")
    assert files.cat(list(FILES)) == FILES
    assert len(line("requests")) < 5
    assert isinstance(files.cat(["data/0", "data/1", "missing"], on_error="return")["/missing"], FileNotFoundError)
    table = pandas.DataFrame({"a": [1, 2]})
    table.to_parquet("stardust://table.parquet", storage_options={"database": url})
    chained = StardustFileSystem(fo=url.partition("://")[2], target_protocol="s3", target_options={})  # as for stardust://…::s3://…
    assert pandas.read_parquet("table.parquet", filesystem=chained).equals(table)


def test_fsspec_reads_many_random_names_in_few_requests(url, new_machine):
    many = {f"/many/{os.urandom(8).hex()}": os.urandom(50_000) for _ in range(600)}
    with stardust.Database(url) as db, db.transaction() as tx:
        for path, data in many.items():
            tx.write_bytes(path, data)
    new_machine()
    line("requests")
    assert StardustFileSystem(database=url).cat(list(many)) == many
    assert len(downloads()) < 30


def test_a_forgotten_file_never_looks_missing(url, new_machine):
    past = StardustFileSystem(database=url, as_of="latest")
    assert past.cat_file("data/0") == FILES["/data/0"]
    new_machine()
    for number in range(2):
        with stardust.Database(url) as db:
            db.write_text("/large", str(number))
            db.forget(keep_last=1)
    subprocess.run([os.environ["STARDUST"], "gc", url, "--keep", "0s", "--repack", "all"], check=True)
    with pytest.raises(stardust.Error, match="forgotten") as failure:
        past.get_mapper().get("large")
    assert not isinstance(failure.value, FileNotFoundError)


def test_a_worker_does_not_take_a_forgotten_snapshot_for_missing_files(url):
    with stardust.Database(url) as db:
        with db.snapshot() as past:
            given = pickle.dumps(past)
        db.write_text("/large", "")
        db.forget(keep_last=1)
    with pytest.raises(stardust.Error, match="forgotten") as failure:
        pickle.loads(given).read_bytes("/data/0")
    assert not isinstance(failure.value, FileNotFoundError)


def test_a_snapshot_does_not_read_the_database_that_took_its_place(new_machine, tmp_path):
    new_machine()
    url = (tmp_path / "bucket").as_uri()
    with stardust.Database(url, create=True) as db:
        revision = db.write_text("/a", "first")["revision"]
        with db.snapshot() as past:
            snapshot = pickle.dumps(past)
        files = StardustFileSystem(database=url, as_of=revision)
    files.invalidate_cache()
    shutil.rmtree(tmp_path / "bucket")
    with stardust.Database(url, create=True) as db:
        assert db.write_text("/a", "other")["revision"] == revision
    with pytest.raises(stardust.Error, match="forgotten"):
        pickle.loads(snapshot).read_text("/a")
    with pytest.raises(ValueError, match="forgotten"):
        files.cat_file("a")


def test_a_program_without_logging_is_told_of_lost_commits(new_machine, tmp_path):
    new_machine()
    url = (tmp_path / "bucket").as_uri()
    with stardust.Database(url, create=True) as db:
        db.write_text("/a", "kept")
        shutil.copytree(tmp_path / "bucket", tmp_path / "copy")
        db.write_text("/b", "lost")
    shutil.rmtree(tmp_path / "bucket")
    (tmp_path / "copy").rename(tmp_path / "bucket")
    program = subprocess.run([sys.executable, "-c", f"import stardust; stardust.Database({url!r}).close()"], check=True, capture_output=True, text=True)
    assert "the bucket lacks commits that it had before" in program.stderr


def test_the_404_of_a_gateway_proves_nothing(url):
    with stardust.Database(url) as db:
        assert db.exists("/large")
        line("mode/not-found")
        for call in (lambda: db.exists("/large"), lambda: stardust.Database(url)):
            with pytest.raises(stardust.Error, match="not one of S3") as failure:
                call()
            assert not isinstance(failure.value, FileNotFoundError)
        line("mode/pass")
        assert db.exists("/large")


def test_django_stores_in_a_bucket_and_keeps_its_credentials_out_of_migrations(url):
    storage = StardustStorage(url, storage_options={"key": KEY, "secret": SECRET})
    assert storage.exists("large")
    assert storage.save("large", ContentFile(b"text")) != "large"
    with pytest.raises(ValueError, match="out of migrations") as refused:
        MigrationWriter.serialize(storage)
    assert SECRET not in str(refused.value)
    storage.database.close()


def test_a_partial_file_downloads_what_it_lacks(url, tmp_path):
    path = str(tmp_path / "partial")
    subprocess.run([os.environ["STARDUST"], "clone", "-q", url, path, "--lazy"], check=True)
    with stardust.Database(path, shared=True) as holder, stardust.Database(path, shared=True) as guest:
        assert holder.read_bytes("/data/0") == FILES["/data/0"]
        assert guest.read_bytes("/data/1") == FILES["/data/1"]
        holder.close()
        guest.write_text("/own", "")  # it takes over
        assert guest.read_bytes("/data/2") == FILES["/data/2"]
    assert StardustFileSystem(database=path).cat_file("large") == LARGE


def test_a_partial_file_sends_no_credentials_to_an_endpoint_that_its_user_has_not_named(url, tmp_path, new_machine):
    path, named = str(tmp_path / "partial"), f"{url}?endpoint={ENDPOINT}"
    subprocess.run([os.environ["STARDUST"], "clone", "-q", named, path, "--lazy"], check=True)
    new_machine()
    line("requests")
    with stardust.Database(path) as db, pytest.raises(stardust.Error, match="never named"):
        db.read_bytes("/large")
    assert not line("requests")
    stardust.Database(named).close()
    with stardust.Database(path) as db:
        assert db.read_bytes("/large") == LARGE


def test_an_outage_is_never_taken_for_a_missing_file(url):
    with stardust.Database(url, outage_timeout=0) as db, db.snapshot() as snapshot:
        snapshot.read_bytes("/data/0")
        files = StardustFileSystem(database=db)
        line("mode/down")
        for call, code in [
            (lambda: stardust.Database(url, outage_timeout=0), "not_local"),
            (lambda: stardust.Database(url + "x", create=True, outage_timeout=0), "not_local"),
            (lambda: db.read_bytes("/data/0"), "not_local"),
            (lambda: db.exists("/missing"), "not_local"),
            (lambda: files.find("/"), "not_local"),
            (lambda: snapshot.read_bytes("/data/1"), "not_local"),
            (lambda: db.write_text("/new", ""), "not_written"),
        ]:
            with pytest.raises(stardust.Error) as failed:
                call()
            assert failed.value.code == code
            assert not isinstance(failed.value, FileNotFoundError)
        assert snapshot.read_bytes("/data/0") == FILES["/data/0"]
        line("mode/pass")
        db.write_text("/new", "")
        assert db.read_bytes("/data/1") == FILES["/data/1"]


def interrupt(call, mode="silent"):
    """Presses Ctrl-C once a request of the call gets no answer, and returns the KeyboardInterrupt."""
    line("mode/" + mode)
    presser = threading.Thread(target=lambda: line("held") and signal.pthread_kill(threading.main_thread().ident, signal.SIGINT))
    before = signal.signal(signal.SIGINT, signal.default_int_handler)
    try:
        with pytest.raises(KeyboardInterrupt) as raised:
            presser.start()
            call()
    finally:
        line("mode/pass")
        presser.join()
        signal.signal(signal.SIGINT, before)
    return raised.value


def in_transaction(db, function):
    with db.transaction() as tx:
        function(tx)


WAITS = {
    "open": lambda db, url: stardust.Database(url, outage_timeout=FOREVER),
    "read": lambda db, url: db.read_bytes("/data/0"),
    "open a file": lambda db, url: db.open("/data/0"),
    "stat": lambda db, url: db.stat("/large"),
    "find": lambda db, url: list(db.find("/")),
    "history": lambda db, url: db.history("/large"),
    "tags": lambda db, url: db.tags(),
    "write": lambda db, url: db.write_text("/new", ""),
    "upload": lambda db, url: db.write_bytes("/new", os.urandom(5_000_000)),
    "exists in a transaction": lambda db, url: in_transaction(db, lambda tx: tx.exists("/large")),
    "read in a transaction": lambda db, url: in_transaction(db, lambda tx: tx.read_bytes("/large")),
    "find in a transaction": lambda db, url: in_transaction(db, lambda tx: list(tx.find("/"))),
    "copy in a transaction": lambda db, url: in_transaction(db, lambda tx: tx.copy("/large", "/new")),
    "write in a transaction": lambda db, url: in_transaction(db, lambda tx: tx.write_bytes("/new", os.urandom(1_000_000))),
    "lock": lambda db, url: db.transaction(exclusive=True),
    "compact": lambda db, url: db.compact(),
}


@pytest.mark.parametrize("name", WAITS)
def test_ctrl_c_ends_a_wait_for_the_bucket(url, name):
    with stardust.Database(url, outage_timeout=FOREVER) as db:
        interrupt(lambda: WAITS[name](db, url))
        assert db.read_bytes("/data/1") == FILES["/data/1"]


def test_ctrl_c_ends_a_download_and_the_file_goes_on(url):
    with stardust.Database(url, outage_timeout=FOREVER) as db, db.open("/large", "rb") as file:
        interrupt(lambda: file.read(2_000_000))
        assert file.read() == LARGE


def test_ctrl_c_ends_a_commit_that_was_sent_and_the_close_after_it(url):
    db = stardust.Database(url, outage_timeout=FOREVER)
    assert interrupt(lambda: db.write_text("/new", ""), "silent-commits").__cause__.code == "unknown_outcome"
    line("mode/silent-commits")
    db.close()


def test_aio_reads_and_a_cancellation_ends_its_waits(url):
    async def cancel(awaitable):
        line("mode/silent")
        task = asyncio.ensure_future(awaitable)
        await asyncio.to_thread(line, "held")
        task.cancel()
        with pytest.raises(asyncio.CancelledError):
            await task
        line("mode/pass")

    async def main():
        await cancel(stardust.aio.connect(url, outage_timeout=FOREVER).__aenter__())
        async with stardust.aio.connect(url, outage_timeout=FOREVER) as db, db.open("/large") as file:
            await cancel(file.read())
            assert await file.read() == LARGE
            await cancel(db.read_bytes("/data/0"))
            await db.write_text("/new", "text")
            assert await db.read_text("/new") == "text"

    asyncio.run(main())


def test_the_scalars_of_numpy_and_pandas_are_plain_attributes():
    noon = datetime.datetime(2026, 3, 1, 12)
    pairs = [
        (numpy.float32(0.5), 0.5), (numpy.uint8(7), 7), (numpy.bool_(True), True), (numpy.datetime64("2026-03-01"), noon.date()),
        (pandas.Timestamp(noon), noon), (numpy.datetime64(noon, "ns"), noon), (pandas.Timestamp(noon, tz="UTC"), "2026-03-01T12:00:00.000Z"),
    ]
    with stardust.Database.temporary() as db:
        for value, plain in pairs:
            db.write_text("/file", "", attributes={"given": value, "plain": plain})
            stored = db.attributes("/file")
            assert (stored["given"], type(stored["given"])) == (stored["plain"], type(stored["plain"]))
            assert db.count("/", {"given": value}) == 1
        for value in numpy.zeros(2), numpy.float32("nan"), numpy.timedelta64(1, "ns"), numpy.datetime64("NaT", "s"), pandas.NaT, Path():
            with pytest.raises((TypeError, ValueError), match=r"^metrics\.loss: "):
                db.write_text("/file", "", attributes={"step": 1, "metrics": {"loss": value}})
