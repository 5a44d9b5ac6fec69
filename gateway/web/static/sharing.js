// What a file shares with its earlier versions and with other files. It is asked for by
// digest, which the server allows only to those who may see the whole database.
import { h } from './dom.js';
import { client } from './api.js';

// These bound the requests that opening a file makes.
const mostVersions = 5, mostEntries = 200, mostSiblings = 8, mostCopies = 5;

const sha256 = ({ digest }) => digest['#sha256'];
const count = (n, noun) => `${n} ${noun}${n === 1 ? '' : 's'}`;
const chunksOf = async ({ digest }) => (await client.call('manifest', { digest })).chunks ?? [];
const digestsOf = async file => new Set((await chunksOf(file)).map(sha256));

// siblingsOf picks the files beside a file that are closest to it in size, except its
// copies. complete is whether the whole directory was considered.
async function siblingsOf(path, at, file) {
  const entries = await client.page(path.split('/').slice(0, -1).join('/'), { at, limit: mostEntries });
  const distance = other => Math.abs(other.size - file.size);
  const others = entries.filter(other => other.size && sha256(other) !== sha256(file)).sort((a, b) => distance(a) - distance(b));
  return { siblings: others.slice(0, mostSiblings), complete: entries.length < mostEntries };
}

function picture(chunks, size, classOf) {
  let offset = 0;
  const svg = h('svg', { class: 'chunks', viewBox: '0 0 100 10', preserveAspectRatio: 'none', role: 'img', 'aria-label': 'Chunks of this version' });
  for (const chunk of chunks) {
    svg.append(h('rect', { class: classOf(chunk), x: 100 * offset / size, width: 100 * chunk.size / size, height: 10 }));
    offset += chunk.size;
  }
  return svg;
}

// drawChunks draws the chunks of the first of a file's versions, which is the newest,
// colored by where else they occur.
export async function drawChunks(place, path, at, [file, ...older]) {
  if (!file?.size) return;
  const versions = older.slice(0, mostVersions), { siblings, complete } = await siblingsOf(path, at, file);
  const [chunks, inVersions, inSiblings] = await Promise.all([chunksOf(file), Promise.all(versions.map(digestsOf)), Promise.all(siblings.map(digestsOf))]);
  const occurs = (chunk, sets) => sets.some(set => set.has(sha256(chunk)));
  const bytesIn = sets => chunks.filter(chunk => occurs(chunk, sets)).reduce((sum, chunk) => sum + chunk.size, 0);
  const percent = bytes => `${Math.round(100 * bytes / file.size)} %`;
  const related = siblings.map(({ name }, i) => ({ name, bytes: bytesIn([inSiblings[i]]) })).filter(({ bytes }) => bytes);
  place.replaceChildren(h('h3', {}, count(chunks.length, 'chunk')),
    picture(chunks, file.size, chunk => (occurs(chunk, inVersions) ? 'shared' : occurs(chunk, inSiblings) ? 'sibling' : 'own')),
    h('ul', { class: 'legend' },
      versions.length ? h('li', { class: 'shared' }, `${percent(bytesIn(inVersions))} shared with earlier versions`) : null,
      ...related.map(({ name, bytes }) => h('li', { class: 'sibling' }, `${percent(bytes)} shared with ${name}`))),
    h('small', {}, `Compared with ${versions.length ? `${count(versions.length, 'earlier version')} and ` : ''}${count(siblings.length, 'different file')} in this directory, the closest in size${complete ? '' : ` among its first ${mostEntries} entries`}.`));
}

// drawCopies names the other files of the same content, which is stored once.
export async function drawCopies(place, file, at) {
  const others = (await client.call('files', { digest: file.digest }, at)).filter(entity => entity !== file.entity);
  if (!others.length) return;
  const paths = await Promise.all(others.slice(0, mostCopies).map(entity => client.call('path', { entity }, at)));
  const link = path => h('a', { href: `#/${path.slice(0, -1).map(encodeURIComponent).join('/')}${at ? `?at=${at}` : ''}` }, `/${path.join('/')}`);
  place.replaceChildren(h('h3', {}, `Stored once with ${count(others.length, 'other file')}`), h('ul', { class: 'copies' }, ...paths.map(path => h('li', {}, link(path)))));
}
