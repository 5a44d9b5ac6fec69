// How the server has read the text of the search box: the line that says so, and the text that narrows that search.
import { $, h, put } from './dom.js';
import { uncomparedLine } from './uncompared.js';

/** @typedef {Awaited<ReturnType<typeof import('./api.js').client.conditions>>} Reading */

/** @type {Reading | null} That of the results which are shown. */
let shown = null;

/** Returns texts as a list in a sentence. @param {string[]} texts @param {string} conjunction */
const listed = (texts, conjunction) => texts.flatMap((text, i) => [i > 0 && ` ${conjunction} `, h('b', {}, text)]);

/** Returns a condition that can stand beside others. @param {string} condition */
const grouped = condition => (/\s(or|\|\|)\s.*[=<>]/i.test(condition) ? `(${condition})` : condition);

/** @param {Reading} reading @param {boolean} searchesAttributes */
function sentenceOf({ where, name, words = [] }, searchesAttributes) {
  if (name) return ['Files and folders with ', h('b', {}, name), ' in the name'];
  const withWords = words.length > 0 ? [' with ', ...listed(words, 'and'), searchesAttributes ? ' in the name or an attribute' : ' in the name'] : [];
  if (where.length === 0) return ['Files and folders', ...withWords];
  return ['Files', ...withWords, words.length > 0 && ',', ' where ', ...listed(where.length > 1 ? where.map(grouped) : where, 'and')];
}

/** Returns a comparison as a part of a sentence. @param {NonNullable<Reading['unmet']>[number]} comparison */
const described = ({ attribute, sign, value }) => (attribute === 'labels' && sign === '=' ? ['the label ', h('b', {}, value)] : [h('b', {}, attribute + sign + value)]);

/** Returns a warning that names the attributes and values of the shown search that no file has, or false. */
export function warning() {
  const { missing = [], unmet = [] } = shown ?? {};
  const absent = [...missing.map(name => ['the attribute ', h('b', {}, name)]), ...unmet.map(described)];
  return absent.length > 0 && h('p', { class: 'bad absent' }, 'No file here has ', ...absent.flatMap((parts, i) => [i > 0 && ', nor ', ...parts]), '.');
}

let said = '';

/**
 * Says what the results are.
 * @param {Reading | null} reading null without a search @param {boolean} searchesAttributes @param {import('./uncompared.js').Uncompared[]} uncompared
 */
export function showReading(reading, searchesAttributes, uncompared = []) {
  const saying = JSON.stringify([{ ...reading, revision: 0 }, uncompared]), isSame = saying === said;
  [shown, said] = [reading, saying];
  if (isSame) return; // or a screen reader would repeat the line after every commit
  $('understood').hidden = !reading;
  if (!reading) return;
  put($('understood'), h('p', {}, ...sentenceOf(reading, searchesAttributes)), warning(), ...uncompared.map(uncomparedLine));
}

/** Returns an attribute's name or a plain word, in quotes if it needs them. @param {string} word */
const quoted = word => (/^[\p{L}\w/.*?-]+$/u.test(word) && !/^(and|or|not)$/i.test(word) ? word : JSON.stringify(word));

// A text means itself without quotes if it matches plainWords, and not syntaxWord. The server's suggestions follow the same rule.
const plainWords = /^[\p{L}\p{N}][\p{L}\p{M}\p{N}_&/.+#@-]*( [\p{L}\p{N}][\p{L}\p{M}\p{N}_&/.+#@-]*)*$/u;
const syntaxWord = /(^| )(and|or|not)( |$)|^(true|false|null|none|\P{L}*|\d+e\d+)$/iu;

/** Returns what to type for a value. Quotes would leave out its other spellings. Without a further zero, 1.375 could mean 1375. @param {unknown} value */
const typedForm = value =>
  (typeof value === 'string' && plainWords.test(value) && !syntaxWord.test(value) ? value : JSON.stringify(value).replace(/^-?\d+\.\d{3}$/, '$&0'));

/** Returns the condition that an attribute has a value. @param {string} name @param {unknown} value */
export const conditionOn = (name, value) => `${quoted(name)}=${typedForm(value)}`;

/** Returns the text that finds those of the shown results whose attribute has a value. @param {string} name @param {unknown} value */
export function narrowedTo(name, value) {
  const condition = conditionOn(name, value);
  if (!shown) return condition;
  const { where, words = [] } = shown;
  if (where[0]?.startsWith('{')) return `{"$and": [${where[0]}, ${JSON.stringify({ [name]: value })}]}`;
  const conditions = where.filter(other => other !== condition).map(grouped);
  return [...[shown.name, ...words].filter(Boolean).map(quoted), ...conditions, condition].join(' ');
}
