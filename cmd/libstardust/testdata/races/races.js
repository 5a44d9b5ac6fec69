// Makes the calls of races_test.go.
"use strict";

const assert = require("node:assert/strict");
const { mkdtempSync } = require("node:fs");
const { join } = require("node:path");
const { text } = require("node:stream/consumers");
const { pipeline } = require("node:stream/promises");
const { Database } = require("stardust");

const ROUNDS = 25;

const [file, scratch, ...names] = process.argv.slice(2);
const db = new Database(file, { plugins: { objects: {} }, shared: true });

const fresh = () => mkdtempSync(join(scratch, "export"));
const put = (path) => db.writeFile(path, "text");
const within = (snapshot, call) => call(snapshot).finally(() => snapshot.close());

async function rewrite(tx) {
  await tx.writeFile("/d/f", (await tx.readFile("/d/f")).subarray(0, 10));
  return tx.readdir("/d");
}

// Each must return something true, or nothing.
const CALLS = {
  read: [() => db.readFile("/d/f", "utf8")],
  open: [() => text(db.createReadStream("/d/f"))],
  stat: [async () => (await db.stat("/d/f")).size],
  exists: [() => db.exists("/d/f")],
  list: [async () => (await db.readdir("/d")).includes("f")],
  walk: [async () => (await db.readdir("/", { recursive: true })).includes("d/f")],
  attributes: [() => db.attributes("/d/f")],
  history: [async () => (await db.history("/d/f")).length],
  export: [() => db.export("/d", fresh()).files, async () => (await db.exportAsync("/d", fresh())).files],
  latest: [() => within(db.asOf("latest"), (past) => past.readFile("/d/f", "utf8"))],
  tag: [() => db.setTag("tag").then(() => db.removeTag("tag"))],
  write: [() => put("/d/f")],
  stream: [() => pipeline(["text"], db.createWriteStream("/d/f"))],
  append: [() => db.appendFile("/d/f", "text"), () => pipeline(["text"], db.createWriteStream("/d/f", { flags: "a" }))],
  patch: [() => db.patch("/d/f", { seen: true })],
  mkdir: [() => db.mkdir("/d/e/e", { recursive: true })],
  rename: [() => put("/other").then(() => db.rename("/other", "/d/f"))],
  remove: [() => put("/other").then(() => db.unlink("/other")), () => put("/others/f").then(() => db.rm("/others", { recursive: true }))],
  transaction: [async () => await db.transaction((tx) => tx.readFile("/d/f")) === 0],
  atomically: [() => db.atomically(rewrite)],
  exclusive: [async () => await db.transaction(rewrite, { exclusive: true }) >= 0],
};

async function main() {
  for (const name of names) {
    for (const [number, call] of CALLS[name].entries()) {
      try {
        for (let round = 0; round < ROUNDS; round++) assert.ok((await call()) ?? true);
      } catch (error) {
        console.log(name, number, error);
      }
    }
  }
  await db.closeAsync();
}

main();
