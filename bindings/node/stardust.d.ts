// Stardust, an object database in one file.
//
//   const db = await Database.open("notes.stardust");
//   await db.writeFile("/lists/todo.txt", "Buy milk");
//   console.log(await db.readdir("/lists"), await db.history("/lists/todo.txt"));
//   await db.closeAsync();
//
// What returns a promise or one of Node's streams answers from memory, or works on another thread. The rest
// blocks, as the calls of fs that end in Sync do. stardust.h has the rules and reports of each call.

/// <reference types="node" />
import type { Readable, Writable } from "node:stream";

/** A value as JSON has it, or DUST text. */
export type Request = string | object | null | undefined;
/** A string is stored as UTF-8. */
export type Data = string | ArrayBufferView | ArrayBufferLike;
/** Content that comes piece by piece, as from a Readable. */
export type Pieces = Iterable<string | Uint8Array> | AsyncIterable<string | Uint8Array>;
export type LocalPath = string | URL;
export type Integer = number | bigint;
/** A path in the database, or an entity. */
export type Place = string | Integer;
/** A number, "latest", a tag, or a time for the last commit by then: a Date, or text such as "2 days ago". */
export type Revision = Integer | string | Date;
/** The tree at a revision. */
export type State = Revision | Snapshot;
/** Values as JSON has them, by name. An integer beyond 2^53 is read rounded. */
export type Attributes = Record<string, any>;
export type Tag = { name: string; revision: number; time: Date };
export type Digest = { "#sha256": string };
export type Published = { digest: Digest; size: number; deduplicated: boolean };
export type Report = Record<string, any>;
export type Key = { number: number; kind: "passphrase" | "age"; label: string };

/** The options that imports and exports share. */
export type TransferOptions = {
  workers?: number;
  /** Patterns as in gitignore, for paths that are neither copied nor removed. */
  exclude?: string[];
  /** Removes from the target what the source lacks, unless that looks like a mistake. */
  delete?: boolean;
  /** Like delete, and also removes what is excluded. */
  deleteExcluded?: boolean;
  /** Says that a source without files is no mistake. */
  allowEmpty?: boolean;
  /** Also refuses an import into a directory that another host imports into. Otherwise that is in the report's warnings. */
  strict?: boolean;
};

/** A file or directory. */
export interface Entry {
  entity: number;
  parent: number;
  revision: number;
  name: string;
  /** Only stat gives "symlink". In a listing, a link is a file. */
  kind: "file" | "directory" | "symlink";
  /** In bytes. */
  size: number;
  /** Only a file has one. */
  digest?: Digest;
  isFile(): boolean;
  isDirectory(): boolean;
  /** These are always false. */
  isBlockDevice(): boolean;
  isCharacterDevice(): boolean;
  isFIFO(): boolean;
  isSocket(): boolean;
  isSymbolicLink(): boolean;
}

/** An entry of a listing. */
export interface Dirent extends Entry {
  /** The path of its directory. */
  parentPath: string;
}

export interface Stats extends Entry {
  /** The time that an import kept, else that of the revision, if it is known. */
  mtime?: Date;
  /** That time in milliseconds since 1970, with a fraction. */
  mtimeMs?: number;
}

/** An entry as it was from the revision since, up to until; that is 0 while it lasts. */
export interface Version extends Entry {
  path: string;
  since: number;
  until: number;
  removed: boolean;
  time?: Date;
}

/**
 * Conditions on attributes, which must all hold. A value must equal the attribute, or an element of it. An object is matched
 * member by member. Put a value from a request under $eq, where an object is no operator. Null and undefined are refused; use $exists.
 * A Date stands for the text that a write stores. A string is DUST.
 */
export type Filter = Record<string, any> | string;

/** The operators that stand under an attribute's name. Beside the names, $or and $and take an array of filters. */
export type Operator = "$eq" | "$ne" | "$gt" | "$gte" | "$lt" | "$lte" | "$in" | "$nin" | "$all" | "$exists" | "$icontains";

