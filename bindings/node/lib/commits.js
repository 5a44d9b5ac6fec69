// How a write tells its commit: the library remembers it in the handle that the write was made with.
"use strict";

const { AsyncLocalStorage } = require("node:async_hooks");
const { output } = require("./calls");
const { c } = require("./library");

/**
 * The calls of trackCommits whose functions have led to the code that is running.
 * @type {AsyncLocalStorage<{database: number, commits: number[]}[]>}
 */
const trackers = new AsyncLocalStorage();
let underWay = 0;

/**
 * Implements Database.trackCommits.
 * @param {number} database
 * @param {() => unknown} write
 */
async function trackCommits(database, write) {
  /** @type {number[]} */
  const commits = [];
  underWay++;
  try {
    await trackers.run([...(trackers.getStore() ?? []), { database, commits }], write);
    return [...commits].sort((a, b) => a - b);
  } finally {
    underWay--;
    if (underWay === 0) trackers.disable(); // an enabled AsyncLocalStorage slows all promises of the program
  }
}

/**
 * Returns a function that tells the present caller's trackers of a bound handle's commit, if that has made a new one.
 * @param {number} database
 * @param {number} bound
 */
function commitTeller(database, bound) {
  const own = trackers.getStore()?.filter((tracker) => tracker.database === database) ?? [];
  let told = 0;
  return () => {
    const commit = own.length === 0 ? 0 : Number(c.db_last_commit(bound));
    if (commit <= told) return;
    told = commit;
    for (const { commits } of own) commits.push(commit);
  };
}

/**
 * Makes a blocking write with a handle whose commit is tracked.
 * @template T
 * @param {number} database
 * @param {(handle: number) => T} write
 */
function trackedSync(database, write) {
  const bound = output(c.db_bind, database, 0, 0);
  try {
    return write(bound);
  } finally {
    commitTeller(database, bound)();
    c.result_release(c.db_close(bound));
  }
}

module.exports = { commitTeller, trackCommits, trackedSync };
