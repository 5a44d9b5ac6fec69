"""Commits, undo and merge. Run by the tests of cmd/libstardust."""

import asyncio
import json
import pickle
import threading
import xmlrpc.client

import stardust
import stardust.aio
from test_find import LARGE, Case


def changes(outcome):
    return [change["action"] + " " + change["path"] for change in outcome["changes"]]


class Commits(Case):
    def write_file(self, mode):
        with self.db.open("/a", mode) as file:
            file.write("x")

    def test_every_write_tells_its_commit(self):
        local = self.file.with_name("local")
        (local / "d").mkdir(parents=True)
        db = self.db
        for number, write in enumerate([
            lambda: db.write_text("/a", "1"), lambda: db.write_bytes("/a", LARGE), lambda: self.write_file("w"), lambda: self.write_file("a"),
            lambda: db.patch("/a", {"n": 1}), lambda: db.set_tag("t"), lambda: db.copy("/a", "/b"), lambda: db.rename("/b", "/c"),
            lambda: db.remove("/a"), lambda: db.restore("/a", "t"), lambda: db.undo("latest"), lambda: db.import_(local),
            lambda: db.atomically(lambda tx: tx.rmtree("/d")), lambda: db.call("create", {"nodes": [{"name": "e"}]}), lambda: db.erase("/e"),
        ]):
            with self.subTest(number), db.track_commits() as commits:
                result = write()
                self.assertEqual(commits, [db.info()["lastRevision"]])
                if isinstance(result, dict):
                    self.assertEqual([result.commit], commits)

    def test_nobody_is_told_the_commit_of_another(self):
        with self.db.track_commits() as commits, stardust.Database.temporary() as other:
            thread = threading.Thread(target=self.db.write_text, args=("/a", "1"))
            thread.start()
            thread.join()
            other.write_text("/a", "1")
            again = self.db.write_text("/a", "1")
        self.db.write_text("/later", "")
        self.assertEqual((commits, again.commit), ([], 0))
        self.assert_code("nothing_to_undo", self.db.undo, again.commit)

    def test_a_result_compares_and_serializes_as_a_dict(self):
        written, plain = self.db.write_text("/a", "1"), next(self.db.scandir("/"))
        self.assertEqual(written, plain)
        for serialize in repr, json.dumps, lambda value: xmlrpc.client.dumps((value,)):
            self.assertEqual(serialize(written), serialize(dict(written)))
        self.assertIs(type(pickle.loads(pickle.dumps(written))), dict)

    def test_each_task_of_a_guest_undoes_its_own_write(self):
        async def use(db, path):
            await db.write_text(path, "1")
            with db.track_commits() as commits:
                await db.remove(path)
            self.assertEqual(changes(await db.undo(*commits)), ["created " + path])

        async def race(db):
            await asyncio.gather(*(use(db, f"/{i}") for i in range(8)))

        with stardust.Database(self.file, shared=True) as guest:
            asyncio.run(race(stardust.aio.Database(guest)))

    def test_a_refused_undo_lists_its_conflicts(self):
        for text in "12":
            with self.db.transaction() as tx:
                for name in "abc":
                    tx.write_text(name, text)
        later = [self.db.write_text(name, "3").commit for name in "ac"]
        with self.assertRaises(stardust.Error) as raised:
            self.db.undo(tx.revision)
        self.assertEqual(raised.exception.report["conflicts"], ["/a", "/c"])
        for commit in later:
            self.db.undo(commit)
        self.assertEqual(changes(self.db.undo(tx.revision)), ["changed /a", "changed /b", "changed /c"])

    def test_a_restore_keeps_later_attributes_unless_it_is_exact(self):
        first = self.db.write_text("/a", "1", attributes={"old": 1}).commit
        for options, left in ({}, {"new": 2}), ({"exact": True}, {}):
            self.db.write_text("/a", "2", attributes={"old": 2, "new": 2})
            self.db.restore("/a", first, **options)
            self.assertEqual(self.own("/a"), {"old": 1, **left}, options)

    def test_an_incomplete_restore_or_copy_finishes_and_raises_with_its_report(self):
        self.db.write_text("/d/a", "1")
        then = self.db.write_text("/d/b", "1").commit
        for call in lambda: self.db.restore("/d", then), lambda: self.db.copy("/d", "/d", at=then):
            self.db.rmtree("/d")
            self.db.makedirs("/d/a")
            with self.assertRaises(FileExistsError) as raised:
                call()
            self.assertEqual(raised.exception.report, {"created": 1, "changed": 0, "unchanged": 0, "conflicts": ["/d/a"]})
            self.assertEqual(self.db.read_text("/d/b"), "1")


