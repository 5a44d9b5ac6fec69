// Databases.
"use strict";

/** @import { KoffiFunction } from "./library.js" */
/** @import * as api from "../stardust" */
/** @import { WriteArguments } from "./arguments" */
/** @import { WithState } from "./snapshot" */
/** @import { TransactionContext } from "./transaction" */

const { pipeline } = require("node:stream/promises");
const { clearTimeout, setTimeout } = require("node:timers");
const {
  branchArguments, bytesOf, checkOptions, checkReadOptions, conditionsOf, deleteBranchFlags, expectedOf, int32, integer, isDateOrSnapshot, isIterableContent, localPath, mergeOptions, mkdirFlags, notAState, optionsOf, patchText,
  plainOptions, renameFlags, revisionOf, rmFlags, text, timeoutOf, writeArguments, wrongType, wrongValue,
} = require("./arguments");
const { done, doneAsync, onPool, output, valueOf, withRequest, withRequestAsync } = require("./calls");
const { trackCommits, trackedSync } = require("./commits");
const { branchesOf, versionOf } = require("./entries");
const { StardustError } = require("./errors");
const { Guard } = require("./guard");
const { Owner, Stream } = require("./handles");
const { Lane } = require("./lane");
const { Flag, c } = require("./library");
const lifetime = require("./lifetime");
const { Lookups } = require("./live");
const { follow } = require("./log");
const { Opened, openAsync, openSync } = require("./opening");
const { Snapshot } = require("./snapshot");
const { writeStream } = require("./streams");
const { Transaction } = require("./transaction");
const { ended, throwIfDropped } = require("./unfinished");
const { View } = require("./view");
const { abortable, silentWatch, watched } = require("./watch");
const { PIECE, Writer } = require("./writer");

const WRITES = ["create", "update", "move", "remove"]; // operations of the objects plugin
// How many entries of the log the first call fetches, and any call at most.
const FIRST_ENTRIES = 32;
const MOST_ENTRIES = 2048;
const SHORTEST_WAIT = 50; // milliseconds; a guest needs a round trip to the holder even if the write lock is free

/** @implements {api.Database} */
class Database extends View {
  /** @type {Promise<void> | undefined} */
  #closing;
  #lane = new Lane();
  #lookups = new Lookups();
  #guard;
  /** @type {(() => void) | undefined} */
  #endLog;

  /**
   * @param {api.LocalPath | Opened} path
   * @param {api.Request} [options]
   */
  constructor(path, options) {
    const { handle, file, log } = path instanceof Opened ? path : openSync(path, options);
    super(handle, (open) => checkClose(c.db_close(open)), "db", lifetime.opened(handle));
    this.#guard = new Guard(file);
    this.#endLog = log && follow(handle, log);
  }

  /** @type {typeof api.Database.open} */
  static async open(path, options) {
    return new Database(await openAsync(path, options));
  }

  /** @type {typeof api.Database.temporary} */
  static async temporary(options) {
    return new Database(await openAsync("", { ...notAState(options), temporary: true }));
  }

  close() {
    const wasOpen = this.handle !== 0;
    if (wasOpen) this.#endLog?.();
    lifetime.closing(this.handle);
    super.close();
    if (wasOpen) throwIfDropped(this);
  }

  async closeAsync() {
    const handle = this.handle;
    this.handle = 0;
    if (handle !== 0) this.#closing = this.#closeWhenSettled(handle);
    await this.#closing;
    if (handle !== 0) throwIfDropped(this);
  }

