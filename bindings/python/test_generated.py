"""The same seeded calls, on a local directory and on a database. The tests of cmd/libstardust run them on the installed wheel.

The references below are local, but for "Differences from local files" in bindings/README.md. STARDUST_LONG runs 1,000 seeds.
"""

import contextlib
import glob
import io
import itertools
import os
import pathlib
import random
import re
import shutil
import wave
import zipfile

import pandas
import pytest
from django.conf import settings
from django.core.files.base import ContentFile
from django.core.files.storage import FileSystemStorage
from fsspec.implementations.local import LocalFileSystem
from PIL import Image

import stardust
from stardust.django import StardustStorage
from stardust.fsspec import StardustFileSystem

pytestmark = pytest.mark.filterwarnings("error::stardust.DataDroppedWarning", "error::pytest.PytestUnraisableExceptionWarning")

SEEDS = range(1000 if os.environ.get("STARDUST_LONG") else 25)
BUFFER = 128 << 10  # as ours, since a text file's position after a read depends on it
ERRORS = FileNotFoundError, FileExistsError, IsADirectoryError, NotADirectoryError, io.UnsupportedOperation, UnicodeError, OSError

if not settings.configured:
    settings.configure(MEDIA_URL="/media/")


@pytest.fixture
def db(tmp_path):
    with stardust.Database(tmp_path / "db", shared=True) as database:
        yield database
        assert database.check()["damaged"] == 0


@pytest.fixture
def storage(db, tmp_path):
    opened = StardustStorage(tmp_path / "db")  # a guest
    yield opened
    opened.database.close()


@pytest.fixture
def tops(db, tmp_path):
    """Yields a generator of each seed, and two empty directories: a local one, and one in the database."""
    def each():
        for seed in SEEDS:
            local = tmp_path / "local"
            local.mkdir()
            db.mkdir(f"/{seed}")
            print("seed", seed)
            yield random.Random(seed), str(local), f"/{seed}"
            shutil.rmtree(local)

    return each()


def outcome(call, *arguments, errors=ERRORS):
    try:
        return call(*arguments)
    except errors as error:
        return next(kind for kind in errors if isinstance(error, kind))


def stored(walk, read, top):
    tree = {}
    for directory, directories, files in walk(top):
        tree.update({f"{directory}/{name}"[len(top):]: None for name in directories})
        tree.update({f"{directory}/{name}"[len(top):]: read(f"{directory}/{name}") for name in files})
    return tree


def on_disk(top):
    return stored(os.walk, lambda path: pathlib.Path(path).read_bytes(), top)


def in_database(view, top):
    return stored(view.walk, view.read_bytes, top)


def file_calls(r, is_binary):
    def data():
        text = r.choice(["", "é\n", "ab\r\ncd", "x" * r.choice([5000, 140_000])])
        return text.encode() if is_binary else text

    calls = [
        lambda: ("write", data()), lambda: ("write", data()), lambda: ("writelines", [data(), data()]), lambda: ("tell",),
        lambda: ("flush",), lambda: ("seek", 0), lambda: ("seek", 0, os.SEEK_END), lambda: ("truncate",), lambda: ("truncate", 0),
        lambda: ("read", r.choice([-1, 3])), lambda: ("readline",), lambda: (r.choice(["readable", "writable", "seekable"]),),
    ]
    if is_binary:
        calls += [lambda: ("seek", r.randrange(-9, 9000), r.randrange(3)), lambda: ("truncate", r.randrange(9000))] * 2
    return [r.choice(calls)() for _ in range(r.randrange(8))]


def play(open_, path, mode, options, calls):
    with open_(path, mode, **options) as file:
        return [outcome(getattr(file, name), *arguments) for name, *arguments in calls]