/** A filter without an unknown operator. A call infers Shape, which has only the names, from its argument. */
export type CheckedFilter<Shape> = Record<string, any> & {
  [Name in keyof Shape]?: Name extends "$or" | "$and" ? readonly unknown[] & Branches<Shape[Name]>
    : Name extends "$nin" | "$all" ? readonly unknown[]
    : Name extends Operator ? unknown
    : Name extends `$${string}` ? never
    : string extends Name ? unknown
    : Condition<Shape[Name]>;
};
type Branches<Shapes> = { [Index in keyof Shapes]: CheckedFilter<Shapes[Index]> };
type Condition<Shape> = unknown extends Shape ? any : CheckedFilter<Shape> | string | number | boolean | Date | readonly unknown[];

/** A value of an attribute, and the number of entries that have it. An integer beyond 2^53 is rounded. */
export type Facet = { value: string | number | boolean; count: number };

/** All conditions must hold. */
export interface FindOptions extends Abortable {
  /** Makes find search the paths that were removed or moved away, by their last version. It takes no orderBy or after. */
  deleted?: boolean;
  /** Conditions as a person types them, such as "year>=2020". */
  where?: string | string[];
  /** A pattern such as "*.pdf". */
  name?: string;
  /** The same, in any case. */
  iname?: string;
  /** A pattern for the path, in which two stars stand for any number of directories. */
  pathPattern?: string;
  kind?: "file" | "directory" | "symlink";
  /** In bytes. */
  minSize?: number;
  maxSize?: number;
  /** An entry's digest, or its first 8 to 64 digits. */
  digest?: string | Digest;
  /** A revision after which the entry has changed. */
  since?: number;
  /** An attribute, "$name", "$size" or "$modified", with "-" in front for the reverse order. Without it, the matches are in the order of their paths. */
  orderBy?: string;
  limit?: number;
  /** The cursor of the match to continue after. */
  after?: string;
  omitAttributes?: boolean;
  /** The only attributes that the matches have. Conditions and the order may use others. */
  select?: string | readonly string[];
}

/** An entry that find has found. */
export interface Match extends Entry {
  /** Only of a deleted path: a revision that has it, the one that took it away, and whether that was a removal. */
  since?: number;
  until?: number;
  removed?: boolean;
  path: string;
  /** The mtime that stat gives, if it is known. */
  modified?: Date;
  /** Absent with omitAttributes. */
  attributes: Attributes;
  cursor: string;
}

export interface OpenOptions {
  readOnly?: boolean;
  mustExist?: boolean;
  /** How many milliseconds to wait for another writer; 5000 by default. */
  lockTimeout?: number;
  /** False waits for a running serve, mount or watch, instead of writing through it. */
  guest?: boolean;
  /** Lets any number of processes and threads write the file at once. */
  shared?: boolean;
  /** Applies the policy of setRetention in the background. Of several processes that ask for it, one does the work. */
  maintain?: boolean;
  /** Gets the library's messages, a moment after they arise. */
  log?: (entry: LogEntry) => unknown;
  /** In bytes. */
  memoryBudget?: number;
  compression?: "none" | "zstd";
  /** Lets reads by path go by the checksums of blocks, which is far quicker for a part of a large file. */
  checksumReads?: boolean;
  /** A new file gets all these keys, and any one opens it. */
  encryption?: { passphrase?: string; identities?: string[]; recipients?: string[]; optional?: boolean };
  /** Makes the database at a URL if there is none. Without it, a mistyped URL is an error. */
  create?: boolean;
  /** A bucket's credentials and endpoint, such as key, secret and endpoint_url. By default they come from the environment. */
  storageOptions?: Record<string, unknown>;
  /** How many bytes of a URL this machine caches, for all processes together; 10 GiB by default. */
  cacheSize?: number;
  /** For how many milliseconds a request to a bucket is retried; 60000 by default. */
  outageTimeout?: number;
}

/**
 * A call that is aborted rejects with the signal's reason. A write has then changed nothing. If it may have
 * been made, it rejects with the reason "unknown_outcome" instead. AbortSignal.timeout gives it a deadline.
 */
