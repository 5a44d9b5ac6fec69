// The reads by path, which a database, a snapshot and a transaction have in common.
"use strict";

/** @import * as api from "../stardust" */

const { posix } = require("node:path");
const { optionsOf, pageOf, text } = require("./arguments");
const { doneAsync, outputAsync } = require("./calls");
const { StardustError, aboutPath } = require("./errors");
const { Owner } = require("./handles");
const { c } = require("./library");
const { readStream } = require("./streams");

/** What a file is read into. */
class Room {
  /** A stardust_version: the size and the revision. */
  version = new BigInt64Array(new ArrayBuffer(16));

  /** @param {number} size in bytes */
  constructor(size) {
    this.bytes = Buffer.allocUnsafeSlow(size);
  }
}

// A few reads at a time get a room for most files. The others first ask for the size.
const ROOMS = 16;
const ROOM_SIZE = 128 << 10;
/** @type {Room[]} */
const freeRooms = [];
let roomsMade = 0;

function takeRoom() {
  if (freeRooms.length > 0 || roomsMade === ROOMS) return freeRooms.pop();
  roomsMade++;
  return new Room(ROOM_SIZE);
}

class Entry {
  kind = "";

  isFile() {
    return this.kind === "file";
  }

  isDirectory() {
    return this.kind === "directory";
  }
}

/**
 * Returns a node of the library as an Entry, with its times as dates.
 * @param {api.Report} node
 * @returns {any}
 */
function entryOf({ modified, time, ...node }) {
  return Object.assign(new Entry(), node, modified && { mtime: new Date(modified) }, time && { time: new Date(time) });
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

  /**
   * @param {number} handle
   * @param {(handle: number) => unknown} end
   * @param {"db" | "snapshot" | "batch"} prefix of its functions in the library
   */
  constructor(handle, end, prefix) {
    super(handle, end);
    this.#prefix = prefix;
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
      throw aboutPath(error, path);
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
    const nodes = await this.atPath(path, (handle) => doneAsync(this.#function("list"), handle, path));
    const start = Buffer.from(after);
    yield* nodes.filter((node) => start.compare(Buffer.from(node.name)) < 0).slice(0, limit).map(entryOf);
  }

  /** @type {api.Reader["walk"]} */
  walk(path = "/") {
    return walk(this, path);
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
    const { encoding, signal } = optionsOf(options);
    signal?.throwIfAborted();
    const { content } = await this.readVersion(path);
    signal?.throwIfAborted();
    return encoding ? content.toString(encoding) : content;
  }

  /** @type {api.Reader["readVersion"]} */
  readVersion(path) {
    return this.atPath(path, async (handle) => {
      const lent = takeRoom();
      try {
        for (let room = lent ?? new Room(0); ;) {
          await doneAsync(this.#function("read_file"), handle, path, room.bytes, room.bytes.length, room.version);
          const size = Number(room.version[0]);
          if (size <= room.bytes.length) {
            const content = room === lent ? Buffer.allocUnsafeSlow(size) : room.bytes.subarray(0, size);
            if (room === lent) room.bytes.copy(content);
            return { content, revision: Number(room.version[1]) };
          }
          room = new Room(size);
        }
      } finally {
        if (lent) freeRooms.push(lent);
      }
    });
  }

  /** @type {api.Reader["createReadStream"]} */
  createReadStream(path, options) {
    const open = () => this.atPath(path, (handle) => outputAsync(this.#function("open_file"), handle, path));
    return readStream(text(path, "path"), open, optionsOf(options));
  }

  /** @type {api.Reader["stat"]} */
  async stat(path) {
    return entryOf(await this.atPath(path, (handle) => doneAsync(this.#function("stat"), handle, path)));
  }

  /** @type {api.Reader["exists"]} */
  async exists(path) {
    try {
      await this.stat(path);
      return true;
    } catch (error) {
      if (!(error instanceof StardustError) || error.reason === "forgotten" || error.report) throw error;
      if (["ENOENT", "ENOTDIR"].includes(error.code)) return false;
      throw error;
    }
  }

  /**
   * @param {string} path
   * @param {{withFileTypes?: boolean, recursive?: boolean}} options
   * @returns {Promise<any[]>}
   */
  async readdir(path = "/", { withFileTypes, recursive } = {}) {
    const all = [];
    if (recursive) {
      const top = posix.resolve("/", text(path, "path"));
      for await (const entry of this.walk(path)) all.push(withFileTypes ? entry : posix.relative(top, entry.path));
    } else {
      for await (const entry of this.list(path)) all.push(withFileTypes ? entry : entry.name);
    }
    return all;
  }
}

module.exports = { Reader, entryOf, walk };