@pytest.mark.parametrize("door", ["open", "unbuffered", "fsspec", "transaction", "django"])
def test_files_do_what_local_ones_do(db, storage, tops, door):
    fs, buffer = StardustFileSystem(db), 2 if door == "unbuffered" else BUFFER
    doors = {"fsspec": fs.open, "transaction": fs.open, "django": lambda path, mode: storage.open(path[1:], mode).file}
    ours = doors.get(door, lambda path, mode, **options: db.open(path, mode, buffer, **options))
    for r, local, top in tops:
        is_binary = door in ("django", "unbuffered") or r.random() < 0.6
        options = {} if is_binary else {"encoding": r.choice(["utf-8", "utf-8-sig", "utf-16"]), "newline": r.choice([None, "", "\r\n"])}
        with fs.transaction if door == "transaction" else contextlib.nullcontext():
            for _ in range(4):
                mode = r.choice(["w", "w+", "a", "a+", "r+", "x", "x+", "r+" if door == "transaction" else "r"]) + "b" * is_binary
                calls = file_calls(r, is_binary)
                want = outcome(play, open, local + "/f", mode, {"buffering": buffer, **options}, calls)
                assert outcome(play, ours, top + "/f", mode, options, calls) == want, (mode, [str(call)[:40] for call in calls])
        assert in_database(db, top) == on_disk(local)


class Directory:
    """Has the calls of a database for a local directory."""

    mkdir, makedirs, remove, rmdir, rename = map(staticmethod, (os.mkdir, os.makedirs, os.remove, os.rmdir, os.replace))
    exists, isdir, isfile, rmtree = map(staticmethod, (os.path.exists, os.path.isdir, os.path.isfile, shutil.rmtree))

    def listdir(self, path):
        return sorted(os.listdir(path))

    def read_bytes(self, path):
        return pathlib.Path(path).read_bytes()

    def write_bytes(self, path, data):
        with contextlib.suppress(FileExistsError):
            os.makedirs(os.path.dirname(path))
        pathlib.Path(path).write_bytes(data)


@pytest.mark.parametrize("in_transaction", [False, True])
def test_paths_do_what_local_ones_do(db, tops, in_transaction):
    edits = "mkdir", "makedirs", "remove", "rmdir", "rmtree", "rename", "rename", "write_bytes", "write_bytes"
    for r, local, top in tops:
        with db.transaction(exclusive=True) if in_transaction else contextlib.nullcontext(db) as ours:
            for _ in range(30):
                name = r.choice([*edits, "exists", "isdir", "isfile", "listdir", "read_bytes"])
                paths = ["/" + "/".join(r.choices(["a", "b", "é[1]"], k=r.choice([1, 1, 2, 3]))) for _ in range(1 + (name == "rename"))]
                data = [r.randbytes(3)] * (name == "write_bytes")
                errors = (OSError,) if name == "rename" else ERRORS
                want = outcome(getattr(Directory(), name), *[local + path for path in paths], *data, errors=errors)
                if want and name in edits and in_transaction:
                    continue  # it would end the transaction
                got = outcome(getattr(ours, name), *[top + path for path in paths], *data, errors=errors)
                assert (None if isinstance(got, dict) else got) == want, (name, paths)
        assert in_database(db, top) == on_disk(local)


def append(fs, path):
    with fs.open(path, "ab") as file:
        file.write(b"+")


