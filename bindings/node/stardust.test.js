// What a Node programmer expects of the package. Run by the tests of cmd/libstardust.
"use strict";

const assert = require("node:assert/strict");
const { AsyncResource } = require("node:async_hooks");
const { spawnSync } = require("node:child_process");
const { randomBytes } = require("node:crypto");
const { EventEmitter, once } = require("node:events");
const { createReadStream } = require("node:fs");
const fs = require("node:fs/promises");
const { tmpdir } = require("node:os");
const { join } = require("node:path");
const { PassThrough, Readable } = require("node:stream");
const { buffer } = require("node:stream/consumers");
const { pipeline } = require("node:stream/promises");
const { test } = require("node:test");
const { createGunzip, createGzip } = require("node:zlib");
const { Database, liveHandles } = require("./stardust");

/**
 * Runs a test with a new database, and expects it to leave no handle.
 * @param {string} name
 * @param {(db: Database, directory: string) => Promise<void>} run
 */
function withDatabase(name, run) {
  test(name, async (t) => {
    const directory = await fs.mkdtemp(join(tmpdir(), "stardust-"));
    t.after(() => fs.rm(directory, { recursive: true }));
    const db = await Database.open(join(directory, "db"));
    await run(db, directory).finally(() => db.closeAsync());
    for (let turns = 0; liveHandles() > 0 && turns < 1000; turns++) await new Promise((resolve) => setTimeout(resolve, 5));
    assert.equal(liveHandles(), 0);
  });
}

withDatabase("an export deletes behind a guard", async (db, directory) => {
  const local = join(directory, "out");
  await fs.mkdir(local);
  for (const name of ["a", "b.tmp"]) await fs.writeFile(join(local, name), name);
  await assert.rejects(db.exportAsync("/", local, { delete: true }), /is empty/);
  await db.exportAsync("/", local, { delete: true, allowEmpty: true, exclude: ["*.tmp"] });
  assert.deepEqual(await fs.readdir(local), ["b.tmp"]);
});

withDatabase("files and directories by path", async (db) => {
  await db.writeFile("/a/ü b.txt", "Grüße");
  await db.appendFile("a/ü b.txt", "21", "hex");
  await db.writeFile("/a/empty", new Uint8Array());
  await db.mkdir("/b/c", { recursive: true });
  await db.rename("/a/empty", "/b/c/empty");
  assert.equal(await db.readFile("/a/ü b.txt", "utf8"), "Grüße!");
  assert.deepEqual(await db.readFile("/b/c/empty"), Buffer.alloc(0));
  const stats = await db.stat("/a/ü b.txt");
  assert.deepEqual([stats.isFile(), stats.size, stats.mtime instanceof Date], [true, 8, true]);
  assert.deepEqual((await db.readdir("/b", { recursive: true })), ["c", "c/empty"]);
  await db.rm("/b", { recursive: true });
  await db.rm("/b", { force: true });
  assert.deepEqual([await db.readdir(), await db.exists("/b")], [["a"], false]);
});

withDatabase("a listing has more than one page", async (db) => {
  const names = Array.from({ length: 2000 }, (_, i) => String(1000 + i));
  db.call("create", names.map((name) => ({ name })));
  assert.deepEqual(await db.readdir("/"), names);
});

withDatabase("any number of calls run at once, and closing waits for them", async (db, directory) => {
  const writes = Array.from({ length: 400 }, (_, i) => (i % 10 ? db.writeFile(`/d/${i}`, "x") : db.appendFile("/log", "x")));
  await Promise.all([db.closeAsync(), ...writes]);
  await assert.rejects(db.readFile("/log"), { code: "EBADF" });
  const again = await Database.open(join(directory, "db"), { readOnly: true });
  assert.deepEqual([(await again.readdir("/d")).length, (await again.stat("/log")).size], [360, 40]);
  await assert.rejects(again.unlink("/log"), { code: "EROFS" });
  again.close();
});

withDatabase("streams", async (db) => {
  const content = randomBytes(1 << 20);
  await pipeline(Readable.from([content]), createGzip(), db.createWriteStream("/a.gz"));
  await db.writeFile("/a", db.createReadStream("/a.gz").pipe(createGunzip()));
  assert.deepEqual(await db.readFile("/a"), content);
  assert.deepEqual(await buffer(db.createReadStream("/a", { start: 5, end: 300000 })), content.subarray(5, 300001));
  assert.equal((await buffer(db.createReadStream("/a", { start: 1 << 21 }))).length, 0);
  await assert.rejects(buffer(db.createReadStream("/none")), { code: "ENOENT", path: "/none" });

  async function* failing() {
    yield content;
    throw new RangeError("mine");
  }
  await assert.rejects(pipeline(failing, db.createWriteStream("/half")), RangeError);
  await assert.rejects(db.writeFile("/half", failing()), RangeError);
  assert.equal(await db.exists("/half"), false);
});

