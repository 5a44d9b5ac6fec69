// Transactions: edits that become one revision, or nothing.
"use strict";

/** @import { KoffiFunction } from "./library.js" */
/** @import * as api from "../stardust" */
/** @import { WriteArguments } from "./arguments" */
/** @import { Enter } from "./guard" */
/** @import { WithState } from "./snapshot" */
/** @import { Writer } from "./writer" */

const {
  branchArguments, bytesOf, checkOptions, checkReadOptions, conditionsOf, deleteBranchFlags, expectedOf, integer, isIterableContent, isStream, mergeOptions, mkdirFlags, optionsOf, patchText, plainOptions, renameFlags, rmFlags,
  text, writeArguments, wrongValue,
} = require("./arguments");
const { tryNonblocking, done, doneAsync, yieldSometimes, onPool, outputAsync, withRequestAsync } = require("./calls");
const { branchesOf } = require("./entries");
const { StardustError, asFsError, closed } = require("./errors");
const { Flag, c } = require("./library");
const { Order } = require("./order");
const { Reader } = require("./reader");
const { readStream } = require("./streams");
const { PIECE } = require("./writer");

const ended = () => closed("the transaction has ended");

/**
 * Returns the arguments of a write that follow its content.
 * @param {api.WriteOptions} options
 */
function checkedWriteArguments(options) {
  const writeArgs = writeArguments(options, "flag");
  if (writeArgs[0] & Flag.APPEND) throw wrongValue("a transaction cannot append: read the file from it, and write it whole");
  options.signal?.throwIfAborted();
  return writeArgs;
}

/**
 * What a transaction gets from its database.
 * @typedef {{writer: Writer, enter: Enter, withState: WithState, message: string}} TransactionContext
 */

/** @implements {api.Transaction} */
class Transaction extends Reader {
  #writer;
  #withState;
  #isOpen = true;
  #order = new Order();
  /**
   * The uploads that are under way, or have failed.
   * @type {Set<Promise<void>>}
   */
  #uploads = new Set();

  /**
   * @param {number} batch
   * @param {TransactionContext} context
   */
  constructor(batch, { writer, withState }) {
    super(batch, c.batch_release, "batch");
    this.#writer = writer;
    this.#withState = withState;
  }

