// Drives every operation by a client that knows only the OpenAPI document:
// node generated.js ADDRESS TOKEN.
import assert from 'node:assert/strict';
import createClient from 'openapi-fetch';
import type { paths } from '../src/schema.d.ts';
import { cover } from './coverage.js';

const [baseUrl, token] = process.argv.slice(2);
assert.ok(baseUrl && token);
const headers = { Authorization: `Bearer ${token}` };
const coverage = cover(await (await fetch(`${baseUrl}/v1/openapi.json`, { headers })).json()), operations = coverage.missing.size;
const { GET, HEAD, PUT, OPTIONS, POST, PATCH, DELETE } = createClient<paths>({ baseUrl, headers, fetch: coverage.fetch });

/** The body of an answer, which must be a success. */
async function ok<T>(answer: Promise<{ data?: T; error?: unknown; response: Response }>): Promise<NonNullable<T>> {
  const { data, error, response } = await answer;
  assert.ok(response.ok, `${response.url}: ${response.status} ${JSON.stringify(error)}`);
  return data!;
}

// openapi-fetch sends every body as JSON unless it is told otherwise.
const bytes = (body: string, type = 'application/octet-stream') => ({ body, bodySerializer: () => body, headers: { 'Content-Type': type } });
const of = (path: string) => ({ params: { path: { path } } });
const read = (path: string, at = 0) => ok(GET('/v1/files/{path}', { params: { path: { path }, query: { at } }, parseAs: 'text' }));
async function names(path: string): Promise<string[]> {
  const listing = await ok(GET('/v1/files/{path}', of(path)));
  assert.ok(typeof listing !== 'string');
  return listing.map(node => node.name);
}

assert.equal((await ok(GET('/v1/info'))).write, true);
assert.equal((await GET('/v1/info', { headers: { Authorization: null } })).error?.code, 'unauthenticated');

// By path. Slashes travel as %2F, and the %2F in the name must stay what it is.
const directory = 'a b/ü#+;', name = '100%2F?&{x}.txt', path = `${directory}/${name}`;
const parent = (await ok(PUT('/v1/directories/{path}', of(directory)))).entity;
const first = await ok(PUT('/v1/files/{path}', { ...of(path), ...bytes('first') }));
assert.ok(first.digest);
assert.deepEqual(await ok(POST('/v1/objects/path', { body: { entity: first.entity } })), ['a b', 'ü#+;', name]);
const replace = { params: { path: { path }, header: { 'If-Match': `"${first.digest['#sha256']}"` } }, ...bytes('second') };
const second = await ok(PUT('/v1/files/{path}', replace));
assert.equal((await PUT('/v1/files/{path}', replace)).error?.code, 'stale_digest');
assert.equal(await read(path, first.revision), 'first');
assert.equal(await ok(GET('/v1/files/{path}', { params: { path: { path }, header: { Range: 'bytes=1-3' } }, parseAs: 'text' })), 'eco');
assert.match(await ok(GET('/v1/files/{path}', { params: { path: { path: directory }, query: { format: 'tar', only: [name] } }, parseAs: 'text' })), /second/);
assert.equal((await ok(GET('/v1/outline/{path}', of(directory)))).bytes, 6);
assert.equal((await ok(GET('/v1/largest/{path}', of(directory)))).found?.[0]?.record.name, name);
assert.equal((await ok(GET('/v1/search/{path}', { params: { path: { path: directory }, query: { name: '%2F?&' } } }))).found?.[0]?.record.name, name);

