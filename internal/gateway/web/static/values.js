// The values of attributes: how they are read, typed and shown.
import { h, when } from './dom.js';
import { conditionOn, narrowedTo } from './reading.js';
import { go, user } from './state.js';

/** @typedef {Record<string, unknown>} Members */

/** The attribute that holds a file's labels. */
export const labels = 'labels';
const mostChips = 100; // of one value
const mostInTitle = 200; // characters of a value that its column cuts off

/** Returns the attributes to ask for with every row. A link shows none. */
export const labelsToSelect = () => (user.link ? [] : [labels]);

// Where a browser has JSON.rawJSON, numbers keep their digits. A double would round a long identifier.
const exactJSON = /** @type {{rawJSON?: (text: string) => unknown, isRawJSON?: (value: unknown) => boolean}} */ (JSON);

/** Reads JSON. A number that JavaScript would spell differently stays raw. @param {string} text @returns {unknown} */
export function parse(text) {
  /** @param {string} _name @param {unknown} value @param {{source: string}} [context] */
  const keepDigits = (_name, value, context) => {
    const isInexact = typeof value === 'number' && context && context.source !== String(value);
    return isInexact && exactJSON.rawJSON ? exactJSON.rawJSON(context.source) : value;
  };
  return JSON.parse(text, keepDigits);
}

/** Returns the value that typed text stands for: what it says as JSON, or else the text itself. @param {string} text */
export function valueOf(text) {
  try {
    return parse(text) ?? text;
  } catch {
    return text;
  }
}

/** Is the reverse of valueOf. Text needs quotes only if it would be read as something else. @param {unknown} value */
export function textOf(value) {
  const isPlain = typeof value === 'string' && valueOf(value) === value && !/[\r\n]/.test(value);
  return isPlain ? value : JSON.stringify(value);
}

/** @param {unknown} value @returns {value is Members} */
export const isObject = value => typeof value === 'object' && value !== null && !Array.isArray(value) && !exactJSON.isRawJSON?.(value);

/** Reports whether a value is a text, a number or a boolean. @param {unknown} value */
export const isScalar = value => value !== null && value !== undefined && !isObject(value) && !Array.isArray(value);

/** Tells a stored date from a time with a zone and one without. Any other value is none of them. @param {unknown} value */
export function dateKindOf(value) {
  const parts = typeof value === 'string' && value.match(/^\d{4}-\d\d-\d\d([T ]\d\d:\d\d(?::\d\d(?:\.\d+)?)?(Z|[+-]\d\d:?\d\d)?)?$/);
  if (!parts || Number.isNaN(Date.parse(value))) return undefined;
  const [, clock, zone] = parts;
  if (!clock) return 'date';
  return zone ? 'time' : 'localTime';
}

/** Is like textOf, but shows a time as the page shows all times: in the browser's zone. @param {unknown} value */
export const localText = value => (['time', 'localTime'].includes(dateKindOf(value) ?? '') ? when(String(value)) : textOf(value));

/** Returns the text of an element of a list, which needs no quotes. @param {unknown} value */
export const shownText = value => (typeof value === 'string' && value.trim() && !dateKindOf(value) ? value : localText(value) || '""');

/** Returns an attribute, or null. A name such as constructor is not taken from the prototype. @param {Members | undefined} all @param {string} name */
export const memberOf = (all, name) => (all && Object.hasOwn(all, name) ? all[name] : null);

/** Returns the names of the attributes that differ. @param {Members} before @param {Members} after */
export function differingNames(before, after) {
  return Object.keys({ ...before, ...after }).filter(name => JSON.stringify(memberOf(before, name)) !== JSON.stringify(memberOf(after, name)));
}

/** Returns a button that searches for a value: among the results, or else in the folder. @param {string} name @param {unknown} value @param {boolean} isTabStop */
function chip(name, value, isTabStop) {
  const onclick = () => go({ query: narrowedTo(name, value), deleted: false, open: '' });
  return h('button', { type: 'button', class: 'chip', title: `Search for ${conditionOn(name, value)}`, tabindex: !isTabStop && '-1', onclick }, shownText(value));
}

/**
 * Shows an attribute's value. Labels, and the elements of any other array of scalars, are chips.
 * @param {string} name @param {unknown} value @param {boolean} isTabStop false in the list, which has its own keys
 */
export function showValue(name, value, isTabStop) {
  if (value === null || value === undefined) return null;
  const elements = name === labels && isScalar(value) ? [value] : value;
  if (!Array.isArray(elements) || !elements.every(isScalar)) return h('span', { title: !isTabStop && localText(value).slice(0, mostInTitle) }, localText(value));
  const more = elements.length - mostChips;
  return h('span', { class: 'chips' }, ...elements.slice(0, mostChips).map(one => chip(name, one, isTabStop)), more > 0 && `and ${more.toLocaleString()} more`);
}
