// The write streams that a program has neither ended nor destroyed.
//
// Such a stream is never committed, since it may be half of an upload. So that the loss does not pass for success,
// closing its database throws. If the program never closes that database, the process ends with a failure instead.
"use strict";

/** @import { Writable } from "node:stream" */
/** @typedef {{path: string, owner: object, stream: WeakRef<Writable>, free: () => void}} Watched */

const { notFinished } = require("./errors");

const MOST_PATHS = 1000; // that one database remembers, since a server may drop streams for years

/** @type {Set<Watched>} */
const open = new Set();

/**
 * The paths of the dropped streams that no error has reported yet, by their databases.
 * @type {Map<object, Set<string>>}
 */
const dropped = new Map();

/** @type {FinalizationRegistry<Watched>} */
const collected = new FinalizationRegistry((watched) => {
  if (open.has(watched)) {
    drop(watched);
    // A server may not close its database for months.
    process.emitWarning(`the stream to ${JSON.stringify(watched.path)} was neither ended nor destroyed, so it is dropped, and closing the database will fail`, {
      type: "DataDroppedWarning", code: "STARDUST_DATA_DROPPED",
    });
  }
  watched.free();
});

/** @param {Watched} watched */
function drop(watched) {
  open.delete(watched);
  const paths = dropped.get(watched.owner) ?? new Set();
  if (paths.size < MOST_PATHS) paths.add(watched.path);
  dropped.set(watched.owner, paths);
}

/**
 * Watches a stream until it closes.
 * @param {Writable} stream
 * @param {string} path
 * @param {object} owner its database
 * @param {() => void} free releases what a collected stream held; it must not refer to the stream
 */
function watch(stream, path, owner, free) {
  const watched = { path, owner, stream: new WeakRef(stream), free };
  open.add(watched);
  collected.register(stream, watched, watched);
  stream.once("close", () => {
    open.delete(watched);
    collected.unregister(watched);
  });
}

/** Prints the paths that no close has reported, and makes the exiting process fail. */
function failExitIfDropped() {
  for (const watched of open) {
    const stream = watched.stream.deref();
    if (!stream?.writableFinished && !stream?.destroyed) drop(watched);
  }
  for (const paths of dropped.values()) {
    process.stderr.write(`${notFinished([...paths])}\n`);
    if (!Number(process.exitCode)) process.exitCode = 1;
  }
  dropped.clear();
}

/**
 * Throws if a closed database has dropped write streams. A stream that was ended does not count: it finishes or emits
 * an error.
 * @param {object} owner
 */
function throwIfDropped(owner) {
  for (const watched of open) {
    const stream = watched.stream.deref();
    if (watched.owner === owner && !stream?.writableEnded && !stream?.destroyed) drop(watched);
  }
  const paths = dropped.get(owner);
  dropped.delete(owner);
  if (paths) throw notFinished([...paths]);
}

/**
 * Waits for the streams of a database that were ended, and so will finish by themselves.
 * @param {object} owner
 */
async function ended(owner) {
  const ending = [];
  for (const watched of open) {
    const stream = watched.stream.deref();
    if (watched.owner === owner && stream?.writableEnded) {
      ending.push(new Promise((resolve) => stream.once("close", resolve))); // its errors stay for the program's listeners
    }
  }
  await Promise.all(ending);
}

module.exports = { ended, failExitIfDropped, throwIfDropped, watch };