// History.
assert.deepEqual((await ok(GET('/v1/history/{path}', of(path)))).map(version => version.size), [5, 6]);
assert.equal((await ok(GET('/v1/commits/{path}', of(directory))))[0]?.revision, second.revision);
assert.ok((await ok(GET('/v1/transactions', { params: { query: { from: first.revision, limit: 1 } } })))[0]?.facts?.some(fact => fact.value === name));
assert.equal((await ok(GET('/v1/growth'))).points?.at(-1)?.bytes, 6);
const changes = await ok(GET('/v1/changes/{path}', {
  params: { path: { path: directory }, header: { 'Last-Event-ID': String(first.revision) } }, parseAs: 'stream', signal: AbortSignal.timeout(60_000),
}));
let events = '';
for await (const piece of changes.pipeThrough(new TextDecoderStream())) {
  events += piece;
  if (/event: commit\n.*\n\n/s.test(events)) break;
}
assert.match(events, /"action":"changed"/);

// Copies, moves and removals.
const copy = await ok(POST('/v1/copy', { body: { from: path, to: 'copy' } }));
assert.deepEqual((await ok(GET('/v1/sharing/{path}', of(path)))).copies, ['/copy']);
assert.equal((await ok(POST('/v1/move', { body: { from: 'copy', to: 'moved' } }))).entity, copy.entity);
await ok(POST('/v1/patch', { body: { paths: ['moved'], patch: { color: 'red' } } }));
assert.equal((await ok(GET('/v1/count/{path}', { params: { path: { path: '' }, query: { where: ['color=red'] } } }))).count, 1);
assert.equal((await ok(GET('/v1/facets/{path}', { params: { path: { path: '' }, query: { attribute: 'color' } } }))).facets[0]?.value, 'red');
assert.equal((await ok(POST('/v1/tally', { body: { paths: ['moved'] } }))).files, 1);
assert.deepEqual(await ok(POST('/v1/locate', { body: { paths: ['copy'], seen: copy.revision } })), ['/moved']);
assert.equal((await ok(POST('/v1/meanwhile', { body: { paths: ['copy'], seen: copy.revision } }))).changes[0]?.to, '/moved');
assert.deepEqual(await ok(POST('/v1/values', { body: { texts: ['9,5'] } })), [{ json: '9.5' }]);
assert.deepEqual((await ok(GET('/v1/conditions/{path}', { params: { path: { path: '' }, query: { text: 'color=red' } } }))).where, ['color=red']);
assert.equal((await ok(GET('/v1/suggestions/{path}', { params: { path: { path: '' }, query: { text: 'color=' } } })))?.[0]?.value, 'red');
await ok(POST('/v1/move-into', { body: { paths: ['moved'], into: directory } }));
await ok(DELETE('/v1/files/{path}', of(path)));
assert.deepEqual(await names(directory), ['moved']);
const both = [`${directory}/moved`];
assert.equal((await ok(GET('/v1/listing/{path}', of(directory)))).entries[0]?.name, 'moved');
const form = { body: { only: '["moved"]' }, bodySerializer: (body: { only: string }) => new URLSearchParams(body).toString(), headers: { 'Content-Type': 'application/x-www-form-urlencoded' } };
assert.match(await ok(POST('/v1/archive/{path}', { ...of(directory), ...form, parseAs: 'text' })), /^PK/);
await ok(POST('/v1/copy-into', { body: { paths: both, into: '' } }));
await ok(POST('/v1/undo', { body: { revision: (await ok(GET('/v1/info'))).lastRevision } }));
const [deleted] = (await ok(GET('/v1/deleted/{path}', of(directory)))).deleted;
assert.ok(deleted);
await ok(POST('/v1/restore', { body: { paths: [deleted.path], at: deleted.at } }));
await ok(POST('/v1/restore-deleted', { body: { paths: [deleted.path] } }));
await ok(POST('/v1/remove', { body: { paths: [...both, path] } }));
assert.deepEqual(await names(directory), []);
assert.deepEqual(await names(''), ['a b']);

