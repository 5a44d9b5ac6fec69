"""A small library of documents, which uploads, searches and undoes mistakes.

    python3 library.py upload ada 2026-05-01 paid --title "Garden bill" <bill.pdf
    python3 library.py search --user ada --title gar --due-before 2026-06-01
    python3 library.py discard ada
    python3 library.py log
    python3 library.py undo REVISION

Any number of these commands can run at once. The documents are in library.stardust, in the working directory.
"""

from __future__ import annotations

import argparse
import sys
from datetime import date
from typing import BinaryIO

import stardust

PIECE_BYTES = 1 << 20
ORDERS = {"due": "due", "largest": "-$size", "newest": "-$modified"}
ALL_DOCUMENTS: dict[str, object] = {"owner": {"$exists": True}}


def upload(db: stardust.Database, source: BinaryIO, owner: str, title: str, due: date, labels: list[str], readers: list[str]) -> None:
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
        attributes = {"owner": owner, "title": title, "due": due, "labels": labels, "readers": readers}
        tx.write_published(path, content["digest"], attributes=attributes)
    print(path)


def checked_user(user: str) -> str:
    """Returns a user's name, which must not be empty."""
    if not user:
        raise ValueError("a user's name is needed")
    return user


def readable_by(user: str) -> dict[str, object]:
    """Returns the filter for the documents that a user owns or may read."""
    name = {"$eq": user}  # so that a dict from a request is no operator
    return {"$or": [{"owner": name}, {"readers": name}]}  # a value matches a list that contains it


def view_of(access: dict[str, object], typed: str, labels: list[str] | None, due_before: date | None) -> dict[str, object]:
    """Returns the filter for the documents that meet all given conditions. It leaves out those labeled archived."""
    conditions: list[object] = [access, {"labels": {"$ne": "archived"}}]
    conditions += [{"title": {"$icontains": word}} for word in typed.split()]  # in any order, and the last may be unfinished
    if labels:
        conditions.append({"labels": {"$all": labels}})
    if due_before:
        conditions.append({"due": {"$lt": due_before}})
    return {"$and": conditions}


def search(db: stardust.Database, view: dict[str, object], order: str, page_size: int, after: str | None) -> None:
    """Prints a view's total, its commonest labels, and one page of its documents."""
    with db.snapshot() as now:  # so that the three answers agree
        total = now.count("/", view)
        labels = now.facets("labels", "/", view, limit=10)
        found = list(now.find("/", view, order_by=ORDERS[order], after=after, limit=page_size + 1, select=["owner", "due", "title", "labels"]))

    print(f"{total} found", *(f"{label} ({count})" for label, count in labels), sep=", ")
    page = found[:page_size]
    for document in page:
        attributes = document["attributes"]
        print(document["path"], attributes["owner"], attributes["due"], repr(attributes.get("title", "")), *attributes["labels"])
    if page and len(found) > page_size:
        print(f"--after={page[-1]['cursor']}")


def discard(db: stardust.Database, owner: str) -> None:
    """Removes all documents of an owner, in one commit."""
    with db.transaction(exclusive=True, message=f"discard all of {owner}") as tx:
        for document in tx.find("/", {"owner": {"$eq": owner}}):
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
    uploading.add_argument("owner", type=checked_user)
    uploading.add_argument("due", type=date.fromisoformat)
    uploading.add_argument("labels", nargs="*")
    uploading.add_argument("--title", default="Untitled")
    uploading.add_argument("--reader", action="append", default=[])

    searching = commands.add_parser("search")
    whose = searching.add_mutually_exclusive_group(required=True)
    whose.add_argument("--user", type=checked_user)
    whose.add_argument("--all", action="store_true", help="the documents of all users")
    searching.add_argument("--title", default="", help="words, or parts of words, that the title must have")
    searching.add_argument("--label", action="append")
    searching.add_argument("--due-before", type=date.fromisoformat)
    searching.add_argument("--order", choices=ORDERS, default="due")
    searching.add_argument("--page-size", type=int, default=50)
    searching.add_argument("--after")

    commands.add_parser("discard").add_argument("owner", type=checked_user)
    commands.add_parser("log")
    commands.add_parser("undo").add_argument("revision", type=int)
    return parser.parse_args()


def main() -> None:
    arguments = parse_arguments()
    with stardust.Database("library.stardust", shared=True) as db:
        if arguments.command == "upload":
            upload(db, sys.stdin.buffer, arguments.owner, arguments.title, arguments.due, arguments.labels, arguments.reader)
        elif arguments.command == "search":
            access = ALL_DOCUMENTS if arguments.all else readable_by(arguments.user)
            view = view_of(access, arguments.title, arguments.label, arguments.due_before)
            search(db, view, arguments.order, arguments.page_size, arguments.after)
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
