// Closes the databases that a thread leaves open, so that no lock and no log stays behind.
"use strict";

const { isMainThread } = require("node:worker_threads");
const { output } = require("./calls");
const { Flag, c } = require("./library");
const { failExitIfDropped } = require("./unfinished");

/**
 * Maps the handle of each open database to its handle for nonblocking reads from memory.
 * @type {Map<number, number>}
 */
const open = new Map();

/** Returns the cancel handle to open a database with. A worker that is terminated runs no more JavaScript. */
const cancelOfThread = () => (isMainThread ? 0 : c.cancel_of_thread());

function closeAll() {
  failExitIfDropped();
  for (const handle of [...open].flat()) c.result_release(c.db_close(handle));
}

// The program's own listeners of exit may still use a database, so ours must come after them.
function listenLast() {
  process.off("exit", closeAll);
  if (open.size > 0) process.on("exit", closeAll);
}

/**
 * @param {string | symbol} event
 * @param {unknown} listener
 */
function onNewListener(event, listener) {
  if (event !== "exit") return;
  if (String(listener).includes("db_close(")) return; // another copy of this package: the two would keep moving behind each other
  process.off("exit", closeAll);
  queueMicrotask(listenLast);
}

/**
 * Registers a database to be closed at exit, and returns a second handle for its nonblocking calls.
 * @param {number} handle
 */
function opened(handle) {
  const quick = output(c.db_bind, handle, 0, Flag.AT_ONCE);
  if (open.size === 0) process.on("newListener", onNewListener);
  open.set(handle, quick);
  listenLast();
  return quick;
}

/** @param {number} handle of a database */
function closing(handle) {
  c.result_release(c.db_close(open.get(handle) ?? 0));
  open.delete(handle);
  if (open.size === 0) process.off("newListener", onNewListener);
  listenLast();
}

/** Counts the library's handles, and an open database as one. */
const liveHandles = () => Number(c.live_handles()) - open.size;

module.exports = { closing, liveHandles, cancelOfThread, opened };
