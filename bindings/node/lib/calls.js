// What goes into a call of the library and what comes out, on this thread or another.
"use strict";

/** @import { KoffiFunction } from "koffi" */
/** @import * as api from "../stardust" */

const { setImmediate } = require("node:timers/promises");
const { promisify } = require("node:util");
const { StardustError } = require("./errors");
const { Lane } = require("./lane");
const { Format, c } = require("./library");

/**
 * Ends a result and returns its document as a value.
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
 * Returns a new document, or 0 for no request.
 * @param {api.Request} request
 */
function parse(request) {
  if (request === undefined || request === null) return 0;
  const data = Buffer.from(typeof request === "string" ? request : JSON.stringify(request));
  return output(c.document_parse, data, data.length, Format.DUST);
}

/**
 * Lends a request as a document.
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
 * Makes a call that waits for nothing, and reports whether it has succeeded. If not, make it again on the pool.
 * @param {KoffiFunction} call
 * @param {unknown[]} values
 */
function atOnce(call, ...values) {
  const result = call(...values);
  if (result !== 0) c.result_release(result);
  return result === 0;
}

const ANSWERS_IN_A_ROW = 256;
let answers = 0;

/**
 * Returns an answer from memory, now and then a turn of the event loop later. A loop that awaits only such would starve it.
 * @template T
 * @param {T} answer
 */
function fairly(answer) {
  answers = (answers + 1) % ANSWERS_IN_A_ROW;
  return answers === 0 ? setImmediate(answer) : answer;
}

const pool = new Lane(); // koffi refuses more than a fixed number of calls at once

/**
 * Calls a function on a thread of Node's pool, and returns what it does.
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

module.exports = { atOnce, done, doneAsync, fairly, onPool, output, outputAsync, valueOf, withRequest, withRequestAsync };
