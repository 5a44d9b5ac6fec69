// Uses the client against a real server: node client.js ADDRESS TOKEN. It prints a
// line for each promise that holds, and ends with 1 at the first that does not.
import assert from 'node:assert/strict';
import { Problem, Stardust, type Commit } from '../src/index.js';
import { cover, type OpenAPI } from './coverage.js';

const [server, token] = process.argv.slice(2) as [string, string];
const description = await new Stardust(server, { token }).request('v1/openapi.json');
const coverage = cover(await description.json() as OpenAPI), operations = coverage.missing.size;
const stardust = new Stardust(server, { token, fetch: coverage.fetch });
const ok = (promise: string): void => console.log(`ok ${promise}`);
const text = async (answer: Promise<Response>): Promise<string> => (await answer).text();
const problem = (code: string) => (error: unknown): boolean => error instanceof Problem && (error.code === code || error.status === code);

const info = await stardust.info();
assert.ok(info.write && !info.bounded);
ok('a token lets in');
await assert.rejects(new Stardust(server).info(), (error: Problem) => error.http === 401 && error.code === 'unauthenticated');
ok('nobody else');

const written = await stardust.write('a/ü b?.txt', 'first');
assert.equal(await text(stardust.read('a/ü b?.txt', { offset: 1, length: 3 })), 'irs');
await assert.rejects(stardust.write('a/ü b?.txt', 'x', { isNew: true }), problem('name_taken'));
await stardust.write('a/ü b?.txt', 'second', { replaces: written.digest!['#sha256'] });
await assert.rejects(stardust.write('a/ü b?.txt', 'x', { replaces: written.digest!['#sha256'] }), problem('stale_digest'));
assert.equal(await text(stardust.read('a/ü b?.txt', { at: written.revision })), 'first');
ok('files are written, under conditions, and read, also as they were');

await stardust.write('described', '');
assert.deepEqual((await stardust.patch('described', { shot: { iso: 200 } }))['shot'], { iso: 200 });
await assert.rejects(stardust.patch('described', { shot: null }, { expectedRevision: written.revision }), problem('stale_revision'));
await assert.rejects(stardust.patch('described', { shot: NaN }), TypeError);
assert.deepEqual((await stardust.attributes('described', 'latest'))['shot'], { iso: 200 });
await stardust.remove('described');
ok('attributes are patched and read');

await stardust.makeDirectory('a/b/c');
await stardust.copy({ from: 'a/ü b?.txt', at: written.revision, to: 'a/b/old.txt' });
await stardust.move({ from: 'a/b/old.txt', to: 'a/b/older.txt' });
const names: string[] = [];
for await (const node of stardust.list('a', { times: true })) names.push(node.name);
assert.deepEqual(names, ['b', 'ü b?.txt']);
assert.equal((await stardust.search('', 'OLDER')).found?.[0]?.path, '/a/b/older.txt');
for (const year of [2019, 2026, 2021]) await stardust.write(`a/b/${year}`, '', { attributes: { year } });
const years: unknown[] = [];
for await (const found of stardust.find('a', { year: { $gte: 2020 } }, { orderBy: '-year' })) years.push(found.attributes?.['year']);
assert.deepEqual(years, [2026, 2021]);
const labeled = await stardust.patchAll({ paths: ['a/b/2019', 'a/b/2026'], add: { labels: ['paid'] } });
assert.equal(await stardust.count('a', { labels: 'paid', year: { $ne: 2019 } }), 1);
assert.equal(await stardust.count('a', { labels: 'paid' }, { at: labeled - 1 }), 0);
assert.deepEqual(await stardust.facets('labels', 'a'), [{ value: 'paid', count: 2 }]);
assert.deepEqual((await stardust.conditions('a', 'year > 2020')).attributes, ['year']);
assert.equal((await stardust.tally(['a'])).directories, 1);
assert.deepEqual(await stardust.locate(['a'], labeled), ['/a']);
assert.deepEqual((await stardust.meanwhile(['a'], labeled)).changes.filter(({ action }) => action !== 'changed'), []);
assert.deepEqual(await stardust.values(['9,5']), [{ json: '9.5' }]);
assert.equal((await stardust.suggestions('a', 'pa'))[0]?.text, 'labels="paid"');
await assert.rejects(stardust.find('a', { year: undefined }).next(), TypeError);
await assert.rejects(stardust.count('a', { year: { $eq: () => 2026 } }), TypeError);
await assert.rejects(stardust.count('a', { year: { $eq: null } }), /\$exists/);
await assert.rejects(stardust.remove('a/b'), problem('not_empty'));
await stardust.remove('a/b', { recursive: true });
assert.equal((await stardust.history('a/ü b?.txt')).length, 2);
assert.equal((await stardust.commits('a', { limit: 1 }))[0]?.changes?.[0]?.action, 'removed');
assert.ok((await text(stardust.archive('', 'tar'))).includes('second'));
ok('directories are made, listed, searched, moved, removed and packed');

await stardust.write('several/one', '1');
await stardust.write('several/two', '22');
assert.equal((await stardust.largest('several', { limit: 1 })).found?.[0]?.path, '/two');
assert.deepEqual((await stardust.sharing('several/two')).chunks, [{ size: 2, shared: false }]);
assert.deepEqual((await stardust.outline('several')).count, 2);
await stardust.moveInto('', ['several/one', 'several/two']);
await stardust.removeAll(['one', 'two', 'several']);
assert.ok((await stardust.growth()).points.length > 3);
ok('several are moved and removed at once, and storage is told');