withDatabase("errors have the codes of fs, and store nothing", async (db, directory) => {
  await db.writeFile("/d/f", "text");
  const reader = db.open({ digest: (await db.stat("/d/f")).digest });
  const before = db.info().lastRevision;
  for (const [code, call] of [
    ["ENOENT", () => db.readFile("/none")],
    ["EEXIST", () => db.writeFile("/d/f", "", { flag: "wx" })],
    ["EEXIST", () => db.mkdir("/d")],
    ["EISDIR", () => db.rm("/d")],
    ["ENOTDIR", () => db.writeFile("/d/f/g", ["text"])],
    ["ENOTEMPTY", () => db.rmdir("/d")],
    ["EINVAL", () => db.writeFile("/d/../g", "")],
    ["ERR_INVALID_ARG_VALUE", () => db.writeFile("/a\0b", "")],
    ["ERR_INVALID_ARG_VALUE", () => db.rename("/d/f", "/\ud800")],
    ["ERR_INVALID_ARG_VALUE", () => db.writeFile("/g", "", { flag: "r" })],
    ["ERR_INVALID_ARG_VALUE", () => new Database(join(directory, "a\0b"))],
    ["ERR_INVALID_ARG_TYPE", () => db.writeFile("/g", 7)],
    ["ERR_INVALID_ARG_TYPE", () => db.writeFile("/g", [7])],
    ["ERR_INVALID_ARG_TYPE", () => db.stat(undefined)],
    ["ERR_OUT_OF_RANGE", () => db.createReadStream("/d/f", { start: -1 })],
    ["ERR_OUT_OF_RANGE", () => db.createReadStream("/d/f", { start: 2, end: 1 })],
    ["ERR_OUT_OF_RANGE", () => db.asOf(2n ** 64n)],
    ["ERR_OUT_OF_RANGE", () => reader.seek(NaN)],
    ...[null, 3, [], new Map([["a", 1]]), { a: 1n }, { a: new Set() }, { a() {} }].map((patch) => ["ERR_INVALID_ARG_TYPE", () => db.patch("/d/f", patch)]),
    ...[{ a: NaN }, { a: [Infinity] }, { a: new Date(NaN) }].map((patch) => ["ERR_INVALID_ARG_VALUE", () => db.patch("/d/f", patch)]),
    ["ERR_INVALID_ARG_TYPE", () => db.patch("/d/f", { a: 1 }, 7)],
    ["ERR_INVALID_ARG_VALUE", () => db.patch("/d/f", { a: 1 }, { expected_revision: 1 })],
    ["ERR_INVALID_ARG_VALUE", () => db.createWriteStream("/d/f", { start: 3 })],
    ["ERR_INVALID_ARG_TYPE", () => db.attributes(undefined)],
    ["ERR_INVALID_ARG_TYPE", () => db.setTag("a", null)],
    ["ERR_INVALID_ARG_VALUE", () => db.asOf(new Date(NaN))],
    ["ENOENT", () => db.patch("/none", { a: 1 })],
    ["ENOENT", () => db.exportAsync("/none", join(directory, "out"))],
    ["EBUSY", () => db.patch("/d/f", { a: 1 }, { expectedRevision: 1 })],
    ["ERR_OUT_OF_RANGE", () => reader.readAt(1, 0.5)],
  ]) {
    await assert.rejects(async () => call(), { code }, String(call));
  }
  reader.close();
  assert.throws(() => reader.read(1), /the stream is closed/);
  assert.equal(db.info().lastRevision, before);
});

withDatabase("an expected entity tells apart the files of one commit", async (db) => {
  const expectedRevision = await db.transaction((tx) => Promise.all([tx.writeFile("/a/f", "a"), tx.writeFile("/b/f", "b")]));
  const other = { expectedRevision, expectedEntity: (await db.stat("/b/f")).entity };
  for (const write of [
    (to) => to.writeFile("/a/f", "", other), (to) => to.writeFile("/a/f", [""], other), (to) => to.writeFile("/a/f", Buffer.alloc(5 << 20), other),
    (to) => to.unlink("/a/f", other), (to) => to.rm("/a/f", other),
  ]) {
    await assert.rejects(write(db), { reason: "stale_revision" }, String(write));
    await assert.rejects(db.atomically(write), { reason: "stale_revision" }, String(write));
  }
  await assert.rejects(pipeline([""], db.createWriteStream("/a/f", other)), { reason: "stale_revision" });
  await assert.rejects(db.appendFile("/a/f", "x", other), { reason: "stale_revision" });
  await assert.rejects(db.rename("/a/f", "/c", other), { code: "ERR_INVALID_ARG_VALUE" });
  await db.writeFile("/b/f", "new", other);
});

