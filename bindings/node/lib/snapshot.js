// Snapshots: the tree at a revision.
"use strict";

/** @import * as api from "../stardust" */

const { checkReadOptions } = require("./arguments");
const { doneAsync, output, withRequest, withRequestAsync } = require("./calls");
const { c } = require("./library");
const { View } = require("./view");
const { abortable, silentWatch, watched } = require("./watch");

/**
 * Calls use with the handle of a snapshot of a revision, or with 0 if no revision is given.
 * @typedef {<T>(at: api.State | undefined, signal: AbortSignal | undefined, use: (snapshot: number) => Promise<T>) => Promise<T>} WithState
 */

/** @implements {api.Snapshot} */
class Snapshot extends View {
  /** @param {number} handle */
  constructor(handle) {
    super(handle, c.snapshot_release, "snapshot");
  }

  revision() {
    return output(c.snapshot_revision, this.live());
  }

  /** @type {api.Snapshot["prefetch"]} */
  prefetch(paths = "/", watch = undefined) {
    withRequest([paths].flat(), (given) => watched(watch, (w) => c.snapshot_prefetch_all(this.live(), given, w)));
  }

  /** @type {api.Snapshot["prefetchAsync"]} */
  async prefetchAsync(paths = "/", options = undefined) {
    checkReadOptions(options);
    const download = (/** @type {number} */ cancel) =>
      withRequestAsync([paths].flat(), (given) => doneAsync(c.snapshot_prefetch_all, this.live(), given, silentWatch(cancel)));
    await abortable({ signal: options?.signal }, download);
  }
}

module.exports = { Snapshot };
