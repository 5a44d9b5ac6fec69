// A client of stardust serve, for browsers and Node.js 26 or later. Its types are
// those of the server's OpenAPI document.
import type { components, paths } from './schema.d.ts';

type Schemas = components['schemas'];
export type Digest = Schemas['Digest'];
export type Node = Schemas['Record'];
export type TimedNode = Schemas['TimedRecord'];
export type Version = Schemas['Version'];
export type Change = Schemas['Change'];
export type Commit = Schemas['Commit'];
export type Entry = Schemas['Entry'];
export type Listing = Schemas['Listing'];
export type Deletion = Schemas['Deletion'];
export type Share = Schemas['Share'];
export type Found = Schemas['Found'];
export type Facet = Schemas['Facet'];
export type Suggestion = Schemas['Suggestion'];
export type Info = Schemas['Info'];
export type Outline = Schemas['Outline'];
export type GrowthPoint = Schemas['GrowthPoint'];
export type Sharing = Schemas['Sharing'];
export type Meanwhile = Schemas['Meanwhile'];
export type Transaction = Schemas['Transaction'];
export type Unfinished = Schemas['Unfinished'];
/** A node's attributes by name, or a merge patch of them. */
export type Attributes = Record<string, unknown>;

// The operations of docs/reference/objects.md, with their members and results.
type ObjectsPath = Extract<keyof paths, `/v1/objects/${string}`>;
export type Operation = ObjectsPath extends `/v1/objects/${infer Name}` ? Name : never;
type Post<Name extends Operation> = paths[`/v1/objects/${Name}`]['post'];
type JSONOf<T> = T extends { content: { 'application/json': infer Body } } ? Body : never;
export type OperationRequest<Name extends Operation> = JSONOf<NonNullable<Post<Name>['requestBody']>>;
export type OperationResult<Name extends Operation> = Post<Name>['responses'] extends { 200: infer Answer } ? JSONOf<Answer> : void;

/** What a server says is wrong. */
export class Problem extends Error {
  /** The HTTP status; 0 when no answer came. */
  readonly http: number;
  /** The status of docs/reference/objects.md, such as not_found. */
  readonly status: string;
  /** What the status means here, such as name_taken. */
  readonly code: string;
  /** The conflicts of a refused takeBack. */
  readonly report?: Schemas['ConflictReport'];
  /** What has changed since the revision that a refused request has seen. */
  readonly meanwhile?: Meanwhile;

  constructor(http: number, document?: Partial<Schemas['Problem']> | null) {
    super(document?.message ?? `the server returned ${http}`);
    this.name = 'Problem';
    this.http = http;
    this.status = document?.status ?? '';
    this.code = document?.code ?? '';
    if (document?.report) this.report = document.report;
    if (document?.meanwhile) this.meanwhile = document.meanwhile;
  }
}

export interface Options {
  /** Sent with every request. */
  token?: string;
  /** Sent with every request, when there is no token. */
  user?: string;
  password?: string;
  /** Does the requests; globalThis.fetch when it is left out. */
  fetch?: typeof fetch;
}

export interface ReadOptions {
  /** The revision to read at; the present when it is left out. */
  at?: number;
  /** The first byte, and how many. */
  offset?: number;
  length?: number;
  signal?: AbortSignal;
}

export interface WriteOptions {
  /** Refuses to write a file that is there. */
  isNew?: boolean;
  /** Refuses to write a file that has another content than this SHA-256. */
  replaces?: string;
  /** Is stored as the file's modification time. */
  modified?: Date;
  /** Are set in the same commit. A null member removes an attribute. */
  attributes?: Attributes;
  signal?: AbortSignal;
}

/** Conditions on attributes, such as { owner: 'ada', year: { $gte: 2020 } }. docs/reference/queries.md has the rules. */
export type Filter = Record<string, any>;

/** The operators that stand under an attribute's name. Beside the names, $or and $and take an array of filters. */
export type Operator = '$eq' | '$ne' | '$gt' | '$gte' | '$lt' | '$lte' | '$in' | '$nin' | '$all' | '$exists' | '$icontains';

