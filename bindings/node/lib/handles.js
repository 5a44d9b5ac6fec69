// The objects that are little more than a handle.
"use strict";

/** @import * as api from "../stardust" */

const { bytesOf, int32, integer } = require("./arguments");
const { done, output } = require("./calls");
const { closed } = require("./errors");
const { c } = require("./library");

/** @implements {api.Owner} */
class Owner {
  #end;

  /**
   * @param {number} handle
   * @param {(handle: number) => unknown} end
   */
  constructor(handle, end) {
    this.handle = handle;
    this.#end = end;
  }

  /** Returns the handle, unless it is closed. */
  live() {
    if (this.handle === 0) throw closed(`the ${this.constructor.name.toLowerCase()} is closed`);
    return this.handle;
  }

  close() {
    const handle = this.handle;
    this.handle = 0;
    if (handle !== 0) this.#end(handle);
  }

  [Symbol.dispose]() {
    this.close();
  }
}

/** @implements {api.Cancel} */
class Cancel extends Owner {
  constructor() {
    super(c.cancel_new(), c.cancel_release);
  }

  now() {
    c.cancel_now(this.handle);
  }
}

/** @implements {api.Stream} */
class Stream extends Owner {
  /** @param {number} handle */
  constructor(handle) {
    super(handle, c.stream_close);
  }

  /** @type {api.Stream["write"]} */
  write(data) {
    const bytes = bytesOf(data);
    done(c.stream_write(this.live(), bytes, bytes.length));
  }

  /** @type {api.Stream["finish"]} */
  finish() {
    return done(c.stream_finish(this.live()));
  }

  /** @type {api.Stream["read"]} */
  read(length) {
    const buffer = this.#buffer(length);
    return buffer.subarray(0, output(c.stream_read, this.live(), buffer, buffer.length));
  }

  /** @type {api.Stream["readAt"]} */
  readAt(length, offset) {
    const buffer = this.#buffer(length);
    return buffer.subarray(0, output(c.stream_read_at, this.live(), buffer, buffer.length, integer(offset, "offset")));
  }

  /** @param {number} length */
  #buffer(length) {
    return Buffer.alloc(Math.min(integer(length, "length", 0), this.size() + 1));
  }

  /** @type {api.Stream["seek"]} */
  seek(offset, whence = 0) {
    return output(c.stream_seek, this.live(), integer(offset, "offset"), int32(whence, "whence"));
  }

  size() {
    return output(c.stream_size, this.live());
  }
}

/**
 * Returns a registry that releases a handle once its object is collected. To release a handle twice does no harm.
 * @param {(handle: number) => unknown} release
 * @returns {FinalizationRegistry<number>}
 */
function releaseWhenCollected(release) {
  // The engine must get a function of JavaScript. Node 24 would call a native one also after it has unloaded koffi, and crash.
  return new FinalizationRegistry((handle) => release(handle));
}

module.exports = { Cancel, Owner, Stream, releaseWhenCollected };
