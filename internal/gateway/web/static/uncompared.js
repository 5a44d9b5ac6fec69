// The files that a search could not compare, because their value has another type: a line counts them, and lists them on a click.
import { count, dialog, h, modal } from './dom.js';
import { dateKindOf, isScalar, localText } from './values.js';

/** @typedef {import('./list.js').Item} Item */
/** @typedef {{items: Item[], isComplete: boolean, reason: string}} Uncompared reason continues a sentence that begins with their number */

const mostListed = 1000;

/** @param {unknown} value */
function typeOf(value) {
  if (!isScalar(value)) return 'list';
  if (typeof value === 'string') return dateKindOf(value) ? 'date' : 'text';
  return typeof value === 'boolean' ? 'boolean' : 'number';
}

/** Returns the items whose value in a column is not of the type by which people expect it sorted. @param {Item[]} items @param {number} column */
export function outOfOrder(items, column) {
  const valued = items.filter(item => (item.values?.[column][1] ?? null) !== null), byType = Map.groupBy(valued, item => typeOf(item.values?.[column][1]));
  const [[usual] = []] = [...byType].sort(([, a], [, b]) => b.length - a.length);
  return valued.filter(item => typeOf(item.values?.[column][1]) !== usual);
}

/** @param {Item} item */
function entry({ name, note, href, values = [] }) {
  const stored = values.filter(([, value]) => value !== null).map(([attribute, value]) => h('small', {}, `${attribute}: ${localText(value)}`));
  return h('li', {}, h('span', {}, h('a', { href, onclick: () => dialog('dialog').close() }, name), note && ` ${note}`, ...stored));
}

/** Returns the line for some files, or false if there are none. @param {Uncompared} uncompared */
export function uncomparedLine({ items, isComplete, reason }) {
  const text = `${isComplete ? '' : 'At least '}${count(items.length, 'file')} ${reason}`;
  const onclick = () => modal(text, h('ul', { class: 'entries links' }, ...items.slice(0, mostListed).map(entry)),
    h('div', { class: 'buttons' }, h('button', { class: 'primary', autofocus: true }, 'Close')));
  return items.length > 0 && h('p', { class: 'bad uncompared' }, `${text}, because the value has another type. `, h('button', { type: 'button', class: 'link', onclick }, 'List them'));
}
