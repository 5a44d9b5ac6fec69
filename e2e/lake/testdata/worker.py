"""A worker of the seeded test. It answers each line of its input with a number, or with an error's code and text."""

import os
import random
import shutil
import sys

import stardust

SIZES = 10, 3_000, 100_000, 700_000  # within a batch, in a pack, and in several chunks


def content(owner, version):
    size = SIZES[(owner + version) % len(SIZES)]
    return b"%d\n" % version + random.Random(f"{owner} {version}").getrandbits(8 * size).to_bytes(size, "big")


def version_of(owner, data):
    version = int(data.partition(b"\n")[0])
    assert data == content(owner, version), f"version {version} of file {owner} has other content"
    return version


def write(db, owner, version):
    db.write_bytes(f"/files/{owner}", content(owner, version), attributes={"owner": owner, "version": version})
    return version


def read(db, owner):
    try:
        return version_of(owner, db.read_bytes(f"/files/{owner}"))
    except FileNotFoundError:
        return 0


def stream(db, owner):
    try:
        with db.open(f"/files/{owner}", "rb") as file:
            return version_of(owner, file.read(1000) + file.read())
    except FileNotFoundError:
        return 0


def find(db, owner):
    return sum(match["attributes"]["version"] for match in db.find("/", {"owner": owner}))


def counter(view):
    return int(view.read_text("/counter")) if view.exists("/counter") else 0


def count(db):
    def add(tx):
        number = counter(tx) + 1
        tx.write_text("/counter", str(number))
        tx.write_text(f"/receipt-{os.urandom(8).hex()}", "", attributes={"is_receipt": True})
        return number

    return db.atomically(add)


def erase(db):
    path = f"/secret-{os.urandom(8).hex()}"
    db.write_bytes(path, os.urandom(100_000))
    db.erase(path)
    return 0


def delete_cache(_):
    shutil.rmtree(os.path.expanduser("~/.cache/stardust"), ignore_errors=True)
    return 0


def crowd(db):
    with db.transaction() as tx:
        top = os.urandom(8).hex()
        for number in range(2100):
            tx.write_bytes(f"/crowds/{top}/{number}", b"")
    return 0


def verify(db):
    assert db.check()["damaged"] == 0
    assert db.count("/", {"is_receipt": True}) == counter(db), "a count was lost, or made twice"
    return counter(db)


def main(url, patience):
    db = None
    for line in sys.stdin:
        name, *arguments = line.split()
        try:
            db = db or stardust.Database(url, create=True, cache_size=3_000_000, outage_timeout=float(patience))
            print(globals()[name](db, *map(int, arguments)), flush=True)
        except stardust.Error as error:
            print(error.code or error.name, " ".join(str(error).split()), flush=True)


main(*sys.argv[1:])
