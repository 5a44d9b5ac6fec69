// What a program needs to run for years. Run by the tests of cmd/libstardust.
"use strict";

const assert = require("node:assert/strict");
const { AsyncResource } = require("node:async_hooks");
const { execFile } = require("node:child_process");
const { randomBytes } = require("node:crypto");
const fs = require("node:fs/promises");
const { tmpdir } = require("node:os");
const { dirname, join } = require("node:path");
const { performance } = require("node:perf_hooks");
const { finished } = require("node:stream/promises");
const { mock, test } = require("node:test");
const { setTimeout: sleep } = require("node:timers/promises");
const { promisify } = require("node:util");
const { Database, liveHandles } = require("./stardust");

/** Gives a test a directory, and a function that opens the shared database there. */
function inDirectory(name, run) {
  test(name, { timeout: 300_000 }, async () => {
    const directory = await fs.mkdtemp(join(tmpdir(), "stardust-"));
    const opened = [];
    async function open(options) {
      opened.push(await Database.open(join(directory, "db"), { shared: true, ...options }));
      return opened.at(-1);
    }
    try {
      await run(open, directory);
    } finally {
      await Promise.all(opened.map((db) => db.closeAsync()));
      await fs.rm(directory, { recursive: true });
    }
    assert.equal(liveHandles(), 0);
  });
}

/** Runs a program in a directory, which is also the one for temporary files. */
function runProgram(directory, program) {
  const source = `const { Database } = require(process.argv[1]); (async () => { ${program} })()`;
  return promisify(execFile)(process.execPath, ["-e", source, __dirname], { cwd: directory, env: { ...process.env, TMPDIR: directory } });
}

inDirectory("a guest applies the policy, and logs that", async (open) => {
  const holder = await open();
  const log = [];
  await open({ maintain: true, log: (entry) => log.push(entry) });
  await holder.setRetention({ keepWithin: "1s" });
  assert.deepEqual(await holder.retention(), { keepWithin: "1s" });
  await holder.writeFile("/f", "first");
  const { revision } = await holder.stat("/f");
  while ((await holder.history("/f"))[0].revision === revision || log.length < 2) {
    await holder.writeFile("/f", String(Date.now()));
    await sleep(100);
  }
  const announced = log.find(({ message }) => /^applying the retention policy path=.* policy="within 1s"$/.test(message));
  assert.ok(announced.level === "info" && announced.time instanceof Date);
  await holder.removeRetention();
  assert.equal(await holder.retention(), null);
  await assert.rejects(holder.setRetention({ keepLats: 1 }), /keepLats/);
  await assert.rejects(open({ log: console }), TypeError);
});

inDirectory("a guest erases a literal path", async (open, directory) => {
  await open();
  const db = await open();
  const secret = randomBytes(5000);
  async function isStored() {
    const files = await Promise.all(["db", "db-wal"].map((name) => fs.readFile(join(directory, name))));
    return files.some((data) => data.includes(secret.subarray(0, 32)));
  }
  await db.writeFile("/scan[1].pdf", secret);
  await db.writeFile("/scan1.pdf", "another user's");
  await db.writeFile("/copy", "another user's");
  const [stay] = (await db.erase("/scan1.pdf", { dryRun: true })).stays;
  assert.deepEqual([stay.reason, stay.path, await isStored()], ["shared", "/copy", true]);
  await assert.rejects(db.erase("/scan[1].pdf", true), { code: "ERR_INVALID_ARG_TYPE" });
  await assert.rejects(db.changes(0, "/scan"), { code: "ERR_INVALID_ARG_TYPE" });
  assert.deepEqual((await db.erase("/scan[1].pdf")).stays, []);
  assert.deepEqual([await db.readdir(), await isStored()], [["copy", "scan1.pdf"], false]);
  await assert.rejects(db.erase("/scan[1].pdf"), { code: "ENOENT" });
  assert.deepEqual((await db.erase("/scan[1].pdf", { ifExists: true })).paths, []);
  await assert.rejects(db.erase("/copy", { noCompact: true }), (error) => {
    assert.deepEqual([error.reason, ...error.report.stays.map((one) => one.reason)], ["incomplete", "shared", "uncompacted"]);
    return true;
  });
  assert.deepEqual(await db.readdir(), ["scan1.pdf"]);
});

inDirectory("a series is named and ended", async (open, directory) => {
  const db = await open();
  await fs.mkdir(join(directory, "media"));
  await fs.writeFile(join(directory, "media", "f"), "text");
  await db.importAsync(join(directory, "media"), "/media");
  assert.equal((await db.forget({ keepLast: 1 })).series.length, 1);
  await db.forget({ endSeries: ["/media"] });
  assert.equal((await db.forget({ keepLast: 1 })).series, undefined);
});

