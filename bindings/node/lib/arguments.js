// Checks of what koffi would silently cut off, round or replace. Errors have Node's own codes.
"use strict";

/** @import * as api from "../stardust" */
/** @typedef {[flags: number, revision: api.Integer, entity: api.Integer, attributes: string | null]} WriteArguments */

const { fileURLToPath } = require("node:url");
const { types } = require("node:util");
const { Flag } = require("./library");

/** @param {string} message */
const wrongType = (message) => Object.assign(new TypeError(message), { code: "ERR_INVALID_ARG_TYPE" });
/** @param {string} message */
const wrongValue = (message) => Object.assign(new TypeError(message), { code: "ERR_INVALID_ARG_VALUE" });

/**
 * @param {unknown} value
 * @param {string} name
 */
function text(value, name) {
  if (typeof value !== "string") throw wrongType(`${name} must be a string`);
  if (value.includes("\0") || /\p{Surrogate}/u.test(value)) throw wrongValue(`${name} must have no null bytes or lone surrogates`);
  return value;
}

/** @param {api.LocalPath} path */
function localPath(path) {
  return text(path instanceof URL ? fileURLToPath(path) : path, "path");
}

/**
 * @template {api.Integer} T
 * @param {T} value
 * @param {string} name
 */
function integer(value, name, least = Number.MIN_SAFE_INTEGER, most = Number.MAX_SAFE_INTEGER) {
  if (typeof value !== "number" && typeof value !== "bigint") throw wrongType(`${name} must be a number`);
  if (!Number.isInteger(Number(value)) || value < least || value > most) {
    throw Object.assign(new RangeError(`${name} must be an integer from ${least} to ${most}, not ${value}`), { code: "ERR_OUT_OF_RANGE" });
  }
  return value;
}

/**
 * @param {number} value
 * @param {string} name
 */
const int32 = (value, name) => integer(value, name, -(2 ** 31), 2 ** 31 - 1);

/**
 * @param {unknown} data
 * @returns {data is api.Data}
 */
const isData = (data) => typeof data === "string" || ArrayBuffer.isView(data) || types.isAnyArrayBuffer(data);

/**
 * @param {unknown} data
 * @param {BufferEncoding | null} [encoding] of a string
 */
function bytesOf(data, encoding) {
  if (!isData(data)) throw wrongType("data must be a string, a Buffer, a typed array, a DataView or an ArrayBuffer");
  if (typeof data === "string") return Buffer.from(data, encoding ?? "utf8");
  return ArrayBuffer.isView(data) ? Buffer.from(data.buffer, data.byteOffset, data.byteLength) : Buffer.from(data);
}

/**
 * @param {string | null | undefined} given a flag as fs has it
 * @param {{exclusive?: boolean}} options
 */
function writeFlags(given, { exclusive }) {
  const flag = given ?? "w";
  if (!/^[wa]x?$/.test(flag)) throw wrongValue(`the flag must be w, wx, a or ax, not ${flag}`);
  return (flag[0] === "a" ? Flag.APPEND | Flag.SHARED : 0) | (flag[1] || exclusive ? Flag.EXCLUSIVE : 0);
}

// The options that every call accepts: the signal, and those of fs that make no difference here.
const HARMLESS_OPTIONS = new Set(["signal", "encoding", "highWaterMark", "mode", "flush", "autoClose", "emitClose", "maxRetries", "retryDelay"]);

/**
 * Reports whether a value is a Date or a snapshot. Both are objects, so they could pass for options.
 * @param {any} value
 * @returns {value is Date | api.Snapshot}
 */
const isDateOrSnapshot = (value) => types.isDate(value) || typeof value?.revision === "function";

/**
 * Returns options, unless they are a Date or a snapshot. The call would ignore that, and work on the latest revision.
 * @template T
 * @param {T} options
 */
function notAState(options) {
  if (isDateOrSnapshot(options)) throw wrongType("options must be a plain object, not a Date or a snapshot; stardust.d.ts shows where a revision goes");
  return options;
}