/** A filter without an unknown operator. A call infers Shape, which has only the names, from its argument. */
export type CheckedFilter<Shape> = Record<string, any> & {
  [Name in keyof Shape]?: Name extends '$or' | '$and' ? readonly unknown[] & Branches<Shape[Name]>
    : Name extends '$nin' | '$all' ? readonly unknown[]
    : Name extends Operator ? unknown
    : Name extends `$${string}` ? never
    : string extends Name ? unknown
    : Condition<Shape[Name]>;
};
type Branches<Shapes> = { [Index in keyof Shapes]: CheckedFilter<Shapes[Index]> };
type Condition<Shape> = unknown extends Shape ? any : CheckedFilter<Shape> | string | number | boolean | Date | readonly unknown[];

export interface FindOptions {
  /** Conditions as a person types them, such as 'year>=2020'. */
  where?: string[];
  /** The time zone of typed conditions, such as Europe/Berlin; the server's when it is left out. */
  zone?: string;
  /** A part of the name, or a pattern with * or ?. */
  name?: string;
  /** Texts that must each be in the name or in an attribute, in any case. */
  words?: string[];
  /** Words ignore accents, and = and != in where accept an accent whether it is composed or decomposed. */
  looseAccents?: boolean;
  kind?: 'file' | 'directory' | 'symlink';
  /** An attribute, $name, $size or $modified, with - in front for the reverse. */
  orderBy?: string;
  /** The largest number of matches; all when it is left out. */
  limit?: number;
  /** A revision, a tag or a time; the present when it is left out. */
  at?: number | string;
  signal?: AbortSignal;
}

export type SearchBoxOptions = Pick<FindOptions, 'at' | 'zone' | 'looseAccents' | 'signal'> & {
  /** What is no condition is words rather than a name, and conditions find only files. */
  asWords?: boolean;
};

export interface IntoOptions {
  /** Adds a number to a name that is taken, as in 'a (2).txt', instead of refusing. */
  freeNames?: boolean;
}

export interface ListingOptions {
  /** A revision, a tag or a time; the present when it is left out. */
  at?: number | string;
  sort?: 'name' | 'size' | 'time';
  descending?: boolean;
  offset?: number;
  limit?: number;
  /** Asks for names alone. */
  names?: boolean;
  /** Asks for the position of this name. */
  find?: string;
  /** Asks for these attributes of each entry. */
  select?: string[];
  signal?: AbortSignal;
}

type Query = Record<string, string | string[] | number | boolean | undefined>;
const tus = { 'Tus-Resumable': '1.0.0' };
const pageSize = 1000;

/** Speaks to one database of one server. Its paths are names divided by slashes. */
export class Stardust {
  readonly #base: string;
  readonly #fetch: typeof fetch;
  readonly #headers: Record<string, string> = {};

  /** @param server the database's address, such as http://127.0.0.1:8080/ */
  constructor(server: string, options: Options = {}) {
    this.#base = new URL(server).href.replace(/\/*$/, '/');
    this.#fetch = options.fetch ?? ((input, init) => globalThis.fetch(input, init));
    if (options.token) this.#headers['Authorization'] = `Bearer ${options.token}`;
    else if (options.user) this.#headers['Authorization'] = `Basic ${base64(`${options.user}:${options.password ?? ''}`)}`;
  }

