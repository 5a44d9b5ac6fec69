// Runs under replicate --live, and stops that for a while. The reads that wait must hold up nothing else.
"use strict";

const assert = require("node:assert/strict");
const fs = require("node:fs/promises");
const { setTimeout: sleep } = require("node:timers/promises");
const { Database, liveHandles } = require("../../../bindings/node/stardust");

async function main() {
  const db = await Database.open(process.argv[2], { shared: true });
  assert.deepEqual(await db.readdir(), []);
  await db.writeFile("/f", "text");
  await db.mkdir("/d");
  const read = () => Promise.all([db.readFile("/f", "utf8"), db.stat("/f"), db.exists("/g"), db.readdir(), db.attributes("/f"), db.createReadStream("/f").toArray()]);
  const expected = await read();
  let waiting;
  process.kill(process.ppid, "SIGSTOP");
  try {
    await sleep(300); // for all its threads to stop
    waiting = [db.changes("latest", { path: "/d" }), db.setTag("before"), db.appendFile("/d/new", ["piece"]), ...Array.from({ length: 8 }, read)];
    await assert.rejects(db.readFile("/f", { signal: AbortSignal.timeout(50) }), { name: "TimeoutError" });
    await assert.rejects(db.find("/", {}, { signal: AbortSignal.timeout(50) }).next(), { name: "TimeoutError" });
    await fs.stat(".");
  } finally {
    process.kill(process.ppid, "SIGCONT");
  }
  const [news, , , ...reads] = await Promise.all(waiting);
  assert.deepEqual(reads, Array(8).fill(expected));
  assert.equal(news.commits[0].changes[0].path, "/d/new");
  assert.ok((await db.tags())[0].revision < news.commits[0].revision);
  for await (const match of db.find("/d", {}, { kind: "file" })) assert.equal(match.path, "/d/new");
  await db.closeAsync();
  assert.equal(liveHandles(), 0);
}

main();
