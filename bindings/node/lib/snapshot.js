// Snapshots: the tree at a revision.
"use strict";

/** @import * as api from "../stardust" */

const { output } = require("./calls");
const { c } = require("./library");
const { View } = require("./view");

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