export interface Abortable {
  signal?: AbortSignal;
}

export interface TransactionOptions extends Abortable {
  /** Describes the commit in the log. */
  message?: string;
  /**
   * Waits for its turn, as SQLite's BEGIN IMMEDIATE does. All other writers of this machine then wait until it ends, so it
   * meets no conflict from them. If its function ends an earlier stream, that fails with ERR_INVALID_ARG_VALUE.
   * So does a write that blocks, such as call or import, from anywhere in this thread.
   */
  exclusive?: boolean;
  /**
   * For how many milliseconds an exclusive transaction waits for its turn. It then rejects with the reason "timed_out".
   * Without it, the reason is "writes_held", after 30 seconds behind one other transaction.
   */
  timeout?: number;
}

export interface RetryOptions extends Pick<TransactionOptions, "signal" | "message"> {
  /** For how many milliseconds the whole transaction may take, with its wait for a turn. It then rejects with the status "canceled". */
  timeout?: number;
}

export type LogEntry = { time: Date; level: "debug" | "info" | "warn" | "error"; message: string };

/** The rules that say which revisions stay. */
export interface Policy {
  keepLast?: number;
  keepHourly?: number;
  keepDaily?: number;
  keepWeekly?: number;
  keepMonthly?: number;
  keepYearly?: number;
  /** A length of time, such as "30d". */
  keepWithin?: string;
  unnamed?: boolean;
}

export interface ForgetOptions extends Policy, Abortable {
  /** The ids of series to end first. The report lists the series. */
  endSeries?: string[];
  dryRun?: boolean;
}

export interface EraseOptions extends Abortable {
  /** Accepts a path that no revision has, and still erases what an expiry or an earlier erase has left. */
  ifExists?: boolean;
  dryRun?: boolean;
  /** Leaves the bytes to the next compact, for many erases in a row. */
  noCompact?: boolean;
}

/** What an erase took, and what it left. */
export interface Erased {
  paths: string[];
  bytes: number;
  /** What the database's file still has. The path and revision are those of another file. */
  stays: { reason: "shared" | "unnamed" | "namesake" | "in_use" | "uncompacted" | "set_aside"; message: string; path?: string; revision?: number; bytes?: number }[];
  /** The replicas, which keep their copies until a push and a gc. */
  places: string[];
  policies: string[];
}

/** What a commit did to one node. */
export interface Change extends Pick<Entry, "entity" | "kind" | "size"> {
  action: "created" | "changed" | "moved" | "removed" | "patched";
  path: string;
  /** Where a node that moved was. */
  from?: string;
}

/**
 * How a node differs between two revisions. One that is "patched" has the names of its attributes that differ.
 * One that is "changed" names only a program's own and the tags.
 */
export type Difference = Change & { attributes?: string[] };

export type DiffOptions = Abortable & { after?: State; path?: string };

/** What an undo has changed. commit is the revision that it made, or the last of several. */
export type Outcome = { commit: number; changes: Difference[] };

export interface BranchOptions extends Abortable {
  /** The tag that records the branch. Without one, the library chooses it. */
  tag?: string;
}

export interface MergeOptions extends Abortable {
  /** The revision of the source to merge, by default the latest. */
  at?: State;
  /** Relative paths at and beneath which the target stays as it is. */
  skip?: string[];
  /** Describes the commit in the log. */
  message?: string;
  /** Finds the changes or the conflicts, and changes nothing. */
  dryRun?: boolean;
  /** A revision of the source to begin at, in place of the last merge. Such a merge is not remembered. */
  since?: State;
}

/** What a merge has changed. commit is 0 if it made none, and at is the revision of the source that it merged. */
export type Merged = Outcome & { at: number };

export interface DeleteBranchOptions extends Abortable {
  /** Also discards unmerged changes. */
  force?: boolean;
}

