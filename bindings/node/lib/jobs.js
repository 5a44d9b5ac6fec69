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
let seen = 0; // how many jobs of the process had ended at the last look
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
    settle(result);
    if (!isOnPool) look();
  });
}

/** @param {number} job */
function settle(job) {
  const resolve = jobs.get(job);
  const result = [job];
  if (!resolve || c.result_poll(result) === 0) return;
  jobs.delete(job);
  lastEvent = performance.now();
  resolve(result[0]);
}

/**
 * Returns the jobs to poll after the count of ended jobs has grown. Those are all, if the library cannot tell which.
 * @param {number} before
 * @returns {Iterable<number>}
 */
function endedSince(before) {
  if (seen - before >= jobs.size) return jobs.keys();
  const ended = Array.from({ length: seen - before }, (_, index) => c.jobs_ended(before + 1 + index));
  return ended.includes(0) ? jobs.keys() : ended;
}

function look() {
  clearTimeout(timer);
  const before = seen;
  seen = Number(c.jobs_wait(0, 0));
  for (const job of endedSince(before)) settle(job);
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
