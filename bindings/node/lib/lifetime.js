// Closes the databases that a thread leaves open, so that no lock and no log stays behind.
"use strict";

const { isMainThread } = require("node:worker_threads");
const { c } = require("./library");

/** @type {Set<number>} */
const open = new Set();

/** Returns the cancel handle to open a database with. A worker that is terminated runs no more JavaScript. */
const ofThisThread = () => (isMainThread ? 0 : c.cancel_of_thread());

function closeAll() {
  for (const handle of open) c.result_release(c.db_close(handle));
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
  if (event !== "exit" || listener === closeAll) return;
  process.off("exit", closeAll);
  queueMicrotask(listenLast);
}

/** @param {number} handle of a database */
function opened(handle) {
  if (open.size === 0) process.on("newListener", onNewListener);
  open.add(handle);
  listenLast();
}

/** @param {number} handle of a database */
function closing(handle) {
  open.delete(handle);
  if (open.size === 0) process.off("newListener", onNewListener);
  listenLast();
}

module.exports = { closing, ofThisThread, opened };