/** A copy of a directory that Database.branch has made. */
export interface Branch {
  path: string;
  /** The tag that records the branch. */
  tag: string;
  /** The target of its last merge, or else its origin. It is empty if that is unknown or gone. */
  target: string;
  created: Date;
  /** How many files and directories a merge would change, or report as conflicts. */
  unmerged: number;
}

/** An entry of the log: a commit, or the commits of one command from first to revision. */
export interface Run {
  revision: number;
  first: number;
  time: Date;
  /** The first 1000 of total. */
  changes: Change[];
  total: number;
  message?: string;
  author?: string;
  command?: string;
  /** The tags that name it. Those of branches are left out. */
  tags?: string[];
  /** The merges that it made. A path is empty if no kept revision tells it. */
  merges?: { source: string; target: string }[];
}

/** at has the original, by default the present tree. exclusive requires that the target is free. */
export type CopyOptions = Abortable & { at?: State; exclusive?: boolean };

export interface Commit {
  revision: number;
  time: Date;
  changes: Change[];
  /** Counts the nodes that an erase took, anywhere. */
  erased: number;
}

/** The commits that a wait has found, and the revision to wait after next. With the cursor in its place, changes notices a restore. */
export type News = { revision: number; cursor?: number; commits: Commit[] };
/** A part of a listing: at most limit entries behind the name after, which need not exist. */
export type Page = { after?: string; limit?: number };

/** As in fs: w replaces, a appends, and x refuses a file that exists. */
export type WriteFlag = "w" | "wx" | "a" | "ax";
export type ReadOptions = Abortable & { encoding?: BufferEncoding | null };
/** A write fails with the reason "stale_revision" unless its node has this revision. 0 allows any. */
export type Expecting = { expectedRevision?: Integer };
/**
 * It also fails unless its node is this entity. All files of one commit have the same revision, and
 * the move of a directory can bring another of them to the path.
 */
export type ExpectingNode = Expecting & { expectedEntity?: Integer };
/** Each member replaces the file's attribute of that name in the same commit, and null removes it. The others stay. */
export type WithAttributes = { attributes?: Attributes | string };
/** exclusive is the x of the flag. An option that a call does not take fails with ERR_INVALID_ARG_VALUE. */
export type WriteOptions = ReadOptions & ExpectingNode & WithAttributes & { flag?: WriteFlag; exclusive?: boolean };
/** start and end are offsets in bytes, both included. */
export type ReadStreamOptions = ReadOptions & { start?: number; end?: number; highWaterMark?: number };
export type WriteStreamOptions = ReadOptions & ExpectingNode & WithAttributes & { flags?: WriteFlag; exclusive?: boolean; highWaterMark?: number };
/** The encoding is that of the names, unless they come with their types. */
export type ReaddirOptions = { withFileTypes?: boolean; recursive?: boolean; encoding?: BufferEncoding | "buffer" | null };

/** What the streams of fs have too. The close of a stream that writes is its end. */
export type FileStream = { close(callback?: (error?: Error | null) => void): void };
export type ReadStream = Readable & FileStream & { bytesRead: number };
export type WriteStream = Writable & FileStream & { bytesWritten: number };

export type Progress = Record<"directories" | "files" | "chunks" | "totalChunks" | "bytes" | "totalBytes", number>;

/** A callback stops its call by returning false, or by throwing, which is thrown. */
export interface Watch {
  progress?: (now: Progress) => unknown;
  problem?: (path: string, skipped: boolean, error: StardustError) => unknown;
  cancel?: Cancel;
}

export class StardustError extends Error {
  /** Such as "not_found" or "conflict". */
  status: string;
  /** Tells errors of one status apart, such as "name_taken"; it may be empty. */
  reason: string;
  /** Of a call by path what fs would say, such as "ENOENT"; of other calls the reason. */
  code: string;
  operation: string;
  /** Of a call by path. */
  path?: string;
  /** Of a long call that was stopped. Of a transaction, it has the path of the edit and its number from 1. */
  report?: Report;
}

/** Must be closed, by close or a using declaration. */
export interface Owner {
  /** The C library's, and 0 once it is closed. */
  handle: number;
  close(): void;
  [Symbol.dispose](): void;
}

