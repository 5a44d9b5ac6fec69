"""Answers the steps of cases_test.go."""

import json
import sys

import stardust


def view(db, revision):
    return db.as_of(revision) if revision else db


OPERATIONS = {
    "attributes": lambda db, path, revision, _: view(db, revision).attributes(path),
    "patch": lambda db, path, patch, expected: db.patch(path, json.loads(patch), int(expected)),
    "tag": lambda db, name, revision, _: db.set_tag(name, revision),
    "untag": lambda db, name, *_: db.remove_tag(name),
    "tags": lambda db, *_: {tag["name"]: tag["revision"] for tag in db.tags()},
    "import": lambda db, source, into, _: db.import_(source, into)["files"],
    "export": lambda db, path, to, revision: view(db, revision).export(path, to)["files"],
}

with stardust.Database(sys.argv[1]) as database, open(sys.argv[2], encoding="utf-8") as steps:
    for line in steps:
        operation, *arguments = line.rstrip("\n").split("\t")
        try:
            print(json.dumps(OPERATIONS[operation](database, *arguments)))
        except stardust.Error as error:
            print(error.name)
