"""Queries, and the use of history. Run by the tests of cmd/libstardust."""

import asyncio
import gc
import tempfile
import unittest
from datetime import UTC, date, datetime, timedelta, timezone
from pathlib import Path

import stardust
import stardust.aio

LARGE = bytes(5 << 20)  # written in pieces


def paths(nodes):
    return [node["path"] for node in nodes]


class Case(unittest.TestCase):
    def setUp(self):
        directory = tempfile.TemporaryDirectory()
        self.addCleanup(directory.cleanup)
        gc.collect()  # the garbage of earlier tests may have handles
        self.addCleanup(self.check_handles, stardust.live_handles())
        self.file = Path(directory.name, "db")
        self.db = stardust.Database(self.file, shared=True)
        self.addCleanup(self.db.close)

    def check_handles(self, before):
        gc.collect()
        self.assertEqual(stardust.live_handles(), before)

    def own(self, path):
        """Returns the attributes that were written."""
        return next(self.db.find(path))["attributes"]

    def assert_code(self, code, function, *arguments, **keywords):
        with self.assertRaises(stardust.Error) as raised:
            function(*arguments, **keywords)
        self.assertEqual(raised.exception.code, code)


class Queries(Case):
    def fill(self, count):
        with self.db.transaction() as tx:
            for i in range(count):
                tx.write_text(f"/docs/{i:04}", "x" * (i % 3), attributes={"n": i, "owner": f"u{i % 5}"})

    def test_a_match_is_a_node_with_its_path_attributes_and_cursor(self):
        attributes = {"owner": 'ada "é"', "big": 2**70, "labels": ["paid"]}
        node = self.db.write_text("/docs/a\n.pdf", "text", attributes=attributes)
        [match] = self.db.find("/docs", {"big": {"$gt": 2**70 - 1}, "labels": "paid"})
        self.assertEqual(match, {**node, "path": "/docs/a\n.pdf", "attributes": attributes, "cursor": match["cursor"]})
        self.assertEqual(list(self.db.find("/docs", {"big": 2**70 + 1})), [])

    def test_a_match_has_the_time_of_stat(self):
        self.fill(1)
        [match] = self.db.find("/docs/0000")
        self.assertEqual(dict(match)["modified"], self.db.stat("/docs/0000")["modified"])
        self.assertNotEqual(match, {**match, "modified": "2001-01-01T00:00:00Z"})

    def test_counts_and_facets_see_the_present_the_past_and_a_transaction(self):
        self.fill(11)
        view = {"$or": [{"owner": "u0"}, {"n": 1}], "archived": {"$ne": True}}
        with self.db.snapshot() as past:
            with self.db.transaction() as tx:
                tx.patch("/docs/0005", {"archived": True})
                self.assertRaisesRegex(stardust.Error, "at most 1000", tx.facets, "owner", limit=1001)
                self.assertEqual((tx.count("/docs", view), tx.facets("owner", "/docs", view)), (3, [("u0", 2), ("u1", 1)]))
            self.assertEqual((past.count("/docs", view, limit=1), past.facets("owner", "/docs", view, limit=1)), (4, [("u0", 3)]))
        self.assertEqual((self.db.count("/docs", view, min_size=1), self.db.count(where="n<0"), self.db.facets("absent")), (2, 0, []))
        self.assertRaises(FileNotFoundError, self.db.count, "/absent")
        self.assertRaisesRegex(TypeError, "owner", self.db.count, owner="u0")

    def test_asyncio_counts_exact_values(self):
        async def main(db):
            async with db.as_of() as past, db.transaction() as tx:
                await tx.write_text("/a", "", attributes={"v": [2**70 + 1, 0.5, "1", True, None]})
                self.assertEqual([await view.count() for view in (past, tx, db)], [0, 1, 0])
            return await db.facets("v")
        self.assertEqual(repr(asyncio.run(main(stardust.aio.Database(self.db)))), repr([(0.5, 1), (2**70 + 1, 1), ("1", 1), (True, 1)]))

    def test_dates_and_times_are_written_as_text_that_sorts(self):
        tokyo = datetime(2026, 5, 1, 21, 0, 0, 123999, timezone(timedelta(hours=9)))
        given = {"due": date(2026, 5, 1), "seen": [tokyo, tokyo.astimezone().replace(tzinfo=None)]}

        def write(to, top):
            to.write_text(f"{top}/written", "", attributes=given)
            to.open(f"{top}/opened", "wb", attributes=given).close()
            to.patch(top, given)
        write(self.db, "/db")
        with self.db.transaction() as tx:
            write(tx, "/tx")
        found = self.db.find("/", {"due": {"$lt": date(2026, 5, 2)}, "seen": tokyo})
        self.assertEqual([match["attributes"] for match in found], 6 * [{"due": "2026-05-01", "seen": 2 * ["2026-05-01T12:00:00.123Z"]}])
        self.assertRaises(TypeError, self.db.patch, "/db", {"due": timedelta(1)})

    def test_each_keyword_reaches_the_library(self):
        self.fill(6)
        late = self.db.write_text("/docs/Late", "late")
        for keywords, expected in [
            ({"order_by": "-n", "limit": 2}, ["0005", "0004"]), ({"where": "n=2"}, ["0002"]), ({"where": ["n>3", "owner=u0"]}, ["0005"]),
            ({"name": "*3"}, ["0003"]), ({"iname": "LATE"}, ["Late"]), ({"path_pattern": "/*/0001"}, ["0001"]),
            ({"min_size": 2, "max_size": 3}, ["0002", "0005"]), ({"digest": late["digest"]}, ["Late"]), ({"kind": "directory"}, ["docs"]),
            ({"since": late["revision"] - 2}, ["Late"]),
        ]:
            self.assertEqual([node["name"] for node in self.db.find("/", **keywords)], expected, keywords)
        self.assertNotIn("attributes", next(self.db.find(omit_attributes=True)))
        for select in "owner", ("owner", "absent"):
            self.assertEqual(next(self.db.find(where="n=2", select=select))["attributes"], {"owner": "u2"})

    def test_pages_and_cursors_stay_in_one_revision(self):
        self.fill(3000)
        matches = self.db.find("/docs", {"n": {"$exists": True}}, order_by="-n")
        first = next(matches)
        self.db.rmtree("/docs")
        self.assertEqual([node["attributes"]["n"] for node in matches], list(range(2998, -1, -1)))
        self.assertEqual(paths(self.db.find("/docs", order_by="-n", after=first["cursor"], limit=1)), ["/docs/2998"])

    def test_a_snapshot_a_guest_and_a_reader_find_too(self):
        self.fill(3)
        with self.db.snapshot() as before, stardust.Database(self.file, shared=True) as guest, stardust.Database(self.file, read_only=True) as reader:
            guest.patch("/docs/0001", {"owner": "u2"})
            for owner in "u2", {"$icontains": "U2"}:
                self.assertEqual([len(list(view.find("/", {"owner": owner}))) for view in (before, guest, reader)], [1, 2, 2])

    def test_a_transaction_finds_its_edits_and_conflicts_with_a_new_match(self):
        def number(tx):
            tx.write_text("/docs/own", "", attributes={"open": True})
            return paths(tx.find("/docs", {"open": True}))

        self.fill(1)
        with stardust.Database(self.file, shared=True) as rival, self.assertRaisesRegex(stardust.Error, "stale_revision"), self.db.transaction() as tx:
            self.assertEqual(number(tx), ["/docs/own"])
            rival.write_text("/docs/rival", "", attributes={"open": True})
        self.assertEqual(self.db.atomically(number, message="counted"), ["/docs/own", "/docs/rival"])
        self.assertEqual(next(self.db.log())["message"], "counted")

    def test_a_bad_query_raises_at_the_call_and_harms_nothing(self):
        self.fill(1)
        with self.db.transaction() as tx:
            for view in self.db, tx:
                self.assertRaisesRegex(ValueError, r'"\$not" is unknown', view.find, "/", {"n": {"$not": 1}})
                self.assertRaisesRegex(ValueError, "limit", view.find, limit=0)
                self.assertRaisesRegex(ValueError, "min_size", view.find, min_size="1")
                self.assertRaises(ValueError, view.find, "/", {"n": float("nan")})
                self.assertRaises(TypeError, view.find, "/", ["n"])
                self.assertRaises(FileNotFoundError, view.find, "/absent")
                self.assertEqual(paths(view.find("/", {"n": 0})), ["/docs/0000"])

    def test_an_abandoned_query_lets_its_revision_go(self):
        self.fill(200)
        matches = self.db.find()
        revision = next(matches)["revision"]
        self.db.rmtree("/docs")
        del matches
        self.db.forget(keep_last=1)
        self.assert_code("forgotten", self.db.as_of, revision)


