// What a file shares with its earlier versions and with other files.
import { h, count, failure } from './dom.js';
import { addressOf } from './state.js';
import { client } from './api.js';

// These bound the requests that opening a file makes.
const mostVersions = 5, mostCopies = 5, firstEffort = 10000;

const digestsOf = async ({ digest }) => ((await client.call('manifest', { digest })).chunks ?? []).map(chunk => chunk.digest['#sha256']);
const total = chunks => chunks.reduce((sum, chunk) => sum + chunk.size, 0);
const link = (path, at) => h('a', { href: addressOf(path.slice(1), at) }, path);

function picture(chunks, size, classOf) {
  let offset = 0;
  const svg = h('svg', { class: 'chunks', viewBox: '0 0 100 10', preserveAspectRatio: 'none', role: 'img', 'aria-label': 'Chunks of this version' });
  for (const [i, chunk] of chunks.entries()) {
    svg.append(h('rect', { class: classOf(chunk, i), x: 100 * offset / size, width: 100 * chunk.size / size, height: 10 }));
    offset += chunk.size;
  }
  return svg;
}

// inVersions says of each chunk of a file whether one of the versions has it.
async function inVersions(file, versions) {
  if (!versions.length) return [];
  const [own, ...others] = await Promise.all([file, ...versions].map(digestsOf)), known = new Set(others.flat());
  return own.map(digest => known.has(digest));
}

// copiesOf finds files of the same content by an index, which misses none in a large database.
async function copiesOf(file, at) {
  const others = (await client.call('files', { digest: file.digest }, at)).filter(entity => entity !== file.entity);
  const paths = await Promise.all(others.slice(0, mostCopies).map(entity => client.call('path', { entity }, at)));
  return { label: count(others.length, 'other file'), paths: paths.map(names => `/${names.join('/')}`) };
}

// draw draws the chunks of the first of a file's versions, which is the newest,
// colored by where else they occur, and names its copies. Only those who may see the whole
// database can ask by digest, as inVersions and copiesOf do.
async function draw(place, path, [file, ...older], { at, whole, effort }, further) {
  if (!file?.size) return;
  const versions = whole ? older.slice(0, mostVersions) : [];
  const [{ chunks, files, copies, compared, complete }, old] = await Promise.all([client.sharing(path, { at, effort }), inVersions(file, versions)]);
  const same = whole ? await copiesOf(file, at) : { label: 'other files', paths: copies };
  const size = total(chunks), percent = bytes => `${Math.round(100 * bytes / size)} %`;
  const own = total(chunks.filter((chunk, i) => !old[i] && !chunk.shared));
  place.replaceChildren(h('h3', {}, `${size < file.size ? 'The first ' : ''}${count(chunks.length, 'chunk')}`),
    picture(chunks, size, (chunk, i) => (old[i] ? 'shared' : chunk.shared ? 'elsewhere' : 'own')),
    h('ul', { class: 'legend' },
      versions.length ? h('li', { class: 'shared' }, `${percent(total(chunks.filter((_, i) => old[i])))} shared with earlier versions`) : null,
      ...files.map(other => h('li', { class: 'elsewhere' }, `${percent(other.bytes)} shared with `, link(other.path, at))),
      own && (own < size || versions.length) ? h('li', {}, `${percent(own)} not shared`) : null),
    h('small', {}, `Compared with ${versions.length ? `${count(versions.length, 'earlier version')} and ` : ''}${complete ? 'every other file' : `${count(compared, 'other file')}; the comparison is partial`}. `,
      !complete && effort ? h('button', { class: 'link', onclick: further }, 'Look further') : null));
  if (same.paths.length) place.append(h('h3', {}, `Stored once with ${same.label}`), h('ul', { class: 'copies' }, ...same.paths.map(path => h('li', {}, link(path, at)))));
}

// drawSharing begins with a quick comparison, and offers a longer one. A failure shows in
// place: the file may just have been deleted, and a message would replace the offer to undo.
export function drawSharing(place, path, versions, view) {
  const attempt = effort => draw(place, path, versions, { ...view, effort }, () => attempt()).catch(error => place.replaceChildren(failure(error)));
  return attempt(firstEffort);
}
