// Queries: their arguments and results.
"use strict";

/** @import * as api from "../stardust" */

const { types } = require("node:util");
const { integer, objectText, plainOptions, wrongType, wrongValue } = require("./arguments");
const { done, doneAsync } = require("./calls");
const { matchOf } = require("./entries");
const { asFsError } = require("./errors");
const { Owner, releaseWhenCollected } = require("./handles");
const { outcome } = require("./jobs");
const { Flag, c } = require("./library");
const { abortable } = require("./watch");

/** Releases a search that was neither finished nor returned. */
const abandoned = releaseWhenCollected(c.search_release);

/**
 * Refuses what JSON.stringify would drop or empty. A filter would then match more, or other nodes.
 * @param {string} name
 * @param {unknown} value
 */
function checkCondition(name, value) {
  if (value === undefined) throw wrongValue(`filter: ${name} is undefined; leave it out, or use { $exists: false }`);
  if (types.isRegExp(value)) throw wrongValue(`filter: ${name} is a regular expression, which a filter does not have`);
  // JSON.stringify turns a Promise and most other instances into {}, which would match everything.
  if (isInstance(value)) throw wrongType(`filter: ${name || "it"} is not a plain object`);
}

/**
 * Reports whether a value is an object of a class other than Object and Array, of whichever realm.
 * @param {unknown} value
 */
function isInstance(value) {
  if (typeof value !== "object" || value === null || Array.isArray(value)) return false;
  const prototype = Object.getPrototypeOf(value);
  return prototype !== null && Object.getPrototypeOf(prototype) !== null;
}

/**
 * Returns an option that takes one text or several as an array. It leaves any other value for the library to refuse.
 * @param {unknown} option
 */
function asList(option) {
  return typeof option === "string" ? [option] : option;
}

/**
 * Returns the filter and the options of stardust_find.
 * @param {unknown} filter
 * @param {api.FindOptions | undefined} options
 */
function findArguments(filter, options) {
  const { signal, where, select, digest, ...given } = plainOptions(options) ?? {};
  signal?.throwIfAborted();
  if (given.limit !== undefined) integer(given.limit, "limit", 1);
  const converted = { where: asList(where), select: asList(select), digest: typeof digest === "object" ? digest?.["#sha256"] : digest };
  const filterText = filter === undefined || filter === null ? null : objectText(filter, "filter", checkCondition);
  return [filterText, objectText({ ...given, ...converted }, "options")];
}

/**
 * Yields the matches of a search, and then releases the search.
 * @param {number} handle
 * @param {string} path for an error
 * @param {AbortSignal} [signal]
 * @returns {AsyncGenerator<api.Match, void>}
 */
async function* matches(handle, path, signal) {
  const search = new Owner(handle, c.search_release);
  abandoned.register(search, handle);
  const page = [""];
  const isLast = [0];
  try {
    while (!isLast[0]) {
      signal?.throwIfAborted();
      await doneAsync(c.search_next, search.handle, page, isLast).catch((error) => Promise.reject(asFsError(error, path)));
      yield* JSON.parse(page[0]).map(matchOf);
    }
  } finally {
    search.close();
  }
}

/**
 * Runs stardust_count or stardust_facets as a background job, which takes no thread of Node's pool, and returns the result.
 * @param {AbortSignal | undefined} signal
 * @param {(flags: number, cancel: number) => number} start
 */
function summarize(signal, start) {
  return abortable({ signal }, async (cancel) => done(await outcome(start(Flag.BACKGROUND, cancel))));
}

module.exports = { findArguments, matches, summarize };
