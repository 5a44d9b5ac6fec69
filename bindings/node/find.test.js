// Queries, and the use of history. Run by the tests of cmd/libstardust.
"use strict";

const assert = require("node:assert/strict");
const fs = require("node:fs");
const { tmpdir } = require("node:os");
const { join } = require("node:path");
const { pipeline } = require("node:stream/promises");
const { test } = require("node:test");
const { Database, liveHandles } = require("./stardust");

function withDatabase(name, run) {
  test(name, async () => {
    const db = await Database.temporary();
    await run(db).finally(() => db.closeAsync());
    assert.equal(liveHandles(), 0);
  });
}

async function all(items, pick = (item) => item.path) {
  const picked = [];
  for await (const item of items) picked.push(pick(item));
  return picked;
}

const own = async (db, path) => (await all(db.find(path), (match) => match.attributes))[0];

const fill = (db, count) => db.transaction(async (tx) => {
  for (let n = 0; n < count; n++) await tx.writeFile(`/docs/${String(n).padStart(4, "0")}`, "x".repeat(n % 3), { attributes: { n, owner: `u${n % 5}` } });
});

withDatabase("a match is an entry with its path and attributes", async (db) => {
  const attributes = { labels: ["paid"], owner: 'ada "é"' };
  await db.writeFile("/docs/a.pdf", "text", { attributes });
  const [match] = await all(db.find("/docs", { labels: "paid" }), (one) => one);
  assert.deepEqual([match.path, match.attributes, match.size, match.isFile()], ["/docs/a.pdf", attributes, 4, true]);
  assert.deepEqual(await all(db.find("/", null, { digest: match.digest, where: "labels=paid", pathPattern: "**/*.pdf" })), ["/docs/a.pdf"]);
  assert.deepEqual(await all(db.find("/docs/a.pdf", null, { select: "labels" }), (one) => one.attributes), [{ labels: ["paid"] }]);
});

withDatabase("counts and facets see the present, the past and a transaction", async (db) => {
  await fill(db, 11);
  const view = { $or: [{ owner: "u0" }, { n: 1 }], archived: { $ne: true } };
  const past = db.snapshot();
  await db.transaction(async (tx) => {
    tx.patch("/docs/0005", { archived: true });
    assert.equal(await tx.count("/docs", view), 3);
    await assert.rejects(tx.facets("owner", "/", null, { limit: 1001 }), /at most 1000/);
  });
  assert.deepEqual(await past.facets("owner", "/docs", view, { limit: 1 }), [{ value: "u0", count: 3 }]);
  past.close();
  assert.deepEqual([await db.count("/docs", view, { minSize: 1 }), await db.count("/", { n: -1 }), await db.facets("absent")], [2, 0, []]);
  await assert.rejects(db.count("/absent"), { code: "ENOENT" });
  await assert.rejects(db.count("/", {}, { signal: AbortSignal.abort() }), { name: "AbortError" });
  const [newest] = await all(db.find("/", {}, { orderBy: "-$modified", limit: 1 }), (match) => match.modified);
  assert.deepEqual(newest, (await db.stat("/docs/0005")).mtime);
});

withDatabase("pages and cursors stay in one revision", async (db) => {
  await fill(db, 1500);
  const matches = db.find("/docs", { n: { $gte: 0 } }, { orderBy: "-n" });
  const { value: first } = await matches.next();
  await db.rm("/docs", { recursive: true });
  assert.deepEqual(await all(matches, (match) => match.attributes.n), Array.from({ length: 1499 }, (_, i) => 1498 - i));
  assert.deepEqual(await all(db.find("/docs", {}, { orderBy: "-n", after: first.cursor, limit: 1 })), ["/docs/1498"]);
});

withDatabase("a bad query is refused, and one that is left or aborted is released", async (db) => {
  await fill(db, 200);
  await assert.rejects(all(db.find("/", { owner: undefined })), /owner is undefined/);
  await assert.rejects(all(db.find("/", { owner: { $in: ["ada", undefined] } })), /is undefined/);
  await assert.rejects(all(db.find("/", { owner: { $eq: null } })), /\$exists/);
  await assert.rejects(all(db.find("/", { owner: /u1/ })), /regular expression/);
  await assert.rejects(all(db.find("/", { n: { $not: 1 } })), { code: "EINVAL", message: /"\$not" is unknown/ });
  await assert.rejects(all(db.find("/", {}, { order_by: "n" })), /order_by/);
  await assert.rejects(all(db.find("/absent")), { code: "ENOENT" });
  const controller = new AbortController();
  await assert.rejects(all(db.find("/", {}, controller), () => controller.abort()), { name: "AbortError" });
  for await (const match of db.find("/", { n: 1 })) return assert.equal(match.name, "0001");
  assert.fail("nothing was found");
});

