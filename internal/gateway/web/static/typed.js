// How every dialog divides what a person has typed into the elements of a list.
import { valueOf } from './values.js';

/** Matches an element of a list: all up to a comma of any script, unless it is in quotes, which a phone may curl. */
const labelPattern = /(?:"(?:[^"\\]|\\.)*"|“[^”]*”|„[^“]*“|[^,，、،])+/g;
/** The same for values, which a semicolon divides too, but not the comma of 1,5. */
const valuePattern = /(?:"(?:[^"\\]|\\.)*"|“[^”]*”|„[^“]*“|(?<=\d),(?=\d)|[^;,，、،])+/g;

/** Returns a text without the double quotes around it. @param {string} text */
export function unquoted(text) {
  const value = valueOf(text);
  return typeof value === 'string' && value !== text ? value : text.trim().replace(/^“([^”]*)”$|^„([^“]*)“$/, '$1$2');
}

/** Returns the elements of a typed list, with their quotes. @param {string} text */
export const partsOf = (text, pattern = valuePattern) => (text.trim().replace(/^\[(.*)\]$/s, '$1').match(pattern) ?? []).filter(part => part.trim());

/** Returns the labels in a text such as `tax, paid` or `["tax", 2026]`. @param {string} text @returns {unknown[]} */
export function elementsOf(text) {
  const json = valueOf(text);
  return Array.isArray(json) ? json : partsOf(text, labelPattern).map(unquoted).filter(Boolean);
}

const ignoringCase = new Intl.Collator('en', { sensitivity: 'base' });

/** Returns the one of some labels or names that differs from a text only in case or accents, or else the text. @param {string} text @param {string[]} known */
export const existingSpelling = (text, known) => (known.includes(text) ? text : known.find(one => ignoringCase.compare(one, text) === 0) ?? text);

/** Returns what to type for one label. @param {string} element */
export const asTyped = element => (elementsOf(element)[0] === element ? element : JSON.stringify(element));
