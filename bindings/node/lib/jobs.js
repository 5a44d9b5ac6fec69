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

// In milliseconds: how long a thread of the pool waits for jobs, and the longest pause between polls after that.
const POOL_WAIT = 20;
const LONGEST_PAUSE = 50;

/** @type {Map<number, (result: number) => void>} */
const jobs = new Map();
let endedCount = 0; // how many jobs of the process had ended at the last poll
let lastEvent = 0;
let isOnPool = false;
/** @type {NodeJS.Timeout | undefined} */
let timer;

/**
 * Returns a promise of a call's final result. If the call started a background job, it resolves when the job ends.
 * @param {number} result
 * @returns {Promise<number>}
 */
function outcome(result) {
  return new Promise((resolve) => {
    jobs.set(result, resolve);
    lastEvent = performance.now();
    settle(result);
    if (!isOnPool) pollJobs();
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
 * Returns the jobs to poll after the count of ended jobs has grown. It returns all jobs if the library cannot tell
 * which have ended.
 * @param {number} before
 * @returns {Iterable<number>}
 */
function endedSince(before) {
  if (endedCount - before >= jobs.size) return jobs.keys();
  const ended = Array.from({ length: endedCount - before }, (_, index) => c.jobs_ended(before + 1 + index));
  return ended.includes(0) ? jobs.keys() : ended;
}

function pollJobs() {
  clearTimeout(timer);
  const before = endedCount;
  endedCount = Number(c.jobs_wait(0, 0));
  for (const job of endedSince(before)) settle(job);
  if (jobs.size === 0 || isOnPool) return;
  const quiet = performance.now() - lastEvent;
  if (quiet >= POOL_WAIT) {
    timer = setTimeout(pollJobs, Math.min(quiet / 10, LONGEST_PAUSE));
    return;
  }
  isOnPool = true;
  onPool(c.jobs_wait, endedCount, POOL_WAIT).finally(() => {
    isOnPool = false;
    pollJobs();
  });
}

module.exports = { outcome };