class Merges(Case):
    def test_a_task_settles_a_conflict_in_its_transaction(self):
        async def use(db):
            await db.write_text("/app/a", "old")
            with db.track_commits() as commits:
                self.assertEqual([await db.branch("/app", "/try", tag="fork")], commits)
            for path in "/try/a", "/try/b", "/app/a":
                await db.write_text(path, path)
            async with db.as_of() as reviewed, db.transaction() as tx:
                with self.assertRaises(stardust.Error) as raised:
                    await tx.merge("/try", "/app", since="fork")
                self.assertEqual(raised.exception.report["details"], [{"path": "a", "source": "changed its content", "target": "changed its content"}])
                await tx.copy("/try/a", "/app/a")
                self.assertEqual(changes(await tx.merge("/try", "/app", since="fork", at=reviewed)), ["created /app/b"])
                self.assertFalse(await db.exists("/app/b"))
            await db.remove("/try/b")
            await db.write_text("/try/draft", "")
            return await db.merge("/try", "/app", since=tx.revision, skip="draft", message="again")

        merged, entry = asyncio.run(use(stardust.aio.Database(self.db))), next(self.db.log())
        self.assertEqual((changes(merged), merged["commit"], entry["message"]), (["removed /app/b"], entry["revision"], "again"))

    def test_the_log_names_a_merge_and_no_tag_of_a_branch(self) -> None:
        self.db.write_text("/app/key", "")
        self.db.branch("/app", "/try", tag="alpha")
        self.db.write_text("/try/key", "new")
        self.db.merge("/try", "/app", skip=["*.env"])
        log = list(self.db.log())
        self.assertEqual(log[0]["merges"], [{"source": "/try", "target": "/app"}])
        self.assertEqual([entry for entry in log if "tags" in entry], [])

    def test_a_branch_is_reviewed_merged_again_and_deleted(self):
        db = self.db
        db.write_text("/app/a", "old")
        db.branch("/app", "/try")
        db.write_text("/try/a", "new")
        self.assertEqual([(b["path"], b["target"], b["unmerged"]) for b in db.branches()], [("/try", "/app", 1)])
        self.assert_code("unmerged", db.delete_branch, "/try")
        self.assert_code("catch_up", db.merge, "/app", "/try")
        review = db.merge("/try", "/app", dry_run=True)
        self.assertEqual((changes(review), review["commit"], db.read_text("/app/a")), (["changed /app/a"], 0, "old"))
        db.merge("/try", "/app")
        self.assertEqual((changes(db.undo("latest", dry_run=True)), db.read_text("/app/a")), (["changed /app/a"], "new"))
        db.write_text("/app/a", "old")
        db.write_text("/try/b", "more")
        with db.transaction() as tx:
            tx.branch("/app", "/next")
            self.assertEqual(changes(tx.merge("/try", "/next", dry_run=True)), ["created /next/b"])
            tx.merge("/try", "/next")
            tx.delete_branch("/try")
            self.assertEqual([b["path"] for b in tx.branches()], ["/next"])
        self.assertEqual(changes(db.merge("/next", "/app")), ["created /app/b"])
        db.write_text("/next/c", "")
        db.delete_branch("/next", force=True)
        self.assertEqual((db.branches(), db.tags()), ([], []))

    def test_a_task_catches_up_and_merges(self):
        async def use(db):
            await db.write_text("/app/a", "old")
            await db.branch("/app", "/try")
            await db.write_text("/try/a", "new")
            async with db.transaction() as tx:
                await tx.branch("/app", "/next")
                await tx.merge("/try", "/next")
                await tx.delete_branch("/try")
                self.assertEqual([b["path"] for b in await tx.branches()], ["/next"])
            self.assertEqual(((await db.merge("/next", "/app", dry_run=True))["commit"], (await db.branches())[0]["unmerged"]), (0, 1))
            await db.merge("/next", "/app")
            self.assertEqual((await db.undo("latest", dry_run=True))["commit"], 0)
            await db.delete_branch("/next")

        asyncio.run(use(stardust.aio.Database(self.db)))
        self.assertEqual((self.db.read_text("/app/a"), self.db.listdir("/")), ("new", ["app"]))

    def test_a_transaction_that_discards_a_branch_loses_no_late_work(self):
        self.db.write_text("/app/a", "old")
        self.db.branch("/app", "/try", tag="fork")
        for late, since in enumerate([None, "fork"]):
            tx = self.db.transaction()
            tx.merge("/try", "/app", since=since)
            tx.rmtree("/try")
            self.db.write_text(f"/try/{late}", "late")
            self.assert_code("stale_revision", tx.commit)

    def test_a_merge_that_another_writer_overtakes_is_not_committed(self):
        self.db.write_text("/app/a", "old")
        self.db.branch("/app", "/try", tag="fork")
        self.db.remove("/try/a")
        tx = self.db.transaction()
        tx.merge("/try", "/app", since="fork")
        self.db.patch("/app/a", {"keep": True})
        self.assert_code("stale_revision", tx.commit)
        self.assert_code("changed_since", self.db.merge, "/try", "/app", since="fork")