withDatabase("every write sets attributes", async (db) => {
  const write = (to, top) => [["small"], [Buffer.alloc(5 << 20)], [["piece"]]].map(([data], way) => to.writeFile(`${top}/${way}`, data, { attributes: { way } }));
  await Promise.all([...write(db, "/db"), db.appendFile("/db/3", "more", { attributes: { way: 3 } })]);
  await pipeline(["piece"], db.createWriteStream("/db/4", { attributes: { way: 4 } }));
  await db.transaction((tx) => Promise.all(write(tx, "/tx")));
  assert.deepEqual(await all(db.find("/", {}, { kind: "file" }), (match) => match.attributes.way), [0, 1, 2, 3, 4, 0, 1, 2]);
  await assert.rejects(db.writeFile("/bad", "", { attributes: { n: NaN } }), /attributes: n is NaN/);
  assert.equal(await db.exists("/bad"), false);
});

withDatabase("a transaction finds and copies its own edits, also if nobody has awaited them", async (db) => {
  await fill(db, 1);
  await db.setTag("before");
  const found = await db.atomically((tx) => {
    tx.writeFile("/docs/0000", "new", { attributes: { n: 7 } });
    tx.copy("/docs", "/copy");
    tx.copy("/docs/0000", "/old", { at: "before" });
    return all(tx.find("/", { n: 7 }));
  }, { message: "copied" });
  assert.deepEqual([found, await own(db, "/old")], [["/copy/0000", "/docs/0000"], { n: 0, owner: "u0" }]);
  assert.deepEqual(await all(db.log("/", { limit: 1 }), (run) => run.message), ["copied"]);
});

withDatabase("a filter is a plain object", async (db) => {
  await db.writeFile("/a", "", { attributes: { owner: "ada" } });
  for (const filter of [Promise.resolve({ owner: "bob" }), new URLSearchParams("owner=bob"), { owner: Promise.resolve("bob") }]) {
    await assert.rejects(async () => all(db.find("/", filter)), { code: "ERR_INVALID_ARG_TYPE" });
  }
  assert.deepEqual(await all(db.find("/", Object.assign(Object.create(null), { owner: "ada" }))), ["/a"]);
});

withDatabase("an undo takes the latest change, and no tag or time", async (db) => {
  await db.writeFile("/good", "");
  await db.setTag("monday");
  await db.writeFile("/mistake", "");
  await db.setTag("tuesday");
  for (const state of ["monday", new Date()]) await assert.rejects(db.undo(state), /restore goes back/);
  await db.undo("latest");
  assert.deepEqual(await db.readdir("/"), ["good"]);
});

withDatabase("a restore keeps later attributes unless it is exact", async (db) => {
  await db.writeFile("/a", "old");
  await db.setTag("before");
  await db.writeFile("/a", "new", { attributes: { hold: true } });
  await db.restore("/a", "before");
  assert.deepEqual([await db.readFile("/a", "utf8"), (await db.attributes("/a")).hold], ["old", true]);
  await db.restore("/a", "before", { exact: true });
  assert.equal((await db.attributes("/a")).hold, undefined);
});

withDatabase("a program copies, compares, undoes and restores", async (db) => {
  await db.transaction((tx) => tx.writeFile("/site/index", "one", { attributes: { owner: "ada" } }), { message: "draft" });
  const good = db.snapshot();
  const mistake = await db.transaction(async (tx) => {
    await tx.writeFile("/site/index", "two", { attributes: { owner: "bob" } });
    await tx.writeFile("/site/junk", "");
  }, { message: "mistake", exclusive: true });
  await db.copy("/site", "/old", { at: good });
  await assert.rejects(db.copy("/site", "/old", { exclusive: true }), { code: "EEXIST" });
  assert.deepEqual(await own(db, "/old/index"), { owner: "ada" });
  assert.deepEqual((await db.diff(good, { path: "/site" })).map(({ action, path }) => [action, path]), [["changed", "/site/index"], ["created", "/site/junk"]]);
  assert.deepEqual(await all(db.log("/site"), (run) => [run.message, run.time instanceof Date]), [["mistake", true], ["draft", true]]);
  await db.undo(mistake);
  assert.deepEqual(await db.diff(good, { path: "/site" }), []);
  await assert.rejects(db.undo(mistake), { reason: "nothing_to_undo" });
  await assert.rejects(db.undo(), { code: "ERR_INVALID_ARG_TYPE" });
  assert.deepEqual(await db.restore("/site", mistake), { created: 1, changed: 1, unchanged: 0 });
  await db.restore("/", good, { exact: true });
  assert.deepEqual(await all(db.find()), ["/site", "/site/index"]);
  good.close();
});