withDatabase("answers from memory are fresh, and let the event loop run", async (db) => {
  await db.writeFile("/f", "old");
  const stats = await db.stat("/f");
  assert.deepEqual(await db.stat("//./f"), stats);
  setImmediate(() => db.writeFile("/f", "new"));
  for (let reads = 0; await db.readFile("/f", "utf8") === "old"; reads++) assert.ok(reads < 1e7);
  assert.equal(await db.readFile("/f", "utf8"), "new");
  assert.ok((await db.stat("/f")).revision > stats.revision);
});

withDatabase("two copies of the package live in one process", async (_, directory) => {
  for (const name of ["lib", "stardust.js"]) await fs.cp(join(__dirname, name), join(directory, name), { recursive: true });
  const script = `
    const all = process.argv.slice(1).map((copy, i) => new (require(copy + "/stardust.js").Database)(String(i)));
    setImmediate(() => Promise.all(all.map((db) => db.writeFile("/f", ""))));
    process.on("exit", () => console.log(all.map((db) => db.info().files).join()));`;
  const options = { cwd: directory, env: { ...process.env, NODE_PATH: join(__dirname, "node_modules") }, timeout: 120_000, killSignal: "SIGKILL" };
  const { stdout, stderr } = spawnSync(process.execPath, ["-e", script, __dirname, directory], options);
  assert.equal(`${stdout}${stderr}`, "1,1\n");
});

withDatabase("a generator may fill its buffer again", async (db) => {
  function* letters() {
    const buffer = Buffer.alloc(2);
    for (const letter of "abcd") yield buffer.fill(letter);
  }
  await db.writeFile("/f", letters());
  assert.equal(await db.readFile("/f", "utf8"), "aabbccdd");
});

withDatabase("versions are read and forgotten", async (db) => {
  for (const content of ["one", "two"]) await db.writeFile("/f", content);
  const [first] = await db.history("/f");
  const past = db.asOf(first.since);
  assert.equal(await past.readFile("/f", "utf8"), "one");
  past.close();
  await assert.rejects(db.forget({ keepLats: 1 }), /keepLats/);
  assert.equal((await db.forget({ keepLast: 1 })).forgotten, 1);
  assert.ok((await db.compact()).sizeAfter > 0);
  assert.equal((await db.history("/f")).length, 1);
});

withDatabase("keys", async (_, directory) => {
  const open = (passphrase) => Database.open(join(directory, "secret"), { encryption: { passphrase } });
  const db = await open("first");
  const key = await db.addPassphrase("second", "spare");
  await db.removeKey(1);
  assert.deepEqual(await db.keys(), [key]);
  db.close();
  await assert.rejects(open("first"), { code: "wrong_key" });
  (await open("second")).close();
});

withDatabase("long calls leave the event loop running, and can be aborted", async (db, directory) => {
  const source = join(directory, "in");
  await fs.mkdir(source);
  await fs.writeFile(join(source, "f"), "text");
  assert.equal((await db.importAsync(source)).created, 1);
  assert.equal((await db.exportAsync(0, join(directory, "out"))).created, 1);
  assert.equal((await db.checkAsync()).damaged, 0);
  await db.backupAsync(join(directory, "copy"));
  await fs.truncate(join(source, "f"), 2 ** 36); // takes minutes, unless it is stopped
  await assert.rejects(db.importAsync(source, 0, { signal: AbortSignal.timeout(50) }), { name: "TimeoutError" });
  assert.equal(await db.readFile("/f", "utf8"), "text");
});

withDatabase("a date is a revision", async (db) => {
  await db.writeFile("/f", "old");
  await new Promise((resolve) => setTimeout(resolve, 2)); // a Date has only milliseconds
  await db.writeFile("/f", "new");
  const [first] = await db.history("/f");
  await db.setTag("first", first.time);
  assert.equal((await db.tags())[0].revision, first.since);
});

