// Refuses the writes that a program makes on a database beside its own transaction.
"use strict";

const { AsyncLocalStorage } = require("node:async_hooks");
const { wrongValue } = require("./arguments");

/** @typedef {{guard: Guard, isExclusive: boolean, isBuilding: boolean}} Scope of one transaction */
/** @typedef {<T>(build: () => Promise<T>) => Promise<T>} Enter runs the program's part of a transaction */

/**
 * The transactions whose functions have led to the code that is running.
 * @type {AsyncLocalStorage<Scope[]>}
 */
const entered = new AsyncLocalStorage();
/** @type {Set<Scope>} */
const underWay = new Set();

const enclosingTransactions = () => entered.getStore()?.filter((scope) => scope.isBuilding) ?? [];

/** Checks the writes of one database. Each check throws ERR_INVALID_ARG_VALUE for a write that it refuses. */
class Guard {
  #file;

  /** @param {string | symbol} file is the same for the databases that share their turns */
  constructor(file) {
    this.#file = file;
  }

  /** @param {Scope} scope */
  #blocksWrites = (scope) => scope.isExclusive && scope.guard.#file === this.#file;

  /** Checks a maintenance write, such as compact, which cannot be part of a transaction. */
  beforeMaintenance() {
    if (enclosingTransactions().some(this.#blocksWrites)) throw wrongValue("this write would wait for its caller's exclusive transaction; make it on tx, or after the transaction");
  }

  /** Checks an ordinary write. Inside a transaction it could pass for one of the edits, but would stay if the transaction failed. */
  beforeWrite() {
    this.beforeMaintenance();
    if (enclosingTransactions().some(({ guard }) => guard === this)) {
      throw wrongValue("this write would not be part of the open transaction; make it on tx of: db.transaction((tx) => …), or after the transaction");
    }
  }

  /** Checks a write that stops the event loop, and so every transaction of this thread. */
  beforeBlocking() {
    if ([...underWay].some(this.#blocksWrites)) throw wrongValue("this write would block the thread of an exclusive transaction, and wait for that; use a call that returns a promise");
  }

  /**
   * Runs a transaction, from its wait for a turn to its last commit.
   * @template T
   * @param {boolean} isExclusive
   * @param {(enter: Enter) => Promise<T>} run
   */
  async during(isExclusive, run) {
    const scope = { guard: this, isExclusive, isBuilding: false };
    underWay.add(scope);
    try {
      return await run((build) => {
        scope.isBuilding = true;
        return entered.run([...enclosingTransactions(), scope], build).finally(() => {
          scope.isBuilding = false;
        });
      });
    } finally {
      underWay.delete(scope);
      if (underWay.size === 0) entered.disable(); // an enabled AsyncLocalStorage slows all promises of the program
    }
  }
}

module.exports = { Guard };
