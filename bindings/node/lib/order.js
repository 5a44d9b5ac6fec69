// The order of a transaction's calls.
//
// The problem: edits take effect in the order of their calls, also if the program awaits none. But an upload,
// which is a write from a source, may get its content only while another upload or a read goes on.
//
// Invariants:
//   - An edit is added after all earlier calls. After one that has failed, all fail.
//   - No source waits for its edit's turn. It waits only for an earlier source that has content ready.
//   - A read waits for the earlier edits, except uploads that are not at, above or beneath its path.
//   - A read that a source makes has the place of that upload, and so does not wait for it.
"use strict";

/** @import * as api from "../stardust" */

const { AsyncLocalStorage } = require("node:async_hooks");
const { posix } = require("node:path");
const { clearImmediate, clearTimeout, setImmediate, setTimeout } = require("node:timers");
const { isStream } = require("./arguments");

/** @typedef {{path: string, prefix: string, editBefore: Promise<unknown>, added: Promise<unknown>, hasEdited: boolean}} Upload */

/**
 * Tells running code which upload it is producing content for, if any.
 * @type {AsyncLocalStorage<Upload>}
 */
const currentUpload = new AsyncLocalStorage();
let uploading = 0;

const ignore = () => {};
const STALL_SECONDS = 5; // seconds without a call or a piece, after which a transaction may be waiting for itself

/**
 * Returns a path with a slash at both ends, so that startsWith tests whether one path lies within another.
 * @param {string} path
 */
const prefixOf = (path) => posix.join("/", path, "/");

/**
 * Returns an iterator of a source's pieces. It does not end before the transaction's earlier calls have.
 * @param {api.Pieces} source
 * @param {Promise<unknown>} turn
 * @param {() => void} pass is called when the source has ended, or has no piece ready
 * @param {() => void} onPiece
 */
function piecesOf(source, turn, pass, onPiece) {
  /** @type {unknown} */
  let failure;
  if (isStream(source)) {
    source.on("error", (error) => { // an error event without a listener would end the process
      failure ??= error;
    });
  }
  return (async function* pieces() {
    if (failure) throw failure;
    let waiting = setImmediate(pass);
    for await (const piece of source) {
      clearImmediate(waiting);
      onPiece();
      yield piece;
      waiting = setImmediate(pass);
    }
    await turn;
  })();
}

class Order {
  /**
   * Settles when all calls so far have ended.
   * @type {Promise<unknown>}
   */
  all = Promise.resolve();
  /** The number of calls that are running or have failed. */
  unfinished = 0;
  /** Settles when the last edit other than an upload has been added. */
  #lastEdit = this.all;
  /** Settles when the next source may be read. */
  #lastSource = this.all;
  /** @type {Set<Upload>} */
  #uploads = new Set();
  /** @type {NodeJS.Timeout | undefined} */
  #stallTimer;

  /** @param {Promise<void>} call */
  #append(call) {
    this.unfinished++;
    call.then(() => this.unfinished--, ignore); // the commit reports a failure, also if nobody awaits the call
    this.all = call;
    if (this.#uploads.size > 0) this.#stallTimer ??= setTimeout(() => this.#warnOfStall(), STALL_SECONDS * 1000);
    this.#stallTimer?.refresh();
    return call;
  }

  /** Warns once that later calls are waiting for an upload's content. That may be a deadlock, but we cannot see what the program awaits. */
  #warnOfStall() {
    const [first] = this.#uploads;
    if (!first || first.added === this.all) return;
    this.close();
    process.emitWarning(`later calls of a transaction wait for the content of ${JSON.stringify(first.path)}; end its stream before you await them`, {
      type: "StalledTransactionWarning", code: "STARDUST_STALLED_TRANSACTION",
    });
  }

  close() {
    clearTimeout(this.#stallTimer);
  }

  /** Returns the upload whose source is running now. It ignores ended uploads, whose context a parser's events may inherit. */
  #runningUpload() {
    const upload = currentUpload.getStore();
    return upload && this.#uploads.has(upload) && !upload.hasEdited ? upload : undefined;
  }

  /** Notes that the running source has added an edit, so that its later reads wait for that edit. */
  #noteEdit() {
    const feeder = this.#runningUpload();
    if (feeder) feeder.hasEdited = true;
  }

  /** @param {() => Promise<void>} add */
  edit(add) {
    this.#noteEdit();
    const added = this.#append(this.all.then(add));
    this.#lastEdit = added;
    return added;
  }

  /**
   * @param {string} path
   * @param {api.Pieces} source
   * @param {(pieces: api.Pieces) => Promise<void>} add stores the pieces, and then adds the edit
   */
  upload(path, source, add) {
    this.#noteEdit();
    const turn = this.all;
    const begun = Promise.race([turn, this.#lastSource]);
    let pass = ignore;
    this.#lastSource = new Promise((resolve) => {
      pass = () => resolve(undefined);
    });
    const pieces = piecesOf(source, turn, pass, () => this.#stallTimer?.refresh());
    const stored = begun.then(() => this.#feed(upload, () => add(pieces)));
    const added = this.#append(Promise.all([turn, stored]).then(ignore));
    /** @type {Upload} */
    const upload = { path, prefix: prefixOf(path), editBefore: this.#lastEdit, added, hasEdited: false };
    this.#uploads.add(upload);
    return added;
  }

  /**
   * @param {Upload} upload
   * @param {() => Promise<void>} add
   */
  async #feed(upload, add) {
    uploading++;
    try {
      await currentUpload.run(upload, add);
      this.#uploads.delete(upload);
    } finally {
      uploading--;
      if (uploading === 0) currentUpload.disable(); // an enabled AsyncLocalStorage slows all promises of the program
    }
  }

  /**
   * Runs a read after the earlier edits that affect its path. A failed read does not fail later calls.
   * @template T
   * @param {string} path
   * @param {() => Promise<T>} call
   */
  read(path, call) {
    const feeder = this.#runningUpload();
    const prefix = prefixOf(path);
    const awaited = [feeder?.editBefore ?? this.#lastEdit];
    for (const upload of this.#uploads) {
      if (upload === feeder) break;
      if (upload.prefix.startsWith(prefix) || prefix.startsWith(upload.prefix)) awaited.push(upload.added);
    }
    const read = Promise.all(awaited).then(call);
    if (!feeder) this.#append(Promise.all([this.all, read.catch(ignore)]).then(ignore));
    return read;
  }
}

module.exports = { Order };
