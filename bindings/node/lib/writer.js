// Writes: they go on in the background, and an abort ends their waits.
"use strict";

/** @import { KoffiFunction } from "./library.js" */
/** @import * as api from "../stardust" */
/** @import { WriteArguments } from "./arguments" */
/** @import { Lane } from "./lane" */

const { performance } = require("node:perf_hooks");
const { clearTimeout, setTimeout } = require("node:timers");
const { bytesOf } = require("./arguments");
const { done, onPool, output, outputAsync } = require("./calls");
const { commitTeller } = require("./commits");
const { StardustError, copyOf } = require("./errors");
const { Cancel } = require("./handles");
const { outcome } = require("./jobs");
const { Flag, c } = require("./library");

// The most bytes in one background write. The library copies them, so this size and the limit on running calls bound
// the memory.
const PIECE = 4 << 20;

const GRACE_PERIOD = 50; // milliseconds for which a write goes on after its deadline
const LOCK_WAIT_LIMIT = 29_000; // milliseconds; nearly what the library waits for a turn

/** Makes the library calls of one write, stream or transaction. It must be closed. */
class Writer {
  #lane;
  #signal;
  #earlier;
  #tellCommit;
  #cancel = new Cancel();
  #aborted = false;
  #calls = 0; // the number of running calls
  /** @type {NodeJS.Timeout | undefined} */
  #lastChance;
  /**
   * The callbacks that end this writer's pending waits when it is aborted.
   * @type {Set<() => void>}
   */
  #waits = new Set();

  /**
   * @param {number} database 0 if it is closed: a stream reports that later
   * @param {Lane} lane
   * @param {AbortSignal} [signal]
   * @param {Promise<unknown>} [earlier] what its calls must follow
   */
  constructor(database, lane, signal, earlier) {
    this.#earlier = earlier;
    this.#lane = lane;
    this.#signal = signal;
    try {
      signal?.throwIfAborted();
      /** The database's handle for these calls. */
      this.handle = database === 0 ? 0 : output(c.db_bind, database, this.#cancel.handle, Flag.BACKGROUND);
    } catch (error) {
      this.#cancel.close();
      throw error;
    }
    this.#tellCommit = commitTeller(database, this.handle);
    signal?.addEventListener("abort", this.#onSignal);
  }

  #onSignal = () => this.abortFor(this.#signal?.reason);

  /**
   * Aborts the writer. A signal does not reveal its deadline beforehand, so on a timeout this first asks the owner of
   * the write lock to yield, and aborts a moment later.
   * @param {any} reason a signal's, or an error that has it as its cause
   */
  abortFor(reason) {
    if (this.#lastChance) return;
    const isDeadline = (reason?.cause ?? reason)?.name === "TimeoutError";
    if (!isDeadline || this.#calls === 0) {
      this.abort();
      return;
    }
    c.db_hurry(this.handle);
    this.#lastChance = setTimeout(this.abort, GRACE_PERIOD);
  }

  abort = () => {
    this.#aborted = true;
    this.#cancel.now();
    for (const end of this.#waits) end();
  };

  #canceled() {
    if (this.#signal?.aborted) return this.#signal.reason;
    return new StardustError({ status: 9, code: "", operation: "", message: "canceled: the write was not made in time, and has changed nothing" });
  }

  /**
   * Makes a call that may run as a background job, and returns its document.
   * @param {KoffiFunction} call
   * @param {unknown[]} values
   */
  call(call, ...values) {
    return this.callIn(this.#lane, call, ...values);
  }

  /**
   * @param {Lane} lane in place of the writer's own
   * @param {KoffiFunction} call
   * @param {unknown[]} values
   */
  async callIn(lane, call, ...values) {
    if (this.#aborted || this.#lastChance) throw this.#canceled();
    if (this.#earlier) await this.#unlessAborted(this.#earlier);
    let place = lane.enter();
    let refusal;
    this.#calls++;
    try {
      if (place) {
        const since = performance.now();
        refusal = await this.#unlessAborted(place);
        place = undefined;
        // The previous write gave up waiting for the lock. If this write has queued as long, it fails too instead of
        // waiting anew.
        if (refusal && performance.now() - since >= LOCK_WAIT_LIMIT) throw copyOf(refusal);
        refusal = undefined;
      }
      return await this.#done(call(...values));
    } catch (error) {
      if (error instanceof StardustError && error.reason === "writes_held") refusal = error;
      throw error;
    } finally {
      this.#calls--;
      if (place) place.then(lane.leave); // aborted while queued: free the slot when it is granted
      else lane.leave(refusal);
    }
  }

  /**
   * Makes a call on the thread pool. It suits calls that do their work at once, and start a job only if they must
   * wait.
   * @param {KoffiFunction} call
   * @param {unknown[]} values
   */
  async callOnPool(call, ...values) {
    return this.#done(await onPool(call, ...values));
  }

  /** @param {number} result */
  async #done(result) {
    try {
      return done(result === 0 ? 0 : await outcome(result));
    } catch (error) {
      const isCanceled = error instanceof StardustError && error.status === "canceled" && error.reason !== "partly_undone";
      throw isCanceled && this.#signal?.aborted ? this.#signal.reason : error;
    } finally {
      this.#tellCommit();
    }
  }

  /**
   * Awaits a promise that may never settle, such as the program's content, and rejects on an abort.
   * @param {Promise<unknown>} work
   */
  #unlessAborted(work) {
    return new Promise((resolve, reject) => {
      const end = () => reject(this.#canceled());
      this.#waits.add(end);
      work.then(resolve, reject).finally(() => this.#waits.delete(end));
      if (this.#aborted) end();
    });
  }

  /**
   * Begins the upload of a file. In a live database, that may wait for the bucket.
   * @param {string} path
   * @param {WriteArguments} writeArgs
   * @returns {Promise<number>}
   */
  createFile(path, writeArgs) {
    if (!c.db_is_live(this.handle)) return outputAsync(c.db_create_file_with_attributes, this.handle, path, ...writeArgs);
    return this.#done(c.db_create_file_with_attributes(this.handle, path, ...writeArgs, null));
  }

  /**
   * Adds bytes to an upload.
   * @param {number} stream
   * @param {Buffer} bytes
   */
  async write(stream, bytes) {
    for (let at = 0; at < bytes.length; at += PIECE) {
      const piece = bytes.subarray(at, at + PIECE);
      await this.callIn(this.#lane.passing, c.stream_write, stream, piece, piece.length);
    }
  }

  /**
   * Fills an upload, finishes it and closes it.
   * @param {number} stream
   * @param {api.Pieces} pieces
   * @param {api.ReadOptions} options
   */
  async upload(stream, pieces, { encoding, signal }) {
    const fill = async () => {
      for await (const piece of pieces) {
        signal?.throwIfAborted();
        await this.write(stream, bytesOf(piece, encoding));
      }
    };
    try {
      await this.#unlessAborted(fill());
      await this.call(c.stream_finish, stream);
    } finally {
      await onPool(c.stream_close, stream);
    }
  }

  close() {
    this.#signal?.removeEventListener("abort", this.#onSignal);
    clearTimeout(this.#lastChance);
    c.result_release(c.db_close(this.handle));
    this.#cancel.close();
  }
}

module.exports = { PIECE, Writer };