class Attributes(Case):
    def test_every_write_sets_them_in_its_one_commit(self):
        def opened(view, mode):
            def write(path, attributes):
                with view.open(path, mode, attributes=attributes) as file:
                    file.write(b"")
            return write

        def writes(view):
            return [
                lambda path, attributes: view.write_bytes(path, b"small", attributes=attributes),
                lambda path, attributes: view.write_bytes(path, LARGE, attributes=attributes),
                lambda path, attributes: view.write_text(path, "text", attributes=attributes), opened(view, "wb"), opened(view, "xb"),
            ]

        digest = self.db.put(b"published")["digest"]
        for i, write in enumerate([*writes(self.db), opened(self.db, "ab")]):
            write(f"/db/{i}", {"way": i})
        with self.db.transaction() as tx:
            for i, write in enumerate([*writes(tx), lambda path, attributes: tx.write_published(path, digest, attributes=attributes)]):
                write(f"/tx/{i}", {"way": i})
        for top in "/db", "/tx":
            self.assertEqual([node["attributes"] for node in self.db.find(top, kind="file")], [{"way": i} for i in range(6)])
        self.assertEqual(len(list(self.db.log())), 7)

    def test_they_replace_those_of_their_names(self):
        self.db.write_text("/f", "one", attributes={"kept": 1, "gone": 2, "object": {"a": 1}})
        with self.db.open("/f", "r+b", attributes={"gone": None, "object": {"b": 2}}):
            pass
        self.assertEqual((self.db.read_text("/f"), self.own("/f")), ("one", {"kept": 1, "object": {"b": 2}}))

    def test_bad_ones_store_nothing(self):
        self.assertRaisesRegex(ValueError, "reserved", self.db.write_text, "/f", "", attributes={"stardust/x": 1})
        self.assertRaises(TypeError, self.db.write_text, "/f", "", attributes={"a": object()})
        self.assertRaisesRegex(ValueError, "written", self.db.open, "/f", "r", attributes={"a": 1})
        self.assertEqual(self.db.listdir(), [])


