// Compares Node's read of 1 KB with that of a plain file, in turns. "make bench-embedded" runs it.
"use strict";

const assert = require("node:assert/strict");
const { randomBytes } = require("node:crypto");
const fs = require("node:fs/promises");
const { tmpdir } = require("node:os");
const { Database } = require("../../bindings/node/stardust");

const NAMES = Array.from({ length: 2000 }, (_, number) => `/file${number}`);

/** @param {(name: string) => Promise<Buffer>} read */
async function microseconds(read) {
  const began = performance.now();
  for (const name of NAMES) assert.equal((await read(name)).length, 1000);
  return (performance.now() - began) / NAMES.length * 1000;
}

/** @param {number[]} times */
const median = (times) => times.sort((a, b) => a - b)[times.length >> 1];

async function main() {
  const directory = await fs.mkdtemp(`${tmpdir()}/stardust-`);
  const db = await Database.open(`${directory}/db`);
  await db.transaction(async (tx) => {
    for (const name of NAMES) {
      const content = randomBytes(1000);
      await Promise.all([tx.writeFile(name, content), fs.writeFile(directory + name, content)]);
    }
  });
  const ours = [];
  const theirs = [];
  for (let round = 0; round < 7; round++) {
    ours.push(await microseconds((name) => db.readFile(name)));
    theirs.push(await microseconds((name) => fs.readFile(directory + name)));
  }
  const ratio = median(ours) / median(theirs);
  console.log(`Node: ${median(ours).toFixed()} µs, a plain file ${median(theirs).toFixed()} µs: ${ratio.toFixed(2)}, goal 2`);
  await db.closeAsync();
  await fs.rm(directory, { recursive: true });
}

main();