withDatabase("a long log is read in pages", async (db) => {
  for (let i = 0; i < 40; i++) await db.writeFile("/counter", String(i));
  const revisions = (await db.history("/counter")).map((version) => version.since).reverse();
  assert.deepEqual(await all(db.log("/counter"), (run) => run.revision), revisions);
});

withDatabase("every write tells its commit", async (db) => {
  for (const write of [
    () => db.writeFile("/a", "1"), () => db.appendFile("/a", "2"), () => pipeline(["3"], db.createWriteStream("/a")), () => db.setTag("t"),
    () => db.patch("/a", { n: 1 }), () => db.copy("/a", "/b"), () => db.rename("/b", "/c"), () => db.rm("/c"), () => db.undo("latest"),
    () => db.exclusively((tx) => tx.writeFile("/a", "4")), () => db.atomically((tx) => tx.mkdir("/d")),
    () => db.restore("/a", "t"), () => db.call("create", { nodes: [{ name: "e" }] }),
  ]) {
    assert.deepEqual(await db.trackCommits(write), [db.info().lastRevision], String(write));
  }
  assert.deepEqual(await own(db, "/a"), { n: 1 });
  const [none, [removal]] = await Promise.all([db.trackCommits(() => db.writeFile("/a", "3")), db.trackCommits(() => db.rm("/c")), db.mkdir("/f")]);
  assert.deepEqual(none, []);
  assert.deepEqual(await all((await db.undo(removal)).changes), ["/c"]);
});

withDatabase("no call takes a snapshot or a date for its options", async (db) => {
  await db.writeFile("/a", "1");
  const snapshot = db.snapshot();
  await db.writeFile("/b", "1");
  assert.deepEqual(await all(await db.diff(0, snapshot)), ["/a"]);
  assert.deepEqual(await all(await db.diff(0, new Date(), { path: "/b" })), ["/b"]);
  const last = db.info().lastRevision;
  const callsByArguments = [
    [[], "forget compact setRetention removeRetention checkAsync"],
    [["/a"], "readFile createReadStream createWriteStream readdir list find log mkdir rm rmdir unlink erase removeTag"],
    [["/a", "latest"], "writeFile appendFile rename copy restore setTag"],
    [["/a", {}], "patch find"], [["latest"], "undo changes"], [[() => {}], "transaction exclusively atomically"],
  ];
  for (const state of [snapshot, new Date()]) {
    for (const [values, names] of callsByArguments) {
      for (const name of names.split(" ")) await assert.rejects(async () => all(await db[name](...values, state)), { code: "ERR_INVALID_ARG_TYPE" }, name);
    }
    await assert.rejects(db.transaction((tx) => tx.copy("/a", "/c", state)), { code: "ERR_INVALID_ARG_TYPE" });
  }
  assert.equal(db.info().lastRevision, last);
  snapshot.close();
});

withDatabase("a program reviews a branch, merges it again and deletes it", async (db) => {
  await db.writeFile("/app/a", "old");
  await db.branch("/app", "/try");
  await db.writeFile("/try/a", "new");
  const [{ path, target, unmerged, created }] = await db.branches();
  assert.deepEqual([path, target, unmerged, created instanceof Date], ["/try", "/app", 1, true]);
  await assert.rejects(db.deleteBranch("/try"), { reason: "unmerged" });
  await assert.rejects(db.merge("/app", "/try"), { reason: "catch_up" });
  assert.equal((await db.merge("/try", "/app", { dryRun: true })).commit, 0);
  await db.merge("/try", "/app");
  const undone = await db.undo("latest", { dryRun: true });
  assert.deepEqual([undone.commit, await all(undone.changes), await db.readFile("/app/a", "utf8")], [0, ["/app/a"], "new"]);
  await db.writeFile("/app/a", "old");
  await db.writeFile("/try/b", "more");
  await db.transaction(async (tx) => {
    await tx.branch("/app", "/next");
    await tx.merge("/try", "/next");
    await tx.deleteBranch("/try");
    assert.deepEqual(await all(await tx.branches()), ["/next"]);
  });
  assert.deepEqual(await all((await db.merge("/next", "/app")).changes), ["/app/b"]);
  await db.writeFile("/next/c", "");
  await db.deleteBranch("/next", { force: true });
  assert.deepEqual([await db.branches(), await db.tags()], [[], []]);
});

