"""The storage, with the real Django and Pillow. The tests of cmd/libstardust run it on the installed wheel."""

import asyncio
import io
import multiprocessing
import pathlib
import subprocess
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from datetime import UTC, datetime, timedelta

import django
import pytest
from django import forms
from django.conf import settings
from django.core.exceptions import ImproperlyConfigured, SuspiciousFileOperation
from django.core.files import File
from django.core.files.base import ContentFile
from django.core.files.storage import default_storage, storages
from django.core.files.uploadedfile import SimpleUploadedFile
from django.db import connection, models
from django.db.migrations.autodetector import MigrationAutodetector
from django.db.migrations.state import ProjectState
from django.db.migrations.writer import MigrationWriter
from django.http import FileResponse, Http404
from django.test import RequestFactory, override_settings
from django.utils.deconstruct import deconstructible
from PIL import Image

import stardust
from stardust.django import StardustStorage, serve
from stardust.fsspec import StardustFileSystem

settings.configure(DATABASES={"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": ":memory:"}}, MEDIA_URL="/media/", USE_TZ=True)
django.setup()


class Post(models.Model):
    file = models.FileField(upload_to="files", blank=True)
    image = models.ImageField(upload_to="images", blank=True, width_field="width")
    width = models.IntegerField(null=True, editable=False)

    class Meta:
        app_label = "test"


PostForm = forms.modelform_factory(Post, fields=["file", "image"])
with connection.schema_editor() as editor:
    editor.create_model(Post)


@contextmanager
def configured(**options):
    with override_settings(STORAGES={"default": {"BACKEND": "stardust.django.StardustStorage", "OPTIONS": options}}):
        yield


