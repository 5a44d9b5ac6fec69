// Transactions: edits that become one revision, or nothing.
"use strict";

/** @import * as api from "../stardust" */
/** @import { Writer } from "./writer" */

const { AsyncLocalStorage } = require("node:async_hooks");
const { performance } = require("node:perf_hooks");
const { setTimeout: sleep } = require("node:timers/promises");
const { bytesOf, expectedOf, integer, isPieces, isStream, optionsOf, patchText, text, writeFlags, wrongValue } = require("./arguments");
const { doneAsync, onPool, output, outputAsync, withRequestAsync } = require("./calls");
const { StardustError, aboutPath, closed } = require("./errors");
const { Flag, c } = require("./library");
const { Reader } = require("./reader");
const { readStream } = require("./streams");
const { PIECE } = require("./writer");

const RETRY_TIMEOUT = 30_000; // milliseconds

/**
 * The transactions whose callbacks have led to the code that is running.
 * @type {AsyncLocalStorage<Transaction[]>}
 */
const entered = new AsyncLocalStorage();
/**
 * The transaction whose writeFile is asking the code that is running for content. A parser's later events
 * inherit the store, so it is emptied when that write ends.
 * @type {AsyncLocalStorage<{transaction?: Transaction}>}
 */
const feeding = new AsyncLocalStorage();
let building = 0; // callbacks under way; without any, entered costs the program's promises nothing

/**
 * Returns the pieces of a stream that must wait for its turn. An error until then is kept for their reader,
 * since one that nobody hears ends the process.
 * @param {NodeJS.ReadableStream} stream
 */
function heard(stream) {
  /** @type {unknown} */
  let failure;
  stream.on("error", (error) => {
    failure ??= error;
  });
  return (async function* pieces() {
    if (failure) throw failure;
    yield* stream;
  })();
}

/** @implements {api.Transaction} */
class Transaction extends Reader {
  #database;
  #writer;
  #open = true;
  #hasWarned = false;
  /**
   * The last call. Each waits for the one before it, so they keep their order, and after an edit that
   * has failed all fail.
   * @type {Promise<unknown>}
   */
  #last = Promise.resolve();

  /**
   * @param {object} database
   * @param {Writer} writer
   */
  constructor(database, writer) {
    super(output(c.db_batch, writer.handle, 0), c.batch_release, "batch");
    this.#database = database;
    this.#writer = writer;
  }

