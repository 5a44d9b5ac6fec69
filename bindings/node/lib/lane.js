// A bound on the calls that are under way.
"use strict";

const WIDTH = 16;

/** Lets a few calls run at a time. The others wait in order. */
class Lane {
  #running = 0;
  /** @type {Set<(value?: unknown) => void>} */
  #waiting = new Set();

  /** Takes a place at once and returns nothing, or returns a promise of one. */
  enter() {
    if (this.#running === WIDTH) return new Promise((resolve) => this.#waiting.add(resolve));
    this.#running++;
  }

  leave = () => {
    const [next] = this.#waiting;
    this.#waiting.delete(next);
    if (next) next();
    else this.#running--;
  };
}

module.exports = { Lane };
