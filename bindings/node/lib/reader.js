// The reads by path, which a database, a snapshot and a transaction have in common.
"use strict";

/** @import * as api from "../stardust" */

const { posix } = require("node:path");
const { checkReadOptions, optionsOf, pageOf, text } = require("./arguments");
const { tryNonblocking, doneAsync, yieldSometimes, outputAsync } = require("./calls");
const { NODE_SIZE, entriesOf, statsOf } = require("./entries");
const { StardustError, asFsError } = require("./errors");
const { findArguments, matches, summarize } = require("./find");
const { Owner } = require("./handles");
const { c } = require("./library");
const { handleFromJob, withSnapshot } = require("./live");
const { readStream } = require("./streams");

/** A reusable buffer that the library reads a file into. */
class ReadBuffer {
  /** A stardust_version: the size and the revision. */
  version = new BigInt64Array(new ArrayBuffer(16));

  /** @param {number} size in bytes */
  constructor(size) {
    this.bytes = Buffer.allocUnsafeSlow(size);
  }

  /** The size of the file that was read. If that exceeds the buffer, nothing was copied. */
  size() {
    return Number(this.version[0]);
  }

  /** @param {boolean} isKept whether the buffer is used again */
  file(isKept) {
    const content = isKept ? Buffer.allocUnsafeSlow(this.size()) : this.bytes.subarray(0, this.size());
    if (isKept) this.bytes.copy(content);
    return { content, revision: Number(this.version[1]) };
  }
}

// Up to this many concurrent reads get a buffer that fits most files. Further reads first ask for the size.
const MAX_BUFFERS = 16;
const BUFFER_SIZE = 128 << 10;
/** @type {ReadBuffer[]} */
const freeBuffers = [];
let buffersMade = 0;
const quickBuffer = new ReadBuffer(BUFFER_SIZE); // for nonblocking reads, which the library answers from its cache

function takeBuffer() {
  if (freeBuffers.length > 0 || buffersMade === MAX_BUFFERS) return freeBuffers.pop();
  buffersMade++;
  return new ReadBuffer(BUFFER_SIZE);
}

/**
 * Yields all that is beneath a directory.
 * @param {Pick<api.Reader, "list">} source
 * @param {string} path
 */
async function* walk(source, path) {
  for (const waiting = [path]; waiting.length > 0;) {
    const directory = /** @type {string} */ (waiting.pop());
    for await (const entry of source.list(directory)) {
      const found = Object.assign(entry, { path: posix.join("/", directory, entry.name) });
      if (found.isDirectory()) waiting.push(found.path);
      yield found;
    }
  }
}

/** @implements {api.Reader} */
class Reader extends Owner {
  #prefix;
  #quick;

  /**
   * @param {number} handle
   * @param {(handle: number) => unknown} end
   * @param {"db" | "snapshot" | "batch"} prefix of its functions in the library
   * @param {number} [quick] its handle that answers from memory
   */
  constructor(handle, end, prefix, quick) {
    super(handle, end);
    this.#quick = quick;
    this.#prefix = prefix;
    /**
     * Whether reads wait for a bucket. Their results are right even if that changes.
     * @protected
     */
    this.isConsistent = prefix === "db" && c.db_is_consistent(handle) === 1;
  }

