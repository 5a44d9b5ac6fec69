// Transactions: edits that become one revision, or nothing.
"use strict";

/** @import * as api from "../stardust" */

const { bytesOf, expectedOf, integer, isPieces, optionsOf, patchText, text, writeFlags, wrongValue } = require("./arguments");
const { doneAsync, onPool, output, outputAsync, withRequestAsync } = require("./calls");
const { StardustError, aboutPath, closed } = require("./errors");
const { Flag, c } = require("./library");

/** @implements {api.Transaction} */
class Transaction {
  #handle;
  #open = true;
  /**
   * The last edit. Each waits for the one before it, so they keep the order of their calls, and after a
   * failure all fail.
   * @type {Promise<unknown>}
   */
  #last = Promise.resolve();

  /** @param {number} handle */
  constructor(handle) {
    this.#handle = handle;
  }

  /**
   * Commits the edits that build adds, and returns the revision.
   * @param {number} database
   * @param {(transaction: api.Transaction) => unknown} build
   * @param {AbortSignal} [signal]
   */
  static async run(database, build, signal) {
    signal?.throwIfAborted();
    const transaction = new Transaction(output(c.db_batch, database, 0));
    try {
      await build(transaction);
      transaction.#open = false;
      await transaction.#last;
      signal?.throwIfAborted();
      return await transaction.#commit();
    } finally {
      transaction.#open = false;
      await onPool(c.batch_release, transaction.#handle);
    }
  }

  async #commit() {
    try {
      return await outputAsync(c.batch_commit, this.#handle);
    } catch (error) {
      throw error instanceof StardustError ? aboutPath(error, error.report?.path) : error;
    }
  }

  /**
   * @param {string} path
   * @param {() => Promise<unknown>} add
   * @returns {Promise<void>}
   */
  #edit(path, add) {
    if (!this.#open) return Promise.reject(aboutPath(closed("the transaction has ended"), path));
    const added = this.#last.then(async () => {
      text(path, "path");
      try {
        await add();
      } catch (error) {
        throw aboutPath(error, path);
      }
    });
    added.catch(() => {}); // the transaction reports it, also if nobody awaits the edit
    this.#last = added;
    return added;
  }

  /** @type {api.Transaction["writeFile"]} */
  writeFile(path, data, options) {
    return this.#edit(path, async () => {
      const all = optionsOf(options);
      if (writeFlags(all.flag) & Flag.APPEND) throw wrongValue("a transaction cannot append: read the file, and write it with expectedRevision");
      const conditions = [writeFlags(all.flag), expectedOf(all)];
      all.signal?.throwIfAborted();
      if (!isPieces(data)) {
        const bytes = bytesOf(data, all.encoding);
        return doneAsync(c.batch_write_file, this.#handle, path, bytes, bytes.length, ...conditions);
      }
      const stream = await outputAsync(c.batch_create_file, this.#handle, path, ...conditions);
      try {
        for await (const piece of data) {
          all.signal?.throwIfAborted();
          const bytes = bytesOf(piece, all.encoding);
          await doneAsync(c.stream_write, stream, bytes, bytes.length);
        }
        return await doneAsync(c.stream_finish, stream);
      } finally {
        await onPool(c.stream_close, stream);
      }
    });
  }

  /** @type {api.Transaction["mkdir"]} */
  mkdir(path, options) {
    return this.#edit(path, () => doneAsync(c.batch_make_directory, this.#handle, path, options?.recursive ? Flag.RECURSIVE : Flag.EXCLUSIVE));
  }

  /** @type {api.Transaction["rename"]} */
  rename(from, to, options) {
    const flags = options?.exclusive ? Flag.EXCLUSIVE : 0;
    return this.#edit(from, () => doneAsync(c.batch_move, this.#handle, from, text(to, "path"), flags, expectedOf(options)));
  }

  /** @type {api.Transaction["rm"]} */
  rm(path, options) {
    return this.#remove(path, (options?.recursive ? Flag.RECURSIVE : 0) | (options?.force ? Flag.IF_EXISTS : 0), options);
  }

  /** @type {api.Transaction["rmdir"]} */
  rmdir(path, options) {
    return this.#remove(path, Flag.DIRECTORY, options);
  }

  /** @type {api.Transaction["unlink"]} */
  unlink(path, options) {
    return this.#remove(path, 0, options);
  }

  /**
   * @param {string} path
   * @param {number} flags
   * @param {api.Expecting} [options]
   */
  #remove(path, flags, options) {
    return this.#edit(path, () => doneAsync(c.batch_remove, this.#handle, path, flags, expectedOf(options)));
  }

  /** @type {api.Transaction["patch"]} */
  patch(path, patch, options) {
    return this.#edit(path, () =>
      withRequestAsync(patchText(patch), (given) => doneAsync(c.batch_patch, this.#handle, path, given, expectedOf(options))));
  }

  /** @type {api.Transaction["require"]} */
  require(path, revision) {
    return this.#edit(path, () => doneAsync(c.batch_require, this.#handle, path, integer(revision, "revision")));
  }

  /** @type {api.Transaction["requireFree"]} */
  requireFree(path) {
    return this.#edit(path, () => doneAsync(c.batch_require_free, this.#handle, path));
  }
}

module.exports = { Transaction };