def edit_of_fsspec(r, source, names):
    """Returns a call that takes a file system and its top directory, and its description."""
    a, b = (r.choice(["/d", "/e", "/d/s"]) for _ in range(2))
    f, g = (r.choice(["/", "/d/", "/d/", "/e/", "/d/s/"]) + r.choice(names) for _ in range(2))
    data, into, depth = r.randbytes(3), r.choice(["", "/"]), r.choice([None, None, 1])
    edits = {
        "pipe": lambda fs, top: fs.pipe_file(top + f, data), "append": lambda fs, top: append(fs, top + f),
        "touch": lambda fs, top: fs.touch(top + f), "makedirs": lambda fs, top: fs.makedirs(top + a, exist_ok=bool(into)),
        "rmdir": lambda fs, top: fs.rmdir(top + a), "rm": lambda fs, top: fs.rm(top + f),
        "rm -r": lambda fs, top: fs.rm(top + a, recursive=True), "rm *": lambda fs, top: fs.rm(top + a + "/f*"),
        "mv": lambda fs, top: fs.mv(top + f, top + g), "mv -r": lambda fs, top: fs.mv(top + a, top + b),
        "mv *": lambda fs, top: fs.mv(top + a + "/*", top + b + "/", recursive=True),
        "cp": lambda fs, top: fs.cp(top + f, top + g), "cp *": lambda fs, top: fs.cp(top + a + "/f*", top + b + "/"),
        "cp -r": lambda fs, top: fs.cp(top + a + into, top + b, recursive=True, maxdepth=depth),
        "put": lambda fs, top: fs.put(source + "/f1", top + (a if depth else g)),
        "put -r": lambda fs, top: fs.put(source + into, top + a, recursive=True),
    }
    name = r.choice(["pipe", "pipe", *edits])
    return edits[name], (name, a, b, f, g, into, depth)


@pytest.fixture
def source(tmp_path):
    (tmp_path / "source" / "s").mkdir(parents=True)
    for name in "f1", "s/g":
        (tmp_path / "source" / name).write_text(name)
    return str(tmp_path / "source")


def reads_of_fsspec(fs, top):
    def below(paths):
        return sorted(path[len(top):] for path in paths)

    files = fs.find(top)
    return (
        [below(fs.glob(top + pattern)) for pattern in ("/*", "/**/f?", "/?/*/", "/d/**")], below(fs.find(top, 2, withdirs=True)),
        [fs.cat_file(path, -2, 9) for path in files], fs.du(top), ["mtime" in one for one in fs.ls(top, detail=True)],
    )


def is_refused_only_locally(local, name, a, b, f, g, *_):
    """Reports whether it is a copy or move onto or into itself, a move that merges, or an rm of a pattern."""
    if name in ("cp", "mv"):
        return f == g or not os.path.isfile(local + f)  # which locally makes the target's directory
    merges = name == "mv -r" and (os.path.exists(local + b + a[a.rindex("/"):]) or not os.path.isdir(local + a))
    return name in ("rm *", "mv *") or merges or name[:2] in ("cp", "mv") and (a.startswith(b) or b.startswith(a))


def test_fsspec_does_what_it_does_locally(db, tops, source):
    ours, theirs = StardustFileSystem(db), LocalFileSystem(auto_mkdir=True)
    for r, local, top in tops:
        for _ in range(16):
            edit, what = edit_of_fsspec(r, source, ["f1", "g"])
            if not is_refused_only_locally(local, *what):
                assert outcome(edit, ours, top, errors=(OSError,)) == outcome(edit, theirs, local, errors=(OSError,)), what
                assert in_database(db, top) == on_disk(local), what
        assert reads_of_fsspec(ours, top) == reads_of_fsspec(theirs, local)


def test_fsspec_does_in_a_transaction_what_it_does_outside(db, tops, source):
    inside, outside = StardustFileSystem(db), StardustFileSystem(db)
    for r, _, top in tops:
        edits = [edit_of_fsspec(r, source, ["f1", "f[1]", "g"]) for _ in range(16)]
        db.mkdir("/twin" + top[1:])
        wanted = [outcome(edit, outside, "/twin" + top[1:]) for edit, _ in edits]
        steps = [(edit, what, want) for (edit, what), want in zip(edits, wanted)]
        for edit, _, _ in steps[:5]:
            outcome(edit, inside, top)
        with inside.transaction:
            for edit, what, want in steps[5:]:
                if not (want and what[0].startswith("mv")):  # one that fails halfway ends the transaction
                    assert outcome(edit, inside, top) == want, what
        assert in_database(db, top) == in_database(db, "/twin" + top[1:])