/**
 * Refuses an option that a call does not take, since it may be meant as a condition or a dry run.
 * @param {unknown} options
 * @param {string[]} taken
 */
function checkOptions(options, ...taken) {
  if (!options) return;
  plainOptions(options);
  if (options instanceof AbortSignal) throw wrongType("options must be a plain object; pass a signal as { signal }");
  for (const [name, value] of Object.entries(options)) {
    if (value === undefined || value === null || taken.includes(name) || HARMLESS_OPTIONS.has(name)) continue;
    throw wrongValue(`${name} is no option of this call, which takes ${taken.join(", ") || "none of its own"}; correct its spelling, or leave it out`);
  }
}

/**
 * Is checkOptions for a read, which may get an encoding in place of its options, or an index from Array's map.
 * @type {(options: unknown, ...taken: string[]) => void}
 */
const checkReadOptions = (options, ...taken) => checkOptions(typeof options === "object" && options, ...taken);

/** @param {{recursive?: boolean}} [options] */
function mkdirFlags(options) {
  if (typeof options === "object") checkOptions(options, "recursive"); // fs also takes a mode
  return options?.recursive ? Flag.RECURSIVE : Flag.EXCLUSIVE;
}

/** @param {{exclusive?: boolean}} [options] */
const renameFlags = (options) => (options?.exclusive ? Flag.EXCLUSIVE : 0);
/** @param {{recursive?: boolean, force?: boolean}} [options] */
const rmFlags = (options) => (options?.recursive ? Flag.RECURSIVE : 0) | (options?.force ? Flag.IF_EXISTS : 0);

/**
 * Throws unless options is an object or undefined. Destructuring would silently treat true or a path as no options.
 * @template T
 * @param {T} options
 */
function plainOptions(options) {
  if (options !== undefined && typeof options !== "object") throw wrongType("options must be an object");
  return notAState(options);
}

/**
 * Takes options, or an encoding in their place.
 * @template {api.ReadOptions} T
 * @param {BufferEncoding | T | null | undefined} options
 * @returns {Partial<T>}
 */
function optionsOf(options) {
  const all = /** @type {Partial<T>} */ (typeof options === "string" ? { encoding: options } : (notAState(options) ?? {}));
  if (all.encoding && !Buffer.isEncoding(all.encoding)) throw wrongValue(`${all.encoding} is no encoding`);
  return all;
}

/**
 * Returns an object as JSON, or a string as it is. JSON.stringify alone makes null of NaN, which removes an attribute,
 * and an empty object of a Map.
 * @param {unknown} object
 * @param {string} what names the argument in errors
 * @param {(name: string, value: unknown) => void} [check] may refuse more of its values
 */
function objectText(object, what, check) {
  if (typeof object === "string") return text(object, what);
  if (typeof object !== "object" || object === null || Array.isArray(object) || isDateOrSnapshot(object)) throw wrongType(`${what} must be an object or a string`);
  return JSON.stringify(object, /** @this {Record<string, unknown>} */ function (name, value) {
    const isNumberless = typeof value === "number" && !Number.isFinite(value);
    const isInvalidDate = value === null && types.isDate(this[name]);
    if (isNumberless || isInvalidDate) throw wrongValue(`${what}: ${name} is ${this[name]}, which JSON does not have`);
    const isOpaque = ["function", "symbol", "bigint"].includes(typeof value) || types.isMap(value) || types.isSet(value);
    if (isOpaque) throw wrongType(`${what}: ${name || "it"} is of a type that JSON does not have`);
    check?.(name, value);
    return value;
  });
}

/** @param {unknown} patch */
const patchText = (patch) => objectText(patch, "patch");

/**
 * Returns a revision as its number, or as a name that the library can look up.
 * @param {api.Revision} revision
 */
function revisionOf(revision) {
  if (typeof revision === "string") return text(revision, "revision");
  if (!types.isDate(revision)) return integer(revision, "revision");
  if (Number.isNaN(revision.getTime())) throw wrongValue("revision is an invalid date");
  return revision.toISOString().replace("Z", "999999Z"); // the end of that millisecond: commits have nanoseconds
}

