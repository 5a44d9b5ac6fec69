// The page of storage: what is stored, what sharing saves, how it grew, what is
// largest.
import { h, put, size, when } from './dom.js';
import { client } from './api.js';
import { show, title } from './panel.js';
import { addressOf, go } from './state.js';

const width = 560, height = 150;

export async function storage() {
  go({ open: '' }, { replace: true });
  const totals = h('div', { class: 'totals' }, h('p', { class: 'soft' }, 'Adding up…')), largest = h('div', { class: 'bars' }, h('p', { class: 'soft' }, 'Looking at the files…'));
  show(title('Storage'), totals, h('h3', {}, 'Largest files'), largest);
  await Promise.all([drawTotals(totals), drawLargest(largest)]);
}

async function drawTotals(place) {
  const info = await client.info();
  if (info.bounded) return put(place, h('p', { class: 'soft' }, 'You see a part of the database, so its totals are not shown.'));
  let growth;
  do growth = await client.growth(); while (!growth.complete && place.isConnected);
  const { bytes = 0, written = 0 } = growth.points.at(-1) ?? {}, { payloadBytes = 0, storedBytes = 0 } = info;
  const all = Math.max(written, payloadBytes); // content may also be stored without a name
  const bars = [['Files now', bytes], ['With all their versions', all], ['Without identical files', payloadBytes], ['Stored after sharing and compression', storedBytes]];
  const rows = [['Files', info.files ?? 0], ['Folders', info.directories ?? 0], ['Payloads', info.payloads ?? 0], ['Chunks', info.chunks ?? 0], ['Database file', size(info.fileSize)], ['Last revision', info.lastRevision]];
  put(place,
    all > 0 && h('p', { class: 'headline' }, 'Sharing and compression save ', h('b', {}, `${Math.max(0, Math.floor(100 * (1 - storedBytes / all)))} %`), '.'),
    h('div', { class: 'bars' }, ...bars.map(([name, n]) => bar(name, size(n), n / Math.max(1, all, storedBytes)))),
    h('dl', { class: 'figures' }, ...rows.map(([key, value]) => h('div', {}, h('dt', {}, key), h('dd', {}, value.toLocaleString())))),
    growth.points.length > 1 && drawGrowth(growth.points));
}

export function bar(name, text, part) {
  return h('div', {}, h('div', { class: 'line' }, typeof name === 'string' ? h('span', {}, name) : name, h('b', {}, text)), h('div', { class: 'track' }, h('svg', { viewBox: '0 0 100 1', preserveAspectRatio: 'none', 'aria-hidden': 'true' }, h('rect', { width: 100 * part, height: 1 }))));
}

async function drawLargest(place) {
  const { found, complete } = await client.largest('', { limit: 12 });
  if (!found.length) return place.replaceChildren(h('p', {}, 'There are no files.'));
  const most = Math.max(1, found[0].record.size);
  place.replaceChildren(...found.map(({ path, record }) => bar(h('a', { title: path, href: addressOf(path.slice(1), 0) }, path), size(record.size), record.size / most)),
    complete ? '' : h('p', {}, 'Not all files were looked at: there are too many.'));
}

// drawGrowth draws the bytes of the files that there were, and of all their versions,
// over the commits.
function drawGrowth(points) {
  const last = points.at(-1), top = Math.max(1, ...points.map(point => point.written));
  const x = i => width * i / (points.length - 1), y = n => height - (height - 6) * n / top;
  const line = member => points.map((point, i) => `${i ? 'L' : 'M'}${x(i).toFixed(1)} ${y(point[member]).toFixed(1)}`).join('');
  const area = member => `${line(member)}L${width} ${height}L0 ${height}Z`;
  const told = `From revision ${points[0].revision} to ${last.revision}: the files grew from ${size(points[0].bytes)} to ${size(last.bytes)}, the total ever written to ${size(last.written)}.`;
  return h('div', { class: 'growth' }, h('h3', {}, 'Growth over revisions'),
    h('svg', { viewBox: `0 0 ${width} ${height}`, preserveAspectRatio: 'none', role: 'img', 'aria-label': told }, ...[['written', 'written'], ['live', 'bytes']].flatMap(([name, member]) => [h('path', { class: `${name} area`, d: area(member) }), h('path', { class: name, d: line(member) })])),
    h('div', { class: 'axis' }, h('span', {}, when(points[0].time)), h('span', {}, when(last.time))),
    h('ul', { class: 'legend' }, h('li', { class: 'live' }, `Files now: ${size(last.bytes)}`), h('li', { class: 'written' }, `With all their versions: ${size(last.written)}`)));
}