withDatabase("more streams than fit in memory are all stored", async (_, directory) => {
  const db = await Database.open(join(directory, "small"), { memoryBudget: 32 << 20 });
  const content = randomBytes(600 << 10);
  const source = Readable.from([content, content]); // it waits for the slowest, so none may wait for another
  source.setMaxListeners(0);
  const paths = Array.from({ length: 20 }, (_, i) => `/${i}`);
  await Promise.all(paths.map((path) => pipeline(source, db.createWriteStream(path))));
  const shared = Readable.from([content, content]).setMaxListeners(0);
  await db.transaction((tx) => Promise.all(paths.map((path) => tx.writeFile(`/tx${path}`, shared.pipe(new PassThrough())))));
  for (const stored of await Promise.all(paths.flatMap((path) => [db.readFile(path), db.readFile(`/tx${path}`)]))) {
    assert.ok(stored.equals(Buffer.concat([content, content])));
  }
  await db.closeAsync();
});

withDatabase("streams that append at once all arrive", async (db) => {
  const lines = Array.from({ length: 20 }, (_, i) => `line ${i}`);
  await Promise.all(lines.map((line) => pipeline([line, "\n"], db.createWriteStream("/log", { flags: "a" }))));
  assert.deepEqual((await db.readFile("/log", "utf8")).trim().split("\n").sort(), lines.sort());
});

withDatabase("writers of one file wait for each other", async (_, directory) => {
  const path = join(directory, "shared");
  await Promise.all(Array.from({ length: 8 }, async (_, i) => {
    const db = await Database.open(path);
    await db.writeFile(`/${i}`, "");
    await db.closeAsync();
  }));
  const db = await Database.open(path);
  assert.equal((await db.readdir()).length, 8);
  await assert.rejects(Database.open(path, { lockTimeout: 0 }), { code: "in_use" });
  db.close();
});

withDatabase("a stream that is not ended fails the close, or else the process", async (db, directory) => {
  await db.closeAsync();
  const refusal = '{ reason: "not_finished", report: { paths: ["/f"] } }';
  const collect = "file = null; for (let i = 0; liveHandles() > 1; i++) { assert.ok(i < 500); gc(); await setTimeout(5); }";
  for (const [ending, stored, wantedStatus] of [
    [`await assert.rejects(db.closeAsync(), ${refusal}); await db.closeAsync(); new Database(process.argv[1]).close()`, "old", 0],
    [`assert.throws(() => db.close(), ${refusal}); db.close()`, "old", 0],
    [`${collect} await assert.rejects(db.closeAsync(), ${refusal})`, "old", 0],
    ["", "old", 1],
    ["process.exit(0)", "old", 1],
    ["process.exit(3)", "old", 3],
    [collect, "old", 1],
    ["file.destroy(); await db.closeAsync()", "old", 0],
    ["file.destroy(); db.close()", "old", 0],
    ["file.destroy(); process.exit()", "old", 0],
    ["file.end(); await db.closeAsync()", "new", 0],
    ["file.end()", "new", 0],
    ["file.destroy(); db.createWriteStream('/f').end('other'); await db.closeAsync()", "other", 0],
  ]) {
    const program = `
      const { Database, liveHandles } = require("./stardust");
      const { setTimeout } = require("node:timers/promises");
      Database.open(process.argv[1]).then(async (db) => {
        await db.writeFile("/f", "old");
        let file = db.createWriteStream("/f");
        await new Promise((resolve) => file.write("new", resolve));
        ${ending}
      });`;
    const path = join(directory, "db");
    const { status, stderr } = spawnSync(process.execPath, ["--expose-gc", "-e", program, path], { cwd: __dirname, encoding: "utf8" });
    assert.deepEqual([status, stderr.includes('written to "/f" is dropped')], [wantedStatus, wantedStatus !== 0], `${ending}\n${stderr}`);
    const after = await Database.open(path);
    assert.equal(await after.readFile("/f", "utf8"), stored, ending);
    after.close();
  }
});

