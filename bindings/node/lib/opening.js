// Opens the handle of a database, on this thread or another.
"use strict";

/** @import * as api from "../stardust" */

const { resolve } = require("node:path");
const { localPath, notAState, wrongType } = require("./arguments");
const { output, outputAsync, withRequest, withRequestAsync } = require("./calls");
const { c } = require("./library");
const lifetime = require("./lifetime");

const PLUGINS = { plugins: { objects: {} } };

const BUCKET_URL = /^[a-z][a-z0-9+.-]+:\/\//i; // as the library tells a URL from a path

/**
 * Returns a database's path, or its bucket's URL. As in fs, a URL object with the scheme file names a file.
 * @param {api.LocalPath} path
 */
const pathOrUrl = (path) => (path instanceof URL && path.protocol !== "file:" ? path.href : localPath(path));

/**
 * Returns a text that is the same for the databases of one file or URL.
 * @param {string} file
 */
const identityOf = (file) => (BUCKET_URL.test(file) ? file : resolve(file));

/** An open handle, which Database.open hands to the constructor in place of a path. */
class Opened {
  /**
   * @param {number} handle
   * @param {string} file is empty for a temporary database
   * @param {api.OpenOptions["log"]} log
   */
  constructor(handle, file, log) {
    this.handle = handle;
    this.file = file ? identityOf(file) : Symbol();
    this.log = log;
  }
}

/**
 * Maps a file's path to its newest pending open for writing. The next open waits for that one.
 * @type {Map<string, Promise<unknown>>}
 */
const opening = new Map();

/**
 * Runs the opens of one file one after the other. Several that wait for a writer in this process
 * could take all of Node's threads, and that writer would never come to close.
 * @param {string} path
 * @param {() => Promise<number>} open
 */
async function serializeOpens(path, open) {
  const mine = (opening.get(path) ?? Promise.resolve()).then(open, open);
  opening.set(path, mine);
  try {
    return await mine;
  } finally {
    if (opening.get(path) === mine) opening.delete(path);
  }
}

/** @param {api.Request} options */
function logOf(options) {
  const { log } = Object(notAState(options));
  if (log !== undefined && typeof log !== "function") throw wrongType("log must be a function");
  return log;
}

/**
 * @param {api.LocalPath} path
 * @param {api.Request} options
 */
function openSync(path, options = PLUGINS) {
  const file = pathOrUrl(path);
  const log = logOf(options);
  const handle = withRequest(log ? { ...Object(options), log: undefined } : options, (given) => output(c.db_open_until, file, given, lifetime.cancelOfThread()));
  return new Opened(handle, file, log);
}

/**
 * @param {api.LocalPath} path
 * @param {api.OpenOptions & {temporary?: boolean}} [options]
 */
async function openAsync(path, options) {
  const file = pathOrUrl(path);
  const log = logOf(options);
  const handle = await withRequestAsync({ ...PLUGINS, ...options, log: undefined }, (given) => {
    const open = () => outputAsync(c.db_open_until, file, given, lifetime.cancelOfThread());
    return options?.readOnly || options?.temporary ? open() : serializeOpens(identityOf(file), open);
  });
  return new Opened(handle, file, log);
}

module.exports = { Opened, openAsync, openSync };
