// Files and directories, with the members that fs gives its Stats and Dirent.
"use strict";

/** @import * as api from "../stardust" */

/** Bytes of a stardust_node, whose members are at the offsets in statsOf. */
const NODE_SIZE = 160;
const KINDS = ["", "file", "directory", "symlink"];

class Entry {
  kind = "";

  isFile() {
    return this.kind === "file";
  }

  isDirectory() {
    return this.kind === "directory";
  }

  isSymbolicLink() {
    return this.kind === "symlink";
  }
}

for (const other of ["isBlockDevice", "isCharacterDevice", "isFIFO", "isSocket"]) {
  Object.defineProperty(Entry.prototype, other, { value: () => false, writable: true, configurable: true });
}

/**
 * @param {api.Report[]} nodes of a listing
 * @param {string} parentPath
 * @returns {any[]}
 */
const entriesOf = (nodes, parentPath) => nodes.map((node) => Object.assign(new Entry(), node, { parentPath }));

/**
 * @param {api.Report} version of a history
 * @returns {any}
 */
const versionOf = (version) => Object.assign(new Entry(), version, version.time && { time: new Date(version.time) });

/**
 * @param {api.Report} match of a search
 * @returns {any}
 */
const matchOf = (match) => Object.assign(new Entry(), match, match.modified && { modified: new Date(match.modified) });

/**
 * @param {Buffer} node a stardust_node
 * @param {string} path
 * @returns {api.Stats}
 */
function statsOf(node, path) {
  /** @param {number} offset */
  const int64 = (offset) => node.readUInt32LE(offset) + node.readInt32LE(offset + 4) * 2 ** 32;
  const last = path.slice(path.lastIndexOf("/") + 1);
  /** @type {any} */
  const stats = new Entry();
  stats.kind = KINDS[node[44]];
  stats.entity = int64(0);
  stats.parent = int64(8);
  stats.revision = int64(16);
  stats.name = last && last !== "." ? last : (path.split("/").findLast((name) => name && name !== ".") ?? "");
  stats.size = int64(24);
  if (stats.kind !== "directory") stats.digest = { "#sha256": node.toString("latin1", 48, 112) };
  if (node[120] !== 0) {
    const milliseconds = node.readInt32LE(40) / 1e6;
    stats.mtime = new Date(int64(32) * 1000 + Math.floor(milliseconds));
    stats.mtimeMs = int64(32) * 1000 + milliseconds;
  }
  return stats;
}

/**
 * Returns the library's list of branches, with dates.
 * @param {(Omit<api.Branch, "created"> & {created: string})[]} branches
 */
const branchesOf = (branches) => branches.map((branch) => ({ ...branch, created: new Date(branch.created) }));

module.exports = { branchesOf, NODE_SIZE, entriesOf, matchOf, statsOf, versionOf };
