// The write streams that a program has neither ended nor destroyed.
//
// Such a stream is never committed. A warning says so once that is certain: when it is
// collected, when its database closes, or when the process exits.
"use strict";

/** @import { Writable } from "node:stream" */
/** @typedef {{path: string, owner: object, stream: WeakRef<Writable>, free: () => void}} Watched */

/** @type {Set<Watched>} */
const open = new Set();

/** @type {FinalizationRegistry<Watched>} */
const collected = new FinalizationRegistry((watched) => {
  if (open.has(watched)) warn(watched);
  watched.free();
});

let watchesExit = false;

/** @param {Watched} watched */
function warn(watched) {
  open.delete(watched);
  const warning = new Error(`the stream to ${JSON.stringify(watched.path)} did not finish, so what was written to it is dropped`);
  // process.emitWarning would wait for a tick that an exiting process does not have.
  process.emit("warning", Object.assign(warning, { name: "DataDroppedWarning", code: "STARDUST_DATA_DROPPED" }));
}

/**
 * Watches a stream until it closes.
 * @param {Writable} stream
 * @param {string} path
 * @param {object} owner its database
 * @param {() => void} free releases what a collected stream held; it must not refer to the stream
 */
function watch(stream, path, owner, free) {
  if (!watchesExit) {
    watchesExit = true;
    process.on("exit", warnAtExit);
  }
  const watched = { path, owner, stream: new WeakRef(stream), free };
  open.add(watched);
  collected.register(stream, watched, watched);
  stream.once("close", () => {
    open.delete(watched);
    collected.unregister(watched);
  });
}

function warnAtExit() {
  for (const watched of open) {
    const stream = watched.stream.deref();
    if (!stream?.writableFinished && !stream?.destroyed) warn(watched);
  }
}

/**
 * Warns of the unfinished write streams of a closed database. A stream that was ended needs no warning: it finishes
 * or emits an error.
 * @param {object} owner
 */
function warnOfUnfinished(owner) {
  for (const watched of open) {
    const stream = watched.stream.deref();
    if (watched.owner === owner && !stream?.writableEnded && !stream?.destroyed) warn(watched);
  }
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

module.exports = { ended, warnOfUnfinished, watch };