export interface Cancel extends Owner {}
export class Cancel {
  now(): void;
}

/** An upload or a reader of a payload. */
export interface Stream extends Owner {}
export class Stream {
  private constructor();
  write(data: Data): void;
  /** Publishes what was written. */
  finish(): Published;
  /** Returns up to length bytes; fewer only at the end. */
  read(length: number): Buffer;
  readAt(length: number, offset: Integer): Buffer;
  /** whence is 0 for the start, 1 for the position and 2 for the end. */
  seek(offset: Integer, whence?: number): number;
  size(): number;
}

/** The reads of a database, a snapshot and a transaction. Paths begin at the root, with or without a slash. */
export interface Reader {
  readFile(path: string, options: BufferEncoding | (ReadOptions & { encoding: BufferEncoding })): Promise<string>;
  readFile(path: string, options?: ReadOptions | null): Promise<Buffer>;
  /** Returns a file's content, and the revision that a write which depends on it should expect. */
  readVersion(path: string): Promise<{ content: Buffer; revision: number }>;
  /** Reads the content that the file has when the stream opens it. */
  createReadStream(path: string, options?: BufferEncoding | ReadStreamOptions): ReadStream;
  stat(path: string): Promise<Stats>;
  /** Returns the target of a symbolic link. Reading a link as a file rejects with the reason "is_link". */
  readlink(path: string): Promise<string>;
  exists(path: string): Promise<boolean>;
  readdir(path: string, options: ReaddirOptions & { withFileTypes: true }): Promise<Dirent[]>;
  readdir(path: string, options: "buffer" | (ReaddirOptions & { encoding: "buffer" })): Promise<Buffer[]>;
  readdir(path?: string, options?: BufferEncoding | (ReaddirOptions & { withFileTypes?: false }) | null): Promise<string[]>;
  /** Yields a directory's entries in the order of their names. All are of one revision. */
  list(path?: string, options?: Page): AsyncGenerator<Dirent, void>;
  /** Yields all that is beneath a directory, each directory before its entries. All is of one revision. */
  walk(path?: string): AsyncGenerator<Dirent & { path: string }, void>;
  /** Yields the entries at and beneath a path whose attributes match a filter. All are of one revision. */
  find<const Shape>(path?: string, filter?: CheckedFilter<Shape> | string | null, options?: FindOptions): AsyncGenerator<Match, void>;
  /** Returns the number of all entries that find would yield. It ignores orderBy and limit, and takes only the revision from after. */
  count<const Shape>(path?: string, filter?: CheckedFilter<Shape> | string | null, options?: FindOptions): Promise<number>;
  /**
   * Returns the values that an attribute has among the matches of find, the commonest first. Each element of an array is a value, and an
   * entry counts once for each value. Null and objects are left out. limit is the number of values: by default and at most 1000.
   */
  facets<const Shape>(attribute: string, path?: string, filter?: CheckedFilter<Shape> | string | null, options?: FindOptions): Promise<Facet[]>;
}

/** What a database and a snapshot have in common. */
export interface View extends Reader, Owner {
  /** Returns all attributes of a file or directory. */
  attributes(place: Place): Promise<Attributes>;
  /** Runs an operation of the objects plugin. */
  call(operation: string, request: Request): any;
  callAsync(operation: string, request: Request, options?: Abortable): Promise<any>;
  /** Copies a file or directory to a directory of the operating system. */
  export(place: Place, to: LocalPath, options?: Request, watch?: Watch): Report;
  exportAsync(place: Place, to: LocalPath, options?: Abortable & TransferOptions & { replace?: boolean }): Promise<Report>;
}

/** The tree at a revision. */
export interface Snapshot extends View {}
export class Snapshot {
  private constructor();
  revision(): number;
  /**
   * Downloads files, and all beneath directories, with few requests. Any process of this machine then reads them from its cache.
   * The option cacheSize must have room for them. It blocks the event loop, as export does.
   */
  prefetch(paths?: string | string[], watch?: Watch): void;
  prefetchAsync(paths?: string | string[], options?: Abortable): Promise<void>;
}

