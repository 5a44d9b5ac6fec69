// How every dialog reads what a person has typed: quoted text, lists, and numbers that could mean two things.
import { valueOf } from './values.js';

/** @typedef {'number' | 'boolean' | 'date' | 'time' | 'localTime'} ServerType what the server reads typed text as */

/** Matches an element of a list: all up to a comma of any script, unless it is in quotes, which a phone may curl. */
const listElement = /(?:"(?:[^"\\]|\\.)*"|“[^”]*”|„[^“]*“|[^,，、،])+/g;

/** Returns the text between double quotes, or null if a typed text has none around it. @param {string} text */
export function unquoted(text) {
  const value = text.trim().startsWith('"') && valueOf(text);
  return typeof value === 'string' && value !== text ? value : null;
}

/**
 * Returns the elements that were typed for a list, such as `tax, paid` or `["tax", 2026]`.
 * @param {string} text @param {ServerType} [type] a number or a date may have a comma in it @returns {unknown[]}
 */
export function elementsOf(text, type) {
  const json = valueOf(text);
  if (Array.isArray(json)) return json;
  const bare = text.trim().replace(/^\[(.*)\]$/s, '$1');
  const parts = type === undefined ? bare.match(listElement) : bare.split(type === 'number' ? /;|,\s/ : ';');
  return (parts ?? []).map(part => unquoted(part) ?? part.trim().replace(/^“([^”]*)”$|^„([^“]*)“$/, '$1$2')).filter(Boolean);
}

/** Returns what to type for one element of a list. @param {string} element */
export const asTyped = element => (elementsOf(element)[0] === element ? element : JSON.stringify(element));

/** Throws if the one separator of a typed number may group thousands or begin a fraction. @param {string} text @param {string} name */
export function checkNumber(text, name) {
  const [typed, whole, fraction] = text.trim().match(/^([+-]?[1-9]\d{0,2})[.,](\d{3})$/) ?? [];
  if (!typed) return;
  const small = fraction.endsWith('0') ? Number(`${whole}.${fraction}`) : `${whole}.${fraction}0`;
  throw new Error(`${typed} could mean two different numbers. Write “${name}” as ${whole}${fraction} or as ${small}.`);
}