withDatabase("a stream that is stopped during its commit finishes exactly if it has written", async (db) => {
  for (const how of ["signal", "destroy", "pipeline"]) {
    for (const isMade of [true, false]) {
      const path = `/${how}-${isMade}`;
      const stop = new AbortController();
      const stream = db.createWriteStream(path, how === "signal" ? { signal: stop.signal } : {});
      const turn = new EventEmitter();
      const holding = isMade || db.transaction(() => turn.emit("begun") && once(turn, "over"), { exclusive: true });
      if (!isMade) await once(turn, "begun");
      const final = stream._final;
      stream._final = (callback) => {
        const before = db.info().lastRevision;
        final.call(stream, callback);
        while (isMade && db.info().lastRevision === before); // the stream cannot learn of it meanwhile
        if (how === "destroy") stream.destroy();
        else stop.abort();
      };
      const error = await pipeline(["new"], stream, how === "pipeline" ? { signal: stop.signal } : {}).catch((failure) => failure);
      turn.emit("over");
      await holding;
      const want = how === "destroy" ? "ERR_STREAM_PREMATURE_CLOSE" : "ABORT_ERR";
      assert.deepEqual([await db.exists(path), stream.writableFinished, error?.code], [isMade, isMade, isMade && how !== "pipeline" ? undefined : want], path);
    }
  }
  await assert.rejects(pipeline(["new"], db.createWriteStream("/f", { signal: AbortSignal.abort() })), { name: "AbortError" });
});

withDatabase("a condition is never dropped without a word", async (db) => {
  await db.writeFile("/a", "1");
  const { revision } = await db.stat("/a");
  await db.writeFile("/a", "2");
  await assert.rejects(db.transaction((tx) => tx.patch("/a", { x: 1 }, revision)), { reason: "stale_revision" });
  const exclusive = { exclusive: true };
  for (const write of [
    () => db.writeFile("/a", "3", exclusive), () => db.appendFile("/a", "3", exclusive),
    () => pipeline(["3"], db.createWriteStream("/a", exclusive)), () => db.transaction((tx) => tx.writeFile("/a", "3", exclusive)),
  ]) {
    await assert.rejects(write, { code: "EEXIST" });
  }
});

withDatabase("an unknown option is refused before any change, but those of fs are accepted", async (db, directory) => {
  await db.writeFile("/a", "old");
  await db.mkdir("/d");
  const before = db.info().lastRevision;
  const callsByArguments = [
    [[], "forget compact setRetention removeRetention checkAsync check branches"],
    [["/a"], "readFile readVersion createReadStream createWriteStream stat exists attributes history rm unlink erase removeTag deleteBranch"],
    [["/d"], "readdir list walk log rmdir"], [["/new"], "mkdir"], [["/a", {}], "patch find count"], [["latest"], "undo changes diff"],
    [["/a", "latest"], "writeFile appendFile rename copy restore setTag branch merge"], [[(tx) => tx.mkdir("/new")], "transaction exclusively atomically"],
    [[join(directory, "copy")], "backup backupAsync"], [[directory, "/new"], "import importAsync"], [["/", join(directory, "out")], "export exportAsync"],
    [["create", { nodes: [{ name: "new" }] }], "callAsync"],
  ];
  const finish = async (result) => (result?.[Symbol.asyncIterator] ? Readable.from(result).toArray() : result);
  for (const unknown of [{ dryRnu: true }, { dryRnu() {} }]) {
    for (const [values, names] of callsByArguments) {
      for (const name of names.split(" ")) await assert.rejects(async () => finish(db[name](...values, unknown)), /dryRnu/, name);
    }
  }
  for (const write of [
    (to) => to.writeFile("/a", "new", { flags: "wx" }), (to) => to.writeFile("/a", "new", { start: 1 }), (to) => to.rename("/a", "/b", { expectedRevison: 1 }),
    (to) => to.unlink("/a", 1), (to) => to.rm("/a", AbortSignal.abort()), (to) => to.copy("/a", "/b", { dryRun: true }),
  ]) {
    await assert.rejects(write(db), TypeError, String(write));
    await assert.rejects(db.transaction((tx) => write(tx).catch(() => {})), TypeError, String(write));
  }
  assert.equal(db.info().lastRevision, before);
  await db.writeFile("/a", "new", { mode: 0o600, flush: true, flag: "w", encoding: "utf8" });
  await pipeline(db.createReadStream("/a", { fd: null, start: 0, autoClose: true }), db.createWriteStream("/b", { fd: null, start: 0, emitClose: true }));
  await db.stat("/b", { bigint: false });
  await db.rmdir("/d", { recursive: false, maxRetries: 1, retryDelay: 1 });
  await db.mkdir("/e", 0o700);
});

test("a process ends normally while the collector releases what a walk and a search have used", () => {
  const program = `
    require("./stardust").Database.temporary().then(async (db) => {
      await db.writeFile("/a", "a");
      for await (const _ of db.walk("/"));
      for await (const _ of db.find("/", {}));
      await db.closeAsync();
      process.on("exit", () => gc());
    });`;
  const { status, signal, stderr } = spawnSync(process.execPath, ["--expose-gc", "-e", program], { cwd: __dirname, encoding: "utf8" });
  assert.deepEqual([status, signal], [0, null], stderr);
});