/**
 * The edits of a transaction. They take effect at its commit, in the order of their calls, and each sees
 * those before it. One that fails ends the transaction. It cannot append.
 *
 * Its reads see one revision, with its own edits. The commit fails with the reason "stale_revision" if
 * another writer has changed what they saw. Finish reading a stream before the callback ends.
 *
 * Its writes read their sources at once, as those of a database do. A read sees the earlier writes of its path, and so waits
 * for their sources. So does any later edit. A source that reads the transaction sees it without the file that is being written.
 */
export interface Transaction extends Reader, Pick<Database, "writeFile" | "copy" | "mkdir" | "rename" | "rm" | "rmdir" | "unlink"> {
  attributes(path: string): Promise<Attributes>;
  /**
   * Stores a file whose content the database already has, and makes missing directories. digest is that of a put, an upload or
   * another file, or its 64 digits. The transaction rejects with the reason "not_published" if there is no such content.
   */
  writePublished(path: string, digest: Digest | string, options?: Omit<WriteOptions, "encoding">): Promise<void>;
  /**
   * Adds the edits of Database.merge. The target is as this transaction sees it.
   * Without `at` and `since`, the transaction must not have edited the source, and its commit conflicts if another writer has.
   * Conflicts reject, but do not end the transaction. Make the same change in the target, or skip the path, and merge again.
   */
  merge(from: string, into: string, options?: MergeOptions): Promise<Merged>;
  /** Adds the edits of Database.branch. If the transaction has edited from, it cannot go on to edit the branch. */
  branch(from: string, to: string, options?: BranchOptions): Promise<void>;
  /** Returns the branches as this transaction sees them. unmerged leaves out its own edits of a branch. */
  branches(): Promise<Branch[]>;
  /** Adds the edits of Database.deleteBranch. The transaction's own merges count. */
  deleteBranch(path: string, options?: DeleteBranchOptions): Promise<void>;
  /** A number in place of the options is the expected revision. */
  patch(path: string, patch: Attributes | string, options?: Expecting | Integer): Promise<void>;
  /** Refuses the transaction unless a node still has a revision, as for a file that was only read. */
  require(path: string, revision: Integer): Promise<void>;
  /** Refuses the transaction if anything has a path. */
  requireFree(path: string): Promise<void>;
}

export interface Database extends View {}
export class Database {
  /** Opens a database's file, and makes it if it is missing. It also takes a bucket's URL, such as s3://lab/store. */
  static open(path: LocalPath, options?: OpenOptions): Promise<Database>;
  /** Opens a new database for a test, which is removed when it is closed. */
  static temporary(options?: OpenOptions): Promise<Database>;
  /** Blocks. Options that are given must enable the plugin: { plugins: { objects: {} } }. */
  constructor(path: LocalPath, options?: Request);
  /**
   * Closes it after the promises of calls by path have settled, and write streams that were ended. Other streams and long calls fail.
   * It waits for open transactions too, so the function of one must not wait for it.
   *
   * If write streams were neither ended nor destroyed, it closes and then rejects with the reason "not_finished", as close throws.
   * The error's report has their paths. A process that exits with such a stream, and has not closed the database, exits with 1.
   */
  closeAsync(): Promise<void>;
  [Symbol.asyncDispose](): Promise<void>;

