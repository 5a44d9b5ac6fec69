// What goes into a call of the library and what comes out, on this thread or another.
"use strict";

/** @import { KoffiFunction } from "./library.js" */
/** @import * as api from "../stardust" */

const { setImmediate } = require("node:timers/promises");
const { promisify } = require("node:util");
const { notAState, wrongValue } = require("./arguments");
const { StardustError } = require("./errors");
const { Lane } = require("./lane");
const { Format, c } = require("./library");

/**
 * Releases the result of a library call, and returns its document as a value. Throws if the call failed.
 * @param {number} result
 * @returns {any}
 */
function done(result) {
  if (result === 0) return undefined;
  try {
    const error = { status: 0, code: "", operation: "", message: "" };
    const status = c.result_error(result, error);
    const document = c.result_take_document(result);
    const value = document === 0 ? undefined : valueOf(document);
    if (status !== 0) throw new StardustError(error, value);
    return value;
  } finally {
    c.result_release(result);
  }
}

/**
 * Releases a document and returns it as a value.
 * @param {number} document
 */
function valueOf(document) {
  try {
    const out = [""];
    done(c.document_text(document, Format.JSON, out, null));
    return JSON.parse(out[0]);
  } finally {
    c.document_release(document);
  }
}

/**
 * Calls a function that gives a handle or a number through its last argument.
 * @param {KoffiFunction} call
 * @param {unknown[]} values
 */
function output(call, ...values) {
  const out = [0];
  done(call(...values, out));
  return Number(out[0]);
}

/**
 * Refuses a member that JSON.stringify would leave out, so that the library could not refuse it as an unknown option.
 * @param {string} name
 * @param {unknown} value
 */
function refuseFunction(name, value) {
  if (typeof value === "function") throw wrongValue(`${name || "the request"} is a function, which this call does not take; leave it out`);
  return value;
}

/**
 * Returns a new document, or 0 for no request.
 * @param {api.Request} request
 */
function parse(request) {
  if (request === undefined || request === null) return 0;
  const data = Buffer.from(typeof request === "string" ? request : JSON.stringify(notAState(request), refuseFunction));
  return output(c.document_parse, data, data.length, Format.DUST);
}

/**
 * Calls use with the handle of a request as a document, and then releases the document.
 * @template T
 * @param {api.Request} request
 * @param {(document: number) => T} use
 */
function withRequest(request, use) {
  const document = parse(request);
  try {
    return use(document);
  } finally {
    if (document !== 0) c.document_release(document);
  }
}

/**
 * @template T
 * @param {api.Request} request
 * @param {(document: number) => Promise<T>} use
 */
async function withRequestAsync(request, use) {
  const document = parse(request);
  try {
    return await use(document);
  } finally {
    if (document !== 0) c.document_release(document);
  }
}

/**
 * Makes a nonblocking call, and reports whether it succeeded. If not, the caller repeats it on the thread pool.
 * @param {KoffiFunction} call
 * @param {unknown[]} values
 */
function tryNonblocking(call, ...values) {
  const result = call(...values);
  if (result !== 0) c.result_release(result);
  return result === 0;
}

const ANSWERS_IN_A_ROW = 256;
let answers = 0;

/**
 * Returns a result that needed no I/O, but now and then yields to the event loop first. Otherwise a loop that awaits
 * only such results would starve all other work.
 * @template T
 * @param {T} answer
 */
function yieldSometimes(answer) {
  answers = (answers + 1) % ANSWERS_IN_A_ROW;
  return answers === 0 ? setImmediate(answer) : answer;
}

const pool = new Lane(); // koffi refuses more than a fixed number of calls at once

/**
 * Calls a function on a thread of Node's pool, and returns its result.
 * @param {KoffiFunction} call
 * @param {unknown[]} values
 * @returns {Promise<number>}
 */
async function onPool(call, ...values) {
  const place = pool.enter();
  if (place) await place;
  try {
    return await promisify(call.async)(...values);
  } finally {
    values.length = 0; // only now may the buffers that C points into be collected
    pool.leave();
  }
}

/**
 * @param {KoffiFunction} call
 * @param {unknown[]} values
 */
async function doneAsync(call, ...values) {
  return done(await onPool(call, ...values));
}

/**
 * @param {KoffiFunction} call
 * @param {unknown[]} values
 */
async function outputAsync(call, ...values) {
  const out = [0];
  await doneAsync(call, ...values, out);
  return Number(out[0]);
}

module.exports = { tryNonblocking, done, doneAsync, yieldSometimes, onPool, output, outputAsync, valueOf, withRequest, withRequestAsync };
