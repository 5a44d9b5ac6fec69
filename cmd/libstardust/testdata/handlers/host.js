// Converts uploads with child processes, while listeners of a signal come and go.
// Arguments: the package, and how many uploads and signals there must be at least.
"use strict";

const assert = require("node:assert/strict");
const { spawn } = require("node:child_process");
const { randomBytes } = require("node:crypto");
const { pipeline } = require("node:stream/promises");
const { Database } = require(process.argv[2]);

let uploadsLeft = Number(process.argv[3]);
let signalsLeft = Number(process.argv[4]);

async function convert(db, path) {
  const upload = randomBytes(100_000).toString("hex");
  while (uploadsLeft > 0 || signalsLeft > 0) {
    uploadsLeft--;
    await db.writeFile(path, upload);
    process.removeAllListeners("SIGWINCH");
    process.on("SIGWINCH", () => signalsLeft--);
    const child = spawn("tr", ["a-f", "A-F"]);
    await Promise.all([pipeline(db.createReadStream(path), child.stdin), db.writeFile(path + ".upper", child.stdout)]);
    assert.equal(await db.readFile(path + ".upper", "utf8"), upload.toUpperCase());
  }
}

async function main() {
  const db = await Database.open("db");
  await Promise.all(Array.from({ length: 8 }, (_, i) => convert(db, "/" + i)));
  await db.closeAsync();
}

main();
