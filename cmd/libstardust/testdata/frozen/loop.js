// Begins transactions on a frozen disk. Only the event loop can thaw it. Arguments: the package, and the mount.
"use strict";

const assert = require("node:assert/strict");
const { execFileSync, spawn } = require("node:child_process");
const { once } = require("node:events");
const { setTimeout } = require("node:timers/promises");
const { Database } = require(process.argv[2]);

async function main(disk) {
  const db = await Database.open(disk + "/node");
  for (const call of ["transaction", "exclusively", "atomically"]) {
    await db.writeFile("/a", "1");
    await db.writeFile("/a", "2");
    const thaw = spawn("sh", ["-c", 'read line; fsfreeze --unfreeze "$0"', disk]); // a later fork could wait for the disk
    execFileSync("fsfreeze", ["--freeze", disk]);
    const committed = db[call]((tx) => tx.writeFile("/b", call));
    await setTimeout(100);
    thaw.stdin.end();
    assert.deepEqual(await once(thaw, "exit"), [0, null]);
    await committed;
    assert.equal(await db.readFile("/b", "utf8"), call);
  }
  await db.closeAsync();
}

main(process.argv[3]);