  /** What the database holds and what this client may do. */
  info(): Promise<Info> { return this.#json('v1/info'); }

  /** Opens a file, a range of it, or a payload by {@link open}. */
  async read(path: string, options: ReadOptions = {}): Promise<Response> {
    return this.#bytes(address('files', path, { at: options.at }), options);
  }

  /** One page of a directory: the entries whose names follow after. */
  async page(path: string, options: { at?: number; times?: boolean; after?: string | undefined; limit?: number; signal?: AbortSignal } = {}): Promise<TimedNode[]> {
    const { at, times, after, limit } = options;
    return await this.#json<TimedNode[] | null>(address('files', path, { at, times, after, limit }), signalOf(options)) ?? [];
  }

  /** Lists one revision of a directory in name order, page by page. By a share link, each page shows the latest state. */
  async *list(path: string, options: { at?: number; times?: boolean } = {}): AsyncGenerator<TimedNode> {
    let at = options.at;
    for (let after: string | undefined; ;) {
      const answer = await this.request(address('files', path, { at, times: options.times, after, limit: pageSize }), {});
      const page = await answer.json() as TimedNode[] | null ?? [];
      at = Number(answer.headers.get('Stardust-At') ?? at ?? 0);
      yield* page;
      after = page.at(-1)?.name;
      if (page.length < pageSize) return;
    }
  }

  /** Any part of a directory, in an order for people. */
  async listing(path: string, options: ListingOptions = {}): Promise<Listing> {
    const { at, sort, descending, offset, limit, names, find, select } = options;
    return this.#json(address('listing', path, { at, sort, descending, offset, limit, names, find, select }), signalOf(options));
  }

  /** Some paths within a directory, as one stream. */
  async archiveOf(directory: string, paths: string[], format: 'tar' | 'zip', at?: number): Promise<Response> {
    return this.request(address('archive', directory, { format, at }), { method: 'POST', body: new URLSearchParams({ only: JSON.stringify(paths) }) });
  }

  /** A directory and everything beneath it, as one stream. */
  async archive(path: string, format: 'tar' | 'zip', at?: number): Promise<Response> {
    return this.request(address('files', path, { format, at }));
  }

  /** Writes a file whole, or leaves everything as it was. */
  async write(path: string, body: BodyInit, options: WriteOptions = {}): Promise<Node> {
    const stream = body instanceof ReadableStream ? { duplex: 'half' } : {}; // which fetch asks for
    return this.#json(address('files', path, { attributes: attributesText(options) }), { method: 'PUT', body, headers: { ...conditions(options), ...modified(options) }, ...signalOf(options), ...stream } as RequestInit);
  }

  async remove(path: string, options: { recursive?: boolean } = {}): Promise<void> {
    await this.request(address('files', path, options), { method: 'DELETE' });
  }

  /** The attributes of a file or directory, also at a revision, a tag or a time. */
  async attributes(path: string, at?: number | string): Promise<Attributes> {
    return this.#json(address('attributes', path, { at }));
  }

  /** Applies a merge patch (RFC 7396) in one commit, and returns all attributes: null removes, objects merge, anything else replaces. */
  async patch(path: string, patch: Attributes, options: { expectedRevision?: number } = {}): Promise<Attributes> {
    const headers = { 'Content-Type': 'application/merge-patch+json' };
    const body = JSON.stringify(patch, finite);
    return this.#json(address('attributes', path, { expectedRevision: options.expectedRevision }), { method: 'PATCH', headers, body });
  }

  /** Changes the attributes of several nodes in one commit, and returns its revision; 0 if nothing changed. */
  async patchAll(request: Schemas['PatchRequest']): Promise<number> {
    const answer = await this.request('v1/patch', { method: 'POST', headers: { 'Content-Type': 'application/json' }, body: JSON.stringify(request, finite) });
    return Number(answer.headers.get('Stardust-Commit'));
  }

  /** Removes files and directories with everything in them, in one commit, and returns its revision. */
  async removeAll(paths: string[]): Promise<number> { return revisionOf(await this.#send('v1/remove', { paths, recursive: true })); }

  /** Returns the present paths of what had some paths at a revision. What is not known to have moved keeps its path. */
  async locate(paths: string[], seen: number): Promise<string[]> { return (await this.#send('v1/locate', { paths, seen })).json() as Promise<string[]>; }

  /** Says what has happened to some paths since a revision, and with beneath also to the files in them. It changes nothing. */
  meanwhile(paths: string[], seen: number, options: { beneath?: boolean } = {}): Promise<Meanwhile> {
    return this.#post('v1/meanwhile', { paths, seen, beneath: options.beneath });
  }

  /** Reads texts that a person has typed, such as 31.12.2026, as the values of attributes. It changes nothing. */
  async values(texts: string[], zone = ''): Promise<Schemas['TypedValue'][]> { return (await this.#send('v1/values', { texts, zone })).json() as Promise<Schemas['TypedValue'][]>; }

  /** Counts the files that a removal, a move or a copy of some paths would take. It changes nothing. */
  async tally(paths: string[], at = 0): Promise<Schemas['Tally']> { return (await this.#send('v1/tally', { paths, at })).json() as Promise<Schemas['Tally']>; }

  /** Moves files and directories into a directory, in one commit, and returns its revision; 0 if they were there. */
  async moveInto(into: string, paths: string[], options: IntoOptions = {}): Promise<number> {
    return revisionOf(await this.#send('v1/move-into', { paths, into, freeNames: options.freeNames }));
  }

  /** Copies files and directories into a directory, also from the past. */
  async copyInto(into: string, paths: string[], at = 0, options: IntoOptions = {}): Promise<void> {
    await this.#send('v1/copy-into', { paths, into, at, freeNames: options.freeNames });
  }

  /** Gives paths the state that they had at a revision. What was added since stays, unless exact is set. */
  async restore(paths: string[], at: number, options: { exact?: boolean } = {}): Promise<void> { await this.#send('v1/restore', { paths, at, exact: options.exact }); }

  /** Brings deleted files and directories back, a directory with what was deleted from it just before. */
  async restoreDeleted(paths: string[]): Promise<void> { await this.#send('v1/restore-deleted', { paths }); }

  /** Takes back what a commit, or its whole run, did at and beneath a path, unless that has changed since. */
  async undo(revision: number, path = '', options: { run?: boolean } = {}): Promise<void> { await this.#send('v1/undo', { revision, path, run: options.run }); }

  /** Undoes a commit's whole run, and returns what that changed. A {@link Problem} has all conflicts in its report. */
  takeBack(revision: number, path = ''): Promise<Schemas['Undone']> { return this.#post('v1/undo', { revision, path, run: true, report: true }); }

  /** Calls write with a client, and returns the revisions that its requests made, the oldest first. A write that changes nothing adds none. */
  async trackCommits(write: (client: Stardust) => unknown): Promise<number[]> {
    const commits: number[] = [];
    const client = new Stardust(this.#base, {
      fetch: async (input, init) => {
        const answer = await this.#fetch(input, init);
        const commit = Number(answer.headers.get('Stardust-Commit'));
        if (commit) commits.push(commit);
        return answer;
      },
    });
    Object.assign(client.#headers, this.#headers);
    await write(client);
    return commits.sort((a, b) => a - b);
  }

  /** What was deleted beneath a directory, the latest first. */
  async deleted(path: string, options: { limit?: number; signal?: AbortSignal } = {}): Promise<Schemas['Deletions']> {
    return this.#json(address('deleted', path, { limit: options.limit }), signalOf(options));
  }

  /** How much is in a directory, and where its pages begin. */
  async outline(path: string, options: { at?: number; signal?: AbortSignal } = {}): Promise<Outline> {
    return this.#json(address('outline', path, { at: options.at }), signalOf(options));
  }

  /** The largest files beneath a path. */
  async largest(path: string, options: { at?: number; limit?: number } = {}): Promise<{ found: Found[] | null; complete: boolean }> {
    return this.#json(address('largest', path, { ...options }));
  }

  /** The files that share chunks with a file. */
  async sharing(path: string, options: { at?: number; effort?: number } = {}): Promise<Sharing> {
    return this.#json(address('sharing', path, { ...options }));
  }

  /** How the database grew over its revisions. */
  growth(): Promise<{ points: GrowthPoint[]; complete: boolean }> { return this.#json('v1/growth'); }

  async makeDirectory(path: string): Promise<Node> { return this.#json(address('directories', path), { method: 'PUT' }); }

  move(request: Schemas['MoveRequest']): Promise<Node> { return this.#post('v1/move', request); }

  copy(request: Schemas['CopyRequest']): Promise<Node> { return this.#post('v1/copy', request); }

  /** Every version that a path had, the oldest first; with entity, those of the one node that has the path. */
  async history(path: string, at?: number, options: { entity?: boolean } = {}): Promise<Version[]> {
    return await this.#json<Version[] | null>(address('history', path, { at, entity: options.entity ? 'true' : undefined })) ?? [];
  }

  /** What commits did beneath a path, the newest first: limit of them (100), unless there are no more. */
  async commits(path: string, options: { before?: number; limit?: number; signal?: AbortSignal } = {}): Promise<Commit[]> {
    const all: Commit[] = [], limit = options.limit || 100;
    for (let before = options.before; all.length < limit;) {
      const answer = await this.request(address('commits', path, { before, limit: limit - all.length }), signalOf(options));
      all.push(...await answer.json() as Commit[]);
      before = Number(answer.headers.get('Link')?.match(/before=(\d+)/)?.[1]);
      if (!before) break;
    }
    return all;
  }

  /** A page of the runs and tags beneath a path, the newest first. Pass next as before for more; it is 0 at the end. */
  async runs(path: string, options: { before?: number; limit?: number; changes?: number; signal?: AbortSignal } = {}): Promise<{ runs: Commit[]; next: number }> {
    const answer = await this.request(address('commits', path, { runs: true, before: options.before, limit: options.limit, changes: options.changes }), signalOf(options));
    return { runs: await answer.json() as Commit[], next: Number(answer.headers.get('Link')?.match(/before=(\d+)/)?.[1] ?? 0) };
  }

  /** The facts of each commit from a revision on, the oldest first. */
  async transactions(options: { from?: number; limit?: number } = {}): Promise<Transaction[]> {
    return await this.#json<Transaction[] | null>(`v1/transactions${search(options)}`) ?? [];
  }

  /** Finds what has a text in its name, and meets the conditions in where. The name may be empty if there are conditions. */
  async search(path: string, name: string, options: { at?: number; limit?: number; where?: string[] } = {}): Promise<{ found: Found[] | null; complete: boolean }> {
    return this.#json(address('search', path, { name, ...options }));
  }

  /** Yields the nodes beneath a directory whose attributes match a filter, all from one revision. */
  async *find<const Shape>(path: string, filter?: CheckedFilter<Shape>, options: FindOptions = {}): AsyncGenerator<Found> {
    const query = { ...queryOf(filter, options), orderBy: options.orderBy };
    let left = options.limit ?? Infinity;
    let after: string | undefined;
    while (left > 0) {
      const limit = Math.min(left, pageSize);
      const page = await this.#json<Schemas['Findings']>(address('search', path, { ...query, after, limit }), signalOf(options));
      const found = page.found ?? [];
      yield* found;
      left -= found.length;
      if (page.complete) return;
      if (!page.next) throw new Problem(503, { status: 'unavailable', message: 'the search takes too long; search a smaller directory' });
      after = page.next;
    }
  }

  /** The number of all nodes that find would yield, whatever orderBy and limit are. */
  async count<const Shape>(path: string, filter?: CheckedFilter<Shape>, options: FindOptions = {}): Promise<number> {
    return (await this.#json<Schemas['Total']>(address('count', path, queryOf(filter, options)), signalOf(options))).count;
  }

  /** An attribute's values among those nodes, with their counts, the commonest first. limit is the number of values: by default and at most 1000. */
  async facets<const Shape>(attribute: string, path: string, filter?: CheckedFilter<Shape>, options: FindOptions = {}): Promise<Facet[]> {
    const query = { ...queryOf(filter, options), attribute, limit: options.limit };
    return (await this.#json<Schemas['Facets']>(address('facets', path, query), signalOf(options))).facets;
  }

  /** Reads the text of a search box as the options where and name, or with asWords also as words and kind. */
  async conditions(path: string, text: string, options: SearchBoxOptions = {}): Promise<Schemas['Conditions']> {
    return this.#json(address('conditions', path, searchBoxQuery(text, options)), signalOf(options));
  }

  /** Values that finish the text of a search box, with their counts. */
  async suggestions(path: string, text: string, options: SearchBoxOptions = {}): Promise<Suggestion[]> {
    return this.#json(address('suggestions', path, searchBoxQuery(text, options)), signalOf(options));
  }

  /** Yields commits as they happen, from a revision on; it ends with the signal or the connection. */
  async *changes(path: string, options: { after?: number; signal?: AbortSignal } = {}): AsyncGenerator<Commit> {
    const headers: Record<string, string> = options.after === undefined ? {} : { 'Last-Event-ID': String(options.after) };
    const answer = await this.request(address('changes', path), { headers, ...signalOf(options) });
    const lines = answer.body!.pipeThrough(new TextDecoderStream());
    let event = '', data = '', rest = '';
    for await (const piece of pieces(lines)) {
      const whole = (rest + piece).split('\n');
      rest = whole.pop()!;
      for (const line of whole) {
        if (line.startsWith('event: ')) event = line.slice(7);
        else if (line.startsWith('data: ')) data += line.slice(6);
        else if (line === '') {
          if (event === 'commit') yield JSON.parse(data) as Commit;
          event = data = '';
        }
      }
    }
  }

  /** One of the operations of docs/reference/objects.md, by entity. */
  async call<Name extends Operation>(name: Name, request: OperationRequest<Name>, at?: number): Promise<OperationResult<Name>> {
    const answer = await this.request(`v1/objects/${name}${search({ at })}`, {
      method: 'POST', headers: { 'Content-Type': 'application/json' }, body: JSON.stringify(request),
    });
    return (answer.status === 204 ? undefined : await answer.json()) as OperationResult<Name>;
  }

  /** Stores a payload, which {@link call} of create or update names. */
  upload(body: BodyInit): Promise<Schemas['Published']> { return this.#json('v1/payloads', { method: 'POST', body }); }

  /** Opens a payload by its SHA-256. */
  open(sha256: string, options: Omit<ReadOptions, 'at'> = {}): Promise<Response> { return this.#bytes(`v1/payloads/${sha256}`, options); }

  /** Begins an upload that goes on after a break, and returns its id. */
  async beginUpload(path: string, size: number, options: WriteOptions & { metadata?: Record<string, string> } = {}): Promise<string> {
    const metadata = Object.entries({ ...options.metadata, ...modified(options), ...attributesMetadata(options), path }).map(([key, value]) => `${key} ${base64(value)}`);
    const headers = { ...tus, ...conditions(options), 'Upload-Length': String(size), 'Upload-Metadata': metadata.join(',') };
    const answer = await this.request('v1/uploads', { method: 'POST', headers, ...signalOf(options) });
    return answer.headers.get('Location')!.split('/').at(-1)!;
  }

  /** Sends what is missing of an upload; after an error it may be called again. */
  async continueUpload(id: string, content: Blob, options: { signal?: AbortSignal } = {}): Promise<void> {
    const answer = await this.request(`v1/uploads/${id}`, { method: 'HEAD', headers: tus, ...signalOf(options) });
    const offset = Number(answer.headers.get('Upload-Offset'));
    if (offset >= Number(answer.headers.get('Upload-Length'))) return;
    await this.request(`v1/uploads/${id}`, {
      method: 'PATCH', body: content.slice(offset), ...signalOf(options),
      headers: { ...tus, 'Upload-Offset': String(offset), 'Content-Type': 'application/offset+octet-stream' },
    });
  }

  async cancelUpload(id: string): Promise<void> { await this.request(`v1/uploads/${id}`, { method: 'DELETE', headers: tus }); }

  /** This client's unfinished uploads. */
  async uploads(): Promise<Unfinished[]> { return await this.#json<Unfinished[] | null>('v1/uploads') ?? []; }

  #bytes(url: string, options: ReadOptions): Promise<Response> {
    const headers: Record<string, string> = {};
    if (options.offset !== undefined || options.length !== undefined) {
      const first = options.offset ?? 0;
      headers['Range'] = `bytes=${first}-${options.length === undefined ? '' : first + options.length - 1}`;
      // Chromium would cut the range at the length of a version that it has cached.
      return this.request(url, { headers, cache: 'no-store', ...signalOf(options) });
    }
    return this.request(url, { headers, ...signalOf(options) });
  }

  /** Requests an address relative to the database's. Any answer but a success is thrown as a {@link Problem}. */
  async request(url: string, init: RequestInit = {}): Promise<Response> {
    let answer: Response;
    try {
      answer = await this.#fetch(this.#base + url, { ...init, headers: { ...this.#headers, ...init.headers as Record<string, string> } });
    } catch (error) {
      if ((error as Error).name === 'AbortError') throw error;
      throw new Problem(0, { status: 'io', message: `the server does not answer: ${(error as Error).message}` });
    }
    if (answer.ok) return answer;
    throw new Problem(answer.status, await answer.json().catch(() => null) as Schemas['Problem'] | null);
  }

  async #json<T>(url: string, init?: RequestInit): Promise<T> { return await (await this.request(url, init)).json() as T; }

  #send(url: string, body: unknown): Promise<Response> {
    return this.request(url, { method: 'POST', headers: { 'Content-Type': 'application/json' }, body: JSON.stringify(body) });
  }

  async #post<T>(url: string, body: unknown): Promise<T> { return await (await this.#send(url, body)).json() as T; }
}

// Zero, false and the empty string ask for the server's default, so they are left out.
function search(query: Query): string {
  const given = Object.entries(query).flatMap(([name, value]) => [value].flat().filter(Boolean).map(one => [name, String(one)]));
  return given.length ? `?${new URLSearchParams(given)}` : '';
}

// JSON would make null of NaN and Infinity, and so remove an attribute.
function finite(name: string, value: unknown): unknown {
  if (typeof value === 'number' && !Number.isFinite(value)) throw new TypeError(`${name}: JSON has no ${value}`);
  return value;
}

// JSON would leave out a member that is undefined, a function or a symbol, and so widen a filter.
function defined(name: string, value: unknown): unknown {
  if (['undefined', 'function', 'symbol'].includes(typeof value)) {
    throw new TypeError(`${name}: a filter cannot have ${typeof value} values; { $exists: false } finds a missing attribute`);
  }
  return finite(name, value);
}

function queryOf(filter: Filter | undefined, { where, name, words, looseAccents, kind, zone, at }: FindOptions): Query {
  return { where: [JSON.stringify(filter ?? {}, defined), ...where ?? []], name, words, looseAccents, kind, zone, at };
}

function searchBoxQuery(text: string, { at, zone, asWords, looseAccents }: SearchBoxOptions): Query {
  return { text, at, zone, asWords, looseAccents };
}

function attributesText(options: WriteOptions): string | undefined {
  return options.attributes && JSON.stringify(options.attributes, finite);
}

function attributesMetadata(options: WriteOptions): Record<string, string> {
  const text = attributesText(options);
  return text ? { 'stardust-attributes': text } : {};
}

// Not every browser iterates over a stream.
async function* pieces(stream: ReadableStream<string>): AsyncGenerator<string> {
  const reader = stream.getReader();
  try {
    for (let next = await reader.read(); !next.done; next = await reader.read()) yield next.value;
  } finally {
    await reader.cancel().catch(() => {}); // it has failed already
  }
}

/** The address of a path under /v1/KIND, relative to the database's. It throws for . and .., which would lead elsewhere. */
export function address(kind: string, path: string, query: Query = {}): string {
  const dots = path.split('/').find(name => name === '.' || name === '..');
  if (dots) throw new Problem(400, { status: 'invalid_argument', message: `path: "${dots}" is not a name` });
  return `v1/${kind}/${path.split('/').filter(Boolean).map(encodeURIComponent).join('/')}${search(query)}`;
}

function conditions(options: WriteOptions): Record<string, string> {
  const headers: Record<string, string> = {};
  if (options.isNew) headers['If-None-Match'] = '*';
  if (options.replaces) headers['If-Match'] = `"${options.replaces}"`;
  return headers;
}

const modified = (options: WriteOptions): Record<string, string> => (options.modified ? { 'stardust-modified': options.modified.toISOString() } : {});
const revisionOf = (answer: Response): number => Number(answer.headers.get('Stardust-Revision'));
const signalOf = (options: { signal?: AbortSignal }): RequestInit => (options.signal ? { signal: options.signal } : {});

const base64 = (text: string): string => btoa(String.fromCharCode(...new TextEncoder().encode(text)));