inDirectory("waits see another process, and keep no thread of the pool", async (open, directory) => {
  const db = await open();
  await db.writeFile("/in/a", "text");
  const { revision, commits } = await db.changes("latest", { timeout: 10 });
  assert.deepEqual(commits, []);
  const waits = Array.from({ length: 20 }, () => db.changes(revision, { path: "/in" }));
  await db.writeFile("/out", "text");
  await runProgram(directory, 'await (await Database.open("db", { shared: true })).rename("/in/a", "/in/b")');
  for (const news of await Promise.all(waits)) {
    const [{ time, changes }] = news.commits;
    assert.deepEqual([time instanceof Date, changes[0].action, changes[0].from, changes[0].path], [true, "moved", "/in/a", "/in/b"]);
  }
  await assert.rejects(db.changes("latest", { signal: AbortSignal.timeout(10) }), { name: "TimeoutError" });
  await sleep(1100); // a shared file keeps its last second
  await db.forget({ keepLast: 1 });
  await assert.rejects(db.changes(revision), { reason: "forgotten" });
  await Promise.all([assert.rejects(db.changes("latest"), { status: "closed" }), db.closeAsync()]);
});

for (const role of ["holder", "guest"]) {
  inDirectory(`a ${role}'s transactions take turns, also behind more writes than run at once`, async (open) => {
    const other = role === "guest" ? await open() : undefined;
    const db = await open();
    await db.writeFile("/count", "0");
    let calls = 0;
    async function count(tx) {
      calls++;
      await tx.writeFile("/count", [String(Number(await tx.readFile("/count", "utf8")) + 1)]);
    }
    const forty = (call) => Array.from({ length: 40 }, (_, i) => call(i % 2 ? db : (other ?? db), i));
    await Promise.all(forty((to, i) => [to.transaction(count, { exclusive: true }), to.writeFile(`/${i}`, "")]).flat());
    assert.deepEqual([await db.readFile("/count", "utf8"), calls], ["40", 40]);
    await Promise.all(forty((to) => to.atomically(count)));
    assert.equal(await db.readFile("/count", "utf8"), "80");
  });

  inDirectory(`a ${role}'s exclusive transaction refuses the writes that would wait for it for ever`, async (open, directory) => {
    const opened = [await open(), await open()];
    const [db, other] = role === "guest" ? opened.reverse() : opened;
    const outside = AsyncResource.bind((call) => call());
    const refusal = { code: "ERR_INVALID_ARG_VALUE", message: /exclusive transaction/ };
    const elsewhere = await Database.temporary();
    const early = db.createWriteStream("/f");
    let waiting;
    await db.transaction(async (tx) => {
      for (const write of [
        () => finished(early.end("text")),
        () => db.writeFile("/f", ""), () => other.writeFile("/f", ""), () => db.createWriteStream("/f"), () => db.unlink("/f"), () => db.patch("/f", {}),
        () => db.transaction(() => {}), () => db.atomically(() => {}), () => db.setTag("tag"), () => db.forget({ keepLast: 1 }), () => db.compact(),
        () => db.importAsync(directory), () => outside(() => db.call("create", [{ name: "f" }])), () => outside(() => other.import(directory)),
      ]) {
        await assert.rejects(async () => write(), refusal, String(write));
      }
      await assert.rejects(outside(() => other.transaction(assert.fail, { exclusive: true, timeout: 0 })), { reason: "timed_out" });
      await assert.rejects(outside(() => db.transaction(assert.fail, { exclusive: true, signal: AbortSignal.timeout(10) })), { name: "TimeoutError" });
      await elsewhere.writeFile("/f", "").finally(() => elsewhere.closeAsync());
      db.put("needs no turn");
      waiting = outside(() => Array.from({ length: 20 }, () => db.appendFile("/f", "+")));
      await tx.writeFile("/f", ["first"]);
    }, { exclusive: true });
    await Promise.all(waiting);
    assert.equal(await db.readFile("/f", "utf8"), "first".padEnd(25, "+"));
    await assert.rejects(db.transaction(() => Promise.reject(new RangeError()), { exclusive: true }), RangeError);
    assert.ok(db.call("create", [{ name: "afterwards" }]));
  });
}

inDirectory("a listing begins behind a name, and ends at its limit", async (open) => {
  const db = await open();
  const all = Array.from({ length: 2100 }, (_, i) => String(10_000 + i));
  async function check(view) {
    for (const [after, limit, want] of [["10004", 2, all.slice(5, 7)], ["", 1000, all.slice(0, 1000)], ["10000x", 2001, all.slice(1, 2002)], ["12098", undefined, ["12099"]]]) {
      const names = [];
      for await (const entry of view.list("/", { after, limit })) names.push(entry.name);
      assert.deepEqual(names, want);
    }
    await assert.rejects(view.list("/", { limit: 0 }).next(), RangeError);
  }
  await db.transaction(async (tx) => {
    for (const name of all) await tx.mkdir(name);
    await check(tx);
  });
  await check(db);
});

