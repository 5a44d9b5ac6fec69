// Snapshots: the tree at a revision.
"use strict";

/** @import * as api from "../stardust" */

const { output } = require("./calls");
const { c } = require("./library");
const { View } = require("./view");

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
}

module.exports = { Snapshot };