  /**
   * Commits the edits that build makes as one revision, and returns it: 0 if nothing changed. If build throws, nothing changes.
   * A write that build makes on the database, and not on its argument, fails with ERR_INVALID_ARG_VALUE, except put and upload.
   */
  transaction(build: (transaction: Transaction) => unknown, options?: TransactionOptions): Promise<number>;
  /** As transaction with the option exclusive, but returns what build does. It calls build once. */
  exclusively<T>(build: (transaction: Transaction) => T | PromiseLike<T>, options?: Omit<TransactionOptions, "exclusive">): Promise<T>;
  /** As exclusively, but the timeout limits the whole transaction. */
  atomically<T>(build: (transaction: Transaction) => T | PromiseLike<T>, options?: RetryOptions): Promise<T>;
  /** Stores a file, with missing directories, in one commit. */
  writeFile(path: string, data: Data | Pieces, options?: BufferEncoding | WriteOptions): Promise<void>;
  appendFile(path: string, data: Data, options?: BufferEncoding | WriteOptions): Promise<void>;
  /**
   * Commits the file before "finish". A stream that is destroyed changes nothing, unless it was ended and its commit can no longer
   * be stopped: then it finishes, without an error. One that is neither ended nor destroyed changes nothing, and closing the database fails.
   * pipeline rejects for its own signal even if the stream finishes, so give the signal to the stream.
   */
  createWriteStream(path: string, options?: BufferEncoding | WriteStreamOptions): WriteStream;
  mkdir(path: string, options?: Abortable & { recursive?: boolean }): Promise<void>;
  /** exclusive refuses to replace anything. */
  rename(from: string, to: string, options?: Abortable & Expecting & { exclusive?: boolean }): Promise<void>;
  /** Removes in one commit. History keeps what is removed. */
  rm(path: string, options?: Abortable & ExpectingNode & { recursive?: boolean; force?: boolean }): Promise<void>;
  rmdir(path: string, options?: Abortable & ExpectingNode): Promise<void>;
  unlink(path: string, options?: Abortable & ExpectingNode): Promise<void>;
  /**
   * Changes attributes by a merge patch (RFC 7396) in one commit, and returns them all: null removes
   * a member, objects merge, and anything else replaces. A string is DUST. With expectedRevision,
   * the patch is refused unless the node still has that revision.
   */
  patch(place: Place, patch: Attributes | string, options?: Abortable & Expecting): Promise<Attributes>;