  /**
   * Commits the edits that build adds to a batch, and then releases the batch.
   * @template T
   * @param {number} batch
   * @param {TransactionContext} context
   * @param {(transaction: api.Transaction) => T | PromiseLike<T>} build
   */
  static async run(batch, context, build) {
    const { writer, enter, message } = context;
    const transaction = new Transaction(batch, context);
    try {
      if (message) done(c.batch_set_message(batch, message));
      const value = await enter(() => transaction.#build(build));
      /** @type {number} */
      const revision = await writer.call(c.batch_commit, batch, null).catch((error) => {
        throw error instanceof StardustError ? asFsError(error, error.report?.path) : error;
      });
      return { value, revision };
    } finally {
      transaction.handle = 0;
      transaction.#order.close();
      // A source may never end, so abort.
      if (transaction.#uploads.size > 0) writer.abort();
      await Promise.allSettled([onPool(c.batch_release, batch), ...transaction.#uploads]);
    }
  }

  /**
   * @template T
   * @param {(transaction: api.Transaction) => T | PromiseLike<T>} build
   */
  async #build(build) {
    let value;
    try {
      value = await build(this);
    } finally {
      this.#isOpen = false;
    }
    await this.#order.all;
    return value;
  }

  /**
   * @protected
   * @template T
   * @param {string} path
   * @param {(handle: number) => Promise<T>} call
   */
  schedule(path, call) {
    return this.#isOpen ? this.#order.read(path, () => call(this.live())) : Promise.reject(ended());
  }

  /**
   * Opens the file at once, in the order of the transaction's calls, so that a later write can use the stream as its
   * content.
   * @type {api.Transaction["createReadStream"]}
   */
  createReadStream(path, options) {
    checkReadOptions(options, "flags", "start", "end");
    const stream = readStream(text(path, "path"), () => opened, optionsOf(options));
    /** @type {Promise<number>} */
    const opened = this.atPath(path, (handle) => outputAsync(c.batch_open_file, handle, path));
    opened.catch(() => {}); // the stream emits the error
    return stream;
  }

  /** @type {api.Transaction["attributes"]} */
  async attributes(path, options = undefined) {
    checkReadOptions(options);
    return this.atPath(path, (handle) => doneAsync(c.batch_attributes, handle, path));
  }

  /**
   * Adds an edit, whose errors are like those of fs.
   * @param {string} path
   * @param {() => unknown} add
   */
  async #add(path, add) {
    try {
      text(path, "path");
      await add();
    } catch (error) {
      throw asFsError(error, path);
    }
  }

  /**
   * @param {string} path
   * @param {() => unknown} add
   */
  #addInOrder(path, add) {
    return this.#isOpen ? this.#order.edit(() => this.#add(path, add)) : Promise.reject(asFsError(ended(), path));
  }

  /**
   * Adds an edit without content after the earlier calls. It runs on this thread, since the library only records it.
   * A bad argument fails the transaction, as any other error does.
   * @param {KoffiFunction} call
   * @param {string} path
   * @param {() => unknown[]} rest returns the arguments behind the path
   */
  #edit(call, path, rest) {
    return this.#addInOrder(path, () => {
      done(call(this.live(), path, ...rest()));
      return yieldSometimes(undefined);
    });
  }

  /** @type {api.Transaction["writeFile"]} */
  writeFile(path, data, options) {
    if (!this.#isOpen) return Promise.reject(asFsError(ended(), path));
    try {
      text(path, "path");
      const all = optionsOf(options);
      const writeArgs = checkedWriteArguments(all);
      if (isIterableContent(data)) return this.#order.upload(path, data, (pieces) => this.#add(path, () => this.#upload(path, pieces, writeArgs, all)));
      const bytes = bytesOf(data, all.encoding);
      const isAdded = this.#order.unfinished === 0 && this.#tryAddSmallFile(path, bytes, writeArgs);
      return isAdded ? Promise.resolve(yieldSometimes(undefined)) : this.#addInOrder(path, () => this.#store(path, bytes, writeArgs, all));
    } catch (error) {
      if (isStream(data)) data.on("error", () => {}); // an error event without a listener would end the process
      return this.#addInOrder(path, () => Promise.reject(error));
    }
  }

  /**
   * Adds a small file without leaving this thread, and reports whether it could.
   * @param {string} path
   * @param {Buffer} bytes
   * @param {WriteArguments} writeArgs
   */
  #tryAddSmallFile(path, bytes, [flags, ...rest]) {
    return tryNonblocking(c.batch_write_file_with_attributes, this.live(), path, bytes, bytes.length, flags | Flag.AT_ONCE, ...rest);
  }

  /**
   * @param {string} path
   * @param {Buffer} bytes
   * @param {WriteArguments} writeArgs
   * @param {api.ReadOptions} options
   */
  #store(path, bytes, writeArgs, options) {
    options.signal?.throwIfAborted();
    if (bytes.length > PIECE) return this.#upload(path, [bytes], writeArgs, options);
    const isAdded = this.#tryAddSmallFile(path, bytes, writeArgs);
    return isAdded ? yieldSometimes(undefined) : this.#writer.callOnPool(c.batch_write_file_with_attributes, this.live(), path, bytes, bytes.length, ...writeArgs);
  }

  /**
   * @param {string} path
   * @param {api.Pieces} pieces
   * @param {WriteArguments} writeArgs
   * @param {api.ReadOptions} options
   */
  async #upload(path, pieces, writeArgs, options) {
    const stored = outputAsync(c.batch_create_file_with_attributes, this.live(), path, ...writeArgs).then((stream) => this.#writer.upload(stream, pieces, options));
    this.#uploads.add(stored);
    await stored;
    this.#uploads.delete(stored);
  }

  /** @type {api.Transaction["writePublished"]} */
  writePublished(path, digest, options) {
    try {
      // The arguments are read now, since the caller may change the objects before this edit's turn.
      const digits = text(typeof digest === "string" ? digest : digest?.["#sha256"], "digest");
      const writeArgs = checkedWriteArguments(plainOptions(options) ?? {});
      return this.#edit(c.batch_write_published_with_attributes, path, () => [digits, ...writeArgs]);
    } catch (error) {
      return this.#addInOrder(path, () => Promise.reject(error));
    }
  }

  /** @type {api.Transaction["mkdir"]} */
  mkdir(path, options) {
    return this.#edit(c.batch_make_directory, path, () => [mkdirFlags(options)]);
  }

  /** @type {api.Transaction["rename"]} */
  rename(from, to, options) {
    const flags = renameFlags(options);
    return this.#edit(c.batch_move, from, () => [text(to, "path"), flags, expectedOf(options, "exclusive")]);
  }

  /** @type {api.Transaction["copy"]} */
  copy(from, to, options) {
    const flags = renameFlags(options);
    const at = options?.at;
    return this.#addInOrder(from, () => {
      checkOptions(options, "at", "exclusive");
      return this.#withState(at, options?.signal, (source) => doneAsync(c.batch_copy, this.live(), from, text(to, "path"), source, flags));
    });
  }

  /** @type {api.Transaction["branch"]} */
  async branch(from, to, options) {
    await this.#addInOrder(from, () => this.#writer.call(c.batch_branch, this.live(), from, ...branchArguments(to, options)));
  }

  /** @type {api.Transaction["branches"]} */
  async branches() {
    /** @type {any} */
    let branches;
    await this.#addInOrder("/", async () => {
      branches = await this.#writer.call(c.batch_branches, this.live());
    });
    return branchesOf(branches);
  }

  /** @type {api.Transaction["deleteBranch"]} */
  async deleteBranch(path, options) {
    await this.#addInOrder(path, () => this.#writer.call(c.batch_delete_branch, this.live(), path, deleteBranchFlags(options)));
  }

  /** @type {api.Transaction["merge"]} */
  async merge(from, into, options) {
    /** @type {any} */
    let outcome;
    await this.#addInOrder(from, async () => {
      options?.signal?.throwIfAborted();
      outcome = await this.#writer.call(c.batch_merge, this.live(), from, text(into, "path"), mergeOptions(options)).catch((error) => {
        if (error.reason !== "changed_since") throw error;
        return error; // conflicts do not end the transaction
      });
    });
    if (outcome instanceof StardustError) throw asFsError(outcome, from);
    return outcome;
  }

  /** @type {api.Transaction["rm"]} */
  rm(path, options) {
    const flags = rmFlags(options);
    return this.#edit(c.batch_remove_if_entity, path, () => [flags, ...conditionsOf(options, "recursive", "force")]);
  }

  /** @type {api.Transaction["rmdir"]} */
  rmdir(path, options) {
    return this.#edit(c.batch_remove_if_entity, path, () => [Flag.DIRECTORY, ...conditionsOf(options, "recursive")]);
  }

  /** @type {api.Transaction["unlink"]} */
  unlink(path, options) {
    return this.#edit(c.batch_remove_if_entity, path, () => [0, ...conditionsOf(options)]);
  }

  /** @type {api.Transaction["patch"]} */
  patch(path, patch, options) {
    try {
      const request = patchText(patch); // now, since the caller may change the object before this edit's turn
      const expected = expectedOf(typeof options === "number" || typeof options === "bigint" ? { expectedRevision: options } : options);
      return this.#addInOrder(path, () => withRequestAsync(request, (given) => doneAsync(c.batch_patch, this.live(), path, given, expected)));
    } catch (error) {
      return this.#addInOrder(path, () => Promise.reject(error));
    }
  }

  /** @type {api.Transaction["require"]} */
  require(path, revision) {
    return this.#edit(c.batch_require, path, () => [integer(revision, "revision")]);
  }

  /** @type {api.Transaction["requireFree"]} */
  requireFree(path) {
    return this.#edit(c.batch_require_free, path, () => []);
  }
}

module.exports = { Transaction };