  /** @param {number} handle */
  async #closeWhenSettled(handle) {
    c.db_leave(handle);
    await Promise.resolve(); // a transaction whose function has just begun is not tracked yet
    await Promise.all([this.settled(), ended(this)]);
    this.#endLog?.();
    lifetime.closing(handle);
    checkClose(await onPool(c.db_close, handle));
  }

  [Symbol.asyncDispose]() {
    return this.closeAsync();
  }

  /**
   * Calls use with a new Writer, and closes that writer afterward.
   * @template T
   * @param {number} handle
   * @param {api.Abortable | undefined} options
   * @param {(writer: Writer) => Promise<T>} use
   * @param {Lane} lane
   */
  async #withWriter(handle, options, use, lane = this.#lane) {
    const writer = new Writer(handle, lane, notAState(options)?.signal, this.#lookups.ended());
    try {
      return await use(writer);
    } finally {
      writer.close();
    }
  }

  /**
   * Makes a write of the library, whose first argument is the database.
   * @param {number} handle
   * @param {api.Abortable | undefined} options
   * @param {KoffiFunction} call
   * @param {unknown[]} values
   */
  #write(handle, options, call, ...values) {
    return this.#withWriter(handle, options, (writer) => writer.call(call, writer.handle, ...values));
  }

  /**
   * Runs a write by path, unless the caller is inside a transaction.
   * @template T
   * @param {string} path
   * @param {(handle: number) => Promise<T>} call
   */
  #writeAtPath(path, call) {
    this.#guard.beforeWrite();
    return this.atPath(path, call);
  }

  /**
   * Runs a long write in a queue of its own, so that it does not hold up short writes.
   * @param {api.Abortable | undefined} options
   * @param {(writer: Writer, document: number) => Promise<any>} call
   */
  async #longWrite(options = {}, call) {
    const { signal, ...others } = notAState(options);
    return this.#withWriter(this.live(), { signal }, (writer) => withRequestAsync(others, (given) => call(writer, given)), new Lane());
  }

  /**
   * Runs a transaction in a queue of its own: the database's queue may be full of writes that wait for this
   * transaction.
   * @template T
   * @param {api.TransactionOptions | undefined} options
   * @param {boolean} isExclusive
   * @param {(writer: Writer, context: TransactionContext) => Promise<T>} run
   */
  #transact(options, isExclusive, run) {
    this.#guard.beforeWrite();
    const message = text(options?.message ?? "", "message");
    /** @param {Writer} writer */
    const guarded = (writer) => this.#guard.during(isExclusive, (enter) => run(writer, { writer, enter, message, withState: this.#snapshotOpener(writer.handle) }));
    return this.track(this.#withWriter(this.live(), options, guarded, new Lane()));
  }

  /**
   * Waits for the write lock, and returns an exclusive batch.
   * @param {Writer} writer
   * @param {number} [timeout] in milliseconds
   * @returns {Promise<number>}
   */
  #exclusiveBatch(writer, timeout) {
    if (timeout === undefined) return writer.callIn(this.#lane, c.db_batch_exclusive, writer.handle, 0, 0, null);
    return writer.call(c.db_batch_exclusive, writer.handle, 0, Math.max(timeout, SHORTEST_WAIT), null); // skips the queue, which has no timeout
  }

  /** @type {api.Database["transaction"]} */
  async transaction(build, options) {
    checkOptions(options, "exclusive", "message", ...(options?.exclusive ? ["timeout"] : []));
    return this.#transact(options, Boolean(options?.exclusive), async (writer, context) => {
      const batch = await (options?.exclusive ? this.#exclusiveBatch(writer, timeoutOf(options.timeout)) : writer.call(c.db_batch, writer.handle, 0, null));
      return (await Transaction.run(batch, context, build)).revision;
    });
  }

  /** @type {api.Database["exclusively"]} */
  async exclusively(build, options = {}) {
    checkOptions(options, "timeout", "message");
    const { value } = await this.#transact(options, true, async (writer, context) =>
      Transaction.run(await this.#exclusiveBatch(writer, timeoutOf(options.timeout)), context, build));
    return value;
  }

  /** @type {api.Database["atomically"]} */
  async atomically(build, options = {}) {
    checkOptions(options, "timeout", "message");
    const timeout = timeoutOf(options.timeout);
    const { value } = await this.#transact(options, true, async (writer, context) => {
      const timer = timeout === undefined ? undefined : setTimeout(writer.abort, timeout);
      try {
        return await Transaction.run(await this.#exclusiveBatch(writer), context, build);
      } finally {
        clearTimeout(timer);
      }
    });
    return value;
  }

  /** @type {api.Database["call"]} */
  call(operation, request) {
    if (!WRITES.includes(operation)) return super.call(operation, request);
    this.#guard.beforeWrite();
    this.#guard.beforeBlocking();
    return trackedSync(this.live(), (handle) => valueOf(withRequest(request, (given) => output(c.db_call, handle, "objects", operation, given))));
  }

  /** @type {api.Database["trackCommits"]} */
  async trackCommits(write) {
    return trackCommits(this.live(), write);
  }

  /** @type {api.Database["callAsync"]} */
  async callAsync(operation, request, options) {
    if (!WRITES.includes(operation)) return super.callAsync(operation, request, options);
    checkOptions(options);
    this.#guard.beforeWrite();
    return this.track(withRequestAsync(request, (given) => this.#write(this.live(), options, c.db_plugin_call, "objects", operation, given)));
  }

  /** @type {api.Database["writeFile"]} */
  async writeFile(path, data, options) {
    const all = optionsOf(options);
    const writeArgs = writeArguments(all, "flag");
    all.signal?.throwIfAborted();
    await this.#writeAtPath(path, async (handle) => {
      if (isIterableContent(data)) return this.#writePieces(handle, path, data, writeArgs, all);
      const bytes = bytesOf(data, all.encoding);
      if (bytes.length <= PIECE) return this.#write(handle, all, c.db_write_file_with_attributes, path, bytes, bytes.length, ...writeArgs);
      return this.#withWriter(handle, all, async (writer) =>
        writer.upload(await writer.createFile(path, writeArgs), [bytes], all));
    });
  }

  /**
   * @param {number} handle
   * @param {string} path
   * @param {api.Pieces} pieces
   * @param {WriteArguments} writeArgs
   * @param {api.ReadOptions} options
   */
  async #writePieces(handle, path, pieces, writeArgs, { encoding, signal }) {
    const writer = new Writer(handle, this.#lane, undefined, this.#lookups.ended());
    const open = () => writer.createFile(path, writeArgs);
    const { stream, outcome } = writeStream(this, path, writer, open, { encoding });
    try {
      await pipeline(pieces, copyPieces, stream, { signal });
    } catch (error) { // an abort ends the pipeline at once, also during the commit
      stream.destroy();
      const made = await outcome();
      if (made !== true) throw made || error;
    }
  }

  /** @type {api.Database["appendFile"]} */
  async appendFile(path, data, options) {
    const all = optionsOf(options);
    await this.writeFile(path, data, { ...all, flag: all.flag ?? "a" });
  }

  /** @type {api.Database["createWriteStream"]} */
  createWriteStream(path, options) {
    const all = optionsOf(options);
    const writeArgs = writeArguments(all, "flags");
    if ("start" in all && all.start) throw wrongValue("start is no option: a file is written from its beginning, or appended to");
    text(path, "path");
    this.#guard.beforeWrite();
    const writer = new Writer(this.handle, this.#lane, undefined, this.#lookups.ended());
    // The stream asks for its file a tick later. By then closeAsync may have begun, which waits for it.
    const opened = this.atPath(path, () => writer.createFile(path, writeArgs));
    return writeStream(this, path, writer, () => opened, all, () => this.#guard.beforeMaintenance()).stream;
  }

  /** @type {api.Database["mkdir"]} */
  async mkdir(path, options) {
    await this.#writeAtPath(path, (handle) => this.#write(handle, options, c.db_make_directory, path, mkdirFlags(options)));
  }

  /** @type {api.Database["rename"]} */
  async rename(from, to, options) {
    await this.#writeAtPath(from, (handle) => this.#write(handle, options, c.db_move_if, from, text(to, "path"), renameFlags(options), expectedOf(options, "exclusive")));
  }

  /** @type {api.Database["rm"]} */
  rm(path, options) {
    return this.#remove(path, rmFlags(options), options, "recursive", "force");
  }

  /** @type {api.Database["rmdir"]} */
  rmdir(path, options) {
    return this.#remove(path, Flag.DIRECTORY, options, "recursive"); // an option of fs; a directory with entries is refused all the same
  }

  /** @type {api.Database["unlink"]} */
  unlink(path, options) {
    return this.#remove(path, 0, options);
  }

  /**
   * @param {string} path
   * @param {number} flags
   * @param {api.ExpectingNode & api.Abortable | undefined} options
   * @param {string[]} others the names of the options that the flags stand for
   */
  async #remove(path, flags, options, ...others) {
    return this.#writeAtPath(path, (handle) => this.#write(handle, options, c.db_remove_if_entity, path, flags, ...conditionsOf(options, ...others)));
  }

  /** @type {api.Database["patch"]} */
  async patch(place, patch, options = {}) {
    if (typeof options !== "object") throw wrongType("options must be an object, such as { expectedRevision }");
    const expected = expectedOf(options);
    this.#guard.beforeWrite();
    return withRequestAsync(patchText(patch), (given) => {
      if (typeof place === "string") return this.atPath(place, (handle) => this.#write(handle, options, c.db_patch_path, place, given, expected));
      return this.track(this.#write(this.live(), options, c.db_patch, integer(place, "entity"), given, expected));
    });
  }

  /** @type {api.Database["history"]} */
  async history(path, options = undefined) {
    checkReadOptions(options);
    return (await this.atPath(path, (handle) => doneAsync(c.db_history, handle, path))).map(versionOf);
  }

  /**
   * Returns a function that opens a snapshot of a revision, passes its handle to a callback, and releases it.
   * @param {number} bound the writer's handle, which stays open while closeAsync waits for the writer
   * @returns {WithState}
   */
  #snapshotOpener(bound) {
    return async (at, signal, use) => {
      if (at === undefined || at === null) return use(0);
      if (at instanceof Snapshot) return use(at.live());
      const given = revisionOf(/** @type {api.Revision} */ (at));
      const mayWait = typeof given === "string" && c.db_is_live(bound);
      const snapshot = mayWait ? await this.#lookups.snapshotOf(bound, given, signal) : output(typeof given === "string" ? c.db_as_of_name : c.db_as_of, bound, given);
      return use(snapshot).finally(() => c.snapshot_release(snapshot));
    };
  }

  /**
   * Runs a long call on the history of a path.
   * @param {string} path
   * @param {api.State | undefined} at
   * @param {api.Abortable | undefined} options
   * @param {(writer: Writer, snapshot: number) => Promise<any>} call
   */
  #historyCall(path, at, options, call) {
    return this.atPath(path, (handle) =>
      this.#withWriter(handle, options, (writer) => this.#snapshotOpener(writer.handle)(at, options?.signal, (snapshot) => call(writer, snapshot)), new Lane()));
  }

  /** @type {api.Database["copy"]} */
  async copy(from, to, options) {
    checkOptions(options, "at", "exclusive", "exact");
    const flags = renameFlags(options) | (options?.exact ? Flag.EXACT : 0);
    this.#guard.beforeWrite();
    await this.#historyCall(from, options?.at, options, (writer, source) => writer.call(c.db_copy, writer.handle, from, text(to, "path"), source, flags, 0));
  }

  /** @type {api.Database["restore"]} */
  async restore(path, at, options) {
    checkOptions(options, "exact");
    const flags = options?.exact ? Flag.EXACT : 0;
    this.#guard.beforeWrite();
    return this.#historyCall(path, requireRevision(at), options, (writer, then) => writer.call(c.db_restore, writer.handle, path, then, flags, 0));
  }

  /**
   * @param {api.State} before
   * @param {api.State | api.DiffOptions} [second]
   * @param {api.DiffOptions} [third]
   */
  async diff(before, second = {}, third = undefined) {
    const isState = isDateOrSnapshot(second) || typeof second !== "object";
    const options = isState ? { ...plainOptions(third), after: second } : second;
    checkReadOptions(options, "after", "path");
    const { after, path = "/", signal } = options;
    return this.#historyCall(path, requireRevision(before), options, (writer, older) =>
      this.#snapshotOpener(writer.handle)(after, signal, (newer) => writer.call(c.db_diff, writer.handle, path, older, newer, 0)));
  }

  /** @type {api.Database["log"]} */
  async *log(path = "/", options = {}) {
    const { before = 0, limit = Number.MAX_SAFE_INTEGER } = plainOptions(options);
    checkReadOptions(options, "before", "limit");
    let end = integer(before, "before", 0);
    let left = integer(limit, "limit", 1);
    for (let size = Math.min(left, FIRST_ENTRIES); size > 0;) {
      const values = [path, end, size, 0];
      /** @type {api.Run[]} */
      const page = await this.#historyCall(path, undefined, options, (writer) => writer.call(c.db_log, writer.handle, ...values));
      left -= page.length;
      size = page.length < size ? 0 : Math.min(left, 4 * size, MOST_ENTRIES);
      end = page.at(-1)?.revision ?? 0;
      yield* page.map((entry) => ({ ...entry, time: new Date(entry.time) }));
    }
  }

  /** @type {api.Database["undo"]} */
  async undo(revision, options = {}) {
    const { path = "/", dryRun } = plainOptions(options);
    checkOptions(options, "path", "dryRun");
    if (!dryRun) this.#guard.beforeWrite();
    const undone = String(revisionOf(revision));
    const call = dryRun ? c.db_take_back_dry_run : c.db_take_back;
    return this.#historyCall(path, undefined, options, (writer) => writer.call(call, writer.handle, path, undone, 0));
  }

  /** @type {api.Database["branch"]} */
  async branch(from, to, options) {
    const values = [...branchArguments(to, options), 0];
    this.#guard.beforeWrite();
    return this.#historyCall(from, undefined, options, (writer) => writer.call(c.db_branch, writer.handle, from, ...values));
  }

  /** @type {api.Database["branches"]} */
  async branches(options) {
    checkOptions(options);
    return branchesOf(await this.#historyCall("/", undefined, options, (writer) => writer.call(c.db_branches, writer.handle, 0)));
  }

  /** @type {api.Database["deleteBranch"]} */
  async deleteBranch(path, options) {
    const flags = deleteBranchFlags(options);
    this.#guard.beforeWrite();
    await this.#historyCall(path, undefined, options, (writer) => writer.call(c.db_delete_branch, writer.handle, path, flags, 0));
  }

  /** @type {api.Database["merge"]} */
  async merge(from, into, options) {
    const values = [text(into, "path"), mergeOptions(options), 0];
    if (!options?.dryRun) this.#guard.beforeWrite();
    return this.#historyCall(from, undefined, options, (writer) => writer.call(c.db_merge, writer.handle, from, ...values));
  }

  snapshot() {
    return new Snapshot(output(c.db_snapshot, this.live()));
  }

  /** @type {api.Database["asOf"]} */
  asOf(revision) {
    const given = revisionOf(revision);
    return new Snapshot(output(typeof given === "string" ? c.db_as_of_name : c.db_as_of, this.live(), given));
  }

  /** @type {api.Database["setTag"]} */
  async setTag(name, revision = "latest", options = {}) {
    this.#guard.beforeWrite();
    text(name, "name");
    checkOptions(options);
    const given = revisionOf(revision);
    await this.track(this.#withWriter(this.live(), options, async (writer) => {
      const mayWait = typeof given === "string" && c.db_is_live(writer.handle);
      const kept = mayWait ? new Snapshot(await this.#lookups.snapshotOf(this.handle, given, options?.signal)) : this.asOf(revision);
      await writer.call(c.db_set_tag, writer.handle, name, kept.revision()).finally(() => kept.close()); // the tag keeps the revision from then on
    }));
  }

  /** @type {api.Database["removeTag"]} */
  async removeTag(name, options) {
    checkOptions(options);
    this.#guard.beforeWrite();
    await this.track(this.#write(this.live(), options, c.db_remove_tag, text(name, "name")));
  }

  /** @type {api.Database["tags"]} */
  async tags() {
    /** @type {{name: string, revision: number, time: string}[]} */
    const tags = await this.track(doneAsync(c.db_tags, this.live()));
    return tags.map((tag) => ({ ...tag, time: new Date(tag.time) }));
  }

  /** @type {api.Database["forget"]} */
  async forget(options) {
    if (!options?.dryRun) this.#guard.beforeMaintenance();
    return this.#longWrite(options, (writer, given) => writer.call(c.db_forget, writer.handle, given, 0));
  }

  /** @type {api.Database["setRetention"]} */
  async setRetention(options) {
    const { signal, ...policy } = notAState(options);
    this.#guard.beforeWrite();
    await this.track(withRequestAsync(policy, (given) => this.#write(this.live(), { signal }, c.db_set_retention, given)));
  }

  /** @type {api.Database["retention"]} */
  async retention() {
    return this.track(doneAsync(c.db_retention, this.live()));
  }

  /** @type {api.Database["removeRetention"]} */
  async removeRetention(options) {
    checkOptions(options);
    this.#guard.beforeWrite();
    await this.track(this.#write(this.live(), options, c.db_remove_retention));
  }

  /** @type {api.Database["erase"]} */
  async erase(path, options) {
    if (!options?.dryRun) this.#guard.beforeWrite();
    return this.atPath(path, () => this.#longWrite(plainOptions(options), (writer, given) => writer.call(c.db_erase, writer.handle, path, given, 0)));
  }

  /** @type {api.Database["changes"]} */
  async changes(after, options = {}) {
    const { path = "/", timeout, signal } = plainOptions(options);
    checkReadOptions(options, "path", "timeout");
    const milliseconds = timeout === undefined ? -1 : integer(timeout, "timeout", 0);
    let given = revisionOf(after);
    const mayWait = this.isConsistent && typeof given === "string" && !/^\s*\d+\s*$/.test(given); // digits may be a cursor
    if (mayWait) given = await this.#lookups.revisionOf(this.live(), String(given), signal);
    const values = [text(path, "path"), typeof given === "string" ? output(c.db_find_revision, this.live(), given) : given, milliseconds, 0];
    const news = await this.#longWrite({ signal }, (writer) => writer.call(c.db_changes, writer.handle, ...values));
    for (const commit of news.commits) commit.time = new Date(commit.time);
    return news;
  }

  /** @type {api.Database["compact"]} */
  async compact(options) {
    checkOptions(options);
    this.#guard.beforeMaintenance();
    return this.#longWrite(options, (writer) => writer.call(c.db_compact, writer.handle, 0));
  }

  /** @type {api.Database["keys"]} */
  async keys() {
    return doneAsync(c.db_keys, this.live());
  }

  /** @type {api.Database["addPassphrase"]} */
  async addPassphrase(passphrase, label = "") {
    this.#guard.beforeMaintenance();
    return doneAsync(c.db_add_passphrase, this.live(), text(passphrase, "passphrase"), text(label, "label"));
  }

  /** @type {api.Database["addRecipient"]} */
  async addRecipient(recipient) {
    this.#guard.beforeMaintenance();
    return doneAsync(c.db_add_recipient, this.live(), text(recipient, "recipient"));
  }

  /** @type {api.Database["removeKey"]} */
  async removeKey(number) {
    this.#guard.beforeMaintenance();
    await doneAsync(c.db_remove_key, this.live(), int32(number, "number"));
  }

  upload() {
    return new Stream(output(c.db_plugin_stream_open, this.live(), "objects", "upload", 0));
  }

  /** @type {api.Database["open"]} */
  open(request) {
    return new Stream(withRequest(request, (given) => output(c.db_plugin_stream_open, this.live(), "objects", "open", given)));
  }

  /** @type {api.Database["put"]} */
  put(data) {
    const upload = this.upload();
    try {
      upload.write(data);
      return upload.finish();
    } finally {
      upload.close();
    }
  }

  /** @type {api.Database["info"]} */
  info() {
    return done(c.db_info(this.live()));
  }

  holdWrites() {
    this.#guard.beforeBlocking();
    return new Owner(output(c.db_hold_writes, this.live(), 0), c.hold_release);
  }

  /** @type {api.Database["backup"]} */
  backup(path, watch) {
    watched(watch, (w) => c.db_backup(this.live(), localPath(path), w));
  }

  /** @type {api.Database["backupAsync"]} */
  async backupAsync(path, options) {
    checkOptions(options);
    return abortable(options, (cancel) => doneAsync(c.db_backup, this.live(), localPath(path), silentWatch(cancel)));
  }

  /** @type {api.Database["check"]} */
  check(watch) {
    return watched(watch, (w) => c.db_check(this.live(), w));
  }

  /** @type {api.Database["checkAsync"]} */
  async checkAsync(options) {
    checkOptions(options);
    return abortable(options, (cancel) => doneAsync(c.db_check, this.live(), silentWatch(cancel)));
  }

  /** @type {api.Database["import"]} */
  import(from, into = 0, options, watch) {
    this.#guard.beforeWrite();
    this.#guard.beforeBlocking();
    const { call, target } = importTo(into);
    return trackedSync(this.live(), (handle) => withRequest(options, (given) => watched(watch, (w) => call(handle, localPath(from), target, given, w))));
  }

  /** @type {api.Database["importAsync"]} */
  async importAsync(from, into = 0, options) {
    this.#guard.beforeWrite();
    return this.#longWrite(options, (writer, given) => {
      const { call, target } = importTo(into);
      return writer.call(call, writer.handle, localPath(from), target, given, null);
    });
  }
}

/**
 * Throws the error of stardust_db_close, except that for unfinished files. unfinished.js reports those, since it also
 * knows the streams that were collected or are being destroyed.
 * @param {number} result
 */
function checkClose(result) {
  try {
    done(result);
  } catch (error) {
    if (!(error instanceof StardustError) || error.reason !== "not_finished") throw error;
  }
}

/**
 * Yields a copy of each piece. A stream writes a piece later, when a generator may have filled its buffer again.
 * @param {Iterable<any> | AsyncIterable<any>} pieces
 */
async function* copyPieces(pieces) {
  for await (const piece of pieces) yield ArrayBuffer.isView(piece) ? Buffer.from(bytesOf(piece)) : piece;
}

/**
 * Refuses a missing revision, which would stand for the latest.
 * @param {api.State} at
 */
function requireRevision(at) {
  if (at === undefined || at === null) throw wrongType("revision must be a number, a string, a Date or a snapshot");
  return at;
}

/**
 * Returns the library's function for an import into a path or an entity, and that function's argument.
 * @param {api.Place} into
 */
function importTo(into) {
  if (typeof into === "string") return { call: c.db_import_path, target: text(into, "into") };
  return { call: c.db_import, target: integer(into, "into") };
}

module.exports = { Database, Snapshot };