@pytest.fixture
def storage(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    with configured(database=tmp_path / "data" / "db", location="media"):
        yield storages["default"]
        storages["default"].database.close()


def read(storage, name):
    with storage.open(name) as file:
        return file.read()


def posted(**files):
    """Returns the row of a form that was sent with files, as a later request loads it."""
    request = RequestFactory().post("/", files)
    try:
        return Post.objects.get(pk=PostForm(request.POST, request.FILES).save().pk)
    finally:
        request.close()


@pytest.mark.parametrize("size", [5, 3 << 20])  # Django keeps the larger in a temporary file
def test_a_file_field(storage, size):
    content = b"x" * size
    post = posted(file=SimpleUploadedFile("é 1.txt", content))
    assert (post.file.name, post.file.size, post.file.url) == ("files/é_1.txt", size, "/media/files/%C3%A9_1.txt")
    assert b"".join(post.file.chunks()) == storage.database.read_bytes("/media/files/é_1.txt") == content
    post.file.delete()
    assert not default_storage.exists("files/é_1.txt")


def test_an_image_field(storage):
    png = io.BytesIO()
    Image.new("RGB", (30, 20), "red").save(png, "PNG")
    post = posted(image=SimpleUploadedFile("red.png", png.getvalue()))
    assert (post.width, post.image.height) == (30, 20)  # which opens and closes it
    with post.image.open() as file, Image.open(file) as image:
        assert image.getpixel((0, 0)) == (255, 0, 0)


@pytest.mark.parametrize(("mode", "content"), [("wb", b"abc"), ("w", "né")])
def test_a_file_that_is_written_has_a_size(storage, mode, content):
    with storage.open("f", mode) as file:
        file.write(content)
        assert file.size == 3


def test_a_name_with_a_nul_does_not_exist(storage):
    assert not storage.exists("a\0b")


def test_a_closed_file_opens_again_and_is_not_the_local_one(storage):
    pathlib.Path("files").mkdir()
    pathlib.Path("files/a.txt").write_text("a local file of the same name")
    file = posted(file=SimpleUploadedFile("a.txt", b"stored")).file
    for _ in range(2):
        with file.open():
            assert (file.read(), file.file.size) == (b"stored", 6)
        assert (file.closed, file.file.size) == (True, 6)
    assert file.open().read() == file.open().read() == b"stored"
    with file.open("w"):
        file.write("né")
    with file.open("r"):
        assert (file.read(), file.file.size) == ("né", 3)


def test_a_file_response(storage):
    content = bytes(range(256)) * 1000
    post = posted(file=SimpleUploadedFile("report.pdf", content))
    for file in post.file, storage.open(post.file.name):
        response = FileResponse(file, as_attachment=True)
        assert (response["Content-Type"], response["Content-Length"]) == ("application/pdf", str(len(content)))
        assert response["Content-Disposition"] == 'attachment; filename="report.pdf"'
        assert b"".join(response) == content
        response.close()
        assert file.closed


def test_a_library_rewrites_a_field_and_an_exception_leaves_no_stump(storage):
    file = posted(file=SimpleUploadedFile("a.tif", b"old")).file
    with pytest.raises(KeyError), file.open("wb"):
        file.write(b"half")
        raise KeyError
    assert read(storage, file.name) == b"old"
    with file.open("wb"):
        Image.new("RGB", (64, 64), "red").save(file, "TIFF")
    with file.open("rb"):
        assert Image.open(file).getpixel((63, 63)) == (255, 0, 0)


def test_allow_overwrite_keeps_the_name(tmp_path):
    storage = StardustStorage(tmp_path / "db", allow_overwrite=True)
    assert [storage.save("d/long-name.txt", ContentFile(content), 10) for content in (b"longer", b"new")] == ["d/long.txt"] * 2
    assert (read(storage, "d/long.txt"), storage.exists("d/long.txt")) == (b"new", True)
    with pytest.raises(SuspiciousFileOperation):
        storage.save("../a", ContentFile(b""))


def test_no_door_waits_for_its_caller_s_exclusive_transaction(storage, tmp_path):
    files = StardustFileSystem(tmp_path / "data" / "db")
    other = StardustStorage(tmp_path / "data" / "db")
    name = storage.save("a", ContentFile(b""))
    writes = [
        lambda: other.save("b", ContentFile(b"")), lambda: storage.delete(name), lambda: files.pipe("b", b""),
        lambda: files.rm("media/a"), lambda: files.cp("media/a", "b"), lambda: files.mkdir("b"),
    ]
    with storage.database.transaction(exclusive=True):
        for write in writes:
            with pytest.raises(ValueError, match="exclusive"):
                write()
        assert files.find("/") == ["/media/a"]
    other.database.close()


def served(name, method="get", **headers):
    response = serve(getattr(RequestFactory(), method)("/", headers={key.replace("_", "-"): value for key, value in headers.items()}), name)
    response.body = b"".join(response)
    response.close()
    return response


@pytest.mark.parametrize(("asked", "status", "body", "sent"), [
    ("bytes=2-4", 206, b"234", "bytes 2-4/10"), ("bytes=7-", 206, b"789", "bytes 7-9/10"), ("bytes=-2", 206, b"89", "bytes 8-9/10"),
    ("bytes=9-99999999999999999999", 206, b"9", "bytes 9-9/10"), ("bytes=-99", 206, b"0123456789", "bytes 0-9/10"),
    ("bytes=10-", 416, b"", "bytes */10"), ("bytes=-0", 416, b"", "bytes */10"),
    *((ignored, 200, b"0123456789", None) for ignored in ("", "bytes=-", "bytes=4-2", "bytes=0-1,3-4", "lines=1-2")),
])
def test_the_view_serves_ranges(storage, asked, status, body, sent):
    response = served(storage.save("a.txt", ContentFile(b"0123456789")), range=asked)
    assert (response.status_code, response.body, response.get("Content-Range")) == (status, body, sent)
    assert int(response.get("Content-Length", 0)) == len(body)


def test_the_view_reads_no_block_before_asgi_asks_for_it(storage):
    async def send():
        return [(len(block), body._left) async for block in response]

    block = stardust.django._BLOCK
    response = serve(RequestFactory().get("/"), storage.save("a", ContentFile(bytes(block + 1))))
    body = response.file_to_stream
    assert asyncio.run(send()) == [(block, 1), (1, 0)]
    response.close()


def test_the_view_knows_a_file_by_its_content(storage):
    storage.database.write_bytes("/media/a", b"old")
    handles = stardust.live_handles()
    etag = served("a")["ETag"]
    assert (served("a", if_none_match=etag).status_code, served("a", if_range=etag, range="bytes=1-").body) == (304, b"ld")
    storage.database.write_bytes("/media/a", b"new")
    assert served("a", if_none_match=etag).body == served("a", if_range=etag, range="bytes=1-").body == b"new"
    assert (served("a", if_match=etag).status_code, served("a", "post").status_code) == (412, 405)
    assert (served("a", "head").body, served("a", "head")["Content-Length"]) == (b"", "3")
    assert stardust.live_handles() <= handles


def test_the_view_runs_no_stored_script_and_stays_in_its_location(storage):
    storage.database.write_text("/secret", "s")
    for name in "d/a.html", "a.svg", "a.pdf", 'a\r\n".html', "empty":
        storage.database.write_text("/media/" + name, "" if name == "empty" else "<script></script>")
        response = served(name)
        assert (response.status_code, response["X-Content-Type-Options"]) == (200, "nosniff")
        assert response["Content-Security-Policy"] == "script-src 'none'" + ("" if name == "a.pdf" else "; sandbox")
    for name in "../secret", "/secret", "", "d", "a.svg/x", "missing", "a\0", "\udcff":
        with pytest.raises(Http404):
            served(name)


GREENLETS = """
from gevent import monkey
monkey.patch_all()
import gevent, sys
from django.conf import settings
from django.core.files.base import ContentFile
from stardust.django import StardustStorage

def count():
    with db.transaction(exclusive=True) as tx:
        number = int(tx.read_text("/n"))
        gevent.sleep(0.02)
        tx.write_text("/n", str(number + 1))

def beside():
    gevent.sleep(0.01)
    storage.save("a", ContentFile(b"text"))
    db.forget(keep_last=1)

settings.configure()
storage = StardustStorage(sys.argv[1])
db = storage.database
db.write_text("/n", "0")
gevent.joinall([gevent.spawn(job) for job in [count, beside] * 5], raise_error=True)
print(db.read_text("/n"), len(db.listdir()))
"""


def test_greenlets_wait_for_each_other_and_exit_cleanly(storage, tmp_path):
    for path in storage.database.info()["path"], tmp_path / "held":
        ended = subprocess.run([sys.executable, "-c", GREENLETS, path], capture_output=True, text=True, timeout=300, check=False)
        assert (ended.stdout, ended.stderr) == ("5 6\n", "")


class Overtaken(io.BytesIO):
    """An upload that waits, once it is being read, until the others are too."""

    def __init__(self, content, barrier):
        super().__init__(content)
        self.barrier = barrier

    def read(self, size=-1):
        barrier, self.barrier = self.barrier, None
        if barrier:
            barrier.wait()
        return super().read(size)


def test_uploads_of_one_name_that_meet_are_all_kept(storage):
    barrier = threading.Barrier(4)
    contents = [bytes([n]) * 100_000 for n in range(4)]
    with ThreadPoolExecutor(4) as threads:
        names = list(threads.map(lambda content: storage.save("a/long-name.txt", Overtaken(content, barrier), 15), contents))
    assert [read(storage, name) for name in names] == contents
    assert "a/long-name.txt" in names and max(map(len, names)) <= 15
    assert storage.erase("a")["stays"] == []  # the tries that lost have left nothing


def test_forked_workers_keep_each_others_uploads(storage):
    storage.exists("a.txt")  # as an application does that gunicorn preloads
    fork = multiprocessing.get_context("fork")
    barrier = fork.Barrier(2)
    workers = [fork.Process(target=storage.save, args=("a.txt", Overtaken(content, barrier))) for content in (b"1", b"2")]
    for worker in workers:
        worker.start()
    for worker in workers:
        worker.join()
    assert sorted(read(storage, name) for name in storage.listdir("")[1]) == [b"1", b"2"]


def test_a_stream_that_loses_its_name_is_stored_whole(storage, monkeypatch):
    class Pipe:
        read = io.BytesIO(b"once").read

    def overtake(name, content):
        monkeypatch.undo()
        list(content.chunks())
        storage.database.write_bytes("/media/a", b"other")
        return storage._save(name, content)

    monkeypatch.setattr(storage, "_save", overtake)
    name = storage.save("a", File(Pipe()))
    assert (read(storage, "a"), read(storage, name)) == (b"other", b"once")


def test_a_write_that_fails_changes_nothing(storage):
    class Cut(ContentFile):
        def chunks(self):
            yield b"half"
            raise ConnectionError

    storage.save("a", ContentFile("whole"))
    with pytest.raises(ConnectionError):
        storage.save("b", Cut(b""))
    with pytest.raises(ConnectionError), storage.open("a", "wb") as file:
        file.writelines(Cut(b"").chunks())
    with pytest.raises(OSError):
        storage.save("a/b", ContentFile(b""))
    assert (storage.listdir(""), read(storage, "a")) == (([], ["a"]), b"whole")


def test_the_other_calls_of_a_storage(storage):
    assert storage.listdir("") == ([], [])
    assert storage.save(pathlib.Path("d/e/f"), io.StringIO("text")) == "d/e/f"
    assert storage.save(None, ContentFile(b"", name="./d//g")) == "d/g"
    assert (storage.listdir("d/"), storage.size("d/e/f")) == ((["e"], ["g"]), 4)
    assert abs(storage.get_modified_time("d/g") - datetime.now(UTC)) < timedelta(hours=1)
    with override_settings(USE_TZ=False):
        assert abs(storage.get_modified_time("d/g") - datetime.now(UTC).astimezone().replace(tzinfo=None)) < timedelta(hours=1)
    for name in "d/e/f", "d/e", "missing":
        storage.delete(name)
    with pytest.raises(OSError):
        storage.delete("d")
    assert storage.listdir("d") == ([], ["g"])
    for call in storage.open, storage.size, storage.listdir, storage.get_modified_time, storage.erase:
        with pytest.raises(FileNotFoundError):
            call("missing")
    other = StardustStorage("db", base_url="https://files.example/x")
    assert other.url("a?b") == "https://files.example/x/a%3Fb"
    assert MigrationWriter.serialize(other)[0] == "stardust.django.StardustStorage('db', base_url='https://files.example/x')"


@deconstructible
class PrivateStorage(StardustStorage):
    def __init__(self, secret):
        super().__init__("db", passphrase=secret)


@pytest.mark.parametrize("make", [
    lambda: StardustStorage("db", passphrase="sesame"), lambda: StardustStorage("db", identities=["sesame"]), lambda: PrivateStorage("sesame"),
    lambda: StardustStorage("db", options={"encryption": {"passphrase": "sesame"}}), lambda: StardustStorage("db", options="encryption {passphrase sesame}"),
])
def test_no_key_gets_into_a_migration(make):
    with pytest.raises(ValueError, match="give the field a function") as raised:
        MigrationWriter.serialize(models.FileField(storage=make()))
    assert "sesame" not in str(raised.value) + repr(make().deconstruct())
    compared = MigrationAutodetector(ProjectState(), ProjectState()).deep_deconstruct  # as migrate and an existing migration need
    assert compared(models.FileField(storage=make())) == compared(models.FileField(storage=make()))


def test_memory_is_refused_as_a_database():
    for make in StardustStorage, StardustFileSystem:
        with pytest.raises(ValueError, match="no in-memory mode"):
            make(":memory:")


def test_no_name_leaves_the_location(storage):
    storage.database.write_text("/secret", "s")
    storage.save("a", ContentFile(b""))
    for call in storage.open, storage.exists, storage.size, storage.listdir, storage.delete, storage.erase:
        for name in "../secret", "/secret", "//secret", "a/../../secret":
            with pytest.raises(SuspiciousFileOperation):
                call(name)
    for call in storage.delete, storage.erase:
        for name in "", None, ".", "a/..":
            with pytest.raises(ValueError):
                call(name)
    assert storage.database.exists("/secret") and storage.exists("a")


def test_an_erased_upload_is_not_in_the_file(storage, tmp_path):
    def is_stored():
        return any(b"Ada's secret" in path.read_bytes() for path in (tmp_path / "data").iterdir() if path.is_file())

    storage.save("scan[1].pdf", ContentFile(b"Ada's secret"))
    storage.save("scan1.pdf", ContentFile(b"Ben's"))
    storage.delete("scan[1].pdf")
    assert is_stored()
    assert storage.erase("scan[1].pdf")["stays"] == []
    assert not is_stored() and read(storage, "scan1.pdf") == b"Ben's"


def test_the_settings_alone_encrypt_and_bound_the_database(tmp_path):
    with configured(), pytest.raises(ImproperlyConfigured):
        default_storage.exists("a")
    with configured(database=tmp_path / "db", passphrase="secret", retention={"keep_within": "1s"}):
        for content in b"old", b"new":
            with default_storage.open("a", "wb") as file:
                file.write(content)
        deadline = time.monotonic() + 300
        while len(default_storage.database.history("/a")) > 1:
            assert time.monotonic() < deadline
            time.sleep(0.05)
        default_storage.database.close()
    with pytest.raises(PermissionError):
        stardust.Database(tmp_path / "db")


@pytest.mark.parametrize("stored", ["30d", "7d"])
def test_a_first_read_waits_for_no_turn(tmp_path, stored):
    with stardust.Database(tmp_path / "db", shared=True) as db, configured(database=tmp_path / "db", retention={"keep_within": "30d"}):
        db.set_retention(keep_within=stored)
        with db.transaction(exclusive=True):
            assert not default_storage.exists("a")
            assert db.retention() == {"keepWithin": stored}
        deadline = time.monotonic() + 300
        while db.retention() != {"keepWithin": "30d"}:
            assert time.monotonic() < deadline
            time.sleep(0.05)
