// Transactions: edits that become one revision, or nothing.
"use strict";

/** @import * as api from "../stardust" */
/** @import { Writer } from "./writer" */

const { AsyncLocalStorage } = require("node:async_hooks");
const { posix } = require("node:path");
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

/**
 * Returns a path in a form that begins with those of the directories above it, and with no other.
 * @param {string} path
 */
const prefixOf = (path) => posix.join("/", path, "/");

/** @implements {api.Transaction} */
class Transaction extends Reader {
  #database;
  #writer;
  #open = true;
  #hasWarned = false;
  /**
   * All calls so far. An edit waits for them, so edits keep their order, and after one that has failed all fail.
   * @type {Promise<unknown>}
   */
  #last = Promise.resolve();
  /**
   * The last call that is not a write from a source. A read waits for it.
   * @type {Promise<unknown>}
   */
  #lastPlain = Promise.resolve();
  /**
   * The unfinished writes from sources, with their prefixOf. A read waits only for those that can
   * change its result, since the others may be waiting for it.
   * @type {Map<Promise<void>, string>}
   */
  #uploads = new Map();
  #takenBy;

  /**
   * @param {object} database
   * @param {Writer} writer
   * @param {WeakMap<object, Transaction>} [takenBy] which try of one atomically has begun to read each source
   */
  constructor(database, writer, takenBy) {
    super(output(c.db_batch, writer.handle, 0), c.batch_release, "batch");
    this.#database = database;
    this.#writer = writer;
    this.#takenBy = takenBy;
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
    const takenBy = new WeakMap();
    let last;
    try {
      for (let conflicts = 0; ; conflicts++) {
        let pause = -1;
        let transaction;
        try {
          transaction = new Transaction(database, writer, takenBy);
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
   * @param {string} path
   * @param {(handle: number) => Promise<T>} call
   */
  schedule(path, call) {
    if (!this.#open) return Promise.reject(closed("the transaction has ended"));
    if (feeding.getStore()?.transaction === this) return call(this.handle); // the write that waits for it has the turn
    const prefix = prefixOf(path);
    const awaited = [this.#lastPlain];
    for (const [upload, written] of this.#uploads) {
      if (written.startsWith(prefix) || prefix.startsWith(written)) awaited.push(upload);
    }
    const turn = Promise.all(awaited);
    const read = turn.then(() => call(this.handle));
    const before = this.#last;
    this.#lastPlain = read.catch(() => turn);
    this.#last = this.#lastPlain.finally(() => before);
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
   * @param {boolean} [hasSource]
   * @returns {Promise<void>}
   */
  #edit(path, add, hasSource) {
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
    if (hasSource && typeof path === "string") {
      this.#uploads.set(added, prefixOf(path));
      added.then(() => this.#uploads.delete(added), () => {});
    } else {
      this.#lastPlain = added;
    }
    return added;
  }

  /**
   * Refuses a source that another try has read, since what is left of it would pass for the whole file.
   * @param {api.Pieces} source
   */
  #take(source) {
    if (!this.#takenBy || Array.isArray(source)) return;
    if ((this.#takenBy.get(source) ?? this) !== this) {
      throw wrongValue("atomically tried again after a conflict, but an earlier try has read this source: make the source inside the function, or read it into a Buffer first");
    }
    this.#takenBy.set(source, this);
  }

  /** @type {api.Transaction["writeFile"]} */
  writeFile(path, data, options) {
    const content = isStream(data) ? heard(data) : data;
    return this.#edit(path, async () => {
      const all = optionsOf(options);
      if (writeFlags(all.flag) & Flag.APPEND) throw wrongValue("a transaction cannot append: read the file from it, and write it whole");
      const conditions = [writeFlags(all.flag), expectedOf(all)];
      all.signal?.throwIfAborted();
      if (isPieces(data)) this.#take(data);
      const bytes = isPieces(data) ? undefined : bytesOf(data, all.encoding);
      if (bytes && bytes.length <= PIECE) return this.#writer.callOnPool(c.batch_write_file, this.handle, path, bytes, bytes.length, ...conditions);
      const stream = await outputAsync(c.batch_create_file, this.handle, path, ...conditions);
      const upload = () => this.#writer.upload(stream, bytes ? [bytes] : /** @type {api.Pieces} */ (content), all);
      if (!this.#open) return upload();
      /** @type {{transaction?: Transaction}} */
      const fed = { transaction: this };
      return feeding.run(fed, upload).finally(() => delete fed.transaction);
    }, isPieces(data));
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
    try {
      const request = patchText(patch); // now, since the caller may change the object before this edit's turn
      const expected = expectedOf(options);
      return this.#edit(path, () => withRequestAsync(request, (given) => doneAsync(c.batch_patch, this.handle, path, given, expected)));
    } catch (error) {
      return this.#edit(path, () => Promise.reject(error));
    }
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