/**
 * @param {unknown} data
 * @returns {data is api.Pieces}
 */
const isIterableContent = (data) => !isData(data) && (Symbol.iterator in Object(data) || Symbol.asyncIterator in Object(data));

/**
 * Reports whether content is a stream of Node's, or of a package that imitates them.
 * @param {any} data
 * @returns {data is NodeJS.ReadableStream}
 */
const isStream = (data) => isIterableContent(data) && "pipe" in data && "on" in data;

/**
 * Returns the revision and the entity that a write or a removal expects.
 * @param {api.ExpectingNode | null | undefined} options
 * @param {string[]} others the names of the call's other options
 */
function conditionsOf(options, ...others) {
  checkOptions(options, "expectedRevision", "expectedEntity", ...others);
  return [integer(options?.expectedRevision ?? 0, "expectedRevision"), integer(options?.expectedEntity ?? 0, "expectedEntity")];
}

/**
 * Returns the flags, the revision, the entity and the attributes for a file's write.
 * @param {api.WriteOptions & api.WriteStreamOptions} options
 * @param {"flag" | "flags"} flag the name of that option, which differs in fs
 * @returns {WriteArguments}
 */
function writeArguments(options, flag) {
  const flags = writeFlags(options[flag], options);
  const [revision, entity] = conditionsOf(options, flag, "exclusive", "attributes", ...(flag === "flags" ? ["start"] : []));
  const { attributes } = options;
  return [flags, revision, entity, attributes === undefined || attributes === null ? null : objectText(attributes, "attributes")];
}

/**
 * Returns the revision that a rename or a patch expects.
 * @param {api.ExpectingNode | null | undefined} options
 * @param {string[]} others the names of the call's other options
 */
function expectedOf(options, ...others) {
  if (options?.expectedEntity) throw wrongValue("only writes and removals take expectedEntity");
  return conditionsOf(options, ...others)[0];
}

/**
 * Returns the options of stardust_db_merge. The library refuses unknown ones.
 * @param {api.MergeOptions} [options]
 */
function mergeOptions(options) {
  const { since, at, ...others } = plainOptions(options) ?? {};
  /** @param {api.State | undefined} state */
  const name = (state) => {
    if (state === undefined) return undefined;
    return String(isDateOrSnapshot(state) && !types.isDate(state) ? state.revision() : revisionOf(state));
  };
  const latest = since === undefined ? undefined : "latest"; // programs with since rely on a transaction that does not read the whole source
  return objectText({ ...others, signal: undefined, since: name(since), at: name(at ?? latest) }, "options");
}

/**
 * Returns the target and the tag of stardust_db_branch.
 * @param {string} to
 * @param {api.BranchOptions} [options]
 */
function branchArguments(to, options) {
  checkOptions(plainOptions(options), "tag");
  return [text(to, "path"), options?.tag === undefined ? null : text(options.tag, "tag")];
}

/** @param {api.DeleteBranchOptions} [options] */
function deleteBranchFlags(options) {
  checkOptions(plainOptions(options), "force");
  return options?.force ? Flag.FORCE : 0;
}

/** @param {number} [timeout] in milliseconds */
const timeoutOf = (timeout) => (timeout === undefined ? undefined : Number(integer(timeout, "timeout", 0, 2 ** 31 - 1)));

/** @param {api.Page} options */
function pageOf(options) {
  checkReadOptions(options, "after", "limit");
  const { after = "", limit = Number.MAX_SAFE_INTEGER } = options;
  return { after: text(after, "after"), limit: Number(integer(limit, "limit", 1)) };
}

module.exports = {
  branchArguments, bytesOf, checkOptions, checkReadOptions, conditionsOf, deleteBranchFlags, expectedOf, int32, integer, isDateOrSnapshot, isIterableContent, isStream, localPath, mergeOptions, mkdirFlags,
  notAState, objectText, optionsOf, pageOf,
  patchText, plainOptions, renameFlags, revisionOf, rmFlags, text, timeoutOf, writeArguments, wrongType, wrongValue,
};