withDatabase("a transaction that waits for its own stream says so", async (db) => {
  await db.transaction(async (tx) => {
    const fed = new PassThrough();
    tx.writeFile("/a", fed);
    const later = tx.mkdir("/b");
    const [warning] = await once(process, "warning");
    assert.match(warning.message, /wait for the content of "\/a"/);
    fed.end();
    await later;
  });
  assert.deepEqual(await db.readdir(), ["a", "b"]);
});

withDatabase("a transaction is one revision, or nothing", async (db) => {
  await db.writeFile("/table/old", randomBytes(300_000));
  const { content, revision: read } = await db.readVersion("/table/old");
  let ended;
  const revision = await db.transaction((tx) => { // in the order of the calls, without await
    ended = tx;
    tx.require("/table/old", read);
    tx.rm("/table", { recursive: true });
    tx.writeFile("/table/a", Readable.from([content, "!"]));
    tx.rename("/table/a", "/table/b");
    tx.patch("/table/b", { owner: "ada" });
  });
  assert.deepEqual(await db.readVersion("/table/b"), { content: Buffer.concat([content, Buffer.from("!")]), revision });
  await assert.rejects(ended.mkdir("/late"), { code: "EBADF", status: "closed" });
  const stale = { expectedRevision: read };
  for (const [edit, error] of [
    [(tx) => tx.unlink("/table/b", stale), { reason: "stale_revision", report: { edit: 2, path: "/table/b" } }],
    [(tx) => tx.requireFree("/first"), { code: "EEXIST", path: "/first" }],
    [(tx) => tx.writeFile("/second", 7).catch(() => {}), TypeError],
    [() => Promise.reject(new RangeError()), RangeError],
  ]) {
    await assert.rejects(db.transaction((tx) => tx.writeFile("/first", "1").then(() => edit(tx))), error);
  }
  for (const write of [
    () => db.writeFile("/table/b", "", stale), () => db.appendFile("/table/b", "x", stale), () => db.writeFile("/gone", [""], stale),
    () => db.rename("/table/b", "/c", stale), () => db.rm("/table/b", stale),
  ]) {
    await assert.rejects(write, { reason: "stale_revision" });
  }
  assert.equal(db.info().lastRevision, revision);
});

withDatabase("a transaction reads its own edits", async (db) => {
  await db.writeFile("/inbox/a", "a");
  const large = randomBytes(9 << 20);
  const seen = await db.atomically(async (tx) => {
    const names = await tx.readdir("/inbox");
    assert.equal(await tx.exists("/done"), false);
    tx.rename("/inbox", "/done");
    tx.writeFile("/done/large", large);
    assert.deepEqual([await tx.readFile("/done/a", "utf8"), (await tx.stat("/done/large")).size], ["a", large.length]);
    assert.ok(large.equals(await buffer(tx.createReadStream("/done/large"))));
    return names;
  });
  assert.deepEqual([seen, await db.readdir("/done")], [["a"], ["a", "large"]]);
  await db.writeFile("/large", large);
  assert.ok(large.equals(await db.readFile("/large")));
  const doomed = db.transaction(async (tx) => {
    tx.unlink("/none");
    assert.fail(await tx.exists("/other"));
  });
  await assert.rejects(doomed, /edit 1/);
});

withDatabase("a write in a transaction can take its content from reads of the same one", async (db) => {
  await db.writeFile("/a", "hello");
  await db.transaction(async (tx) => {
    await Promise.all([tx.writeFile("/b", tx.createReadStream("/a")), tx.writeFile("/a", "new")]);
    await tx.writeFile("/c", (async function* join() {
      yield await tx.readFile("/a");
      yield* tx.createReadStream("/b");
    })());
  });
  assert.equal(await db.readFile("/c", "utf8"), "newhello");
});

