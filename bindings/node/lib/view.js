// What a database and a snapshot have in common.
"use strict";

/** @import * as api from "../stardust" */

const { posix } = require("node:path");
const { integer, localPath, optionsOf, text } = require("./arguments");
const { doneAsync, output, outputAsync, valueOf, withRequest, withRequestAsync } = require("./calls");
const { StardustError, aboutPath } = require("./errors");
const { Owner } = require("./handles");
const { c } = require("./library");
const { readStream } = require("./streams");
const { abortable, silentWatch, watched } = require("./watch");

const PAGE = 1000; // entries of a listing that one call fetches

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

/** @implements {api.View} */
class View extends Owner {
  #prefix;
  /** @type {Set<Promise<unknown>>} */
  #pending = new Set();

  /**
   * @param {number} handle
   * @param {(handle: number) => unknown} end
   * @param {"db" | "snapshot"} prefix of its functions in the library
   */
  constructor(handle, end, prefix) {
    super(handle, end);
    this.#prefix = prefix;
  }

  /** @param {string} name */
  #function(name) {
    return c[`${this.#prefix}_${name}`];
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
      return await this.track(call(this.live()));
    } catch (error) {
      throw aboutPath(error, path);
    }
  }

  /**
   * Runs a call on the node that a path or an entity names.
   * @protected
   * @template T
   * @param {api.Place} place
   * @param {(handle: number, entity: api.Integer) => Promise<T>} call
   */
  async atNode(place, call) {
    if (typeof place !== "string") return this.track(call(this.live(), integer(place, "entity")));
    return this.atPath(place, async (handle) => call(handle, await outputAsync(this.#function("resolve"), handle, place)));
  }

  /** @param {api.Place} place */
  #entity(place) {
    if (typeof place !== "string") return integer(place, "entity");
    try {
      return output(this.#function("resolve"), this.live(), text(place, "path"));
    } catch (error) {
      throw aboutPath(error, place);
    }
  }

  /**
   * Has closeAsync wait for a call.
   * @protected
   * @template T
   * @param {Promise<T>} promise
   */
  track(promise) {
    this.#pending.add(promise);
    return promise.finally(() => this.#pending.delete(promise));
  }

  /**
   * Waits for the short calls that are under way.
   * @protected
   */
  settled() {
    return Promise.allSettled(this.#pending);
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

  /** @type {api.View["readVersion"]} */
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

  /** @type {api.View["createReadStream"]} */
  createReadStream(path, options) {
    const open = () => this.atPath(path, (handle) => outputAsync(this.#function("open_file"), handle, path));
    return readStream(text(path, "path"), open, optionsOf(options));
  }

  /** @type {api.View["stat"]} */
  async stat(path) {
    return entryOf(await this.atPath(path, (handle) => doneAsync(this.#function("stat"), handle, path)));
  }

  /** @type {api.View["attributes"]} */
  attributes(place) {
    return this.atNode(place, (handle, entity) => doneAsync(this.#function("attributes"), handle, entity));
  }

  /** @type {api.View["exists"]} */
  async exists(path) {
    try {
      await this.stat(path);
      return true;
    } catch (error) {
      if (!(error instanceof StardustError) || error.reason === "forgotten") throw error;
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

  /** @type {api.View["list"]} */
  async *list(path = "/") {
    for (let after = ""; ;) {
      /** @type {api.Report[]} */
      const page = await this.atPath(path, (handle) => doneAsync(this.#function("list"), handle, path, after, PAGE));
      yield* page.map(entryOf);
      if (page.length < PAGE) return;
      after = page[PAGE - 1].name;
    }
  }

  /** @type {api.View["walk"]} */
  async *walk(path = "/") {
    for (const waiting = [path]; waiting.length > 0;) {
      const directory = /** @type {string} */ (waiting.pop());
      for await (const entry of this.list(directory)) {
        const found = Object.assign(entry, { path: posix.join("/", directory, entry.name) });
        if (found.isDirectory()) waiting.push(found.path);
        yield found;
      }
    }
  }

  /** @type {api.View["call"]} */
  call(operation, request) {
    return valueOf(withRequest(request, (given) => output(this.#function("call"), this.live(), "objects", text(operation, "operation"), given)));
  }

  /** @type {api.View["callAsync"]} */
  async callAsync(operation, request) {
    const call = withRequestAsync(request, (given) => outputAsync(this.#function("call"), this.live(), "objects", text(operation, "operation"), given));
    return valueOf(await this.track(call));
  }

  /** @type {api.View["export"]} */
  export(entity, to, options, watch) {
    return withRequest(options, (given) =>
      watched(watch, (w) => this.#function("export")(this.live(), this.#entity(entity), localPath(to), given, w)));
  }

  /** @type {api.View["exportAsync"]} */
  exportAsync(entity, to, options) {
    return abortable(options, (cancel, given) =>
      doneAsync(this.#function("export"), this.live(), this.#entity(entity), localPath(to), given, silentWatch(cancel)));
  }
}

module.exports = { View, entryOf };
