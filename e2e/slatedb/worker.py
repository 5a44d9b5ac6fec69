"""A SlateDB that takes one JSON command a line on standard input, and answers each on standard output.

The test bounds every command, since a SlateDB whose endpoint is wrong waits for ever.
"""

import asyncio
import hashlib
import json
import os
import sys
import time
from unittest import mock

from slatedb import uniffi as slate

SEGMENT_LENGTH = len("key000001")


def key(row):
    return b"key%08d" % row


def value(row, generation, size):
    return hashlib.shake_128(b"%d/%d" % (generation, row)).digest(size)


def keys_between(start=None, end=None):
    return slate.KeyRange(start=start, start_inclusive=True, end=end, end_inclusive=False)


def admin(url, path):
    return slate.AdminBuilder(path, slate.ObjectStore.resolve(url)).build()


class Hundreds(slate.PrefixExtractor):
    """Makes a segment of each hundred rows."""

    def name(self):
        return "hundreds"

    def prefix_len(self, target):
        known = target.key if target.is_point() else target.prefix
        return SEGMENT_LENGTH if len(known) >= SEGMENT_LENGTH else None


def describe_manifest(manifest):
    yield f"epochs {manifest.writer_epoch} {manifest.compactor_epoch}, sequence {manifest.last_l0_seq}"
    trees = [(b"", manifest)] + [(segment.prefix, segment) for segment in manifest.segments]
    for prefix, tree in trees:
        for view in tree.l0 + [view for run in tree.compacted for view in run.sst_views]:
            extent = "part" if view.visible_range else "all"
            yield f"segment '{prefix.decode()}': {extent} of {view.sst.id.value}, index at {view.sst.info.index_offset}"
    for parent in manifest.external_dbs:
        for sst in parent.sst_ids:
            yield f"borrows {sst.value} from {parent.path}"
    for checkpoint in manifest.checkpoints:
        yield f"checkpoint {checkpoint.id} of {checkpoint.manifest_id}"


def describe_compactions(compactions):
    yield f"epoch {compactions.compactor_epoch}"
    for compaction in compactions.recent_compactions:
        yield f"{compaction.id} is {compaction.status.name.lower()}"


class Worker:
    """Each method is a command."""

    def __init__(self) -> None:
        self.opened: dict[str, slate.Db] = {}

    async def use(self, path: str) -> None:
        """Makes the following commands work on a database that was opened earlier."""
        self.db = self.opened[path]

    async def open(self, url, path, changes, cache, segments=False, wal=None):
        builder = slate.DbBuilder(path, slate.ObjectStore.resolve(url))
        settings = slate.Settings.default()
        for name, setting in changes.items():
            settings.set(name, json.dumps(setting))
        builder.with_settings(settings)
        if not cache:
            builder.with_db_cache_disabled()
        if segments:
            builder.with_segment_extractor(Hundreds())
        if wal:
            with mock.patch.dict(os.environ, wal["env"]):
                builder.with_wal_object_store(slate.ObjectStore.resolve(wal["url"]))
        self.db = await builder.build()
        self.opened[path] = self.db

    async def open_reader(self, url, path, checkpoint=None, follow=False):
        builder = slate.DbReaderBuilder(path, slate.ObjectStore.resolve(url))
        if checkpoint:
            builder.with_reader_mode(slate.ReaderMode.CHECKPOINT(checkpoint))
        if follow:
            builder.with_reader_mode(slate.ReaderMode.FOLLOW_LATEST())
        self.db = await builder.build()

    async def put(self, generation, size, batch=500, **rows):
        """Writes the rows [from, to), and answers once all are durable."""
        for first in range(rows["from"], rows["to"], batch):
            for row in range(first, min(first + batch, rows["to"])):
                write = await self.db.put(key(row), value(row, generation, size))
            await write.await_durable()

    async def flush(self):
        await self.db.flush_with_options(slate.FlushOptions(flush_type=slate.FlushType.MEM_TABLE))

    async def get(self, keys, generation, size):
        """Answers with the rows that are wrong, and the microseconds of CPU that all gets took."""
        began = time.process_time()
        bad = [row for row in keys if await self.db.get(key(row)) != value(row, generation, size)]
        return {"bad": bad, "micros": (time.process_time() - began) * 1e6}

    async def scan(self, generation, size):
        rows = await self.db.scan(keys_between())
        count = 0
        bad = []
        while pair := await rows.next():
            count += 1
            row = int(pair.key.removeprefix(b"key"))
            if pair.value != value(row, generation, size):
                bad.append(row)
        return {"count": count, "bad": bad[:10]}

    async def shutdown(self):
        await self.db.shutdown()

    async def checkpoint(self, url, path):
        options = slate.CheckpointOptions(lifetime_ms=None, source=None, name="kept")
        made = await admin(url, path).create_detached_checkpoint(options)
        return {"text": made.id}

    async def delete_checkpoint(self, url, path, checkpoint):
        await admin(url, path).delete_checkpoint(checkpoint)

    async def clone(self, url, path, parents):
        """Clones the parents. Each names its rows [from, to), or null for all."""
        first, *others = (
            slate.CloneSourceSpec(path=parent, checkpoint=None, projection_range=rows and keys_between(*map(key, rows)))
            for parent, rows in parents.items()
        )
        builder = admin(url, path).create_clone_builder_from_source(first)
        for source in others:
            builder.with_source(source)
        builder.with_clone_path(path)
        await builder.build()

    async def describe(self, url, path, kind, number):
        """Says what SlateDB itself reads in a manifest or a compactions object."""
        if kind == "manifest":
            lines = describe_manifest(await admin(url, path).read_manifest(number))
        else:
            lines = describe_compactions(await admin(url, path).read_compactions(number))
        return {"text": "".join(line + "\n" for line in sorted(lines))}


async def main():
    worker = Worker()
    while line := await asyncio.to_thread(sys.stdin.readline):
        arguments = json.loads(line)
        try:
            answer = await getattr(worker, arguments.pop("op"))(**arguments)
        except slate.Error as error:
            answer = {"error": repr(error)}
        print(json.dumps(answer or {}), flush=True)


asyncio.run(main())
