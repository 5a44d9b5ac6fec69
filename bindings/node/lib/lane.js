// A bound on the calls that are under way.
"use strict";

const WIDTH = 16;

/** Lets a few calls run at a time. The others wait in order. */
class Lane {
  #running = 0;
  /** @type {Set<(value?: unknown) => void>} */
  #waiting = new Set();
  /** @type {Lane | undefined} */
  #passing;

  /** The lane beside this one, for the calls that wait for no turn. */
  get passing() {
    this.#passing ??= new Lane();
    return this.#passing;
  }

  /** Takes a place at once and returns nothing, or returns a promise of one. */
  enter() {
    if (this.#running === WIDTH) return new Promise((resolve) => this.#waiting.add(resolve));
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