class History(Case):
    def setUp(self):
        super().setUp()
        with self.db.transaction(message="draft") as tx:
            tx.write_text("/site/index", "one", attributes={"owner": "ada"})
            tx.write_text("/site/about", "us")
        self.db.set_tag("good")

    def spoil(self):
        with self.db.transaction(message="mistake") as tx:
            tx.write_text("/site/index", "two", attributes={"owner": "bob", "approved": True})
            tx.rename("/site/about", "/site/moved")
            tx.write_text("/site/junk", "")
        return tx.revision

    def test_a_copy_has_the_attributes_and_stores_no_content(self):
        self.spoil()
        stored = self.db.info()["chunkBytes"]
        self.assertEqual(self.db.copy("/site", "/a/b")["name"], "b")
        with self.db.as_of("good") as good:
            self.db.copy("/site/index", "/old", at=good)
        self.assertEqual((self.own("/a/b/index")["owner"], self.own("/old"), self.db.read_text("/old")), ("bob", {"owner": "ada"}, "one"))
        self.assertEqual(self.db.info()["chunkBytes"], stored)
        self.assertRaises(FileExistsError, self.db.copy, "/site", "/a/b", exclusive=True)
        self.assert_code("other_kind", self.db.copy, "/site", "/old")
        self.assertRaises(FileNotFoundError, self.db.copy, "/site/junk", "/x", at="good")
        with stardust.Database.temporary() as other, other.snapshot() as foreign:
            self.assertRaisesRegex(ValueError, "another database", self.db.copy, "/site", "/x", at=foreign)

    def test_a_transaction_copies_what_it_sees_or_the_past(self):
        with self.db.transaction() as tx:
            tx.write_text("/site/index", "edited", attributes={"draft": True})
            tx.copy("/site", "/site/copy")
            tx.copy("/site/index", "/old", at="good")
            self.assertEqual(tx.read_text("/site/copy/index"), "edited")
        self.assertEqual(paths(self.db.find("/", {"owner": "ada"})), ["/old", "/site/copy/index", "/site/index"])
        self.assertEqual((self.own("/site/copy/index"), self.db.read_text("/old")), ({"draft": True, "owner": "ada"}, "one"))
        self.assertEqual(next(self.db.log())["first"], tx.revision)
        with self.assertRaises(FileNotFoundError), self.db.transaction() as tx:
            tx.remove("/old")
            tx.copy("/old", "/again")
        self.assertTrue(self.db.exists("/old"))

    def test_a_restore_brings_back_content_and_attributes(self):
        self.spoil()
        self.assertEqual(self.db.restore("/site", "good"), {"created": 1, "changed": 1, "unchanged": 0})
        self.assertEqual((self.db.listdir("/site"), self.own("/site/index")), (["about", "index", "junk", "moved"], {"approved": True, "owner": "ada"}))
        self.db.restore("/site", "good", exact=True)
        self.assertEqual((self.db.listdir("/site"), self.db.diff("good")), (["about", "index"], []))

    def test_a_diff_and_the_log_say_what_has_changed(self):
        revision = self.spoil()
        self.db.patch("/site/junk", {"note": 1})
        self.db.write_text("/elsewhere", "")
        described = [(change["action"], change["path"], change.get("from")) for change in self.db.diff("good", revision, path="/site")]
        self.assertEqual(described, [("changed", "/site/index", None), ("created", "/site/junk", None), ("moved", "/site/moved", "/site/about")])
        self.assertEqual(self.db.diff(revision, path="/site")[0]["attributes"], ["note"])
        log = list(self.db.log("/site"))
        self.assertEqual([(run.get("message"), run["total"], run.get("tags")) for run in log], [(None, 1, None), ("mistake", 3, None), ("draft", 3, ["good"])])
        self.assertEqual(sorted(paths(log[1]["changes"])), [path for _, path, _ in described])
        self.assertEqual(list(self.db.log("/site", before=log[0]["revision"], limit=1)), [log[1]])

    def test_a_long_log_is_read_in_pages(self):
        revisions = [self.db.write_text("/counter", str(i))["revision"] for i in range(40)]
        self.assertEqual([run["revision"] for run in self.db.log("/counter")], revisions[::-1])

    def test_an_undo_keeps_later_work(self):
        revision = self.spoil()
        self.db.patch("/site/index", {"reviewer": "eve"})
        self.db.undo(revision)
        self.assertEqual((self.db.listdir("/site"), self.own("/site/index")), (["about", "index"], {"owner": "ada", "reviewer": "eve"}))
        self.assertEqual(next(self.db.log())["command"], "undo")

    def test_an_undo_refuses_to_overwrite_later_work(self):
        revision = self.spoil()
        self.db.patch("/site/index", {"owner": "eve"})
        self.assert_code("changed_since", self.db.undo, revision)
        self.db.undo(revision, path="/site/junk")
        self.assert_code("nothing_to_undo", self.db.undo, revision, path="/site/junk")
        self.assertEqual((self.db.listdir("/site"), self.own("/site/index")["owner"]), (["index", "moved"], "eve"))

    def test_an_undo_takes_the_latest_change_and_no_tag_or_time(self):
        self.db.write_text("/mistake", "")
        self.db.set_tag("monday")
        for state in ("good", datetime.now(UTC), "1 second ago"):
            with self.assertRaisesRegex(stardust.Error, "restore goes back"):
                self.db.undo(state)
        self.db.undo("latest")
        self.assertEqual(self.db.listdir("/"), ["site"])

    def test_aio_has_all_of_it(self):
        async def found(view, where):
            return [node["path"] async for node in view.find("/", where, order_by="-n")]

        async def use(db):
            await db.write_bytes("/1", b"", attributes={"n": 1})
            await db.write_bytes("/2", LARGE, attributes={"n": 2})
            async with db.open("/3", "wb", attributes={"n": 3}), db.as_of("good") as good:
                await db.copy("/site", "/old", at=good)
                self.assertEqual(await found(good, {"owner": "ada"}), ["/site/index"])
            async with db.transaction(message="four") as tx:
                await tx.write_text("/4", "", attributes={"n": 4})
                await tx.copy("/4", "/5")
                self.assertEqual(await found(tx, {"n": {"$gt": 0}}), ["/5", "/4", "/3", "/2", "/1"])
            self.assertEqual([run["message"] async for run in db.log(limit=1)], ["four"])
            with self.assertRaisesRegex(stardust.Error, "restore goes back"):
                await db.undo("good")
            await db.undo(tx.revision)
            self.assertEqual(await found(db, {"n": {"$gt": 2}}), ["/3"])
            self.assertEqual(paths(await db.diff("good", path="/old")), ["/old", "/old/about", "/old/index"])
            await db.restore("/", "good", exact=True)
            self.assertEqual(await db.listdir(), ["site"])

        with stardust.Database(self.file, shared=True, write_timeout=30) as guest:
            asyncio.run(use(stardust.aio.Database(guest)))


if __name__ == "__main__":
    unittest.main()