  /** Returns the versions that a path had, the oldest first. asOf(version.since) shows one. */
  history(path: string): Promise<Version[]>;
  /**
   * Copies a file or directory with its attributes, and makes missing directories. No content is read or stored.
   * Files that are at the copy's paths are overwritten, and others stay. As in a write, they keep those of a program's attributes
   * that the original lacks. exact removes what the original lacks, so that the target equals it.
   *
   * If a file and a directory are in each other's way, it commits the rest and then rejects with the reason "other_kind".
   * A transaction's copy makes all of its changes or none.
   */
  copy(from: string, to: string, options?: CopyOptions & { exact?: boolean }): Promise<void>;
  /**
   * Gives a path the content and attributes that it had, as a new commit. Files and attributes that were added since stay, unless exact is true.
   * Without exact, a file and a directory may be in each other's way. It then commits the rest, and rejects with the reason "other_kind".
   * The error's report has the counts, and the paths that were left out in conflicts.
   */
  restore(path: string, at: State, options?: Abortable & { exact?: boolean }): Promise<{ created: number; changed: number; unchanged: number }>;
  /** Returns what differs at and beneath a path between two revisions, in the order of the paths. after is by default the latest. */
  diff(before: State, options?: DiffOptions): Promise<Difference[]>;
  diff(before: State, after: State, options?: Omit<DiffOptions, "after">): Promise<Difference[]>;
  /** Yields what has changed a path or anything beneath it, the newest first. It begins before the revision before. */
  log(path?: string, options?: Abortable & { before?: Integer; limit?: number }): AsyncGenerator<Run, void>;
  /**
   * Takes back, by a new commit, what an entry of the log did at and beneath a path. Later work elsewhere stays. It rejects with the
   * reason "changed_since" if a later commit has changed the same thing, or with "nothing_to_undo". Nothing has changed then,
   * and the error's report.conflicts has all paths. After the reason "partly_undone", call it again.
   * "latest" is the newest entry of log(path). A tag or a time is refused: restore goes back to those.
   * With dryRun, it resolves or rejects in the same way, and changes nothing.
   */
  undo(revision: Integer | "latest", options?: Abortable & { path?: string; dryRun?: boolean }): Promise<Outcome>;
  /**
   * Calls write, and returns the revisions that it has made in this database, the oldest first. Each write, stream and transaction
   * that it begins and awaits adds one, which undo takes. A write that changes nothing adds none.
   */
  trackCommits(write: () => unknown): Promise<number[]>;
  /** Copies a directory for a later merge, and returns the revision. It rejects with EEXIST if the path or a given tag exists. */
  branch(from: string, to: string, options?: BranchOptions): Promise<number>;
  /**
   * Does to the directory into what was done to the branch from since its last merge, in one commit. If both have changed the same thing,
   * nothing changes, and it rejects with the reason "changed_since". The error's report.conflicts has all relative paths, and report.details
   * says what each side did. If into cannot take the branch, the reason is "no_base" or "catch_up", and the message says what to do.
   */
  merge(from: string, into: string, options?: MergeOptions): Promise<Merged>;
  /** Returns the branches in the order of their paths. */
  branches(options?: Abortable): Promise<Branch[]>;
  /** Removes a branch's directory and its tag. Without force, unmerged changes reject with the reason "unmerged". */
  deleteBranch(path: string, options?: DeleteBranchOptions): Promise<void>;
  snapshot(): Snapshot;
  asOf(revision: Revision): Snapshot;
  /** Names a revision, the latest by default, which forget then keeps. A tag that exists is moved. */
  setTag(name: string, revision?: Revision, options?: Abortable): Promise<void>;
  removeTag(name: string, options?: Abortable): Promise<void>;
  /** Returns the tags in the order of their names. */
  tags(): Promise<Tag[]>;
  /** Drops for good the revisions that no rule keeps. */
  forget(options: ForgetOptions): Promise<Report>;
  /** Stores the policy that the option maintain applies. Without keepWithin, that also keeps every state of the last day. */
  setRetention(policy: Policy & Abortable): Promise<void>;
  retention(): Promise<Policy | null>;
  removeRetention(options?: Abortable): Promise<void>;
  /** Removes a file or directory from every revision, and its bytes from the database's file. The path is literal.
   * If data stays in another file, it does the rest, and rejects with the reason incomplete and the report. */
  erase(path: string, options?: EraseOptions): Promise<Erased>;
  /**
   * Waits until any process has changed something at or beneath a path, after a revision. When the timeout is over, in
   * milliseconds, it has no commits. It rejects with the reason "forgotten" if changes were missed, since their revisions are gone.
   */
  changes(after: Revision, options?: Abortable & { path?: string; timeout?: number }): Promise<News>;
  /** Gives free space back to the file system. */
  compact(options?: Abortable): Promise<Report>;

  /** Returns the keys that open the file; a plain one has none. */
  keys(): Promise<Key[]>;
  addPassphrase(passphrase: string, label?: string): Promise<Key>;
  addRecipient(recipient: string): Promise<Key>;
  removeKey(number: number): Promise<void>;

  /** Begins a payload without a name. */
  upload(): Stream;
  /** Opens the payload of { digest }. */
  open(request: Request): Stream;
  /** Publishes bytes as one payload without a name. */
  put(data: Data): Published;

  info(): Report;
  /** Refuses all writes until the hold is closed. */
  holdWrites(): Owner;
  backup(path: LocalPath, watch?: Watch): void;
  backupAsync(path: LocalPath, options?: Abortable): Promise<void>;
  /** Verifies the whole file. Damage is in the report, and is no error. */
  check(watch?: Watch): Report;
  checkAsync(options?: Abortable): Promise<Report>;
  /** Copies a directory of the operating system into one of the database, the root by default. A missing path is made. */
  import(from: LocalPath, into?: Place, options?: Request, watch?: Watch): Report;
  importAsync(from: LocalPath, into?: Place, options?: Abortable & TransferOptions & { host?: string; series?: string; followLinks?: boolean; message?: string; attributes?: Attributes }): Promise<Report>;
}

/** Returns the version of the C library's interface. */
export function abiVersion(): number;
/** Returns how many handles of the C library are open, for tests that look for leaks. */
export function liveHandles(): number;
