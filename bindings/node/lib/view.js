// What a database and a snapshot have in common.
"use strict";

/** @import * as api from "../stardust" */

const { checkOptions, checkReadOptions, integer, localPath, pageOf, text } = require("./arguments");
const { doneAsync, output, outputAsync, valueOf, withRequest, withRequestAsync } = require("./calls");
const { entriesOf } = require("./entries");
const { StardustError, asFsError } = require("./errors");
const { releaseWhenCollected } = require("./handles");
const { c } = require("./library");
const { snapshotOf } = require("./live");
const { Reader, walk } = require("./reader");
const { abortable, silentWatch, watched } = require("./watch");

const PAGE = 1000; // entries of a listing that one call fetches

/** Releases the snapshot of a listing that was neither finished nor returned. */
const abandoned = releaseWhenCollected(c.snapshot_release);

/**
 * Yields the entries of a directory in a snapshot, or nothing if an erase has removed the directory meanwhile.
 * @param {AsyncIterable<api.Dirent>} entries
 */
async function* unlessErased(entries) {
  try {
    yield* entries;
  } catch (error) {
    if (!(error instanceof StardustError) || error.status !== "not_found" || error.reason === "forgotten") throw error;
  }
}

/**
 * Returns the entity at a path of a snapshot. In a database, the path could lead elsewhere by the next call.
 * @param {number} snapshot
 * @param {string} path
 */
function resolve(snapshot, path) {
  try {
    return output(c.snapshot_resolve, snapshot, text(path, "path"));
  } catch (error) {
    throw asFsError(error, path);
  }
}

/** @implements {api.View} */
class View extends Reader {
  #prefix;
  /** @type {Set<Promise<unknown>>} */
  #pending = new Set();

  /**
   * @param {number} handle
   * @param {(handle: number) => unknown} end
   * @param {"db" | "snapshot"} prefix of its functions in the library
   * @param {number} [quick] its handle that answers from memory
   */
  constructor(handle, end, prefix, quick) {
    super(handle, end, prefix, quick);
    this.#prefix = prefix;
  }

  /** @param {string} name */
  #function(name) {
    return c[`${this.#prefix}_${name}`];
  }

  /**
   * @protected
   * @template T
   * @param {string} _path
   * @param {(handle: number) => Promise<T>} call
   */
  schedule(_path, call) {
    return this.track(call(this.live()));
  }

  /**
   * Registers a running call, so that closeAsync waits for it.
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

  /** @type {api.View["attributes"]} */
  async attributes(place, options = undefined) {
    checkReadOptions(options);
    if (typeof place === "string") return this.readAtPath(place, (handle, prefix) => doneAsync(c[`${prefix}_path_attributes`], handle, place));
    return this.track(doneAsync(this.#function("attributes"), this.live(), integer(place, "entity")));
  }

  /** @type {api.View["list"]} */
  async *list(path = "/", options = {}) {
    const { after, limit } = pageOf(options);
    let page = await this.#page(path, after, limit);
    if (page.length < PAGE || limit === PAGE) {
      yield* page;
      return;
    }
    const { view, release } = await this.#atOneRevision(path);
    try {
      if (view !== this) page = await view.#page(path, after, limit);
      yield* page;
      for (let left = limit - PAGE; page.length === PAGE && left > 0; left -= PAGE) {
        page = await view.#page(path, page[PAGE - 1].name, left);
        yield* page;
      }
    } finally {
      release();
    }
  }

  /** @type {api.View["walk"]} */
  async *walk(path = "/", options = undefined) {
    checkReadOptions(options);
    if (this.list !== View.prototype.list) { // a snapshot would bypass a subclass's list
      yield* walk(this, path);
      return;
    }
    const { view, release } = await this.#atOneRevision(path);
    try {
      yield* walk({ list: (directory) => directory === path ? view.list(path) : unlessErased(view.list(directory)) }, path);
    } finally {
      release();
    }
  }

  /**
   * @param {string} path
   * @param {string} after
   * @param {number} limit
   * @returns {Promise<api.Dirent[]>}
   */
  async #page(path, after, limit) {
    const nodes = await this.readAtPath(path, (handle, prefix) => doneAsync(c[`${prefix}_list`], handle, path, after, Math.min(limit, PAGE)));
    return entriesOf(nodes, path);
  }

  /**
   * Returns a view of the same files that no writer changes, and a function that releases it.
   * @param {string} path for an error
   * @returns {Promise<{view: View, release: () => void}>}
   */
  async #atOneRevision(path) {
    if (this.#prefix === "snapshot") return { view: this, release() {} };
    const snapshot = await this.atPath(path, (handle) => this.isConsistent ? snapshotOf(handle, "latest") : outputAsync(c.db_snapshot, handle));
    const view = new View(snapshot, c.snapshot_release, "snapshot");
    abandoned.register(view, snapshot);
    return { view, release: () => view.close() };
  }

  /** @type {api.View["call"]} */
  call(operation, request) {
    return valueOf(withRequest(request, (given) => output(this.#function("call"), this.live(), "objects", text(operation, "operation"), given)));
  }

  /** @type {api.View["callAsync"]} */
  async callAsync(operation, request, options) {
    checkOptions(options);
    const call = withRequestAsync(request, (given) => outputAsync(this.#function("call"), this.live(), "objects", text(operation, "operation"), given));
    return valueOf(await this.track(call));
  }

  /** @type {api.View["export"]} */
  export(place, to, options, watch) {
    const snapshot = this.#prefix === "db" ? output(c.db_snapshot, this.live()) : this.live();
    try {
      const entity = typeof place === "string" ? resolve(snapshot, place) : integer(place, "entity");
      return withRequest(options, (given) => watched(watch, (w) => c.snapshot_export(snapshot, entity, localPath(to), given, w)));
    } finally {
      if (this.#prefix === "db") c.snapshot_release(snapshot);
    }
  }

  /** @type {api.View["exportAsync"]} */
  exportAsync(place, to, options) {
    return abortable(options, async (cancel, given) => {
      const snapshot = this.#prefix === "db" ? await outputAsync(c.db_snapshot, this.live()) : this.live();
      try {
        const entity = typeof place === "string" ? await this.atPath(place, () => outputAsync(c.snapshot_resolve, snapshot, place)) : integer(place, "entity");
        return await doneAsync(c.snapshot_export, snapshot, entity, localPath(to), given, silentWatch(cancel));
      } finally {
        if (this.#prefix === "db") c.snapshot_release(snapshot);
      }
    });
  }
}

module.exports = { View };
