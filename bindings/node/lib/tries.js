// How a transaction gets its batch. The library decides whose turn it is, and whether there is another try.
"use strict";

/** @import { Lane } from "./lane" */
/** @import { Writer } from "./writer" */

const { clearTimeout, setTimeout } = require("node:timers");
const { wrongValue } = require("./arguments");
const { onPool, output } = require("./calls");
const { StardustError } = require("./errors");
const { c } = require("./library");

const SHORTEST_WAIT = 50; // milliseconds; a guest needs a round trip to the holder even if the write lock is free

/**
 * Waits for the write lock, and returns an exclusive batch.
 * @param {Writer} writer
 * @param {Lane} line where the database's writes wait
 * @param {number} [timeout] in milliseconds
 * @returns {Promise<number>}
 */
function exclusiveBatch(writer, line, timeout) {
  if (timeout === undefined) return writer.callIn(line, c.db_batch_exclusive, writer.handle, 0, 0, null);
  return writer.call(c.db_batch_exclusive, writer.handle, 0, Math.max(timeout, SHORTEST_WAIT), null); // skips the queue, which has no timeout
}

/**
 * Calls run with a batch. After each conflict, it calls run again with a new batch.
 * @template T
 * @param {Writer} writer
 * @param {Lane} line where the database's writes wait
 * @param {number | undefined} timeout in milliseconds
 * @param {(batch: number) => Promise<T>} run
 */
async function retryOnConflict(writer, line, timeout, run) {
  const retry = output(c.db_retry, writer.handle, timeout === undefined ? 0 : Math.max(timeout, 1));
  const timer = timeout === undefined ? undefined : setTimeout(writer.abort, timeout); // the library's own timeout does not end a wait in our queue
  /** @type {StardustError | undefined} */
  let conflict;
  try {
    for (;;) {
      const batch = await (conflict ? writer.callIn(line, c.retry_next, retry, null) : writer.call(c.retry_next, retry, null));
      try {
        return await run(batch);
      } catch (error) {
        if (!(error instanceof StardustError) || error.reason !== "stale_revision") throw error;
        conflict = error;
      }
    }
  } catch (error) {
    if (!(error instanceof StardustError)) throw error;
    if (error.reason === "used_up") throw Object.assign(wrongValue(error.message), { reason: error.reason });
    throw error.status === "canceled" || error.reason === "stale_revision" ? (conflict ?? error) : error;
  } finally {
    clearTimeout(timer);
    await onPool(c.retry_release, retry);
  }
}

module.exports = { exclusiveBatch, retryOnConflict };