inDirectory("a temporary database leaves nothing", async (_, directory) => {
  const db = await Database.temporary();
  await db.writeFile("/f", "text");
  const { path } = db.info();
  await db.closeAsync();
  await assert.rejects(fs.stat(dirname(path)), { code: "ENOENT" });
  await runProgram(directory, 'await (await Database.temporary()).writeFile("/never-closed", "text")');
  assert.deepEqual(await fs.readdir(directory), []);
});

inDirectory(":memory: is refused", async (_, directory) => {
  const { stdout } = await runProgram(directory, 'await Database.open(":memory:").catch((error) => console.log(error.message))');
  assert.match(stdout, /Database\.temporary/);
  assert.deepEqual(await fs.readdir(directory), []);
});

inDirectory("exclusively returns what its function does, and calls that once", async (open) => {
  const both = [await open(), await open()];
  await both[0].writeFile("/next", "0");
  let calls = 0;
  const numbers = await Promise.all([...both, ...both].map((db) => db.exclusively(async (tx) => {
    calls++;
    const number = Number(await tx.readFile("/next", "utf8"));
    await tx.writeFile("/next", String(number + 1));
    return number;
  })));
  assert.deepEqual([numbers.sort(), calls], [[0, 1, 2, 3], 4]);
});

inDirectory("a page of a transaction depends only on its range", async (open) => {
  const [db, other] = [await open(), await open()];
  await Promise.all(["/a", "/b", "/c"].map((path) => db.mkdir(path)));
  await db.transaction(async (tx) => {
    for await (const { name } of tx.list("/", { after: "a", limit: 1 })) await tx.rmdir(name);
    await other.mkdir("/d");
  });
  assert.deepEqual(await db.readdir(), ["a", "c", "d"]);
});

inDirectory("fast commits are on, and a guest reads by checksum", async (open) => {
  const holder = await open();
  const guest = await open({ checksumReads: true });
  const content = randomBytes(5000);
  await guest.writeFile("/f", content);
  assert.deepEqual(await guest.readFile("/f"), content);
  assert.equal((await holder.info()).fastCommits, true);
});

inDirectory("the pieces of an upload pass the writes that wait for a turn", async (open) => {
  const db = await open();
  const outside = AsyncResource.bind((call) => call());
  const stream = db.createWriteStream("/upload");
  let waiting;
  await db.exclusively(async () => {
    waiting = outside(() => Array.from({ length: 20 }, (_, number) => db.mkdir(`/${number}`)));
    const written = new Promise((resolve) => stream.write("piece", () => resolve("written")));
    assert.equal(await Promise.race([written, ...waiting]), "written");
  });
  await Promise.all([finished(stream.end()), ...waiting]);
  assert.equal(await db.readFile("/upload", "utf8"), "piece");
});

inDirectory("a refused edit frees the turn, and leaves the content to another thread than the loop's", async (open, directory) => {
  const db = await open();
  const outside = AsyncResource.bind((call) => call());
  const content = randomBytes(8 << 20);
  const holdsContent = async () => (await fs.stat(join(directory, "db"))).size > content.length;
  for (const edit of [(tx) => tx.rename("/large", "/a/.."), (tx) => tx.writeFile("/a/..", "small")]) {
    let heldAfterRefusal;
    await assert.rejects(db.exclusively(async (tx) => {
      await tx.writeFile("/large", content);
      await assert.rejects(edit(tx));
      heldAfterRefusal = await holdsContent();
      await outside(() => db.mkdir("/beside", { recursive: true }));
    }), { status: "invalid_argument" });
    assert.deepEqual([heldAfterRefusal, await holdsContent(), await db.readdir("/")], [true, false, ["beside"]]);
  }
});

inDirectory("writes that have waited long give up with those before them", async (open) => {
  const db = await open();
  const hold = db.holdWrites();
  const { c } = require("./lib/library");
  const calls = mock.method(c, "db_make_directory");
  const writes = Array.from({ length: 50 }, (_, number) => assert.rejects(db.mkdir(`/${number}`), { reason: "writes_held", path: `/${number}` }));
  const now = performance.now.bind(performance);
  mock.method(performance, "now", () => now() + 30_000);
  await Promise.all(writes).finally(() => mock.restoreAll());
  assert.equal(calls.mock.callCount(), 16);
  hold.close();
  await db.mkdir("/after");
});
