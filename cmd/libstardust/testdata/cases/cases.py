"""Answers the steps of cases_test.go."""

import asyncio
import json
import sys

import stardust
import stardust.aio


def view(db, revision):
    return db.as_of(revision) if revision else db


def find(db, path, filter_text, options_text):
    conditions, options = json.loads(filter_text), json.loads(options_text)

    async def with_asyncio():
        return [match["attributes"] async for match in stardust.aio.Database(db).find(path, conditions, **options)]

    found = [match["attributes"] for match in db.find(path, conditions, **options)]
    assert asyncio.run(with_asyncio()) == found
    return found


OPERATIONS = {
    "find": find,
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
