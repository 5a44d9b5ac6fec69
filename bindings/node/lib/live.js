// Lets calls on a live database wait for its bucket without occupying a thread.
"use strict";

const { done, output } = require("./calls");
const { outcome } = require("./jobs");
const { Flag, c } = require("./library");
const { abortable } = require("./watch");

/**
 * Calls use with a snapshot, once the database has caught up with its bucket.
 * @template T
 * @param {number} database
 * @param {string} name of a revision
 * @param {AbortSignal | undefined} signal
 * @param {(snapshot: number) => T | Promise<T>} use
 */
async function withSnapshot(database, name, signal, use) {
  const snapshot = await snapshotOf(database, name, signal);
  try {
    return await use(snapshot);
  } finally {
    c.snapshot_release(snapshot);
  }
}

/**
 * Returns a snapshot, once the database has caught up with its bucket. The caller must release it.
 * @param {number} database
 * @param {string} name
 * @param {AbortSignal} [signal]
 * @returns {Promise<number>}
 */
function snapshotOf(database, name, signal) {
  return handleFromJob(database, signal, c.db_as_of_name, name);
}

/**
 * Runs a call that creates a handle as a background job, and returns that handle.
 * @param {number} database
 * @param {AbortSignal | undefined} signal
 * @param {import("./library.js").KoffiFunction} call
 * @param {unknown[]} values
 * @returns {Promise<number>}
 */
function handleFromJob(database, signal, call, ...values) {
  return abortable({ signal }, async (cancel) => {
    const bound = output(c.db_bind, database, cancel, Flag.BACKGROUND);
    const job = call(bound, ...values, null);
    done(c.db_close(bound));
    return done(await outcome(job));
  });
}

/** Keeps a program's writes behind its earlier calls that name a revision. Otherwise "latest" could include them. */
class Lookups {
  /** @type {Set<Promise<unknown>>} */
  #underWay = new Set();

  /** @type {typeof snapshotOf} */
  snapshotOf(database, name, signal) {
    const found = snapshotOf(database, name, signal);
    this.#underWay.add(found);
    return found.finally(() => this.#underWay.delete(found));
  }

  /**
   * @param {number} database
   * @param {string} name
   * @param {AbortSignal} [signal]
   */
  async revisionOf(database, name, signal) {
    const snapshot = await this.snapshotOf(database, name, signal);
    try {
      return output(c.snapshot_revision, snapshot);
    } finally {
      c.snapshot_release(snapshot);
    }
  }

  /** Returns a promise that settles when the running lookups have ended, or undefined if there are none. */
  ended() {
    return this.#underWay.size > 0 ? Promise.allSettled(this.#underWay) : undefined;
  }
}

module.exports = { Lookups, handleFromJob, snapshotOf, withSnapshot };