withDatabase("a stream that is being written can be fed from reads of other files", async (db) => {
  await db.writeFile("/d/a", "a");
  await db.transaction(async (tx) => {
    const fed = new PassThrough();
    tx.writeFile("/d/b", Readable.from(["b"]));
    tx.writeFile("d/a.all", fed);
    fed.write(await tx.readFile("/d/a"));
    fed.write(await tx.readFile("/d/b"));
    const earlier = tx.readFile("/d/a", "utf8");
    tx.writeFile("/d/a", Readable.from(["new"]));
    const later = [tx.readFile("/d/a.all", "utf8"), tx.readFile("d/a", "utf8")];
    fed.end();
    assert.deepEqual(await Promise.all([earlier, ...later]), ["a", "ab", "new"]);
    tx.writeFile("/e/f", Readable.from(["f"]));
    assert.deepEqual(await tx.readdir("/"), ["d", "e"]);
    tx.writeFile("/g", Readable.from(["g"]));
    await assert.rejects(tx.readFile("/g/h"), { code: "ENOTDIR" });
  });
  const circular = async (tx) => {
    const fed = new PassThrough();
    tx.writeFile("/d/a", fed);
    fed.end(await tx.readFile("/d/a"));
  };
  await assert.rejects(db.atomically(circular, { timeout: 50 }), { status: "canceled" });
});

withDatabase("atomically calls its function once, while other writers wait", async (db) => {
  const outside = AsyncResource.bind(() => db.exclusively(() => assert.fail(), { timeout: 0 }));
  const source = Readable.from(["the upload"]);
  let calls = 0;
  await db.atomically(async (tx) => {
    calls++;
    await tx.writeFile("/file", source);
    await assert.rejects(outside(), { reason: "timed_out" });
    assert.equal(await db.exists("/file"), false);
    db.put("needs no lock");
  }, { timeout: 60_000, message: "stored" });
  assert.deepEqual([calls, await db.readFile("/file", "utf8")], [1, "the upload"]);
});

withDatabase("a write on the database is refused inside a transaction, but a dry run is not", async (db) => {
  await db.writeFile("/main/a", "a");
  await db.branch("/main", "/branch");
  await db.writeFile("/branch/b", "b");
  const before = db.info().lastRevision;
  for (const transact of ["transaction", "atomically"]) {
    await db[transact](async () => {
      for (const write of [
        () => db.writeFile("/f", ""), () => db.createWriteStream("/f"), () => db.rm("/main/a"), () => db.setTag("tag"), () => db.merge("/branch", "/main"),
        () => db.erase("/main/a"), () => db.transaction((tx) => tx.mkdir("/d")),
      ]) {
        await assert.rejects(async () => write(), { code: "ERR_INVALID_ARG_VALUE", message: /make it on tx.* or after the transaction/ }, String(write));
      }
      await db.merge("/branch", "/main", { dryRun: true });
      await db.erase("/main/a", { dryRun: true });
      await db.undo("latest", { dryRun: true });
      await db.forget({ keepLast: 1, dryRun: true });
    });
  }
  assert.equal(db.info().lastRevision, before);
});

withDatabase("a patch in a transaction is taken when it is given", async (db) => {
  const patch = {};
  await db.transaction((tx) => {
    for (const name of ["a", "b"]) {
      patch.owner = name;
      tx.mkdir(name);
      tx.patch(name, patch);
    }
  });
  assert.equal((await db.attributes("/a")).owner, "a");
  await assert.rejects(db.transaction((tx) => tx.patch("/a", { owner: NaN }).catch(() => {})), { code: "ERR_INVALID_ARG_VALUE" });
});

withDatabase("the writes of a transaction can share a source, and keep their order", async (db) => {
  const pieces = Array.from({ length: 64 }, () => randomBytes(32 << 10));
  async function* wrapped(stream) {
    yield* stream;
  }
  await db.transaction(async (tx) => {
    const source = Readable.from(pieces);
    await Promise.all([
      tx.writeFile("/a", source.pipe(new PassThrough())),
      tx.writeFile("/b", wrapped(source.pipe(new PassThrough()))),
      tx.writeFile("/c", Readable.from((async function* copy() {
        yield await tx.readFile("/b");
      })())),
      tx.writeFile("/b", Readable.from(["6c617374"]), "hex"),
    ]);
  });
  for (const path of ["/a", "/c"]) assert.ok(Buffer.concat(pieces).equals(await db.readFile(path)));
  assert.equal(await db.readFile("/b", "utf8"), "last");
});

withDatabase("sources that have their content ready are read one after the other", async (db) => {
  const digits = [..."012345"];
  const part = function* () {
    for (let i = 0; i < 3; i++) yield digits.shift();
  };
  await db.transaction((tx) => {
    tx.writeFile("/a", Readable.from(part()));
    tx.writeFile("/b", Readable.from(part()));
    tx.writeFile("/paused", Readable.from(["x"]).on("readable", () => {}));
  });
  assert.deepEqual([await db.readFile("/a", "utf8"), await db.readFile("/b", "utf8")], ["012", "345"]);
  await db.transaction((tx) => Promise.all([
    tx.writeFile("/c", Readable.from(["c"])),
    tx.writeFile("/c.gz", tx.createReadStream("/c").pipe(createGzip())),
  ]));
  assert.equal(String(await buffer(db.createReadStream("/c.gz").pipe(createGunzip()))), "c");
});

