// Two versions of a text beside each other.
import { h, attempt, facts, size, when } from './dom.js';
import { beginning } from './api.js';
import { decode, encodingMenu } from './decode.js';
import { mostText } from './preview.js';
import { showWide } from './viewer.js';
import './vendor/jsdiff.js'; // which is no module: it sets a global

// The time of a comparison grows with the square of its edits.
const mostChangedLines = 8000, mostChangedWords = 200;
const context = 3; // lines around a change that are shown

// edits returns the runs that are removed, added or the same; undefined if there are too many edits.
const edits = (a, b, maxEditLength) => globalThis.Diff.diffArrays(a, b, { maxEditLength });

// sides pairs what went with what came in its place.
function sides(runs) {
  const rows = [];
  let left = 0, right = 0;
  for (const [i, { added, removed, count }] of runs.entries()) {
    const first = rows.length - (added && runs[i - 1]?.removed ? runs[i - 1].count : 0);
    for (let k = 0; k < count; k++) Object.assign(rows[first + k] ??= { same: !added && !removed }, !added && { left: left++ }, !removed && { right: right++ });
  }
  return rows;
}

// within marks the words of a line that another does not have.
function within(line, other = '') {
  const words = text => text.match(/[\p{L}\p{N}_]+|\s+|./gu) ?? [];
  const runs = edits(words(line), words(other), mostChangedWords)?.filter(run => !run.added) ?? [];
  const alike = runs.flatMap(run => (run.removed ? [] : run.value)).join('').replace(/\s/g, '').length;
  if (alike < line.length / 4) return [line]; // hardly anything is alike
  return runs.map(({ removed, value }) => (removed ? h('mark', {}, value.join('')) : value.join('')));
}

function table(a, b, runs) {
  const rows = sides(runs), body = h('tbody'), near = i => rows.slice(Math.max(0, i - context), i + context + 1).some(row => !row.same);
  for (let i = 0; i < rows.length;) {
    if (!near(i)) {
      let end = i;
      while (end < rows.length && !near(end)) end++;
      const from = i, hidden = h('tr', { class: 'gap' }, h('td', { colspan: '4' }, h('button', { onclick: () => hidden.replaceWith(...rows.slice(from, end).map(row => line(row, a, b))) }, `Show ${end - from} lines that are the same`)));
      body.append(hidden);
      i = end;
      continue;
    }
    body.append(line(rows[i++], a, b));
  }
  return body;
}

function line(row, a, b) {
  const left = a[row.left], right = b[row.right], number = n => (n === undefined ? '' : String(n + 1));
  return h('tr', { class: row.same ? 'same' : '' }, h('td', { class: 'number' }, number(row.left)),
    h('td', { class: row.same || left === undefined ? '' : 'gone' }, row.same || left === undefined ? left ?? '' : h('del', {}, ...within(left, right))),
    h('td', { class: 'number' }, number(row.right)),
    h('td', { class: row.same || right === undefined ? '' : 'come' }, row.same || right === undefined ? right ?? '' : h('ins', {}, ...within(right, left))));
}

// compare shows what changed from one version of a file to another.
export async function compare(name, older, newer) {
  const contents = await Promise.all([older, newer].map(version => beginning(version.path.slice(1), version.since, mostText)));
  const texts = contents.map(bytes => decode(bytes, bytes.length === mostText));
  if (texts.includes(null)) throw new Error('Only text can be compared.');
  const [a, b] = texts.map(({ text }) => text.split('\n')), runs = edits(a, b, mostChangedLines);
  const heading = version => h('th', { colspan: '2', scope: 'col' }, facts(when(version.time) || `Revision ${version.since}`, version.author));
  const endsDiffer = new Set(texts.map(({ text }) => text.includes('\r\n'))).size > 1;
  const limits = facts(endsDiffer && 'One version ends its lines with CR LF, so every line differs', Math.max(older.size, newer.size) > mostText && `Only the first ${size(mostText)} are compared`, !runs && 'Too many lines differ, so all are marked');
  const box = showWide(name, limits,
    h('div', { class: 'diff', tabindex: '0', role: 'region', 'aria-label': `From revision ${older.since} to ${newer.since}` },
      h('table', {}, h('colgroup', {}, ...['number', '', 'number', ''].map(name => h('col', { class: name }))), h('thead', {}, h('tr', {}, heading(older), heading(newer))),
        table(a, b, runs ?? [{ removed: true, count: a.length }, { added: true, count: b.length }]))));
  if (texts.some(one => one.needsEncoding)) box.firstChild.after(encodingMenu(() => attempt(() => compare(name, older, newer))));
}