def test_a_pattern_removes_what_it_matches(db, tops):
    fs = StardustFileSystem(db)
    for r, _, top in tops:
        with db.transaction() as tx:
            for _ in range(40):
                tx.write_bytes(top + r.choice(["/", "/dd/", "/dd/ee/"]) + "".join(r.choices("ab-]![^\\é", k=r.choice([1, 1, 2]))), b"")
        parts = [*"ab-]![^\\*??", "[a-b]", "[!a]", "[]a]", "[!]]", "[^-]", "[\\]"]
        last = re.sub(r"\*+", "*", "".join(r.choices(parts, k=r.choice([1, 1, 2, 3]))))
        pattern = top + r.choice(["/", "/*/", "/" if "[!" in last else "/**/"]) + last  # fsspec's glob lets [!a] match a slash
        meant = pattern if re.search("[*?]", last) else pattern[:-len(last)] + glob.escape(last)  # brackets alone make no pattern
        before, matches = set(fs.find(top)), outcome(fs.expand_path, meant, True)
        outcome(fs.rm, pattern, True)
        assert set(fs.find(top)) == before - set([] if matches is FileNotFoundError else matches), pattern


def test_the_storage_does_what_django_s_own_does(db, storage, tops):
    def calls(storage, name, content, mode, limit):
        def write():
            with storage.open(name, mode) as file:
                return file.write(content), file.tell()

        def read():
            with storage.open(name) as file:
                return file.size, list(file)

        return [
            lambda: storage.save(name, ContentFile(content), limit), lambda: storage.delete(name), lambda: storage.exists(name),
            lambda: [sorted(names) for names in storage.listdir(name)], lambda: storage.url(name), write, read,
        ]

    for r, local, top in tops:
        storage.location = top
        storages = FileSystemStorage(local), storage
        for one in storages:
            one.get_alternative_name = lambda root, extension, numbers=itertools.count(): f"{root}_{next(numbers)}{extension}"  # noqa: B008
            one.save("d/first", ContentFile(b""))
        for _ in range(15):
            arguments = r.choice(["a.txt", "d/é [1]#.tar.gz", "d", "a.txt/x"]), r.randbytes(9), r.choice(["wb", "ab", "r+b"]), r.choice([None, 14])
            number = r.choice([0, 0, *range(7)])
            if number != 5 or os.path.isdir(os.path.dirname(f"{local}/{arguments[0]}")):
                want, got = (outcome(calls(one, *arguments)[number], errors=(OSError,)) for one in storages)
                assert got == want, (number, arguments)
        assert in_database(db, top) == on_disk(local)


def write_zip(file):
    with zipfile.ZipFile(file, "w") as archive:
        for size in 3, 300_000:
            archive.writestr(zipfile.ZipInfo(str(size)), random.Random(size).randbytes(size))


def write_wave(file):
    with wave.open(file, "wb") as sound:
        sound.setparams((1, 2, 8000, 0, "NONE", ""))
        for _ in range(3):
            sound.writeframes(bytes(100_000))


TABLE, IMAGE = pandas.DataFrame({"é": [1, 2]}), Image.new("RGB", (300, 300), "red")
WRITERS = {
    "zip": write_zip, "wave": write_wave, "parquet": TABLE.to_parquet,
    **{kind: lambda file, kind=kind: IMAGE.save(file, kind) for kind in ("TIFF", "ICO", "PNG")},
    **{code: lambda file, code=code: TABLE.to_csv(file, mode=file.mode, encoding=code) for code in ("utf-8-sig", "utf-16")},
}


@pytest.mark.parametrize("name", WRITERS)
def test_libraries_write_what_they_write_to_a_disk(db, storage, tmp_path, name):
    def written(open_, path):
        for mode in ("wb", "ab") if name.startswith("utf") else ("wb",):
            with open_(path, mode) as file:
                WRITERS[name](file)
        with open_(path, "rb") as file:
            return file.read()

    want = written(open, tmp_path / name)
    for open_ in db.open, StardustFileSystem(db).open, storage.open:
        assert written(open_, name) == want