withDatabase("the code that supplies content can add edits, and its later reads see them", async (db) => {
  let seen;
  await db.transaction(async (tx) => {
    await tx.writeFile("/a", (function* content() {
      yield "a";
      tx.writeFile("/count", "1");
      seen = tx.readFile("/count", "utf8");
    })());
    assert.equal(await seen, "1");
    const parser = new EventEmitter();
    await tx.writeFile("/b", (function* content() {
      yield "b";
      seen = once(parser, "entry").then(() => tx.exists("/c"));
    })());
    tx.writeFile("/c", Readable.from(["c"]));
    parser.emit("entry");
    assert.ok(await seen);
  });
});

withDatabase("a stream that fails or stalls ends its transaction", async (db, directory) => {
  await assert.rejects(db.transaction((tx) => {
    const first = new PassThrough();
    const missing = createReadStream(join(directory, "none")).on("close", () => first.end());
    return Promise.all([tx.writeFile("/a", first), tx.writeFile("/b", missing)]);
  }), { code: "ENOENT" });
  const stalled = (tx) => tx.writeFile("/a", new PassThrough());
  await assert.rejects(db.transaction((tx) => Promise.all([tx.writeFile("/a", 7), stalled(tx)])), TypeError);
  await assert.rejects(db.transaction((tx) => Promise.all([stalled(tx), tx.writeFile("/b", [7])])), TypeError);
  await assert.rejects(db.atomically(stalled, { timeout: 50 }), { status: "canceled" });
  const stop = new AbortController();
  setTimeout(() => stop.abort(), 50);
  await assert.rejects(db.transaction(stalled, { signal: stop.signal }), { name: "AbortError" });
  assert.deepEqual(await db.readdir(), []);
});

withDatabase("a database that is closed in a transaction closes after it", async (db) => {
  let closing;
  assert.ok(await db.transaction((tx) => {
    closing = db.closeAsync();
    return tx.mkdir("/d");
  }));
  await closing;
});

withDatabase("a listing and a walk read one revision", async (db) => {
  await db.transaction((tx) => Promise.all(Array.from({ length: 1500 }, (_, i) => tx.mkdir(`/d/${i}`, { recursive: true }))));
  const [list, walk] = [db.list("/d"), db.walk()];
  await Promise.all([list.next(), walk.next()]);
  await db.rm("/d", { recursive: true });
  assert.deepEqual([(await Readable.from(list).toArray()).length, (await Readable.from(walk).toArray()).length], [1499, 1500]);
});

withDatabase("a walk leaves out what is erased meanwhile, and what a subclass hides", async (db, directory) => {
  await Promise.all(["/a/erased/x", "/a/kept"].map((path) => db.writeFile(path, "")));
  const seen = [];
  for await (const { path } of db.walk("/a")) {
    if (seen.push(path) === 1) await db.erase(path);
  }
  assert.deepEqual(seen, ["/a/erased", "/a/kept"]);

  class Hiding extends Database {
    async *list(path) {
      for await (const entry of super.list(path)) if (entry.name !== "kept") yield entry;
    }
  }
  const hiding = new Hiding(join(directory, "db"), { readOnly: true, plugins: { objects: {} } });
  assert.deepEqual(await hiding.readdir("/", { recursive: true }), ["a"]);
  hiding.close();
});

withDatabase("no thread and no exit leaves a lock or a log", async (_, directory) => {
  const script = `
    const { Worker } = require("node:worker_threads");
    const { once } = require("node:events");
    const open = 'new (require(${JSON.stringify(__dirname)}).Database)("left");';
    (async () => {
      for (const rest of ["", "throw 1", "require('node:worker_threads').parentPort.postMessage(0); for (;;);"]) {
        const worker = new Worker(open + rest, { eval: true });
        worker.on("message", () => worker.terminate());
        await once(worker, "exit").catch(() => {});
        eval(open).close();
      }
      const db = eval(open);
      process.on("exit", () => console.log(db.info().files));
      await db.writeFile("/f", "text");
    })();`;
  const { stdout, stderr } = spawnSync(process.execPath, ["-e", script], { cwd: directory, encoding: "utf8" });
  assert.equal(stdout + stderr, "1\n");
  assert.deepEqual((await fs.readdir(directory)).filter((name) => name.startsWith("left")), ["left"]);
});
