"""A small library of documents, which uploads, searches and undoes mistakes.

    python3 library.py upload ada 2026 paid <bill.pdf
    python3 library.py search --owner ada --from-year 2020
    python3 library.py discard ada
    python3 library.py log
    python3 library.py undo REVISION

Any number of these commands can run at once. The documents are in library.stardust, in the working directory.
"""

from __future__ import annotations

import argparse
import sys
from typing import BinaryIO

import stardust

PIECE_BYTES = 1 << 20


def upload(db: stardust.Database, source: BinaryIO, owner: str, year: int, labels: list[str]) -> None:
    """Stores a document under the next free number."""
    # A client may send slowly, and other writers wait during a transaction. So the content is stored first.
    with db.upload() as stream:
        for piece in iter(lambda: source.read(PIECE_BYTES), b""):
            stream.write(piece)
        content = stream.finish()

    with db.transaction(exclusive=True, message=f"upload for {owner}") as tx:
        number = int(tx.read_text("/last-number")) + 1 if tx.exists("/last-number") else 1
        path = f"/documents/{number}"
        tx.write_text("/last-number", str(number))
        tx.write_published(path, content["digest"], attributes={"owner": owner, "year": year, "labels": labels})
    print(path)


def search(db: stardust.Database, owner: str | None, label: str | None, from_year: int) -> None:
    """Prints the newest 50 documents that meet all conditions."""
    conditions: dict[str, object] = {"year": {"$gte": from_year}}
    if owner is not None:
        conditions["owner"] = owner
    if label is not None:
        conditions["labels"] = label  # a value matches an array that contains it
    for document in db.find("/", conditions, order_by="-year", limit=50):
        attributes = document["attributes"]
        print(document["path"], attributes["owner"], attributes["year"], *attributes["labels"])


def discard(db: stardust.Database, owner: str) -> None:
    """Removes all documents of an owner, in one commit."""
    with db.transaction(exclusive=True, message=f"discard all of {owner}") as tx:
        for document in tx.find("/", {"owner": owner}):
            tx.remove(document["path"])


def log(db: stardust.Database) -> None:
    """Prints the latest changes of the documents, each with the revision that undo takes."""
    for entry in db.log("/documents", limit=20):
        print(entry["revision"], entry.get("message", ""))


def undo(db: stardust.Database, revision: int) -> None:
    """Takes back one change. Later changes stay, and so does /last-number, so that no number is given twice."""
    db.undo(revision, path="/documents")


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    commands = parser.add_subparsers(dest="command", required=True)

    uploading = commands.add_parser("upload")
    uploading.add_argument("owner")
    uploading.add_argument("year", type=int)
    uploading.add_argument("labels", nargs="*")

    searching = commands.add_parser("search")
    searching.add_argument("--owner")
    searching.add_argument("--label")
    searching.add_argument("--from-year", type=int, default=0)

    commands.add_parser("discard").add_argument("owner")
    commands.add_parser("log")
    commands.add_parser("undo").add_argument("revision", type=int)
    return parser.parse_args()


def main() -> None:
    arguments = parse_arguments()
    with stardust.Database("library.stardust", shared=True) as db:
        if arguments.command == "upload":
            upload(db, sys.stdin.buffer, arguments.owner, arguments.year, arguments.labels)
        elif arguments.command == "search":
            search(db, arguments.owner, arguments.label, arguments.from_year)
        elif arguments.command == "discard":
            discard(db, arguments.owner)
        elif arguments.command == "log":
            log(db)
        else:
            undo(db, arguments.revision)


if __name__ == "__main__":
    try:
        main()
    except stardust.Error as error:
        sys.exit(str(error))
