// Compares Node's calls on files of 1 KB with those of better-sqlite3, in turns. "make bench-embedded" runs it.
"use strict";

const assert = require("node:assert/strict");
const { createHash, randomBytes } = require("node:crypto");
const fs = require("node:fs/promises");
const { tmpdir } = require("node:os");
const { Database } = require("../../bindings/node/stardust");

/** @type {any} It has no types, and only this benchmark installs it. */
const SQLite = module.require("better-sqlite3");

const FILES = 2000;
const ROUNDS = 15;
const SIZE = 1000;

/** @typedef {(round: number) => unknown} Round makes one call for each of the files */

/** @param {number} round */
const pathsOf = (round) => Array.from({ length: FILES }, (_, number) => `/${round}/file${number}`);
const PATHS = Array.from({ length: ROUNDS }, (_, round) => pathsOf(round));
const CONTENTS = PATHS.map((paths) => paths.map(() => randomBytes(SIZE)));

/**
 * Returns the microseconds of one call: by the clock, and of all threads' processor time.
 * @param {Round} work
 * @param {number} round
 */
async function measure(work, round) {
  const began = performance.now();
  const used = process.cpuUsage();
  await work(round);
  const { user, system } = process.cpuUsage(used);
  return { wall: (performance.now() - began) * 1000 / FILES, cpu: (user + system) / FILES };
}

/** @param {number[]} times */
const median = (times) => times.sort((a, b) => a - b)[times.length >> 1];

/**
 * @param {string} row
 * @param {Round} ours
 * @param {Round} theirs
 * @param {number} goal
 */
async function compare(row, ours, theirs, goal, peer = "better-sqlite3") {
  /** @type {{wall: number, cpu: number}[][]} */
  const rounds = [];
  for (let round = 0; round < ROUNDS; round++) rounds.push([await measure(ours, round), await measure(theirs, round)]);
  /** @param {"wall" | "cpu"} clock */
  function figures(clock) {
    const [mine, other] = [0, 1].map((side) => median(rounds.map((round) => round[side][clock])));
    return `${mine.toFixed(1)} µs, ${peer} ${other.toFixed(1)} µs: ${(mine / other).toFixed(2)}`;
  }
  console.log(`Node, ${row}: ${figures("wall")}${goal ? `, goal ${goal}` : ""} (processor time: ${figures("cpu")})`);
}

/** @param {(path: string) => Promise<any>} call */
const awaitEach = (call) => async () => {
  for (const path of PATHS[0]) assert.ok(await call(path));
};

/**
 * @param {InstanceType<typeof Database>} db
 * @returns {Round}
 */
const fillerOf = (db) => (round) => db.transaction(async (tx) => {
  for (const [i, path] of PATHS[round].entries()) await tx.writeFile(path, CONTENTS[round][i]);
});

/**
 * Returns what stores the files of a round in the tables of versioned.go.
 * @param {any} sql
 * @returns {Round}
 */
function versionedFiller(sql) {
  sql.exec(`CREATE TABLE payload (digest BLOB PRIMARY KEY, content BLOB);
    CREATE TABLE latest (name TEXT PRIMARY KEY, digest BLOB) WITHOUT ROWID;
    CREATE TABLE version (revision INTEGER PRIMARY KEY, name TEXT, digest BLOB);
    CREATE INDEX version_name ON version (name)`);
  const payload = sql.prepare("INSERT OR IGNORE INTO payload VALUES (?, ?)");
  const version = sql.prepare("INSERT INTO version (name, digest) VALUES (?, ?)");
  const latest = sql.prepare("INSERT INTO latest VALUES (?, ?) ON CONFLICT DO UPDATE SET digest = excluded.digest");
  return sql.transaction((/** @type {number} */ round) => PATHS[round].forEach((path, i) => {
    const digest = createHash("sha256").update(CONTENTS[round][i]).digest();
    payload.run(digest, CONTENTS[round][i]);
    version.run(path, digest);
    latest.run(path, digest);
  }));
}

async function main() {
  const directory = await fs.mkdtemp(`${tmpdir()}/stardust-`);
  const db = await Database.open(`${directory}/db`);
  const sql = new SQLite(`${directory}/sql`);
  sql.exec("PRAGMA journal_mode = WAL; PRAGMA synchronous = FULL; PRAGMA cache_size = -262144");
  sql.exec("CREATE TABLE file (path TEXT PRIMARY KEY, content BLOB)");
  const insert = sql.prepare("INSERT INTO file VALUES (?, ?)");
  /** @param {string} column */
  function select(column) {
    const query = sql.prepare(`SELECT ${column} FROM file WHERE path = ?`).pluck();
    return () => PATHS[0].forEach((path) => assert.ok(query.get(path)));
  }
  /** @type {Round} */
  const insertAll = (round) => PATHS[round].forEach((path, i) => insert.run(path, CONTENTS[round][i]));

  await compare("a file of a batch", fillerOf(db), sql.transaction(insertAll), 3.5);
  const again = await Database.open(`${directory}/again`);
  await compare("a file of a batch", fillerOf(again), versionedFiller(sql), 0, "versioned SQLite");
  await again.closeAsync();
  await compare("reread", awaitEach((path) => db.readFile(path)), select("content"), 1);
  await compare("stat", awaitEach((path) => db.stat(path)), select("length(content)"), 2);
  await fs.mkdir(`${directory}/0`);
  for (const [i, path] of PATHS[0].entries()) await fs.writeFile(directory + path, CONTENTS[0][i]);
  await compare("reread", awaitEach((path) => db.readFile(path)), awaitEach((path) => fs.readFile(directory + path)), 2, "a plain file");
  sql.close();
  await db.closeAsync();
  await fs.rm(directory, { recursive: true });
}

main();
