// Long calls: their callbacks, and how they are stopped.
"use strict";

/** @import * as api from "../stardust" */

const koffi = require("koffi");
const { checkOptions, notAState } = require("./arguments");
const { done, withRequestAsync } = require("./calls");
const { StardustError } = require("./errors");
const { Cancel } = require("./handles");
const { CError, CProgress, ProblemFn, ProgressFn, c } = require("./library");

/**
 * Returns a stardust_watch without callbacks.
 * @param {number} cancel
 */
const silentWatch = (cancel) => ({ progress: null, problem: null, context: null, cancel });

/**
 * Runs a blocking call with callbacks, which are registered with C only during that call.
 * @param {api.Watch | undefined} watch
 * @param {(watch: object) => number} call
 */
function watched(watch, call) {
  checkOptions(watch, "progress", "problem", "cancel");
  const { progress, problem, cancel } = watch ?? {};
  /** @type {unknown[]} */
  const thrown = [];
  /** @type {bigint[]} */
  const registered = [];
  /** @type {(type: koffi.TypeObject, callback: (...values: any[]) => unknown) => unknown} */
  const guard = (type, callback) => {
    const pointer = koffi.register((/** @type {unknown[]} */ ...values) => {
      try {
        return callback(...values) === false ? 1 : 0;
      } catch (error) {
        thrown.push(error);
        return 1;
      }
    }, koffi.pointer(type));
    registered.push(pointer);
    return pointer;
  };
  try {
    const result = call({
      ...silentWatch(cancel ? cancel.handle : 0),
      progress: progress ? guard(ProgressFn, (_, now) => progress(koffi.decode(now, CProgress))) : null,
      problem: problem ? guard(ProblemFn, (_, path, skipped, error) => problem(path, skipped !== 0, new StardustError(koffi.decode(error, CError)))) : null,
    });
    if (thrown.length > 0) {
      c.result_release(result);
      throw thrown[0];
    }
    return done(result);
  } finally {
    registered.forEach((pointer) => koffi.unregister(pointer));
  }
}

/**
 * Runs a call with a cancel handle that follows the options' signal, and a document of the
 * other options. It has no callbacks: they would wait for the event loop, which a blocking
 * close can keep waiting for them.
 * @param {api.Abortable | undefined} options
 * @param {(cancel: number, document: number) => Promise<any>} call
 */
async function abortable(options = {}, call) {
  const { signal, ...others } = notAState(options);
  signal?.throwIfAborted();
  const cancel = new Cancel();
  const abort = () => cancel.now();
  signal?.addEventListener("abort", abort);
  try {
    return await withRequestAsync(others, (document) => call(cancel.handle, document));
  } catch (error) {
    if (error instanceof StardustError && error.status === "canceled") signal?.throwIfAborted();
    throw error;
  } finally {
    signal?.removeEventListener("abort", abort);
    cancel.close();
  }
}

module.exports = { abortable, silentWatch, watched };
