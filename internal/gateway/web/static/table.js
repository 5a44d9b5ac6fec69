// CSV and TSV as a table, whose cells are text.
import { noSeparator, readRows } from './csv.js';
import { h } from './dom.js';

const mostRows = 1000, mostColumns = 100;

/** @type {Promise<import('./csv.js').Papa>} Papa Parse is no module: it sets a global. */
const papa = new Promise((resolve, reject) => document.head.append(h('script', {
  src: new URL('vendor/papaparse.js', import.meta.url).href,
  onload: () => resolve(Reflect.get(window, 'Papa')),
  onerror: () => reject(new Error('The server cannot be reached.')),
})));

const separators = new Map([[',', 'Comma'], [';', 'Semicolon'], ['\t', 'Tab'], ['|', 'Bar'], [noSeparator, 'None']]);

/** Shows a table, with a menu that says how it is divided. @param {string} text @param {{cut: boolean}} file cut says that the text is only its beginning */
export async function render(text, { cut }) {
  const parser = await papa;
  /** @param {string} [separator] */
  const read = separator => readRows(parser, text, { cut, most: mostRows + 2, separator });
  const guessed = read(), offered = new Map(separators).set(guessed.separator, separators.get(guessed.separator) ?? guessed.separator);
  const menu = h('select', {}, ...[...offered].map(([value, name]) => h('option', { value, selected: value === guessed.separator }, name)));
  const whole = document.createDocumentFragment();
  let shown = table(guessed);
  menu.onchange = () => shown.replaceWith(shown = table(read(menu.value)));
  whole.append(shown, h('label', { class: 'separator' }, 'Separator', menu));
  return whole;
}

/** @param {ReturnType<typeof readRows>} parsed */
function table({ rows: data, misquoted }) {
  const [head = [], ...rows] = data.slice(0, mostRows + 1), widest = Math.max(...data.map(row => row.length));
  const columns = Array.from({ length: Math.min(widest, mostColumns) }, (_, i) => (rows.length && rows.every(row => /^[-+]?[\d.,'\s]*[%€]?$/.test(row[i] ?? '')) ? 'right' : null));
  /** @param {string[]} row @param {'th' | 'td'} tag */
  const line = (row, tag) => h('tr', {}, ...columns.map((align, i) => h(tag, { class: align }, row[i] ?? '')));
  const limits = [data.length > mostRows + 1 && `${mostRows.toLocaleString()} rows`, widest > mostColumns && `${mostColumns} columns`].filter(Boolean);
  return h('div', { class: 'table', tabindex: '0', role: 'region', 'aria-label': 'Content' },
    misquoted && h('p', { class: 'notice' }, 'A quotation mark is out of place, so cells may have run together. Source shows the text.'),
    h('table', {}, h('thead', {}, line(head, 'th')), h('tbody', {}, ...rows.map(row => line(row, 'td')))),
    limits.length > 0 && h('p', { class: 'notice' }, `Only the first ${limits.join(' and ')} are shown.`));
}