  /**
   * Runs a read by path. The callback gets a handle that does not wait for a bucket, and the prefix of that handle's
   * functions.
   * @protected
   * @template T
   * @param {string} path
   * @param {(handle: number, prefix: string) => Promise<T>} read
   * @param {AbortSignal} [signal]
   */
  readAtPath(path, read, signal) {
    if (!this.isConsistent) return this.atPath(path, (handle) => read(handle, this.#prefix));
    return this.atPath(path, (handle) => withSnapshot(handle, "latest", signal, (snapshot) => read(snapshot, "snapshot")));
  }

  /**
   * Runs a call by path, whose errors are like those of fs.
   * @protected
   * @template T
   * @param {string} path
   * @param {(handle: number) => Promise<T>} call
   */
  async atPath(path, call) {
    text(path, "path");
    try {
      return await this.schedule(path, call);
    } catch (error) {
      throw asFsError(error, path);
    }
  }

  /**
   * @protected
   * @template T
   * @param {string} _path
   * @param {(handle: number) => Promise<T>} call
   */
  schedule(_path, call) {
    return call(this.live());
  }

  /** @type {api.Reader["list"]} */
  async *list(path = "/", options = {}) {
    const { after, limit } = pageOf(options);
    /** @type {api.Entry[]} */
    const nodes = await this.atPath(path, (handle) => doneAsync(this.#function("list_page"), handle, path, after, limit));
    yield* entriesOf(nodes, path);
  }

  /** @type {api.Reader["walk"]} */
  async *walk(path = "/", options = undefined) {
    checkReadOptions(options);
    yield* walk(this, path);
  }

  /** @type {api.Reader["find"]} */
  async *find(path = "/", filter = undefined, options = undefined) {
    const values = [path, ...findArguments(filter, options)];
    const search = await this.atPath(path, (handle) =>
      (this.isConsistent ? handleFromJob(handle, options?.signal, c.find, ...values) : outputAsync(c.find, handle, ...values)));
    yield* matches(search, path, options?.signal);
  }

  /** @type {api.Reader["count"]} */
  async count(path = "/", filter = undefined, options = undefined) {
    const values = [path, ...findArguments(filter, options)];
    return this.atPath(path, (handle) => summarize(options?.signal, (flags, cancel) => c.count(handle, ...values, flags, cancel, null)));
  }

  /** @type {api.Reader["facets"]} */
  async facets(attribute, path = "/", filter = undefined, options = undefined) {
    const values = [text(attribute, "attribute"), path, ...findArguments(filter, options)];
    return this.atPath(path, (handle) => summarize(options?.signal, (flags, cancel) => c.facets(handle, ...values, flags, cancel)));
  }

  /** @param {string} name */
  #function(name) {
    return c[`${this.#prefix}_${name}`];
  }

  /**
   * @param {string} path
   * @param {BufferEncoding | api.ReadOptions | null} [options]
   * @returns {Promise<any>}
   */
  async readFile(path, options) {
    checkReadOptions(options, "flag");
    const { encoding, signal } = optionsOf(options);
    signal?.throwIfAborted();
    const { content } = await (signal && this.isConsistent ? this.#readOnPool(path, signal) : this.readVersion(path));
    signal?.throwIfAborted();
    return encoding ? content.toString(encoding) : content;
  }

  /** @type {api.Reader["readVersion"]} */
  async readVersion(path, options = undefined) {
    checkReadOptions(options);
    const { bytes, version } = quickBuffer;
    const isKnown = this.#quick && this.handle && tryNonblocking(c.db_read_file, this.#quick, text(path, "path"), bytes, bytes.length, version);
    if (isKnown && quickBuffer.size() <= bytes.length) return yieldSometimes(quickBuffer.file(true));
    return this.#readOnPool(path);
  }

  /**
   * @param {string} path
   * @param {AbortSignal} [signal]
   */
  #readOnPool(path, signal) {
    return this.readAtPath(path, async (handle, prefix) => {
      const lent = takeBuffer();
      try {
        for (let buffer = lent ?? new ReadBuffer(0); ;) {
          await doneAsync(c[`${prefix}_read_file`], handle, path, buffer.bytes, buffer.bytes.length, buffer.version);
          if (buffer.size() <= buffer.bytes.length) return buffer.file(buffer === lent);
          buffer = new ReadBuffer(buffer.size());
        }
      } finally {
        if (lent) freeBuffers.push(lent);
      }
    }, signal);
  }

  /** @type {api.Reader["createReadStream"]} */
  createReadStream(path, options) {
    checkReadOptions(options, "flags", "start", "end");
    const open = () => this.readAtPath(path, (handle, prefix) => outputAsync(c[`${prefix}_open_file`], handle, path), optionsOf(options).signal);
    return readStream(text(path, "path"), open, optionsOf(options));
  }

  /** @type {api.Reader["stat"]} */
  async stat(path, options = undefined) {
    checkReadOptions(options, "bigint", "throwIfNoEntry"); // those of fs
    const isKnown = this.#quick && this.handle && tryNonblocking(c.stat, this.#quick, text(path, "path"), 0, quickBuffer.bytes);
    if (isKnown) return yieldSometimes(statsOf(quickBuffer.bytes, path));
    const node = Buffer.allocUnsafe(NODE_SIZE);
    await this.readAtPath(path, (handle) => doneAsync(c.stat, handle, path, 0, node));
    return statsOf(node, path);
  }

  /** @type {api.Reader["readlink"]} */
  async readlink(path, options = undefined) {
    checkReadOptions(options);
    return this.readAtPath(path, (handle) => doneAsync(c.readlink, handle, path));
  }

  /** @type {api.Reader["exists"]} */
  async exists(path, options = undefined) {
    checkReadOptions(options);
    try {
      await this.stat(path);
      return true;
    } catch (error) {
      if (!(error instanceof StardustError) || error.report) throw error;
      if (["ENOENT", "ENOTDIR"].includes(error.code)) return false;
      throw error;
    }
  }

  /**
   * @param {string} path
   * @param {BufferEncoding | "buffer" | api.ReaddirOptions | null} [options]
   * @returns {Promise<any[]>}
   */
  async readdir(path = "/", options = {}) {
    checkReadOptions(options, "withFileTypes", "recursive");
    /** @type {api.ReaddirOptions} */
    const { withFileTypes, recursive, encoding } = typeof options === "string" ? { encoding: options } : (options ?? {});
    const top = posix.resolve("/", text(path, "path"));
    const all = [];
    for await (const entry of recursive ? this.walk(path) : this.list(path)) {
      if (withFileTypes) all.push(entry);
      else all.push(recursive && "path" in entry ? posix.relative(top, String(entry.path)) : entry.name);
    }
    if (withFileTypes || !encoding) return all;
    return all.map((name) => Buffer.from(String(name))).map((name) => (encoding === "buffer" ? name : name.toString(encoding)));
  }
}

module.exports = { Reader, walk };
