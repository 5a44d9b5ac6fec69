// Writes: they go on in the background, and an abort ends their waits.
"use strict";

/** @import { KoffiFunction } from "koffi" */
/** @import * as api from "../stardust" */

const { bytesOf } = require("./arguments");
const { done, onPool, output } = require("./calls");
const { StardustError } = require("./errors");
const { Cancel } = require("./handles");
const { outcome } = require("./jobs");
const { Flag, c } = require("./library");

// The library copies the bytes of each job. These two bound the memory for that.
const MOST_JOBS = 16;
const PIECE = 4 << 20;

/** Lets a few of a database's jobs run at a time. The others wait in order. */
class Lane {
  #running = 0;
  /** @type {Set<() => void>} */
  #waiting = new Set();

  /** Takes a place, if one is free. */
  tryEnter() {
    if (this.#running === MOST_JOBS) return false;
    this.#running++;
    return true;
  }

  /**
   * Has a function called when it gets a place, and returns one that withdraws it if it has none yet.
   * @param {() => void} entered
   */
  wait(entered) {
    this.#waiting.add(entered);
    return () => this.#waiting.delete(entered);
  }

  leave() {
    const [next] = this.#waiting;
    if (this.#waiting.delete(next)) next();
    else this.#running--;
  }
}

/** The calls of one write, stream or transaction, one at a time. It must be closed. */
class Writer {
  #lane;
  #signal;
  #cancel = new Cancel();
  #aborted = false;
  /**
   * What an abort calls to end each wait.
   * @type {Set<() => void>}
   */
  #waits = new Set();

  /**
   * @param {number} database 0 if it is closed: a stream reports that later
   * @param {Lane} lane
   * @param {AbortSignal} [signal]
   */
  constructor(database, lane, signal) {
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
    signal?.addEventListener("abort", this.abort);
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
   * Makes a call that may give a job, and returns its document.
   * @param {KoffiFunction} call
   * @param {unknown[]} values
   */
  async call(call, ...values) {
    if (this.#aborted) throw this.#canceled();
    if (!this.#lane.tryEnter()) await this.#queue();
    try {
      return await this.#done(call(...values));
    } finally {
      this.#lane.leave();
    }
  }

  /**
   * Is call for one that gives a job only if it must wait, and otherwise does its work at once.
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
      const isCanceled = error instanceof StardustError && error.status === "canceled";
      throw isCanceled && this.#signal?.aborted ? this.#signal.reason : error;
    }
  }

  /** @returns {Promise<void>} */
  #queue() {
    return new Promise((resolve, reject) => {
      const end = () => {
        if (withdraw()) reject(this.#canceled());
      };
      const withdraw = this.#lane.wait(() => {
        this.#waits.delete(end);
        resolve();
      });
      this.#waits.add(end);
    });
  }

  /**
   * Waits for the program's code, which may never answer, until an abort.
   * @param {Promise<void>} work
   * @returns {Promise<void>}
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
   * Adds bytes to an upload.
   * @param {number} stream
   * @param {Buffer} bytes
   */
  async write(stream, bytes) {
    for (let at = 0; at < bytes.length; at += PIECE) {
      const piece = bytes.subarray(at, at + PIECE);
      await this.call(c.stream_write, stream, piece, piece.length);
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
    this.#signal?.removeEventListener("abort", this.abort);
    c.result_release(c.db_close(this.handle));
    this.#cancel.close();
  }
}

module.exports = { Lane, PIECE, Writer };
