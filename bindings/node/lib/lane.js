// A bound on the calls that are under way.
"use strict";

const MAX_RUNNING = 16;

/** Lets a few calls run at a time. The others wait in order. */
class Lane {
  #running = 0;
  /** @type {Set<(value?: unknown) => void>} */
  #waiting = new Set();
  /** @type {Lane | undefined} */
  #passing;

  /** A second lane, for calls that need no write lock and so must not queue behind those that do. */
  get passing() {
    this.#passing ??= new Lane();
    return this.#passing;
  }

  /** Takes a free slot and returns undefined, or returns a promise that resolves when the caller has a slot. */
  enter() {
    if (this.#running === MAX_RUNNING) return new Promise((resolve) => this.#waiting.add(resolve));
    this.#running++;
  }

  /** @param {unknown} [news] is what the promise of the next one resolves to */
  leave = (news) => {
    const [next] = this.#waiting;
    this.#waiting.delete(next);
    if (next) next(news);
    else this.#running--;
  };
}

module.exports = { Lane };
