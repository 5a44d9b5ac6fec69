// The library's errors.
"use strict";

/** @import * as api from "../stardust" */

const { c } = require("./library");

const INVALID_ARGUMENT = 1;
const CLOSED = 6;

/** @implements {api.StardustError} */
class StardustError extends Error {
  /**
   * @param {{status: number, code: string, operation: string, message: string}} error
   * @param {api.Report} [report]
   */
  constructor(error, report) {
    super(error.message);
    this.name = "StardustError";
    /** @type {string} */
    this.status = c.status_name(error.status);
    this.code = error.code;
    this.reason = error.code;
    this.operation = error.operation;
    this.report = report;
  }
}

/** @param {string} message */
function closed(message) {
  return new StardustError({ status: CLOSED, code: "", operation: "", message: `closed: ${message}` });
}

/**
 * Returns the error for write streams that were dropped because the program has not ended them.
 * @param {string[]} paths
 */
function notFinished(paths) {
  paths.sort();
  const named = paths.slice(0, 3).map((path) => JSON.stringify(path)).join(", ") + (paths.length > 3 ? ` and ${paths.length - 3} more` : "");
  const message = `what was written to ${named} is dropped; first end each stream and wait for it to finish, or destroy it to give it up`;
  return new StardustError({ status: INVALID_ARGUMENT, code: "not_finished", operation: "close", message }, { paths });
}

/**
 * Returns a copy of an error, for another call to throw.
 * @param {StardustError} error
 */
function copyOf({ status, reason, operation, message }) {
  return Object.assign(new StardustError({ status: 0, code: reason, operation, message }), { status });
}

/**
 * The codes of fs, by reason and by status.
 * @type {Record<string, string>}
 */
const SYSTEM_CODES = {
  name_taken: "EEXIST", other_kind: "EEXIST", is_a_directory: "EISDIR", not_a_directory: "ENOTDIR",
  not_empty: "ENOTEMPTY", no_space: "ENOSPC", read_only: "EROFS", forgotten: "ESTALE",
  invalid_argument: "EINVAL", not_found: "ENOENT", conflict: "EBUSY", unavailable: "ENOTSUP",
  closed: "EBADF", out_of_memory: "ENOMEM", canceled: "ECANCELED",
};

/**
 * Gives an error of the library the code and path that fs would.
 * @template T
 * @param {T} error
 * @param {string} path
 */
function asFsError(error, path) {
  if (error instanceof StardustError) {
    Object.assign(error, { code: SYSTEM_CODES[error.reason] ?? SYSTEM_CODES[error.status] ?? "EIO", path });
  }
  return error;
}

module.exports = { StardustError, asFsError, closed, copyOf, notFinished };