// By entity and digest.
const { digest } = await ok(POST('/v1/payloads', bytes('a payload')));
assert.equal(await ok(GET('/v1/payloads/{digest}', { params: { path: { digest: digest['#sha256'] }, header: { Range: 'bytes=2-' } }, parseAs: 'text' })), 'payload');
assert.equal((await ok(POST('/v1/objects/manifest', { body: { digest } }))).size, 9);
const [node] = await ok(POST('/v1/objects/create', { body: { nodes: [{ name, digest }] } }));
assert.ok(node);
const { entity } = node;
assert.deepEqual(await ok(POST('/v1/objects/lookup', { body: { parent: 0, name } })), node);
assert.deepEqual(await ok(POST('/v1/objects/files', { body: { digest } })), [entity]);
const updated = await ok(POST('/v1/objects/update', { body: { entity, expectedRevision: node.revision, digest: first.digest } }));
const moved = await ok(POST('/v1/objects/move', { body: { entity, expectedRevision: updated.revision, parent, name, replace: false } }));
assert.equal(await read(path), 'first');
assert.deepEqual(await ok(POST('/v1/objects/children', { body: { parent } })), [moved]);
await ok(POST('/v1/objects/remove', { body: { entity, expectedRevision: moved.revision } }));
assert.equal((await POST('/v1/objects/get', { body: { entity } })).error?.status, 'not_found');
assert.deepEqual(await ok(POST('/v1/objects/get', { body: { entity }, params: { query: { at: node.revision } } })), node);
// @ts-expect-error: the types refuse plain bytes, as the server does.
assert.equal((await POST('/v1/objects/get', bytes(`{"entity":${parent}}`))).response.status, 415);

// Resumable uploads.
const tus = { 'Tus-Resumable': '1.0.0' } as const;
async function begin(): Promise<string> {
  const header = { ...tus, 'Upload-Length': '9', 'Upload-Metadata': `path ${Buffer.from(path).toString('base64')}` };
  const id = (await POST('/v1/uploads', { params: { header } })).response.headers.get('Location')?.split('/').at(-1);
  assert.ok(id);
  return id;
}
const id = await begin();
const append = (offset: string, piece: string) => ok(PATCH('/v1/uploads/{id}', {
  params: { path: { id }, header: { ...tus, 'Upload-Offset': offset } }, ...bytes(piece, 'application/offset+octet-stream'),
}));
await append('0', 'in ');
assert.equal((await HEAD('/v1/uploads/{id}', { params: { path: { id }, header: tus } })).response.headers.get('Upload-Offset'), '3');
await ok(DELETE('/v1/uploads/{id}', { params: { path: { id: await begin() }, header: tus } }));
assert.deepEqual((await ok(GET('/v1/uploads'))).map(upload => upload.id), [id]);
await append('3', 'pieces');
assert.equal(await read(path), 'in pieces');

await ok(OPTIONS('/v1/uploads'));

await ok(PATCH('/v1/attributes/{path}', { ...of(path), body: { owner: 'ada' } }));
assert.equal((await ok(GET('/v1/attributes/{path}', of(path))))['owner'], 'ada');

// Links, sessions and the server's own routes.
const link = await ok(POST('/v1/shares', { body: { path } }));
assert.deepEqual((await ok(GET('/v1/shares'))).map(share => share.target), [`/${path}`]);
await ok(DELETE('/v1/shares/{id}', { params: { path: { id: link.id } } }));
assert.equal((await fetch(baseUrl + link.path)).status, 404);
await ok(POST('/v1/session', { body: { user: 'ann', password: 'correct horse' } }));
await ok(DELETE('/v1/session'));
for (const route of ['/healthz', '/readyz', '/metrics', '/v1/openapi.json', '/v1/openapi.yaml', '/v1/openapi-3.0.json', '/v1/openapi-3.0.yaml'] as const) {
  assert.notEqual(await ok(GET(route, { parseAs: 'text' })), '');
}

assert.deepEqual([...coverage.missing], [], `operations that were not driven: ${[...coverage.missing].join(', ')}`);
console.log(`ok all ${operations} operations of the document were driven`);
