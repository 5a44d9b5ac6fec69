// Databases and their snapshots.
"use strict";

/** @import * as api from "../stardust" */

const { pipeline } = require("node:stream/promises");
const { bytesOf, int32, integer, isData, localPath, optionsOf, text, writeFlags } = require("./arguments");
const { done, doneAsync, output, outputAsync, withRequest, withRequestAsync } = require("./calls");
const { StardustError } = require("./errors");
const { Owner, Stream } = require("./handles");
const { Flag, c } = require("./library");
const { writeStream } = require("./streams");
const { View, entryOf } = require("./view");
const { abortable, silentWatch, watched } = require("./watch");

const PLUGINS = { plugins: { objects: {} } };

/** @implements {api.Snapshot} */
class Snapshot extends View {
  /** @param {number} handle */
  constructor(handle) {
    super(handle, c.snapshot_release, "snapshot");
  }

  revision() {
    return output(c.snapshot_revision, this.live());
  }
}

/** What Database.open hands to the constructor in place of a path. */
class Opened {
  /** @param {number} handle */
  constructor(handle) {
    this.handle = handle;
  }
}

/** @implements {api.Database} */
class Database extends View {
  /** @type {Promise<void> | undefined} */
  #closing;

  /**
   * @param {api.LocalPath | Opened} path
   * @param {api.Request} options
   */
  constructor(path, options = PLUGINS) {
    const handle = path instanceof Opened ? path.handle : withRequest(options, (given) => output(c.db_open, localPath(path), given));
    super(handle, (open) => done(c.db_close(open)), "db");
  }

  /** @type {typeof api.Database.open} */
  static async open(path, options) {
    const handle = await withRequestAsync({ ...PLUGINS, ...options }, (given) => outputAsync(c.db_open, localPath(path), given));
    return new Database(new Opened(handle));
  }

  async closeAsync() {
    const handle = this.handle;
    this.handle = 0;
    if (handle !== 0) this.#closing = this.settled().then(() => doneAsync(c.db_close, handle));
    await this.#closing;
  }

  [Symbol.asyncDispose]() {
    return this.closeAsync();
  }

  /** @type {api.Database["writeFile"]} */
  async writeFile(path, data, options) {
    const { encoding, flag, signal } = optionsOf(options);
    const flags = writeFlags(flag);
    signal?.throwIfAborted();
    await this.atPath(path, async (handle) => {
      if (!isData(data) && (Symbol.iterator in Object(data) || Symbol.asyncIterator in Object(data))) {
        const open = () => outputAsync(c.db_create_file, handle, path, flags);
        return pipeline(data, writeStream(path, open, { encoding }), { signal });
      }
      const bytes = bytesOf(data, encoding);
      return doneAsync(c.db_write_file, handle, path, bytes, bytes.length, flags);
    });
  }

  /** @type {api.Database["appendFile"]} */
  async appendFile(path, data, options) {
    await this.writeFile(path, data, { flag: "a", ...optionsOf(options) });
  }

  /** @type {api.Database["createWriteStream"]} */
  createWriteStream(path, options) {
    const all = optionsOf(options);
    const flags = writeFlags(all.flags);
    const open = () => this.atPath(path, (handle) => outputAsync(c.db_create_file, handle, path, flags));
    return writeStream(text(path, "path"), open, all);
  }

  /** @type {api.Database["mkdir"]} */
  async mkdir(path, { recursive } = {}) {
    await this.atPath(path, (handle) => doneAsync(c.db_make_directory, handle, path, recursive ? Flag.RECURSIVE : Flag.EXCLUSIVE));
  }

  /** @type {api.Database["rename"]} */
  async rename(from, to) {
    await this.atPath(from, (handle) => doneAsync(c.db_move, handle, from, text(to, "path"), 0));
  }

  /** @type {api.Database["rm"]} */
  async rm(path, { recursive, force } = {}) {
    try {
      await this.#remove(path, recursive ? Flag.RECURSIVE : 0);
    } catch (error) {
      if (!(force && error instanceof StardustError && error.code === "ENOENT")) throw error;
    }
  }

  /** @type {api.Database["rmdir"]} */
  rmdir(path) {
    return this.#remove(path, Flag.DIRECTORY);
  }

  /** @type {api.Database["unlink"]} */
  unlink(path) {
    return this.#remove(path, 0);
  }

  /**
   * @param {string} path
   * @param {number} flags
   */
  #remove(path, flags) {
    return this.atPath(path, (handle) => doneAsync(c.db_remove, handle, path, flags));
  }

  /** @type {api.Database["history"]} */
  async history(path) {
    return (await this.atPath(path, (handle) => doneAsync(c.db_history, handle, path))).map(entryOf);
  }

  snapshot() {
    return new Snapshot(output(c.db_snapshot, this.live()));
  }

  /** @type {api.Database["asOf"]} */
  asOf(revision) {
    return new Snapshot(output(c.db_as_of, this.live(), integer(revision, "revision")));
  }

  /** @type {api.Database["forget"]} */
  forget(options) {
    return abortable(options, (cancel, given) => doneAsync(c.db_forget, this.live(), given, cancel));
  }

  /** @type {api.Database["compact"]} */
  compact(options) {
    return abortable(options, (cancel) => doneAsync(c.db_compact, this.live(), cancel));
  }

  /** @type {api.Database["keys"]} */
  async keys() {
    return doneAsync(c.db_keys, this.live());
  }

  /** @type {api.Database["addPassphrase"]} */
  async addPassphrase(passphrase, label = "") {
    return doneAsync(c.db_add_passphrase, this.live(), text(passphrase, "passphrase"), text(label, "label"));
  }

  /** @type {api.Database["addRecipient"]} */
  async addRecipient(recipient) {
    return doneAsync(c.db_add_recipient, this.live(), text(recipient, "recipient"));
  }

  /** @type {api.Database["removeKey"]} */
  async removeKey(number) {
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
    return new Owner(output(c.db_hold_writes, this.live(), 0), c.hold_release);
  }

  /** @type {api.Database["backup"]} */
  backup(path, watch) {
    watched(watch, (w) => c.db_backup(this.live(), localPath(path), w));
  }

  /** @type {api.Database["backupAsync"]} */
  backupAsync(path, options) {
    return abortable(options, (cancel) => doneAsync(c.db_backup, this.live(), localPath(path), silentWatch(cancel)));
  }

  /** @type {api.Database["check"]} */
  check(watch) {
    return watched(watch, (w) => c.db_check(this.live(), w));
  }

  /** @type {api.Database["checkAsync"]} */
  checkAsync(options) {
    return abortable(options, (cancel) => doneAsync(c.db_check, this.live(), silentWatch(cancel)));
  }

  /** @type {api.Database["import"]} */
  import(from, into = 0, options, watch) {
    return withRequest(options, (given) => watched(watch, (w) => c.db_import(this.live(), localPath(from), integer(into, "into"), given, w)));
  }

  /** @type {api.Database["importAsync"]} */
  importAsync(from, into = 0, options) {
    return abortable(options, (cancel, given) =>
      doneAsync(c.db_import, this.live(), localPath(from), integer(into, "into"), given, silentWatch(cancel)));
  }
}

module.exports = { Database, Snapshot };
