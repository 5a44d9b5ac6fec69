// Passes a database's log on to a callback. The library logs on its own threads, and within commits, where
// JavaScript cannot run. So a timer fetches the messages.
"use strict";

/** @import * as api from "../stardust" */

const { clearInterval, setInterval } = require("node:timers");
const { done } = require("./calls");
const { c } = require("./library");

const POLL = 250; // milliseconds between two fetches of messages

/**
 * Passes a database's log messages to a callback as they appear. Returns a function that stops this; call it before
 * closing the handle.
 * @param {number} handle of a database
 * @param {(entry: api.LogEntry) => unknown} log
 */
function follow(handle, log) {
  function fetch() {
    for (const entry of done(c.db_take_log(handle)) ?? []) {
      queueMicrotask(() => log({ ...entry, time: new Date(entry.time) })); // an exception of the callback must not fail an open or a close
    }
  }
  const timer = setInterval(fetch, POLL).unref();
  fetch();
  return () => {
    clearInterval(timer);
    fetch();
  };
}

module.exports = { follow };
