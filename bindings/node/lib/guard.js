// Notices the writes that a program makes on a database beside its own transaction.
"use strict";

const { AsyncLocalStorage } = require("node:async_hooks");
const { wrongValue } = require("./arguments");

/** @typedef {{guard: Guard, isExclusive: boolean, isBuilding: boolean, hasWarned: boolean}} Scope of one transaction */
/** @typedef {<T>(build: () => Promise<T>) => Promise<T>} Enter runs the program's part of a transaction */

/**
 * The transactions whose functions have led to the code that is running.
 * @type {AsyncLocalStorage<Scope[]>}
 */
const entered = new AsyncLocalStorage();
/** @type {Set<Scope>} */
const underWay = new Set();

const enclosingTransactions = () => entered.getStore()?.filter((scope) => scope.isBuilding) ?? [];

/** Checks the writes of one database for deadlocks. Each check throws ERR_INVALID_ARG_VALUE for a write that would wait for its own caller. */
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

  /** Checks an ordinary write. Inside a transaction it warns once, since the write could pass for one of its edits. */
  beforeWrite() {
    this.beforeMaintenance();
    const scope = enclosingTransactions().findLast(({ guard }) => guard === this);
    if (!scope || scope.hasWarned) return;
    scope.hasWarned = true;
    process.emitWarning("this write is no part of the open transaction, and stays if that fails; make it on tx of: db.transaction((tx) => …)", {
      type: "OutsideTransactionWarning", code: "STARDUST_OUTSIDE_TRANSACTION",
    });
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
    const scope = { guard: this, isExclusive, isBuilding: false, hasWarned: false };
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
