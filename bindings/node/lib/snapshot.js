// Snapshots: the tree at a revision.
"use strict";

/** @import * as api from "../stardust" */

const { output } = require("./calls");
const { c } = require("./library");
const { View } = require("./view");

/**
 * Lends the handle of a snapshot of a revision, or 0 for none.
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