const payload = await stardust.upload(new Blob(['a payload']));
const created = await stardust.call('create', { nodes: [{ name: 'entity.txt', digest: payload.digest }] });
const node = created![0]!;
assert.equal((await stardust.call('lookup', { parent: 0, name: 'entity.txt' })).entity, node.entity);
assert.equal(await text(stardust.open(payload.digest['#sha256'], { offset: 2 })), 'payload');
assert.deepEqual(await stardust.call('files', { digest: payload.digest }), [node.entity]);
assert.equal((await stardust.call('manifest', { digest: payload.digest })).size, 'a payload'.length);
const updated = await stardust.call('update', { entity: node.entity, expectedRevision: node.revision, digest: written.digest! });
assert.equal(await text(stardust.read('entity.txt')), 'first');
const moved = await stardust.call('move', { entity: node.entity, expectedRevision: updated.revision, parent: written.parent, name: 'moved.txt', replace: false });
assert.deepEqual(await stardust.call('path', { entity: node.entity }), ['a', 'moved.txt']);
assert.deepEqual((await stardust.call('children', { parent: written.parent }))?.map(child => child.name), ['moved.txt', 'ü b?.txt']);
const [transaction] = await stardust.transactions({ from: moved.revision, limit: 1 });
assert.ok(transaction?.facts?.some(fact => fact.entity === node.entity && fact.value === 'moved.txt'));
await stardust.call('remove', { entity: node.entity, expectedRevision: moved.revision });
await assert.rejects(stardust.call('get', { entity: node.entity }), problem('not_found'));
assert.equal((await stardust.call('get', { entity: node.entity }, node.revision)).name, 'entity.txt');
ok('the operations of docs/reference/objects.md work, typed');

const content = new Blob(['an upload ', 'in pieces']);
const id = await stardust.beginUpload('uploaded.txt', content.size);
assert.equal((await stardust.uploads())[0]?.path, 'uploaded.txt');
await stardust.continueUpload(id, content);
assert.equal(await text(stardust.read('uploaded.txt')), 'an upload in pieces');
const canceled = await stardust.beginUpload('canceled.txt', 5);
await stardust.cancelUpload(canceled);
await assert.rejects(stardust.continueUpload(canceled, content), (error: Problem) => error.http === 404);
ok('uploads are begun, continued and canceled');

const stop = new AbortController();
const seen: Commit[] = [];
try {
  for await (const commit of stardust.changes('', { after: written.revision, signal: stop.signal })) {
    seen.push(commit);
    if (seen.length === 1) await stardust.write('live.txt', 'x');
    if (commit.changes?.some(change => change.path === '/live.txt')) stop.abort();
  }
} catch (error) {
  assert.equal((error as Error).name, 'AbortError');
}
assert.equal(seen[0]?.changes?.[0]?.action, 'changed');
assert.ok(stop.signal.aborted);
ok('changes are told from the past on and as they happen');

const modified = new Date('2020-02-03T04:05:06Z');
for (const name of ['10', '9']) await stardust.write(`sorted/${name}`, name, { modified });
const listing = await stardust.listing('sorted');
assert.deepEqual(listing.entries.map(entry => [entry.name, new Date(entry.modified!)]), [['9', modified], ['10', modified]]);
assert.ok((await text(stardust.archiveOf('sorted', ['9'], 'tar'))).startsWith('9\0'));
await stardust.copyInto('', ['sorted/9']);
await stardust.undo(await stardust.removeAll(['9']));
const [removal] = await stardust.trackCommits(tracked => tracked.remove('9'));
assert.deepEqual((await stardust.takeBack(removal!)).changes, [{ action: 'created', path: '/9', kind: 'file' }]);
assert.deepEqual(await stardust.trackCommits(tracked => tracked.makeDirectory('sorted')), []);
await stardust.remove('sorted/10');
const [deleted] = (await stardust.deleted('sorted')).deleted;
assert.equal(deleted?.author, 'program');
await stardust.restore([deleted.path], deleted.at);
await stardust.remove('9');
await stardust.restoreDeleted(['9']);
assert.equal(await text(stardust.read('9')) + await text(stardust.read('sorted/10')), '910');
await assert.rejects(stardust.write('sorted/../elsewhere', 'x'), (error: Problem) => error.http === 400);
ok('directories are sorted, and what was deleted comes back');

const link = await (await stardust.request('v1/shares', { method: 'POST', body: '{"path": "live.txt"}' })).json() as { id: string };
assert.ok((await text(stardust.request('v1/shares'))).includes(link.id));
for (const line of [`DELETE v1/shares/${link.id}`, 'DELETE v1/session', 'OPTIONS v1/uploads', 'GET healthz', 'GET readyz', 'GET metrics',
  'GET v1/openapi.json', 'GET v1/openapi.yaml', 'GET v1/openapi-3.0.json', 'GET v1/openapi-3.0.yaml']) {
  const [method, url] = line.split(' ') as [string, string];
  await text(stardust.request(url, { method }));
}
await stardust.request('v1/session', { method: 'POST', body: '{"user": "ann", "password": "correct horse"}' });
ok('request reaches what has no method of its own');

assert.deepEqual([...coverage.missing], [], `operations that were not driven: ${[...coverage.missing].join(', ')}`);
ok(`all ${operations} operations of the document were driven`);
