// Waits for the library's jobs, which are writes that go on in the background.
//
// A write may wait long for its commit, and must not keep a thread of Node's pool meanwhile. So all
// jobs share one wait there, which notices the end of any at once. When none has ended for a moment,
// a timer takes its place.
"use strict";

const { performance } = require("node:perf_hooks");
const { clearTimeout, setTimeout } = require("node:timers");
const { onPool } = require("./calls");
const { c } = require("./library");

// In milliseconds.
const POOL_WAIT = 20;
const LONGEST_PAUSE = 50;

/** @type {Map<number, (result: number) => void>} */
const jobs = new Map();
let lastEvent = 0;
let isOnPool = false;
/** @type {NodeJS.Timeout | undefined} */
let timer;

/**
 * Returns the result of a call that may have given a job.
 * @param {number} result
 * @returns {Promise<number>}
 */
function outcome(result) {
  return new Promise((resolve) => {
    jobs.set(result, resolve);
    lastEvent = performance.now();
    if (isOnPool) settle(result, resolve);
    else look();
  });
}

/**
 * @param {number} job
 * @param {(result: number) => void} resolve
 */
function settle(job, resolve) {
  const result = [job];
  if (c.result_poll(result) === 0) return;
  jobs.delete(job);
  lastEvent = performance.now();
  resolve(result[0]);
}

function look() {
  clearTimeout(timer);
  const seen = c.jobs_wait(0, 0);
  for (const [job, resolve] of jobs) settle(job, resolve);
  if (jobs.size === 0 || isOnPool) return;
  const quiet = performance.now() - lastEvent;
  if (quiet >= POOL_WAIT) {
    timer = setTimeout(look, Math.min(quiet / 10, LONGEST_PAUSE));
    return;
  }
  isOnPool = true;
  onPool(c.jobs_wait, seen, POOL_WAIT).finally(() => {
    isOnPool = false;
    look();
  });
}

module.exports = { outcome };