withDatabase("a program branches, settles a conflict and merges", async (db) => {
  await db.writeFile("/app/a", "old");
  const fork = await db.branch("/app", "/try", { tag: "fork" });
  await assert.rejects(db.branch("/app", "/other", { tag: "fork" }), { code: "EEXIST" });
  for (const path of ["/try/a", "/try/b", "/app/a"]) await db.writeFile(path, path);
  await assert.rejects(db.merge("/try", "/app", { since: fork, skipp: ["b"] }), /skipp/);
  await db.transaction(async (tx) => {
    const { report } = await tx.merge("/try", "/app", { since: "fork" }).catch((error) => error);
    await tx.merge("/try", "/app", { since: "fork", skip: report.conflicts });
  });
  assert.deepEqual([await db.readFile("/app/a", "utf8"), await db.readFile("/app/b", "utf8")], ["/app/a", "/try/b"]);
  const since = db.snapshot();
  await db.rm("/try/b");
  const { commit, changes } = await db.merge("/try", "/app", { since, at: new Date() });
  assert.deepEqual([commit, await all(changes)], [db.info().lastRevision, ["/app/b"]]);
  since.close();
});

withDatabase("writePublished names stored content, and its undo leaves no file", async (db) => {
  const { digest } = db.put("invoice");
  const commit = await db.transaction(async (tx) => {
    const attributes = { n: 1 };
    tx.writePublished("/invoices/1", digest, { attributes });
    attributes.n = 2;
    await tx.writePublished("/invoices/2", digest["#sha256"], { attributes, exclusive: true });
    assert.equal(await tx.readFile("/invoices/1", "utf8"), "invoice");
  });
  assert.deepEqual([await own(db, "/invoices/1"), await own(db, "/invoices/2")], [{ n: 1 }, { n: 2 }]);

  for (const [given, options, expected] of [
    ["1".repeat(64), {}, { reason: "not_published" }],
    ["abc", {}, { code: "EINVAL" }],
    [null, {}, { code: "ERR_INVALID_ARG_TYPE" }],
    [digest, { flag: "a" }, { code: "ERR_INVALID_ARG_VALUE" }],
    [digest, { exclusive: true }, { code: "EEXIST" }],
    [digest, { expectedRevision: commit - 1 }, { reason: "stale_revision" }],
  ]) {
    await assert.rejects(db.transaction(async (tx) => {
      await tx.writeFile("/beside", "");
      await tx.writePublished("/invoices/1", given, options);
    }), expected);
  }
  await db.undo(commit);
  assert.deepEqual(await db.readdir("/"), []);
});

withDatabase("a folder goes in whole, with its links, and is promoted exactly", async (db) => {
  const model = fs.mkdtempSync(join(tmpdir(), "model-"));
  try {
    fs.writeFileSync(join(model, "shard"), "new");
    fs.symlinkSync("shard", join(model, "link"));
    await db.importAsync(model, "/run/1", { message: "first", attributes: { loss: 0.5 } });
  } finally {
    fs.rmSync(model, { recursive: true });
  }
  assert.deepEqual(await all(db.log(), (entry) => entry.message), ["first"]);
  assert.ok((await db.stat("/run/1/link")).isSymbolicLink());
  assert.equal(await db.readlink("/run/1/link"), "shard");
  await assert.rejects(db.readFile("/run/1/link"), { reason: "is_link" });
  await db.writeFile("/prod/old", "old");
  await db.copy("/run/1", "/prod", { exact: true });
  assert.deepEqual([await db.readdir("/prod"), (await db.attributes("/prod")).loss], [["link", "shard"], 0.5]);
  assert.deepEqual(await all(db.find("/", null, { deleted: true })), ["/prod/old"]);
  using snapshot = await db.snapshot();
  let files = 0;
  snapshot.prefetch("/prod", { progress: (now) => (files = now.files) });
  assert.equal(Number(files), 2);
  await assert.rejects(snapshot.prefetchAsync(["/none"]), { status: "not_found" });
});
