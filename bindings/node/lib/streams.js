// Files as Node's streams. They have no member path, which packages would take for that of a local file.
"use strict";

/** @import * as api from "../stardust" */
/** @import { Writer } from "./writer" */
/** @typedef {(error?: Error | null) => void} Callback */

const { Readable, Writable, addAbortSignal, finished } = require("node:stream");
const { integer } = require("./arguments");
const { onPool, outputAsync } = require("./calls");
const { asFsError } = require("./errors");
const { c } = require("./library");
const { watch } = require("./unfinished");

// In bytes: enough that the trip to another thread costs little beside the work.
const HIGH_WATER_MARK = 256 << 10;

/** Holds the library's stream behind a Readable or Writable, which opens, uses and closes it one step at a time. */
class File {
  handle = 0;

  /**
   * @param {string} path
   * @param {() => Promise<number>} open
   */
  constructor(path, open) {
    this.path = path;
    /** Closes a stream that was collected. */
    this.free = () => c.stream_close(this.handle);
    /** What Readable and Writable both take as options. */
    this.lifecycle = {
      /** @param {Callback} callback */
      construct: (callback) => {
        open().then((handle) => {
          this.handle = handle;
          callback();
        }, callback);
      },
      /** @type {(error: Error | null, callback: Callback) => void} */
      destroy: (error, callback) => {
        onPool(c.stream_close, this.handle).then(() => callback(error), callback);
      },
    };
  }

  /**
   * @param {Promise<unknown>} step
   * @param {Callback} callback
   */
  report(step, callback) {
    step.then(() => callback(), (error) => callback(asFsError(error, this.path)));
  }
}

/**
 * Returns the method close that the streams of fs have.
 * @param {Readable | Writable} stream
 * @param {() => unknown} end
 * @returns {(callback?: Callback) => void}
 */
const closeMethod = (stream, end) => (callback) => {
  if (callback) finished(stream, (error) => callback(error?.code === "ERR_STREAM_PREMATURE_CLOSE" && stream instanceof Readable ? undefined : error));
  end();
};

/**
 * @param {string} path
 * @param {() => Promise<number>} open
 * @param {api.ReadStreamOptions} options
 */
function readStream(path, open, { start = 0, end = Infinity, highWaterMark = HIGH_WATER_MARK, encoding, signal }) {
  let position = integer(start, "start", 0);
  if (end !== Infinity) integer(end, "end", start);
  const file = new File(path, open);
  const readable = new Readable({
    ...file.lifecycle, highWaterMark, signal, encoding: encoding ?? undefined,
    read(size) {
      const buffer = Buffer.allocUnsafeSlow(Math.min(Math.max(size, 1), end + 1 - position));
      outputAsync(c.stream_read_at, file.handle, buffer, buffer.length, position).then((count) => {
        position += count;
        stream.bytesRead += count;
        // A copy of a short piece lets go of the large buffer.
        this.push(count === 0 ? null : count < buffer.length ? Buffer.from(buffer.subarray(0, count)) : buffer);
      }, (error) => this.destroy(asFsError(error, path)));
    },
  });
  const stream = Object.assign(readable, { bytesRead: 0, close: closeMethod(readable, () => readable.destroy()) });
  return stream;
}

/** A stream whose end is a commit. It emits "finish" exactly if that was made, unless the outcome is unknown. */
class CommittingStream extends Writable {
  bytesWritten = 0;
  close = closeMethod(this, () => this.end());
  #writer;
  #beforeEnd;
  #isCommitting = false;
  /** @type {{error?: Error} | undefined} */
  #lateDestroy;

  /**
   * @param {import("node:stream").WritableOptions} options
   * @param {Writer} writer
   * @param {() => void} beforeEnd throws if the commit would wait for its caller
   */
  constructor({ signal, ...options }, writer, beforeEnd) {
    super(options);
    this.#writer = writer;
    this.#beforeEnd = beforeEnd;
    if (signal) addAbortSignal(signal, this); // it may call destroy, which needs the members
  }

  /** @param {any[]} values */
  end(...values) {
    try {
      if (!this.writableEnded) this.#beforeEnd();
    } catch (error) {
      this.destroy(/** @type {Error} */ (error));
    }
    return super.end(...values);
  }

  /** @param {number} upload */
  async commit(upload) {
    this.#isCommitting = true;
    try {
      await this.#writer.call(c.stream_finish, upload);
    } catch (error) {
      this.#isCommitting = false;
      if (this.#lateDestroy) this.destroy(this.#lateDestroy.error);
      throw error;
    }
  }

  /**
   * During the commit, only asks the commit to stop. Node would report a failure at once, even if the commit
   * succeeds.
   * @param {Error} [error]
   * @param {() => void} [callback]
   */
  destroy(error, callback) {
    if (!this.#isCommitting || this.writableFinished) return Reflect.apply(super.destroy, this, [error, callback]);
    if (callback) this.once("close", callback);
    this.#lateDestroy ??= { error };
    this.#writer.abortFor(error);
    return this;
  }
}

/**
 * Returns a stream that commits a file, and a promise of the commit's outcome: true if it was made, its
 * error if that is unknown, and otherwise false. The stream closes the writer.
 * @param {object} database
 * @param {string} path
 * @param {Writer} writer
 * @param {() => Promise<number>} open
 * @param {api.WriteStreamOptions} options
 * @param {() => void} beforeEnd
 */
function writeStream(database, path, writer, open, { highWaterMark = HIGH_WATER_MARK, encoding, signal }, beforeEnd = () => {}) {
  const file = new File(path, open);
  /** @type {Promise<boolean | Error>} */
  let outcome = Promise.resolve(false);
  const stream = new CommittingStream({
    ...file.lifecycle, highWaterMark, signal, defaultEncoding: encoding ?? undefined,
    writev(pieces, callback) {
      const data = pieces.length === 1 ? pieces[0].chunk : Buffer.concat(pieces.map(({ chunk }) => chunk));
      const written = writer.write(file.handle, data).then(() => {
        stream.bytesWritten += data.length;
      });
      outcome = written.then(() => false, () => false);
      file.report(written, callback);
    },
    final(callback) {
      const committed = stream.commit(file.handle);
      outcome = committed.then(() => true, (error) => error?.reason === "unknown_outcome" && error);
      file.report(committed, callback);
    },
    destroy(error, callback) {
      writer.abort();
      outcome.then((known) => {
        writer.close();
        file.lifecycle.destroy(known instanceof Error ? known : error ?? (known ? null : unfinished(stream)), callback);
      });
    },
  }, writer, beforeEnd);
  watch(stream, path, database, finalizerOf(file, writer));
  return { stream, outcome: () => outcome };
}

/**
 * Returns the error of a stream that is destroyed without one. If it was ended, pipeline and finished would report success.
 * @param {Writable} stream
 */
function unfinished(stream) {
  if (!stream.writableEnded || stream.listenerCount("error") === 0) return null; // an error event without a listener would end the process
  return Object.assign(new Error("the stream was destroyed before its commit, and has changed nothing"), { code: "ERR_STREAM_PREMATURE_CLOSE" });
}

/**
 * Returns the finalizer of a write stream. It is built here because a closure in writeStream would keep the stream
 * alive.
 * @param {File} file
 * @param {Writer} writer
 */
function finalizerOf(file, writer) {
  return () => {
    file.free();
    writer.close();
  };
}

module.exports = { readStream, writeStream };
