// A guest whose holder is stopped. Run by the tests of cmd/libstardust.
"use strict";

const assert = require("node:assert/strict");
const { spawn } = require("node:child_process");
const { randomBytes } = require("node:crypto");
const { once, setMaxListeners } = require("node:events");
const fs = require("node:fs/promises");
const { tmpdir } = require("node:os");
const { join } = require("node:path");
const { test } = require("node:test");
const { setTimeout: sleep } = require("node:timers/promises");
const { Database, liveHandles } = require("./stardust");

const HOLDER = `
  const db = new (require(process.argv[1]).Database)(process.argv[2], "plugins {objects {}} shared true");
  db.writeFile("/held", "text").then(() => console.log());
  process.stdin.resume();`;

function withStoppedHolder(name, run) {
  test(name, { timeout: 300_000 }, async (t) => {
    const directory = await fs.mkdtemp(join(tmpdir(), "stardust-"));
    const holder = spawn(process.execPath, ["-e", HOLDER, __dirname, join(directory, "db")], { stdio: ["pipe", "pipe", "inherit"] });
    t.after(async () => {
      holder.kill("SIGKILL");
      await once(holder, "exit");
      await fs.rm(directory, { recursive: true });
    });
    await once(holder.stdout, "data");
    const db = await Database.open(join(directory, "db"), { shared: true, lockTimeout: 60_000 });
    holder.kill("SIGSTOP");
    await sleep(300);
    await run(db, () => holder.kill("SIGCONT")).finally(() => db.closeAsync());
    assert.equal(liveHandles(), 0);
  });
}

withStoppedHolder("waiting writes hold up neither reads nor fs", async (db, resume) => {
  const writes = Array.from({ length: 40 }, (_, i) => [
    db.writeFile(`/files/${i}`, String(i)), db.writeFile(`/streams/${i}`, [String(i)]), db.transaction((tx) => tx.mkdir(`/${i}`)),
  ]);
  await sleep(300);
  assert.deepEqual([await db.readFile("/held", "utf8"), await db.readdir(), (await fs.stat(".")).isDirectory()], ["text", ["held"], true]);
  resume();
  await Promise.all(writes.flat());
  assert.equal((await db.readdir("/", { recursive: true })).length, 123);
});

withStoppedHolder("each write ends at its deadline, and says what it has done", async (db, resume) => {
  const signal = AbortSignal.timeout(500);
  setMaxListeners(100, signal);
  const writes = {
    "/directory": db.mkdir("/directory", { signal }),
    "/renamed": db.rename("/held", "/renamed", { signal }),
    "/created": db.callAsync("create", [{ name: "created" }], { signal }),
    "/large": db.writeFile("/large", randomBytes(9 << 20), { signal }),
    "/pieces": db.writeFile("/pieces", ["text"], { signal }),
    "/stream": once(db.createWriteStream("/stream", { signal }).end("text"), "finish"),
    "/transaction": db.transaction((tx) => tx.mkdir("/transaction"), { signal }),
    "/atomically": db.atomically((tx) => tx.mkdir("/atomically"), { timeout: 500 }),
    ...Object.fromEntries(Array.from({ length: 20 }, (_, i) => [`/${i}`, db.appendFile(`/${i}`, "text", { signal })])),
  };
  const errors = await Promise.all(Object.values(writes).map((write) => write.then(assert.fail, (error) => error)));
  resume();
  await db.writeFile("/afterwards", "text");
  for (const [i, path] of Object.keys(writes).entries()) {
    if (errors[i].reason === "unknown_outcome") continue;
    assert.match(`${errors[i].name} ${errors[i].status}`, /TimeoutError|AbortError|canceled/, path);
    assert.equal(await db.exists(path), false, path);
  }
});

withStoppedHolder("closing ends the writes that wait", async (db) => {
  const writes = Promise.allSettled(Array.from({ length: 20 }, (_, i) => db.writeFile(`/${i}`, "text")));
  await db.closeAsync();
  assert.deepEqual(new Set((await writes).map(({ status }) => status)), new Set(["rejected"]));
});
