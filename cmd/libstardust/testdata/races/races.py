"""Makes the calls of races_test.go."""

import sys
import tempfile

import stardust
from django.conf import settings
from django.core.files.base import ContentFile
from stardust.django import StardustStorage
from stardust.fsspec import StardustFileSystem

ROUNDS = 25


def read(file):
    with file:
        file.seek(0)
        return file.read()


def write(file):
    with file:
        return file.write(b"text")


def within(context, call):
    with context as entered:
        return call(entered)


def rewrite(tx):
    tx.write_bytes("/d/f", tx.read_bytes("/d/f")[:10])
    return tx.listdir("/d")


def fresh():
    return tempfile.mkdtemp(dir=scratch)


def put(path):
    db.write_text(path, "text")
    return path


# Each must return something true, or None.
CALLS = {
    "read": [lambda: db.read_version("/d/f")[0]],
    "open": [lambda: read(db.open("/d/f"))],
    "stat": [lambda: db.stat("/d/f")["size"]],
    "exists": [lambda: db.exists("/d/f") and db.isfile("/d/f") and db.isdir("/d")],
    "list": [lambda: "f" in db.listdir("/d"), lambda: list(db.scandir("/d"))],
    "walk": [lambda: "f" in {top: files for top, _, files in db.walk()}["/d"]],
    "attributes": [lambda: db.attributes("/d/f")],
    "history": [lambda: db.history("/d/f")],
    "export": [lambda: db.export("/d", fresh())["files"]],
    "latest": [lambda: within(db.as_of("latest"), lambda past: past.read_bytes("/d/f"))],
    "tag": [lambda: db.set_tag("tag") or db.remove_tag("tag")],
    "write": [lambda: db.write_text("/d/f", "text")],
    "stream": [lambda: write(db.open("/d/f", "wb"))],
    "append": [lambda: write(db.open("/d/f", "ab"))],
    "patch": [lambda: db.patch("/d/f", {"seen": True})],
    "mkdir": [lambda: db.makedirs("/d/e/e", exist_ok=True)],
    "rename": [lambda: db.rename(put("/other"), "/d/f")],
    "remove": [lambda: db.remove(put("/other")), lambda: db.rmtree(put("/others/f")[:-2])],
    "transaction": [lambda: within(db.transaction(), lambda tx: tx.read_bytes("/d/f"))],
    "atomically": [lambda: db.atomically(rewrite)],
    "exclusive": [lambda: within(db.transaction(exclusive=True), rewrite)],
    "r+": [lambda: within(db.open("/d/f", "r+b"), lambda file: file.read() and file.write(b"!"))],
    "a+": [lambda: read(db.open("/d/f", "a+b"))],
    "fsspec": [
        lambda: fs.cat("/d/f"), lambda: fs.cat_file("/d/f", 0, 1), lambda: fs.cat("/d/f*"), lambda: fs.info("/d/f"), lambda: fs.ls("/d"),
        lambda: fs.find("/d"), lambda: fs.glob("/*/f"), lambda: fs.du("/d"), lambda: fs.get("/d", fresh(), recursive=True),
        lambda: fs.get_file("/d/f", fresh() + "/f"), lambda: fs.cp("/d", "/copy", recursive=True), lambda: fs.cp_file("/d/f", "/other"),
        lambda: fs.pipe("/d/f", b"text"), lambda: fs.mv(put("/other"), "/d/f"), lambda: fs.rm(put("/other")),
    ],
    "django": [
        lambda: read(storage.open("d/f")), lambda: storage.size("d/f"), lambda: storage.listdir("d")[1], lambda: storage.exists("d/f"),
        lambda: storage.get_modified_time("d/f"), lambda: storage.delete(storage.save("d/f", ContentFile(b"text"))),
    ],
}

settings.configure()
path, scratch, *names = sys.argv[1:]
db = stardust.Database(path, shared=True)
fs, storage = StardustFileSystem(db), StardustStorage(path)
for name in names:
    for number, call in enumerate(CALLS[name]):
        try:
            for _ in range(ROUNDS):
                answer = call()
                assert answer or answer is None, answer
        except (OSError, AssertionError, KeyError) as error:
            print(name, number, repr(error))