  /**
   * Commits the edits that build adds, and returns the revision.
   * @param {object} database
   * @param {Writer} writer
   * @param {(transaction: api.Transaction) => unknown} build
   */
  static async once(database, writer, build) {
    const transaction = new Transaction(database, writer);
    try {
      return (await transaction.#run(build)).revision;
    } finally {
      await onPool(c.batch_release, transaction.handle);
    }
  }

  /**
   * Is Database.atomically. The library says how long to pause.
   * @template T
   * @param {object} database
   * @param {Writer} writer
   * @param {(transaction: api.Transaction) => T | PromiseLike<T>} build
   * @param {api.RetryOptions} options
   */
  static async repeatedly(database, writer, build, { signal, timeout }) {
    const deadline = performance.now() + (timeout ?? RETRY_TIMEOUT);
    const timer = timeout === undefined ? undefined : setTimeout(writer.abort, timeout);
    let last;
    try {
      for (let conflicts = 0; ; conflicts++) {
        let pause = -1;
        let transaction;
        try {
          transaction = new Transaction(database, writer);
          return (await transaction.#run(build)).value;
        } catch (error) {
          if (!(error instanceof StardustError) || !transaction) throw error;
          if (error.status === "canceled") throw last ?? error;
          if (error.reason === "stale_revision") pause = output(c.batch_backoff, transaction.handle, conflicts) / 1000;
          if (pause < 0 || performance.now() + pause >= deadline) throw error;
          last = error;
        } finally {
          if (transaction) await onPool(c.batch_release, transaction.handle);
        }
        await sleep(pause);
        signal?.throwIfAborted();
      }
    } finally {
      clearTimeout(timer);
    }
  }

  /**
   * Warns, once for each transaction, of a write that its callback makes on the database.
   * @param {object} database
   */
  static warnIfInside(database) {
    const inside = entered.getStore()?.findLast((one) => one.#database === database && one.#open);
    if (!inside || inside.#hasWarned) return;
    inside.#hasWarned = true;
    process.emitWarning("this write is no part of the open transaction, and stays if that fails; make it on tx of: db.transaction((tx) => …)", {
      type: "OutsideTransactionWarning", code: "STARDUST_OUTSIDE_TRANSACTION",
    });
  }

  /**
   * @template T
   * @param {(transaction: api.Transaction) => T | PromiseLike<T>} build
   */
  async #run(build) {
    let value;
    building++;
    try {
      value = await entered.run([...(entered.getStore() ?? []), this], build, this);
    } finally {
      this.#open = false;
      building--;
      if (building === 0) {
        entered.disable();
        feeding.disable();
      }
    }
    await this.#last;
    try {
      /** @type {number} */
      const revision = await this.#writer.call(c.batch_commit, this.handle, null);
      return { value, revision };
    } catch (error) {
      throw error instanceof StardustError ? aboutPath(error, error.report?.path) : error;
    }
  }

  /**
   * Runs a read in its turn. Its failure does not end the transaction.
   * @protected
   * @template T
   * @param {(handle: number) => Promise<T>} call
   */
  schedule(call) {
    if (!this.#open) return Promise.reject(closed("the transaction has ended"));
    if (feeding.getStore()?.transaction === this) return call(this.handle); // the write that waits for it has the turn
    const before = this.#last;
    const read = before.then(() => call(this.handle));
    this.#last = read.catch(() => before);
    this.#last.catch(() => {}); // the transaction reports it
    return read;
  }

  /**
   * Takes its turn at once, so that a later write can take its content from it.
   * @type {api.Transaction["createReadStream"]}
   */
  createReadStream(path, options) {
    const stream = readStream(text(path, "path"), () => opened, optionsOf(options));
    /** @type {Promise<number>} */
    const opened = this.atPath(path, (handle) => outputAsync(c.batch_open_file, handle, path));
    opened.catch(() => {}); // the stream reports it
    return stream;
  }

  /** @type {api.Transaction["attributes"]} */
  attributes(path) {
    return this.atPath(path, (handle) => doneAsync(c.batch_attributes, handle, path));
  }

  /**
   * @param {string} path
   * @param {() => Promise<unknown>} add
   * @returns {Promise<void>}
   */
  #edit(path, add) {
    if (!this.#open) return Promise.reject(aboutPath(closed("the transaction has ended"), path));
    const fed = feeding.getStore();
    if (fed?.transaction === this) delete fed.transaction; // its later reads must see this edit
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
    const content = isStream(data) ? heard(data) : data;
    return this.#edit(path, async () => {
      const all = optionsOf(options);
      if (writeFlags(all.flag) & Flag.APPEND) throw wrongValue("a transaction cannot append: read the file from it, and write it whole");
      const conditions = [writeFlags(all.flag), expectedOf(all)];
      all.signal?.throwIfAborted();
      const bytes = isPieces(data) ? undefined : bytesOf(data, all.encoding);
      if (bytes && bytes.length <= PIECE) return this.#writer.callOnPool(c.batch_write_file, this.handle, path, bytes, bytes.length, ...conditions);
      const stream = await outputAsync(c.batch_create_file, this.handle, path, ...conditions);
      const upload = () => this.#writer.upload(stream, bytes ? [bytes] : /** @type {api.Pieces} */ (content), all);
      if (!this.#open) return upload();
      /** @type {{transaction?: Transaction}} */
      const fed = { transaction: this };
      return feeding.run(fed, upload).finally(() => delete fed.transaction);
    });
  }

  /** @type {api.Transaction["mkdir"]} */
  mkdir(path, options) {
    return this.#edit(path, () => doneAsync(c.batch_make_directory, this.handle, path, options?.recursive ? Flag.RECURSIVE : Flag.EXCLUSIVE));
  }

  /** @type {api.Transaction["rename"]} */
  rename(from, to, options) {
    const flags = options?.exclusive ? Flag.EXCLUSIVE : 0;
    return this.#edit(from, () => doneAsync(c.batch_move, this.handle, from, text(to, "path"), flags, expectedOf(options)));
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
    return this.#edit(path, () => doneAsync(c.batch_remove, this.handle, path, flags, expectedOf(options)));
  }

  /** @type {api.Transaction["patch"]} */
  patch(path, patch, options) {
    return this.#edit(path, () =>
      withRequestAsync(patchText(patch), (given) => doneAsync(c.batch_patch, this.handle, path, given, expectedOf(options))));
  }

  /** @type {api.Transaction["require"]} */
  require(path, revision) {
    return this.#edit(path, () => doneAsync(c.batch_require, this.handle, path, integer(revision, "revision")));
  }

  /** @type {api.Transaction["requireFree"]} */
  requireFree(path) {
    return this.#edit(path, () => doneAsync(c.batch_require_free, this.handle, path));
  }
}

module.exports = { Transaction };
